//! The surroundings of a partition during a turn: clocks, log, other nodes, and clients.

mod accesses;
mod channels;
mod early;
mod evict;
pub(crate) mod eviction_choice;
mod full_disks;
mod journal;
pub(crate) mod portion;
mod probes;
pub(crate) mod read_queue;
mod receipts;
mod receiver;
mod request;
mod scan;
mod shortage;
mod slow_query;
pub(crate) mod window;
mod work;
mod written;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::budget::{Accounts, Holder};
use crate::bytes::BufferPool;
use crate::command::connection::EventualCounts;
use crate::command::{Found, Interpreter, Publication, ScriptReport};
use crate::config::{EngineConfig, Fsync};
use crate::ids::{Boot, EngineId, NodeId, PartitionId, Term};
use crate::message::{
    self, Eventual, Fate, Finding, Forward, ForwardReply, Handback, Lines, Memo, Message,
    QueryReply, Ticket,
};
use crate::outputs::{Outputs, Work, WorkDone};
use crate::peers::Peers;
use crate::placement::Partitioning;
use crate::raft;
use crate::resp::{Proto, Reply};
use crate::ring::{Level, Ring};
use crate::rng::Rng;
use crate::session::{ENGINE, REREAD, Sessions};
use crate::time::{Instant, Now, Span};
use crate::wal::Wal;

pub(crate) use probes::{Probes, Unanswered};
pub(crate) use receipts::Receipts;
pub(crate) use receiver::{Arrival, Receiver};
pub(crate) use request::{Caller, Origin, Request, StoredRequest, always_replies_ok, writes};
pub(crate) use scan::{longest_step, sample_options, scan};
pub(crate) use shortage::{Shortage, Shortages};
pub(crate) use work::{Done, command_apart, open_apart};
pub(crate) use written::Written;

use work::free_apart;

/// How far the chunks of moves may fall behind their schedule and catch up. Timers are not exact.
const PACE_SLACK: Span = Span::millis(20);
/// A longer reply that has to wait gets a buffer of its own. Among the other replies of its client,
/// it would be copied again and again.
const OWN_BUFFER_ABOVE: usize = 1 << 20;

/// The surroundings of a partition during a turn.
pub(crate) struct Context<'a> {
    pub(crate) now: Now,
    pub(crate) boot: Boot,
    /// Whether the number of this boot is on disk. Before that, no message may bear it.
    pub(crate) begun: bool,
    pub(crate) config: &'a EngineConfig,
    /// What a simulation pretends to be scarce in this turn.
    pub(crate) shortages: Shortages,
    pub(crate) accounts: &'a Accounts,
    pub(crate) partitioning: &'a Partitioning,
    pub(crate) ring: &'a Arc<Ring>,
    pub(crate) peers: &'a mut Peers,
    pub(crate) rng: &'a mut Rng,
    pub(crate) wal: &'a mut Wal,
    pub(crate) sessions: &'a mut Sessions,
    pub(crate) read_queue: &'a mut read_queue::ReadQueue,
    pub(crate) out: &'a mut Outputs,
    pub(crate) counts: &'a mut Counts,
    /// The latest known boot of this node; see [`Fate::Outlived`].
    pub(crate) outlived: &'a mut Boot,
    /// Reused memory for a reply or an entry.
    pub(crate) scratch: &'a mut Vec<u8>,
    /// Reused memory for large commands.
    pub(crate) pool: &'a mut BufferPool,
    /// Bytes that this turn has copied for snapshots.
    pub(crate) copied: &'a mut usize,
    /// When the speed of moves allows the next chunk for a learner.
    pub(crate) next_chunk: &'a mut Instant,
    /// Items that the writes of this turn have visited.
    pub(crate) visited: &'a Cell<usize>,
    /// Long messages to other nodes.
    pub(crate) lines: &'a mut Lines,
    /// Replies to queries of this engine, as frames. It takes them at the end of the turn.
    pub(crate) inbox: &'a mut Vec<u8>,
    pub(crate) interpreter: &'a mut Interpreter,
    /// The messages of scripts below the level of release 0.8, until the engine sends them.
    pub(crate) published: &'a mut Vec<Publication>,
    pub(crate) receipts: &'a mut Receipts,
}

