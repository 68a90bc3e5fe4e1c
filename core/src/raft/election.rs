//! Elections: pre-votes, votes and the conditions for both.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::config::{Bug, EngineConfig, Flaw, planted};
use crate::event::{Event, StepDown};
use crate::ids::{Index, NodeId, Term};
use crate::message::{self, Message, RequestVote, RequestVoteReply};
use crate::raft::slow_disks::PreVote;
use crate::raft::{Context, Journal, Leading, Raft, Role};
use crate::time::{Instant, Span};

/// After a crash, a voter's turn is this part of the election spread: enough for a pre-vote and a
/// sync within a data centre.
const TURNS_IN_SPREAD: u64 = 16;

/// The state of a replica that asks for votes or owes one.
#[derive(Debug, Default)]
pub(crate) struct Electing {
    /// Voters that granted the current request.
    pub(crate) votes: Vec<NodeId>,
    /// Damaged voters that granted it.
    damaged_votes: Vec<NodeId>,
    /// Voters that have refused its last candidacy.
    pub(super) refusals: Vec<NodeId>,
    /// The term and the votes of a candidacy that has timed out. A late vote resumes it.
    suspended: Option<(Term, Vec<NodeId>)>,
    /// The candidate whose vote is not on disk yet.
    vote_due: Option<NodeId>,
    /// The old leader has sent `TimeoutNow` for this campaign: its lease is over.
    transferred: bool,
    /// Elections lost in a row: disks may be too slow for the election timeout.
    pub(super) lost: u32,
    /// When the vote of this replica reached its disk, unless a leader was elected since.
    pub(super) voted_at: Option<Instant>,
    pub(super) pre_vote: Option<PreVote>,
}

impl Electing {
    /// A leader is elected.
    pub(super) fn end(&mut self) {
        self.lost = 0;
        self.voted_at = None;
        self.suspended = None;
        self.pre_vote = None;
    }
}

