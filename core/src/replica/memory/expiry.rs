//! Decides how many expired keys a leader removes with one entry.
//!
//! An operation removes [`Limits::expire_batch`](crate::config::Limits::expire_batch) keys, which
//! fits into a turn. Writes wait behind all operations of an entry, so a large backlog must not go
//! at once. But the next entry waits for a commit, so a fixed number would fall behind the clients.
//!
//! **Invariant: however long a commit takes, expiry may remove a key for each command of the same
//! time, and a batch in each millisecond beyond that.**

use crate::config::planted;
use crate::context::Context;
use crate::ids::Index;
use crate::replica::base::Base;
use crate::replica::transactions::participant::Participant;
use crate::room::Occupancy;
use crate::store::Store;
use crate::time::WallTime;

/// The most operations in one entry.
pub(in crate::replica) const MOST_OPERATIONS: usize = 256;

/// The background expiry of a leader.
#[derive(Debug, Default)]
pub(in crate::replica) struct Expiry {
    /// The last entry that has it.
    pub(in crate::replica) index: Index,
    /// The progress of the leader when it made that entry.
    last: Progress,
}

/// How far a leader has come.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::replica) struct Progress {
    /// The time of its log.
    pub(in crate::replica) clock: WallTime,
    /// The commands that it has taken.
    pub(in crate::replica) commands: u64,
}

impl Expiry {
    /// The number of operations in the next entry: at least one.
    pub(in crate::replica) fn operations(
        &mut self,
        now: Progress,
        store: &Store,
        context: &Context<'_>,
    ) -> usize {
        let last = core::mem::replace(&mut self.last, now);
        let batch = u64::from(context.config.limits.expire_batch.max(1));
        let elapsed = now.clock.0.saturating_sub(last.clock.0).max(1);
        // Time in which no key was due earns nothing.
        let late = store.next_deadline().map_or(0, |at| now.clock.0.saturating_sub(at.0));
        let busy = late.min(elapsed);
        let commands = now.commands.saturating_sub(last.commands).saturating_mul(busy) / elapsed;
        let earned = busy.saturating_add(commands.div_ceil(batch));
        // Without memory, writes would wait anyway, or be refused.
        let rooms = &context.peers.rooms;
        let is_urgent = rooms.of(context.config.node).is_some_and(Occupancy::lacks_headroom);
        let most = if is_urgent { u64::MAX } else { earned }.min(MOST_OPERATIONS as u64);
        store.overdue(now.clock, (most * batch) as usize).div_ceil(batch as usize).max(1)
    }
}

/// When the next key is to be removed. Until the switch, only the old partitions remove expired
/// keys. So subscribers hear of each key once. Nothing is removed while keys are locked.
pub(in crate::replica) fn next_expiry(
    base: &Base,
    participant: &Participant,
    context: &Context<'_>,
) -> Option<WallTime> {
    let serves = context.partitioning.has(base.id);
    base.store
        .next_deadline()
        .filter(|_| participant.locks().is_none())
        .filter(|_| serves || planted!(NewPartitionExpires, context.config.bug))
}
