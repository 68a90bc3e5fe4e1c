//! Entries of a partition's log: a single engine finds one on its disk, commits it and applies it.

use std::collections::BTreeMap;

use driftless_core::config::EngineConfig;
use driftless_core::outputs::DiskBatch;
use driftless_core::placement::{Placement, Site};
use driftless_core::resp::{ArgsBuffer, Parsed, parse};
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::{
    Admission, ClientId, ClusterId, Engine, FileId, Index, Instant, NodeId, Now, Outputs,
    PartitionId, Recovery, Span, Term, Turn,
};

use super::{WALL, encode, flush, new_wal, ops_samples, sync_of};

const PARTITION: PartitionId = PartitionId(1);
/// The bytes of the time stamp. Replicas trust each other's clocks, so the stamp is always valid
/// here.
const STAMP: std::ops::Range<usize> = 1..9;
/// A configuration with node numbers that do not exist. Once, it allocated buffers for all numbers
/// up to the highest. Found by a fuzz target.
const STRANGE_NODES: &[u8] =
    b"\x03\0\0=\0\0\0\x0b\x03\x01\x01\0\0\0\0\x08\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0;\x0f~\0\0\0\
    \xff\xff\xff\x02\x01\0\0\0\0\xff\x02\x01\0\0\0\0\0";
/// A deadline beyond the year 10,889. Once, the key got the latest possible deadline, but its
/// change had a later one. Found by a fuzz target.
const LATE_DEADLINE: &str = "SET k v PXAT 9000000000000000";
/// Enough turns for an election, a commit, and the application of entries.
const TURNS: usize = 25;

/// An entry on disk, with a valid checksum.
pub fn entries(bytes: &[u8]) {
    let mut entry = bytes.to_vec();
    if let Some(stamp) = entry.get_mut(STAMP) {
        stamp.copy_from_slice(&(WALL.0 << 16).to_le_bytes());
    }
    let mut world = World::recover(&files_with(&entry));
    for _ in 0..TURNS {
        world.turn(None);
    }
    let view = world.engine.view(PARTITION).expect("it holds the partition");
    view.store().check();
    assert_eq!(view.digest, view.store().recompute_digest(), "the digest follows every write");
}

pub(super) fn samples() -> Vec<Vec<u8>> {
    // A batch without operations, and one with an empty operation.
    let mut samples = vec![batch_of(&[]), batch_of(&[b""]), STRANGE_NODES.to_vec()];
    samples.push(batch_of(&[&encode(LATE_DEADLINE)]));
    samples.extend(ops_samples().iter().map(|op| batch_of(&[op])));
    let two = ops_samples();
    samples.push(batch_of(&[&two[0], &two[2]]));
    // Entries that an engine writes itself: the first one of a term, and a batch.
    let mut world = World::recover(&BTreeMap::new());
    for _ in 0..TURNS {
        world.turn(None);
    }
    world.turn(Some(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"));
    for _ in 0..TURNS {
        world.turn(None);
    }
    let view = world.engine.view(PARTITION).expect("it holds the partition");
    assert!(view.applied >= Index(2), "the engine has committed and applied entries");
    let written = (1..=view.last.0).filter_map(|index| view.entry(Index(index)));
    samples.extend(written.map(|(_, bytes)| bytes.to_vec()));
    samples
}

/// An entry with these operations, none of them forwarded.
fn batch_of(ops: &[&[u8]]) -> Vec<u8> {
    const BATCH: u8 = 2;
    let mut bytes = vec![BATCH];
    bytes.extend_from_slice(&[0; 8]);
    for op in ops {
        bytes.push(0);
        bytes.extend_from_slice(&(op.len() as u32).to_le_bytes());
        bytes.extend_from_slice(op);
    }
    bytes
}

fn files_with(entry: &[u8]) -> BTreeMap<FileId, Vec<u8>> {
    let mut wal = new_wal();
    let mut files = BTreeMap::new();
    let mut disk = DiskBatch::default();
    wal.hard_state(PARTITION, Term(1), Some(NodeId(1)));
    wal.entry(PARTITION, Term(1), Index(1), entry);
    flush(&mut wal, &mut disk, &mut files);
    files
}

/// A single engine with its outputs and clock.
struct World {
    engine: Engine,
    out: Outputs,
    now: Now,
}

impl World {
    fn recover(files: &BTreeMap<FileId, Vec<u8>>) -> Self {
        let site = Site { node: NodeId(1), weight: 100, zone: 0 };
        let first = (Ring::of_equals(&Placement::first(&[site], 1, 1)), Member::new(NodeId(1)));
        let mut config = EngineConfig::new(ClusterId(7), NodeId(1));
        // No other replica can replace unreadable entries.
        config.accept_loss = true;
        let now = Now { mono: Instant(1), wall: WALL };
        let mut out = Outputs::default();
        let listing: Vec<(FileId, u64)> =
            files.iter().map(|(&file, content)| (file, content.len() as u64)).collect();
        let mut recovery = Recovery::new(config, first, Seed::from_number(1), &listing);
        while let Some(file) = recovery.wants() {
            recovery.feed(files.get(&file).map(Vec::as_slice)).expect("the log is good");
        }
        let engine = recovery.finish(now, &mut out).expect("the log is good");
        Self { engine, out, now }
    }

    /// Takes a turn after all requested disk operations are done.
    fn turn(&mut self, command: Option<&[u8]>) {
        let syncs: Vec<_> = self.out.disk.ops.iter().filter_map(sync_of).collect();
        self.now.mono = self.now.mono.plus(Span::millis(100));
        self.out.clear();
        let mut turn = self.engine.turn(self.now, &mut self.out);
        for token in syncs {
            turn.disk_synced(token);
        }
        if let Some(command) = command {
            request(&mut turn, command);
        }
        turn.finish();
        self.engine.check();
    }
}

fn request(turn: &mut Turn<'_>, command: &[u8]) {
    let mut args = ArgsBuffer::default();
    let parsed = parse(command, &mut args, command.len());
    assert!(matches!(parsed, Ok(Parsed::Command { .. })), "the command is well formed");
    turn.client_opened(ClientId(0));
    assert_eq!(turn.request(ClientId(0), &args.args(command)), Admission::Taken);
}
