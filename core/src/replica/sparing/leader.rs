//! The side of a leader: it decides which of the followers that are out of disk get entries.

use alloc::vec::Vec;

use crate::context::Context;
use crate::headroom::{Occupancy, Resource};
use crate::ids::{Index, NodeId};
use crate::message::{self, DiskShare, Message};
use crate::raft::{Disk, Progress, State};
use crate::replica::base::Base;
use crate::replica::feed::{self, Feeds};
use crate::replica::read::queries::Queries;
use crate::replica::sparing::Sparing;
use crate::replica::sparing::majority::{awaited_disk, is_sound};
use crate::time::{Instant, Span};

/// A needed follower that lacks no more bytes of committed entries gets them even without a share.
/// Its limit may be below its files, though its volume has room.
const FEW_BYTES: u64 = 128 << 10;
/// A share counts for this many [`resend_every`](crate::config::Timing).
const SHARE_PERIODS: u64 = 4;
/// Writes wait for this many of them while a follower with disk is fed, but at most for half of
/// their request timeout. Most feeds are shorter.
const FEED_PERIODS: u64 = 4;

/// The last share of each follower.
#[derive(Debug, Default)]
pub(super) struct Shares(Vec<HeardShare>);

#[derive(Debug)]
struct HeardShare {
    from: NodeId,
    share: DiskShare,
    at: Instant,
}

impl Shares {
    /// The share of a follower, unless it is too old to count.
    fn of(&self, node: NodeId, context: &Context<'_>) -> Option<DiskShare> {
        let max = Span(SHARE_PERIODS * context.config.timing.resend_every.0);
        let heard = self.0.iter().find(|heard| heard.from == node)?;
        (context.now.mono.since(heard.at) < max).then_some(heard.share)
    }
}

impl Sparing {
    /// Takes the share of a follower.
    pub(in crate::replica) fn on_share(&mut self, from: NodeId, share: DiskShare, now: Instant) {
        self.shares.0.retain(|heard| heard.from != from);
        self.shares.0.push(HeardShare { from, share, at: now });
    }

    /// Decides for each follower, and hands over if the disk here is full. Returns whether anything
    /// has changed.
    pub(super) fn review_as_leader(
        &mut self,
        base: &mut Base,
        feeds: &Feeds,
        queries: &Queries,
        context: &mut Context<'_>,
    ) -> bool {
        let was_transferring = base.raft.leading().expect("it leads").transferring();
        let is_full_here = context.is_out_of_disk(context.config.node);
        let Decision { needs_all, mut has_changed } =
            self.spare_followers(base, feeds, queries, context);
        let has_full_disk = is_full_here || self.is_active;
        let hands_over = is_full_here && !was_transferring;
        if needs_all && has_full_disk {
            self.announce_need(base, context);
        } else if hands_over {
            has_changed |= base.raft.transfer(&mut context.raft());
        }
        has_changed
    }

    /// Decides what each follower gets.
    pub(super) fn spare_followers(
        &mut self,
        base: &mut Base,
        feeds: &Feeds,
        queries: &Queries,
        context: &Context<'_>,
    ) -> Decision {
        let followers = base.raft.leading().expect("it leads").progress.clone();
        let needs_all = self.needs_full_disks(base, context);
        let mut has_changed = false;
        self.is_active = false;
        for follower in &followers {
            let mut disk = Disk::Free;
            if context.is_out_of_disk(follower.node) {
                self.is_active = true;
                let full = FullFollower::new(base, &self.shares, feeds, follower, context);
                let supply = full.supply(needs_all || queries.awaits_all_voters());
                if supply == Supply::Copy && follower.state == State::Files {
                    base.raft.demand_snapshot(follower.node);
                    has_changed = true;
                }
                disk = if supply == Supply::Nothing { Disk::Spared } else { Disk::Full };
            }
            base.raft.note_disk(follower.node, disk);
            has_changed |= disk != follower.disk;
        }
        let since = self.awaits_disk_since.unwrap_or(context.now.mono);
        self.awaits_disk_since = awaited_disk(&base.raft, context.peers).map(|_| since);
        Decision { needs_all, has_changed }
    }

    /// Whether commits need the full disks: the other voters are no majority, or their majority has
    /// waited too long for the feed of a follower.
    fn needs_full_disks(&mut self, base: &Base, context: &Context<'_>) -> bool {
        let raft = &base.raft;
        let is_fed = |follower: &Progress| matches!(follower.state, State::Files | State::Snapshot);
        let is_sound = |follower: &Progress| is_sound(follower, context.peers);
        let has_majority = |counts: &dyn Fn(&Progress) -> bool| {
            let helps =
                |node| !context.is_out_of_disk(node) && raft.follower(node).is_none_or(counts);
            raft.config().quorum(helps)
        };
        if has_majority(&|it| is_sound(it) && !is_fed(it)) {
            self.lacks_majority_since = None;
            return false;
        }
        let since = *self.lacks_majority_since.get_or_insert(context.now.mono);
        let timing = &context.config.timing;
        let max = Span((FEED_PERIODS * timing.resend_every.0).min(timing.request_timeout.0 / 2));
        !has_majority(&is_sound) || context.now.mono.since(since) >= max
    }

