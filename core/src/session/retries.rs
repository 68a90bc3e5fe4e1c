//! Keeps client libraries from sending a write twice.
//!
//! After some errors, and after a closed connection, libraries send a whole pipeline again.
//!
//! **Invariant: such an error leaves only if no write of its pipeline may be applied.** Otherwise
//! it gets the code `NORETRY`, which no library knows. A pipeline lasts until the client has
//! nothing in flight. Later commands count too, so the error is judged when it is the next reply,
//! and after the inputs of a later turn than its command's.
//!
//! For the same reason, a command whose outcome is lost gets `UNKNOWN`, and keeps its connection.

use alloc::vec::Vec;

use crate::command::spec::flag;
use crate::event::Event;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::outputs::Outputs;
use crate::session::{Client, ENGINE, Kind, Sessions, Slot, State};
use crate::time::Instant;

/// The errors of a node that libraries retry. go-redis does so for all, and redis-py for `LOADING`.
const RETRIED: [&[u8]; 5] =
    [b"-TRYAGAIN ", b"-CLUSTERDOWN ", b"-LOADING ", b"-NOREPLICAS ", b"-READONLY "];
/// The other replies which show that a write has had no effect.
const WITHOUT_EFFECT: [&[u8]; 2] = [b"-EXECABORT ", b"-MOVED "];

const NO_RETRY: &[u8] = b"-NORETRY Other commands of the pipeline may be applied; this one got: ";
/// How all replies begin that leave the outcome open.
pub(crate) const UNKNOWN: &[u8] = b"-UNKNOWN ";
/// The reply to a command whose outcome is lost.
pub(crate) const LOST: &[u8] =
    b"-UNKNOWN The outcome of the command is lost: it may be applied\r\n";

/// The commands of a client since it last had none in flight.
#[derive(Debug, Default)]
pub(super) struct Pipeline {
    /// Whether one that has its reply may have changed something.
    has_written: bool,
    /// Whether the driver keeps a command that the engine has not taken yet, or a part of one.
    has_backlog: bool,
    /// The last turn with a reply. The commands of that turn were sent before the client had it.
    replied_at: Instant,
}

impl Pipeline {
    /// The driver offers a command. `is_idle`: no earlier one is open.
    #[inline(always)]
    pub(super) fn offer(&mut self, is_idle: bool, is_taken: bool, now: Instant) {
        if is_idle && !self.has_backlog && self.replied_at < now {
            self.has_written = false;
        }
        self.has_backlog = !is_taken;
    }

    /// A reply that has waited leaves.
    pub(super) fn extend(&mut self, now: Instant) {
        self.replied_at = now;
    }

    /// A command has its reply. Returns whether libraries would retry it.
    #[inline(always)]
    pub(super) fn note(&mut self, slot: &Slot, reply: &[u8], now: Instant) -> bool {
        self.replied_at = now;
        if reply.first() == Some(&b'-') {
            return self.note_error(slot, reply);
        }
        let is_queued = || slot.kind == Kind::Other && reply == b"+QUEUED\r\n";
        self.has_written |= slot.may_write() && !is_queued();
        false
    }

    #[cold]
    fn note_error(&mut self, slot: &Slot, error: &[u8]) -> bool {
        let is_any = |codes: &[&[u8]]| codes.iter().any(|code| error.starts_with(code));
        self.has_written |= slot.may_write() && !is_any(&RETRIED) && !is_any(&WITHOUT_EFFECT);
        // A part of the reply to EXEC may begin with the error of a script.
        is_any(&RETRIED) && (!slot.continues || slot.command.is_some())
    }
}

impl Slot {
    /// The client never gets its reply, whether or not that has come.
    fn discard_reply(&mut self) {
        self.mute = true;
        if !self.is_open() {
            self.state = State::Ready(0, 0);
        }
    }

    /// Whether its command must not run twice. That includes blocking pops and PUBLISH.
    #[inline(always)]
    fn may_write(&self) -> bool {
        match self.kind {
            Kind::Read => false,
            Kind::Write => true,
            Kind::Other => self
                .command
                .is_some_and(|id| id.spec().has(flag::WRITE) || id.spec().has(flag::MAY_REPLICATE)),
        }
    }
}

