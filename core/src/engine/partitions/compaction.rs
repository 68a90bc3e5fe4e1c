//! When snapshots begin: early on a disk with little room or after costly writes, and
//! late with large writes.

use crate::config::Size;
use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions, stagger};
use crate::headroom::{BESIDE_KEYS, Occupancy};

/// Files of less than this part of the disk are not worth an early snapshot.
const SMALL_PART: u64 = 4;
/// A restart applies a log of writes this large about as fast as it loads a snapshot.
const LARGE_WRITE: usize = 1 << 10;
/// Such a log may be this many times as large as the keys. Snapshots then add a third to the bytes
/// that are written, and there are none while the keys only grow.
const LOG_TO_KEYS: u64 = 3;
/// The items that a restart may have to visit again: about a second of scripts.
const REPLAY_ITEMS: Size = Size::new(250_000, 100);
/// A snapshot writes this many bytes in a tenth of the time of an item.
const BYTES_AN_ITEM: u64 = 64;

impl Partitions {
    /// Keeps the files within the headroom on the disk.
    pub(in crate::engine) fn fit_on_disk(
        &mut self,
        headroom: &Occupancy,
        context: &mut Context<'_>,
    ) {
        self.log_limit = headroom.log_limit() / u64::from(context.config.engines);
        let with_large_writes = self.iter().filter(|partition| {
            partition.replica.as_ref().is_some_and(|it| it.operation_bytes() >= LARGE_WRITE)
        });
        self.cheap_log = LOG_TO_KEYS * with_large_writes.map(Partition::data).sum::<u64>();
        self.fit_kept_files(headroom, context);
        self.stagger.review(self.iter().map(Partition::data).sum(), context);
        self.replace_outdated_snapshot(headroom, context);
        if context.accounts.budget().process().is_some() && !context.wal.has_snapshot_under_way() {
            self.shorten_replay(context);
        }
    }

    /// Begins a snapshot of the partition whose log takes longest to apply again, for its size. A
    /// script or SUNIONSTORE does much work for a few bytes of log.
    fn shorten_replay(&mut self, context: &mut Context<'_>) {
        let excess = |partition: &Partition| {
            let items = partition.replica.as_ref()?.snapshot.replay_items;
            Some((items.checked_sub(partition.data() / BYTES_AN_ITEM)?, partition.id))
        };
        let max = REPLAY_ITEMS.within(&context.config.limits) as u64;
        let items: u64 = self.iter().filter_map(excess).map(|(items, _)| items).sum();
        if items > max {
            let (_, id) = self.iter().filter_map(excess).max().expect("the sum has a term");
            self.begin_snapshot(id, items > stagger::urgent_at(max), context);
        }
    }

    /// Begins a snapshot of a partition that has lost many keys since its last one. Deletions write
    /// little log, so the length of the log would not ask for it.
    fn replace_outdated_snapshot(&mut self, headroom: &Occupancy, context: &mut Context<'_>) {
        if headroom.used.files() < headroom.disk / SMALL_PART
            || context.wal.has_snapshot_under_way()
        {
            return;
        }
        let is_outdated = |partition: &&Partition| {
            let data = partition.data();
            let worthwhile = if headroom.needs_compaction() { data } else { 2 * data };
            context.wal.snapshot_bytes_of(partition.id) > worthwhile + BESIDE_KEYS
        };
        let smallest = self.iter().filter(is_outdated).min_by_key(|partition| partition.data());
        if let Some(id) = smallest.map(|partition| partition.id) {
            self.begin_snapshot(id, headroom.needs_compaction(), context);
        }
    }
}

impl Partition {
    /// Bytes of the keys of its replica.
    pub(super) fn data(&self) -> u64 {
        let eventual = || Some(self.eventual.as_ref()?.replica()?.crdt().live_memory());
        let consensus = self.replica.as_ref().map(|replica| replica.base.store.live_memory());
        consensus.or_else(eventual).unwrap_or(0) as u64
    }
}
