//! How a replica takes the changes of others: batches, chunks, summaries, and its own log.
//!
//! A merge can make the replica write. The removals of orphans (R21) belong into the log before
//! the entry of the merge, and the tombstones for lost floors (R20) behind it.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::crdt::compare::{self, Diff};
use crate::crdt::entry::{Batch, Entry};
use crate::crdt::floors::LostFloors;
use crate::crdt::orphans::{Arrival, Orphans};
use crate::crdt::rules::Source;
use crate::crdt::write::Writer;
use crate::crdt::{Crdt, Position, Taken};
use crate::dots::Seen;
use crate::rope::Rope;
use crate::time::WallTime;

/// The circumstances of a merge.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Receiving {
    /// Deadlines up to this time have run out. Without it, no orphans are removed.
    pub(crate) now: Option<WallTime>,
    /// Whether the replica is about to learn of writes that it has missed.
    pub(crate) lags: bool,
    /// Whether the node has no memory for the data of a chunk (R19).
    pub(crate) is_full: bool,
}

/// A batch or chunk that waits until its orphans are gone. Nothing else changes records meanwhile.
#[derive(Debug)]
pub(super) struct LongMerge {
    orphans: Orphans,
    /// Its entry for the log.
    entry: Vec<u8>,
    now: WallTime,
}

impl LongMerge {
    /// Removes few orphans at once. For many, the `entry` has to wait.
    fn begin(orphans: Orphans, entry: &[u8], writer: &mut Writer<'_>) -> Option<Self> {
        if orphans.are_many() {
            return Some(Self { orphans, entry: entry.to_vec(), now: writer.now });
        }
        orphans.remove(writer);
        None
    }
}

impl Crdt {
    /// Takes a batch of a peer, unless one of its records has a dot in `unless` (R13). Returns
    /// whether anything has changed; then the batch belongs into the log. An error changes nothing.
    pub fn take_batch(&mut self, batch: &[u8], unless: Option<&Seen>) -> Result<bool, Malformed> {
        self.receive_batch(batch, unless, Receiving::default())
    }

    /// The same, but first removes orphans, into the open batch. If they are many, nothing changes
    /// before [`Crdt::resume_merge`].
    pub(crate) fn receive_batch(
        &mut self,
        entry: &[u8],
        unless: Option<&Seen>,
        receiving: Receiving,
    ) -> Result<bool, Malformed> {
        assert!(!self.is_merging(), "one merge ends before the next begins");
        let batch = Batch::decode(entry)?;
        let mut records = batch.deltas.flat_map(|delta| delta.added);
        let is_late = unless.is_some_and(|seen| records.any(|record| seen.contains(record.dot())));
        Ok(!is_late && self.prepare_for(batch, entry, receiving) && self.apply_batch(batch))
    }

    /// Removes the orphans of a batch. Returns false if that takes longer, or if only a comparison
    /// can tell whether the batch extends an expired key, or belongs to a new one.
    fn prepare_for(
        &mut self,
        Batch { first, deltas, .. }: Batch<'_>,
        entry: &[u8],
        receiving: Receiving,
    ) -> bool {
        let Some(now) = receiving.now else { return true };
        self.finish_change();
        let Self { state, batch, removed, .. } = self;
        let orphans = Orphans::find(state, Arrival { deltas, summary: None, now });
        let has_gap = || state.history.seen().without_gap(first.actor) + 1 < first.sequence;
        if orphans.revives && (receiving.lags || has_gap()) {
            return false;
        }
        let writer = &mut Writer { state, batch, removed, now, steps: 0 };
        self.merge = LongMerge::begin(orphans, entry, writer);
        !self.is_merging()
    }

    /// Whether a batch or chunk waits for [`Crdt::resume_merge`].
    pub(crate) fn is_merging(&self) -> bool {
        self.merge.is_some()
    }

    /// Removes the next orphans of that batch or chunk, into the open batch. After the last one, it
    /// applies the entry, and returns it if it belongs into the log.
    pub(crate) fn resume_merge(&mut self) -> Option<Vec<u8>> {
        let Self { state, batch, removed, merge, .. } = self;
        let LongMerge { orphans, now, .. } = merge.as_mut()?;
        let writer = &mut Writer { state, batch, removed, now: *now, steps: 0 };
        orphans.walk(writer);
        let LongMerge { orphans, entry, .. } = merge.take_if(|it| !it.orphans.are_many())?;
        orphans.remove(writer);
        self.apply_entry(Entry::decode(&entry).expect("it was read on arrival")).then_some(entry)
    }

