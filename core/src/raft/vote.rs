//! A voter: decides whether a candidate gets its vote or pre-vote.
//!
//! **Invariant: a replica votes for at most one candidate in a term, and the vote leaves only once
//! it is on disk.** Any two majorities share a voter, so a term has at most one leader.
//!
//! A voter says no in one of two ways. It *ignores* a request if it takes no part in that election.
//! Then it sends nothing, and keeps its term. It *refuses* a request by a reply that names its
//! term, from which a candidate learns whether its own term is over.
//!
//! The candidate's side is in [`election`](super::election).

use crate::event::StepDown;
use crate::ids::{Index, NodeId, Term};
use crate::message::{self, Message, RequestVote, RequestVoteReply};
use crate::peers::Peers;
use crate::raft::{Context, Journal, Raft, Role};

/// What a reply says about a vote or a pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    Granted,
    Refused,
}

impl Raft {
    /// `RequestVote` from a candidate. The rules here come first. Those that differ between
    /// pre-votes and votes follow in [`Self::decide_pre_vote`] and [`Self::decide_vote`].
    pub(crate) fn on_request_vote<J: Journal>(
        &mut self,
        from: NodeId,
        request: &RequestVote,
        context: &mut Context<'_, J>,
    ) {
        let is_unclean = request.term.is_unclean();

        // An unclean election may lose writes. So each voter must accept that loss, and must have
        // no better copy than the candidate.
        if is_unclean && !self.consider_unclean_request(request, context) {
            return;
        }

        // A damaged disk may have forgotten a vote in this term, or an entry that the candidate
        // lacks. Two kinds of elections allow for that, because they need every voter: an unclean
        // one, and one between two voters (see `repair`).
        let is_damaged_in_pair = self.damaged && request.pair;
        let may_vote = !self.damaged || is_unclean || is_damaged_in_pair;
        if !may_vote {
            return;
        }

        // Only an operator chooses between two histories.
        if self.is_stopped() && !is_unclean {
            return;
        }

        // The candidate's term is over (Raft, section 5.1).
        if request.term < self.term {
            self.refuse_vote(from, request, context);
            return;
        }

        // A node that was cut off or removed must not depose a working leader. Only the leader
        // itself may allow that, by a transfer (Ongaro's thesis, section 4.2.3).
        if self.hears_leader_other_than(from, context.peers) && !request.transfer {
            return;
        }

        // Slow disks may be a reason to put off the next ordinary election.
        if request.pre && !is_unclean && self.withholds_pre_vote(from, context) {
            return;
        }

        // `consider_unclean_request` has compared the copies of an unclean election. In a pair, the
        // intact voter has every committed entry, whatever the damaged log holds.
        let is_exempt_from_log_check = is_unclean || is_damaged_in_pair;
        let passes_log_check = self.is_candidate_up_to_date(request) || is_exempt_from_log_check;
        if request.pre {
            self.decide_pre_vote(from, request, passes_log_check, context);
        } else {
            self.decide_vote(from, request, passes_log_check, context);
        }
    }

    /// Whether this replica leads, or hears a leader. A leader that asks for votes has stepped
    /// down, so the candidate does not count as one.
    fn hears_leader_other_than(&self, candidate: NodeId, peers: &Peers) -> bool {
        let Some(leader) = self.leader else { return false };
        if leader == self.me {
            return true;
        }
        leader != candidate && peers.alive(leader)
    }

    /// Whether a pre-vote would do harm now. These rules serve progress, and safety needs none of
    /// them: see [`slow_disks`](super::slow_disks).
    fn withholds_pre_vote<J>(&self, candidate: NodeId, context: &Context<'_, J>) -> bool {
        // The next election would begin before any node knows of this replica's vote.
        if self.is_saving_vote() {
            return true;
        }
        // The next election would end a candidacy that slow voters can still decide.
        if self.may_yet_win(context) {
            return true;
        }
        // A disk that hangs would promise a vote that never comes, and so split the votes.
        if self.is_outpaced(context) {
            return true;
        }
        // Another node has the pre-vote of this replica, and may be syncing its own vote.
        self.expected_candidate(context).is_some_and(|expected| expected != candidate)
    }

    /// The election restriction (Raft, section 5.4.1): the candidate's log must end in a later term
    /// than this one, or in the same term and be at least as long.
    ///
    /// A committed entry is on a majority, and the winner needs a vote from that majority. So every
    /// leader has all committed entries. A replica that has dropped its log stands for the dropped
    /// entries by its `vote_floor`.
    fn is_candidate_up_to_date(&self, request: &RequestVote) -> bool {
        let candidate_end = (request.last_term, request.last);
        let own_end = (self.log.last_term(), self.log.last());
        let floor = (self.vote_floor, Index(0));
        candidate_end >= own_end && candidate_end >= floor
    }

