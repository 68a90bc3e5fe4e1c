//! The follower's side of `InstallSnapshot` (Raft, section 7 and figure 13).
//!
//! Each chunk goes into a new store, and into a file. The old log stays in use meanwhile, so
//! entries may still arrive and make the snapshot superfluous. That is checked at the first chunk,
//! at the last one, and when the file is on disk.
//!
//! **Invariant: a snapshot replaces the keys only once it is on disk.**
//!
//! A snapshot with `force` is a *repair*. It replaces keys that are wrong, and leaves the log.
//! The leader's side is in `feed/copy.rs`.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::Snapshots;
use crate::bytes::Malformed;
use crate::config::EngineConfig;
use crate::context::Context;
use crate::event::Event;
use crate::headroom::{Occupancy, Resource};
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::message::{self, EntryId, InstallSnapshot, InstallSnapshotReply, Message};
use crate::quorum::Config;
use crate::raft::Raft;
use crate::replica::Replica;
use crate::replica::read::freshness::Freshness;
use crate::replica::snapshot::format::Snapshot;
use crate::store::Store;
use crate::time::{Instant, Span};

/// The periods of [`Silence`] after which a snapshot is given up: over a minute in all, or a few in
/// a row while its sender is in reach. That leader has then given it up itself.
const MAX_PERIODS: u32 = 48;
const MAX_PERIODS_IN_REACH: u32 = 4;

/// A snapshot that this replica takes in.
#[derive(Debug)]
pub(super) struct Taking {
    partition: PartitionId,
    from: NodeId,
    term: Term,
    run: u32,
    pub(super) index: Index,
    index_term: Term,
    /// Whether it is a repair.
    pub(super) force: bool,
    /// The number of the next chunk, and the one that the sender has last been asked for.
    next: u32,
    asked: u32,
    /// The reply to the last chunk is due, but the disk is busy.
    owes: bool,
    pub(super) snapshot: Snapshot,
    /// All chunks are here, and on their way to the disk.
    pub(super) complete: bool,
    pub(super) silence: Silence,
    /// Bytes of the chunks so far, and what the next one has found no room in.
    bytes: u64,
    pub(super) lacks: Option<Resource>,
    /// Chunks after a gap, by number. Without them, every chunk that overtakes another would be
    /// lost and sent again.
    ahead: BTreeMap<u32, EarlyChunk>,
}

/// A chunk that has overtaken an earlier one.
#[derive(Debug)]
struct EarlyChunk {
    bytes: Vec<u8>,
    is_last: bool,
}

/// The time since the last chunk. It counts periods, so that a pause of this process is only one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    since: Instant,
    periods: u32,
    periods_in_reach: u32,
}

impl Replica {
    /// Takes a chunk of a snapshot from a leader.
    pub(crate) fn on_chunk(
        &mut self,
        from: NodeId,
        chunk: &InstallSnapshot<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        // The sender's term is over, and it learns that from the reply (Raft, section 5.1).
        if !self.base.raft.follows(from, chunk.term, &mut context.raft()) {
            self.base.raft.tell_term(from, &mut context.raft());
            return Ok(());
        }
        if chunk.number == 0 && !self.admits_header(from, chunk, context)? {
            return Ok(());
        }
        self.lag.hear_of_copy(chunk.term, chunk.index);
        if !self.snapshot.admits(from, chunk, &mut self.base.raft, &mut self.base.store, context) {
            return Ok(());
        }
        // A deposed leader first applies what is committed, because its clients need the replies.
        let owes_replies = !self.waiters.is_empty()
            && self.base.applied < self.base.raft.commit()
            && !self.base.is_corrupt();
        let taking = self.snapshot.taking.as_mut().expect("it has admitted the chunk");
        let lacks_memory = self.memory.portion.lacks_snapshot_headroom.then_some(Resource::Memory);
        taking.lacks = lacks_memory.or(taking.fills_disk(context).then_some(Resource::Disk));
        let would_lose_replies = chunk.done && owes_replies;
        if taking.lacks.is_some() || would_lose_replies {
            // The leader sends the chunk again, and later a new snapshot, which may be smaller.
            return Ok(());
        }
        self.snapshot.take_chunk(chunk, &mut self.base.raft, context)
    }

    /// Compares the history in the first chunk of a snapshot with the one here.
    fn admits_header(
        &mut self,
        from: NodeId,
        chunk: &InstallSnapshot<'_>,
        context: &mut Context<'_>,
    ) -> Result<bool, Malformed> {
        let mut header = Snapshot::empty(context.config, Config::default());
        header.add(0, chunk.bytes)?;
        let last = EntryId { term: chunk.index_term, index: chunk.index };
        let raft = &mut self.base.raft;
        let is_admitted = raft.admits_snapshot(from, last, header.lineage, &mut context.raft());
        // A repair leaves the log, which an overruled replica has to lose.
        Ok(is_admitted && !(chunk.force && raft.overruled()))
    }

