//! The data of one replica of an eventual partition: one conflict-free replicated data type for all
//! types of keys. It knows no log, peer or client. `core/EVENTUAL.md` has the rules in full.
//!
//! # Records
//!
//! A replica holds immutable *records*, and the set of dots that it has `seen`. A record has a dot,
//! a time and a *cell*: a keyspace, a key, or one element of a key. Its *rank* is its time, then
//! its dot. **A dot that is in `seen` and has no record was removed.**
//!
//! | record | written by |
//! |---|---|
//! | value | SET and its relatives in the cell of the key; SADD, HSET and ZADD in that of an element |
//! | slot: what one actor has added | INCR and its relatives, HINCRBY, ZINCRBY, ZADD INCR |
//! | deadline | EXPIRE, PERSIST, GETEX, HEXPIRE, HPERSIST |
//! | tombstone | DEL; FLUSHDB in the cell of the keyspace |
//!
//! # Rules
//!
//! | rule | in short | file |
//! |---|---|---|
//! | R2 | A replica takes a record unless it holds it, or has seen its dot. | `rules` |
//! | R3 | The dot of a removed record enters `seen`. Removals name dots, never cells. | `history` |
//! | R4 | A new record has the time of the clock, or else just above all of its key. | `write` |
//! | R5 | A tombstone or string is a *floor*: it removes all lower records of its key. | `purge` |
//! | R6 | An increment replaces the slot of its actor, and keeps the time of that slot. | `write` |
//! | R7 | A key has one type. Another type wins if it is above the *top* of the key. | `rules` |
//! | R8 | A cell shows its highest value, plus the slots and the deadline above it. | `view` |
//! | R9 | A write removes what it replaces. A key that shows nothing loses its records first. | `write` |
//! | R11 | A comparison lists the ranges whose sums differ, piece by piece. | `compare` |
//! | R12 | After the last chunk, the `seen` of the summary is added. | `merge` |
//! | R14 | A sweep removes what has ended, and old tombstones that all peers have. | `sweep` |
//! | R17 | A snapshot has the records and `seen` of one moment. | `snapshot` |
//! | R18 | An eviction leaves a tombstone no later than just above the key. | `write` |
//! | R20 | A string that loses to another type leaves a tombstone. | `floors` |
//! | R21 | Records end with their key, even if the replica that ends it lacks them. | `orphans` |
//!
//! An increment that no slot can express is written as a value. That happens to a counter that has
//! saturated, and to a score that is infinite or would lose the increment to rounding.
//!
//! # The path of a write
//!
//! Commands run on an ordinary store, the *view*, and leave notes of the cells that they touch.
//! Each note becomes a *delta* in the open batch. The replica applies that delta just as its peers
//! will, and as it will itself when it replays its log.
//!
//! A command changes the view at once, even a `long_write`. If it has touched many cells, its notes
//! become deltas over several turns. Removals of many records do likewise: see [`Crdt::is_busy`].
//!
//! Each file describes its own bytes: `record`, `delta`, `entry`, `compare` and `snapshot` those
//! that leave the process, `working_copy` and `shelf` those in memory.

mod compare;
mod delta;
mod entry;
mod floors;
mod history;
mod inspect;
mod long_write;
mod merge;
mod orphans;
mod patches;
mod position;
mod purge;
mod record;
mod rules;
mod shelf;
mod snapshot;
mod sweep;
#[cfg(test)]
mod tests;
mod upkeep;
mod view;
mod working_copy;
mod write;

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;

pub use compare::Taken;
pub(crate) use compare::start_of_chunk;
pub(crate) use entry::actor_of_batch;
pub(crate) use entry::batch_stores;
pub use inspect::{BatchView, RecordContent, RecordView};
pub(crate) use long_write::WriteApart;
pub(crate) use merge::Receiving;
pub use position::Position;
pub use record::RENEWAL;
pub(crate) use snapshot::Loading;
pub(crate) use sweep::Keeps;
pub use sweep::{Sweep, Swept};

