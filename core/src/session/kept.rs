//! Commands that a partition may hand back with a [`Retry`]. Their slots keep them until the reply.
//!
//! **Invariant: no later command of its client begins while one is kept.**
//!
//! **Invariant: handed-back commands run again in their order, one at a time, and before any later
//! command of their client begins.**

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::command::{Collected, Retry, Spec};
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::outputs::Buffers;
use crate::resp::Proto;
use crate::session::{Client, Parked, Sessions, Slot, State};

/// All that it takes to send a command again.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(crate) spec: &'static Spec,
    pub(crate) keyspace: Keyspace,
    pub(crate) proto: Proto,
    pub(crate) agreed: Agreed,
    pub(crate) words: Words,
    pub(crate) route: Route,
}

/// A command as its client has sent it.
#[derive(Debug)]
pub(crate) enum Words {
    /// [`crate::resp::Args::put`].
    Command(Vec<u8>),
    Transaction(Collected),
}

/// Where and how a command is sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(crate) partition: PartitionId,
    /// Whether it is a script that runs as a read.
    pub(crate) as_read: bool,
    /// Whether that script may move to the partition of its first key.
    pub(crate) may_move: bool,
    /// Whether its scripts have reached a locked key.
    pub(crate) awaits_locks: bool,
    /// Whether a resharding has replaced its partition. It runs again only after all earlier
    /// replies.
    pub(crate) is_gone: bool,
}

impl Route {
    pub(crate) fn to(partition: PartitionId) -> Self {
        let as_read = false;
        let may_move = false;
        Self { partition, as_read, may_move, awaits_locks: false, is_gone: false }
    }
}

impl Kept {
    fn memory(&self) -> usize {
        size_of::<Self>()
            + match &self.words {
                Words::Command(words) => words.capacity(),
                Words::Transaction(commands) => commands.memory(),
            }
    }
}

/// An open command that a replaced partition has left undone.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Undone {
    pub(crate) form: Form,
    /// Whether its client waits for no earlier reply.
    pub(crate) is_next: bool,
    /// Whether an earlier command of its client is handed back or runs anew. It must not pass it.
    pub(crate) is_behind: bool,
}

/// What the partition had of such a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// A command that its slot keeps.
    Kept,
    /// A whole command, which may be kept and handed back.
    Whole,
    /// Some keys of a command whose replies are merged for the client.
    Part,
    Other,
}

/// The kept commands of one client.
#[derive(Debug, Default)]
pub(crate) struct Keeping {
    /// The number of those without a reply.
    open: usize,
    handed_back: usize,
    /// The sequence number after that of the last command that a resharding has handed back.
    anew_until: u64,
    pub(crate) bytes: usize,
}

impl Keeping {
    /// Whether the next command of the client has to wait.
    #[inline]
    pub(super) fn holds(&self) -> bool {
        self.open + self.handed_back > 0
    }
}

impl Client {
    /// The slot at a place has got this reply. Returns whether its command was handed back.
    /// Otherwise the slot is as it was before it kept the command.
    fn settle_kept(&mut self, at: usize, reply: &[u8]) -> bool {
        let state = &mut self.slots[at].state;
        let State::Kept(kept, is_caught) = core::mem::replace(state, State::Waiting) else {
            unreachable!("the caller has seen it");
        };
        self.keeping.open -= 1;
        if let Some(retry) = Retry::of(reply) {
            *state = State::HandedBack(kept, retry);
            self.keeping.handed_back += 1;
            return true;
        }
        self.keeping.bytes -= kept.memory();
        *state = if is_caught { State::Caught } else { State::Waiting };
        false
    }

    /// The place of the handed-back command that can run again now.
    fn next_handed_back(&self) -> Option<usize> {
        let is_kept = |slot: &Slot| matches!(slot.state, State::Kept(..) | State::HandedBack(..));
        let at = self.slots.iter().position(is_kept)?;
        let State::HandedBack(kept, _) = &self.slots[at].state else { return None };
        let is_next = self.parked_ticket().is_none_or(|it| it.sequence == self.first + at as u64);
        // A write of level `all` has a slot before its own, which waits for it.
        let is_next =
            is_next && (!kept.route.is_gone || self.slots[0].request == self.slots[at].request);
        (is_next && self.keeping.open == 0).then_some(at)
    }
}

impl Sessions {
    /// Keeps an open command that is about to be sent.
    pub(crate) fn keep(&mut self, ticket: Ticket, kept: Kept) {
        self.headroom.take(kept.memory());
        let client = self.client_mut(ticket.client).expect("its command is open");
        client.keeping.open += 1;
        client.keeping.bytes += kept.memory();
        let state = &mut client.slots[(ticket.sequence - client.first) as usize].state;
        *state = State::Kept(Box::new(kept), matches!(state, State::Caught));
    }

