//! Hands the replies to forwarded commands to their clients.

use alloc::vec::Vec;

use crate::context::{Context, Origin};
use crate::message::{Fate, ForwardReply};
use crate::replica::forwarding::outbox::Outbox;

/// Commands that may always be on their way, whatever the expected size of their replies.
const MIN_FLYING: usize = 16;

impl Outbox {
    /// Takes a long reply, without a copy.
    pub(crate) fn on_long_reply(
        &mut self,
        reply: &ForwardReply<'_>,
        bytes: Vec<u8>,
        context: &mut Context<'_>,
    ) {
        // As in `on_reply`, the ids of another boot mean other commands.
        if reply.boot == context.boot
            && !self.keeps(reply, &bytes, context)
            && let Some(origin) = self.receiver_of(reply, bytes.len(), context)
        {
            context.reply_to_long(origin, bytes);
        }
    }

    /// Keeps the reply to a read until the earlier reads of its client have theirs, if it has room.
    #[inline]
    pub(super) fn keeps(
        &mut self,
        reply: &ForwardReply<'_>,
        bytes: &[u8],
        context: &mut Context<'_>,
    ) -> bool {
        let headroom = &mut context.sessions.headroom;
        let max = context.config.limits.forwarded_bytes;
        let keeps = reply.id > self.queue.first()
            && self.early.is_early(reply.id, &self.queue)
            && self.early.bytes() + bytes.len() <= max.min(headroom.portion());
        if keeps {
            headroom.take(bytes.len());
            self.early.keep(reply, bytes);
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
        self.early.take(id).map(|(reply, bytes)| self.deliver(&reply, &bytes, context)).is_some()
    }

    #[inline]
    pub(super) fn deliver(
        &mut self,
        reply: &ForwardReply<'_>,
        bytes: &[u8],
        context: &mut Context<'_>,
    ) {
        let Some(origin) = self.receiver_of(reply, bytes.len(), context) else { return };
        if reply.fate == Fate::Early {
            context.reply_early(reply.partition, origin, reply.entry());
        } else {
            context.reply_bytes_to(reply.partition, origin, bytes);
        }
    }

    /// Finishes the command of a reply. `None` if the reply does not count.
    #[inline]
    fn receiver_of(
        &mut self,
        reply: &ForwardReply<'_>,
        length: usize,
        context: &mut Context<'_>,
    ) -> Option<Origin> {
        if !self.queue.admits(reply.partition, reply.id, reply.attempt, context) {
            return None;
        }
        self.queue.note_reply(reply.id, reply.attempt);
        let origin = self.complete(reply.id, length, context)?;
        if reply.fate == Fate::Done {
            context.count_lookups(origin, reply.lookups());
        }
        Some(origin)
    }

    /// A command has a reply of `length` bytes. Returns its origin unless it was done before.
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
            self.extend_timeouts(context);
        }
        // After a long reply, a few commands may still be on their way at a time. Otherwise all
        // would wait behind the next long one.
        self.reply_budget.note(length.min(context.config.limits.forwarded_bytes / MIN_FLYING));
        if self.queue.flying() == 0 {
            // The leader has finished all work for this node.
            self.pause_until = None;
        }
        Some(origin)
    }

    /// The origin of a command of the present attempt that has no reply yet.
    pub(crate) fn origin(&self, attempt: u64, id: u64) -> Option<Origin> {
        self.queue.origin(id).filter(|_| attempt == self.attempt)
    }

    /// The origin of a write that has no reply yet.
    pub(crate) fn origin_of_write(&mut self, number: u64) -> Option<Origin> {
        self.queue.find(number).and_then(|id| self.queue.origin(id))
    }

    /// A write of this node was applied here, whichever leader took it. Returns its origin, unless
    /// that has the reply already.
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