use crate::bytes::Malformed;
use crate::command::{
    Applying, Budget, EXEC, Grant, Merging, Notes, Queued, Spec, Stop, items_for,
};
use crate::config::EngineConfig;
use crate::crdt::entry::OpenBatch;
use crate::crdt::history::History;
use crate::crdt::long_write::{LongWrite, Progress};
use crate::crdt::merge::LongMerge;
use crate::crdt::patches::Patched;
use crate::crdt::rules::State;
use crate::crdt::sweep::Sweeper;
use crate::crdt::write::Writer;
use crate::dots::{Actor, Dot, Seen};
use crate::effort::{self, Task};
use crate::ids::{Key, Keyspace};
use crate::resp::{Args, Bounded, Reply};
use crate::store::Store;
use crate::time::WallTime;

/// The circumstances of a write.
#[derive(Clone, Copy, Debug)]
pub struct Writing<'a> {
    /// The wall clock.
    pub now: WallTime,
    /// A bit for each keyspace that FLUSHALL clears.
    pub keyspaces: u16,
    /// Counts the cells that the writes of this turn have changed.
    pub visited: &'a Cell<usize>,
    /// The most cells of one write that get their deltas at once. [`Crdt::work`] does the rest.
    pub steps: usize,
}

/// What the notes of a command need to become deltas.
#[derive(Clone, Copy, Debug)]
struct Noted {
    merging: Merging,
    now: WallTime,
    keyspaces: u16,
}

/// The progress of [`Crdt::verify`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verified {
    /// The round goes on.
    Going,
    /// A round has ended, and the records are intact.
    Round,
    /// Faulty memory has changed records. The round has ended.
    CorruptRecords,
}

/// The records of a replica, their view, and its writes since the last batch.
///
/// Entries must reach the log in the order in which their changes were made. So the caller closes
/// the open batch before it takes a batch or a chunk.
#[derive(Debug)]
pub struct Crdt {
    state: State,
    batch: OpenBatch,
    notes: Notes,
    noted: Noted,
    patched: Patched,
    merge: Option<LongMerge>,
    long_write: Option<Box<LongWrite>>,
    late_reply: Vec<u8>,
    /// Memory for the dots that a delta removes.
    removed: Vec<u8>,
    /// The store that [`Crdt::verify`] is reading: one of the shelf, or else the view.
    verifying: usize,
    /// The steps of freeing memory in a turn.
    freed_pages: usize,
    max_runs: usize,
    max_unlisted: usize,
    last_eviction: Range<Dot>,
    cleanups: u64,
}

impl Crdt {
    /// A replica without records.
    pub fn new(config: &EngineConfig, actor: Actor) -> Self {
        Self::with_state(config, actor, State::new(config, Seen::default()))
    }

    /// Loads a snapshot, whose header is the first chunk. An empty chunk stands for an unreadable
    /// one. Then the replica has the readable records, and an empty `seen` (R17).
    pub fn load(
        config: &EngineConfig,
        actor: Actor,
        chunks: &[Vec<u8>],
    ) -> Result<Self, Malformed> {
        let (header, rest) = chunks.split_first().ok_or(Malformed)?;
        let mut loading = Loading::begin(config, header, !chunks.iter().any(Vec::is_empty))?;
        rest.iter().try_for_each(|chunk| loading.take_chunk(chunk))?;
        Self::loaded(config, actor, loading)
    }

    /// The replica of a snapshot whose chunks are all taken.
    pub(crate) fn loaded(
        config: &EngineConfig,
        actor: Actor,
        loading: Loading,
    ) -> Result<Self, Malformed> {
        loading.end().map(|state| Self::with_state(config, actor, state))
    }

    fn with_state(config: &EngineConfig, actor: Actor, state: State) -> Self {
        let limits = &config.limits;
        let cut_every = (limits.entry_bytes.min(limits.chunk_bytes) / 16).max(1);
        let batch = OpenBatch::new(actor, state.history.seen().last_of(actor), cut_every);
        let notes = Notes::default();
        let removed = Vec::new();
        let freed_pages = limits.freed_pages;
        let noted = Noted { merging: Merging::Nothing, now: WallTime(0), keyspaces: 0 };
        let last_eviction = Range::default();
        Self {
            state,
            batch,
            notes,
            noted,
            patched: Patched::default(),
            merge: None,
            long_write: None,
            late_reply: Vec::new(),
            removed,
            verifying: 0,
            freed_pages,
            max_runs: compare::MAX_RUNS.within(limits),
            max_unlisted: compare::MAX_UNLISTED.within(limits),
            last_eviction,
            cleanups: 0,
        }
    }

