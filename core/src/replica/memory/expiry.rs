//! When a key expires, and when it is removed.
//!
//! **Invariant: a key has expired once the stamp of an applied entry has reached its deadline.** No
//! replica decides that by its own clock. So all replicas agree at each index, and no failover
//! brings a key back. [`clock`](crate::replica::clock) says where the stamps come from.
//!
//! * **A write** runs at the stamp of its entry, on every replica. It treats a key as missing if
//!   the deadline is at or before that stamp.
//! * **A read** compares the deadline with two times: the applied stamp ([`Base::applied_at`]) and
//!   the log clock ([`Base::clock`]). If the applied stamp has reached the deadline, the key is
//!   missing. If neither has, the key is alive. In between, the key is *overdue*. The read may not
//!   return it, because its time is over. Nor may the read call it missing, because a later leader
//!   with a slower clock could still find it alive. So the leader appends an entry, and the read
//!   waits until that entry is applied.
//! * **A follower** removes nothing on its own account: it applies the entries of its leader. With
//!   READONLY it reads by the same two times, but leaves the read of an overdue key to the leader.
//! * **The removal** frees the memory of a key that no command finds any more. When its clock
//!   reaches the earliest deadline, the leader proposes operations that remove expired keys: see
//!   [`Replica::expire_if_due`]. Each replica removes the same keys when it applies them.
//!
//! # The pace of the removal
//!
//! An operation removes [`Limits::expire_batch`](crate::config::Limits::expire_batch) keys, which
//! fits into a turn. Writes wait behind all operations of an entry, so a large backlog must not go
//! at once. But the next entry waits for a commit, so a fixed number would fall behind the clients.
//!
//! **Invariant: expiry may remove a key for each command of the same time, and a batch in each
//! millisecond beyond that, up to [`MAX_OPERATIONS`] batches for each commit.** So slow commits
//! lower the pace only once an entry reaches that limit.

use crate::command;
use crate::context::Context;
use crate::headroom::Occupancy;
use crate::ids::Index;
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::transactions::participant::Participant;
use crate::store::Store;
use crate::time::{Instant, Span, WallTime};

/// The most operations in one entry.
pub(in crate::replica) const MAX_OPERATIONS: usize = 256;

/// The longest wait for a deadline. A far deadline would overflow a [`Span`]. Also, the timer is
/// monotonic, and the log clock may gain on it: that clock runs a little faster to stay near the
/// wall clock, and after a restart it follows the wall clock forward until the first new stamp.
const LONGEST_WAIT_MS: u64 = 10_000;

/// The shortest wait during CLIENT PAUSE, which stops the removal and may end at any time.
const PAUSED_WAIT_MS: u64 = 100;

/// The background expiry of a leader.
#[derive(Debug, Default)]
pub(in crate::replica) struct Expiry {
    /// The last entry that was proposed to let keys expire.
    pub(in crate::replica) index: Index,
    /// The progress of the leader when it made that entry.
    last: Progress,
}

/// How far a leader has come.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// Its log clock.
    clock: WallTime,
    /// The commands that it has taken.
    commands: u64,
}

impl Replica {
    /// Proposes to remove keys, if the log clock has reached the earliest deadline.
    pub(in crate::replica) fn expire_if_due(&mut self, context: &mut Context<'_>) {
        let deadline = next_expiry(&self.base, &self.participant, context);
        let is_due = deadline.is_some_and(|deadline| deadline <= self.base.clock(context));
        let is_paused = context.sessions.pause.lasts(context.now.mono);
        if is_due && !is_paused && self.base.accepts() && self.expiry.is_applied(&self.base) {
            self.push_expiry(context);
        }
    }

