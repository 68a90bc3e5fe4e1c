//! The files of Redis: the first start loads them, BGSAVE writes one, and Redis may return to them.

use std::fs;
use std::process::Command;

use driftless::reply::put_command;
use driftless_tests::cluster::{Cluster, binary, until};

use super::{Dir, assert_has, sample};
use crate::load::json;
use crate::ulimit;

pub(super) const AOF: &str = "--appendonly yes";
const MANIFEST: &str = "appendonlydir/appendonly.aof.manifest";
const TAIL: &str = "appendonlydir/appendonly.aof.1.incr.aof";

pub(super) fn arrays(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for line in lines {
        put_command(&mut bytes, &line.as_ref().split(' ').collect::<Vec<_>>());
    }
    bytes
}

/// Append-only files with a base of ten keys, and these commands behind it.
pub(super) fn write_aof(dir: &Dir, tail: &[u8]) {
    dir.write("appendonlydir/appendonly.aof.1.base.rdb", sample("redis-6.2.rdb"));
    dir.write(TAIL, [&arrays(["SELECT 0"]), tail].concat());
    let manifest = "file appendonly.aof.1.base.rdb seq 1 type b\n\
                    file appendonly.aof.1.incr.aof seq 1 type i\n";
    dir.write(MANIFEST, manifest);
}

fn serve_refusal(dir: &Dir) -> String {
    let mut serve = Command::new(binary());
    serve.args(["serve", "--check", "--data-dir"]).arg(dir.0.join("driftless"));
    String::from_utf8_lossy(&serve.output().expect("it starts").stderr).into_owned()
}

#[test]
fn the_first_start_loads_the_files_that_redis_would_load_once() {
    for (line, replies) in [("", "v nil 1"), (AOF, "nil 3 3")] {
        let dir = Dir::new();
        dir.write("dump.rdb", sample("dump.rdb"));
        write_aof(&dir, &arrays(["INCR visits"; 2]));
        let server = dir.start(line);
        let said = server.ask("hget h f; select 3; get three; select 0; incr visits");
        assert_eq!(said.replace(" OK", ""), replies, "{line}");
        drop(server);
        assert_eq!(dir.start(line).ask("get visits"), replies[replies.len() - 1..], "{line}");
        assert_eq!(dir.read("dump.rdb"), sample("dump.rdb"));
    }
}

#[test]
fn documents_come_from_the_files_of_redis_and_go_into_the_dump() {
    for (line, text) in [("", "[1]"), (AOF, "[1,2]")] {
        let dir = Dir::new();
        dir.write("dump.rdb", json::rdb(3, "[1]"));
        write_aof(&dir, &arrays(["JSON.ARRAPPEND order $ 2"]));
        dir.write("appendonlydir/appendonly.aof.1.base.rdb", json::rdb(3, "[1]"));
        let server = dir.start(&format!("{line} --loadmodule /lib/rejson.so"));
        assert_has(&server.output(), "the commands of rejson are built in");
        assert_eq!(server.ask("save"), "OK");
        let next = Dir::new();
        next.write("dump.rdb", dir.read("dump.rdb"));
        for server in [server, next.start("")] {
            assert_eq!(
                server.ask("json.get order; expiretime order"),
                format!("{text} 4000000000")
            );
        }
    }
}

#[test]
fn indexes_come_from_the_files_of_redis_and_go_into_the_dump() {
    for (line, names) in [("", "parts"), (AOF, "parts later")] {
        let dir = Dir::new();
        dir.write("dump.rdb", sample("redis-8.8-search.rdb"));
        write_aof(&dir, &arrays(["FT._CREATEIFNX later SCHEMA field TAG"]));
        dir.write("appendonlydir/appendonly.aof.1.base.rdb", sample("redis-8.8-search.rdb"));
        let server = dir.start(&format!("{line} --loadmodule /lib/redisearch.so"));
        assert_has(&server.output(), "the commands of redisearch are built in");
        assert_eq!(server.ask("save"), "OK");
        let next = Dir::new();
        next.write("dump.rdb", dir.read("dump.rdb"));
        for server in [server, next.start("")] {
            let replies = server.ask("ft._list; ft.search parts brass nocontent");
            assert_eq!(replies, format!("{names} 1 part:1"));
        }
    }
}