/// Counters of an engine, for INFO and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The most bytes that keys and their tables took at any measurement.
    pub memory_peak: u64,
    /// Commands taken from users: see [`crate::command::Counting`].
    pub commands: u64,
    /// Reads that found their key.
    pub hits: u64,
    /// Reads that did not.
    pub misses: u64,
    /// Keys that expired.
    pub expired: u64,
    /// Keys that were evicted.
    pub evicted: u64,
    /// Commands that took longer than a turn may, and ran outside of turns.
    pub long: u64,
    /// Commands forwarded to other nodes.
    pub forwarded: u64,
    /// Reads of READONLY clients that were answered by a replica that does not lead.
    pub stale_reads: u64,
    /// Commands of clients in cluster mode that were redirected to another node.
    pub moved: u64,
    /// Logins with a wrong name or password.
    pub logins_failed: u64,
    /// Replicas found to differ.
    pub diverged: u64,
    /// Messages from the same engine of other nodes.
    pub messages: u64,
    /// Messages of other nodes that could not be decoded.
    pub malformed: u64,
    /// Changes of the ring that came too late or twice.
    pub void_changes: u64,
    /// The counters of eventual keyspaces.
    pub eventual: EventualCounts,
}

impl Context<'_> {
    /// The surroundings for consensus.
    pub(crate) fn raft(&mut self) -> raft::Context<'_, Wal> {
        raft::Context {
            now: self.now.mono,
            boot: self.boot,
            config: self.config,
            keeps_lineage: self.wal.keeps_lineage(self.ring.level()),
            peers: self.peers,
            rng: self.rng,
            journal: self.wal,
            sends: &mut self.out.sends,
            events: &mut self.out.events,
        }
    }

    /// Whether a partition exists, and belongs to this engine.
    pub(crate) fn has_partition(&self, id: PartitionId) -> bool {
        let EngineConfig { engine, engines, .. } = *self.config;
        self.ring.has(id) && id.engine(engines) == engine
    }

    /// Stays in contact with a node for a while.
    pub(crate) fn need(&mut self, node: NodeId) {
        if self.peers.large && node != self.config.node && node.is_possible() {
            self.peers.need(node, self.now.mono);
        }
    }

    /// The same for all nodes.
    pub(crate) fn need_all(&mut self) {
        self.ring.nodes().for_each(|node| self.need(node));
    }

    /// Whether another node runs, as far as heartbeats or else the gossip show.
    pub(crate) fn seems_alive(&self, node: NodeId) -> bool {
        self.peers.seems(node, self.now.mono, Peers::alive)
    }

    /// Whether WAIT may count the copy of a node, which may be this one.
    pub(crate) fn counts_for_wait(&self, node: NodeId) -> bool {
        node == self.config.node || self.seems_alive(node)
    }

    /// Whether this node and all that it has heard sync each entry before they report it.
    pub(crate) fn all_sync(&self) -> bool {
        self.config.fsync == Fsync::Always && !self.peers.some_skip_syncs
    }

    /// Whether another node also hears this one, and its disk answers.
    pub(crate) fn seems_fit(&self, node: NodeId) -> bool {
        self.peers.seems_fit(node, self.now.mono)
    }

    /// The level that a node has announced. A driver may hold its own node below this release's.
    pub(crate) fn level_of(&self, node: NodeId) -> Option<Level> {
        self.peers.level(node).or((node == self.config.node).then_some(Level::SPOKEN))
    }

    /// Lets another thread free something large.
    pub(crate) fn drop_apart(&mut self, large: impl Send + 'static) {
        self.out.work.push(Work::freeing(move || {
            drop(large);
            Done::Freed
        }));
    }

    /// Frees the reused memory if one large item has grown it, since no holder counts it.
    #[inline]
    pub(crate) fn trim_scratch(&mut self) {
        self.sessions.free_lost_reply();
        if self.scratch.capacity() > self.accounts.budget().spare_buffer() {
            let large = core::mem::take(self.scratch);
            free_apart(Vec::from([large]), self.link_share(), &mut self.out.work);
        }
    }

    /// Whether this turn may copy more bytes for snapshots.
    pub(crate) fn may_copy(&self) -> bool {
        *self.copied < self.config.limits.chunk_bytes && !self.shortages.has(Shortage::Copying)
    }

    /// Counts a chunk against this engine's share of the speed of moves. Returns when the next is
    /// due.
    pub(crate) fn pace(&mut self, bytes: usize) -> Instant {
        let nanoseconds = bytes as u64 * 1_000 * u64::from(self.config.engines);
        let takes = Span(nanoseconds / u64::from(self.ring.settings().move_mb));
        let earliest = Instant(self.now.mono.0.saturating_sub(PACE_SLACK.0));
        *self.next_chunk = earliest.max(*self.next_chunk).plus(takes);
        *self.next_chunk
    }

    /// Whether the queue to a node is too long for messages that are not urgent. Long commands of
    /// this node do not count.
    pub(crate) fn clogged(&self, node: NodeId) -> bool {
        let waiting = self.lines.unsent_replies(node) + self.out.sends.len(node.0);
        self.peers.unsent(node) + waiting > self.peer_bytes()
    }

    /// Whether the link to a node has room for a forwarded command of this size. Each attempt sends
    /// its commands again, so only this bounds their copies. The command that `is_first` in its
    /// outbox has more room, so that no partition starves.
    #[inline]
    pub(crate) fn may_forward(&self, node: NodeId, bytes: usize, is_first: bool) -> bool {
        let headroom = &self.sessions.headroom;
        let lines =
            if bytes > headroom.small() { self.lines.held(node) } else { self.lines.unsent(node) };
        let held = self.peers.unsent(node) + lines + self.out.sends.len(node.0);
        held < self.config.limits.snapshot_bytes
            || !headroom.is_limited()
            || (is_first && bytes <= headroom.small())
            || held < self.peer_bytes() / if is_first { 1 } else { 2 }
    }

    /// The share of the messages to and from all nodes.
    pub(crate) fn link_share(&self) -> usize {
        self.accounts.budget().share(Holder::Links)
    }

    /// A command or reply of more bytes needs a permit.
    #[inline]
    pub(crate) fn large_item(&self) -> usize {
        self.accounts.budget().large_item(self.config.engines)
    }

    /// The bytes that may wait for one node: its part of the share, or two windows of a snapshot.
    pub(crate) fn peer_bytes(&self) -> usize {
        let part = self.link_share() / self.peers.peers().len().max(1);
        part.max(2 * self.config.limits.snapshot_bytes).min(self.config.limits.peer_bytes)
    }

    /// Whether the reply to a write is too large for the backlog of its node. That node finds it in
    /// its own replica, or asks again.
    #[inline]
    pub(crate) fn withholds(&self, origin: Origin, bytes: usize) -> bool {
        let (Origin::Peer { node, .. }, headroom) = (origin, &self.sessions.headroom) else {
            return false;
        };
        bytes > headroom.small() && self.lines.unsent_replies(node) > headroom.share() / 2
    }

    /// The size by which the reply to a forwarded read limits the next commands.
    #[inline]
    pub(crate) fn paced_reply(&self, bytes: usize) -> usize {
        self.sessions.headroom.expected(bytes).min(bytes)
    }

    /// Whether long reads wait at their leaders until this node has room for their replies.
    pub(crate) fn paces_replies(&self) -> bool {
        self.sessions.headroom.is_limited()
    }

    /// Whether a command is that of a client here who has disconnected.
    pub(crate) fn has_left(&self, origin: Origin) -> bool {
        matches!(origin, Origin::Client(it) if it.client != ENGINE && !self.sessions.is_open(it))
    }

    /// Another engine or node says whether its large replies have to wait.
    pub(crate) fn hear_pause(&mut self, way: read_queue::Way, wants_pause: bool) {
        self.read_queue.hear(way, wants_pause, self.now.mono);
    }

    /// Sends two fragments of long messages to each node that few bytes wait for. Short messages
    /// pass between the fragments.
    pub(crate) fn send_long_messages(&mut self) {
        if !self.lines.is_busy() {
            return;
        }
        let limits = &self.config.limits;
        let share = self.link_share();
        self.lines.has_headroom = false;
        for peer in self.peers.peers() {
            let waits = self.peers.unsent(peer.node) + self.out.sends.len(peer.node.0);
            let headroom = limits.snapshot_bytes.saturating_sub(waits);
            // A stream of short messages must not keep the long ones out.
            let is_shared = self.sessions.headroom.is_limited()
                && self.out.sends.len(peer.node.0) >= limits.chunk_bytes;
            let headroom = if is_shared { headroom.max(2 * limits.chunk_bytes) } else { headroom };
            let fragment = limits.chunk_bytes;
            let sends = &mut self.out.sends;
            let done = self.lines.send(peer.node, fragment, headroom.min(2 * fragment), sends);
            self.lines.has_headroom |= headroom > 2 * fragment && self.lines.unsent(peer.node) > 0;
            free_apart(done, share, &mut self.out.work);
        }
    }

    /// Sends a command to a node. A long one goes in fragments, and so do those after it, to keep
    /// their order. One that `is_first` in its outbox has no order to keep.
    pub(crate) fn forward(&mut self, to: NodeId, forward: Forward<'_>, is_first: bool) {
        let long = forward.args.len() > self.config.limits.chunk_bytes;
        let message = Message::Forward(forward);
        if long || (self.lines.unsent(to) > 0 && !(is_first && self.sessions.headroom.is_limited()))
        {
            self.lines.push(to, &message);
        } else {
            message::send(&mut self.out.sends, to.0, &message);
        }
    }

    /// Sends a message of an eventual partition. Commands keep their order, as in
    /// [`Context::forward`].
    pub(crate) fn send_eventual(&mut self, to: NodeId, id: PartitionId, message: Eventual<'_>) {
        let follows = matches!(message, Eventual::Command(_)) && self.lines.unsent(to) > 0;
        let length = if follows { usize::MAX } else { message.long_part() };
        self.send_any_length(to, &Message::Eventual(id, message), length);
    }

    /// Sends a message of about `length` bytes: in fragments if it is long.
    pub(crate) fn send_any_length(&mut self, to: NodeId, message: &Message<'_>, length: usize) {
        if length > self.config.limits.chunk_bytes {
            self.lines.push(to, message);
        } else {
            message::send(&mut self.out.sends, to.0, message);
        }
    }

    /// Answers a client of this engine.
    pub(crate) fn reply(
        &mut self,
        ticket: Ticket,
        proto: Proto,
        write: impl FnOnce(&mut Reply<'_>),
    ) {
        let mut write = Some(write);
        self.reply_with(ticket, &mut |bytes| {
            write.take().expect("a reply is written once")(&mut Reply::new(bytes, proto));
        });
    }

    /// Not generic, because a copy of the sessions' code for each caller would slow the build.
    #[inline(never)]
    fn reply_with(&mut self, ticket: Ticket, write: &mut dyn FnMut(&mut Vec<u8>)) {
        self.sessions.reply(ticket, &mut self.out.replies, &mut self.out.closes, write);
    }

    /// Answers a client of this engine with encoded bytes.
    pub(crate) fn reply_bytes(&mut self, ticket: Ticket, bytes: &[u8]) {
        if self.sessions.reply_at_once(ticket, bytes, &mut self.out.replies) {
            return;
        }
        if ScriptReport::split(bytes).is_some() {
            self.sessions.catch_report(ticket, bytes.to_vec());
        } else if bytes.len() > OWN_BUFFER_ABOVE {
            self.sessions.reply_to_long(ticket, bytes.to_vec(), self.out);
        } else {
            self.reply_with(ticket, &mut |buffer| buffer.extend_from_slice(bytes));
        }
    }

    /// Answers a command of a partition.
    pub(crate) fn reply_to(
        &mut self,
        partition: PartitionId,
        origin: Origin,
        proto: Proto,
        write: impl FnOnce(&mut Reply<'_>),
    ) {
        match origin {
            Origin::None => write(&mut Reply::nowhere()),
            Origin::Client(ticket) => self.reply(ticket, proto, write),
            Origin::Engine(..) | Origin::Peer { .. } => {
                let mut bytes = core::mem::take(self.scratch);
                bytes.clear();
                write(&mut Reply::new(&mut bytes, proto));
                self.reply_bytes_to(partition, origin, &bytes);
                *self.scratch = bytes;
            }
        }
    }

    /// Answers a command of a partition with encoded bytes.
    #[inline(always)]
    pub(crate) fn reply_bytes_to(&mut self, partition: PartitionId, origin: Origin, bytes: &[u8]) {
        match origin {
            Origin::None => {}
            Origin::Client(ticket) => self.reply_bytes(ticket, bytes),
            Origin::Engine(engine, ticket) => {
                let message = Message::Handback(Handback { ticket, bytes });
                message::send(&mut self.out.handoffs, u32::from(engine.0), &message);
            }
            Origin::Peer { node, boot, attempt, id } => {
                let fate = Fate::Done;
                let leader = None;
                let term = Term(0);
                let reply =
                    ForwardReply { partition, boot, attempt, id, fate, term, leader, bytes };
                self.send_any_length(node, &Message::ForwardReply(reply), bytes.len());
            }
        }
    }

    /// Answers a read. Its hits and misses count at the node of its client.
    #[inline(always)]
    pub(crate) fn reply_to_read(
        &mut self,
        partition: PartitionId,
        origin: Origin,
        bytes: &[u8],
        Found { hits, misses }: Found,
    ) {
        if let Origin::Peer { node, boot, attempt, id } = origin {
            let fate = Fate::Done;
            let leader = None;
            let term = ForwardReply::term_of_lookups(hits, misses);
            let reply = ForwardReply { partition, boot, attempt, id, fate, term, leader, bytes };
            return self.send_any_length(node, &Message::ForwardReply(reply), bytes.len());
        }
        self.count_lookups(origin, (hits, misses));
        self.reply_bytes_to(partition, origin, bytes);
    }

    /// Counts the hits and misses of a read, if a user of this node has asked for it.
    #[inline(always)]
    pub(crate) fn count_lookups(&mut self, origin: Origin, (hits, misses): (u64, u64)) {
        if origin.ticket().is_some_and(|ticket| ticket.part < REREAD) {
            self.counts.hits += hits;
            self.counts.misses += misses;
        }
    }

    /// Answers a command of a partition with many bytes, which are not copied. For another node
    /// they are a whole frame: see [`Origin::prepare`].
    pub(crate) fn reply_to_long(&mut self, origin: Origin, bytes: Vec<u8>) {
        match origin {
            Origin::None => {}
            Origin::Client(ticket) if ScriptReport::split(&bytes).is_some() => {
                self.sessions.catch_report(ticket, bytes);
            }
            Origin::Client(ticket) => self.sessions.reply_to_long(ticket, bytes, self.out),
            Origin::Engine(engine, ticket) => {
                if self.sessions.headroom.is_limited() {
                    self.read_queue.note_passed(engine, bytes.len());
                }
                let reply = WorkDone::new(Done::ForwardReply { ticket, bytes });
                self.out.passed.push((engine, reply));
            }
            Origin::Peer { node, .. } => self.lines.push_frame(node, bytes),
        }
    }

    /// Sends the reply to a query to the engine that asked, on this or another node.
    pub(crate) fn reply_to_query(&mut self, to: NodeId, reply: &QueryReply<'_>) {
        let message = Message::QueryReply(*reply);
        if to != self.config.node {
            self.send_any_length(to, &message, reply.long_part());
        } else if self.is_long_locally(&message) {
            self.lines.push_local(reply.engine, &message);
        } else if reply.engine != self.config.engine {
            message::send(&mut self.out.handoffs, reply.engine.0.into(), &message);
        } else {
            self.reply_to_own_query(reply);
        }
    }

    /// Answers a query of this engine.
    fn reply_to_own_query(&mut self, reply: &QueryReply<'_>) {
        let Finding::Early { ticket, term, index } = reply.finding else {
            message::put(self.inbox, &Message::QueryReply(*reply));
            return;
        };
        // This one skips the inbox, because a WAIT may follow in the same turn.
        if self.sessions.is_open(ticket) {
            self.sessions.unconfirmed.add(ticket, reply.partition, (term, index), self.now.mono);
        }
    }

    /// Whether a message travels in fragments even within this node.
    pub(crate) fn is_long_locally(&self, message: &Message<'_>) -> bool {
        message.payload_len() > message::LOCAL_FRAGMENT.within(&self.config.limits)
    }

    /// Sends a memo to another engine of this node.
    pub(crate) fn send_memo(&mut self, to: EngineId, memo: Memo<'_>) {
        message::send(&mut self.out.handoffs, to.0.into(), &Message::Memo(memo));
    }

    /// A write of `node` was not applied, because the log holds writes of a later boot. Tells
    /// `node`, which may be this one, about that boot.
    pub(crate) fn outlived(
        &mut self,
        partition: PartitionId,
        node: NodeId,
        origin: Origin,
        later: Boot,
    ) {
        if node == self.config.node {
            *self.outlived = later.max(*self.outlived);
        } else if let Origin::Peer { node, boot, attempt, id } = origin {
            let fate = Fate::Outlived;
            let term = Term(0);
            let leader = None;
            let bytes = &later.0.to_le_bytes();
            let reply = ForwardReply { partition, boot, attempt, id, fate, term, leader, bytes };
            message::send(&mut self.out.sends, node.0, &Message::ForwardReply(reply));
        }
    }

    /// The outcome of a command is lost. Another node will ask again; a client gets `UNKNOWN`.
    pub(crate) fn lose(&mut self, partition: PartitionId, origin: Origin) {
        match origin {
            Origin::Client(ticket) => self.sessions.lose(ticket, self.out),
            Origin::Engine(..) => self.reply_bytes_to(partition, origin, &[]),
            Origin::None | Origin::Peer { .. } => {}
        }
    }

    /// A command was not applied. Its sender may try again: another node, or a part of an engine.
    pub(crate) fn not_taken(
        &mut self,
        partition: PartitionId,
        origin: Origin,
        fate: Fate,
        term: Term,
        leader: Option<NodeId>,
    ) {
        match origin {
            Origin::None => {}
            Origin::Client(_) | Origin::Engine(..) => {
                self.reply_to(partition, origin, Proto::Resp2, |reply| {
                    reply.error("TRYAGAIN The write was not applied: leadership was lost");
                });
            }
            Origin::Peer { node, boot, attempt, id } => {
                let bytes = &[];
                let response =
                    ForwardReply { partition, boot, attempt, id, fate, term, leader, bytes };
                message::send(&mut self.out.sends, node.0, &Message::ForwardReply(response));
            }
        }
    }
}