    /// Reports do not show that a node with disk is behind. So other nodes would accept growing
    /// writes, and these would go to a full disk.
    fn announce_need(&mut self, base: &Base, context: &mut Context<'_>) {
        let id = base.id;
        let has_majority = context.has_majority_with_disk(id);
        if !has_majority || !self.may_tell(context) {
            return;
        }
        context.hear_need_of_disks(id);
        for peer in context.peers.peers().iter().filter(|peer| peer.alive) {
            message::send(&mut context.out.sends, peer.node.0, &Message::NeedsDisks(id));
        }
    }
}

/// What a follower that is out of disk gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Supply {
    Nothing,
    /// What any follower would get.
    Usual,
    /// A copy, even if the leader has the entries.
    Copy,
}

/// The outcome of [`Sparing::spare_followers`].
pub(super) struct Decision {
    /// Whether commits need the full disks.
    needs_all: bool,
    has_changed: bool,
}

/// A follower that is out of disk, as its leader sees it.
struct FullFollower<'a, 'c> {
    leader: &'a Base,
    feeds: &'a Feeds,
    progress: &'a Progress,
    headroom: &'a Occupancy,
    share: Option<DiskShare>,
    /// Bytes of the leader's keys.
    data: u64,
    context: &'a Context<'c>,
}

impl<'a, 'c> FullFollower<'a, 'c> {
    fn new(
        leader: &'a Base,
        shares: &Shares,
        feeds: &'a Feeds,
        progress: &'a Progress,
        context: &'a Context<'c>,
    ) -> Self {
        Self {
            leader,
            feeds,
            progress,
            headroom: context
                .peers
                .headrooms
                .of(progress.node)
                .expect("it is out of disk by its report"),
            share: shares.of(progress.node, context),
            data: leader.store.live_memory() as u64,
            context,
        }
    }

    /// `is_awaited`: whether commits or a write of the ack level `all` wait for it.
    fn supply(&self, is_awaited: bool) -> Supply {
        let is_cheaply_helped = || is_awaited && self.lacks_little();
        if self.finishes_copy() || is_cheaply_helped() {
            return Supply::Usual;
        }
        let Some(share) = self.share else { return Supply::Nothing };
        if self.completes_move(share) {
            return self.within(share.commit, self.headroom.free_disk() / 2);
        }
        if self.regains_headroom(share) {
            // A nearly full disk has no share, but a copy of what a flush has left fits.
            let min = FEW_BYTES.min(self.headroom.free_disk() / 2);
            return self.within(share.commit, share.free.max(min));
        }
        if is_awaited {
            return self.within(share.commit, share.free);
        }
        Supply::Nothing
    }

    /// What brings it up to date with at most `free` bytes, if it had the entries up to `commit`.
    fn within(&self, commit: Index, free: u64) -> Supply {
        let fits = |index| self.log_after(index).is_some_and(|bytes| bytes <= free);
        let state = self.progress.state;
        if state != State::Snapshot && fits(commit) {
            return Supply::Usual;
        }
        let needs_copy = match state {
            State::Snapshot => true,
            // If the rest of the log fits, the share is older than its last copy.
            State::Files => !fits(self.progress.next.previous()),
            State::Probe | State::Pipeline => false,
        };
        if needs_copy && self.data <= free { Supply::Copy } else { Supply::Nothing }
    }

    /// Whether a copy is on its way, and the rest fits. The copy itself may have filled the node.
    fn finishes_copy(&self) -> bool {
        let copy = self.feeds.standing(self.progress.node).and_then(|it| it.copy);
        copy.is_some_and(|(left, _)| left <= self.headroom.free_disk())
    }

    /// Whether it lacks at most [`FEW_BYTES`] of committed entries.
    fn lacks_little(&self) -> bool {
        let raft = &self.leader.raft;
        let open = raft.log.bytes_after(raft.commit());
        let lacks = match self.progress.state {
            State::Probe => self.log_after(self.progress.next.previous()),
            State::Pipeline | State::Files => self.log_after(self.progress.matched),
            State::Snapshot => Some(self.data + open),
        };
        lacks.is_some_and(|bytes| bytes <= open + FEW_BYTES)
    }

    /// Whether it is a learner, and its node stays within the tolerance that moves have.
    fn completes_move(&self, share: DiskShare) -> bool {
        let gain = self.data.saturating_sub(share.data);
        !self.leader.raft.config().is_voter(self.progress.node)
            && self.headroom.lacks_for(gain) != Some(Resource::Disk)
    }

    /// Whether keys were deleted, and its node would be below its limit if all its partitions had
    /// shrunk like this one. If all of them together fit, that holds for at least one.
    fn regains_headroom(&self, share: DiskShare) -> bool {
        let expected = u128::from(self.headroom.used.data) * u128::from(self.data);
        let has_shrunk = self.data < share.data;
        has_shrunk && expected < u128::from(self.headroom.data_limit()) * u128::from(share.data)
    }

    /// Bytes of the entries after `index`, if the leader has them all.
    fn log_after(&self, index: Index) -> Option<u64> {
        let Base { id, raft, .. } = self.leader;
        let wal = &*self.context.wal;
        feed::term_at(*id, raft, index, wal).map(|_| feed::lacks(*id, raft, index, wal))
    }
}
