//! Accounts the logs and snapshots of all replicas of an engine, and splits their shares.
//!
//! Neither can refuse an item: a follower takes what its leader sends, and a snapshot keeps what a
//! write replaces. So does the twin of a write, whose reply waits for room. A large reply to
//! another node exceeds the share of links.
//!
//! **Invariant: what they hold beyond their shares is borrowed from the keys.** It counts as
//! pending, so growing writes wait at every node once the keys have nothing left to lend.

use crate::budget::Holder;
use crate::context::Context;
use crate::context::portion::{Footprint, Portion};
use crate::engine::partitions::{Partition, Partitions};
use crate::headroom::{EVICTION_PAUSED, Occupancy, Usage};
use crate::replica::Replica;

/// What the replicas of an engine held at the last measurement.
#[derive(Debug, Default)]
pub(super) struct Holdings {
    sum: Footprint,
    replicas: usize,
}

impl Holdings {
    /// Measures again, and adds the borrowed bytes to `usage`.
    pub(super) fn account_for(
        &mut self,
        partitions: &Partitions,
        usage: &mut Usage,
        context: &Context<'_>,
    ) {
        *self = Self::default();
        for footprint in partitions.iter().filter_map(footprint_of) {
            self.sum = self.sum.plus(footprint);
            self.replicas += 1;
        }
        let accounts = context.accounts;
        let Footprint { log, kept, received } = self.sum;
        let kept = kept + context.read_queue.borrowed();
        accounts.set(Holder::Log, log);
        let scripts =
            context.interpreter.memory() + context.interpreter.heaps.bytes(context.now.mono);
        accounts.set(Holder::Scripts, scripts);
        accounts.set(Holder::Snapshots, kept + received);
        let beyond =
            |bytes: usize, holder| bytes.saturating_sub(accounts.budget().share(holder)) as u64;
        let old_values = beyond(kept, Holder::Snapshots);
        let replies = beyond(context.lines.replies().sum(), Holder::Links);
        usage.pending = usage.pending.max(beyond(log, Holder::Log)) + old_values + replies;
        if old_values > 0 {
            // An eviction would only move values from the keys to the snapshot.
            usage.evictable = usage.evictable.min(EVICTION_PAUSED);
        }
    }

    /// The part of each replica, at a node with this many consensus replicas.
    pub(super) fn portion(
        &self,
        headroom: &Occupancy,
        replicas: u64,
        context: &Context<'_>,
    ) -> Portion {
        let budget = context.accounts.budget();
        let free_log = context.accounts.headroom(Holder::Log);
        let fair = budget.share(Holder::Log) / self.replicas.max(1);
        // A cache with a low limit has to load all keys before its leaders can evict any for it.
        let limit = headroom.hard_limit().max(budget.share(Holder::Keys) as u64);
        let held = headroom.used.memory.max(headroom.used.data);
        let free = limit.saturating_sub(held) / u64::from(context.config.engines);
        let borrowed = self.sum.received.saturating_sub(budget.share(Holder::Snapshots));
        Portion {
            replicas,
            open_log: fair.max(free_log / 2),
            kept_log: if free_log == 0 && headroom.lacks_headroom() { fair } else { usize::MAX },
            spare_buffer: fair / 4,
            keeps_spare_log: free_log > self.sum.log,
            lacks_snapshot_headroom: borrowed as u64 > free,
        }
    }
}

fn footprint_of(partition: &Partition) -> Option<Footprint> {
    let eventual = || Some(partition.eventual.as_ref()?.replica()?.footprint());
    partition.replica.as_ref().map(Replica::footprint).or_else(eventual)
}
