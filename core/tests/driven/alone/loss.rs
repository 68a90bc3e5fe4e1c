//! Flipped bits on the disk of a single node. Data is given up only if the operator accepts the
//! loss, and only the damaged part.

use driftless_core::config::Limits;
use driftless_core::outputs::FileId;
use driftless_core::wal::WalError;
use driftless_core::{Event, PartitionId};

use crate::alone::node::{Files, Node};

const KEYS: usize = 200;
/// Bytes between two flipped bits.
const STEP: usize = 397;

fn limits() -> Limits {
    Limits { segment_bytes: 4 << 10, wal_bytes: 40 << 10, chunk_bytes: 512, ..Limits::default() }
}

/// Files with a snapshot and a log after it. The last segment records how far the older ones were
/// synced.
fn files() -> Files {
    let mut node = Node::start(Files::new(), &limits(), false).expect("an empty disk is valid");
    for key in 0..KEYS {
        assert_eq!(node.ask(&["SET", &format!("key{key}"), &"x".repeat(100)]), "+OK\r\n");
    }
    let node = Node::start(node.host.files, &limits(), false).expect("the files are intact");
    let is_snapshot = |file: &FileId| matches!(file, FileId::Snapshot { .. });
    assert!(node.host.files.keys().any(is_snapshot), "there is a snapshot");
    node.host.files
}

#[test]
fn a_flipped_bit_loses_only_the_damaged_part_and_only_if_accepted() {
    let files = files();
    let last = *files.keys().next_back().expect("there is a log");
    let mut refused = 0;
    let mut given_up = 0;
    for (&file, bytes) in files.iter().filter(|(file, _)| **file != last) {
        for at in (STEP / 2..bytes.len()).step_by(STEP) {
            let mut spoiled = files.clone();
            spoiled.get_mut(&file).expect("the file exists")[at] ^= 1;
            match Node::start(spoiled.clone(), &limits(), false) {
                Ok(mut node) => {
                    assert_eq!(node.keys(), KEYS, "{file:?} at {at}: no key is lost");
                    continue;
                }
                Err(error) => assert!(matches!(error, WalError::Lost(_)), "{file:?} at {at}"),
            }
            refused += 1;
            let mut node =
                Node::start(spoiled, &limits(), true).expect("the intact part is recovered");
            let is_accepted = |event: &Event| matches!(event, Event::LossAccepted { .. });
            assert!(node.host.events.iter().any(is_accepted), "{file:?} at {at}");
            let left = node.keys();
            // A chunk of the snapshot has a few keys, and an entry of the log has one.
            assert!(left + 10 >= KEYS, "{file:?} at {at}: {left} keys are left");
            given_up += KEYS - left;
            assert_eq!(node.ask(&["SET", "new", "1"]), "+OK\r\n");
            let mut again =
                Node::start(node.host.files, &limits(), false).expect("the loss was accepted");
            assert_eq!(again.keys(), left + 1, "{file:?} at {at}");
        }
    }
    assert!(refused > 20 && given_up > 20, "{refused} refused, {given_up} keys given up");
}

#[test]
fn what_is_recovered_behind_a_damaged_part_stays_at_the_next_start() {
    // The node applies its log in many turns, and makes a snapshot as soon as it may.
    let limits = Limits { write_steps: 4, ..Limits::default() };
    let mut node = Node::start(Files::new(), &limits, false).expect("an empty disk is valid");
    for key in 0..KEYS {
        assert_eq!(node.ask(&["SET", &format!("key{key}"), &"x".repeat(100)]), "+OK\r\n");
    }
    let mut files = node.host.files;
    let log = files.get_mut(&FileId::Segment(1)).expect("there is a log");
    let middle = log.len() / 2;
    log[middle] ^= 1;
    let mut node = Node::start(files, &limits, true).expect("the intact part is recovered");
    assert_eq!(node.ask(&["SET", "new", "1"]), "+OK\r\n");
    let left = node.keys();
    assert!(left + 2 > KEYS, "{left} keys are left");
    let mut again = Node::start(node.host.files, &limits, false).expect("the loss was accepted");
    assert_eq!(again.keys(), left);
}

#[test]
fn a_ring_from_a_damaged_file_stays_at_the_next_start() {
    let mut node =
        Node::start(Files::new(), &Limits::default(), false).expect("an empty disk is valid");
    assert_eq!(node.ask(&["SET", "a", "1"]), "+OK\r\n");
    // The first ring does not know the new partitions.
    node.ask(&["RING", "SET", "partitions", "2"]);
    node.run(5_000);
    let mut files = node.host.files;
    for (file, bytes) in &mut files {
        if matches!(file, FileId::Snapshot { partition: PartitionId::RING_COPY, .. }) {
            *bytes.last_mut().expect("it has a footer") ^= 1;
        }
    }
    assert!(Node::start(files.clone(), &Limits::default(), false).is_err());
    let node = Node::start(files, &Limits::default(), true).expect("the ring is recovered");
    let mut again =
        Node::start(node.host.files, &Limits::default(), false).expect("the loss was accepted");
    assert_eq!(again.keys(), 1);
}
