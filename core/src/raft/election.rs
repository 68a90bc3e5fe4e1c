//! A candidate: when a replica campaigns, and how it becomes the leader (Raft, section 5.2).
//!
//! 1. Its election timeout ends, and it asks for pre-votes: [`Raft::campaign`].
//! 2. With a majority of those, it raises its term and votes for itself: [`Raft::stand`].
//! 3. Once that vote is on disk, it asks for the others: [`Raft::ask_for_votes`].
//! 4. With a majority of votes, it leads: [`Raft::lead`].
//!
//! The voter's side is in [`vote`](super::vote).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::event::{Event, StepDown};
use crate::ids::{Index, NodeId, Term};
use crate::message::{self, Message, RequestVote, RequestVoteReply};
use crate::raft::slow_disks::PreVote;
use crate::raft::{Context, Journal, Leading, Raft, Role};
use crate::time::{Instant, Span};

/// After a crash, a voter's turn is this part of the election spread: enough for a pre-vote and a
/// sync within a data centre.
const TURNS_IN_SPREAD: u64 = 16;

/// Each lost election doubles the waits of the next one, but at most this often.
const MAX_DOUBLINGS: u32 = 4;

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
    pub(super) vote_due: Option<NodeId>,
    /// The old leader has sent `TimeoutNow` for this campaign: its lease is over.
    pub(super) transferred: bool,
    /// Elections lost in a row: disks may be too slow for the election timeout.
    pub(super) lost: u32,
    /// When the vote of this replica reached its disk, unless a leader was elected since.
    pub(super) voted_at: Option<Instant>,
    pub(super) pre_vote: Option<PreVote>,
}

