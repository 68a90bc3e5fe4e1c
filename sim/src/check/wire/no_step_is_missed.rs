//! **`NoStepIsMissed`**: a replica takes each step of Raft as soon as it can, and repeats none
//! without a cause. Otherwise a timeout would take that step later, and hide the mistake.
//!
//! * A voter without a leader takes the term of each candidate.
//! * A leader commits what a majority has, once no earlier lease can last. After a transfer there
//!   is none.
//! * It passes a new commit index to the followers that keep up: beside a reply to their commands,
//!   and otherwise within 10 ms. It passes a new round to all voters.
//! * It stops counting a follower that reports damage, and probes one whose connection has broken.
//! * It goes back in its log no further than a follower has asked, and appends nothing behind
//!   `TimeoutNow`.
//!
//! Finds: `TransferAwaitsLease`, `TransferAmidLargeWrite`, `NoticeHasNoTimer`,
//! `ReplyLeavesWithoutNotice`.

use std::collections::BTreeMap;

use driftless_core::{Boot, Index, Instant, NodeId, Role, Span, Term};

use super::frames::{Append, Body, Frame};
use super::{Details, Step, require};
use crate::check::observe::NodeSet;

/// The name in violations.
pub(crate) const NAME: &str = "NoStepIsMissed";

/// The longest time until a leader tells a follower of a commit.
const NOTICE_WITHIN: Span = Span::millis(10);

/// What a replica owes.
#[derive(Debug, Default)]
pub(super) struct Duties {
    /// The last term for which it has stood by order of its leader.
    heir_in: Option<Term>,
    /// How many reads have needed a round.
    asked: u64,
    leadership: Option<Leadership>,
}

/// One term in which the replica leads.
#[derive(Debug)]
struct Leadership {
    term: Term,
    /// No earlier lease outlasts this.
    free_at: Instant,
    /// Its last entry when it was elected.
    inherited: Index,
    /// The newest round of an earlier turn.
    round: u64,
    /// Its last entry when it told a successor to take over, while that order stands.
    handed_over_at: Option<Index>,
    followers: BTreeMap<NodeId, Follower>,
}

/// What has passed between a leader and a follower.
#[derive(Debug, Default)]
struct Follower {
    boot: Boot,
    /// The lowest index that it has acknowledged or asked for.
    lowest: Option<Index>,
    round_sent: u64,
    needs_probe: bool,
    notice: Option<Notice>,
}

/// A commit index that a follower has not been sent yet.
#[derive(Clone, Copy, Debug)]
struct Notice {
    commit: Index,
    due: Instant,
}

impl Duties {
    pub(super) fn check(&mut self, step: &Step<'_>, details: Details) -> Result<(), String> {
        let new = step.after();
        let claims = |it: &&Frame| matches!(it.body, Body::AskVote(ask) if ask.is_transfer);
        self.heir_in = step.sent().find(claims).map(|it| it.term).or(self.heir_in);
        let has_asked = std::mem::replace(&mut self.asked, details.rounds.asked) < self.asked;
        self.leadership
            .take_if(|leadership| new.role != Role::Leader || leadership.term != new.term);
        if new.role != Role::Leader {
            return takes_term(step);
        }
        let lease = match details.lease {
            _ if self.heir_in == Some(new.term) => 0,
            // Without a configuration in its log, the settings decide.
            _ if step.before().last == Index(0) => u64::MAX,
            logged => logged,
        };
        let leadership = self.leadership.get_or_insert_with(|| Leadership::new(step, lease));
        leadership.hears(step)?;
        leadership.sends(step, details.sends_snapshot)?;
        leadership.hands_over(step, details.has_ordered)?;
        leadership.spreads_commit(step, details.sends_snapshot)?;
        if step.traffic.is_disturbed {
            return Ok(());
        }
        leadership.commits(step)?;
        leadership.spreads_round(step)?;
        if has_asked && step.before().term == new.term {
            leadership.round = details.rounds.asked_round;
        }
        Ok(())
    }
}