impl Raft {
    /// The leader is not heard any more: the election timeout begins.
    pub(crate) fn leader_lost<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if self.role != Role::Follower {
            return;
        }
        let crashed = self.leader.take().filter(|leader| context.peers.has_crashed(*leader));
        self.plan_campaign(Span(0), context);
        if let Some(leader) = crashed {
            self.hasten_campaign(leader, context);
        }
    }

    /// All voters learn of a crash at about the same time. So they need no random spread, and take
    /// short turns by rank.
    fn hasten_campaign<J: Journal>(&mut self, crashed: NodeId, context: &Context<'_, J>) {
        let others = self.config().voters.iter().filter(|node| **node != crashed);
        let before = others.take_while(|node| **node != self.me).count() as u64;
        let turn = context.config.timing.election_spread.0 / TURNS_IN_SPREAD;
        if let Some(at) = self.campaign_at.as_mut().filter(|_| !self.barred) {
            *at = context.now.plus(Span(turn * (before + 1)));
        }
        if Flaw::CrashEndsLease.active(context.flaw) {
            self.foreign_at = Instant(0);
        }
    }

    /// A node is heard again. With it there may be a majority, so a campaign makes sense again.
    pub(crate) fn node_heard<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if self.role != Role::Leader && self.leader.is_none() && self.campaign_at.is_none() {
            self.plan_campaign(Span(0), context);
        }
    }

    /// Begins an election timeout: `least`, more for a higher rank, and a random part.
    pub(crate) fn plan_campaign<J: Journal>(&mut self, least: Span, context: &mut Context<'_, J>) {
        let config = self.configs.current();
        if self.damaged || self.lacks_entries() || !config.is_voter(self.me) {
            self.campaign_at = None;
            return;
        }
        if config.voters.len() == 1 && config.outgoing.is_empty() {
            self.campaign_at = Some(context.now.plus(least));
            return;
        }
        let rank = config.voters.iter().position(|node| *node == self.me).unwrap_or_default();
        // Candidates split the votes if they stand at the same time. Each lost election doubles the
        // spread, since slow disks may need more time than it leaves.
        let spread = context.config.timing.election_spread.0 << self.electing.lost.min(4);
        let stagger = spread / 2 * rank as u64 / config.voters.len() as u64;
        let others_first = if self.barred { context.config.timing.election_timeout.0 } else { 0 };
        let wait = stagger + context.chance.up_to(spread / 2) + others_first;
        self.campaign_at = Some(context.now.plus(least).plus(Span(wait)));
    }

    /// Begins the first election timeout of a process. It is short, since no leader is known.
    pub(crate) fn begin<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let alone = self.config().is_alone();
        let least = if alone { 0 } else { context.config.timing.election_timeout.0 / 4 };
        self.plan_campaign(Span(least), context);
    }

    /// Asks for pre-votes. That changes no state of others, and not even the term here.
    pub(crate) fn campaign<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let may_lead = !self.damaged && !self.lacks_entries() && self.config().is_voter(self.me);
        if self.role == Role::Leader || !may_lead {
            self.campaign_at = None;
            return;
        }
        if !self.config().quorum(Bug::None, |node| node == self.me || context.peers.alive(node)) {
            // No majority could answer: the next campaign waits for [`Self::node_heard`].
            self.campaign_at = None;
            return;
        }
        self.plan_campaign(context.config.timing.election_timeout, context);
        let voting_for_itself = self.role == Role::Candidate && !self.hard_state_is_durable();
        let goes_on = voting_for_itself
            || self.is_saving_vote(context)
            || self.awaits_votes(context)
            || self.expected_candidate(context).is_some();
        if goes_on || self.may_yet_win(context) || self.is_outpaced(context) || self.installing {
            return;
        }
        if self.role == Role::Candidate {
            self.electing.suspended = Some((self.term, self.electing.votes.clone()));
        }
        self.role = Role::PreCandidate;
        self.leader = None;
        self.electing.votes.clear();
        self.electing.damaged_votes.clear();
        self.electing.votes.push(self.me);
        if self.won(context) || planted!(NoPreVote, context.config.bug) {
            self.stand(false, context);
            return;
        }
        self.request_votes(true, context);
    }

    /// Stands for election in a new term. The requests leave once this node's own vote is on disk.
    /// Otherwise it might stand again in the same term after a crash, and be elected by old votes.
    fn stand<J: Journal>(&mut self, transferred: bool, context: &mut Context<'_, J>) {
        self.note_handover(context);
        self.term = Term(self.term.0 + 1);
        self.vote = Some(self.me);
        self.role = Role::Candidate;
        self.leader = None;
        self.electing.votes.clear();
        self.electing.damaged_votes.clear();
        self.electing.refusals.clear();
        self.electing.transferred = transferred;
        self.electing.lost += 1;
        self.following.restart();
        self.plan_campaign(context.config.timing.election_timeout, context);
        self.write_hard_state(context);
        context.events.push(Event::Campaigning { partition: self.partition, term: self.term });
        if planted!(self.hard_state_is_durable(), context.config.bug, VoteBeforeDurable => true) {
            self.ask_for_votes(context);
        }
    }

    pub(super) fn ask_for_votes<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if !self.electing.votes.contains(&self.me) {
            self.electing.votes.push(self.me);
        }
        if self.won(context) {
            self.lead(context);
            return;
        }
        self.electing.voted_at = Some(context.now);
        // The sync of the own vote may have used up the election timeout: it begins again. It is
        // longer after each lost election.
        let patience = context.config.timing.election_timeout.0 << self.electing.lost.min(4) >> 1;
        self.plan_campaign(Span(patience), context);
        self.request_votes(false, context);
    }

    fn request_votes<J: Journal>(&self, pre: bool, context: &mut Context<'_, J>) {
        for node in self.config().members() {
            if node != self.me && self.config().is_voter(node) {
                self.request_vote(node, pre, context);
            }
        }
    }

    fn request_vote<J: Journal>(&self, to: NodeId, pre: bool, context: &mut Context<'_, J>) {
        let is_ordered =
            self.electing.transferred || Flaw::EveryVoteClaimsTransfer.active(context.flaw);
        let request = RequestVote {
            partition: self.partition,
            term: Term(self.term.0 + u64::from(pre)),
            last: self.log.last(),
            last_term: self.log.last_term(),
            pre,
            transfer: !pre && is_ordered,
            pair: self.config().is_in_pair(to),
        };
        message::send(context.sends, to.0, &Message::RequestVote(request));
    }

    /// A candidate asks for this replica's vote.
    pub(crate) fn on_request_vote<J: Journal>(
        &mut self,
        from: NodeId,
        request: &RequestVote,
        context: &mut Context<'_, J>,
    ) {
        let bug = context.config.bug;
        let is_unclean = request.term.is_unclean();
        if is_unclean && !self.backs_unclean(request, context) {
            return;
        }
        let consents = is_unclean || (self.damaged && request.pair);
        if !planted!(!self.damaged || consents, bug, DamagedVotes => true) {
            return;
        }
        if request.term < self.term {
            self.send_vote(from, self.term, request.pre, false, context);
            return;
        }
        let hears_leader = self.leader.is_some_and(|leader| {
            leader == self.me || (leader != from && context.peers.may_lead(leader))
        });
        // A pre-vote would begin the next election before any node knows of this replica's vote.
        // That of a disk which hangs would promise a vote that never comes, and so split the votes.
        let abstains = || {
            self.is_saving_vote(context)
                || self.may_yet_win(context)
                || self.is_outpaced(context)
                || self.expected_candidate(context).is_some_and(|node| node != from)
        };
        if hears_leader && !request.transfer || request.pre && !is_unclean && abstains() {
            return;
        }
        let own = (self.log.last_term(), self.log.last());
        let up_to_date = (request.last_term, request.last) >= own.max((self.vote_floor, Index(0)));
        let up_to_date = planted!(up_to_date || consents, bug, NoUpToDateCheck => true);
        if request.pre {
            let possible = request.term > self.term;
            let term = if possible && up_to_date { request.term } else { self.term };
            self.send_vote(from, term, true, possible && up_to_date, context);
            if self.role == Role::PreCandidate && possible && !is_unclean {
                self.meet_rival(from, request, context);
            } else if possible && up_to_date && !is_unclean {
                self.note_pre_vote(from, context.now);
            }
            return;
        }
        if request.term > self.term {
            // On disk, an unclean term without a vote means damage.
            let vote = is_unclean.then_some(from);
            self.follow_with_vote((request.term, vote), StepDown::HigherTerm, context);
        }
        let free = planted!(self.vote.is_none_or(|vote| vote == from), bug, VotesTwice => true);
        if !(free && up_to_date) {
            self.send_vote(from, self.term, false, false, context);
            return;
        }
        if self.vote.is_none() {
            self.vote = Some(from);
            self.write_hard_state(context);
            self.plan_campaign(context.config.timing.election_timeout, context);
        }
        self.electing.vote_due = Some(from);
        if planted!(self.hard_state_is_durable(), bug, VoteBeforeDurable => true) {
            self.grant_vote_due(context);
        }
    }

    /// Another replica asks for pre-votes at the same time. This one repeats its request or gives
    /// way, because otherwise both might wait for an election timeout.
    fn meet_rival<J: Journal>(
        &mut self,
        rival: NodeId,
        request: &RequestVote,
        context: &mut Context<'_, J>,
    ) {
        assert_eq!(self.role, Role::PreCandidate, "only a pre-vote can be given up or repeated");
        let first = self.config().voters.iter().find(|node| [rival, self.me].contains(node));
        match (request.last_term, request.last).cmp(&(self.log.last_term(), self.log.last())) {
            // It has no leader now, but may have ignored the request while it still heard one.
            Ordering::Less if !self.electing.votes.contains(&rival) => {
                self.request_vote(rival, true, context);
            }
            // Each would get the pre-vote of the other, and then they would split the votes.
            Ordering::Equal if first == Some(&rival) => self.role = Role::Follower,
            Ordering::Less | Ordering::Equal | Ordering::Greater => {}
        }
    }

    /// Sends the vote, which is on disk now.
    pub(super) fn grant_vote_due<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if let Some(to) = self.electing.vote_due.take()
            && planted!(self.vote == Some(to), context.config.bug, VotesTwice => true)
        {
            self.electing.voted_at = Some(context.now);
            self.plan_campaign(context.config.timing.election_timeout, context);
            self.send_vote(to, self.term, false, true, context);
        }
    }

    fn send_vote<J: Journal>(
        &self,
        to: NodeId,
        term: Term,
        pre: bool,
        granted: bool,
        context: &mut Context<'_, J>,
    ) {
        let damaged = self.damaged || (term.is_unclean() && self.unclean.misses_entries);
        let damaged = planted!(damaged, context.config.bug, DamagedVotes => false);
        let vote = RequestVoteReply { partition: self.partition, term, pre, granted, damaged };
        message::send(context.sends, to.0, &Message::RequestVoteReply(vote));
    }

    /// Pre-votes change no term, so the election of this term is still open. A new one would need
    /// the slow disk of the same voter again.
    fn resume_candidacy(&mut self) {
        if let Some((_, votes)) = self.electing.suspended.take_if(|(term, _)| *term == self.term) {
            assert_eq!(self.vote, Some(self.me), "it has stood in this term");
            self.role = Role::Candidate;
            self.electing.votes = votes;
            self.electing.damaged_votes.clear();
        }
    }

    /// A voter has answered.
    pub(crate) fn on_request_vote_reply<J: Journal>(
        &mut self,
        from: NodeId,
        vote: &RequestVoteReply,
        context: &mut Context<'_, J>,
    ) {
        if !vote.granted {
            if vote.term > self.term {
                self.follow(vote.term, StepDown::HigherTerm, context);
            } else if !vote.pre && vote.term == self.term && !self.electing.refusals.contains(&from)
            {
                self.electing.refusals.push(from);
            }
            return;
        }
        if vote.term.is_unclean() {
            return self.on_unclean_vote(from, vote, context);
        }
        if !vote.pre && vote.term == self.term && self.role == Role::PreCandidate {
            self.resume_candidacy();
        }
        let counts = if self.installing {
            false
        } else if vote.pre {
            self.role == Role::PreCandidate && vote.term == Term(self.term.0 + 1)
        } else {
            let bug = context.config.bug;
            let current = planted!(vote.term == self.term, bug, StaleVoteCounted => true);
            self.role == Role::Candidate && current && self.electing.votes.contains(&self.me)
        };
        if !counts {
            return;
        }
        let Electing { votes, damaged_votes, .. } = &mut self.electing;
        let votes = if vote.damaged { damaged_votes } else { votes };
        if !votes.contains(&from) {
            votes.push(from);
        }
        if self.won(context) {
            if vote.pre { self.stand(false, context) } else { self.lead(context) }
        }
    }

    /// Whether the votes elect this replica.
    fn won<J: Journal>(&self, context: &Context<'_, J>) -> bool {
        if self.is_blank() && self.role == Role::PreCandidate {
            // From the first term on, a majority decides. So all replicas must take part by then.
            return self.config().members().iter().all(|node| self.electing.votes.contains(node));
        }
        self.config().elects(context.config.bug, &self.electing.votes, &self.electing.damaged_votes)
    }

    /// The leader transfers leadership to this replica.
    pub(crate) fn on_timeout_now<J: Journal>(
        &mut self,
        from: NodeId,
        term: Term,
        last: Index,
        context: &mut Context<'_, J>,
    ) {
        let fit = self.role == Role::Follower
            && !self.damaged
            && !self.lacks_entries()
            && !self.installing
            && !self.barred
            && !self.is_outpaced(context)
            && self.config().is_voter(self.me);
        let current = term == self.term && self.leader == Some(from) && self.log.last() == last;
        if fit && current {
            self.stand(true, context);
        }
    }

    /// The leader has stopped leading.
    pub(crate) fn on_resigned<J: Journal>(
        &mut self,
        from: NodeId,
        term: Term,
        context: &mut Context<'_, J>,
    ) {
        if term == self.term && self.leader == Some(from) {
            self.leader_lost(context);
        }
    }

    /// How long the lease of an earlier leader may last after the newest entry here.
    fn longest_lease(&self, config: &EngineConfig) -> Span {
        let logged = self.configs.longest_lease(self.commit);
        let is_known = planted!(logged > Span(0), config.bug, LeaseBySettings => false);
        if is_known { logged } else { Self::lease_bound(config.timing.lease, config) }
    }

    /// Becomes the leader of the current term.
    pub(super) fn lead<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        assert!(!self.damaged, "a damaged replica cannot lead");
        self.role = Role::Leader;
        self.leader = Some(self.me);
        self.campaign_at = None;
        self.electing.end();
        let alone = self.config().is_alone();
        let is_ordered =
            self.electing.transferred && !Flaw::TransferAwaitsLease.active(context.flaw);
        let no_lease = alone || is_ordered;
        let hold_until = if planted!(no_lease, context.config.bug, NoCommitWait => true) {
            context.now
        } else {
            self.foreign_at.plus(self.longest_lease(context.config))
        };
        self.leading = Some(Box::new(Leading::new(self, hold_until, context.now)));
        self.electing.votes.clear();
        context.events.push(Event::Leading { partition: self.partition, term: self.term });
    }
}
