//! Unclean elections: how a partition goes on after most of its replicas have lost their disks.
//!
//! Damaged replicas do not vote, and only a leader repairs them. So without an intact majority, a
//! partition has no leader for good. With [`EngineConfig::accept_loss`], the best copy that is left
//! may lead all the same. The writes that only the lost disks held are gone then.
//!
//! **Invariant: an unclean election needs the votes of all replicas.** Each one accepts the loss,
//! hears no leader, and has no better copy than the candidate. Therefore:
//!
//! * **No write is lost that a readable copy holds.** The log of the winner is as up to date as
//!   every other one, so it has each committed entry of theirs (Raft, section 5.4.1). Only a
//!   [salvaged](super::salvage) copy has holes: then the copy that lacks less wins. Of two
//!   [histories](super::histories) it has one, and the replicas of the other set their files aside.
//! * **No second leader arises.** A replica that is slow, stopped or cut off does not vote, so the
//!   election fails. Once all have voted, no replica acknowledges entries of an earlier term.
//! * **The setting does nothing while intact replicas can elect a leader.** The pre-votes say who
//!   is damaged, and the candidate stands only if the others are too few.
//! * **The winner repairs its voters without a majority.** An ordinary repair guards against
//!   promises to unknown leaders. Each such leader has voted since, or has lost its disk.
//!
//! The best copy may have missed a move, so its log may name voters that have no replica any more.
//! The ring knows all replicas. So these vote, and the winner goes on with the ring's voters.
//!
//! The lost disks may have seen terms that no survivor knows. So the winner leads in the first term
//! of the next [generation](Term::generation), which is far above those. If a lost disk turns up
//! again, it counts as damaged once it meets such a term. The term also marks the requests, so
//! these elections need no message of their own.

use alloc::vec::Vec;

use crate::config::EngineConfig;
use crate::event::{Event, StepDown};
use crate::ids::{Boot, Epoch, Index, NodeId, Term};
use crate::message::{self, Message, RequestVote, RequestVoteReply};
use crate::peers::Peers;
use crate::quorum::{Config, Configs};
use crate::raft::progress::Progress;
use crate::raft::{Context, Journal, Raft, Role};
use crate::ring::{Ring, Row};
use crate::time::{Instant, Span};

/// The last unclean election in which this replica was the candidate.
#[derive(Debug, Default)]
pub(crate) struct Unclean {
    /// When to look again whether the partition needs one.
    look_at: Instant,
    /// The last term of such an election in which this process has agreed to vote.
    joined: Term,
    term: Term,
    stage: Stage,
    /// All nodes that may have a replica, without this one.
    electorate: Vec<NodeId>,
    votes: Vec<Grant>,
    /// The members to go on with, if those in the log are outdated.
    members: Option<Config>,
    /// Whether the log lacks a committed configuration. Then it wins no ordinary election.
    missed_move: bool,
    /// Whether the last candidate lacked entries that this replica has given up for a leader. Then
    /// it gets no ordinary vote from here.
    pub(super) candidate_lacks_entries: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Over,
    PreVotes,
    /// The candidate's own vote is on its way to the disk.
    OwnVote,
    Votes,
}

/// A vote or pre-vote, and the run of the node that gave it.
#[derive(Clone, Copy, Debug)]
struct Grant {
    node: NodeId,
    boot: Boot,
    damaged: bool,
}

impl Unclean {
    /// Whether the present run of a follower has elected the leader of `term` this way.
    pub(super) fn has_vote_of(&self, follower: &Progress, term: Term) -> bool {
        let is_theirs = |vote: &Grant| (vote.node, vote.boot) == (follower.node, follower.boot);
        self.term == term && self.votes.iter().any(is_theirs)
    }

    fn is_unanimous(&self) -> bool {
        self.votes.len() == self.electorate.len()
    }
}

