//! The outbox while its leader has no room for [costly writes](crate::replica::write::backlog).

use super::Outbox;
use crate::context::Context;
use crate::replica::forwarding::queue::Queue;

/// Each reply widens a [`Window`] by this many commands.
const WIDENING: usize = 7;

/// After a refusal, a costly write leaves only while few commands are on their way. Otherwise a
/// whole pipeline would travel for each write that is taken. A failover would also leave all of it
/// in doubt, and no other client could pass it.
#[derive(Debug, Default)]
pub(super) struct Window(Option<usize>);

impl Window {
    /// Whether the next command has to wait for a reply.
    #[inline]
    pub(super) fn holds(&self, queue: &Queue) -> bool {
        self.0.is_some_and(|most| queue.unpaced() >= most && is_costly_next(queue))
    }

    /// A command has its reply.
    #[inline]
    pub(super) fn widen(&mut self, queue: &Queue) {
        if let Some(most) = self.0 {
            self.0 = (queue.costly() > 0).then(|| most.saturating_add(WIDENING));
        }
    }
}

impl Outbox {
    /// The leader is busy. Returns whether other commands come first now.
    pub(super) fn reorder(&mut self, context: &Context<'_>) -> bool {
        let lacks_room = is_costly_next(&self.queue) && self.queue.has_numbered_write();
        if lacks_room {
            self.window = Window(Some(2 * self.queue.flying() + 2));
        }
        let has_turns = lacks_room && self.await_backlog(context);
        self.queue.advance_woken() || has_turns
    }

    /// The next write waits for the backlog of a working leader. Returns whether other commands
    /// come first now.
    pub(super) fn await_backlog(&mut self, context: &Context<'_>) -> bool {
        self.patient_until = context.now.mono.plus(context.config.timing.patience);
        self.queue.give_turns(context.now.mono)
    }
}

fn is_costly_next(queue: &Queue) -> bool {
    queue.peek().is_some_and(|(next, _)| next.spec.rereads)
}
