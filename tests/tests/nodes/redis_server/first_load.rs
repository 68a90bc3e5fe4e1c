//! A durable server builds most keys of its first load without commands. One that stores nothing
//! sends them all as commands.

use std::fs;
use std::process::Command;

use driftless_tests::cluster::{binary, until};

use super::files::{AOF, arrays, write_aof};
use super::{Dir, Server, assert_has, sample};

const VOLATILE: &str = "--save \"\"";

/// Keys of all types in all sizes, with those between them that only commands can build.
const FILL: &str = "\
    set text plain; set ends soon pxat 4000000000000; xadd stream 1-1 a b; set empty \"\"; \
    setbit sparse 4000000 1; eval redis.call('set','long',string.rep('ab',400000)) 0; \
    eval redis.call('set','blocks',string.rep('ab',40000)) 0; json.set document $ [1]; \
    hset small a 1 b 2; pexpireat small 4000000000000; hset fields a 1 b 2; \
    hpexpireat fields 4000000000000 fields 1 a; zadd scores -0 a inf b 1.5 c; sadd numbers 3 1 2; \
    rpush wide a; eval redis.call('rpush','wide',string.rep('ab',400000),'c') 0; \
    select 3; rpush three a a b";

#[track_caller]
fn assert_same_keys(one: &Server, other: &Server) {
    let source = format!("127.0.0.1:{}", one.port);
    let mut compare = Command::new(binary());
    let output = compare.args(["compare", &source, "-p", &other.port.to_string()]).output();
    let output = output.expect("it starts");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{said}");
}

fn own_dump() -> Vec<u8> {
    let dir = Dir::new();
    let server = dir.start(VOLATILE);
    assert!(!server.ask(FILL).contains("ERR"));
    let large = "for i = 1, 3000 do redis.call('hset', 'h', i, i) redis.call('sadd', 's', 'm' .. i) \
                 redis.call('zadd', 'z', -i, i) redis.call('rpush', 'l', i % 7) end";
    let mut client = redis::Client::open(("127.0.0.1", server.port)).expect("it is an address");
    redis::cmd("EVAL").arg(large).arg(0).exec(&mut client).expect("it runs");
    assert_eq!(server.ask("dbsize; save"), "17 OK");
    dir.read("dump.rdb")
}

#[test]
fn both_ways_give_the_same_keys_and_a_kill_keeps_them() {
    for dump in [own_dump(), sample("redis-6.2.rdb"), sample("valkey-9.1.rdb")] {
        let [built, sent] = [Dir::new(), Dir::new()];
        built.write("dump.rdb", &dump);
        sent.write("dump.rdb", &dump);
        let sent = sent.start(VOLATILE);
        assert_same_keys(&built.start(""), &sent);
        assert_same_keys(&built.start(""), &sent);
    }
}

#[test]
fn plain_values_pass_no_log_and_a_sparse_bitmap_stays_small() {
    let dir = Dir::new();
    dir.write("dump.rdb", own_dump());
    let server = dir.start("");
    let usage: u64 = server.ask("memory usage sparse").parse().expect("it is a number");
    assert!(usage < 100_000, "{usage}");
    let files = fs::read_dir(dir.0.join("driftless/engine-0")).expect("it exists").flatten();
    let segments = files.filter(|it| it.file_name().to_string_lossy().starts_with("segment"));
    let log: Vec<_> = segments.flat_map(|it| fs::read(it.path()).expect("it stays")).collect();
    let has = |key: &str| log.windows(key.len()).any(|it| it == key.as_bytes());
    assert_eq!(["sparse", "scores", "blocks"].map(has), [true, false, false]);
}

#[test]
fn a_key_that_has_expired_lives_only_if_a_later_command_renews_it() {
    let source = Dir::new();
    let fill = "set kept 1 pxat 4000000000000; set gone 1 pxat 4000000000000; hset hash a 1 b 2 c 3; \
                hpexpireat hash 4000000000000 fields 2 a b; save";
    assert_eq!(source.start(VOLATILE).ask(fill), "OK OK 3 1 1 OK");
    let mut dump = source.read("dump.rdb");
    let future = 4_000_000_000_000_u64.to_le_bytes();
    while let Some(at) = dump.windows(8).position(|it| it == future) {
        dump[at..at + 8].copy_from_slice(&1_000_u64.to_le_bytes());
    }
    // Zeros stand for no checksum.
    let end = dump.len() - 8;
    dump[end..].fill(0);
    for (line, replies) in [("", "nil nil nil nil 3"), (AOF, "2 nil 1 nil 3")] {
        let dir = Dir::new();
        dir.write("dump.rdb", &dump);
        write_aof(&dir, &arrays(["INCR kept", "PERSIST kept", "HPERSIST hash FIELDS 1 a"]));
        dir.write("appendonlydir/appendonly.aof.1.base.rdb", &dump);
        assert_eq!(dir.start(line).ask("mget kept gone; hmget hash a b c"), replies, "{line}");
    }
}

#[test]
fn nothing_is_evicted_before_the_last_command() {
    let source = Dir::new();
    let fill: Vec<_> = (0..40).map(|it| format!("setrange key{it} 10000 x")).collect();
    assert_has(&source.start(VOLATILE).ask(&format!("{}; save", fill.join(";"))), "10001 OK");
    let dir = Dir::new();
    // RENAME fails without its key.
    write_aof(&dir, &arrays((0..40).map(|it| format!("RENAME key{it} new{it}"))));
    dir.write("appendonlydir/appendonly.aof.1.base.rdb", source.read("dump.rdb"));
    let server = dir.start(&format!("{AOF} --maxmemory 200kb --maxmemory-policy allkeys-lru"));
    until("it evicts afterwards", || (server.ask("dbsize") != "40").then_some(()));
}
