//! What a replica counts towards the memory limit of its node.
//!
//! **Invariant: only keys that the cluster has now, each once, count in full.** All other memory is
//! *overhead*: it comes and goes with restarts, leaders and reshardings, so no key should pay for
//! it while the process has room.

use crate::context::{Context, eviction_choice};
use crate::headroom::{EVICTION_PAUSED, Policy, Usage};
use crate::ids::Index;
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::snapshot::Snapshots;
use crate::time::Instant;

/// Knows whether a replica is catching up after an absence. Meanwhile it may have keys that are
/// long gone, and its entries may have evicted as much as they have written.
#[derive(Debug, Default)]
pub(in crate::replica) struct CatchUp {
    is_done: bool,
    /// The commit index of the last message from a leader, and when that came.
    heard: Option<(Index, Instant)>,
}

impl CatchUp {
    /// The leader has named its commit index, while the log here ended at `last`.
    #[inline]
    pub(in crate::replica) fn hear(&mut self, commit: Index, last: Index, context: &Context<'_>) {
        let now = context.now.mono;
        let timeout = context.config.timing.election_timeout;
        let before = self.heard.replace((commit, now));
        self.is_done &= commit <= last || before.is_some_and(|(_, at)| now.since(at) < timeout);
    }

    /// Notes whether the replica has caught up in this turn.
    #[inline]
    pub(in crate::replica) fn follow(&mut self, base: &Base, snapshot: &Snapshots) {
        let Base { raft, applied, .. } = base;
        if snapshot.received().is_some() {
            *self = Self::default();
        } else if !self.is_done && raft.log.term(*applied) == Some(raft.term()) {
            self.is_done = raft.leads() || self.heard.is_some_and(|it| it.0 <= *applied);
        }
    }
}

impl Replica {
    /// The bytes of its history of changes and its table of accesses.
    pub(crate) fn overhead_bytes(&self) -> usize {
        self.base.store.changes().memory() + self.eviction.memory()
    }

    /// What this replica uses at a node with this policy, and the bytes of its overhead.
    pub(crate) fn usage(&self, policy: Policy, context: &Context<'_>) -> (Usage, u64) {
        let data = self.base.store.live_memory() as u64;
        let gained = (self.snapshot.received().unwrap_or(0) as u64).saturating_sub(data);
        let unapplied = self.base.raft.log.bytes_after(self.base.applied);
        let beside = self.overhead_bytes() as u64;
        // A new partition of a resharding evicts nothing, because it has to mirror the old ones.
        let serves = context.partitioning.has(self.base.id);
        let evictable =
            if serves { eviction_choice::evictable(&self.base.store, policy) } else { 0 };
        let uncounted = Usage { data, largest: data, evictable, ..Usage::default() };
        let indexed = data + self.base.store.index_memory() as u64;
        let counted = Usage { memory: indexed, pending: unapplied + gained, ..uncounted };
        let is_copy = context.ring.reshard().is_some_and(|reshard| reshard.to.has(self.base.id));
        let counts_in_full = self.catch_up.is_done || !serves;
        if is_copy {
            (uncounted, beside + indexed + gained)
        } else if counts_in_full {
            (counted, beside)
        } else if policy == Policy::NoEviction {
            // Its entries may delete keys, so writers wait instead of being refused.
            (Usage { evictable: EVICTION_PAUSED, ..counted }, beside)
        } else {
            (uncounted, beside + indexed + gained)
        }
    }
}
