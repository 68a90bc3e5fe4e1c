//! The commands that the overview offers after a flush.

use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use redis::cmd;
use serde_json::Value;

/// Writes a key, and flushes its keyspace.
fn flush(cluster: &Cluster, keyspace: u8) {
    let client = &mut connect(&format!("{}{keyspace}", cluster.url(0))).unwrap();
    until("the node serves", || cmd("SET").arg("key").arg("old").exec(client).ok());
    cmd("FLUSHDB").exec(client).unwrap();
}

/// The flushes on the page, once it accepts the newest.
fn shown(cluster: &Cluster, wanted: impl Fn(&Value) -> bool) -> Value {
    let ask = || super::live(cluster.http_address(0), "default:")["undo"].clone();
    until("the flush is shown", || Some(ask()).filter(|all| wanted(&all[0])))
}

#[test]
fn the_commands_of_the_page_undo_their_flushes() {
    let cluster = Cluster::start(1, &["--partitions=4", "--eventual=8", "--patience-ms=30s"]);
    flush(&cluster, 1);
    flush(&cluster, 2);
    let all = shown(&cluster, |last| last["sent"]["keyspace"] == 2 && last["command"].is_string());
    for (place, keyspace, goal) in [(0, 2, " --last-flush"), (1, 1, "Z -n 1")] {
        let line = all[place]["command"].as_str().unwrap();
        assert!(line.starts_with("driftless restore ") && line.ends_with(goal), "{line}");
        let run = Command::new(binary()).args(line.split(' ').skip(1)).arg("--yes").output();
        assert!(run.as_ref().unwrap().status.success(), "{line}: {run:?}");
        let client = &mut connect(&format!("{}{keyspace}", cluster.url(0))).unwrap();
        assert_eq!(cmd("GET").arg("key").query::<String>(client).unwrap(), "old");
    }

    for undone in shown(&cluster, Value::is_object).as_array().unwrap() {
        assert!(undone["undone_ms"].is_u64() && undone["command"].is_null(), "{undone}");
    }

    flush(&cluster, 3);
    flush(&cluster, 8);
    let all = shown(&cluster, |last| last["sent"]["keyspace"] == 8);
    assert!(all[0]["command"].is_null() && all[0]["remark"].to_string().contains("no history"));
    assert!(all[1]["command"].to_string().contains("--until"), "{all}");
}

#[test]
fn no_command_is_offered_once_the_history_has_a_gap() {
    let mut cluster = Cluster::start(1, &["--retention-s=0", "--patience-ms=30s"]);
    flush(&cluster, 0);
    shown(&cluster, |last| last["command"].is_string());
    // With another number of engines, a node writes its logs anew.
    cluster.stop(0);
    cluster.set_arguments(0, &["--retention-s=0", "--engines=3"]);
    cluster.restart(0);
    let all = shown(&cluster, |last| last["sent"].is_object() && last["command"].is_null());
    assert!(all[0]["remark"].to_string().contains("load a backup"), "{all}");
}
