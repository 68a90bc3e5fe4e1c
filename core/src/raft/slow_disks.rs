//! What the speed of disks means for elections. Slow is not dead: a vote takes as long as a sync.
//!
//! **Invariant: a replica stands back only for a majority of faster voters, and gives up no
//! election that slow disks explain.** Raft is safe whenever these steps happen.

use crate::ids::{Index, NodeId, Term};
use crate::raft::{Context, Raft, Role};
use crate::time::{Instant, Span};

/// A vote may wait for a sync that is under way, and then for its own.
const SYNCS_OF_VOTE: u64 = 2;
/// A full segment and a snapshot may come between these two.
const MAX_SYNCS_OF_VOTE: u64 = 4;

/// The most pre-votes of a term after which a replica waits. Its candidate may never get enough.
const AWAITED_PRE_VOTES: u32 = 3;

/// The last pre-vote that a replica has granted.
#[derive(Clone, Copy, Debug)]
pub(super) struct PreVote {
    /// The term in which its candidate would stand.
    term: Term,
    /// Its number among those of that term, from 1.
    number: u32,
    candidate: NodeId,
    at: Instant,
}

impl Raft {
    pub(super) fn note_pre_vote(&mut self, candidate: NodeId, term: Term, at: Instant) {
        let before = self.electing.pre_vote.filter(|it| it.term == term);
        let number = before.map_or(1, |it| it.number.saturating_add(1));
        self.electing.pre_vote = Some(PreVote { term, number, candidate, at });
    }

    /// The node that has the pre-vote of this replica, and may be syncing its own vote. It cannot
    /// tell anyone until that is done, and a second candidate would split the votes.
    pub(super) fn expected_candidate<J>(&self, context: &Context<'_, J>) -> Option<NodeId> {
        let PreVote { term, number, candidate, at } = self.electing.pre_vote?;
        let sync = self.majority_sync_time(context);
        let may_sync = term > self.term
            && number <= AWAITED_PRE_VOTES
            && sync > context.config.timing.heartbeat_every
            && context.now.since(at).0 < sync.0.saturating_mul(SYNCS_OF_VOTE);
        (may_sync && context.peers.fit(candidate)).then_some(candidate)
    }

    /// Whether the disk here is stalled, and a majority could work much faster without it.
    pub(crate) fn is_outpaced<J>(&self, context: &Context<'_, J>) -> bool {
        let disks = context.peers.disks(self.me, context.now);
        // A follower that has lost its data cannot elect a successor.
        let is_intact = |node| self.follower(node).is_none_or(|follower| !follower.damaged);
        let is_faster = |node| disks.outpaces(node, self.me) && is_intact(node);
        self.config().quorum(is_faster)
    }

    /// Whether the vote of this replica is on its way to the disk. No other node knows it yet.
    pub(super) fn is_saving_vote(&self) -> bool {
        self.vote.is_some() && !self.hard_state_is_durable()
    }

    /// Whether other votes may still be on their way to the disks, in the election in which this
    /// replica has voted. The longer those syncs run, the longer this holds.
    pub(super) fn awaits_votes<J>(&self, context: &Context<'_, J>) -> bool {
        self.has_voted_within(SYNCS_OF_VOTE, context)
    }

    /// Whether this candidate has a majority if the slow voters that have not replied grant their
    /// votes. It waits longer for those than after a split vote.
    pub(super) fn may_yet_win<J>(&self, context: &Context<'_, J>) -> bool {
        let disks = context.peers.disks(self.me, context.now);
        // A vote takes several syncs, so it can outlast the timeout long before a disk stalls.
        let usual = context.config.timing.heartbeat_every;
        let is_slow = |node| disks.of(node).is_some_and(|it| it.sync_time() > usual);
        let is_awaited = |node| {
            is_slow(node) && context.peers.fit(node) && !self.electing.refusals.contains(&node)
        };
        let counts = |node| self.electing.votes.contains(&node) || is_awaited(node);
        self.role == Role::Candidate
            && self.config().quorum(counts)
            && self.has_voted_within(MAX_SYNCS_OF_VOTE, context)
    }

    /// Whether the vote of this replica reached its disk less than `syncs` syncs of the fastest
    /// majority ago, plus the time between two heartbeats.
    fn has_voted_within<J>(&self, syncs: u64, context: &Context<'_, J>) -> bool {
        let Some(voted_at) = self.electing.voted_at else { return false };
        let syncs = self.majority_sync_time(context).0.saturating_mul(syncs);
        let max = Span(syncs.saturating_add(context.config.timing.heartbeat_every.0));
        context.now.since(voted_at) < max
    }

    /// How long the fastest majority needs for a sync. A minority that hangs does not count.
    fn majority_sync_time<J>(&self, context: &Context<'_, J>) -> Span {
        let disks = context.peers.disks(self.me, context.now);
        // `agreed` finds the highest number that a majority reaches, so the times are inverted.
        let speed = |node| Index(disks.of(node).map_or(0, |it| u64::MAX - it.sync_time().0));
        Span(u64::MAX - self.config().agreed(speed).0)
    }
}

/// How long a leader waits for a step of a transfer. Its clients wait too, so this is bounded.
pub(super) fn transfer_timeout<J>(context: &Context<'_, J>) -> Span {
    let timing = &context.config.timing;
    let syncs = Span(SYNCS_OF_VOTE * context.peers.disk.last_sync.0);
    timing.election_timeout.max(syncs.min(timing.request_timeout))
}