impl Client {
    /// Whether a write that the engine has taken from its pipeline may be applied.
    fn may_have_written(&self) -> bool {
        self.pipeline.has_written || self.slots.iter().any(|it| it.is_open() && it.may_write())
    }

    /// Whether it would do harm to send its pipeline again. Commands in the driver may be writes.
    fn must_not_retry(&self) -> bool {
        // The node's own connections retry no pipelines.
        let is_library = !self.connection.within && !self.connection.is_of_node;
        is_library && (self.pipeline.has_backlog || self.may_have_written())
    }

    /// Closes a client at once because of its memory, and drops its replies. One that has written,
    /// and reads its replies, gets those of this turn and then `UNKNOWN`.
    pub(crate) fn evict(&mut self, out: &mut Outputs) {
        if self.may_have_written() && self.connection.buffered.output == 0 {
            self.lose_open_commands(out);
        } else {
            drop(out.replies.take(self.number));
        }
        self.slots.iter_mut().for_each(Slot::discard_reply);
        self.stash = Vec::new();
        self.kill(&mut out.closes);
    }

    /// Closes a client at once, so that it notices lost messages. If it has written, its open
    /// commands get `UNKNOWN` first.
    pub(crate) fn hang_up(&mut self, out: &mut Outputs) {
        self.lose_open_commands(out);
        self.closing = true;
        out.closes.push(ClientId(self.number));
    }

    fn lose_open_commands(&mut self, out: &mut Outputs) {
        if self.may_have_written() && !self.is_within_reply() {
            for (left, slot) in (1..=self.slots.len()).rev().zip(&mut self.slots) {
                if !slot.mute && !slot.continues {
                    let buffer = out.replies.buffer(self.number);
                    // The reply before it may be large, and memory is short.
                    buffer.reserve_exact(LOST.len() * left);
                    buffer.extend_from_slice(LOST);
                }
                slot.discard_reply();
            }
        }
    }
}

impl Sessions {
    /// Sends the errors that libraries retry. Call it after the inputs of a turn.
    #[inline]
    pub(crate) fn send_refusals(&mut self, out: &mut Outputs) {
        if !self.refused.is_empty() {
            for id in core::mem::take(&mut self.refused) {
                self.send_refusals_to(id, out);
            }
        }
    }

    #[cold]
    fn send_refusals_to(&mut self, id: ClientId, out: &mut Outputs) {
        let now = self.tally.now();
        let Some(client) = self.client_mut(id) else { return };
        let is_harmful = client.must_not_retry();
        while let Some(slot) = client.slots.front_mut().filter(|slot| slot.begun < now)
            && let State::Refused(error) = &slot.state
        {
            assert!(!slot.mute, "an error that nobody reads does not wait");
            let buffer = out.replies.buffer(id.0);
            buffer.extend_from_slice(if is_harmful { NO_RETRY } else { b"-" });
            buffer.extend_from_slice(&error[1..]);
            slot.state = State::Ready(0, 0);
            client.pipeline.extend(now);
            client.drain(&mut out.replies);
        }
        self.after_reply(id, &mut out.closes);
    }

    /// The outcome of a command is lost, or that of a part of it.
    pub(crate) fn lose(&mut self, ticket: Ticket, out: &mut Outputs) {
        if ticket.client == ENGINE {
            self.caught.push((ticket, Vec::new()));
            self.urgent = true;
        } else if self.is_open(ticket) {
            let event = Event::ReplyLost { client: ticket.client };
            if out.events.last() != Some(&event) {
                out.events.push(event);
            }
            self.reply(ticket, &mut out.replies, &mut out.closes, |it| it.extend_from_slice(LOST));
        }
    }

    /// The reply that waits behind a ticket of [`Self::step_back`] will never be confirmed. The
    /// reply to that ticket takes its place.
    pub(crate) fn discard_next(&mut self, ticket: Ticket) {
        let Some(client) = self.client_mut(ticket.client) else { return };
        if client.generation != ticket.generation {
            return;
        }
        let at = (ticket.sequence - client.first) as usize;
        // The rest of such a reply to EXEC has slots of its own.
        let parts = 1 + client.slots.range(at + 2..).take_while(|it| it.continues).count();
        client.slots[at].mute = client.slots[at + 1].mute;
        client.slots.range_mut(at + 1..=at + parts).for_each(Slot::discard_reply);
    }
}