    /// The actor of its writes.
    pub fn actor(&self) -> Actor {
        self.batch.actor()
    }

    /// Writes as another actor from now on, behind the dots of that actor in `seen`. No batch may
    /// be open.
    pub(crate) fn set_actor(&mut self, actor: Actor) {
        self.batch.set_actor(actor, self.seen().last_of(actor));
    }

    /// The store on which reads run, with the wall clock as their time.
    pub fn view(&self) -> &Store {
        &self.state.view.store
    }

    /// The dots that it has seen. Those of the open batch are added when it closes.
    pub fn seen(&self) -> &Seen {
        self.state.history.seen()
    }

    /// The sum of the hashes of the dots of all records.
    pub fn digest(&self) -> u64 {
        self.state.shelf.tally().sum
    }

    /// The number of records.
    pub fn len(&self) -> u64 {
        self.state.shelf.tally().records
    }

    /// The number of tombstones.
    pub fn tombstones(&self) -> u64 {
        self.state.shelf.tally().tombstones
    }

    /// Whether it has no record, and has seen nothing.
    pub fn is_empty(&self) -> bool {
        self.len() == 0 && self.seen().is_empty() && !self.has_open_batch()
    }

    /// Bytes of memory.
    pub fn memory(&self) -> usize {
        self.state.shelf.memory() + self.view().memory() + self.batch.memory()
    }

    /// The same for the records and the view alone. It falls with each removal.
    pub fn live_memory(&self) -> usize {
        self.state.shelf.live_memory() + self.view().live_memory()
    }

    /// Bytes of the old records that its snapshot keeps.
    pub(crate) fn snapshot_memory(&self) -> usize {
        self.state.shelf.stores().into_iter().map(Store::snapshot_memory).sum()
    }

    /// Whether a string or tombstone of the key, or a tombstone of its keyspace, hides all earlier
    /// writes. Then this replica can answer for the key without the others.
    pub(crate) fn has_floor(&self, key: Key<'_>) -> bool {
        self.state.shelf.head(key).floor().or(self.state.shelf.floor(key.keyspace)).is_some()
    }

    /// Copies of all records, by keyspace, key, element and rank.
    pub fn records(&self) -> Vec<RecordView> {
        let shelf = &self.state.shelf;
        let mut all = Vec::new();
        inspect::each_record(shelf, |cell, record| {
            all.push(RecordView::of(cell, record, || shelf.text(cell, record).to_vec()));
        });
        all.sort_unstable();
        all
    }

    /// The dots of all records, in order.
    pub fn dots(&self) -> Vec<Dot> {
        let mut all = Vec::with_capacity(self.len() as usize);
        inspect::each_record(&self.state.shelf, |_, record| all.push(record.dot()));
        all.sort_unstable();
        all
    }

    /// Runs a write or EXEC on the view, and adds its deltas to the open batch. The caller has
    /// asked [`crate::command::check`] and `crate::command::refusal_in_eventual`.
    pub fn write(
        &mut self,
        spec: &'static Spec,
        keyspace: Keyspace,
        args: &Args<'_>,
        at: Writing<'_>,
        reply: &mut Reply<'_>,
    ) {
        self.write_with(&Queued { spec, keyspace, args: *args }, at, Grant::ADMITTED, reply);
        self.record_patches();
        if self.long_write.is_some() {
            self.finish_write();
            self.record(at.steps);
            reply.raw(&self.take_late_reply());
        }
    }

    /// The same for the engine, which has to bound the reply and the growth. A long write pauses,
    /// and [`Crdt::take_late_reply`] has the rest of its reply.
    #[inline]
    pub(crate) fn write_within(
        &mut self,
        write: &Queued<'_>,
        at: Writing<'_>,
        headroom: Grant,
        reply: &mut Bounded<'_>,
    ) {
        self.write_with(write, at, headroom, reply);
    }

