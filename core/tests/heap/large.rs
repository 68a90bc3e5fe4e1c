//! A turn allocates room for a large value at most once, however far the value travels.

use std::sync::PoisonError;

use crate::cluster::{Cluster, ITEM};
use crate::{ALLOCATOR, FAST, HEAP};

const LARGE: usize = 6_000_000;

/// Runs the commands of a new client, which must get as many bytes as `replies` has.
fn run(cluster: &mut Cluster, place: usize, commands: &str, replies: &str) {
    let lines: Vec<String> = commands.split("; ").map(String::from).collect();
    let client = cluster.connect((place, FAST), move |at| lines.get(at).cloned());
    cluster.max_allocated = 0;
    cluster.run(4_000);
    assert_eq!(cluster.clients[&client].received, replies.len(), "{commands}");
}

#[test]
fn a_large_value_crosses_partitions_in_chunks() {
    let _alone = HEAP.lock().unwrap_or_else(PoisonError::into_inner);
    let cluster = &mut Cluster::sharded();
    run(cluster, 0, &format!("SET a {}", "v".repeat(LARGE)), "+OK\r\n");
    // These keys lie in all four partitions.
    for commands in ["COPY a b; STRLEN b", "RENAMENX b c; STRLEN c", "RENAMENX c d; STRLEN d"] {
        run(cluster, 0, commands, ":1\r\n:6000000\r\n");
        assert!(cluster.max_allocated < 2 * LARGE, "{commands}: {}", cluster.max_allocated);
    }
}

#[test]
fn the_log_and_the_links_share_a_large_eventual_value() {
    let _alone = HEAP.lock().unwrap_or_else(PoisonError::into_inner);
    let cluster = &mut Cluster::sharded();
    run(cluster, 0, &format!("SELECT 1; SET a {}", "v".repeat(LARGE)), "+OK\r\n+OK\r\n");
    // Its record has the whole value again.
    run(cluster, 0, "SELECT 1; APPEND a end", "+OK\r\n:6000003\r\n");
    // The simulator gets a copy of each batch.
    let copies = 1 + usize::from(cfg!(feature = "simulation"));
    assert!(cluster.max_allocated < (copies + 1) * LARGE, "{}", cluster.max_allocated);
    run(cluster, 2, "SELECT 1; GETRANGE a 6000000 -1", "+OK\r\n$3\r\nend\r\n");
}

#[test]
fn a_pipeline_of_scripts_makes_few_copies_of_large_replies() {
    let _alone = HEAP.lock().unwrap_or_else(PoisonError::into_inner);
    let cluster = &mut Cluster::sharded();
    let value = "v".repeat(LARGE);
    run(cluster, 0, &format!("SET a {value}"), "+OK\r\n");
    let script = "EVAL redis.call('INCR',KEYS[2])return(redis.call('GET',KEYS[1])) 2 a {a}n";
    let reply = format!("${LARGE}\r\n{value}\r\n");
    let before = allocated();
    run(cluster, 0, &[script; 3].join("; "), &reply.repeat(3));
    // The count includes all three replicas, which each run the script, and join the replies.
    let copies = (allocated() - before) / (3 * LARGE);
    assert!(copies <= 13, "{copies}");
}

#[test]
fn a_script_builds_no_more_of_its_result_than_it_may_return() {
    let _alone = HEAP.lock().unwrap_or_else(PoisonError::into_inner);
    let cluster = &mut Cluster::new();
    // The result has one string 600 times, which makes 60 MB.
    let script = "redis.call('INCR','n')local\ts,t=('x'):rep(1e5),{}\
                  for\ti=1,600\tdo\tt[i]=s\tend\treturn(t)";
    let commands = format!("EVAL {script} 0");
    let client = cluster.connect((0, FAST), move |at| (at == 0).then(|| commands.clone()));
    cluster.max_allocated = 0;
    cluster.run(1_000);
    let error = "-ERR the script would store or return more than 1 MB; nothing was changed";
    assert!((error.len()..1 << 10).contains(&cluster.clients[&client].received));
    assert!((ITEM / 2..8 * ITEM).contains(&cluster.max_allocated), "{}", cluster.max_allocated);
}

fn allocated() -> usize {
    ALLOCATOR.stats().bytes_allocated
}
