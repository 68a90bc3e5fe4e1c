//! Lets nodes take turns at a leader whose log has too little room for all their writes.
//!
//! The leader's own clients ask in every turn, and other nodes only after a pause. Without turns,
//! the former would take all room as soon as there is any.

use alloc::vec::Vec;
use core::cell::RefCell;

use crate::context::Context;
use crate::ids::NodeId;
use crate::time::{Instant, Span};

/// The nodes whose last write was refused, the longest wait first.
#[derive(Debug, Default)]
pub(in crate::replica) struct WriteOrder(RefCell<Vec<Refused>>);

#[derive(Debug)]
struct Refused {
    node: NodeId,
    /// From then on, the others wait for it if it is the first.
    due: Instant,
    /// It loses its place unless it asks again before then.
    until: Instant,
}

impl WriteOrder {
    /// Whether a write from a node may join the log now.
    #[inline]
    pub(in crate::replica) fn admits(
        &self,
        node: NodeId,
        has_headroom: bool,
        context: &Context<'_>,
    ) -> bool {
        let is_uncontested = has_headroom && self.0.borrow().is_empty();
        is_uncontested || self.has_turn(node, has_headroom, context)
    }

    /// Decides on a write while room is short or nodes wait. A refused node keeps its place.
    #[cold]
    fn has_turn(&self, node: NodeId, has_headroom: bool, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let timing = &context.config.timing;
        let due = now.plus(timing.resend_every);
        // The first node may have given up. The writes behind it must not time out meanwhile.
        let until = now.plus(Span((2 * timing.resend_every.0).min(timing.request_timeout.0 / 2)));
        let mut line = self.0.borrow_mut();
        line.retain(|it| now < it.until);
        if !has_headroom {
            // A node with a large write asks again only once there is room.
            line.iter_mut().for_each(|it| it.until = until);
        }
        let owed = line.first().filter(|it| it.due <= now).map(|it| it.node);
        let has_turn = has_headroom && owed.is_none_or(|owed| owed == node);
        if has_turn {
            line.retain(|it| it.node != node);
            // Its turn is for more than one write.
            line.iter_mut().filter(|_| owed.is_some()).for_each(|it| it.due = due);
        } else if let Some(own) = line.iter_mut().find(|it| it.node == node) {
            own.until = until;
        } else if context.sessions.headroom.is_limited() {
            line.push(Refused { node, due, until });
        }
        has_turn
    }
}
