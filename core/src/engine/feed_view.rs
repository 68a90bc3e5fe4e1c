//! The replicas that are behind. A leader knows its followers, and an eventual replica itself.

use alloc::vec::Vec;

use crate::engine::{Engine, ReplicaView};
use crate::ids::{NodeId, PartitionId};
use crate::raft::{Progress, State};
use crate::replica::feed;
use crate::replica::sparing::awaited_disk;

/// A replica that is behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feed {
    /// Its node.
    pub node: NodeId,
    /// Where it gets what it lacks.
    pub source: FeedSource,
    /// The bytes that it has taken since its copy or its feed from files began.
    pub sent_bytes: u64,
    /// The approximate bytes that it lacks: the rest of its copy, and the log behind that.
    pub left_bytes: u64,
    /// If the leader has had to remove files that the follower was reading: the further bytes of
    /// disk that the leader needs. Otherwise 0.
    pub lacks_disk_bytes: u64,
}

/// Where a follower gets what it lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FeedSource {
    /// The entries in the leader's memory.
    Memory,
    /// The leader's log on disk.
    LogFiles,
    /// A copy of all keys.
    Copy,
    /// A comparison with another eventual replica.
    AntiEntropy,
}

impl Engine {
    /// The [feeds](ReplicaView::feeds) of its leaders, and its eventual replicas that catch up.
    pub fn feeds(&self) -> Vec<(PartitionId, Feed)> {
        let mut all = Vec::new();
        for view in self.partitions().filter_map(|id| self.view(id)) {
            all.extend(view.feeds().map(|feed| (view.partition, feed)));
        }
        all.extend(self.partitions.iter().filter_map(|partition| {
            let progress = partition.eventual.as_ref()?.replica()?.progress()?;
            let feed = Feed {
                node: self.shared.config.node,
                source: FeedSource::AntiEntropy,
                sent_bytes: progress.bytes,
                left_bytes: progress.left_bytes,
                lacks_disk_bytes: 0,
            };
            Some((partition.id, feed))
        }));
        all
    }
}

impl ReplicaView<'_> {
    /// Leader: the followers that need a copy or the log on disk, or that lack more committed
    /// entries than [`Limits::in_flight_bytes`](crate::config::Limits::in_flight_bytes).
    pub fn feeds(&self) -> impl Iterator<Item = Feed> {
        let followers =
            self.replica.base.raft().leading().map_or(&[][..], |leading| &leading.progress);
        followers.iter().filter_map(|follower| self.feed_of(follower))
    }

    /// Leader: the followers that get no entries, because they are out of disk.
    pub fn spared(&self) -> impl Iterator<Item = NodeId> {
        let followers =
            self.replica.base.raft().leading().map_or(&[][..], |leading| &leading.progress);
        followers.iter().filter(|follower| follower.is_spared()).map(|follower| follower.node)
    }

    /// Leader: a [spared](Self::spared) voter, if nothing can be committed without those.
    pub fn awaited_disk(&self) -> Option<NodeId> {
        awaited_disk(self.replica.base.raft(), &self.engine.shared.peers)
    }

    fn feed_of(&self, follower: &Progress) -> Option<Feed> {
        let raft = self.replica.base.raft();
        let shared = &self.engine.shared;
        let node = follower.node;
        let standing = self.replica.feeds.standing(node).unwrap_or_default();
        let open = raft.log.bytes_after(raft.commit());
        let after =
            |index| feed::lacks(self.partition, raft, index, &shared.wal).saturating_sub(open);
        // Until it replies to a probe, the leader can only guess.
        let is_probed = follower.state == State::Probe;
        let has = if is_probed { follower.next.previous() } else { follower.matched };
        let (source, left_bytes) = match (standing.copy, follower.state) {
            (Some((rest, index)), _) => (FeedSource::Copy, rest + after(index)),
            (None, State::Snapshot) => (FeedSource::Copy, self.store().live_memory() as u64),
            (None, _) if has < raft.log.before() => (FeedSource::LogFiles, after(has)),
            (None, _) => (FeedSource::Memory, after(has)),
        };
        let is_behind = source != FeedSource::Memory
            || left_bytes > shared.config.limits.in_flight_bytes as u64;
        let sent_bytes = standing.taken_bytes;
        let lacks_disk_bytes = standing.lacks_disk_bytes;
        is_behind.then_some(Feed { node, source, sent_bytes, left_bytes, lacks_disk_bytes })
    }
}