/// Whether a disk has learnt of a generation, but has neither voted in its unclean election nor got
/// an entry since. Then its replica is still damaged: see [`Raft::doubt_if_passed_over`].
pub(super) fn was_passed_over(term: Term, vote: Option<NodeId>, last_term: Term) -> bool {
    let has_voted = term.is_unclean() && vote.is_some();
    term.generation() > last_term.generation() && !has_voted
}

/// The configuration that a row describes, with the winner of an election among its voters.
fn members_of(row: Row<'_>, winner: NodeId) -> Config {
    assert!(row.has(winner), "only a replica that the ring names campaigns");
    let mut voters = row.voters().to_vec();
    if !voters.contains(&winner) {
        voters.push(winner);
    }
    let learners = row.target.iter().copied().filter(|node| !voters.contains(node)).collect();
    Config { learners, epoch: row.epoch, ..Config::of(&voters) }
}

impl Raft {
    /// The members that this leader has to name in its first entry, in place of those in its log.
    pub(crate) fn members_after_loss(&self) -> Option<&Config> {
        self.unclean.members.as_ref().filter(|_| self.unclean.term == self.term)
    }

    /// This replica is about to enter a term. If that has a generation which began without it, its
    /// disk was given up as lost, and another one has made promises in its name.
    pub(super) fn doubt_if_passed_over(&mut self, term: Term) {
        if term.generation() > self.term.max(self.unclean.joined).generation() && !self.damaged {
            self.damaged = true;
            self.healed = false;
            self.following = super::follow::Following::default();
        }
    }

    /// When to look whether the partition needs an unclean election, or its leader must give up.
    #[inline]
    pub(crate) fn unclean_due(&self, config: &EngineConfig) -> Option<Instant> {
        let may_campaign = config.accept_loss && self.leader.is_none();
        if may_campaign {
            return Some(self.unclean.look_at);
        }
        let repairs = self.leading().is_some_and(|it| it.progress.iter().any(|it| it.damaged));
        repairs.then_some(self.unclean.look_at)
    }

    /// Whether this replica campaigns in vain, though it reaches all members.
    pub(crate) fn campaigns_in_vain(&self, peers: &Peers) -> bool {
        let reaches = |node: &NodeId| *node == self.me || peers.connected(*node);
        self.role == Role::PreCandidate && self.config().members().iter().all(reaches)
    }

    /// Asks for the pre-votes of an unclean election. `is_ring_sure`: no node can know of replicas
    /// that this ring lacks.
    pub(crate) fn campaign_unclean<J: Journal>(
        &mut self,
        ring: &Ring,
        is_ring_sure: bool,
        context: &mut Context<'_, J>,
    ) {
        self.put_off_unclean(context);
        if self.leads() {
            return self.resign_if_beyond_repair(context);
        }
        assert!(context.config.accept_loss, "only an operator accepts a loss");
        // The election needs the votes of all replicas, so all of them must be known.
        if !is_ring_sure {
            return;
        }
        // A new partition has lost nothing, and begins by `bootstrap`.
        if self.may_be_new && self.is_blank() {
            return;
        }
        if self.has_only_remains() || self.installing || context.peers.stalled {
            return;
        }
        if !self.may_stand_for_history(context) {
            return;
        }
        let row = ring.row(self.partition);
        // A salvaged copy may lead only alone: see `salvage`.
        if self.is_salvaged() && row.voters() != [self.me] {
            return;
        }
        let is_empty = self.log.last() == Index(0);
        if is_empty && !self.config().is_of(row.voters()) {
            // An empty replica may be older than the ring.
            self.configs = Configs::new(Index(0), Config::of(row.voters()));
        }
        let config = self.config();
        let is_member = config.members().contains(&self.me);
        let ring_knows_more = !is_empty && row.epoch > Epoch(0) && row.epoch >= config.epoch;
        if !is_member && !ring_knows_more {
            return;
        }
        // A row drops a node only after a committed configuration has done so.
        let mut voters = config.voters.iter().chain(&config.outgoing);
        let missed_move = ring_knows_more && voters.any(|node| !row.has(*node));
        let is_outdated = missed_move || !is_member || self.is_salvaged();

        self.unclean.members = is_outdated.then(|| members_of(row, self.me));
        self.unclean.missed_move = missed_move;
        self.unclean.term = self.term.next_generation();
        self.unclean.electorate = self.electorate(row, missed_move);
        self.ask_all(Stage::PreVotes, context);
    }