    /// Says whether this replica would vote in the term of the request (Ongaro's thesis, section
    /// 9.6). That is no promise, so it needs no disk, and it is safe if several candidates get it.
    /// Only to avoid split votes does [`Self::withholds_pre_vote`] favour one candidate at a time.
    fn decide_pre_vote<J: Journal>(
        &mut self,
        from: NodeId,
        request: &RequestVote,
        passes_log_check: bool,
        context: &mut Context<'_, J>,
    ) {
        // The candidate asks about a term that has begun already.
        if request.term <= self.term {
            self.refuse_vote(from, request, context);
            return;
        }

        if passes_log_check {
            let reply = self.vote_reply(request.term, Decision::Granted);
            send_reply(from, RequestVoteReply { pre: true, ..reply }, context);
        } else {
            // The candidate may lack a committed entry.
            self.refuse_vote(from, request, context);
        }

        // The rest keeps ordinary candidates from splitting the votes.
        if request.term.is_unclean() {
            return;
        }
        if self.role == Role::PreCandidate {
            self.meet_rival(from, request, context);
        } else if passes_log_check {
            self.note_pre_vote(from, request.term, context.now);
        }
    }

    /// Grants or refuses the vote of a term (Raft, figure 2).
    fn decide_vote<J: Journal>(
        &mut self,
        from: NodeId,
        request: &RequestVote,
        passes_log_check: bool,
        context: &mut Context<'_, J>,
    ) {
        // A later term ends the present one, even if its candidate is refused (Raft, section 5.1).
        if request.term > self.term {
            // On disk, an unclean term without a vote means damage. So both go into one record.
            let vote = request.term.is_unclean().then_some(from);
            self.follow_with_vote(request.term, vote, StepDown::HigherTerm, context);
        }

        // A term has one vote, and the first candidate gets it (Raft, section 5.2). That candidate
        // may ask again.
        if self.vote.is_some_and(|vote| vote != from) {
            self.refuse_vote(from, request, context);
            return;
        }

        // The candidate may lack a committed entry.
        if !passes_log_check {
            self.refuse_vote(from, request, context);
            return;
        }

        if self.vote.is_none() {
            self.vote = Some(from);
            self.write_hard_state(context);
            // The candidate gets a whole election timeout to win.
            self.plan_campaign(context.config.timing.election_timeout, context);
        }

        // A vote that a crash erases could be given twice (Ongaro's thesis, section 3.8). So the
        // reply waits for `hard_state_durable`, unless the vote is on disk already.
        self.electing.vote_due = Some(from);
        if self.hard_state_is_durable() {
            self.grant_vote_due(context);
        }
    }

    /// Sends the vote, which is on disk now.
    pub(super) fn grant_vote_due<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let Some(candidate) = self.electing.vote_due.take() else { return };
        // A later term may have cleared the vote while the disk was syncing.
        let has_vote = self.vote == Some(candidate);
        if !has_vote {
            return;
        }
        self.electing.voted_at = Some(context.now);
        // The sync may have used up the election timeout, so that begins again.
        self.plan_campaign(context.config.timing.election_timeout, context);
        send_reply(candidate, self.vote_reply(self.term, Decision::Granted), context);
    }

    /// Refuses a vote or a pre-vote. The reply names the term of this replica.
    fn refuse_vote<J>(&self, to: NodeId, request: &RequestVote, context: &mut Context<'_, J>) {
        let reply = self.vote_reply(self.term, Decision::Refused);
        send_reply(to, RequestVoteReply { pre: request.pre, ..reply }, context);
    }

    /// The reply that grants or refuses a vote in `term`. For a pre-vote, the caller sets `pre`.
    fn vote_reply(&self, term: Term, decision: Decision) -> RequestVoteReply {
        // An unclean candidate asks who would elect it in an ordinary election. A voter that would
        // refuse it there is of as little use as a damaged one.
        let would_refuse = term.is_unclean() && self.unclean.candidate_lacks_entries;
        let damaged = self.damaged || would_refuse;
        let granted = decision == Decision::Granted;
        RequestVoteReply { partition: self.partition, term, pre: false, granted, damaged }
    }
}

fn send_reply<J>(to: NodeId, reply: RequestVoteReply, context: &mut Context<'_, J>) {
    message::send(context.sends, to.0, &Message::RequestVoteReply(reply));
}
