//! Hashes of the outputs of a turn.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use driftless_core::cluster::ClusterOutputs;
use driftless_core::{Buffers, DiskOp, FileId, Instant, Outputs};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The kinds of outputs, as a difference names them.
const KINDS: [&str; 7] = [
    "messages to nodes",
    "messages to engines",
    "answers to clients",
    "disk operations",
    "events",
    "requests to the driver",
    "time of the next turn",
];

/// One hash for each kind of output. It is 0, and takes one byte, if there is no such output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest([u32; KINDS.len()]);

impl Digest {
    /// The digest of an engine's turn.
    pub fn of(out: &Outputs) -> Self {
        let mut handoffs = Hash::default().buffers(&out.handoffs);
        for (engine, done) in &out.passed {
            let bytes = done.encode_passed().unwrap_or_default();
            handoffs = handoffs.number(engine.0.into()).bytes(&bytes);
        }
        let disk = out.disk.steps().fold(Hash::default(), |hash, (op, bytes)| match *op {
            DiskOp::Write { file, offset, .. } => {
                hash.number(1).file(file).number(offset).bytes(bytes)
            }
            DiskOp::Sync { file, token } => hash.number(2).file(file).number(token.0),
            DiskOp::Report { token } => hash.number(3).number(token.0),
            DiskOp::Remove { file } => hash.number(4).file(file),
        });
        let requests = Hash::default()
            .rare(&out.settings)
            .rare(&out.secrets)
            .rare(&out.work)
            .rare(out.shutdown.as_slice())
            .rare(out.save.then_some("save").as_slice())
            .rare(&out.rdb_files);
        Self::from_hashes([
            Hash::default().buffers(&out.sends),
            handoffs,
            Hash::default().buffers(&out.replies).shared(&out.replies).rare(&out.closes),
            disk.rare(out.read.as_slice()),
            Hash::default().rare(&out.events),
            requests,
            Hash::default().wake(out.wake_at),
        ])
    }

    /// The digest of a membership machine's turn.
    pub fn of_membership(out: &ClusterOutputs) -> Self {
        let none = Hash::default();
        let datagrams = out.datagrams.iter().fold(none, |hash, (to, range)| {
            let bytes = &out.bytes[range.start as usize..range.end as usize];
            hash.rare(&[(to.ip(), to.port())]).bytes(bytes)
        });
        let verdicts = none.rare(&out.liveness);
        let events = none.rare(&out.events);
        Self::from_hashes([datagrams, verdicts, none, none, events, none, none.wake(out.wake_at)])
    }

    fn from_hashes(hashes: [Hash; KINDS.len()]) -> Self {
        Self(hashes.map(|hash| hash.0 as u32))
    }

    /// The kinds of outputs in which two digests differ.
    pub(crate) fn differences(self, other: Self) -> Vec<&'static str> {
        (0..KINDS.len()).filter(|&at| self.0[at] != other.0[at]).map(|at| KINDS[at]).collect()
    }

    /// Continues a hash of all turns.
    pub(crate) fn after(self, earlier: u64) -> u64 {
        self.0.iter().fold(Hash(earlier), |hash, &kind| hash.number(kind.into())).0
    }
}

#[derive(Clone, Copy, Default)]
struct Hash(u64);

impl Hash {
    fn bytes(self, bytes: &[u8]) -> Self {
        Self(xxh3_64_with_seed(bytes, self.0))
    }

    fn number(self, number: u64) -> Self {
        self.bytes(&number.to_le_bytes())
    }

    fn buffers(self, buffers: &Buffers) -> Self {
        buffers.filled().fold(self, |hash, (id, bytes)| hash.number(id.into()).bytes(bytes))
    }

    /// Reads the bytes of a shared part once, however many buffers have it.
    fn shared(mut self, buffers: &Buffers) -> Self {
        let mut known = BTreeMap::new();
        for (id, parts) in buffers.shared() {
            for part in parts {
                let place = known.entry(Arc::as_ptr(&part.bytes));
                let bytes = *place.or_insert_with(|| Self::default().bytes(&part.bytes).0);
                self = self.number(id.into()).number(part.at as u64).number(bytes);
            }
        }
        self
    }

    fn file(self, file: FileId) -> Self {
        match file {
            FileId::Segment(number) => self.number(number),
            FileId::Snapshot { partition, index, second } => {
                self.number(partition.0.into()).number(index.0).number(second.into())
            }
        }
    }

    fn wake(self, wake: Option<(Instant, &str)>) -> Self {
        wake.map_or(self, |(at, _)| self.number(at.0))
    }

    /// Few turns have these outputs, so their text is cheap enough.
    fn rare(self, items: &[impl Debug]) -> Self {
        items.iter().fold(self, |hash, item| hash.bytes(format!("{item:?}").as_bytes()))
    }
}
