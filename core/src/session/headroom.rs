//! The memory that the clients of an engine share, and what each of them holds.
//!
//! Holders report only their growth. From time to time the engine counts what they really hold, so
//! nothing has to be released, and small commands cost nothing.

use alloc::collections::VecDeque;

use crate::command::connection::Connection;
use crate::event::Event;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::outputs::Buffers;
use crate::resp::Args;
use crate::session::{Client, Kind, Sessions, Slot, State};

pub(crate) const NO_HEADROOM: &str = "TRYAGAIN The node has no memory for the reply now";

/// Bytes that an open command takes in queues, besides its arguments.
pub(crate) const COMMAND_BYTES: usize = 256;
/// Bytes that a table needs for the name of a channel or key, besides the name itself.
pub(crate) const NAME_BYTES: usize = 192;
/// A reply of this size is always given: holding it back would take more memory.
const TINY_BYTES: usize = 512;
/// An idle client keeps this many slots.
const KEPT_SLOTS: usize = 16;

/// The share of all clients of an engine.
#[derive(Debug)]
pub(crate) struct ClientShare {
    share: usize,
    /// The use from which clients wait. The rest of the share is for modest ones.
    tight: usize,
    /// The use up to which a new read may build a large reply.
    open: usize,
    /// The last count, and all growth since.
    used: usize,
    /// The part of the last count that no client frees by reading.
    lasting: usize,
    small: usize,
    item: usize,
}

impl Default for ClientShare {
    fn default() -> Self {
        Self::new(usize::MAX, 0, 0)
    }
}

impl ClientShare {
    /// A share that may be exceeded by one `item`.
    pub(crate) fn new(share: usize, item: usize, used: usize) -> Self {
        let tight = share / 4 * 3;
        let small = (share / 128).clamp(TINY_BYTES, 16 << 10);
        Self { share, tight, open: tight, used, lasting: 0, small, item }
    }

    /// Whether the share has a limit.
    #[inline]
    pub(crate) fn is_limited(&self) -> bool {
        self.share < usize::MAX
    }

    pub(crate) fn share(&self) -> usize {
        self.share
    }

    #[inline]
    pub(crate) fn used(&self) -> usize {
        self.used
    }

    /// The use beyond which clients are closed at once.
    pub(crate) fn max(&self) -> usize {
        self.share.saturating_add(self.item)
    }

    /// The bytes that a reply may still add when it can wait no longer.
    pub(crate) fn spare(&self) -> usize {
        self.max().saturating_sub(self.used).max(self.small)
    }

    /// The most that a modest client holds, sends or gets at once.
    pub(crate) fn small(&self) -> usize {
        self.small
    }

    /// The part of the share for a holder that sheds what exceeds it, or for one receiver.
    pub(crate) fn portion(&self) -> usize {
        self.share / 8
    }

    /// Counts the growth of a holder.
    #[inline]
    pub(crate) fn take(&mut self, bytes: usize) {
        self.used += bytes;
    }

    /// The bytes until it is tight.
    pub(crate) fn left(&self) -> usize {
        self.tight.saturating_sub(self.used)
    }

    /// Whether only modest clients are served.
    #[inline]
    pub(crate) fn is_tight(&self) -> bool {
        self.used >= self.tight
    }

    /// Whether it is tight, and would be less so if clients read their replies.
    pub(crate) fn is_tight_for_replies(&self) -> bool {
        self.is_tight() && self.used - self.lasting > self.portion()
    }

    /// Whether it would be tight even if clients read all their replies.
    pub(crate) fn is_tight_without_replies(&self) -> bool {
        self.lasting >= self.share / 4 * 3
    }

    /// Notes how much of the last count is neither replies nor output.
    pub(crate) fn note_lasting(&mut self, bytes: usize) {
        self.lasting = bytes;
    }

    pub(crate) fn is_full(&self) -> bool {
        self.used >= self.share
    }

    /// While reads wait for room, new ones must not take it.
    pub(crate) fn keep_for_waiting(&mut self, is_kept: bool) {
        self.open = if is_kept { 0 } else { self.tight };
    }

