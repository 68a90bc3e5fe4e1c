//! Keeps transactions across partitions whole, whatever the clocks of their logs say.
//!
//! Batches run one after the other. The first one that locks any partition beyond its cut is the
//! *limit*. Each earlier batch has all its locks, so its write sets can be applied even if they
//! come later. A log that finishes the limit, or a later batch, is cut before that entry.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::command::{Step, WriteSet};
use crate::ids::{BatchId, Index};
use crate::store::Store;
use crate::time::WallTime;

/// A cut can move back by this many batches: minutes of them, at the highest rate.
const MAX_FINISHED: usize = 1 << 16;

/// The batches around the cut of one log.
#[derive(Debug, Default)]
pub(super) struct Batches {
    /// No cut can come before the lock of this batch, or with `true`, before its end.
    floor: (BatchId, bool),
    /// The batches that have written up to the cut, and their entries.
    finished: VecDeque<(BatchId, Index)>,
    /// The last batch that has asked for locks up to the cut.
    locked: BatchId,
    /// The last batch that has ended anywhere in the log.
    ended: BatchId,
    /// The write sets beyond the cut of the batches up to that one.
    write_sets: BTreeMap<BatchId, Vec<u8>>,
    /// Later batches that have asked for locks, and may write.
    open: BTreeSet<BatchId>,
    /// The first batch that writes here, and is too late.
    late: Option<BatchId>,
}

impl Batches {
    pub(super) fn after(base: &Store) -> Self {
        let locked = base.last_batch();
        let ended = if base.has_locks() { BatchId::default() } else { locked };
        Self { floor: (locked, !base.has_locks()), locked, ended, ..Self::default() }
    }

    /// Takes the next step of the log. `index` is that of its entry, unless it is beyond the cut.
    pub(super) fn add(&mut self, step: Step<'_>, index: Option<Index>, until: WallTime) {
        match step {
            Step::Lock(batch, _) if index.is_some() => self.locked = self.locked.max(batch),
            Step::Lock(batch, _) if batch > self.locked && self.late.is_none() => {
                self.open.insert(batch);
            }
            Step::Finish(batch, WriteSet(write_set)) => {
                self.open.remove(&batch);
                self.ended = self.ended.max(batch);
                if index.is_none() && batch <= self.locked {
                    self.write_sets.entry(batch).or_insert_with(|| write_set.to_vec());
                }
                let Some(time) = WriteSet(write_set).time() else { return };
                if batch > self.locked || time > until {
                    self.late.get_or_insert(batch);
                }
                self.finished.extend(index.map(|index| (batch, index)));
                if self.finished.len() > MAX_FINISHED {
                    let (oldest, _) = self.finished.pop_front().expect("there are many");
                    self.floor = self.floor.max((oldest, true));
                }
            }
            Step::Lock(..) | Step::Keep(..) | Step::Reply(_) => {}
        }
    }

    /// The first batch that this log rules out.
    pub(super) fn limit(&self) -> Option<BatchId> {
        self.open.first().copied().into_iter().chain(self.late).min()
    }

    /// The batch whose locks last from the cut to the end of the log.
    pub(super) fn unfinished(&self) -> Option<BatchId> {
        (self.ended < self.locked).then_some(self.locked)
    }

    /// Moves a cut before the writes of the limit. `None` if the log does not go back so far.
    pub(super) fn cut_before(&self, limit: BatchId, cut: Index) -> Option<Index> {
        let first = self.finished.iter().find(|(batch, _)| *batch >= limit);
        (self.floor < (limit, true)).then(|| first.map_or(cut, |(_, index)| index.previous()))
    }

    /// The write set for the locks at the cut. `None` if only partition 0 can know it.
    pub(super) fn write_set(&self, batch: BatchId, limit: Option<BatchId>) -> Option<&[u8]> {
        if limit.is_some_and(|limit| batch >= limit) {
            return Some(&[]);
        }
        self.write_sets.get(&batch).map(Vec::as_slice)
    }
}