    /// The other nodes that may have a replica: those of the row, and the voters in the log. After
    /// a missed move only the row counts, since some of those voters have no replica any more.
    fn electorate(&self, row: Row<'_>, missed_move: bool) -> Vec<NodeId> {
        let config = self.config();
        let voters = config.voters.iter().chain(&config.outgoing).copied();
        let mut electorate: Vec<_> = voters.filter(|_| !missed_move).chain(row.nodes()).collect();
        electorate.retain(|node| *node != self.me);
        electorate.sort_unstable();
        electorate.dedup();
        electorate
    }

    /// Leaves an election its time. That grows with each lost one, since disks may be slow.
    fn put_off_unclean<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let min = self.electing.backed_off(context.config.timing.election_timeout).0;
        self.unclean.look_at = context.now.plus(Span(min + context.rng.up_to(min)));
    }

    /// A leader with too many damaged followers can neither commit nor repair them.
    fn resign_if_beyond_repair<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let followers = self.leading().into_iter().flat_map(|leading| &leading.progress);
        let stuck = followers.filter(|it| it.damaged && !it.heals).map(|it| it.node);
        let stuck: Vec<_> = stuck.collect();
        let is_repairable =
            |node: &NodeId| self.config().quorum_beside(*node, |it| !stuck.contains(&it));
        if self.lacks_intact_quorum(&stuck) && !stuck.iter().any(is_repairable) {
            self.resign(StepDown::NoQuorum, context);
        }
    }

    /// Whether the members beside these are too few for an ordinary election.
    fn lacks_intact_quorum(&self, damaged: &[NodeId]) -> bool {
        let mut intact = self.config().members();
        intact.retain(|node| !damaged.contains(node));
        !self.config().elects(&intact, damaged)
    }

    /// Begins a stage of the election: asks the electorate for its pre-votes or votes.
    fn ask_all<J: Journal>(&mut self, stage: Stage, context: &mut Context<'_, J>) {
        self.unclean.stage = stage;
        self.unclean.votes.clear();
        let (last_term, last) = self.unclean_rank();
        let request = Message::RequestVote(RequestVote {
            partition: self.partition,
            term: self.unclean.term,
            last,
            last_term,
            pre: stage == Stage::PreVotes,
            transfer: false,
            pair: false,
        });
        for node in self.unclean.electorate.iter().filter(|node| context.peers.alive(**node)) {
            message::send(context.sends, node.0, &request);
        }
        self.count_unclean(context);
    }

    /// Whether the log is empty, but damaged files may still hold keys. An operator can export
    /// those, so the partition must not go on empty. At later starts, the term shows that the disk
    /// was not empty.
    fn has_only_remains(&self) -> bool {
        let was_used = self.term.within_generation() > 0;
        let may_hold_keys = self.has_damaged_files || was_used;
        self.damaged && self.log.last() == Index(0) && may_hold_keys
    }

    /// Returns whether this replica would vote in an unclean election. If its own copy is better,
    /// it stays silent and campaigns itself.
    ///
    /// It also notes whether the candidate lacks entries. If it backs a request for a vote, it
    /// joins that election and puts off its own.
    pub(super) fn consider_unclean_request<J: Journal>(
        &mut self,
        request: &RequestVote,
        context: &mut Context<'_, J>,
    ) -> bool {
        let is_up_to_date = (request.last_term, request.last) >= self.unclean_rank();
        // A log of another history is no better copy, whatever its term.
        let is_up_to_date = is_up_to_date || self.lacks_kept_history(context);
        // Keys in damaged files are still better than an empty log.
        let would_lose_remains = self.has_only_remains() && request.last == Index(0);
        let is_best = is_up_to_date && !would_lose_remains;
        let backs = context.config.accept_loss && is_best && !self.installing;
        self.unclean.candidate_lacks_entries = request.last_term < self.vote_floor;
        if backs && !request.pre {
            // This generation does not begin without this replica: see `doubt_if_passed_over`.
            self.unclean.joined = self.unclean.joined.max(request.term);
            self.put_off_unclean(context);
        }
        backs
    }

    /// A replica has granted a vote or pre-vote of an unclean election.
    pub(super) fn on_unclean_vote<J: Journal>(
        &mut self,
        from: NodeId,
        vote: &RequestVoteReply,
        context: &mut Context<'_, J>,
    ) {
        let Unclean { term, stage, electorate, votes, .. } = &mut self.unclean;
        let awaited = if vote.pre { Stage::PreVotes } else { Stage::Votes };
        let is_new = electorate.contains(&from) && votes.iter().all(|it| it.node != from);
        if *term == vote.term && *stage == awaited && is_new {
            let boot = context.peers.peer(from).map_or(Boot(0), |peer| peer.boot);
            votes.push(Grant { node: from, boot, damaged: vote.damaged });
            self.count_unclean(context);
        }
    }

    /// The term and vote of this replica are on disk.
    pub(super) fn ask_for_unclean_votes<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if self.unclean.stage == Stage::OwnVote && self.unclean.term == self.term {
            self.put_off_unclean(context);
            self.ask_all(Stage::Votes, context);
        }
    }

    /// Ends the present stage if all replicas have agreed: stands after the pre-votes, and leads
    /// after the votes.
    fn count_unclean<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if !self.unclean.is_unanimous() {
            return;
        }
        let term = self.unclean.term;
        let stage = core::mem::take(&mut self.unclean.stage);
        // A leader has turned up meanwhile, or its snapshot has.
        if self.leader.is_some() || self.installing {
            return;
        }
        if stage == Stage::Votes && term == self.term {
            return self.lead_unclean(context);
        }
        let is_needed = self.needs_unclean_election();
        if term > self.term && is_needed {
            self.stand_unclean(context);
        }
    }

    /// Whether no ordinary election can succeed, by the damage that the pre-votes have reported.
    fn needs_unclean_election(&self) -> bool {
        let Unclean { electorate, votes, .. } = &self.unclean;
        let is_intact = |node: &NodeId| votes.iter().any(|it| it.node == *node && !it.damaged);
        let others = electorate.iter().copied().filter(|node| !is_intact(node));
        let own = (self.damaged || self.lacks_entries()).then_some(self.me);
        let damaged: Vec<_> = others.chain(own).collect();
        self.is_stopped() || self.unclean.missed_move || self.lacks_intact_quorum(&damaged)
    }

    /// Votes for itself. The replica stays a follower meanwhile, as a damaged one must.
    fn stand_unclean<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        self.unclean.joined = self.unclean.term;
        self.follow_with_vote(self.unclean.term, Some(self.me), StepDown::HigherTerm, context);
        self.unclean.stage = Stage::OwnVote;
        self.electing.lost += 1;
        self.put_off_unclean(context);
        context.events.push(Event::Campaigning { partition: self.partition, term: self.term });
    }

    /// From now on, this copy is the partition.
    fn lead_unclean<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        assert!(self.term.is_unclean(), "the term lies above those of the lost disks");
        assert_eq!(self.hard_state_on_disk, (self.term, Some(self.me)), "its own vote is on disk");
        if self.damaged {
            // No entry of this term is on disk before that record. Salvaged files stay damaged
            // until a snapshot replaces them.
            if !self.is_salvaged() {
                context.journal.repaired(self.partition);
            }
            self.damaged = false;
            self.healed = true;
            self.returning = None;
        }
        self.electing = super::election::Electing::default();
        self.lead(context);
    }
}