    /// A snapshot is on disk and named in the log. Installs it if it came from a leader.
    pub(crate) fn snapshot_durable(&mut self, index: Index, context: &mut Context<'_>) {
        let ready = self.snapshot.taking.take_if(|taking| taking.complete && taking.index == index);
        match ready {
            Some(taking) => self.install_snapshot(*taking, context),
            None => self.note_snapshot_saved(index, context),
        }
    }

    /// A snapshot of the keys here is on disk.
    fn note_snapshot_saved(&mut self, index: Index, context: &mut Context<'_>) {
        context.out.events.push(Event::SnapshotMade { partition: self.base.id, index });
        if let Some(loss) = self.loss.take() {
            // The snapshot holds all remaining data, so the next start finds no damage.
            context.wal.repaired(self.base.id);
            self.base.raft.end_salvage(loss.last);
        }
    }

    /// Replaces the state of this replica by a leader's snapshot, if that is still of use.
    fn install_snapshot(&mut self, taking: Taking, context: &mut Context<'_>) {
        // This depends on `installing`, so it is read first.
        let overruled = self.base.raft.overruled();
        self.base.raft.installing = false;
        let Taking { mut snapshot, force, index, index_term: term, .. } = taking;
        let right = snapshot.has_right_keys();
        let Snapshot { store, replies, config, stamp, lineage, .. } = snapshot;

        let raft = &mut self.base.raft;
        let is_of_use = if force {
            // The log stays, so the new keys must be those after one of its committed entries.
            raft.log.term(index) == Some(term) && index <= raft.commit()
        } else {
            overruled || raft.snapshot_is_news(index, term)
        };
        if !is_of_use {
            return context.drop_apart(store);
        }

        // The entries in the snapshot are never applied here, so their replies are unknown.
        self.lose_waiters(index, context);
        if !force {
            // In an idle partition, no entry follows that would tell the later waiters.
            self.drop_waiters(index, term, context);
            self.base.raft.installed(EntryId { term, index }, lineage, config, &context.raft());
        }
        self.snapshot.newest = index;
        self.replace_keys(store, index, force);
        self.replies = replies;
        self.base.applied = index;
        self.freshness = Freshness::default();
        self.applying.drop_parts();
        self.scrub.keys_replaced(&mut self.base, &self.snapshot, index, right, context);
        self.base.applied_stamp = stamp;
        self.base.log_clock.replace(self.base.last_stamp(), context.now.mono);
        context.out.events.push(Event::SnapshotInstalled { partition: self.base.id, index });
    }

    /// Takes the keys after the entry at `index`.
    fn replace_keys(&mut self, store: Store, index: Index, is_repair: bool) {
        // A backup goes on with the old keys, unless those are wrong.
        let is_read = self.base.store.has_shadows();
        if is_read && !is_repair {
            self.snapshot.replaced = self.base.take_shadowed().map(Box::new);
        }
        self.base.store.replace(store);
        // A snapshot does not show the changes that have led to it, so the history begins anew.
        self.history.begin(index, &mut self.base.store);
    }
}

impl Snapshots {
    /// Asks for more chunks, or drops the snapshot on its way in: if its term is over, if entries
    /// have made it superfluous, or if no more of it comes.
    pub(in crate::replica) fn review_taking(&mut self, raft: &Raft, context: &mut Context<'_>) {
        let Some(taking) = &mut self.taking else { return };
        let superfluous = raft.commit() >= taking.index && !taking.force && !raft.overruled();
        let is_over = taking.term != raft.term() || superfluous;
        // A complete snapshot only waits for the disk, and needs its sender no longer.
        let is_given_up = if taking.complete {
            false
        } else {
            is_over || taking.silence.is_too_long(taking.from, context)
        };
        if is_given_up {
            self.abort_taking(context);
        } else {
            taking.ask_for_more(context);
        }
    }

    /// Drops an incomplete snapshot from a node that has restarted.
    pub(in crate::replica) fn sender_gone(&mut self, node: NodeId, context: &mut Context<'_>) {
        if self.taking.as_ref().is_some_and(|taking| taking.from == node && !taking.complete) {
            self.abort_taking(context);
        }
    }

