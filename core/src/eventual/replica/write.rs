//! Runs a write on the records, if the node has memory for it.

use super::{EventualReplica, steps_of};
use crate::command;
use crate::context::{Context, Request};
use crate::crdt::Writing;
use crate::resp::Reply;
use crate::ring::Ack;

impl EventualReplica {
    pub(super) fn write(&mut self, request: &Request<'_>, level: Ack, context: &mut Context<'_>) {
        let Request { origin, spec, keyspace, proto, ref args, .. } = *request;
        // It may have waited behind others since its node admitted it.
        if context.peers.rooms.is_overfull() && command::needs_memory(spec, args) {
            return context.answer(self.id, origin, proto, |reply| reply.error(command::OOM));
        }
        let before = command::builds(spec).then(|| self.crdt.live_memory());
        let (now, keyspaces) =
            (context.now.wall, context.ring.eventual_keyspaces().with(keyspace).0);
        let steps = steps_of(context.config);
        let writing = Writing { now, keyspaces, visited: &self.visited, steps };
        self.crdt.write(
            spec,
            keyspace,
            args,
            writing,
            &mut Reply::new(self.waiters.answers(), proto)
                .within(context.config.limits.result_bytes),
        );
        if let Some(before) = before {
            context.peers.rooms.note_stored(self.crdt.live_memory().saturating_sub(before));
        }
        self.eviction.note(request, &self.crdt, context);
        context.sessions.room.take(self.waiters.add(origin, level));
    }
}