    /// How an open command can go on, which a replaced partition has left undone.
    pub(crate) fn undone(&self, ticket: Ticket) -> Option<Undone> {
        let client = self.client(ticket.client).filter(|it| it.generation == ticket.generation)?;
        let at = (ticket.sequence - client.first) as usize;
        let is_handed_back = |slot: &Slot| matches!(slot.state, State::HandedBack(..));
        // Handed back, it would wait for a later parked command, and that one for its reply.
        let may_wait = client.parked_ticket().is_none_or(|parked| {
            parked.sequence < ticket.sequence
                || parked.sequence == ticket.sequence && client.parked() == Some(Parked::Exec)
        });
        let form = match &client.slots[at].state {
            State::Kept(..) => Form::Kept,
            State::Waiting | State::Caught if may_wait => Form::Whole,
            State::Split(gather) if !gather.is_caught => Form::Part,
            _ => Form::Other,
        };
        let follows_one = (client.first + 1..=ticket.sequence).contains(&client.keeping.anew_until);
        Some(Undone {
            form,
            is_next: client.is_next(ticket),
            is_behind: follows_one || client.slots.range(..at).any(is_handed_back),
        })
    }

    /// Hands a kept command back, because its partition is gone.
    pub(crate) fn hand_back(&mut self, ticket: Ticket) {
        let client = self.client_mut(ticket.client).expect("its command is open");
        let state = &mut client.slots[(ticket.sequence - client.first) as usize].state;
        let State::Kept(mut kept, _) = core::mem::replace(state, State::Waiting) else {
            unreachable!("only a kept command can run again");
        };
        client.keeping.open -= 1;
        client.keeping.handed_back += 1;
        client.keeping.anew_until = client.keeping.anew_until.max(ticket.sequence + 1);
        kept.route.is_gone = true;
        *state = State::HandedBack(kept, Retry::Behind(0));
        self.resending.insert(ticket.client);
    }

    /// Gives the keys of one part of a command to several parts, by their `shares`.
    pub(crate) fn divide(&mut self, ticket: Ticket, shares: &[u16]) -> Vec<u16> {
        let Some(Slot { state: State::Split(gather), .. }) = self.slot(ticket) else {
            unreachable!("only a split command has parts");
        };
        gather.divide(ticket.part, shares)
    }

    /// Takes the reply to a kept command.
    #[inline(never)]
    pub(super) fn reply_to_kept(
        &mut self,
        ticket: Ticket,
        reply: Vec<u8>,
        buffers: &mut Buffers,
        closes: &mut Vec<ClientId>,
    ) {
        let client = self.client_mut(ticket.client).expect("its command is open");
        if client.settle_kept((ticket.sequence - client.first) as usize, &reply) {
            self.resending.insert(ticket.client);
        } else {
            self.reply(ticket, buffers, closes, |out| out.extend_from_slice(&reply));
        }
        self.lost = reply;
    }

    /// A command gets a long reply, which does not hand it back.
    pub(super) fn settle_if_kept(&mut self, ticket: Ticket) {
        if self.slot(ticket).is_some_and(|slot| matches!(slot.state, State::Kept(..))) {
            let client = self.client_mut(ticket.client).expect("it has a slot");
            client.settle_kept((ticket.sequence - client.first) as usize, &[]);
        }
    }

    /// A client with a handed-back command that can run again now, and the place of that.
    pub(super) fn ready_to_resend(&self) -> Option<(ClientId, usize)> {
        self.resending.iter().find_map(|id| Some((*id, self.client(*id)?.next_handed_back()?)))
    }

    /// Takes that command. It is not parked any more.
    #[inline]
    pub(crate) fn take_handed_back(&mut self) -> Option<(Ticket, Box<Kept>, Retry)> {
        let (id, at) = self.ready_to_resend()?;
        let client = self.client_mut(id).expect("it was just seen");
        let state = core::mem::replace(&mut client.slots[at].state, State::Waiting);
        let State::HandedBack(kept, retry) = state else { unreachable!("it was just seen") };
        client.keeping.handed_back -= 1;
        client.keeping.bytes -= kept.memory();
        let generation = client.generation;
        let sequence = client.first + at as u64;
        let ticket = Ticket { client: id, generation, sequence, part: 0 };
        let parked = client.parked();
        if client.keeping.handed_back == 0 {
            self.resending.remove(&id);
        }
        if let Some(reason) = parked {
            self.resume(ticket, reason);
        }
        Some((ticket, kept, retry))
    }
}