    /// Whether a chunk belongs to the snapshot on its way in. A first chunk may begin a new one.
    fn admits(
        &mut self,
        from: NodeId,
        chunk: &InstallSnapshot<'_>,
        raft: &mut Raft,
        store: &mut Store,
        context: &mut Context<'_>,
    ) -> bool {
        let is_same =
            |it: &&mut Box<Taking>| (it.from, it.term, it.run) == (from, chunk.term, chunk.run);
        if let Some(taking) = self.taking.as_mut().filter(is_same) {
            taking.silence = Silence::begin(context.now.mono);
            return true;
        }
        let begins = self.may_begin_taking(from, chunk, raft, context);
        if begins {
            self.begin_taking(from, chunk, raft, store, context);
        }
        begins
    }

    /// Whether a chunk begins a snapshot that this replica has a use for. Tells the leader if it
    /// has to begin another one.
    fn may_begin_taking(
        &self,
        from: NodeId,
        chunk: &InstallSnapshot<'_>,
        raft: &mut Raft,
        context: &mut Context<'_>,
    ) -> bool {
        let InstallSnapshot { partition, term, run, index, index_term, force, .. } = *chunk;
        let anew = InstallSnapshotReply { partition, term, run, wanted: 0, refused: false };
        if chunk.number > 0 {
            // This process lacks the earlier chunks, so the leader has to begin again.
            reply(from, anew, context);
            return false;
        }
        // A repeated snapshot may be older than the last one made here, and the log between them is
        // gone. Memory may also have dropped those entries without a snapshot.
        let saved = context.wal.snapshot_index(partition).max(self.newest);
        if force && saved.max(raft.log.before()) > index {
            reply(from, InstallSnapshotReply { refused: true, ..anew }, context);
            return false;
        }
        let is_news = if force {
            // A repair leaves the log, so that log has to continue the new keys.
            raft.log.term(index) == Some(index_term)
        } else {
            raft.snapshot_is_news(index, index_term)
        };
        // A complete snapshot is on its way to the disk, and has to arrive there first.
        let awaits_disk = self.taking.as_ref().is_some_and(|taking| taking.complete);
        is_news && !awaits_disk
    }

    /// Begins the snapshot of a first chunk. Any other one ends, because only one is under way.
    fn begin_taking(
        &mut self,
        from: NodeId,
        chunk: &InstallSnapshot<'_>,
        raft: &Raft,
        store: &mut Store,
        context: &mut Context<'_>,
    ) {
        let InstallSnapshot { partition, index, index_term, force, .. } = *chunk;
        self.abort_taking(context);
        if let Some(saving) = self.saving.take() {
            saving.chunks.abort(store);
            context.wal.abort_snapshot(partition, &mut context.out.disk);
        }
        // A snapshot on disk of the same index may hold the wrong keys, or another history.
        context.wal.begin_snapshot(partition, index, index_term, force || raft.overruled());
        context.wal.note_received(partition);
        self.taking = Some(Box::new(Taking::begin(from, chunk, raft, context)));
    }

    /// Takes a chunk of the snapshot on its way in.
    fn take_chunk(
        &mut self,
        chunk: &InstallSnapshot<'_>,
        raft: &mut Raft,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let taking = self.taking.as_mut().expect("it takes this snapshot");
        taking.owes = true;
        if chunk.number > taking.next {
            taking.keep(chunk, context.config.limits.snapshot_bytes);
        } else if chunk.number == taking.next && !taking.complete {
            taking.add(chunk.bytes, chunk.done, context)?;
            while let Some(EarlyChunk { bytes, is_last }) = taking.kept() {
                taking.add(&bytes, is_last, context)?;
            }
            if taking.complete && !taking.finish(raft, context) {
                self.abort_taking(context);
                return Ok(());
            }
        } else if chunk.number <= taking.asked
            && !context.wal.snapshot_has_headroom(taking.partition)
        {
            // The leader repeats itself, and must not take a slow disk for a refusal.
            taking.ask(taking.asked, context);
        }
        taking.ask_for_more(context);
        Ok(())
    }

    /// Drops the snapshot on its way in, and its file.
    fn abort_taking(&mut self, context: &mut Context<'_>) {
        if let Some(taking) = self.taking.take() {
            context.wal.abort_snapshot(taking.partition, &mut context.out.disk);
            context.drop_apart(taking.snapshot.store);
        }
    }
}

impl Taking {
    fn begin(
        from: NodeId,
        chunk: &InstallSnapshot<'_>,
        raft: &Raft,
        context: &Context<'_>,
    ) -> Self {
        Self {
            partition: chunk.partition,
            from,
            term: chunk.term,
            run: chunk.run,
            index: chunk.index,
            index_term: chunk.index_term,
            force: chunk.force,
            next: 0,
            asked: 0,
            owes: false,
            snapshot: Snapshot::empty(context.config, raft.config().clone()),
            complete: false,
            silence: Silence::begin(context.now.mono),
            bytes: 0,
            lacks: None,
            ahead: BTreeMap::new(),
        }
    }