impl Electing {
    /// A wait that is doubled for each lost election, since slow disks may need more time.
    pub(super) fn backed_off(&self, wait: Span) -> Span {
        Span(wait.0 << self.lost.min(MAX_DOUBLINGS))
    }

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
        let rank = others.take_while(|node| **node != self.me).count() as u64;
        let turn = context.config.timing.election_spread.0 / TURNS_IN_SPREAD;
        // A barred replica keeps its long timeout, so that the others come first.
        if let Some(at) = self.campaign_at.as_mut().filter(|_| !self.barred) {
            *at = context.now.plus(Span(turn * (rank + 1)));
        }
    }

    /// A node is heard again. With it there may be a majority, so a campaign makes sense again.
    pub(crate) fn node_heard<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if self.role != Role::Leader && self.leader.is_none() && self.campaign_at.is_none() {
            self.plan_campaign(Span(0), context);
        }
    }

    /// Whether this replica may become the leader. It must be a voter, and must still have all the
    /// entries and votes that it has promised to keep.
    fn is_eligible(&self) -> bool {
        !self.damaged && !self.lacks_entries() && self.config().is_voter(self.me)
    }

    /// Begins an election timeout: `min`, more for a higher rank, and a random part.
    pub(crate) fn plan_campaign<J: Journal>(&mut self, min: Span, context: &mut Context<'_, J>) {
        if !self.is_eligible() {
            self.campaign_at = None;
            return;
        }
        let config = self.configs.current();
        let timing = &context.config.timing;
        // A sole voter has no rival to keep apart from.
        if config.voters.len() == 1 && config.outgoing.is_empty() {
            self.campaign_at = Some(context.now.plus(min));
            return;
        }
        // Candidates split the votes if they stand at the same time (Raft, section 5.2). Their
        // ranks set them apart in one half of the spread, and chance does so in the other.
        let half_spread = self.electing.backed_off(timing.election_spread).0 / 2;
        let rank = config.voters.iter().position(|node| *node == self.me).unwrap_or_default();
        let by_rank = half_spread * rank as u64 / config.voters.len() as u64;
        let by_chance = context.rng.up_to(half_spread);
        let others_first = if self.barred { timing.election_timeout.0 } else { 0 };
        let wait = Span(by_rank + by_chance + others_first);
        self.campaign_at = Some(context.now.plus(min).plus(wait));
    }

    /// Begins the first election timeout of a process. It is short, since no leader is known.
    pub(crate) fn begin<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let alone = self.config().is_alone();
        let min = if alone { 0 } else { context.config.timing.election_timeout.0 / 4 };
        self.plan_campaign(Span(min), context);
    }

    /// The election timeout has ended: asks for pre-votes (Ongaro's thesis, section 9.6). They
    /// raise no term, so a replica that cannot win deposes no leader.
    pub(crate) fn campaign<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if self.role == Role::Leader || !self.is_eligible() {
            self.campaign_at = None;
            return;
        }
        // No majority could answer: the next campaign waits for `node_heard`.
        let is_heard = |node| node == self.me || context.peers.alive(node);
        if !self.config().quorum(is_heard) {
            self.campaign_at = None;
            return;
        }

        // Whatever stops this campaign below, the replica tries again after the next timeout.
        self.plan_campaign(context.config.timing.election_timeout, context);
        if self.is_stopped() || self.is_election_under_way(context) {
            return;
        }
        // A majority with faster disks can elect a better leader.
        if self.is_outpaced(context) {
            return;
        }
        // A leader appends to its log, and a snapshot is about to replace this one.
        if self.installing {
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
        // A sole voter is a majority by itself.
        if self.won() {
            self.stand(false, context);
        } else {
            self.request_votes(true, context);
        }
    }

    /// Whether slow disks explain why the last election has no winner yet. A new one would need the
    /// same disks again, so it would end no sooner.
    fn is_election_under_way<J>(&self, context: &Context<'_, J>) -> bool {
        let is_voting_for_itself = self.role == Role::Candidate && !self.hard_state_is_durable();
        is_voting_for_itself
            || self.is_saving_vote()
            || self.awaits_votes(context)
            || self.expected_candidate(context).is_some()
            || self.may_yet_win(context)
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
        // The election counts as lost until a leader is known.
        self.electing.lost += 1;
        self.following.restart();
        self.plan_campaign(context.config.timing.election_timeout, context);
        self.write_hard_state(context);
        context.events.push(Event::Campaigning { partition: self.partition, term: self.term });
        if self.hard_state_is_durable() {
            self.ask_for_votes(context);
        }
    }

    /// The candidate's own vote is on disk: counts it, and asks the other voters.
    pub(super) fn ask_for_votes<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if !self.electing.votes.contains(&self.me) {
            self.electing.votes.push(self.me);
        }
        if self.won() {
            self.lead(context);
            return;
        }
        self.electing.voted_at = Some(context.now);
        // The sync of the own vote may have used up the election timeout: it begins again. This
        // election counts as lost already, so one doubling is taken back.
        let timeout = self.electing.backed_off(context.config.timing.election_timeout).0 / 2;
        self.plan_campaign(Span(timeout), context);
        self.request_votes(false, context);
    }

    /// Asks all other voters for their votes, or for pre-votes if `pre` is set.
    fn request_votes<J: Journal>(&self, pre: bool, context: &mut Context<'_, J>) {
        for node in self.config().members() {
            if node != self.me && self.config().is_voter(node) {
                self.request_vote(node, pre, context);
            }
        }
    }

    fn request_vote<J: Journal>(&self, to: NodeId, pre: bool, context: &mut Context<'_, J>) {
        let request = RequestVote {
            partition: self.partition,
            // A pre-vote asks about the term in which this replica would stand.
            term: Term(self.term.0 + u64::from(pre)),
            last: self.log.last(),
            last_term: self.log.last_term(),
            pre,
            transfer: !pre && self.electing.transferred,
            pair: self.config().is_in_pair(to),
        };
        message::send(context.sends, to.0, &Message::RequestVote(request));
    }

    /// Another replica asks for pre-votes at the same time. This one repeats its request or gives
    /// way, because otherwise both might wait for an election timeout.
    pub(super) fn meet_rival<J: Journal>(
        &mut self,
        rival: NodeId,
        request: &RequestVote,
        context: &mut Context<'_, J>,
    ) {
        assert_eq!(self.role, Role::PreCandidate, "only a pre-vote can be given up or repeated");
        let first = self.config().voters.iter().find(|node| [rival, self.me].contains(node));
        let rival_end = (request.last_term, request.last);
        let own_end = (self.log.last_term(), self.log.last());
        match rival_end.cmp(&own_end) {
            // The rival may have ignored the request while it still heard a leader.
            Ordering::Less if !self.electing.votes.contains(&rival) => {
                self.request_vote(rival, true, context);
            }
            // Each would get the pre-vote of the other, and then they would split the votes.
            Ordering::Equal if first == Some(&rival) => self.role = Role::Follower,
            Ordering::Less | Ordering::Equal | Ordering::Greater => {}
        }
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

    /// A voter has answered. With a majority, the campaign takes its next step.
    pub(crate) fn on_request_vote_reply<J: Journal>(
        &mut self,
        from: NodeId,
        vote: &RequestVoteReply,
        context: &mut Context<'_, J>,
    ) {
        if !vote.granted {
            return self.on_vote_refused(from, vote, context);
        }
        if vote.term.is_unclean() {
            return self.on_unclean_vote(from, vote, context);
        }
        let is_vote_of_term = !vote.pre && vote.term == self.term;
        if is_vote_of_term && self.role == Role::PreCandidate {
            self.resume_candidacy();
        }
        if !self.counts_vote(vote) {
            return;
        }
        // The votes of damaged replicas count only in a pair, so they are kept apart.
        let Electing { votes, damaged_votes, .. } = &mut self.electing;
        let votes = if vote.damaged { damaged_votes } else { votes };
        if !votes.contains(&from) {
            votes.push(from);
        }
        if self.won() {
            if vote.pre { self.stand(false, context) } else { self.lead(context) }
        }
    }

    fn on_vote_refused<J: Journal>(
        &mut self,
        from: NodeId,
        refusal: &RequestVoteReply,
        context: &mut Context<'_, J>,
    ) {
        // The term of this replica is over (Raft, section 5.1).
        if refusal.term > self.term {
            self.follow(refusal.term, StepDown::HigherTerm, context);
            return;
        }
        // The candidate no longer waits for this voter, however slow its disk is.
        let is_of_term = !refusal.pre && refusal.term == self.term;
        if is_of_term && !self.electing.refusals.contains(&from) {
            self.electing.refusals.push(from);
        }
    }

    /// Whether a granted vote answers the present request, and this replica can still use it.
    fn counts_vote(&self, vote: &RequestVoteReply) -> bool {
        // A snapshot is about to replace the log, so this replica cannot lead.
        if self.installing {
            return false;
        }
        if vote.pre {
            return self.role == Role::PreCandidate && vote.term == Term(self.term.0 + 1);
        }
        // The voter may have chosen another candidate since a vote of an earlier term.
        let is_of_term = vote.term == self.term;
        // A candidate counts its own vote once that is on disk, and asks for no other before.
        let has_asked = self.role == Role::Candidate && self.electing.votes.contains(&self.me);
        is_of_term && has_asked
    }

    /// Whether the votes elect this replica.
    fn won(&self) -> bool {
        if self.is_blank() && self.role == Role::PreCandidate {
            // From the first term on, a majority decides. So all replicas must take part by then.
            return self.config().members().iter().all(|node| self.electing.votes.contains(node));
        }
        self.config().elects(&self.electing.votes, &self.electing.damaged_votes)
    }

    /// `TimeoutNow`: the leader transfers leadership to this replica, which stands at once and
    /// without pre-votes (Ongaro's thesis, section 3.10).
    pub(crate) fn on_timeout_now<J: Journal>(
        &mut self,
        from: NodeId,
        term: Term,
        last: Index,
        context: &mut Context<'_, J>,
    ) {
        let can_lead = self.role == Role::Follower && self.is_eligible() && !self.installing;
        if !can_lead {
            return;
        }
        // With wrong keys or a stalled disk, this replica would be a bad successor.
        if self.barred || self.is_outpaced(context) {
            return;
        }
        // The winner of a transfer waits for no lease, so a late order must have no effect. A
        // leader that has appended more since then may be reading by its lease again.
        let is_from_leader = term == self.term && self.leader == Some(from);
        if is_from_leader && self.log.last() == last {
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

    /// Becomes the leader of the current term.
    pub(super) fn lead<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        assert!(!self.damaged, "a damaged replica cannot lead");
        self.role = Role::Leader;
        self.leader = Some(self.me);
        self.note_leader(self.me, context.boot);
        self.refused_in = None;
        self.campaign_at = None;
        self.electing.end();
        let hold_until = self.end_of_earlier_leases(context);
        self.leading = Some(Box::new(Leading::new(self, hold_until, context.now)));
        self.electing.votes.clear();
        context.events.push(Event::Leading { partition: self.partition, term: self.term });
    }
}
