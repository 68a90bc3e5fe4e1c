//! Puts the replies of one client into the order of its commands.

use alloc::vec::Vec;

use crate::message::Ticket;
use crate::outputs::Buffers;
use crate::session::tally::Tally;
use crate::session::{Client, ClientShare, Kind, Sessions, Slot, State, UNKNOWN};

/// The capacity that an empty buffer may keep.
const KEEP_BYTES: usize = 4 << 10;

impl Sessions {
    /// Ends a turn: frees a large reply whose client has left, or wants none.
    #[inline]
    pub(crate) fn free_lost_reply(&mut self) {
        if self.lost.capacity() > KEEP_BYTES {
            self.lost = Vec::new();
        }
    }

    /// The short way of [`Sessions::reply`], for a reply that is no error and leaves at once.
    /// For any other one, it does nothing and returns false.
    #[inline(always)]
    pub(crate) fn reply_at_once(
        &mut self,
        ticket: Ticket,
        reply: &[u8],
        buffers: &mut Buffers,
    ) -> bool {
        let Some(Some(client)) = self.clients.get_mut(ticket.client.0 as usize) else {
            return false;
        };
        let Some(slot) = client.slots.front() else { return false };
        let is_oldest = client.generation == ticket.generation && client.first == ticket.sequence;
        // Only the report of a script ends with another byte.
        let is_ordinary = !reply.starts_with(b"-") && reply.ends_with(b"\n");
        if !is_oldest || !slot.is_plain() || client.has_more_to_send() || !is_ordinary {
            return false;
        }
        client.reads -= usize::from(slot.kind == Kind::Read);
        self.headroom.take(reply.len());
        client.reply_budget.note(reply.len());
        client.pipeline.note(slot, reply, self.tally.now());
        client.sent.has_slow |= self.tally.note(client.number, slot, reply);
        client.slots.pop_front();
        client.first += 1;
        buffers.buffer(client.number).extend_from_slice(reply);
        true
    }
}

impl Client {
    /// The number of its newest command, as in a ticket. It must have sent one.
    pub(crate) fn last_command(&self) -> u64 {
        self.first + self.slots.len() as u64 - 1
    }

    /// Whether the reply to the command with this number has left.
    pub(crate) fn has_replied(&self, command: u64) -> bool {
        command < self.first
    }

    /// Whether the client has got only a part of a reply.
    pub(super) fn is_within_reply(&self) -> bool {
        self.slots.front().is_some_and(|slot| slot.continues)
    }

    /// Whether the next reply may release other answers or messages, or close the connection.
    #[inline(always)]
    fn has_more_to_send(&self) -> bool {
        self.stashed > 0 || !self.messages.is_empty() || self.awaits_replies() || self.closing
    }

    /// Answers slot `at`: into the buffer if it is the oldest, else into the stash.
    pub(super) fn put(
        &mut self,
        at: usize,
        buffers: &mut Buffers,
        lost: &mut Vec<u8>,
        (tally, headroom): (&mut Tally, &mut ClientShare),
        write: impl FnOnce(&mut Vec<u8>),
    ) {
        let number = self.number;
        let Slot { mute, command, kind, continues, .. } = self.slots[at];
        self.reads -= usize::from(kind == Kind::Read);
        let out = match (mute, at) {
            (true, _) => lost,
            (false, 0) => buffers.buffer(number),
            (false, _) => &mut self.stash,
        };
        let start = out.len();
        let slot = &mut self.slots[at];
        write(out);
        if continues && command.is_some() {
            self.joined.admit(kind, out, start);
        }
        let reply = &out[start..];
        headroom.take(reply.len());
        self.reply_budget.note(reply.len());
        self.sent.has_slow |= tally.note(number, slot, reply);
        self.has_lost_script |= reply.starts_with(UNKNOWN) && slot.may_publish_later();
        let is_retried = self.pipeline.note(slot, reply, tally.now());
        slot.state = if mute {
            State::Ready(0, 0)
        } else if is_retried {
            let error = out.split_off(start);
            if at == 0 && start == 0 {
                buffers.drop_buffer(number);
            }
            State::Refused(error)
        } else if at > 0 {
            State::Ready(start, out.len())
        } else if self.stashed == 0 && self.messages.is_empty() {
            // Most often no other reply waits.
            self.slots.pop_front();
            self.first += 1;
            return;
        } else {
            State::Ready(0, 0)
        };
        self.stashed += 1;
        self.drain(buffers);
    }

    /// Answers slot `at` with many bytes.
    pub(super) fn put_long(
        &mut self,
        at: usize,
        reply: Vec<u8>,
        buffers: &mut Buffers,
        tally: &mut Tally,
    ) {
        let kind = self.slots[at].kind;
        self.reply_budget.note(reply.len());
        self.sent.has_slow |= tally.note(self.number, &self.slots[at], &reply);
        let is_retried = self.pipeline.note(&self.slots[at], &reply, tally.now());
        self.long_bytes += if is_retried { 0 } else { reply.len() };
        self.slots[at].state = if is_retried { State::Refused(reply) } else { State::Long(reply) };
        self.reads -= usize::from(kind == Kind::Read);
        self.stashed += 1;
        self.drain(buffers);
    }

    /// Moves answers into the buffer of the client, up to the first one that is missing.
    pub(super) fn drain(&mut self, buffers: &mut Buffers) {
        let number = self.number;
        while let Some(slot) = self.slots.front_mut() {
            match &mut slot.state {
                State::Ready(start, end) => {
                    if start < end {
                        buffers.buffer(number).extend_from_slice(&self.stash[*start..*end]);
                    }
                }
                State::Long(reply) if buffers.len(number) == 0 => {
                    self.long_bytes -= reply.len();
                    core::mem::swap(buffers.buffer(number), reply);
                }
                _ => break,
            }
            self.slots.pop_front();
            self.stashed -= 1;
            self.first += 1;
            if !self.messages.is_empty() && self.takes_messages() {
                self.messages.release(number, buffers);
            }
        }
        if self.stashed == 0 {
            // Some long replies may have been discarded.
            self.long_bytes = 0;
            self.stash.clear();
            self.stash.shrink_to(KEEP_BYTES);
        }
    }
}