    /// Whether snapshots reach into the reserve of the disk. The log may use that, because it may
    /// have to wait for this one. A small one goes on anyway, and so does one that will free room.
    fn fills_disk(&self, context: &Context<'_>) -> bool {
        let wal = &*context.wal;
        let config = context.config;
        let harmless = wal.snapshot_bytes_of(self.partition).max(config.limits.segment_bytes);
        let is_full = |headroom: &Occupancy| {
            let under_way = wal.bytes_under_way() + context.peers.headrooms.under_way.elsewhere();
            let snapshots = headroom.used.snapshots + under_way;
            snapshots > headroom.usable_disk() || snapshots + headroom.used.log > headroom.disk
        };
        !self.complete
            && self.bytes > harmless
            && context.peers.headrooms.of(config.node).is_some_and(is_full)
    }

    /// Adds the next chunk.
    fn add(
        &mut self,
        bytes: &[u8],
        done: bool,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        self.snapshot.add(self.next, bytes)?;
        if done && !self.snapshot.store.is_loaded() {
            return Err(Malformed);
        }
        self.next += 1;
        self.bytes += bytes.len() as u64;
        self.complete = done;
        context.wal.snapshot_chunk(self.partition, bytes, &mut context.out.disk);
        Ok(())
    }

    /// Completes the file after the last chunk. Returns false if newer entries have arrived
    /// meanwhile, which the snapshot must not void.
    fn finish(&self, raft: &mut Raft, context: &mut Context<'_>) -> bool {
        let is_late = !raft.snapshot_is_news(self.index, self.index_term) && !self.force;
        if is_late {
            return false;
        }
        // The snapshot ends the old log. The floor lets votes still protect the entries in it.
        if !self.force {
            context.wal.raise_vote_floor(self.partition, raft.next_vote_floor());
        }
        raft.installing = !self.force;
        context.wal.end_snapshot(self.partition, !self.force, &mut context.out.disk);
        true
    }

    /// Asks the sender for the next chunk, once the disk has room for it.
    fn ask_for_more(&mut self, context: &mut Context<'_>) {
        if !self.owes {
            return;
        }
        // The reply moves the leader's window, so holding it back slows the leader to this disk.
        if self.complete || context.wal.snapshot_has_headroom(self.partition) {
            self.owes = false;
            self.asked = self.next;
            self.ask(self.next, context);
        }
    }

    /// Names the chunk that this replica waits for, which acknowledges all earlier ones.
    fn ask(&self, wanted: u32, context: &mut Context<'_>) {
        let Self { partition, term, run, .. } = *self;
        let request = InstallSnapshotReply { partition, term, run, wanted, refused: false };
        reply(self.from, request, context);
    }

    /// Keeps a chunk that has overtaken others, up to a limit in bytes.
    fn keep(&mut self, chunk: &InstallSnapshot<'_>, max: usize) {
        let kept: usize = self.ahead.values().map(|early| early.bytes.len()).sum();
        if kept < max {
            let early = EarlyChunk { bytes: chunk.bytes.to_vec(), is_last: chunk.done };
            self.ahead.insert(chunk.number, early);
        }
    }

    /// The next chunk, if it came too early.
    fn kept(&mut self) -> Option<EarlyChunk> {
        self.ahead.remove(&self.next)
    }
}

impl Silence {
    fn begin(now: Instant) -> Self {
        Self { since: now, periods: 0, periods_in_reach: 0 }
    }

    /// The end of this period, in which a leader repeats a chunk at least once.
    pub(super) fn until(self, config: &EngineConfig) -> Instant {
        let way = config.way_of(config.limits.snapshot_bytes as u64);
        self.since.plus(Span(4 * (config.timing.resend_every.0 + way.0)))
    }

    /// Counts the period if it has ended. Returns whether the snapshot is to be given up.
    fn is_too_long(&mut self, sender: NodeId, context: &Context<'_>) -> bool {
        if self.until(context.config) <= context.now.mono {
            let in_reach = context.peers.connected(sender);
            self.periods_in_reach = if in_reach { self.periods_in_reach + 1 } else { 0 };
            self.since = context.now.mono;
            self.periods += 1;
        }
        self.periods >= MAX_PERIODS || self.periods_in_reach >= MAX_PERIODS_IN_REACH
    }
}

fn reply(to: NodeId, reply: InstallSnapshotReply, context: &mut Context<'_>) {
    message::send(&mut context.out.sends, to.0, &Message::InstallSnapshotReply(reply));
}
