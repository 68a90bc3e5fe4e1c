//! The guards of a migration: for its source, for other writers, and at its end.

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::cmd;

use super::follow::{Primary, Tool, snapshot, wait_for};
use super::{Node, arrays, file};

/// A snapshot without keys, at the start of a new history.
const EMPTY: &[u8] = b"+FULLRESYNC new 9\r\n$18\r\nREDIS0009\xff\0\0\0\0\0\0\0\0";

#[test]
fn the_follower_acknowledges_nothing_and_finds_the_promoted_replica() {
    let old = Primary::start();
    let new = Primary::start();
    let node = Node::start();
    let replica = new.address.replace("127.0.0.1:", "slave0:ip=127.0.0.1,port=");
    old.tells(&["master_replid:one", "min_slaves_good_slaves:1", &replica]);
    let follower = Tool::start(&node, &["follow", &old.address]);
    let stream = arrays(&["SET a 1", "REPLCONF GETACK *"]);
    let mut link = old.serve("PSYNC ? -1", &[&snapshot("redis-6.2.rdb"), &stream]);
    wait_for(&node, "get a", "1");
    let ack = arrays(&["REPLCONF ACK 0"]).repeat(3);
    let mut sent = vec![0; ack.len()];
    std::io::Read::read_exact(&mut link, &mut sent).expect("the follower stays connected");
    assert_eq!(sent, ack);
    follower.says("min-replicas-to-write");

    // The old primary comes back empty.
    new.tells(&["master_replid:two", "master_replid2:one"]);
    old.tells(&["master_replid:other"]);
    drop(link);
    let request = format!("PSYNC one {}", stream.len() + 1);
    let _link = new.serve(&request, &[b"+CONTINUE two\r\n", &arrays(&["SET a 2"])]);
    wait_for(&node, "get a", "2");
}

#[test]
fn a_sentinel_names_the_primary() {
    let sentinel = Primary::start();
    let old = Primary::start();
    let new = Primary::start();
    let node = Node::start();
    sentinel.tells(&["redis_mode:sentinel"]);
    sentinel.monitors(&old);
    let wrong = ["follow", &sentinel.address, "--source-master", "other"];
    Tool::start(&node, &wrong).ends(false, "must be one of main");
    let _follower = Tool::start(&node, &wrong[..2]);
    let link = old.serve("PSYNC ? -1", &[&snapshot("redis-6.2.rdb")]);
    sentinel.monitors(&new);
    drop(link);
    let _link = new.serve("PSYNC one 1", &[b"+CONTINUE two\r\n", &arrays(&["SET a 2"])]);
    wait_for(&node, "get a", "2");
}

#[test]
fn only_resync_deletes_a_good_copy_or_the_keys_of_other_clients() {
    let primary = Primary::start();
    let node = Node::start();
    let follow = ["follow", &primary.address];
    let resync = ["follow", &primary.address, "--resync"];
    let first = Tool::start(&node, &follow);
    let stream = arrays(&["SET a 1"]);
    let mut link = primary.serve("PSYNC ? -1", &[&snapshot("redis-6.2.rdb"), &stream]);
    wait_for(&node, "get a", "1");
    let behind = format!("PSYNC one {}", stream.len() + 1);

    // Starts that are refused leave the first follower at work.
    let second = Tool::start(&node, &follow);
    let _link = primary.serve(&behind, &[EMPTY]);
    second.ends(false, "it has come back with 0 keys");
    let second = Tool::start(&node, &resync);
    let _link = primary.serve("PSYNC ? -1", &[b"-NOPERM no\r\n"]);
    second.ends(false, "PSYNC is refused");
    Tool::start(&node, &[&resync[..], &["--spool-dir", "/missing"]].concat())
        .ends(false, "missing");

    assert_eq!(node.ask("set own 1"), "OK");
    let more = arrays(&["SET a 2"]);
    let flush = [&more[..], &arrays(&["FLUSHALL"])].concat();
    std::io::Write::write_all(&mut link, &flush).expect("the follower reads");
    first.ends(false, "the source was flushed, but other clients may have written");
    let behind = format!("PSYNC one {}", stream.len() + more.len() + 1);
    let second = Tool::start(&node, &follow);
    let _link = primary.serve(&behind, &[&snapshot("redis-6.2.rdb")]);
    second.ends(false, "other clients may have written");
    assert_eq!(node.ask("mget own a"), "1 2");

    let _follower = Tool::start(&node, &resync);
    let _link = primary.serve("PSYNC ? -1", &[EMPTY, &arrays(&["SET b 1"])]);
    wait_for(&node, "get b", "1");
    assert_eq!(node.ask("exists own a"), "0");
}

