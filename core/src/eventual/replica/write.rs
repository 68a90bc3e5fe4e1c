//! Runs a write on the records, if the node has memory for it and for its reply, and publishes it.

use alloc::boxed::Box;

use super::EventualReplica;
use crate::command::{self, Grant};
use crate::context::read_queue::lacks_headroom;
use crate::context::{Context, Done, Request};
use crate::crdt::{WriteApart, Writing};
use crate::dots::Dot;
use crate::eventual::log::BatchBytes;
use crate::eventual::steps_of;
use crate::outputs::Work;
use crate::resp::Bounded;
use crate::ring::Ack;

impl EventualReplica {
    /// Whether a write waits, because its reply may be large and has no room. No log has fixed its
    /// place, so only its own client waits with it.
    #[inline]
    pub(super) fn awaits_headroom(&self, request: &Request<'_>, context: &Context<'_>) -> bool {
        let Request { origin, spec, keyspace, ref args, .. } = *request;
        let headroom = &context.sessions.headroom;
        spec.may_return_values(args)
            && headroom.is_limited()
            && command::largest_reply(spec, keyspace, args, self.crdt.view()) > headroom.small()
            && lacks_headroom(origin, self.reply_bytes(), context)
    }

    pub(super) fn write(&mut self, request: &Request<'_>, level: Ack, context: &mut Context<'_>) {
        let Request { origin, spec, keyspace, proto, ref args, .. } = *request;
        // It may have waited behind others since its node admitted it.
        if context.peers.headrooms.is_overfull() && command::needs_memory(spec, args) {
            return context.reply_to(self.id, origin, proto, |reply| reply.error(command::OOM));
        }
        self.collect_reply(context);
        let before = spec.builds().then(|| self.crdt.live_memory());
        let now = context.now.wall;
        let keyspaces = context.ring.eventual_keyspaces().with(keyspace).0;
        let steps = steps_of(context.config);
        let writing = Writing { now, keyspaces, visited: &self.visited, steps };
        let headroom = context.peers.headrooms.storable.and_then(|free| usize::try_from(free).ok());
        let headroom = headroom.map_or(Grant::ADMITTED, Grant::of_node);
        let max = context.config.limits.result_bytes;
        let reply = &mut Bounded::new(self.waiters.replies(), proto, max);
        self.crdt.write_within(&request.command(), writing, headroom, reply);
        self.note_growth(before, context);
        self.eviction.note(request, &self.crdt, context);
        context.sessions.headroom.take(self.waiters.add(origin, level));
    }

    /// Takes a large change further, here or on another thread.
    pub(super) fn work(&mut self, context: &mut Context<'_>) {
        let before = self.crdt.is_writing().then(|| self.crdt.live_memory());
        self.crdt.work(context.config.limits.write_steps);
        self.note_growth(before, context);
        let (partition, Some(mut write)) = (self.id, self.crdt.take_work()) else { return };
        context.counts.long += 1;
        context.out.work.push(Work::sharing(move |held| {
            if let Some(held) = held {
                held.push(Box::new(write.shared_keys()));
            }
            write.run();
            Done::EventualWrite { partition, write }
        }));
    }

    /// Another thread has run a command of a write.
    pub(crate) fn on_write_done(&mut self, write: WriteApart, context: &mut Context<'_>) {
        let before = self.crdt.live_memory();
        self.crdt.rejoin(write);
        self.note_growth(Some(before), context);
    }

    #[inline]
    fn note_growth(&self, before: Option<usize>, context: &mut Context<'_>) {
        if let Some(before) = before {
            context.peers.headrooms.note_stored(self.crdt.live_memory().saturating_sub(before));
        }
    }

    /// Publishes the writes since the last call.
    pub(super) fn close_batch(&mut self, context: &mut Context<'_>) {
        self.collect_reply(context);
        let Self { id, crdt, log, peers, eviction, .. } = self;
        crdt.give_batch(context.config.limits.chunk_bytes, &mut |batch| {
            let batch = BatchBytes::new(batch, context);
            log.append_own(&batch, context);
            // Without its access, a new key would be the coldest one at the peers.
            eviction.tell(*id, peers, context);
            peers.send_batch(*id, &batch, context);
        });
        if self.waiters.has_open() && !self.crdt.is_writing() {
            let last = Dot { actor: self.crdt.actor(), sequence: self.sequence() };
            self.waiters.close(self.log.last(), last);
        }
    }

    /// Gives the last write what it has replied since its pause.
    #[inline]
    fn collect_reply(&mut self, context: &mut Context<'_>) {
        let rest = self.crdt.take_late_reply();
        if !rest.is_empty() {
            self.waiters.extend_last(&rest);
            context.sessions.headroom.take(rest.len());
        }
    }
}
