//! Limits the open reads of a client, because their replies may be large.
//!
//! A pipeline takes a round trip to the leader for each full window. So the window is wider for
//! reads whose values are small in the replica here. That is only a forecast: a value may have
//! grown at the leader, which then holds a large reply back until this node has room. It holds
//! no small reply back, so the share of clients must have room for a whole window of those.

use crate::command::reply_bound;
use crate::context::{Context, Shortage};
use crate::engine::clients::admit::Offered;
use crate::engine::partitions::Partitions;
use crate::ids::Key;
use crate::session::Client;

/// The wide window has this many times the reads. Their forecasts are that much smaller than the
/// replies which a leader never holds back.
const WIDENING: usize = 8;

/// Whether the open reads of a client leave room for its next command.
#[inline(always)]
pub(in crate::engine::clients) fn admits(
    client: &Client,
    command: &Offered<'_>,
    partitions: &Partitions,
    context: &Context<'_>,
) -> bool {
    let is_short = context.shortages.has(Shortage::Replies);
    let window = if is_short { 1 } else { context.config.limits.client_reads };
    let headroom = &context.sessions.headroom;
    client.reads < window
        || (client.reads / WIDENING < window
            && context.paces_replies()
            && client.reads < headroom.left() / headroom.small()
            // The replica here does not show what open writes will store.
            && client.awaits_only_reads()
            && forecast(command, partitions, context)
                .is_some_and(|bytes| bytes <= headroom.small() / WIDENING))
}

/// The most bytes of the reply to a read, if a replica here is close enough to its leader to tell.
#[cold]
fn forecast(
    command: &Offered<'_>,
    partitions: &Partitions,
    context: &Context<'_>,
) -> Option<usize> {
    let replica = partitions.replica(command.home?)?;
    if replica.base.is_corrupt() || !replica.lag.is_close(context.now.mono) {
        return None;
    }
    let key = Key { keyspace: command.keyspace, name: command.args.get(1)? };
    reply_bound(command.spec, key, &replica.base.store)
}
