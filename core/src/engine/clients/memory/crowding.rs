//! Limits the subscriptions and blocked commands that other nodes make a leader keep.
//!
//! Each node limits its own clients, but one leader may keep copies for all nodes. It cannot refuse
//! a copy, because a subscriber would miss messages. So it asks the nodes to close their largest
//! clients, and lowers the bar until the copies fit.
//!
//! **Invariant: the copies exceed half of the clients' share only while the leader asks for that.**

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::context::Context;
use crate::message::{self, Message};
use crate::time::{Instant, Span};

/// The time that nodes get to close clients and report that.
const ASK_EVERY: Span = Span::millis(100);
/// One request closes at most this part of the clients above its bar, since it may take only a few.
const CLOSED_PART: usize = 8;

/// What the leaders of an engine have asked for.
#[derive(Debug, Default)]
pub(super) struct Crowding {
    /// The last bar, while the copies are too large.
    bar: Option<usize>,
    ask_at: Instant,
}

impl Crowding {
    /// The leaders here hold `bytes` for the clients of other nodes. The `share` of the clients is
    /// the usual one, so that a short peak of the heap here closes none elsewhere.
    pub(in crate::engine::clients) fn review(
        &mut self,
        bytes: usize,
        share: usize,
        context: &mut Context<'_>,
    ) {
        let headroom = &context.sessions.headroom;
        let now = context.now.mono;
        if bytes <= share / 2 {
            self.bar = None;
        } else if self.ask_at <= now {
            // Modest clients stay as long as the whole share has room for their copies.
            let min = if bytes <= share { headroom.small() } else { 0 };
            let bar = (self.bar.unwrap_or(share) / 4).max(min);
            self.bar = Some(bar);
            self.ask_at = now.plus(ASK_EVERY);
            for peer in context.peers.peers().iter().filter(|peer| peer.alive) {
                message::send(&mut context.out.sends, peer.node.0, &Message::Crowded(bar as u64));
            }
        }
    }
}

/// Takes the request of a leader, for all engines. Returns the number of clients closed here.
pub(in crate::engine) fn hear(bar: u64, context: &mut Context<'_>) -> u64 {
    for to in (0..context.config.engines).filter(|to| *to != context.config.engine.0) {
        message::send(&mut context.out.handoffs, to.into(), &Message::Crowded(bar));
    }
    close_above(bar, context)
}

/// Closes the largest of the clients that leaders hold more than `bar` bytes for. Returns their
/// number.
pub(in crate::engine) fn close_above(bar: u64, context: &mut Context<'_>) -> u64 {
    let closable = context.sessions.iter().filter(|(_, it)| !it.connection.is_of_node);
    let mut clients: Vec<_> = closable
        .map(|(id, it)| (it.connection.no_evict, Reverse(it.held_at_leaders()), id))
        .filter(|(_, bytes, _)| bytes.0 as u64 > bar)
        .collect();
    clients.sort_unstable();
    clients.truncate(clients.len().div_ceil(CLOSED_PART));
    for (.., id) in &clients {
        context.evict(*id);
    }
    clients.len() as u64
}
