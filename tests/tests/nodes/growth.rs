//! Script caches, loosely trimmed streams, backups and the work of a restart stay bounded.

use std::fs;

use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::info::{Info, connect};
use redis::{Connection, FromRedisValue, Value, cmd};

fn start(arguments: &[&str]) -> (Cluster, Connection) {
    let cluster = Cluster::start(1, &[arguments, &["--fsync", "never"]].concat());
    let connection = open(&cluster);
    (cluster, connection)
}

fn open(cluster: &Cluster) -> Connection {
    let mut connection = connect(&cluster.url(0)).expect("the node runs");
    connection.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    until("the node serves", || cmd("DBSIZE").exec(&mut connection).ok());
    connection
}

#[track_caller]
fn ask<T: FromRedisValue>(connection: &mut Connection, words: &[&str]) -> T {
    cmd(words[0]).arg(&words[1..]).query(connection).expect("the command succeeds")
}

#[test]
fn the_oldest_scripts_make_room_within_a_part_of_the_memory_limit() {
    let (cluster, mut client) = start(&["--partitions", "4", "--maxmemory", "4mb"]);
    let text = |number: usize| format!("return {number} --{}", "x".repeat(20_000));
    let load = |number| ask::<String>(&mut client, &["SCRIPT", "LOAD", &text(number)]);
    let loaded = [0, 1, 2, 0, 3].map(load);
    for number in 10..30 {
        assert_eq!(ask::<usize>(&mut client, &["EVAL", &text(number), "0"]), number);
    }
    let last = sha1_smol::Sha1::from(text(29)).digest().to_string();
    let exists = ["SCRIPT", "EXISTS", &loaded[0], &loaded[1], &loaded[4], &last];
    assert_eq!(ask::<Vec<u8>>(&mut client, &exists), [1, 0, 1, 1]);
    let used = Info::ask(&cluster.url(0)).expect("it runs").number("driftless_data_bytes");
    assert!(used < 1 << 20, "{used} bytes");
    let refusal = cmd("SCRIPT").arg("LOAD").arg("-".repeat(300_000)).exec(&mut client);
    assert_eq!(refusal.expect_err("its copies are too large").code(), Some("OOM"));
}

#[test]
fn loose_trimming_spares_only_small_entries() {
    let (mut cluster, mut client) = start(&[]);
    let large = "x".repeat(5_000);
    let script = "return redis.call('XADD', KEYS[1], 'MAXLEN', '~', 3, '*', 'f', ARGV[1])";
    for value in [&large, "x"].repeat(4) {
        ask::<()>(&mut client, &["EVAL", script, "1", "scripted", &large]);
        ask::<()>(&mut client, &["XADD", "large", "MAXLEN", "~", "3", "*", "f", &large]);
        ask::<()>(&mut client, &["XADD", "small", "MAXLEN", "~", "3", "*", "f", "x"]);
        ask::<()>(&mut client, &["XADD", "mixed", "*", "f", value]);
    }
    assert_eq!(ask::<u8>(&mut client, &["XTRIM", "mixed", "MAXLEN", "~", "2"]), 6);
    cluster.stop(0);
    cluster.restart(0);
    let mut client = open(&cluster);
    let length = |key| ask::<u8>(&mut client, &["XLEN", key]);
    assert_eq!(["scripted", "large", "small", "mixed"].map(length), [3, 3, 8, 2]);
}

#[test]
fn a_backup_outlasts_the_eviction_of_its_keys() {
    let (cluster, mut writer) = start(&["--maxmemory", "4mb", "--maxmemory-policy", "allkeys-lru"]);
    let mut reader = open(&cluster);
    let value = "x".repeat(50_000);
    for key in 0..200 {
        ask::<()>(&mut writer, &["SET", &key.to_string(), &value]);
        if key == 60 {
            ask::<()>(&mut reader, &["BACKUP", "BEGIN"]);
        }
    }
    // The node reviews its backups at each heartbeat.
    ask::<()>(&mut writer, &["BLPOP", "nothing", "0.3"]);
    while ask::<Value>(&mut reader, &["BACKUP", "NEXT"]) != Value::Nil {}
}

#[test]
fn costly_scripts_lead_to_a_snapshot_although_the_log_is_short() {
    let (cluster, mut client) = start(&[]);
    let has_snapshot = || {
        let folders = fs::read_dir(cluster.data_dir(0)).expect("it has a directory").flatten();
        let mut files = folders.flat_map(|it| fs::read_dir(it.path())).flatten().flatten();
        files.any(|file| file.file_name().to_string_lossy().starts_with("snapshot-1-"))
    };
    ask::<()>(&mut client, &["SET", "page", &"x".repeat(100_000)]);
    let script = "redis.call('INCR', 'runs') for _ = 1, 1000 do redis.call('GET', KEYS[1]) end";
    assert!(!has_snapshot());
    until("it has a snapshot", || {
        ask::<()>(&mut client, &["EVAL", script, "1", "page"]);
        has_snapshot().then_some(())
    });
}