#[test]
fn an_index_beyond_the_limits_ends_the_start_unless_it_is_skipped() {
    let dir = Dir::new();
    let names = ["n".repeat(1_025)].into_iter().chain((0..257).map(|it| format!("i{it}")));
    write_aof(&dir, &arrays(names.map(|name| format!("FT.CREATE {name} SCHEMA t TAG"))));
    assert_has(&dir.refusal(AOF), "To go on without, add --skip-index 'nnn");
    let server = dir.start(&format!("{AOF} --skip-index *"));
    assert_has(&server.output(), "nnn...\": ERR the name of an index has at most");
    assert_has(&server.output(), "leaves out the index \"i256\": ERR a cluster has at most");
    assert_eq!(server.ask("ft._list").split(' ').count(), 256);
    assert_eq!(server.ask("get text"), "hello");
}

#[test]
fn a_dump_loads_in_full_whatever_maxmemory_is() {
    let dir = Dir::new();
    let fill = "eval redis.call('set','a',string.rep('x',3000000)) 0; set b 1; save";
    assert_eq!(dir.start("--save \"\"").ask(fill), "nil OK OK");
    let server = dir.start("--maxmemory 2mb");
    assert_eq!(server.ask("dbsize; config get maxmemory"), "2 maxmemory 2097152");
    until("the limit holds", || (server.ask("set c 1") == "OOM").then_some(()));
}

#[test]
fn what_cannot_be_loaded_ends_the_start_by_name() {
    let whole = sample("redis-6.2.rdb");
    let cut = [&arrays(["SET a 1"])[..], b"*3\r\n$3\r\nSE"].concat();
    let large = b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$70000000\r\nxx";
    let long = b"*1100002\r\n$5\r\nRPUSH\r\n";
    for (name, bytes, line, cause) in [
        ("dump.rdb", &whole[..whole.len() - 20], "", "dump.rdb"),
        ("dump.rdb", b"", "", "no RDB file"),
        ("dump.rdb", &sample("redis-8.8.rdb"), "", "the key \"array\""),
        ("appendonly.aof", &arrays(["SET a 1", "BF.ADD b 1"]), AOF, "BF.ADD"),
        ("dump.rdb", &json::rdb(5, "1"), "", "ReJSON-RL in encoding 5"),
        ("dump.rdb", &sample("search-2.10.rdb"), "", "\"synonyms\": it has synonyms"),
        ("appendonly.aof", &arrays(["SELECT 16", "SET a 1"]), AOF, "16"),
        ("appendonly.aof", &cut, "--appendonly yes --aof-load-truncated no", "is cut"),
        ("appendonly.aof", large, AOF, "limit of 64 MB: run BGREWRITEAOF in Redis"),
        ("appendonly.aof", long, AOF, "limit of 1048576 arguments: run BGREWRITEAOF in Redis"),
        ("appendonly.aof", b"*2\r\n$3\r\nDEL\r\n$x\r\n", AOF, "invalid bulk length"),
        (MANIFEST, b"file absent.aof seq 1 type i\n", AOF, "absent.aof"),
    ] {
        let dir = Dir::new();
        dir.write(name, bytes);
        assert_has(&dir.refusal(line), cause);
        assert!(dir.read(name) == bytes && !dir.has("driftless"), "{cause}");
    }
}

#[test]
fn a_killed_load_leaves_no_key_and_clients_get_loading() {
    let dir = Dir::new();
    // The load of these takes far longer than the test waits.
    write_aof(&dir, &arrays(["INCR visits"]).repeat(2_000_000));
    let server = dir.spawn("--appendonly yes --user default on nopass ~* +@all -info");
    until("keys are in the log", || {
        let files = fs::read_dir(dir.0.join("driftless/engine-0")).ok()?;
        let has_keys = |bytes: Vec<u8>| bytes.windows(6).any(|it| it == b"visits");
        files.filter_map(|file| fs::read(file.ok()?.path()).ok()).any(has_keys).then_some(())
    });
    assert_eq!(server.ask("get visits; set a 1; info"), "LOADING LOADING LOADING");
    drop(server);
    assert_has(&serve_refusal(&dir), "has not loaded all files of Redis");
    write_aof(&dir, &arrays(["INCR visits"]));
    assert_eq!(dir.start(AOF).ask("get visits; get number; exists a"), "1 -70000 0");
}

#[test]
fn a_load_that_fills_the_disk_leaves_no_key() {
    let dir = Dir::new();
    let value = "x".repeat(10_000);
    write_aof(&dir, &arrays((0..400).map(|_| format!("RPUSH jobs {value}"))));
    let mut limited = Command::new(ulimit::script(binary(), "-f 2048", "small-redis-server"));
    limited.arg("redis-server");
    assert_has(&dir.spawn_by(limited, AOF).failure(), "File too large");
    assert!(!dir.has("driftless"));
    assert_eq!(dir.start(AOF).ask("llen jobs"), "400");
}

