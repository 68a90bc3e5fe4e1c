//! The history that exports are compared with: each committed entry, its true times, and the keys
//! that running replicas had after it.

use std::collections::BTreeMap;

use driftless_core::bytes::Reader;
use driftless_core::engine::part_of_batch;
use driftless_core::{Index, PartitionId, ReplicaView, Term, WallTime};

use super::digest_of_keys;
use crate::check::as_modelled::is_flush;
use crate::check::{Moment, batch};
use crate::hardware::clock::EPOCH_MS;
use crate::hardware::queue::MS;

/// The name of a batch of transactions across partitions.
pub(super) type BatchId = (u64, u64);

/// A committed entry.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) term: Term,
    pub(super) proposed: Moment,
    pub(super) committed: Moment,
    /// The digest of the keys after it, if a replica has ended a turn there.
    pub(super) digest: Option<u128>,
    bytes: Vec<u8>,
}

/// What an operation means for an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Lock(BatchId),
    /// With whether its write set has any writes.
    Finish(BatchId, bool),
    /// Partition 0 keeps a write set, so the batch is decided.
    Keep(BatchId),
    Flush,
    Other,
}

/// The logs of all partitions.
#[derive(Debug, Default)]
pub(in crate::check) struct Past {
    proposed: BTreeMap<(PartitionId, Index, Term), (Moment, Vec<u8>)>,
    logs: BTreeMap<PartitionId, Vec<Entry>>,
    /// When each later set of partitions began to serve, with the first of them.
    pub(super) switches: Vec<(Moment, PartitionId)>,
    /// The largest error that a wall clock has had.
    pub(super) clock_error_ms: u64,
}

impl Past {
    pub(in crate::check) fn clock_shows(&mut self, at: Moment, wall: WallTime) {
        self.clock_error_ms = self.clock_error_ms.max(wall.0.abs_diff(EPOCH_MS + at.0 / MS));
    }

    /// An entry that is not committed has entered a log.
    pub(in crate::check) fn entered(
        &mut self,
        at: Moment,
        entry: (PartitionId, Index, Term),
        bytes: &[u8],
    ) {
        self.proposed.entry(entry).or_insert_with(|| (at, bytes.to_vec()));
    }

    /// An entry is committed. After a loss of writes, it replaces those from its index on.
    pub(in crate::check) fn committed(&mut self, at: Moment, entry: (PartitionId, Index, Term)) {
        let (id, index, term) = entry;
        let known = self.proposed.remove(&entry);
        let (proposed, bytes) = known.unwrap_or_default();
        let log = self.logs.entry(id).or_default();
        log.truncate(index.previous().0 as usize);
        log.push(Entry { term, proposed, committed: at, digest: None, bytes });
    }

    /// A replica that follows the committed log has ended a turn.
    pub(in crate::check) fn applied(&mut self, view: &ReplicaView<'_>) {
        let place = view.applied.0.checked_sub(1).filter(|_| !view.within_entry && !view.corrupt);
        let entry = place.and_then(|at| self.logs.get_mut(&view.partition)?.get_mut(at as usize));
        if let Some(entry) = entry {
            entry.digest.get_or_insert_with(|| digest_of_keys(view.store()));
        }
    }

    /// New partitions have taken over.
    pub(in crate::check) fn switched(&mut self, at: Moment, first: PartitionId) {
        self.switches.push((at, first));
    }

    /// The committed entries of a partition, from index 1 on.
    pub(super) fn log(&self, id: PartitionId) -> &[Entry] {
        self.logs.get(&id).map_or(&[], Vec::as_slice)
    }

    /// Whether each log has committed an entry before a moment. A stuck run may lack some logs.
    pub(super) fn have_begun(&self, founded: usize, before: Moment) -> bool {
        self.logs.len() > founded && self.logs.values().all(|log| log[0].committed < before)
    }

    /// The most time that a log may have lost until a moment. A new leader has the time of its log
    /// from a message, which may have been on its way since the last entry.
    pub(super) fn lost_time_ms(&self, until: Moment) -> u64 {
        let lost = |log: &Vec<Entry>| {
            let pairs = log.iter().zip(&log[1..]);
            let failovers = pairs.filter(|(old, new)| old.term < new.term && new.proposed <= until);
            failovers.map(|(old, new)| new.proposed.0.saturating_sub(old.proposed.0) / MS).sum()
        };
        self.logs.values().map(lost).max().unwrap_or(0)
    }

    /// An entry, if it is committed.
    pub(super) fn entry(&self, id: PartitionId, (term, index): (Term, Index)) -> Option<&Entry> {
        self.log(id).get(index.0.checked_sub(1)? as usize).filter(|entry| entry.term == term)
    }

    /// The operations of each entry of a log. Those of a large batch count at its last part.
    pub(super) fn steps(&self, id: PartitionId) -> Vec<Vec<Step>> {
        let mut parts = Vec::new();
        let of_entry = |entry: &Entry| {
            let part = part_of_batch(&entry.bytes);
            let mut steps = Vec::new();
            parts.extend_from_slice(part.map_or(&[], |(part, _)| part));
            if part.is_none_or(|(_, is_last)| is_last) {
                let body = if part.is_some() { &parts } else { batch::body_of(&entry.bytes) };
                _ = batch::each(body, |_, it, _| {
                    steps.push(step(it).unwrap_or(Step::Other));
                    steps.extend(is_flush(it).then_some(Step::Flush));
                });
                parts.clear();
            }
            steps
        };
        self.log(id).iter().map(of_entry).collect()
    }
}

fn step(operation: &[u8]) -> Option<Step> {
    let mut reader = Reader::new(operation);
    let kind @ 36..=38 = reader.u8().ok()? else { return None };
    let batch = (reader.u64().ok()?, reader.u64().ok()?);
    match kind {
        36 => Some(Step::Lock(batch)),
        37 => Some(Step::Finish(batch, !reader.is_empty())),
        _ => (reader.len() > size_of::<PartitionId>()).then_some(Step::Keep(batch)),
    }
}
