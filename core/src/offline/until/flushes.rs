//! Finds the flushes in a stretch of a log.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::{self, Effect, Step};
use crate::entry::Operations;
use crate::ids::{BatchId, Boot, Index, NodeId, Term};
use crate::placement::KeyspaceSet;
use crate::time::WallTime;
use crate::wal::LoggedEntry;

/// An operation with a flush. Only a replay tells whether it had an effect.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flush {
    pub(super) term: Term,
    pub(super) index: Index,
    /// The number of the operation within its entry.
    pub(super) place: usize,
    pub(super) keyspaces: KeyspaceSet,
    /// Present if it runs across partitions. Then it has the same time in all of them.
    pub(super) batch: Option<BatchId>,
    /// Its Unix time.
    pub(super) at: WallTime,
}

/// The flushes of a stretch so far.
#[derive(Debug, Default)]
pub(super) struct Search {
    operations: Operations,
    /// The offset of the log, once an entry has noted it.
    skew: Option<i64>,
    /// Each with the offset that its time still includes, if that is known.
    found: Vec<(Flush, Option<i64>)>,
    /// The place in `found` of the first attempt at each forwarded flush.
    attempts: BTreeMap<(NodeId, Boot, u64), usize>,
}

impl Search {
    /// Takes the next entry.
    pub(super) fn add(&mut self, LoggedEntry { term, index, bytes, .. }: LoggedEntry<'_>) {
        let Some((stamp, operations)) = self.operations.of(bytes) else { return };
        for (place, operation) in operations.enumerate() {
            self.skew = command::offset_in(operation.bytes).map(|it| it.millis).or(self.skew);
            let keyspaces = Effect::of(operation.bytes).flushed;
            if keyspaces.is_empty() {
                continue;
            }
            let mut flush = Flush { term, index, place, keyspaces, batch: None, at: stamp.wall() };
            let mut skew = self.skew;
            if let Ok(Step::Finish(batch, write_set)) = Step::take(operation.bytes) {
                let at = write_set.time().expect("it has a command");
                flush.batch = Some(batch);
                flush.at = at;
                skew = Some(0);
            } else if let Some(sender) = operation.forwarded {
                // After a failover, a node sends it again. Any one attempt may be the applied one.
                let name = (sender.node, sender.sequence.boot, sender.sequence.number);
                let first = *self.attempts.entry(name).or_insert(self.found.len());
                if let Some((first, its_skew)) = self.found.get(first) {
                    flush.at = first.at;
                    skew = *its_skew;
                }
            }
            self.found.push((flush, skew));
        }
    }

    /// `first_skew` finds the offset at the start of the stretch, which takes a whole snapshot.
    pub(super) fn finish(self, mut first_skew: impl FnMut() -> i64) -> Vec<Flush> {
        let mut known = None;
        let dated = |(flush, skew): (Flush, Option<i64>)| {
            let skew = skew.unwrap_or_else(|| *known.get_or_insert_with(&mut first_skew));
            Flush { at: flush.at.shifted(-skew), ..flush }
        };
        self.found.into_iter().map(dated).collect()
    }
}