    fn write_with(
        &mut self,
        write: &Queued<'_>,
        at: Writing<'_>,
        headroom: Grant,
        reply: &mut Reply<'_>,
    ) {
        let open_before = self.open_bytes();
        if self.is_busy() || self.patched.concerns(write) {
            self.finish_change();
        }
        let _task = effort::begin(|| match write.spec.id {
            EXEC => Task::EventualTransaction,
            _ => Task::EventualWrite,
        });
        let Writing { now, keyspaces, .. } = at;
        let mut cells = 0;
        // Peers get the result and not the command, so the bound of this node holds.
        let mut budget = Budget::new(reply.max(), headroom);
        self.noted.now = now;
        self.noted.keyspaces = keyspaces;
        let mut place = 0;
        let mut start = None;
        let mut items = 0;
        let done = write.unfold(reply, |command, next, reply| {
            place = next;
            start.get_or_insert(reply.bytes_len());
            if !self.notes.is_empty() || cells.max(items) > at.steps {
                return Err(Stop::Long);
            }
            let visited = &Cell::new(0);
            let applying = self.begin_command(command, at.steps, visited);
            let target = (&mut self.state.view.store, &mut self.notes);
            long_write::run((command, place), target, applying, &mut budget, reply)?;
            items += long_write::items_in(command) + visited.get();
            self.postpone_patch(write);
            cells += self.record(at.steps);
            Ok(())
        });
        let added = self.open_bytes().saturating_sub(open_before);
        let copied = items_for(write.args.bytes_len().max(added));
        at.visited.set(at.visited.get() + cells.max(1) + copied);
        if done.is_err() {
            let replied = reply.bytes_len() - start.unwrap_or_default();
            let progress = Progress { place, replied, reply: reply.bound(), budget: budget.save() };
            self.long_write = Some(LongWrite::new(write, reply.proto(), progress, at.steps.max(1)));
        }
    }

