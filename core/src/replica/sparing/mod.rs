#![doc = include_str!("README.md")]

mod follower;
mod leader;
mod majority;

use crate::context::Context;
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::feed::Feeds;
use crate::replica::read::queries::Queries;
use crate::time::Instant;

pub(super) use follower::takes;
pub(crate) use majority::awaited_disk;

use leader::Shares;

/// The part of a replica in sparing full disks.
#[derive(Debug, Default)]
pub(crate) struct Sparing {
    shares: Shares,
    /// Whether the last review has found a disk full, or this replica behind.
    is_active: bool,
    is_behind: bool,
    /// Since when the voters with disk that keep up have been no majority for this leader.
    lacks_majority_since: Option<Instant>,
    /// Since when this leader has had an [`awaited_disk`].
    awaits_disk_since: Option<Instant>,
    /// When it may send its next `DiskShare` or `NeedsDisks`.
    tells_at: Instant,
}

impl Sparing {
    /// Whether a full disk has kept committed entries from this replica, and it still lacks some.
    /// Its state may be of any age then, so it answers nothing in place of its leader.
    #[inline]
    pub(crate) fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// At a leader: whether a follower was out of disk at the last review.
    #[inline]
    pub(in crate::replica) fn has_full_follower(&self) -> bool {
        self.is_active
    }

    /// Whether the next message is due. If so, the one after it has to wait.
    fn may_tell(&mut self, context: &Context<'_>) -> bool {
        let is_due = context.now.mono >= self.tells_at;
        if is_due {
            self.tells_at = context.now.mono.plus(context.config.timing.resend_every);
        }
        is_due
    }

    /// A new leader decides before its first append, which could carry entries to a full disk.
    pub(super) fn begin_term(
        &mut self,
        base: &mut Base,
        feeds: &Feeds,
        queries: &Queries,
        context: &Context<'_>,
    ) {
        if context.peers.headrooms.is_tight() {
            self.lacks_majority_since = None;
            self.awaits_disk_since = None;
            self.spare_followers(base, feeds, queries, context);
        }
    }
}

/// Follows the latest reports of room. The node has about this many `replicas`. Returns whether the
/// replica has to finish in this turn.
pub(crate) fn review(replica: &mut Replica, replicas: u64, context: &mut Context<'_>) -> bool {
    let Replica { sparing, base, feeds, queries, snapshot, lag, .. } = replica;
    let is_needed = context.peers.headrooms.is_tight() || sparing.is_active;
    if is_needed && base.raft.leads() {
        sparing.is_behind = false;
        return sparing.review_as_leader(base, feeds, queries, context);
    }
    sparing.lacks_majority_since = None;
    sparing.awaits_disk_since = None;
    if is_needed {
        sparing.review_as_follower(base, snapshot, lag, replicas, context);
    }
    false
}
