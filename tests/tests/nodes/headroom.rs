//! Nodes whose memory or disk is full: they refuse growing writes or evict, and go on.

use std::path::Path;
use std::time::Duration;

use driftless::proto::SetRequest;
use driftless::proto::kv_client::KvClient;
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::{Info, connect};
use driftless_tests::ring;
use redis::{Commands as _, Connection, FromRedisValue, RedisResult, cmd};

const OOM: &str = "command not allowed when used memory > 'maxmemory'.";

fn open(cluster: &Cluster, at: usize) -> Connection {
    let mut connection = connect(&cluster.url(at)).expect("the node runs");
    until("the cluster serves", || cmd("DBSIZE").exec(&mut connection).ok());
    connection
}

fn ask<T: FromRedisValue>(connection: &mut Connection, line: &str) -> RedisResult<T> {
    let words: Vec<_> = line.split(' ').collect();
    cmd(words[0]).arg(&words[1..]).query(connection)
}

fn run(connection: &mut Connection, line: &str) {
    ask::<()>(connection, line).unwrap_or_else(|error| panic!("{line}: {error}"));
}

/// The error of a command, with its code.
fn refusal(connection: &mut Connection, line: &str) -> String {
    let error = ask::<()>(connection, line).expect_err(line);
    format!("{} {}", error.code().unwrap_or_default(), error.detail().unwrap_or_default())
}

/// Writes values of 20 KB until a small write is refused too. Returns their number, and the error.
fn fill(connection: &mut Connection) -> (usize, String) {
    let value = vec![b'x'; 20_000];
    let is_refused = |key: &usize| connection.set::<_, _, ()>(key, value.as_slice()).is_err();
    let count = (0..2_000).find(is_refused).expect("the node has a limit");
    (count, refusal(connection, "SET small 1"))
}

fn problems(cluster: &Cluster) -> String {
    get(cluster.http_address(0), "/status").json()["problems"].to_string()
}

#[test]
fn one_full_node_refuses_growing_writes_at_all_nodes_until_keys_are_deleted() {
    let cluster = Cluster::start(3, &["--partitions", "4", "--engines", "2", "--eventual", "2"]);
    let mut client = open(&cluster, 0);
    let mut other = open(&cluster, 2);
    assert!(cluster.log(2).contains("derived the limit of memory"));
    run(&mut client, "MULTI");
    run(&mut client, "SET queued 1");
    run(&mut other, "CONFIG SETLOCAL maxmemory 2mb");
    assert_eq!(Info::ask(&cluster.url(2)).expect("it runs").number("maxmemory"), 2 << 20);
    let mut writer = open(&cluster, 1);
    let is_full = || problems(&cluster).contains("the memory of node 3 is full");
    let (count, error) = fill(&mut writer);
    let advice = "The memory of node 3 is full: delete keys, or raise maxmemory there";
    assert!(count >= 90 && error == format!("OOM {OOM} {advice}"), "{count} keys, then {error}");
    until("status names the node", || is_full().then_some(()));
    until("the first node knows", || ask::<()>(&mut open(&cluster, 0), "SET probe 1").err());

    let aborted = format!("EXECABORT Transaction discarded because of: {error}");
    assert_eq!(refusal(&mut client, "EXEC"), aborted);
    run(&mut client, "MULTI");
    assert_eq!(refusal(&mut client, "RPUSH list 1"), error);
    assert!(refusal(&mut client, "EXEC").contains("previous errors"));
    assert_eq!(refusal(&mut client, "MSET a 1 b 2 c 3 d 4"), error);
    assert_eq!(ask(&mut client, "EXISTS a b c d queued list 0"), Ok(1));
    run(&mut other, "SELECT 2");
    assert_eq!(refusal(&mut other, "SET eventual 1"), error);

    // A client need not wait between its deletion and its next write.
    let all: Vec<_> = (0..count).map(|key| key.to_string()).collect();
    run(&mut client, &format!("DEL {}", all.join(" ")));
    until("the nodes have room", || ask::<()>(&mut client, "SET small 1").ok());
    until("status is clean", || (!is_full()).then_some(()));
}