    /// Gives the next command of a write its version.
    #[inline]
    fn begin_command<'v>(
        &mut self,
        command: &Queued<'_>,
        steps: usize,
        visited: &'v Cell<usize>,
    ) -> Applying<'v> {
        assert!(self.notes.is_empty(), "notes refer to the view as their command has left it");
        self.noted.merging = command.spec.merging_of(&command.args);
        let view = &mut self.state.view;
        view.version.0 += 1;
        Applying { now: self.noted.now, version: view.version, steps, visited }
    }

    /// Whether the last write is not all in the records yet. Its reply must wait for the batch
    /// with its end.
    pub(crate) fn is_writing(&self) -> bool {
        !self.notes.is_empty() || self.long_write.is_some()
    }

    /// Makes deltas of the next notes. Returns how many. Long values count as several.
    #[inline]
    fn record(&mut self, max: usize) -> usize {
        if self.notes.is_empty() {
            return 0;
        }
        let Self { state, batch, removed, notes, noted, .. } = self;
        let mut writer = Writer { state, batch, removed, now: noted.now, steps: max };
        let start = writer.batch.len();
        notes.drain(max, |note| {
            items_for(writer.batch.len() - start) < max
                && writer.record(note, noted.merging, noted.keyspaces)
        })
    }

    /// Removes what is due, into the open batch (R14).
    pub fn sweep(&mut self, sweep: Sweep<'_>) -> Swept {
        self.sweep_except(sweep, Keeps::default())
    }

    /// The same, with exceptions.
    pub(crate) fn sweep_except(&mut self, sweep: Sweep<'_>, keeps: Keeps) -> Swept {
        self.cleanups += 1;
        self.finish_change();
        let Self { state, batch, removed, .. } = self;
        Sweeper::run(
            Writer { state, batch, removed, now: sweep.now, steps: usize::MAX },
            sweep,
            keeps,
        )
    }

    /// Removes keys of the view, into the open batch (R18).
    pub(crate) fn evict<'k>(&mut self, keys: impl Iterator<Item = Key<'k>>, now: WallTime) {
        self.finish_change();
        let Self { state, batch, removed, .. } = self;
        let first = batch.next_dot();
        let mut writer = Writer { state, batch, removed, now, steps: 0 };
        keys.for_each(|key| writer.evict(key));
        self.cleanups += 1;
        self.last_eviction = first..self.batch.next_dot();
    }

    /// The number of its sweeps and evictions. For simulations.
    pub fn cleanups(&self) -> u64 {
        self.cleanups
    }

    /// Whether its last eviction has written the record with this dot. For simulations.
    pub fn is_of_last_eviction(&self, dot: Dot) -> bool {
        self.last_eviction.contains(&dot)
    }

    /// Whether it keeps a tombstone of a key, or something that has expired, from before a time.
    pub(crate) fn has_garbage(&self, before: WallTime) -> bool {
        let stores = self.state.shelf.stores().into_iter().chain([self.view()]);
        stores.filter_map(Store::next_deadline).any(|at| at < before)
    }

    /// Whether a sweep will have something to do, now or later.
    pub(crate) fn has_sweepable(&self) -> bool {
        self.view().next_deadline().is_some() || self.state.shelf.has_leftovers()
    }

    /// Whether writes or sweeps have changed records since the last batch.
    pub fn has_open_batch(&self) -> bool {
        !self.batch.is_empty() || !self.patched.is_empty()
    }

    /// The bytes of that batch, which one long string may exceed.
    #[inline]
    pub(crate) fn open_bytes(&self) -> usize {
        self.batch.len() + self.patched.further_bytes()
    }

    /// Ends the open batch, if there is one, and passes it to `each`. A large one is cut between
    /// cells into batches of about `max_bytes`. The same bytes go to the log and to peers.
    pub fn close_batch(&mut self, max_bytes: usize, each: &mut dyn FnMut(&[u8])) {
        self.give_batch(max_bytes, &mut |batch| each(&batch));
    }

    /// The same, but `each` gets to own a batch with a long value.
    pub(crate) fn give_batch(&mut self, max_bytes: usize, each: &mut dyn FnMut(Cow<'_, [u8]>)) {
        self.record_patches();
        // A transaction that writes little stays in one batch, even if it pauses.
        let waits = self.long_write.is_some() && self.batch.len() <= max_bytes;
        if self.has_open_batch() && !waits {
            let (first, last) = self.batch.close(max_bytes, each);
            self.state.history.add_run(first, last);
        }
    }

    /// Empties `seen`, because records may be lost (R17). Takes time in proportion to the records.
    pub(crate) fn forget_seen(&mut self) {
        self.finish_change();
        let mut history = History::new(Seen::default());
        inspect::each_record(&self.state.shelf, |_, record| history.note_held(record.dot()));
        self.state.history = history;
    }

    /// Begins a snapshot of this moment, and appends its header. No batch may be open.
    pub fn begin_snapshot(&mut self, header: &mut Vec<u8>) {
        self.finish_change();
        assert!(!self.has_open_batch(), "a snapshot has only records that are in the log");
        snapshot::begin(&mut self.state.shelf, self.state.history.seen(), header);
    }

    /// Appends the next chunk of the snapshot, of about `budget` bytes. Returns true after the
    /// last one.
    pub fn snapshot_chunk(&mut self, out: &mut Vec<u8>, budget: usize) -> bool {
        snapshot::next_chunk(&mut self.state.shelf, out, budget)
    }

    /// Cancels the snapshot.
    pub(crate) fn abort_snapshot(&mut self) {
        self.state.shelf.stores_mut().into_iter().for_each(Store::abort_snapshot);
    }

    /// Whether a large write or removal is half done. The caller should then hold back commands,
    /// batches and chunks, because each of them would finish it first. It must send no summary and
    /// no chunk, because the records lag behind `seen` or the view.
    pub fn is_busy(&self) -> bool {
        self.is_writing() || !self.state.purges.is_empty() || self.is_merging()
    }

    /// Whether [`Crdt::work`] has something to do.
    pub fn has_work(&self) -> bool {
        self.is_busy() && !self.is_apart() || self.has_waste()
    }

    fn has_waste(&self) -> bool {
        let mut stores = self.state.shelf.stores().into_iter();
        self.view().has_waste() || stores.any(Store::has_waste)
    }

    /// Takes a large change `steps` cells further, and frees some memory.
    pub fn work(&mut self, steps: usize) {
        self.record_patches();
        let recorded = self.record(steps.max(1));
        self.state.purge(steps.max(1) - recorded);
        self.resume_write();
        self.free(self.freed_pages);
    }

    /// Does all work at once.
    pub(crate) fn finish_work(&mut self) {
        self.finish_change();
        while self.has_waste() {
            self.free(usize::MAX);
        }
    }

    #[inline]
    fn finish_change(&mut self) {
        self.record_patches();
        if self.long_write.is_some() {
            self.finish_write();
        }
        self.record(usize::MAX);
        self.state.finish_purges();
    }

    fn free(&mut self, steps: usize) {
        self.state.view.store.free(steps);
        self.state.shelf.stores_mut().into_iter().for_each(|store| store.free(steps));
    }
}
