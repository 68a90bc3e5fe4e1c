//! Runs a write on the records, if the node has memory for it and for its reply.

use super::EventualReplica;
use crate::command::{self, Grant};
use crate::context::read_queue::lacks_room;
use crate::context::{Context, Request};
use crate::crdt::Writing;
use crate::eventual::steps_of;
use crate::resp::Bounded;
use crate::ring::Ack;

impl EventualReplica {
    /// Whether a write waits, because its reply may be large and has no room. No log has fixed its
    /// place, so only its own client waits with it.
    #[inline]
    pub(super) fn awaits_room(&self, request: &Request<'_>, context: &Context<'_>) -> bool {
        let Request { origin, spec, keyspace, ref args, .. } = *request;
        let room = &context.sessions.room;
        spec.may_return_values(args)
            && room.is_limited()
            && command::largest_reply(spec, keyspace, args, self.crdt.view()) > room.small()
            && lacks_room(origin, self.reply_bytes(), context)
    }

    pub(super) fn write(&mut self, request: &Request<'_>, level: Ack, context: &mut Context<'_>) {
        let Request { origin, spec, keyspace, proto, ref args, .. } = *request;
        // It may have waited behind others since its node admitted it.
        if context.peers.rooms.is_overfull() && command::needs_memory(spec, args) {
            return context.answer(self.id, origin, proto, |reply| reply.error(command::OOM));
        }
        let before = spec.builds().then(|| self.crdt.live_memory());
        let (now, keyspaces) =
            (context.now.wall, context.ring.eventual_keyspaces().with(keyspace).0);
        let steps = steps_of(context.config);
        let writing = Writing { now, keyspaces, visited: &self.visited, steps };
        let room = context.peers.rooms.storable.and_then(|free| usize::try_from(free).ok());
        let room = room.map_or(Grant::ADMITTED, Grant::of_node);
        let most = context.config.limits.result_bytes;
        let reply = &mut Bounded::new(self.waiters.answers(), proto, most);
        self.crdt.write_within(&request.command(), writing, room, reply);
        if let Some(before) = before {
            context.peers.rooms.note_stored(self.crdt.live_memory().saturating_sub(before));
        }
        self.eviction.note(request, &self.crdt, context);
        context.sessions.room.take(self.waiters.add(origin, level));
    }
}
