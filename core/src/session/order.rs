//! The commands of a client that have their places among the replies, and wait for their turn.
//! `engine/clients/route/pipelines.rs` sends them.
//!
//! **Invariant: they are gathered while nothing of their client is on its way.** Once the first of
//! them has left, no further command joins them.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use crate::command::Spec;
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::message::Ticket;
use crate::resp::{Args, ArgsBuffer, Proto};
use crate::session::{Client, Sessions};
use crate::time::Instant;

/// The capacities that are kept for the next commands.
const KEPT_BYTES: usize = 2 << 10;
const KEPT_COMMANDS: usize = 16;

/// A way on which commands keep their order by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Path {
    Keys(PartitionId),
    Channels,
}

/// A command that waits for its turn.
#[derive(Clone, Debug)]
pub(crate) struct Unsent {
    pub(crate) ticket: Ticket,
    pub(crate) spec: &'static Spec,
    pub(crate) keyspace: Keyspace,
    pub(crate) proto: Proto,
    words: Range<usize>,
}

/// The order of one client's commands.
#[derive(Debug, Default)]
pub(crate) struct Order {
    /// The path of all commands on their way, if further ones may follow them there.
    pub(crate) path: Option<Path>,
    /// Whether its last commands came in a pipeline across paths. The next ones are likely to.
    pub(crate) gathers: bool,
    pub(crate) unsent: VecDeque<Unsent>,
    words: Vec<u8>,
    /// When the first of them was taken.
    pub(crate) since: Instant,
    /// Whether any of them has left.
    pub(crate) has_begun: bool,
    /// How many of the first ones are on their way together.
    pub(crate) sent: usize,
    /// How many may leave together, after a refusal.
    pub(crate) max: Option<usize>,
    /// Whether the coordinator has stopped before the next one, which may follow a woken client.
    pub(crate) is_interrupted: bool,
    /// Whether their scripts have reached a locked key.
    pub(crate) awaits_locks: bool,
    /// Whether they have reached another partition.
    pub(crate) roams: bool,
}

impl Order {
    pub(crate) fn bytes(&self) -> usize {
        self.words.len()
    }

    pub(super) fn memory(&self) -> usize {
        self.words.len() + self.unsent.len() * size_of::<Unsent>()
    }

    pub(crate) fn args<'a>(&'a self, command: &Unsent, buffer: &'a mut ArgsBuffer) -> Args<'a> {
        buffer.decode(&self.words[command.words.clone()]).expect("it was encoded here")
    }

    /// Forgets the commands, if all have left.
    fn end_if_empty(&mut self) {
        if self.unsent.is_empty() {
            self.words.clear();
            self.words.shrink_to(KEPT_BYTES);
            self.unsent.shrink_to(KEPT_COMMANDS);
            self.has_begun = false;
            self.max = None;
            self.is_interrupted = false;
            self.awaits_locks = false;
            self.roams = false;
        }
    }
}

impl Client {
    /// Whether a write that it has sent has no reply yet.
    #[inline(always)]
    pub(crate) fn has_open_write(&self) -> bool {
        self.first < self.writes_until
    }

    /// Its last write is answered before its commit, so later commands do not wait for that.
    pub(crate) fn forget_open_writes(&mut self) {
        self.writes_until = 0;
    }

    /// The number of its commands that a resharding does not have to wait for.
    pub(crate) fn resting(&self) -> usize {
        if self.has_turn() { self.unanswered() } else { 0 }
    }

    /// Whether its first unsent command has all earlier replies out.
    fn has_turn(&self) -> bool {
        let next = self.order.unsent.front().filter(|_| self.order.sent == 0);
        next.is_some_and(|next| self.is_next(next.ticket))
    }
}

impl Sessions {
    /// Lets a command that was just opened wait for its turn.
    pub(crate) fn gather(
        &mut self,
        ticket: Ticket,
        (spec, keyspace, proto): (&'static Spec, Keyspace, Proto),
        args: &Args<'_>,
    ) {
        let now = self.tally.now();
        self.headroom.take(args.encoded_len() + size_of::<Unsent>());
        let order = &mut self.client_mut(ticket.client).expect("it has just asked").order;
        assert!(!order.has_begun, "no command joins those that have begun to leave");
        let start = order.words.len();
        args.put(&mut order.words);
        let words = start..order.words.len();
        order.unsent.push_back(Unsent { ticket, spec, keyspace, proto, words });
        if order.unsent.len() == 1 {
            order.since = now;
            self.review_turn(ticket.client);
        }
    }

    /// Takes the order of a client out, so that its commands can be sent or answered.
    pub(crate) fn take_order(&mut self, id: ClientId) -> Order {
        self.turns.remove(&id);
        core::mem::take(&mut self.client_mut(id).expect("its commands are open").order)
    }

    /// Puts it back.
    pub(crate) fn return_order(&mut self, id: ClientId, mut order: Order) {
        order.end_if_empty();
        self.client_mut(id).expect("only its driver closes a client").order = order;
        self.review_turn(id);
    }

    pub(super) fn review_turn(&mut self, id: ClientId) {
        if self.client(id).is_some_and(Client::has_turn) {
            self.turns.insert(id);
        }
    }

    /// The last write of each client that has open ones.
    pub(crate) fn open_writes(&self) -> Vec<Ticket> {
        let last = |(client, state): (ClientId, &Client)| {
            let sequence = state.writes_until - 1;
            Ticket { client, generation: state.generation, sequence, part: 0 }
        };
        self.iter().filter(|(_, client)| client.has_open_write()).map(last).collect()
    }

    #[inline]
    pub(crate) fn has_turns(&self) -> bool {
        !self.turns.is_empty()
    }

    /// The clients whose next commands can leave.
    pub(crate) fn turns(&self) -> impl Iterator<Item = ClientId> {
        self.turns.iter().copied()
    }
}