#[test]
fn eventual_keys_count_and_every_listener_tells_that_the_node_is_full() {
    let flags = ["--eventual", "0", "--maxmemory", "1mb", "--maxmemory-policy", "volatile-lru"];
    let cluster = Cluster::start(1, &flags);
    let mut client = open(&cluster, 0);
    assert_eq!(fill(&mut client).1, format!("OOM {OOM}"));
    let http = cluster.http_address(0);
    let reply = request(
        http,
        "POST",
        "/put",
        &[("content-type", "application/json")],
        br#"{"key": "door", "value": "1"}"#,
    );
    assert_eq!(reply.status, 507, "{reply:?}");
    let metrics = String::from_utf8_lossy(&get(http, "/metrics").body).into_owned();
    assert!(metrics.contains("driftless_full{resource=\"memory\"} 1"), "{metrics}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let code = runtime.expect("a runtime can be built").block_on(async {
        let address = format!("http://{}", cluster.grpc_address(0));
        let channel = tonic::transport::Endpoint::new(address).expect("it is one").connect_lazy();
        let set = SetRequest { key: b"door".to_vec(), ..SetRequest::default() };
        KvClient::new(channel).set(set).await.expect_err("the node is full").code()
    });
    assert_eq!(code, tonic::Code::ResourceExhausted);
    run(&mut client, "DEL 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15");
    until("the node has room", || ask::<()>(&mut client, "SET small 1").ok());
}

#[test]
fn a_pipeline_of_short_commands_cannot_fill_a_node_many_times_over() {
    let cluster = Cluster::start(1, &["--maxmemory", "4mb"]);
    let mut client = open(&cluster, 0);
    let mut pipeline = redis::pipe();
    // The bound rests on reports of the node's headroom, so the node must have made some.
    let is_full = || ask::<()>(&mut client, "SETRANGE probe 5000000 x").err();
    until("the node knows its room", is_full);
    until("the probe goes", || ask::<()>(&mut client, "DEL probe").ok());
    until("the node has room again", || ask::<()>(&mut client, "SET small 1").ok());
    let mut client = open(&cluster, 0);
    for key in 0..200 {
        pipeline.setrange(key, 2 << 20, "x");
    }
    pipeline.exec(&mut client).expect_err("they do not fit");
    let keys: u64 = ask(&mut open(&cluster, 0), "DBSIZE").expect("reads go on");
    assert!((2..20).contains(&keys), "{keys} keys");
}

fn bytes_in(path: &Path) -> u64 {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.map(|it| bytes_in(&it.path()) + it.metadata().map_or(0, |it| it.len())).sum()
}

#[test]
fn full_disks_refuse_take_deletions_and_go_on() {
    const DISK: u64 = 8 << 20;
    let mut cluster = Cluster::start(3, &["--max-disk", "8mb", "--partitions", "2"]);
    let mut client = open(&cluster, 0);
    for round in 0..3 {
        let (count, error) = fill(&mut client);
        assert!(error.starts_with("OOM command not allowed when the disk of node"), "{error}");
        assert!(count as u64 * 20_000 > DISK / 4, "{count} keys");
        until("status names the disk", || problems(&cluster).contains("the disk of").then_some(()));
        let sizes: Vec<_> = (0..3).map(|at| bytes_in(&cluster.data_dir(at))).collect();
        assert!(sizes.iter().all(|size| *size < DISK), "round {round}: {sizes:?}");
        if round == 1 {
            assert_eq!(cluster.stop(2), Some(0));
            cluster.restart(2);
            until("the cluster serves", || ask::<()>(&mut client, "STRLEN 0").ok());
        }
        until("all keys go", || ask::<()>(&mut client, "FLUSHALL").ok());
        let has_headroom = |at| {
            Info::ask(&cluster.url(at)).is_ok_and(|it| it.number("driftless_data_bytes") < 100_000)
        };
        until("the nodes have room", || (0..3).all(has_headroom).then_some(()));
        until("the client's node knows", || ask::<()>(&mut client, "SET small 1").ok());
    }
}

/// Three nodes, of which the first has a disk of 8 MB. It leads some partitions.
fn start_with_one_small_disk() -> Cluster {
    let mut cluster = Cluster::reserved(3);
    cluster.set_founders(&["--partitions", "4", "--engines", "2", "--eventual", "2"]);
    cluster.set_variable(0, "DRIFTLESS_MAX_DISK", "8mb");
    (0..3).for_each(|at| cluster.restart(at));
    ring::settled(&cluster, 1);
    cluster
}

