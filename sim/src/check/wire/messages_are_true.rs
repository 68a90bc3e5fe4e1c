//! **`MessagesAreTrue`**: each message of Raft says what its sender truly has, and has a cause.
//!
//! * A candidate is an intact voter without a leader. It names the end of its log, and claims a
//!   transfer only after `TimeoutNow`.
//! * A pre-vote goes to a log that is at least as new, and not from a replica that has a leader.
//!   Only an older log or term is refused one.
//! * Replies say whether their sender is damaged.
//! * A refusal names no earlier entry than the last one that both logs share.
//! * `TimeoutNow` goes to an intact voter that has the whole log.
//!
//! Finds: `EveryVoteClaimsTransfer`.

use driftless_core::{Index, Role};

use super::frames::{AskVote, Body, Frame, Refusal, VoteReply};
use super::{Step, require};

/// The name in violations.
pub(crate) const NAME: &str = "MessagesAreTrue";

pub(super) fn check(step: &Step<'_>) -> Result<(), String> {
    // Unclean elections follow other rules, which `BestCopyLeads` checks.
    step.sent().filter(|frame| !frame.term.is_unclean()).try_for_each(|frame| match frame.body {
        Body::AskVote(ask) => check_candidate(step, frame, ask),
        Body::Vote(vote) => check_damage(step, vote.is_damaged).and(check_vote(step, frame, vote)),
        Body::Ack(ack) => check_damage(step, ack.is_damaged),
        Body::Refusal(it) => check_damage(step, it.is_damaged).and(check_hint(step, frame, it)),
        Body::TimeoutNow { last } => check_order(step, frame, last),
        Body::Append(_)
        | Body::ForwardReply
        | Body::Summary { .. }
        | Body::Fragment
        | Body::Delivery => Ok(()),
    })
}

fn check_candidate(step: &Step<'_>, frame: &Frame, ask: AskVote) -> Result<(), String> {
    let old = step.before();
    let new = step.after();
    let own = step.replica.node;
    require!(!old.damaged || !new.damaged, "asks for a vote although it is damaged");
    require!(old.voters.has(own) || new.voters.has(own), "asks for a vote, but is no voter");
    require!(!keeps_leader(step), "asks for a vote although it has a leader");
    let is_ordered = step.ordered_in.is_some_and(|term| term.0 + 1 >= frame.term.0);
    require!(is_ordered || !ask.is_transfer, "claims a transfer without `TimeoutNow`");
    let end = step.steady_end().unwrap_or(ask.end);
    require!(ask.end == end, "names another end of its log; {:?} instead of {end:?}", ask.end);
    Ok(())
}

/// `VoteIsEarned` checks the votes themselves, which change the state of a replica.
fn check_vote(step: &Step<'_>, frame: &Frame, vote: VoteReply) -> Result<(), String> {
    let old = step.before();
    let new = step.after();
    let candidate = frame.peer;
    let mut asks =
        step.received().filter(|it| it.peer == candidate).filter_map(|it| match it.body {
            Body::AskVote(ask) if ask.is_pre => Some((it.term, ask.end)),
            _ => None,
        });
    let Some(own) = step.steady_end().filter(|_| vote.is_pre && !old.damaged) else {
        return Ok(());
    };
    if vote.is_granted {
        let is_loyal = keeps_leader(step) && new.leader != Some(candidate);
        require!(!is_loyal, "grants a pre-vote although it has a leader");
        let is_earned = asks.any(|(term, end)| term > old.term && end >= own);
        require!(is_earned, "grants a pre-vote to an older log or term");
    } else {
        // A replica that has lost entries of a term refuses all logs that end before it.
        let has_cause = asks.any(|(term, end)| term <= new.term || end < own || end.0 < new.term);
        require!(has_cause, "refuses a pre-vote to a log that is as new as its own");
    }
    Ok(())
}

fn check_damage(step: &Step<'_>, says_damaged: bool) -> Result<(), String> {
    let is_true = says_damaged == step.before().damaged || says_damaged == step.after().damaged;
    require!(is_true, "says that it is {}", if says_damaged { "damaged" } else { "intact" });
    Ok(())
}

fn check_hint(step: &Step<'_>, frame: &Frame, refusal: Refusal) -> Result<(), String> {
    let next = refusal.hint.next();
    if refusal.is_overruled || next >= refusal.refused || step.steady_end().is_none() {
        return Ok(());
    }
    let Some(place) = step.partition.place(frame.peer) else { return Ok(()) };
    let leader = &step.partition.replicas[place];
    let leads = leader.state.role == Role::Leader && leader.state.term == frame.term;
    let is_shared = leader.terms.at(next).is_some_and(|it| step.replica.terms.at(next) == Some(it));
    require!(
        !(leads && is_shared),
        "sends its leader back before entry {}, which both have",
        next.0
    );
    Ok(())
}

fn check_order(step: &Step<'_>, frame: &Frame, last: Index) -> Result<(), String> {
    let new = step.after();
    let heir = frame.peer;
    require!(new.voters.has(heir), "hands over to node {}, which is no voter", heir.0);
    let has_all = last == new.last && step.observed.matched.contains(&(heir, last));
    require!(has_all, "hands over to node {}, which lacks entries or is damaged", heir.0);
    Ok(())
}

/// Whether the replica has the same leader before and after the turn, and no message from it.
fn keeps_leader(step: &Step<'_>) -> bool {
    let old = step.before();
    let new = step.after();
    let may_have_returned = step.traffic.received.iter().any(|it| Some(it.peer) == old.leader);
    old.leader.is_some() && old.leader == new.leader && old.term == new.term && !may_have_returned
}