impl Leadership {
    fn new(step: &Step<'_>, lease: u64) -> Self {
        Self {
            term: step.after().term,
            free_at: Instant(step.traffic.now.0.saturating_add(lease)),
            inherited: step.before().last.min(step.after().last),
            round: 0,
            handed_over_at: None,
            followers: BTreeMap::new(),
        }
    }

    /// Follows the replies of a turn.
    fn hears(&mut self, step: &Step<'_>) -> Result<(), String> {
        for peer in &step.traffic.resets {
            self.followers.entry(*peer).or_default().needs_probe =
                step.before().role == Role::Leader;
        }
        let mut damaged = BTreeMap::new();
        for frame in step.received().filter(|it| it.term == self.term) {
            let (boot, named, is_damaged) = match frame.body {
                Body::Ack(it) => (it.boot, Some(it.matched).filter(|it| it.0 > 0), it.is_damaged),
                Body::Refusal(it) => (it.boot, Some(it.hint), it.is_damaged),
                // A candidate ignores the replies that precede its victory.
                Body::Vote(_) if step.before().role != Role::Leader => {
                    damaged.clear();
                    continue;
                }
                _ => continue,
            };
            let follower = self.followers.entry(frame.peer).or_default();
            follower.lowest = follower.lowest.into_iter().chain(named).min();
            follower.needs_probe = false;
            let is_heard = boot >= follower.boot && step.has_taken(frame);
            follower.boot = follower.boot.max(boot);
            damaged.insert(frame.peer, is_damaged && is_heard);
        }
        for (node, _) in damaged.into_iter().filter(|it| it.1 && step.before().voters.has(it.0)) {
            let is_counted =
                step.after().voters.has(node) && !step.after().damaged_followers.has(node);
            require!(!is_counted, "counts node {}, which has reported damage", node.0);
        }
        Ok(())
    }

    /// Follows the appends of a turn. The first entries of earlier terms precede a snapshot.
    fn sends(&mut self, step: &Step<'_>, sends_snapshot: bool) -> Result<(), String> {
        for (node, append) in appends(step) {
            let follower = self.followers.entry(node).or_default();
            follower.round_sent = follower.round_sent.max(append.round);
            if !append.has_entries || sends_snapshot {
                continue;
            }
            // Entries from a file leave as its read ends, perhaps before a reset of that turn.
            let is_stored = append.previous < step.before().before;
            let precedes_reset = is_stored && step.traffic.resets.contains(&node);
            let is_probe = !precedes_reset && std::mem::take(&mut follower.needs_probe);
            let goes_on = is_probe && !append.asks_reply;
            require!(!goes_on, "sends entries to node {} without a probe after a reset", node.0);
            let lowest = follower.lowest.map_or(self.inherited, |it| it.min(self.inherited));
            require!(
                append.previous >= lowest,
                "sends entries that node {} has not asked for; from {} on, instead of {}",
                node.0,
                append.previous.next().0,
                lowest.next().0
            );
        }
        Ok(())
    }

    /// A further entry would make the log of the successor too old for the vote of this replica.
    fn hands_over(&mut self, step: &Step<'_>, has_ordered: bool) -> Result<(), String> {
        let last = step.after().last;
        let orders = step.sent().any(|it| matches!(it.body, Body::TimeoutNow { .. }));
        let earlier = self.handed_over_at.filter(|_| has_ordered);
        self.handed_over_at = if orders { Some(last) } else { earlier };
        let has_grown = self.handed_over_at.is_some_and(|it| it < last);
        require!(!has_grown, "appends entry {} after `TimeoutNow`", last.0);
        Ok(())
    }

    fn commits(&self, step: &Step<'_>) -> Result<(), String> {
        let old = step.before();
        let new = step.after();
        let may_wait = step.traffic.now < self.free_at && new.commit <= self.inherited;
        if new.commit == new.last || may_wait || old.voters != new.voters {
            return Ok(());
        }
        let own = (step.replica.node, new.durable);
        let disks = || step.observed.matched.iter().copied().chain([own]);
        for (_, index) in disks().filter(|it| it.1 > new.commit) {
            let holders: NodeSet = disks().filter(|it| it.1 >= index).map(|it| it.0).collect();
            let is_own = step.observed.log.entry(index).is_some_and(|it| it.0 == self.term);
            let is_due = is_own && new.voters.is_quorum(holders);
            require!(!is_due, "does not commit entry {}, which a majority has", index.0);
        }
        Ok(())
    }