    /// Leaves room only for modest clients, however little is used.
    pub(crate) fn keep_for_modest(&mut self) {
        self.tight = 0;
        self.open = 0;
    }

    /// Whether a new read may build a reply of this size, whatever else it competes with.
    #[inline]
    pub(crate) fn has(&self, bytes: usize) -> bool {
        bytes <= self.open.saturating_sub(self.used).min(self.largest_at_once())
    }

    /// The size of a reply that a new read may build, for a receiver that takes `window` bytes.
    #[inline]
    pub(crate) fn for_reply(&self, window: usize) -> usize {
        let min = if self.is_full() { TINY_BYTES } else { self.small };
        self.open.saturating_sub(self.used).min(window).min(self.largest_at_once()).max(min)
    }

    /// A reply that is built within a turn is copied on its way. A larger one waits, and is not.
    #[inline]
    fn largest_at_once(&self) -> usize {
        self.share / 4
    }

    /// The size by which a read's reply limits the later commands of all clients. With a share,
    /// large replies wait by themselves, and must not hold up small ones.
    #[inline]
    pub(crate) fn expected(&self, reply: usize) -> usize {
        if reply > self.small && self.is_limited() { 0 } else { reply }
    }
}

/// Bytes by holder.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Holding {
    pub(crate) commands: usize,
    pub(crate) replies: usize,
    pub(crate) sessions: usize,
    pub(crate) output: usize,
    /// The part of replies and output that waits only for its client to read.
    pub(crate) unread: usize,
}

impl Holding {
    pub(crate) fn total(&self) -> usize {
        self.commands + self.replies + self.sessions + self.output
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.commands += other.commands;
        self.replies += other.replies;
        self.sessions += other.sessions;
        self.output += other.output;
        self.unread += other.unread;
    }
}

/// What a client holds in other parts of the node.
#[derive(Debug, Default)]
pub(crate) struct Elsewhere {
    /// Its subscriptions, in the tables of its engine and of their partitions.
    pub(crate) subscribed: usize,
    /// Its last blocking command, here and at the leader.
    blocked: usize,
    /// The numbers and sizes of its large commands that other engines have, and their sum.
    handed: VecDeque<(u64, usize)>,
    handed_bytes: usize,
}

impl Client {
    /// What closing the client would free, besides its [shared messages](Client::shared_bytes).
    pub(crate) fn holding(&self, buffers: &Buffers) -> Holding {
        if self.killed {
            return Holding::default();
        }
        let Connection { transaction, tracking, buffered, blocked, .. } = &self.connection;
        let Connection { name, library_name, library_version, .. } = &self.connection;
        let prefixes = tracking.iter().flat_map(|it| &it.prefixes).map(|it| it.len() + NAME_BYTES);
        let names = name.len() + library_name.len() + library_version.len();
        let stash = if self.stash.is_empty() { 0 } else { self.stash.capacity() };
        let leaving = buffers.len(self.number);
        let is_next = matches!(self.slots.front(), Some(Slot { state: State::Long(_), .. }));
        Holding {
            commands: self.slots.len() * COMMAND_BYTES
                + self.sent.bytes
                + self.parking.memory()
                + self.keeping.bytes
                + self.order.memory()
                + transaction.as_ref().map_or(0, |it| it.memory())
                + if *blocked { self.elsewhere.blocked } else { 0 },
            replies: stash + self.long_bytes + self.gathered + self.messages.own_bytes() + leaving,
            sessions: self.elsewhere.subscribed + prefixes.sum::<usize>() + names,
            output: buffered.output_capacity,
            unread: buffered.output + leaving + if is_next { self.long_bytes } else { 0 },
        }
    }

    /// The event for closing it because of its memory.
    pub(crate) fn eviction(&self, buffers: &Buffers) -> Event {
        let bytes = (self.holding(buffers).total() + self.shared_bytes()) as u64;
        let address = self.connection.address_or_unknown().into();
        Event::ClientEvicted { client: ClientId(self.number), address, bytes }
    }