    /// Applies an entry of its own log. An error changes nothing.
    pub fn replay(&mut self, entry: &[u8]) -> Result<(), Malformed> {
        let entry = Entry::decode(entry)?;
        self.finish_change();
        self.apply_entry(entry);
        self.finish_work();
        Ok(())
    }

    /// Returns whether anything has changed.
    fn apply_entry(&mut self, entry: Entry<'_>) -> bool {
        match entry {
            Entry::Batch(batch) => self.apply_batch(batch),
            Entry::Repair(deltas) => self.state.apply(deltas, Source::Diff).changed,
            Entry::Merged(seen) => self.state.history.add(&seen),
        }
    }

    fn apply_batch(&mut self, Batch { first, last, deltas }: Batch<'_>) -> bool {
        self.finish_change();
        let effect = self.state.apply(deltas, Source::Batch);
        self.state.history.add_run(first, last) | effect.changed
    }

    /// Appends the request for the chunk at a position.
    pub fn ask(&self, at: &Position, out: &mut Vec<u8>) {
        self.ask_within(*at..Position::END, out);
    }

    /// The same for a chunk that ends within a span.
    pub(crate) fn ask_within(&self, span: core::ops::Range<Position>, out: &mut Vec<u8>) {
        compare::ask(&self.state.shelf, self.seen(), span, self.max_runs, out);
    }

    /// Appends the chunk that answers a request. It ends with the cell that reaches `max_bytes`.
    pub fn chunk(&self, ask: &[u8], max_bytes: usize, out: &mut Vec<u8>) -> Result<(), Malformed> {
        self.share_chunk(ask, max_bytes).map(|chunk| chunk.copy_to(out))
    }

    /// The same without a copy of long strings.
    pub(crate) fn share_chunk(&self, ask: &[u8], max_bytes: usize) -> Result<Rope, Malformed> {
        compare::reply(&self.state, ask, max_bytes)
    }

    /// Takes the chunk that answers the request at a position (R11). `summary` is what the source
    /// had seen before the comparison. Appends an entry for the log if anything has changed. An
    /// error changes nothing, and neither does a chunk of another position, which gives `None`.
    pub fn take_chunk(
        &mut self,
        at: &Position,
        chunk: &[u8],
        summary: &Seen,
        entry: &mut Vec<u8>,
    ) -> Result<Option<Taken>, Malformed> {
        let taken = self.receive_chunk(at, chunk, summary, Receiving::default(), entry)?;
        Ok(taken.map(|(taken, _)| taken))
    }

    /// The same, but first removes orphans, into the open batch. Also says if it left data out.
    pub(crate) fn receive_chunk(
        &mut self,
        at: &Position,
        chunk: &[u8],
        summary: &Seen,
        receiving: Receiving,
        entry: &mut Vec<u8>,
    ) -> Result<Option<(Taken, bool)>, Malformed> {
        let mut chunk = Diff::decode(chunk)?;
        if chunk.start() != *at {
            return Ok(None);
        }
        self.finish_change();
        assert!(!self.is_merging(), "one merge ends before the next begins");
        let has_skipped = receiving.is_full && chunk.skip_data();
        let Self { state, batch, removed, merge, max_unlisted, .. } = self;
        let taken = chunk.apply(state, summary, *max_unlisted, entry, |state, entry, deltas| {
            let Some(now) = receiving.now else { return true };
            let arrival = Arrival { deltas, summary: Some(summary), now };
            let orphans = Orphans::find(state, arrival);
            let writer = &mut Writer { state, batch, removed, now, steps: 0 };
            *merge = LongMerge::begin(orphans, entry, writer);
            merge.is_none()
        });
        Ok(Some((taken, has_skipped)))
    }

    /// Adds the `seen` of a summary whose records it has (R12). Appends an entry for the log if
    /// anything has changed.
    pub fn merge_seen(&mut self, summary: &Seen, entry: &mut Vec<u8>) {
        if self.state.history.add(summary) {
            Entry::put_merged(summary, entry);
        }
    }

    /// Writes tombstones for the strings that have lost to another type, into the open batch (R20).
    #[inline]
    pub(crate) fn restore_floors(&mut self, now: WallTime) {
        if !self.is_busy() {
            let Self { state, batch, removed, .. } = self;
            LostFloors::restore(&mut Writer { state, batch, removed, now, steps: 0 });
        }
    }
}
