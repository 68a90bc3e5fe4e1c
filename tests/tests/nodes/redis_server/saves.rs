//! The files of Redis follow the keys: by the save rules, and at a clean stop.

use std::thread;

use driftless_tests::cluster::until;
use rustix::process::Signal;

use super::files::{AOF, write_aof};
use super::{Dir, Server, ask, assert_has, sample};

/// The replies of a server that has only these files, as Redis would.
fn ask_files(dir: &Dir, names: &str, line: &str, commands: &str) -> String {
    let other = Dir::new();
    dir.shell(&format!("cp -r {names} {}", other.path("")));
    other.start(line).ask(commands)
}

fn await_info(server: &Server, part: &str) {
    until(part, || server.ask("info persistence").contains(part).then_some(()));
}

#[test]
fn a_rule_saves_once_it_has_its_changes() {
    for (line, is_set_later) in [("--save 1 3", false), ("--save \"\"", true)] {
        let dir = Dir::new();
        let server = dir.start(line);
        let mut client = redis::Client::open(("127.0.0.1", server.port)).expect("it is an address");
        if is_set_later {
            let set = redis::cmd("CONFIG").arg(&["SET", "save", "1 3"]).exec(&mut client);
            set.expect("it succeeds");
        }
        for round in 1..=2 {
            let script = "eval redis.call('incr','a')redis.call('incr','a') 0";
            server.ask(&format!("incr a; get a; {script}"));
            await_info(&server, &format!("rdb_saves:{round}"));
            assert_eq!(ask_files(&dir, "dump.rdb", "", "get a"), (3 * round).to_string());
        }
    }
}

#[test]
fn the_writes_before_a_kill_are_saved_after_the_next_start() {
    let dir = Dir::new();
    assert_eq!(dir.start("").ask("save; set a 1"), "OK OK");
    await_info(&dir.start("--save 1 100"), "rdb_saves:1");
    assert_eq!(ask_files(&dir, "dump.rdb", "", "get a"), "1");
}

#[test]
fn a_failed_save_stops_no_write_and_is_tried_again() {
    let dir = Dir::new();
    let server = dir.start("--save 1 1 --stop-writes-on-bgsave-error yes");
    dir.write("dump.rdb/obstacle", "");
    assert_eq!(server.ask("set a 1"), "OK");
    await_info(&server, "rdb_last_bgsave_status:err");
    assert_eq!(server.ask("incr a; shutdown; incr a"), "2 ERR 3");
    dir.shell("rm -r dump.rdb");
    await_info(&server, "rdb_last_bgsave_status:ok");
    assert_eq!(ask_files(&dir, "dump.rdb", "", "get a"), "3");
}

#[test]
fn a_stop_that_cannot_be_cancelled_tells_of_a_failed_save_by_its_exit_code() {
    for is_signal in [true, false] {
        let dir = Dir::new();
        let mut server = dir.start("");
        dir.write("dump.rdb/obstacle", "");
        assert_eq!(server.ask("set a 1"), "OK");
        if is_signal {
            server.process.signal(Signal::TERM);
        } else {
            server.ask("shutdown force");
        }
        assert_eq!(server.process.await_end().code(), Some(1));
        dir.shell("rm -r dump.rdb");
        assert_eq!(dir.start("").ask("get a"), "1");
    }
}

#[test]
fn a_clean_stop_saves_where_redis_does() {
    for (line, stop, saves) in [
        ("", "TERM", true),
        ("", "INT", true),
        ("", "shutdown", true),
        ("", "shutdown now force", true),
        ("", "shutdown nosave", false),
        ("", "config set save \"\"; shutdown", false),
        ("--shutdown-on-sigterm nosave", "TERM", false),
        ("--shutdown-on-sigterm nosave", "INT", true),
        ("--save \"\"", "shutdown", false),
        ("--save \"\" --appendonly yes", "TERM", false),
        ("--dbfilename \"\"", "shutdown", false),
    ] {
        let dir = Dir::new();
        let server = dir.start(line);
        assert_eq!(server.ask("set a 1"), "OK");
        match stop {
            "TERM" => server.process.signal(Signal::TERM),
            "INT" => server.process.signal(Signal::INT),
            commands => drop(server.ask(commands)),
        }
        server.ends();
        assert_eq!(dir.has("dump.rdb"), saves, "{line}: {stop}");
    }
}

#[test]
fn the_dump_of_a_stop_has_every_acknowledged_write() {
    let dir = Dir::new();
    let server = dir.start("");
    let client = server.connect();
    let writer = thread::spawn(move || {
        let replies = std::iter::repeat_with(|| ask(&client, "incr a").parse::<u64>().ok());
        replies.map_while(|it| it).last()
    });
    until("it writes", || (server.ask("exists a") == "1").then_some(()));
    server.stop();
    let acknowledged = writer.join().expect("it ends").expect("it has written");
    let saved: u64 = ask_files(&dir, "dump.rdb", "", "get a").parse().expect("it is a number");
    assert!(saved >= acknowledged, "{saved} of {acknowledged}");
}

