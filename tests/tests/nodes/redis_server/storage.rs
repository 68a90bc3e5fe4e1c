//! Which writes outlive the process, and which servers may share a directory.

use driftless_tests::cluster::until;

use super::{Dir, assert_has};

const NOTHING: &str = "--save \"\"";

#[test]
fn writes_are_synced_unless_the_line_asks_for_less() {
    for (line, fsync) in [
        ("", "always"),
        ("--appendfsync no", "always"),
        ("--appendonly yes --save \"\"", "always"),
        ("--appendonly yes --appendfsync everysec", "everysec"),
        ("--appendonly yes --appendfsync no", "no"),
    ] {
        let dir = Dir::new();
        let said = dir.start(line).ask("set a 1; config get appendfsync");
        assert_eq!(said, format!("OK appendfsync {fsync}"), "{line}");
        // The first server was killed, and this one has another port.
        assert_eq!(dir.start(line).ask("get a"), "1", "{line}");
    }
}

#[test]
fn a_server_that_stores_nothing_starts_with_its_last_save() {
    let dir = Dir::new();
    let server = dir.start(NOTHING);
    assert_eq!(server.ask("set a 1"), "OK");
    server.stop();
    assert_eq!(dir.start(NOTHING).ask("dbsize; set b 1; save; set c 1"), "0 OK OK OK");
    let server = dir.start(NOTHING);
    assert_eq!(server.ask("keys *; set d 1; shutdown save"), "b OK");
    server.ends();
    let server = dir.start("--save \"\" --shutdown-on-sigterm save");
    assert_eq!(server.ask("set e 1"), "OK");
    server.stop();
    assert_eq!(dir.start(NOTHING).ask("mget b c d e"), "1 nil 1 1");
    assert!(!dir.has("driftless"));
}

#[test]
#[cfg(target_os = "linux")]
fn maxmemory_zero_evicts_no_key_whatever_the_policy_is() {
    let dir = Dir::new();
    let program = driftless_tests::cluster::binary();
    let script = crate::ulimit::script(program, "-m 196608", "tight-redis-server");
    let mut limited = std::process::Command::new(script);
    limited.arg("redis-server");
    let server = dir.spawn_by(limited, "--save \"\" --maxmemory-policy allkeys-lfu").ready();
    let set = |key: usize| server.ask(&format!("setrange {key} 999999 x"));
    let stored = (0..100).take_while(|key| set(*key) == "1000000").count();
    assert_eq!(set(stored), "OOM");
    assert_eq!(server.ask("dbsize"), stored.to_string());
    assert!(server.ask("object freq 0").parse::<u8>().is_ok());
    assert_eq!(server.ask("config set maxmemory 30mb"), "OK");
    until("a limit evicts", || (set(stored) == "1000000").then_some(()));
}

#[test]
fn a_failed_save_cancels_the_shutdown() {
    let dir = Dir::new();
    let server = dir.start(NOTHING);
    dir.write("dump.rdb/obstacle", "");
    assert_eq!(server.ask("set a 1; shutdown save; incr a"), "OK ERR 2");
}

#[test]
fn config_set_makes_a_running_server_durable() {
    for (name, value, line) in [("appendonly", "yes", "--appendonly yes"), ("save", "60 1", "")] {
        let dir = Dir::new();
        let server = dir.start(NOTHING);
        let mut client = redis::Client::open(("127.0.0.1", server.port)).expect("it is an address");
        assert_eq!(server.ask("set a 1; save; set b 2"), "OK OK OK");
        redis::cmd("CONFIG").arg(&["SET", name, value]).exec(&mut client).expect("it succeeds");
        assert_eq!(server.ask("set c 3"), "OK");
        drop(server);
        let said = dir.refusal(NOTHING);
        assert_has(&said, "start with save rules or `appendonly yes`");
        assert_has(&said, "move that folder away");
        assert_eq!(dir.start(line).ask("mget a b c"), "1 2 3", "{name}");
    }
}

#[test]
fn config_get_shows_that_a_server_could_not_become_durable() {
    let dir = Dir::new();
    let server = dir.start(NOTHING);
    let other = dir.start("");
    server.ask("set a 1; config set appendonly yes");
    until("it is set back", || {
        (server.ask("config get appendonly") == "appendonly no").then_some(())
    });
    until("it is logged", || server.output().contains("still stores nothing").then_some(()));
    assert_eq!([server.ask("get a"), other.ask("get a")], ["1", "nil"]);
}

#[test]
fn servers_share_a_directory_if_their_files_differ_or_they_store_nothing() {
    let dir = Dir::new();
    let volatile = "--save \"\" --dbfilename none.rdb";
    let lines =
        ["", "--dbfilename b.rdb", "--appendonly yes --appendfilename c", volatile, volatile];
    let servers = lines.map(|line| dir.start(line));
    for (number, server) in servers.iter().enumerate() {
        assert_eq!(server.ask(&format!("get a; set a {number}")), "nil OK");
    }
    for line in &lines[..3] {
        assert_has(&dir.refusal(line), "another server uses");
    }
    assert_eq!(servers[0].ask("save"), "OK");
    drop(servers);
    assert_eq!(lines.map(|line| dir.start(line).ask("get a")), ["0", "1", "2", "nil", "nil"]);
}
