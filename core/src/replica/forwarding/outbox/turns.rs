//! Keeps [costly writes](crate::replica::write::backlog) in the outbox until the leader has room.
//!
//! Only there can other clients pass them. Once they are sent, a failover leaves them in doubt, and
//! they keep their place. A refusal also makes them travel again.

use super::Outbox;
use crate::context::Context;
use crate::replica::forwarding::queue::Queue;
use crate::time::Span;

/// The costly writes that may leave before the first has its reply.
const FIRST_WINDOW: usize = 16;
/// Each of their replies lets this many more leave.
const GROWTH: usize = 8;
/// Clients take turns once a costly write has waited this long to be sent.
const SLOW: Span = Span::millis(64);

/// The slow start of costly writes.
#[derive(Debug)]
pub(super) struct Window {
    /// The costly writes that may still leave.
    credit: usize,
    /// The replies to costly writes since the queue had none.
    streak: usize,
}

impl Default for Window {
    fn default() -> Self {
        Self { credit: FIRST_WINDOW, streak: 0 }
    }
}

impl Window {
    /// Whether the next command has to wait for a reply. It does so only if one is due.
    #[inline]
    pub(super) fn holds(&self, queue: &Queue) -> bool {
        self.credit == 0 && queue.unpaced() > 0 && is_costly_next(queue)
    }

    /// A costly write leaves.
    pub(super) fn spend(&mut self) {
        self.credit = self.credit.saturating_sub(1);
    }

    /// A costly write has its reply. After the last one, the window is twice their number.
    pub(super) fn widen(&mut self, queue: &Queue) {
        self.streak += 1;
        self.credit = if queue.costly() > 0 {
            self.credit.saturating_add(GROWTH)
        } else {
            FIRST_WINDOW.max(2 * core::mem::take(&mut self.streak))
        };
    }

    /// The leader has refused a costly write.
    fn narrow(&mut self, queue: &Queue) {
        self.credit = FIRST_WINDOW.min(queue.unpaced() + 2);
        self.streak = 0;
    }
}

impl Outbox {
    /// The leader is busy. Returns whether other commands come first now.
    pub(super) fn reorder(&mut self, context: &Context<'_>) -> bool {
        let lacks_headroom = is_costly_next(&self.queue) && self.queue.has_numbered_write();
        if lacks_headroom {
            self.window.narrow(&self.queue);
        }
        let has_turns = lacks_headroom && self.await_backlog(context);
        self.queue.advance_woken() || has_turns
    }

    /// Lets other clients pass a costly write that has waited long, even without a refusal.
    #[inline]
    pub(super) fn pass_slow_write(&mut self, context: &Context<'_>) {
        let Some((next, deadline)) = self.queue.peek() else { return };
        let now = context.now.mono;
        if next.spec.rereads
            && deadline.plus(SLOW) <= now.plus(context.config.timing.request_timeout)
        {
            self.queue.give_turns(now);
        }
    }

    /// The next write waits for the backlog of a working leader. Returns whether other commands
    /// come first now.
    pub(super) fn await_backlog(&mut self, context: &Context<'_>) -> bool {
        self.patient_until = context.now.mono.plus(context.config.timing.request_timeout);
        self.queue.give_turns(context.now.mono)
    }
}

fn is_costly_next(queue: &Queue) -> bool {
    queue.peek().is_some_and(|(next, _)| next.spec.rereads)
}