#[test]
fn the_append_only_files_are_current_after_any_clean_stop_and_the_originals_stay() {
    let line = "--appendonly yes --save \"\"";
    for name in ["appendonlydir", "appendonly.aof"] {
        let dir = Dir::new();
        if name == "appendonlydir" {
            write_aof(&dir, b"");
        } else {
            dir.write(name, sample("redis-6.2.rdb"));
        }
        dir.shell(&format!("cp -r {name} original"));
        for (count, stop) in [("1", "shutdown"), ("2", "shutdown nosave")] {
            let server = dir.start(line);
            assert_eq!(server.ask(&format!("incr a; {stop}")), count);
            server.ends();
            assert_eq!(ask_files(&dir, name, AOF, "mget text a"), format!("hello {count}"));
        }
        dir.shell(&format!("diff -r original {name}.before-driftless"));
        assert!(!dir.has(&format!("{name}.before-driftless-2")));
        dir.shell(&format!("test $(find {name} -type f | wc -l) -le 3"));
    }
}

#[test]
fn each_save_writes_append_only_files_even_if_there_were_none() {
    for (line, first) in [(AOF, "ping"), ("", "config set appendonly yes")] {
        let dir = Dir::new();
        let server = dir.start(line);
        server.ask(&format!("{first}; set a 1; save"));
        assert_eq!(ask_files(&dir, "appendonly.aof", AOF, "get a"), "1", "{line}");
        assert_eq!(server.ask("incr a"), "2");
        drop(server);
        assert_eq!(dir.start(AOF).ask("get a"), "2");
    }
}

#[test]
fn the_files_that_a_kill_leaves_beside_a_manifest_do_no_harm() {
    let dir = Dir::new();
    write_aof(&dir, b"");
    assert_eq!(dir.start(AOF).ask("set a 1"), "OK");
    // Before the new manifest: the files that it would name.
    let other = Dir::new();
    other.start("").stop();
    dir.write("appendonlydir/appendonly.aof.7.base.rdb", other.read("dump.rdb"));
    dir.write("appendonlydir/appendonly.aof.7.incr.aof", "");
    dir.start(AOF).stop();
    assert!(!dir.has("appendonlydir/appendonly.aof.7.base.rdb"));
    // After it: the files that the old one named.
    dir.shell("cp appendonlydir.before-driftless/*.1.* appendonlydir");
    dir.start(AOF).stop();
    assert_eq!(ask_files(&dir, "appendonlydir", AOF, "mget text a"), "hello 1");
}

#[test]
fn a_folder_without_its_manifest_gets_one_that_names_no_older_file() {
    let dir = Dir::new();
    write_aof(&dir, b"");
    assert_eq!(dir.start(AOF).ask("set a 1"), "OK");
    dir.shell("rm appendonlydir/*.manifest");
    dir.start(AOF).stop();
    dir.shell("grep -q 2.incr appendonlydir/*.manifest; test -s appendonlydir/*.1.incr.aof");
    assert_eq!(ask_files(&dir, "appendonlydir", AOF, "get a"), "1");
}

#[test]
fn a_manifest_that_names_missing_files_is_replaced_by_loadable_ones() {
    let dir = Dir::new();
    write_aof(&dir, b"");
    let server = dir.start(AOF);
    assert_eq!(server.ask("set a 1"), "OK");
    dir.shell("sed -i 's/aof[.]1[.]/aof.2./' appendonlydir/*.manifest");
    assert_eq!(server.ask("save"), "OK");
    assert_eq!(ask_files(&dir, "appendonlydir", AOF, "mget text a"), "hello 1");
}

#[test]
fn a_save_leaves_the_dump_of_a_volume_that_was_mounted_late() {
    let volume = Dir::new();
    assert_eq!(volume.start("").ask("set a real; save"), "OK OK");
    let dir = Dir::new();
    let server = dir.start("");
    assert_eq!(server.ask("set a other"), "OK");
    let connection = server.connect();
    dir.shell(&format!("mv driftless beneath; cp -r {}/. .", volume.path("")));
    // The node may also notice the other files first, and stop.
    assert_ne!(ask(connection, "save"), "OK");
    assert_eq!(dir.read("dump.rdb"), volume.read("dump.rdb"));
}

#[test]
fn the_dump_beside_a_torn_folder_outlasts_the_next_save() {
    let dir = Dir::new();
    assert_eq!(dir.start("").ask("set a 1; save"), "OK OK");
    let backup = dir.read("dump.rdb");
    dir.rename("driftless/engine-0", "away");
    assert_has(&dir.refusal(""), "is torn");
    dir.rename("away", "driftless/engine-0");
    dir.start("").stop();
    assert_eq!(dir.read("dump.rdb.before-driftless"), backup);
}

#[test]
fn the_pause_of_a_client_does_not_hold_up_the_save_of_a_stop() {
    let dir = Dir::new();
    let server = dir.start("");
    assert_eq!(server.ask("set a 1; client pause 86400000 all"), "OK OK");
    server.stop();
    assert_eq!(ask_files(&dir, "dump.rdb", "", "get a"), "1");
}

#[test]
fn a_dump_that_was_never_loaded_is_kept_aside() {
    let dir = Dir::new();
    assert_eq!(dir.start("--save \"\"").ask("set a 1; save"), "OK OK");
    let backup = dir.read("dump.rdb");
    let server = dir.start(AOF);
    assert_has(&server.output(), "starts empty beside");
    assert_eq!(server.ask("save"), "OK");
    server.stop();
    assert_eq!(dir.read("dump.rdb.before-driftless"), backup);
    assert!(!dir.has("dump.rdb.before-driftless-2"));
}
