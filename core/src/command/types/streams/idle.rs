//! The option CLAIM of XREADGROUP: a consumer first takes the idle pending entries of its group.
//!
//! Pending entries have no index by time, so each search visits all of a group.

use alloc::vec::Vec;

use crate::command::types::numbers::parse_integer;
use crate::command::types::streams::{idle, put_id_and_fields};
use crate::resp::Reply;
use crate::store::{ConsumerGroup, Pending, Stream, StreamEntry, StreamId};
use crate::time::WallTime;

/// Pending entries whose times are compared in about the time of one step.
pub(super) const COMPARED_IN_A_STEP: usize = 8;

/// The past of a delivered entry. A new one has zeros.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct History {
    pub(super) idle_ms: u64,
    pub(super) deliveries: u64,
}

impl History {
    /// Replies with an entry and its past.
    pub(super) fn put(self, entry: &StreamEntry<'_>, reply: &mut Reply<'_>) {
        reply.array(4);
        put_id_and_fields(entry, reply);
        reply.count(self.idle_ms);
        reply.integer(self.deliveries.cast_signed());
    }
}

/// Reads the milliseconds behind CLAIM.
pub(super) fn min_idle(text: &[u8]) -> Result<u64, &'static str> {
    let millis =
        parse_integer(text).ok_or("ERR min-idle-time is not an integer or out of range")?;
    millis.try_into().map_err(|_| "ERR min-idle-time must be a positive integer")
}

/// The pending entries that have been idle for `min_idle` milliseconds, longest first, and then by
/// their ids. Deleted entries are left out, and stay pending.
pub(super) fn claimable(
    stream: Stream<'_>,
    group: ConsumerGroup,
    min_idle: u64,
    now: WallTime,
) -> impl Iterator<Item = (StreamEntry<'_>, History)> {
    let mut due: Vec<_> =
        all_pending(stream, group).filter(|it| idle_ms(*it, now) >= min_idle).collect();
    due.sort_by_key(|pending| core::cmp::Reverse(idle_ms(*pending, now)));
    due.into_iter().filter_map(move |pending| {
        let history = History { idle_ms: idle_ms(pending, now), deliveries: pending.deliveries };
        Some((stream.entry(pending.id)?, history))
    })
}

pub(super) fn all_pending(
    stream: Stream<'_>,
    group: ConsumerGroup,
) -> impl ExactSizeIterator<Item = Pending> {
    stream.pending(group, StreamId::MIN, StreamId::MAX)
}

/// As in Redis, a released entry has been idle since the beginning of time.
fn idle_ms(pending: Pending, now: WallTime) -> u64 {
    if pending.is_released() { now.0 } else { idle(pending.delivered_at, now) }
}

/// The number of pending entries of a group.
pub(crate) fn count_pending(stream: Stream<'_>, group: &[u8]) -> usize {
    stream.group(group).map_or(0, |group| all_pending(stream, group).len())
}

/// The milliseconds for which the first entry that a consumer would claim has been idle.
pub(crate) fn longest_idle(stream: Stream<'_>, group: &[u8], now: WallTime) -> Option<u64> {
    claimable(stream, stream.group(group)?, 0, now).next().map(|(_, history)| history.idle_ms)
}
