//! Sends a follower all keys, chunk by chunk.
//!
//! This is the leader's side of `InstallSnapshot` (Raft, section 7 and figure 13). Chunks have
//! numbers instead of offsets, and a window of them is in flight. Each reply names the chunk that
//! the follower waits for, and so acknowledges all earlier ones. After a silence, the leader goes
//! back to that chunk. The follower's side is in `snapshot/install.rs`.
//!
//! **Invariant: a copy holds each chunk until the follower has taken it.** So it goes on there
//! after any silence.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::flow::Flow;
use super::source::Source;
use super::{Leader, term_at};
use crate::context::Context;
use crate::event::Event;
use crate::ids::{Index, Term};
use crate::message::{self, InstallSnapshot, InstallSnapshotReply, Message};
use crate::outputs::FileId;
use crate::raft::{Progress, Raft, State};
use crate::store::Store;
use crate::time::{Instant, Span};
use crate::wal::{Block, Follower, Spot, Unreadable};

/// A follower that is in reach and ignores this many repetitions will not take the copy.
const MAX_UNANSWERED: u32 = 16;
/// With nothing in flight, the last chunk is repeated after this many
/// [`resend_every`](crate::config::Timing). Both sides then know that the other still has the copy.
const IDLE_PERIODS: u64 = 4;
/// The bytes of a first chunk that has only the voters and a few replies.
const HEADER_SLACK: usize = 4 << 10;

/// A snapshot on its way to a follower.
#[derive(Debug)]
pub(super) struct Copy {
    to: Follower,
    term: Term,
    /// Distinguishes the copies of one term.
    run: u32,
    /// Whether it replaces only the keys, which are wrong, and leaves the follower's log.
    is_repair: bool,
    source: Source,
    /// The latest chunks of the source: the last one that was taken, and all after it.
    chunks: VecDeque<Vec<u8>>,
    /// The numbers of the first chunk that is not taken, and of the next one to send.
    taken: u32,
    next: u32,
    /// Bytes of the chunks before the first of these numbers, and between both.
    taken_bytes: u64,
    in_flight: u64,
    /// Since when the follower has taken nothing of what is in flight.
    waits_since: Instant,
    unanswered: u32,
    is_refused: bool,
}

/// Why a copy ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The follower has it, or needs it no longer.
    Taken,
    /// Its file, or the log behind it, has given way on a full disk.
    Removed,
    GivenUp,
}

impl Copy {
    pub(super) fn begin(
        to: Follower,
        term: Term,
        run: u32,
        source: Source,
        is_repair: bool,
        context: &mut Context<'_>,
    ) -> Self {
        let partition = to.partition;
        let index = source.index;
        context.out.events.push(Event::SnapshotSending { partition, to: to.node, index });
        Self {
            to,
            term,
            run,
            is_repair,
            source,
            chunks: VecDeque::new(),
            taken: 0,
            next: 0,
            taken_bytes: 0,
            in_flight: 0,
            waits_since: context.now.mono,
            unanswered: 0,
            is_refused: false,
        }
    }

    /// Sends what the window allows. Returns what to read next, if anything.
    pub(super) fn advance(
        &mut self,
        leader: &mut Leader<'_>,
        flow: &mut Flow,
        context: &mut Context<'_>,
    ) -> Option<Spot> {
        let Follower { partition, node } = self.to;
        let now = context.now.mono;
        self.repeat_if_due(leader.raft, flow, context);
        while !self.is_sent()
            && !self.awaits_header(context)
            && flow.admits(node, self.in_flight, context)
        {
            // All chunks so far are sent, so the source has to supply another one.
            if self.next == self.source.count {
                if self.file().is_some() {
                    return self.source.wanted(partition, context.wal);
                }
                let Some(chunk) = self.source.make(leader.contents.store, context) else {
                    flow.wake_at(now);
                    break;
                };
                self.chunks.push_back(chunk);
            }
            if self.in_flight == 0 {
                self.waits_since = now;
            }
            let bytes = self.send(self.next, leader.raft, context);
            self.in_flight += bytes as u64;
            self.next += 1;
            flow.spend(node, bytes, leader.raft, context);
        }
        None
    }

    /// Takes the number of the chunk that the follower waits for.
    pub(super) fn on_reply(&mut self, reply: &InstallSnapshotReply, flow: &mut Flow, now: Instant) {
        // The chunks of another copy have the same numbers, but other contents.
        if (reply.term, reply.run) != (self.term, self.run) {
            return;
        }
        // A follower refuses if it has a newer snapshot itself. Chunks that it has taken and lost
        // are gone here too, so this copy cannot go on either.
        let has_lost_chunks = reply.wanted == 0 && self.taken > 0;
        self.is_refused |= reply.refused || has_lost_chunks;
        self.unanswered = 0;
        while self.taken < reply.wanted.min(self.source.count) {
            let bytes = self.chunk(self.taken).len() as u64;
            // After going back, a late reply may acknowledge chunks that count as unsent.
            if self.taken < self.next {
                self.in_flight -= bytes;
            }
            // The last chunk that was taken stays, for `repeat_if_due`.
            if self.taken > 0 {
                self.chunks.pop_front();
            }
            self.taken += 1;
            self.taken_bytes += bytes;
            self.waits_since = now;
            flow.note_taken(bytes, now);
        }
        self.next = self.next.max(self.taken);
    }