#[test]
fn bgsave_writes_a_current_dump_and_keeps_that_of_redis() {
    let dir = Dir::new();
    dir.write("jobs.rdb", sample("dump.rdb"));
    let server = dir.start("--dbfilename jobs.rdb");
    let place = format!("dbfilename jobs.rdb dir {}", dir.0.display());
    assert_eq!(server.ask("config get dir dbfilename"), place);
    assert_eq!(server.ask("save; set new 1; bgsave"), "OK OK Background saving started");
    until("it is saved", || server.ask("info persistence").contains("rdb_saves:2").then_some(()));
    assert_eq!(server.ask("set newer 1"), "OK");
    drop(server);
    assert_eq!(dir.read("jobs.rdb.before-driftless"), sample("dump.rdb"));
    let elsewhere = Dir::new();
    elsewhere.write("dump.rdb", dir.read("jobs.rdb"));
    assert_eq!(elsewhere.start("").ask("hget h f; mget new newer"), "v 1 nil");
    assert_eq!(dir.start("--dbfilename jobs.rdb").ask("mget new newer"), "1 1");
}

#[test]
fn files_that_redis_has_written_meanwhile_are_refused_with_both_ways_on() {
    let more = arrays(["SELECT 0", "SET number 5"]);
    for (line, file, bytes, moved, number) in [
        ("", "dump.rdb", &sample("valkey-9.1.rdb"), "dump.rdb", "-70000"),
        (AOF, TAIL, &more, MANIFEST, "5"),
    ] {
        let dir = Dir::new();
        dir.write("dump.rdb", sample("redis-6.2.rdb"));
        write_aof(&dir, b"");
        assert_eq!(dir.start(line).ask("set number 1"), "OK");
        dir.write(file, bytes);
        let said = dir.refusal(line);
        assert_has(&said, &format!("keys of Redis, move {}/driftless away", dir.0.display()));
        assert_has(&said, &format!("those of Driftless, move {}/{moved} away", dir.0.display()));

        dir.rename(moved, "away");
        assert_eq!(dir.start(line).ask("get number"), "1", "{line}");
        dir.rename("away", moved);
        // A new name within `dir` is far enough.
        dir.rename("driftless", "driftless.old");
        assert_eq!(dir.start(line).ask("get number"), number, "{line}");
    }
}

#[test]
fn one_refusal_names_all_files_that_redis_has_written() {
    let dir = Dir::new();
    assert_eq!(dir.start(AOF).ask("set a 1"), "OK");
    dir.write("dump.rdb", sample("dump.rdb"));
    write_aof(&dir, b"");
    let both = format!("move {} and {} away", dir.path(MANIFEST), dir.path("dump.rdb"));
    assert_has(&dir.refusal(AOF), &both);
    dir.shell(&format!("rm dump.rdb {MANIFEST}"));
    assert_eq!(dir.start(AOF).ask("keys *"), "a");
}

#[test]
fn a_file_that_was_left_unread_is_not_blamed_on_redis() {
    for (first, second) in [(AOF, ""), ("--appendonly yes --save \"\"", ""), ("", AOF)] {
        let dir = Dir::new();
        if second == AOF {
            write_aof(&dir, b"");
        } else {
            dir.write("dump.rdb", sample("dump.rdb"));
        }
        assert_eq!(dir.start(first).ask("set a 1; dbsize"), "OK 1");
        assert_has(&dir.refusal(second), "has never been loaded");
    }
}

#[test]
fn serve_names_the_files_of_redis_beside_it() {
    let mut cluster = Cluster::reserved(1);
    fs::create_dir_all(cluster.data_dir(0)).expect("a folder can be made");
    fs::write(cluster.data_dir(0).join("dump.rdb"), sample("dump.rdb")).expect("it is written");
    cluster.restart(0);
    let is_warning = |line: &str| line.contains("WARN") && line.contains("dump.rdb");
    until("it warns", || cluster.log(0).lines().any(is_warning).then_some(()));
    let mut status = Command::new(binary());
    let status = status.args(["status", "-p", &cluster.address(0).port().to_string()]).output();
    assert_has(&String::from_utf8_lossy(&status.expect("it starts").stdout), "dump.rdb");
}
