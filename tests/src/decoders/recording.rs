//! The files of `driftless serve --record`.

use driftless_core::config::EngineConfig;
use driftless_core::placement::{Placement, Site};
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::{ClientId, ClusterId, NodeId, Now, Outputs, SecretOutcome};
use driftless_recording::{Blocks, Digest, EngineStart, Entry, Input, first_line, frame};

/// A file of a recording, and the same bytes as one block after valid checksums.
pub fn recording(bytes: &[u8]) {
    entries(bytes);
    let Ok(mut blocks) = Blocks::open(bytes) else { return };
    let mut block = Vec::new();
    while let Ok(true) = blocks.read(&mut block) {
        assert!(block.len() < bytes.len(), "a block is a part of its file");
        entries(&block);
    }
}

fn entries(mut block: &[u8]) {
    while let Ok(entry) = Entry::take(&mut block) {
        let mut again = Vec::new();
        entry.put(&mut again);
        assert!(Entry::take(&mut again.as_slice()).is_ok(), "what was read can be written");
    }
}

pub(super) fn samples() -> Vec<Vec<u8>> {
    let node = NodeId(1);
    let client = ClientId(0);
    let now = Now::default();
    let placement = Placement::first(&[Site { node, weight: 100, zone: 0 }], 4, 1);
    let ring = (&Ring::of_equals(&placement), &Member::new(node));
    let config = EngineConfig::new(ClusterId(7), node);
    let start = EngineStart::new(now, &config, ring, Seed::from_number(1), &[]);
    let entries = [
        Entry::Engine(Box::new(start)),
        Entry::Chunk { bytes: b"log", unreadable: Some(2), is_last: true },
        Entry::Turn(now),
        Entry::Input(Input::ClientAddress(client, "127.0.0.1:1".into(), "127.0.0.1:2".into())),
        Entry::Input(Input::Commands { client, offered: 6, sent: 6, bytes: b"PING\r\n" }),
        Entry::Input(Input::SecretsDone(1, Some(vec![SecretOutcome::Hash("$hash".into())]))),
        Entry::Input(Input::Receive(node, b"frames")),
        Entry::WorkDone(3),
        Entry::Finished(Digest::of(&Outputs::default())),
    ];
    let mut start = Vec::new();
    let mut turn = Vec::new();
    entries[0].put(&mut start);
    entries[1..].iter().for_each(|entry| entry.put(&mut turn));
    let file =
        [first_line().as_bytes(), &frame(0, &start), &start, &frame(1, &turn), &turn].concat();
    vec![start, turn, file]
}
