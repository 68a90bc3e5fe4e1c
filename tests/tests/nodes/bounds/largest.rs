//! Items of the largest size take turns, however many engines and partitions a node has.

use std::sync::atomic::{AtomicUsize, Ordering};

use driftless::reply::{Reply, is_for_now};
use driftless_tests::cluster::{Cluster, STEADY};

use super::{CAP, Client, capped, encoded, serves};

/// Just below the largest request of a node with [`CAP`].
const LARGEST: usize = 15 << 20;
const SHAPE: [&str; 4] = ["--engines=4", "--partitions=16", "--eventual=3", "--fsync=never"];
const SCRIPT: &[u8] = b"redis.call('SET', KEYS[1], ARGV[1], 'PX', 1) return 1";

/// Lets clients at all nodes work at once, beside 24 MB of keys. No node may pass its limit,
/// nor when it replays their writes.
fn crowd(nodes: usize, clients: usize, work: impl Fn(usize, &mut Client) + Sync) {
    crowd_with(&SHAPE, nodes, clients, work);
}

fn crowd_with(
    shape: &[&str],
    nodes: usize,
    clients: usize,
    work: impl Fn(usize, &mut Client) + Sync,
) {
    // On a starved machine, such items delay heartbeats by seconds.
    let mut cluster = Cluster::start_program(capped(), nodes, &[shape, STEADY].concat());
    (0..nodes).for_each(|at| serves(&cluster, at));
    let mut first = Client::to(cluster.address(0));
    for number in 0..24 {
        first.run(&[b"SET", number.to_string().as_bytes(), &vec![1; 1 << 20]]);
    }
    std::thread::scope(|scope| {
        for number in 0..clients {
            let mut client = Client::to(cluster.address(number % nodes));
            let work = &work;
            scope.spawn(move || work(number, &mut client));
        }
        first.run(&["SET", "small", "1"]);
    });
    let check = |cluster: &Cluster, at: usize| {
        serves(cluster, at);
        assert!(cluster.max_memory(at) <= CAP as u64, "node {}", at + 1);
    };
    (0..nodes).for_each(|at| check(&cluster, at));
    cluster.kill(0);
    cluster.restart(0);
    check(&cluster, 0);
}

#[test]
fn all_scripts_with_large_values_succeed() {
    let value = vec![7; 12 << 20];
    crowd(1, 12, |number, client| {
        let key = format!("large:{number}");
        let reply = client.call(&[b"EVAL", SCRIPT, b"1", key.as_bytes(), &value]);
        assert_eq!(reply, Reply::Integer(1));
    });
}

/// Sends a script that only reads, and returns the largest size.
fn ask_for_largest(number: usize, client: &mut Client) {
    let script = format!("return string.rep('x', {LARGEST})");
    client.send(&encoded(&["EVAL_RO", &script, "1", &format!("key:{number}")]));
}

fn assert_is_largest(reply: &Reply) {
    let is_whole = matches!(reply, Reply::Bulk(bytes) if bytes.len() == LARGEST);
    assert!(is_whole, "{:.200}", format!("{reply:?}"));
}

#[test]
fn all_scripts_that_only_read_return_their_large_results() {
    crowd(1, 12, |number, client| {
        ask_for_largest(number, client);
        assert_is_largest(&client.reply().0);
    });
}

/// One node leads, two follow, and one has no replica. On a starved machine they may refuse or
/// close a client. `core/tests/heap` shows on a virtual clock that all are served otherwise.
#[test]
fn large_results_of_scripts_from_all_nodes_end_no_leader() {
    let shape = ["--engines=1", "--partitions=1", "--fsync=never"];
    let served = AtomicUsize::new(0);
    crowd_with(&shape, 4, 24, |number, client| {
        ask_for_largest(number, client);
        match client.reply_unless_closed() {
            None => {}
            Some((Reply::Error(text), _)) => assert!(is_for_now(&text), "{text}"),
            Some((reply, _)) => {
                assert_is_largest(&reply);
                served.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    assert!(served.into_inner() > 0);
}

#[test]
fn a_transaction_across_partitions_runs_only_if_its_copies_fit() {
    let value = vec![7; LARGEST];
    crowd(3, 6, |number, client| {
        let key = format!("large:{number}");
        let fits = number < 3;
        let value = &value[..if fits { LARGEST / 2 } else { LARGEST }];
        match client.call(&[b"EVAL", SCRIPT, b"3", key.as_bytes(), b"second", b"third", value]) {
            Reply::Error(text) => assert!(!fits && text.starts_with("OOM node "), "{text}"),
            reply => assert!(fits && reply == Reply::Integer(1), "{reply:?}"),
        }
    });
}

#[test]
fn large_values_of_three_nodes_take_turns() {
    let value = vec![7; 10 << 20];
    crowd(3, 9, |number, client| {
        let key = format!("large:{number}");
        if number < 3 {
            client.run(&["SELECT", "3"]);
            // An eventual hash has its value twice.
            client.run(&[b"HSET", &b"hash"[..], b"field", &value[..value.len() / 2]]);
        } else {
            client.run(&[b"EVAL", SCRIPT, b"1", key.as_bytes(), &value]);
        }
    });
}

#[test]
fn a_lone_engine_with_many_keys_counts_no_copies_on_links() {
    let value = vec![7; LARGEST];
    crowd_with(&["--fsync=never"], 1, 1, |_, client| {
        for number in 24..80 {
            client.run(&[b"SET", number.to_string().as_bytes(), &value[..1 << 20]]);
        }
        let fitting = &value[..10 << 20];
        assert_eq!(client.call(&[b"EVAL", SCRIPT, b"1", b"k", fitting]), Reply::Integer(1));
        let reply = client.call(&[b"GETSET", &b"other"[..], &value[..9 << 20]]);
        assert_eq!(reply, Reply::Null);
        let reply = client.call(&[b"EVAL", SCRIPT, b"1", b"k", &value]);
        assert!(matches!(&reply, Reply::Error(it) if it.starts_with("OOM node 1")), "{reply:?}");
    });
}

#[test]
fn a_node_with_many_keys_refuses_the_commands_with_most_copies() {
    let value = vec![7; LARGEST];
    crowd(1, 1, |_, client| {
        for number in 24..64 {
            client.run(&[b"SET", number.to_string().as_bytes(), &value[..1 << 20]]);
        }
        let mut refusal = |command: &[&[u8]]| match client.call(command) {
            Reply::Error(text) => text,
            _ => String::new(),
        };
        let expected = "OOM node 1 has memory for such a command only up to ";
        assert!(refusal(&[b"EVAL", SCRIPT, b"1", b"k", &value]).starts_with(expected));
        assert!(refusal(&[b"SET", b"k", &value, b"GET"]).starts_with(expected));
        assert!(refusal(&[b"SET", &value, b"1", b"PX", b"100"]).starts_with(expected));
        assert_eq!(refusal(&[b"MULTI"]) + &refusal(&[b"SET", b"k", &value]), "");
        assert!(refusal(&[b"EXEC"]).contains(expected));
        assert_eq!(refusal(&[b"SELECT", b"3"]), "");
        assert!(refusal(&[b"SET", b"k", &value]).starts_with(expected));
        assert_eq!(refusal(&[b"SELECT", b"0"]) + &refusal(&[b"SET", b"k", &value]), "");
    });
}