    /// The follower whose reply has just arrived keeps up, unless it needs entries from files, or
    /// gets none for its full disk.
    fn spreads_commit(&mut self, step: &Step<'_>, sends_snapshot: bool) -> Result<(), String> {
        let old = step.before();
        let new = step.after();
        let has_committed = new.commit > old.commit && old.role == Role::Leader;
        for &(node, matched) in step.observed.matched {
            let owed = &mut self.followers.entry(node).or_default().notice;
            let has_advanced = step.replica.matched.iter().any(|it| it.0 == node && it.1 < matched);
            let is_new = has_committed && has_advanced && matched >= new.commit;
            if is_new {
                let due = owed.map_or(step.traffic.now.plus(NOTICE_WITHIN), |it| it.due);
                *owed = Some(Notice { commit: new.commit, due });
            }
            let Some(Notice { commit, due }) = *owed else { continue };
            let is_told = appends(step).any(|it| it.0 == node && it.1.commit >= commit);
            let refuses = |it: &Frame| it.peer == node && matches!(it.body, Body::Refusal(_));
            let is_disturbed = step.traffic.is_disturbed
                || step.received().any(refuses)
                || step.traffic.resets.contains(&node);
            // It has lost entries, or gets a copy instead of appends.
            let starts_over = matched < commit || (sends_snapshot && !is_new);
            if is_told || is_disturbed || starts_over || new.spared.has(node) {
                *owed = None;
                continue;
            }
            let replies = |it: &Frame| it.peer == node && matches!(it.body, Body::ForwardReply);
            // A receipt releases the reply to PUBLISH, which has no entry.
            let mut arrived = step.traffic.received.iter().chain(&step.traffic.handoffs);
            let has_receipt = arrived.any(|it| matches!(it.body, Body::Delivery));
            require!(
                !is_new || has_receipt || !step.sent().any(replies),
                "replies to node {} without its commit index {}",
                node.0,
                commit.0
            );
            let is_planned = step.traffic.wake_at.is_some_and(|at| at <= due);
            require!(is_planned, "does not tell node {} of its commit index {}", node.0, commit.0);
        }
        Ok(())
    }

    /// A round may begin after the appends of its turn, and then leaves with the next.
    fn spreads_round(&mut self, step: &Step<'_>) -> Result<(), String> {
        let round = std::mem::take(&mut self.round);
        let is_voter =
            |node: &NodeId| step.before().voters.has(*node) && step.after().voters.has(*node);
        for node in step.observed.matched.iter().map(|it| it.0).filter(is_voter) {
            let sent = self.followers.get(&node).map_or(0, |it| it.round_sent);
            require!(sent >= round, "does not ask node {} to confirm round {round}", node.0);
        }
        Ok(())
    }
}

fn takes_term(step: &Step<'_>) -> Result<(), String> {
    let old = step.before();
    let new = step.after();
    let is_intact = !old.damaged && !new.damaged;
    // It may have won an election within the turn, or followed a leader for a moment.
    let is_append = |it: &Frame| matches!(it.body, Body::Append(_));
    let may_have_had_leader = old.last != new.last || step.received().any(is_append);
    let is_free = old.leader.is_none() && new.leader.is_none() && !may_have_had_leader && is_intact;
    for frame in step.received().filter(|it| step.has_taken(it) && !it.term.is_unclean()) {
        let Body::AskVote(ask) = frame.body else { continue };
        let is_due = is_free && !ask.is_pre;
        let candidate = frame.peer.0;
        require!(!is_due || new.term >= frame.term, "ignores the candidacy of node {candidate}");
    }
    Ok(())
}

fn appends<'a>(step: &'a Step<'_>) -> impl Iterator<Item = (NodeId, Append)> + 'a {
    step.sent().filter_map(|frame| match frame.body {
        Body::Append(append) => Some((frame.peer, append)),
        _ => None,
    })
}