#[test]
fn the_postponed_ttls_of_a_migration_do_not_come_back_unnoticed() {
    let primary = Primary::start();
    let node = Node(Cluster::start(1, &["--retention-s=1h"]));
    let _follower = Tool::start(&node, &["follow", &primary.address]);
    let stream = arrays(&["SET a 1 PXAT 4000000000000"]);
    let _link = primary.serve("PSYNC ? -1", &[EMPTY, &stream]);
    wait_for(&node, "get a", "1");
    let backup = node.0.log_path(0).with_extension("resp");
    node.ask(&format!("--save {}", backup.display()));
    let now = driftless::calendar::show(driftless::system::clock::wall());
    Tool::start(&node, &["restore", "--until", &now]).ends(false, "a migration was unfinished");

    let other = Node::start();
    other.load(&backup, true, "run `driftless follow --finish`");
    Tool::start(&other, &["follow", "--finish"]).ends(true, "");
    assert_eq!(other.ask("pexpiretime a"), "4000000000000");
}

#[test]
fn a_user_without_rights_on_the_ring_is_warned_and_follows_a_flush() {
    let primary = Primary::start();
    let node = Node::start();
    node.ask("acl setuser copier on nopass +@all -ring -replconf -sentinel ~*");
    let follow = ["follow", &primary.address, "--user=copier", "--password=any"];
    let follower = Tool::start(&node, &follow);
    let stream = arrays(&["SET a 1", "FLUSHALL", "SET b 1"]);
    let _link = primary.serve("PSYNC ? -1", &[&snapshot("redis-6.2.rdb"), &stream]);
    wait_for(&node, "get b", "1");
    assert_eq!(node.ask("exists a text"), "0");
    follower.says("the target has no guard");
    let finish = ["follow", "--finish", "--source-insecure"];
    Tool::start(&node, &finish).ends(true, "flags of the source are not used");
}

#[test]
fn all_nodes_are_read_only_until_the_cutover_and_any_of_them_may_fail() {
    let primary = Primary::start();
    let mut node = Node(Cluster::start(3, &[]));
    let write = |node: &Node, at: usize| {
        let reply = cmd("SET").arg(&["own", "1"]).exec(&mut connect(&node.0.url(at)).ok()?);
        reply.map_or_else(|error| error.code().map(str::to_owned), |()| Some("OK".to_owned()))
    };
    wait_for(&node, "dbsize", "0");
    let evict = |policy: &str| {
        let mut set = cmd("CONFIG");
        set.arg(&["SET", "maxmemory-policy", policy]);
        until("the node serves", || set.exec(&mut connect(&node.0.url(2)).ok()?).ok());
    };
    until("the node knows the others", || {
        (node.ask("sentinel sentinels mymaster").matches("runid").count() == 2).then_some(())
    });
    evict("allkeys-lru");
    Tool::start(&node, &["follow", &primary.address]).ends(false, "it may evict keys");
    evict("noeviction");
    assert_eq!(node.ask("acl setuser saved on"), "OK");
    let backup = node.write("backup", b"");
    assert!(node.cli(&["--save", &backup.to_string_lossy()]).1);
    assert_eq!(node.ask("acl deluser saved"), "1");
    let follower = Tool::start(&node, &["follow", &primary.address, "--read-only"]);
    let mut link = primary.serve("PSYNC ? -1", &[&snapshot("redis-6.2.rdb"), &arrays(&["INCR n"])]);
    wait_for(&node, "get n", "1");
    for at in 0..3 {
        assert_eq!(write(&node, at).as_deref(), Some("READONLY"));
    }
    node.0.kill(0);
    std::io::Write::write_all(&mut link, &arrays(&["INCR n"])).expect("the follower reads");
    let count = || cmd("GET").arg("n").query::<u64>(&mut connect(&node.0.url(1))?);
    until("the follower goes on", || count().ok().filter(|it| *it == 2));
    node.0.restart(0);
    assert_eq!(until("the node answers", || write(&node, 0)), "READONLY");
    Tool::start(&node, &["status"]).says("a migration is unfinished");
    node.load(&file("dump.rdb"), false, "read-only during a migration; no key was changed");
    let (input, mut pipe) = std::io::pipe().expect("the system has pipes");
    let saved = std::fs::read(&backup).expect("it was saved");
    std::io::Write::write_all(&mut pipe, &saved).expect("a pipe holds a short file");
    drop(pipe);
    let (said, well) = node.cli_reading(input.into(), &["--load", "-"]);
    assert!(!well && said.contains("read-only during a migration"), "{said}");
    assert_eq!(node.ask("acl users"), "default");
    Tool::start(&node, &["follow", "--finish"]).ends(true, "without a source");
    follower.ends(true, "");
    for at in 0..3 {
        assert_eq!(write(&node, at).as_deref(), Some("OK"));
    }
}

