//! What the [feeds](crate::replica::feed) of an engine share: its reads, and the room for the files
//! that it keeps for them.

use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::headroom::Occupancy;
use crate::outputs::ReadToken;
use crate::time::Instant;
use crate::wal::{Block, KeptHeadroom, Needs};

/// Kept files leave this part of the disk free, for the writes until they are removed.
const FREE_PART: u64 = 32;

/// The state of the files that are kept for followers.
#[derive(Debug)]
pub(super) struct Keeping {
    /// Bytes that all files of this engine may take.
    headroom: u64,
    /// When to ask the replicas again what they need.
    review_at: Instant,
}

impl Default for Keeping {
    fn default() -> Self {
        Self { headroom: u64::MAX, review_at: Instant(0) }
    }
}

impl Partitions {
    /// Ends a turn: asks for the next read, and removes the kept files that can go.
    #[inline]
    pub(in crate::engine) fn serve_feeds(&mut self, context: &mut Context<'_>) {
        // Two blocks fill the smallest window.
        context.out.read = context.wal.reads.request(context.config.limits.snapshot_bytes / 2);
        if context.wal.keeps_files() {
            self.review_kept_files(context);
        }
    }

    /// Gives the result of a read to all feeds that wait for a part of it.
    pub(in crate::engine) fn on_read(
        &mut self,
        token: ReadToken,
        bytes: &[u8],
        context: &mut Context<'_>,
    ) {
        let Some(spot) = context.wal.reads.end(token, bytes) else { return };
        let block = Block::new(spot, bytes);
        for follower in context.wal.reads.take_served(&block) {
            self.with_replica(follower.partition, context, |replica, context| {
                replica.on_read(follower.node, &block, context);
            });
        }
    }

    /// Gives this engine a part of the free disk, by its part of the keys.
    pub(super) fn fit_kept_files(&mut self, headroom: &Occupancy, context: &Context<'_>) {
        // Another engine may be taking in keys that no report counts yet.
        let incoming = headroom.data_limit().saturating_sub(headroom.used.data);
        let used = headroom.used.files() + if context.config.engines > 1 { incoming } else { 0 };
        let free = (headroom.disk - headroom.disk / FREE_PART).saturating_sub(used);
        let data = self.data().min(headroom.used.data);
        let part = (u128::from(free) * u128::from(data)).checked_div(headroom.used.data.into());
        let part = part.map_or(free / u64::from(context.config.engines), |part| part as u64);
        self.keeping.headroom =
            part.saturating_add(context.wal.bytes() + context.wal.snapshot_bytes());
    }

    #[cold]
    fn review_kept_files(&mut self, context: &mut Context<'_>) {
        let config = context.config;
        let now = context.now.mono;
        // A driver that reports a capacity knows of a volume that has grown since the start.
        let has_capacity = context.peers.headrooms.of(config.node).is_some();
        let files = if has_capacity { self.keeping.headroom } else { config.limits.volume_bytes };
        if now < self.keeping.review_at && !context.wal.must_release(files) {
            return;
        }
        self.keeping.review_at = now.plus(config.timing.heartbeat_every);
        let mut needs = Needs::default();
        for replica in self.replicas() {
            replica.feeds.add_needs(
                replica.base.id,
                (replica.base.raft(), &replica.base.store),
                &mut needs,
                context,
            );
        }
        let absent = self.data().max(config.limits.wal_bytes);
        context.wal.release(&needs, KeptHeadroom { files, absent }, &mut context.out.disk);
    }

    /// Bytes of the keys of all replicas.
    fn data(&self) -> u64 {
        self.iter().map(Partition::data).sum()
    }
}
