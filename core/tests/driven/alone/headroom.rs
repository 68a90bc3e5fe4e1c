//! The size of the log depends on the data and the volume.

use driftless_core::Event;
use driftless_core::config::Limits;

use crate::alone::node::{Files, Node};

fn limits() -> Limits {
    Limits { segment_bytes: 16 << 10, wal_bytes: 64 << 10, ..Limits::default() }
}

/// Writes `count` values of 1,000 bytes. Returns the largest size of the log, and the number of
/// snapshots made.
fn write(node: &mut Node, count: usize, key: impl Fn(usize) -> String) -> (u64, usize) {
    let mut max = 0;
    node.host.events.clear();
    for number in 0..count {
        assert_eq!(node.ask(&["SET", &key(number), &"x".repeat(1_000)]), "+OK\r\n");
        max = max.max(node.host.engine.log_bytes());
    }
    let made = |event: &&Event| matches!(event, Event::SnapshotMade { .. });
    (max, node.host.events.iter().filter(made).count())
}

#[test]
fn the_log_takes_at_most_a_third_of_the_volume() {
    let limits = Limits { volume_bytes: 150 << 10, wal_bytes: 1 << 20, ..limits() };
    let mut node = Node::start(Files::new(), &limits, false).expect("an empty disk is valid");
    let (max, _) = write(&mut node, 2_000, |_| "key".to_owned());
    // Another segment is begun before the oldest is removed.
    assert!(max < (50 + 2 * 24) << 10, "{max} bytes");
    let files: usize = node.host.files.values().map(Vec::len).sum();
    assert!(files < 150 << 10, "{files} bytes");
}

#[test]
fn the_log_grows_with_the_data_so_snapshots_are_rare() {
    let mut node = Node::start(Files::new(), &limits(), false).expect("an empty disk is valid");
    write(&mut node, 1_000, |number| format!("key{number}"));
    // With 1 MB of keys, a snapshot is made for each MB of log.
    let (max, snapshots) = write(&mut node, 3_000, |number| format!("key{}", number % 1_000));
    assert!((900_000..1_300_000).contains(&max), "{max} bytes");
    assert!((1..=6).contains(&snapshots), "{snapshots} snapshots");
}