#[test]
fn the_cutover_refuses_a_stale_source_and_one_that_takes_writes() {
    let primary = Primary::start();
    let node = Node::start();
    let finish = ["follow", &primary.address, "--finish"];
    let follower = Tool::start(&node, &finish[..2]);
    let stream = arrays(&["RENAME unsent new", "SET a 1"]);
    let _link = primary.serve("PSYNC ? -1", &[&snapshot("redis-6.2.rdb"), &stream]);
    wait_for(&node, "get a", "1");
    let skipped = "RENAME \"unsent\" \"new\" in keyspace 0";
    follower.says(skipped);
    let offset = format!("master_repl_offset:{}", stream.len());

    primary.tells(&["role:slave", "master_link_status:down", "master_replid:one", &offset]);
    Tool::start(&node, &finish).ends(false, "has lost its primary");
    Tool::start(&node, &["compare", &primary.address]).ends(false, "has lost its primary");
    primary.tells(&["master_replid:one", &offset, "cmdstat_incr:calls=#"]);
    Tool::start(&node, &finish).ends(false, "it still takes writes");
    primary.tells(&["master_replid:one", &offset, "cmdstat_get:calls=#"]);
    Tool::start(&node, &finish).ends(false, skipped);
    follower.ends(true, "");
}

#[test]
fn a_second_cutover_repairs_the_writes_that_have_failed_the_first() {
    let source = Node::start();
    let node = Node::start();
    source.ask("mset same 1 late 2");
    let sealed = serde_json::json!({
        "stamp": [1, 1],
        "source": source.0.address(0).to_string(),
        "shards": [[[[0, 16_383]], {"id": "one", "offset": 9, "keyspace": 0}]],
        "is_finished": true,
        "activity": [{"calls": 0}],
    });
    node.ask(&format!("mset same 1 deleted 1 driftless:follow {sealed}"));
    node.ask("ring set migration read-only");
    Tool::start(&node, &["follow", &source.0.url(0), "--finish"]).ends(true, "Repaired: 2");
    assert_eq!(node.ask("exists deleted") + &node.ask("get late"), "02");
}

/// A node refuses PSYNC, so it can play a hosted Redis.
#[test]
fn a_scan_follows_notifications_and_the_cutover_repairs_the_rest() {
    let source = Node::start();
    let node = Node::start();
    let follow = ["follow", &source.0.url(0)];
    source.load(&file("valkey-9.1.rdb"), true, "");
    source.ask("config set notify-keyspace-events Eg$");
    Tool::start(&node, &follow).ends(false, "add the letters EA");
    assert_eq!(node.ask("set own 1") + &node.ask("del own"), "OK1");

    source.ask("config set notify-keyspace-events KA");
    let follower = Tool::start(&node, &follow);
    follower.says("has scanned");
    assert!(node.ask("set own 1").contains("READONLY"));
    source.ask("rename text moved");
    wait_for(&node, "exists moved moved text", "2");
    assert_eq!(node.ask("pexpiretime moved"), "4000000000000");

    // A flush sends no notification, so only a new scan or the cutover finds it.
    source.ask("-n 3 flushdb");
    source.ask("client kill type pubsub");
    wait_for(&node, "-n 3 dbsize", "0");
    source.ask("-n 5 set flushed 1");
    wait_for(&node, "-n 5 get flushed", "1");
    drop(follower);
    source.ask("-n 5 flushdb");
    source.ask("rpush list last");
    source.ask("function flush");
    let stranger = Node::start();
    Tool::start(&node, &["follow", &stranger.0.url(0), "--finish"]).ends(false, "cannot continue");
    Tool::start(&node, &[&follow[..], &["--finish"]].concat()).ends(true, "Repaired: 2");
    Tool::start(&node, &["compare", follow[1]]).ends(true, "");
    assert_eq!(node.ask("set own 1"), "OK");
    Tool::start(&node, &[&follow[..], &["--finish"]].concat()).ends(true, "");
    assert_eq!(node.ask("get own"), "1");
}
