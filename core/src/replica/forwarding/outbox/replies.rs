//! Hands the replies to forwarded commands to their clients.

use alloc::vec::Vec;

use crate::context::{Context, Origin};
use crate::message::{Answer, Fate};
use crate::replica::forwarding::outbox::Outbox;

/// Commands that may always be on their way, whatever the expected size of their answers.
const LEAST_FLYING: usize = 16;

impl Outbox {
    /// Takes a long answer, without a copy.
    pub(crate) fn on_long_answer(
        &mut self,
        answer: &Answer<'_>,
        bytes: Vec<u8>,
        context: &mut Context<'_>,
    ) {
        // As in `on_answer`, the ids of another life mean other commands.
        if answer.life == context.life
            && !self.keeps(answer, &bytes, context)
            && let Some(origin) = self.receiver_of(answer, bytes.len(), context)
        {
            context.answer_long(origin, bytes);
        }
    }

    /// Keeps the reply to a read until the earlier reads of its client have theirs, if it has room.
    #[inline]
    pub(super) fn keeps(
        &mut self,
        answer: &Answer<'_>,
        bytes: &[u8],
        context: &mut Context<'_>,
    ) -> bool {
        let room = &mut context.sessions.room;
        let most = context.config.limits.forwarded_bytes;
        let keeps = answer.id > self.queue.first()
            && self.early.is_early(answer.id, &self.queue)
            && self.early.bytes() + bytes.len() <= most.min(room.portion());
        if keeps {
            room.take(bytes.len());
            self.early.keep(answer, bytes);
        }
        keeps
    }

    /// Delivers the replies that have to wait no longer.
    pub(super) fn release_early(&mut self, context: &mut Context<'_>) {
        let mut from = 0;
        while let Some(id) = self.early.next(from) {
            if !self.early.is_early(id, &self.queue) {
                self.deliver_early(id, context);
            }
            from = id + 1;
        }
    }

    /// Returns whether a command had an early reply.
    pub(super) fn deliver_early(&mut self, id: u64, context: &mut Context<'_>) -> bool {
        self.early.take(id).map(|(answer, bytes)| self.deliver(&answer, &bytes, context)).is_some()
    }

    #[inline]
    pub(super) fn deliver(&mut self, answer: &Answer<'_>, bytes: &[u8], context: &mut Context<'_>) {
        let Some(origin) = self.receiver_of(answer, bytes.len(), context) else { return };
        if answer.fate == Fate::Early {
            context.answer_early(answer.partition, origin, answer.entry());
        } else {
            context.answer_bytes(answer.partition, origin, bytes);
        }
    }

    /// Finishes the command of an answer. `None` if the answer does not count.
    #[inline]
    fn receiver_of(
        &mut self,
        answer: &Answer<'_>,
        length: usize,
        context: &mut Context<'_>,
    ) -> Option<Origin> {
        if !self.queue.admits(answer.partition, answer.id, answer.attempt, context) {
            return None;
        }
        self.queue.note_answer(answer.id, answer.attempt);
        let origin = self.complete(answer.id, length, context)?;
        if answer.fate == Fate::Done {
            context.count_lookups(origin, answer.lookups());
        }
        Some(origin)
    }

    /// A command has an answer of `length` bytes. Returns its origin unless it was done before.
    pub(super) fn complete(
        &mut self,
        id: u64,
        length: usize,
        context: &mut Context<'_>,
    ) -> Option<Origin> {
        let oldest = self.queue.first();
        let length = self.queue.weight(id, length, context);
        let is_costly = self.queue.item(id).is_some_and(|item| item.spec.rereads);
        let origin = self.queue.finish(id)?;
        self.alone = false;
        if is_costly {
            self.window.widen(&self.queue);
        }
        if self.queue.first() != oldest {
            self.heard(context);
            self.stay_patient(context);
        }
        // After a long answer, a few commands may still be on their way at a time. Otherwise all
        // would wait behind the next long one.
        self.answer_budget.note(length.min(context.config.limits.forwarded_bytes / LEAST_FLYING));
        if self.queue.flying() == 0 {
            // The leader has finished all work for this node.
            self.pause_until = None;
        }
        Some(origin)
    }

    /// The origin of a command of the present attempt that has no answer yet.
    pub(crate) fn origin(&self, attempt: u64, id: u64) -> Option<Origin> {
        self.queue.origin(id).filter(|_| attempt == self.attempt)
    }

    /// The origin of a write that has no answer yet.
    pub(crate) fn origin_of_write(&mut self, number: u64) -> Option<Origin> {
        self.queue.find(number).and_then(|id| self.queue.origin(id))
    }

    /// A write of this node was applied here, whichever leader took it. Returns its origin, unless
    /// that has the answer already.
    pub(crate) fn finish_write(
        &mut self,
        number: u64,
        length: usize,
        context: &mut Context<'_>,
    ) -> Option<Origin> {
        let id = self.queue.find(number)?;
        self.complete(id, length, context)
    }
}