    /// When this leader needs a turn for [`Self::expire_if_due`].
    #[inline]
    pub(in crate::replica) fn expiry_deadline(&self, context: &Context<'_>) -> Option<Instant> {
        let deadline = next_expiry(&self.base, &self.participant, context)?;
        if !self.expiry.is_applied(&self.base) {
            return None;
        }
        let now = context.now.mono;
        let wait = (deadline.0 + 1).saturating_sub(self.base.clock(context).0);
        let wait = wait.clamp(1, LONGEST_WAIT_MS);
        let wait = if context.sessions.pause.lasts(now) { wait.max(PAUSED_WAIT_MS) } else { wait };
        Some(now.plus(Span::millis(wait)))
    }

    /// Adds operations to this turn's batch that remove expired keys. Returns the index of the
    /// batch, whose stamp lets all overdue keys expire, however few of them it removes.
    pub(crate) fn push_expiry(&mut self, context: &mut Context<'_>) -> Index {
        assert!(self.base.raft.leads(), "only a leader lets keys end");
        let index = self.base.batch_index();
        let has_removal = self.expiry.index == index && !self.base.batch.is_empty();
        // No operation joins a batch that is cut into parts. Its stamp alone lets the time go on.
        if has_removal || self.base.batch.is_cut() {
            self.expiry.index = index;
            return index;
        }
        let progress = Progress { clock: self.base.clock(context), commands: self.commands };
        for _ in 0..self.expiry.operations(progress, &self.base.store, context) {
            self.base.push_operation(|entry| {
                command::encode_expire(context.config.limits.expire_batch, entry);
            });
        }
        self.expiry.index = index;
        index
    }
}

impl Expiry {
    /// Whether the last removal is applied. Until then, the store still shows the deadlines of the
    /// keys that it removes, and they must not cause another one.
    #[inline]
    fn is_applied(&self, base: &Base) -> bool {
        self.index <= base.applied
    }

    /// The number of operations in the next entry: at least one.
    fn operations(&mut self, now: Progress, store: &Store, context: &Context<'_>) -> usize {
        let last = core::mem::replace(&mut self.last, now);
        let batch = u64::from(context.config.limits.expire_batch.max(1));
        let earned = earned_operations(last, now, store.next_deadline(), batch);

        // Without memory, writes would wait anyway, or be refused.
        let headrooms = &context.peers.headrooms;
        let is_urgent = headrooms.of(context.config.node).is_some_and(Occupancy::lacks_headroom);
        let allowed = if is_urgent { u64::MAX } else { earned };
        let allowed = allowed.min(MAX_OPERATIONS as u64);

        let keys = store.overdue(now.clock, (allowed * batch) as usize);
        // A read may wait for this entry, and an empty batch would not be proposed.
        keys.div_ceil(batch as usize).max(1)
    }
}

/// The operations of `batch` keys that a leader has earned between `last` and `now`: one for each
/// millisecond, and a key for each command, since the `earliest` deadline.
fn earned_operations(last: Progress, now: Progress, earliest: Option<WallTime>, batch: u64) -> u64 {
    let elapsed_ms = now.clock.0.saturating_sub(last.clock.0).max(1);
    // Time in which no key was due earns nothing, and neither does its share of the commands.
    let late_ms = earliest.map_or(0, |at| now.clock.0.saturating_sub(at.0));
    let due_ms = late_ms.min(elapsed_ms);
    let commands = now.commands.saturating_sub(last.commands).saturating_mul(due_ms) / elapsed_ms;
    due_ms.saturating_add(commands.div_ceil(batch))
}

/// When the next key is to be removed.
pub(in crate::replica) fn next_expiry(
    base: &Base,
    participant: &Participant,
    context: &Context<'_>,
) -> Option<WallTime> {
    let deadline = base.store.next_deadline()?;
    // A write set of a transaction runs at the time of its locks, and may need keys that have
    // expired since.
    if participant.locks().is_some() {
        return None;
    }
    // Until a resharding switches, only the old partitions remove keys. So subscribers hear of each
    // key once.
    let serves = context.partitioning.has(base.id);
    serves.then_some(deadline)
}