    /// Its subscriptions and its blocked command, of which leaders keep copies.
    pub(crate) fn held_at_leaders(&self) -> usize {
        let blocked = if self.connection.blocked { self.elsewhere.blocked } else { 0 };
        if self.killed { 0 } else { self.elsewhere.subscribed + blocked }
    }

    /// Frees what its answered commands have left. Returns the bytes that other engines still have.
    pub(crate) fn tidy(&mut self) -> usize {
        self.slots.shrink_to(KEPT_SLOTS.max(4 * self.slots.len()));
        self.messages.tidy();
        let Elsewhere { handed, handed_bytes, .. } = &mut self.elsewhere;
        while let Some((_, bytes)) = handed.pop_front_if(|it| it.0 < self.first) {
            *handed_bytes -= bytes;
        }
        handed.shrink_to(4 * handed.len());
        *handed_bytes
    }

    /// Bytes of its replies that wait for earlier ones, or for their other parts.
    pub(crate) fn stashed_bytes(&self) -> usize {
        self.stash.len() + self.long_bytes + self.gathered
    }

    /// Bytes of its next reply that wait for their other parts.
    pub(crate) fn incomplete_bytes(&self) -> usize {
        match self.slots.front() {
            Some(Slot { state: State::Split(gather), .. }) if !self.killed => gather.bytes(),
            _ => 0,
        }
    }

    /// The number of its connection among all that this engine has had.
    pub(crate) fn generation(&self) -> u32 {
        self.generation
    }

    /// The number that its next command gets.
    pub(crate) fn next_number(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    /// Whether the command with this number has no reply yet.
    pub(crate) fn is_running(&self, number: u64) -> bool {
        let slot = number.checked_sub(self.first).and_then(|at| self.slots.get(at as usize));
        slot.is_some_and(Slot::is_open)
    }

    /// Whether any command has no reply yet.
    pub(crate) fn has_running(&self) -> bool {
        self.slots.iter().any(Slot::is_open)
    }

    /// Whether all its unanswered commands are reads.
    pub(crate) fn awaits_only_reads(&self) -> bool {
        self.reads + self.stashed == self.slots.len()
    }

    /// Whether a partition may hold a reply back for it.
    pub(crate) fn awaits_partition(&self) -> bool {
        self.reads > 0 || self.slots.iter().rev().any(|it| it.kind == Kind::Write && it.is_open())
    }
}

impl Sessions {
    /// Whether all earlier commands of the client have run. Their replies may still wait.
    pub(crate) fn is_next(&self, ticket: Ticket) -> bool {
        self.client(ticket.client).is_some_and(|client| {
            let earlier = client.slots.range(..(ticket.sequence - client.first) as usize);
            earlier.rev().all(|slot| !slot.is_open() || slot.command.is_none())
        })
    }

    /// Counts a command that goes to another engine.
    pub(crate) fn note_handed(&mut self, ticket: Ticket, bytes: usize) {
        if bytes > COMMAND_BYTES && self.headroom.is_limited() && self.is_open(ticket) {
            self.headroom.take(bytes);
            let elsewhere = &mut self.client_mut(ticket.client).expect("it is open").elsewhere;
            elsewhere.handed.push_back((ticket.sequence, bytes));
            elsewhere.handed_bytes += bytes;
        }
    }

    /// Counts a command that blocks its client. The leader keeps a queue for each key.
    pub(crate) fn note_blocked(&mut self, ticket: Ticket, args: &Args<'_>) {
        let bytes = 3 * args.bytes_len() + 7 * NAME_BYTES * args.len().saturating_sub(2);
        self.headroom.take(bytes);
        self.client_mut(ticket.client).expect("it has just asked").elsewhere.blocked = bytes;
    }

    /// An open read will have a reply of this size, which limits the next commands of its client.
    pub(crate) fn expect_reply(&mut self, ticket: Ticket, bytes: usize) {
        if self.is_open(ticket) {
            self.client_mut(ticket.client).expect("it is open").reply_budget.note(bytes);
        }
    }
}