    /// Takes a block of the snapshot file.
    pub(super) fn on_read(
        &mut self,
        block: &Block<'_>,
        context: &Context<'_>,
    ) -> Result<(), Unreadable> {
        self.source.on_read(self.to.partition, block, &mut self.chunks, context)
    }

    /// Whether it is over, and why.
    pub(super) fn end(
        &self,
        follower: &Progress,
        raft: &Raft,
        context: &Context<'_>,
    ) -> Option<End> {
        let id = self.to.partition;
        let wal = &*context.wal;
        if self.is_taken(follower) {
            return Some(End::Taken);
        }
        // Without the entries behind it, a copy leaves the follower in need of another one.
        let lacks_log = !self.is_repair && term_at(id, raft, self.index(), wal).is_none();

        if self.source.is_removed(id, wal) || lacks_log {
            return Some(End::Removed);
        }
        // A repair brings only keys, and now the follower also lacks entries.
        let is_too_little = self.is_repair && follower.state == State::Snapshot;
        let is_ignored = self.is_refused || self.unanswered >= MAX_UNANSWERED;
        (is_too_little || is_ignored).then_some(End::GivenUp)
    }

    /// Whether the follower has this copy, or needs it no longer.
    fn is_taken(&self, follower: &Progress) -> bool {
        // A repair leaves the follower's log as it is, so only the replies to chunks show its end.
        if self.is_repair {
            return self.source.is_done && self.taken == self.source.count;
        }
        // An empty snapshot is of use to a follower that must replace its state.
        let has_entries = self.index() > Index(0) && follower.matched >= self.index();
        follower.state != State::Snapshot || has_entries
    }

    /// Frees what it holds in the store.
    pub(super) fn release(&self, store: &mut Store) {
        self.source.release(store);
    }

    pub(super) fn is_repair(&self) -> bool {
        self.is_repair
    }

    /// The last entry that it contains.
    pub(super) fn index(&self) -> Index {
        self.source.index
    }

    /// The file that it comes from, if any.
    pub(super) fn file(&self) -> Option<FileId> {
        self.source.file()
    }

    /// Bytes of the old values that it keeps.
    pub(super) fn memory(&self, store: &Store) -> usize {
        self.source.memory(store)
    }

    /// The approximate bytes that the follower has not taken.
    pub(super) fn left_bytes(&self) -> u64 {
        let rest = self.source.bytes.saturating_sub(self.taken_bytes);
        if self.is_sent() { self.in_flight } else { rest.max(self.in_flight) }
    }

    /// Goes back to the first chunk that is not taken, if the follower has been silent for too
    /// long. More bytes on their way take longer.
    fn repeat_if_due(&mut self, raft: &Raft, flow: &mut Flow, context: &mut Context<'_>) {
        let node = self.to.node;
        let now = context.now.mono;
        let due = self.repetition_due(context);
        if self.next == 0 || !context.peers.connected(node) {
            return;
        }
        if due > now {
            return flow.wake_at(due);
        }
        self.waits_since = now;
        // The silence of a follower whose disk hangs is no refusal.
        self.unanswered += u32::from(context.peers.fit(node));
        if self.next == self.taken {
            self.send(self.taken - 1, raft, context);
        }
        self.next = self.taken;
        self.in_flight = 0;
    }

    /// When the follower has been silent for too long.
    fn repetition_due(&self, context: &Context<'_>) -> Instant {
        let node = self.to.node;
        let config = context.config;
        let queued = if self.awaits_header(context) { context.lines.unsent(node) } else { 0 };
        let way = config.way_of(self.in_flight + (queued + context.peers.unsent(node)) as u64);
        let periods = if self.next == self.taken { IDLE_PERIODS } else { 1 };
        self.waits_since.plus(Span(periods * config.timing.resend_every.0)).plus(way)
    }

    /// Sends the chunk with this number. Returns its length.
    fn send(&self, number: u32, raft: &Raft, context: &mut Context<'_>) -> usize {
        if number == 0 && !self.is_repair {
            raft.send_term_starts(self.to.node, &mut context.raft());
        }
        // The follower checks the next append against this term (Raft, section 7).
        let chunk = InstallSnapshot {
            partition: self.to.partition,
            term: self.term,
            run: self.run,
            index: self.source.index,
            index_term: self.source.index_term,
            number,
            done: self.source.is_done && number + 1 == self.source.count,
            force: self.is_repair,
            bytes: self.chunk(number),
        };
        let message = &Message::InstallSnapshot(chunk);
        if number == 0 && self.has_long_header(context) {
            context.lines.push(self.to.node, message);
        } else {
            message::send(&mut context.out.sends, self.to.node.0, message);
        }
        chunk.bytes.len()
    }

    /// Whether the first chunk travels in chunks. It has all cached replies to forwarded writes.
    fn has_long_header(&self, context: &Context<'_>) -> bool {
        self.chunk(0).len() > context.config.limits.chunk_bytes + HEADER_SLACK
    }

    /// Whether such a chunk is on its way. The next ones would overtake it, and be dropped.
    fn awaits_header(&self, context: &Context<'_>) -> bool {
        self.taken == 0 && self.next == 1 && self.has_long_header(context)
    }

    /// Whether all chunks are in flight or taken.
    fn is_sent(&self) -> bool {
        self.source.is_done && self.next == self.source.count
    }

    fn chunk(&self, number: u32) -> &[u8] {
        let first = self.source.count - self.chunks.len() as u32;
        assert_eq!(first, self.taken.saturating_sub(1), "it holds all chunks that are not taken");
        &self.chunks[(number - first) as usize]
    }
}