/// Writes 20 MB, of which the small disk holds a few.
fn outgrow_small_disk(cluster: &Cluster) -> Connection {
    let mut client = open(cluster, 0);
    let value = vec![b'x'; 20_000];
    // On a busy machine, the other two may miss each other for a moment.
    (0..1_000).for_each(|key| until("writes go on", || client.set(key, value.as_slice()).ok()));
    let is_named = || problems(cluster).contains("the disk of node 1 is full: it falls behind");
    until("status names the node", || is_named().then_some(()));
    let caught_up = || get(cluster.http_address(0), "/health/caught-up").status;
    until("it is not caught up", || (caught_up() == 503).then_some(()));
    assert!(bytes_in(&cluster.data_dir(0)) < 8 << 20);
    client
}

#[test]
fn a_majority_goes_on_beside_a_full_disk_which_catches_up_once_it_has_room() {
    let mut cluster = start_with_one_small_disk();
    let mut client = outgrow_small_disk(&cluster);
    assert_eq!(until("it is read", || ask::<usize>(&mut client, "STRLEN 999").ok()), 20_000);
    until("it is written", || ask::<()>(&mut client, "SET small 1").ok());
    assert!(ask::<usize>(&mut client, "WAIT 2 100").unwrap() < 2);
    for choice in ["CLIENT ACK all", "SELECT 2"] {
        let mut other = open(&cluster, 1);
        run(&mut other, choice);
        let error = refusal(&mut other, "SET small 2");
        assert!(error.contains("the disk of node 1 is full"), "{choice}: {error}");
    }

    // The full node is needed now, but what it lacks does not fit.
    cluster.kill(2);
    until("growing writes are refused", || {
        // A write that comes before the node is missed waits in the log, and holds its connection.
        let mut client = connect(&cluster.url(0)).ok()?;
        client.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        ask::<()>(&mut client, "SET small 3").err().filter(|error| error.code() == Some("OOM"))
    });
    assert!(!cluster.has_ended(0) && bytes_in(&cluster.data_dir(0)) < 8 << 20);

    assert_eq!(cluster.stop(0), Some(0));
    cluster.set_variable(0, "DRIFTLESS_MAX_DISK", "1gb");
    cluster.restart(0);
    cluster.await_caught_up(0);
    let mut client = open(&cluster, 0);
    until("two nodes take writes", || ask::<()>(&mut client, "SET small 4").ok());
    assert_eq!(until("it is counted", || ask::<usize>(&mut client, "DBSIZE").ok()), 1_001);
}

#[test]
fn deletes_reach_a_full_node_that_has_fallen_behind() {
    let cluster = start_with_one_small_disk();
    let mut client = outgrow_small_disk(&cluster);
    (10..1_000).for_each(|key| until("it is deleted", || client.del::<_, ()>(key).ok()));
    cluster.await_caught_up(0);
    run(&mut client, "CLIENT ACK all");
    until("all nodes take a write", || ask::<()>(&mut client, "SET small 1").ok());
    until("status has no problem", || (problems(&cluster) == "[]").then_some(()));
    assert!(bytes_in(&cluster.data_dir(0)) < 8 << 20);
}

#[test]
fn each_policy_evicts_the_keys_that_it_should() {
    let cluster = Cluster::start(1, &["--maxmemory", "256kb", "--fsync", "never"]);
    let mut client = open(&cluster, 0);
    let value = "x".repeat(1_000);
    for policy in driftless_core::headroom::Policy::NAMES {
        run(&mut client, "FLUSHALL");
        run(&mut client, &format!("CONFIG SET maxmemory-policy {policy}"));
        run(&mut client, &format!("SET lasting {value}"));
        run(&mut client, &format!("SET hot {value} EX 500"));
        run(&mut client, &format!("SET late {value} EX 9000"));
        let refused = (0..1_500).step_by(10).any(|first| {
            let mut batch = redis::pipe();
            // Keys that were used within the same 10 ms are equally old. And without a pause, more
            // keys arrive between two measurements than so small a node holds.
            batch.blpop("nothing", 0.01);
            for key in first..first + 10 {
                batch.set_ex(key, &value, 1_000).strlen("hot");
            }
            batch.exec(&mut client).is_err()
        });
        assert_eq!(refused, policy == "noeviction", "{policy}");
        let keys: u64 = ask(&mut client, "DBSIZE").expect("reads go on");
        assert!((100..400).contains(&keys), "{policy} keeps {keys} keys");
        let kept = match policy {
            "volatile-lru" | "volatile-lfu" => "lasting hot",
            "allkeys-lru" | "allkeys-lfu" => "hot",
            "volatile-ttl" => "lasting late",
            "volatile-random" => "lasting",
            "noeviction" => "lasting hot late",
            _ => continue,
        };
        let exists = |key: &&str| ask(&mut client, &format!("EXISTS {key}")) == Ok(1);
        let found: Vec<_> = ["lasting", "hot", "late"].into_iter().filter(exists).collect();
        let by_chance = policy == "volatile-random" && found.first() == Some(&kept);
        assert!(by_chance || found.join(" ") == kept, "{policy} keeps {found:?}");
    }
    run(&mut client, "FLUSHALL");
    run(&mut client, "CONFIG SET maxmemory-policy volatile-lru");
    assert_eq!(fill(&mut client).1, format!("OOM {OOM}"), "no key has a deadline");
}

#[test]
fn a_full_follower_makes_the_leader_evict_and_subscribers_hear_of_it() {
    let cluster = Cluster::start_steady(3, &[]);
    let leader = driftless_tests::info::leader(&cluster);
    let mut client = open(&cluster, leader);
    let mut follower = open(&cluster, (leader + 1) % 3);
    run(&mut client, "CONFIG SET notify-keyspace-events Ee");
    let mut listener = open(&cluster, 0);
    let mut listener = listener.as_pubsub();
    listener.subscribe("__keyevent@0__:evicted").expect("the cluster serves");
    run(&mut follower, "CONFIG SETLOCAL maxmemory 1mb maxmemory-policy allkeys-lfu");
    run(&mut client, "SET old 1");
    until("the leader counts uses", || {
        run(&mut client, "GET old");
        ask::<u8>(&mut client, "OBJECT FREQ old").ok().filter(|count| *count > 5)
    });
    assert!(refusal(&mut client, "OBJECT IDLETIME old").contains("idle time not tracked"));
    run(&mut follower, "CONFIG SETLOCAL maxmemory-policy allkeys-lru");
    until("it ages", || ask::<u64>(&mut client, "OBJECT IDLETIME old").ok().filter(|it| *it > 0));
    for key in 0..200 {
        client.set::<_, _, ()>(key, "x".repeat(20_000)).expect("eviction makes room");
    }
    let first: String = listener.get_message().and_then(|it| it.get_payload()).expect("a key");
    assert_eq!(ask(&mut client, &format!("EXISTS {first} old")), Ok(0));
    until("all nodes hold the rest", || {
        let stats = |at| get(cluster.http_address(at), "/stats").json();
        let evicted: u64 = (0..3).filter_map(|at| stats(at)["evicted"].as_u64()).sum();
        (0..3).all(|at| stats(at)["keys_held"] == 201 - evicted && evicted > 150).then_some(())
    });
}

#[test]
fn moves_and_reshardings_wait_for_room_and_say_so() {
    let mut cluster = Cluster::start(1, &["--maxmemory", "2mb"]);
    let mut client = open(&cluster, 0);
    let (count, _) = fill(&mut client);
    let waits = |cluster: &Cluster, note: &str| {
        until(note, || ring::command(cluster, &["status"]).ok().filter(|it| it.contains(note)));
    };
    let epoch = ring::begin(&cluster, &["set", "partitions", "2"]);
    waits(&cluster, "node 1 lacks the memory for a second copy of its keys");
    assert_eq!(ring::number(&cluster, "partitions"), 1);
    run(&mut client, "CONFIG SET maxmemory 8mb");
    ring::settled(&cluster, epoch);

    let small = cluster.join(&["--max-disk", "1mb"]);
    waits(&cluster, "node 2 lacks the disk for a further replica");
    assert_eq!(ring::Layout::at(&cluster, 0).held(small), [0; 0]);
    assert_eq!(cluster.stop(small), Some(0));
    cluster.set_arguments(small, &[]);
    cluster.restart(small);
    assert_eq!(ring::settled(&cluster, epoch).held(small).len(), 2);
    assert_eq!(ask(&mut client, "DBSIZE"), Ok(count));
}
