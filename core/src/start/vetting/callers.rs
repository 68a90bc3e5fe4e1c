//! Decides which nodes may make this one join their cluster, or end.
//!
//! **Invariant: a node acts on a node of another identity only if its peers lead there.** They lead
//! to the nodes that answer at their addresses, and to all that have shared its identity. Trust
//! goes to a data directory and never to an address, so it does not pass to the next pod.
//!
//! A wiped founder must not found a second cluster. So it also trusts a caller where its peers
//! cannot lead it back:
//!
//! * It has only the default peers.
//! * They [lead nowhere](lead_nowhere).
//! * The caller's cluster has lost the founders that a founding needs: see [`super::survivors`].

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Action;
use super::base::{Base, MAX_NODES};
use super::survivors::{Survivors, Verdict};
use crate::start::greeting::Greeting;
use crate::start::question::{Form, Question, Replies, Target, lead_nowhere};
use crate::start::reasons::Notice;
use crate::time::Instant;

/// Callers that wait for a round. Further ones call again.
const MAX_CALLERS: usize = 16;

/// The trusted nodes, and those that wait for a verdict, by [`Greeting::instance`].
#[derive(Debug, Default)]
pub(super) struct Callers {
    trusted: BTreeSet<u64>,
    waiting: BTreeMap<u64, Greeting>,
    round: Option<Round>,
    /// The earliest time of the next round.
    rests_until: Instant,
}

/// The questions about some callers: to all peers, to each caller, and to its lowest member.
#[derive(Debug, Default)]
struct Round {
    callers: BTreeMap<u64, Greeting>,
    peers: Vec<Replies>,
    /// The inquiries that are under way.
    open: Vec<Inquiry>,
}

#[derive(Clone, Copy, Debug)]
struct Inquiry {
    at: SocketAddr,
    caller: u64,
    /// Whether it goes to the member that the caller has named.
    is_second: bool,
}

impl Round {
    fn inquire(&mut self, inquiry: Inquiry, base: &mut Base) {
        let question = Question { to: Target::Node(inquiry.at), form: Form::Inquiry };
        base.actions.push(Action::Ask(question));
        self.open.push(inquiry);
    }

    /// Takes the reply to an inquiry. Returns its caller, if that has proven to be a survivor.
    fn take_inquiry(
        &mut self,
        response: &Replies,
        survivors: &mut Survivors,
        base: &mut Base,
    ) -> Option<Greeting> {
        let place = self.open.iter().position(|it| response.question.to == Target::Node(it.at));
        let inquiry = self.open.remove(place.expect("each answer has its question"));
        let caller = self.callers.get_mut(&inquiry.caller).expect("a round keeps its callers");
        // Another node may have the address by now.
        let reply = response.greetings().find(|it| it.identity().matches(caller.identity()));
        if let Some(reply) = reply.filter(|_| !inquiry.is_second) {
            caller.statement.clone_from(&reply.statement);
        }
        if !base.config.may_survive(caller) {
            return None;
        }
        if let Some(at) = reply.and_then(|it| it.heard_at).filter(|_| !inquiry.is_second) {
            self.inquire(Inquiry { at, caller: inquiry.caller, is_second: true }, base);
            return None;
        }
        (survivors.judge(caller, reply, base) == Verdict::Survivor).then(|| caller.clone())
    }
}

impl Callers {
    /// Whether the other node is trusted. If not, a later round may check its greeting again.
    pub(super) fn vet(
        &mut self,
        theirs: &Greeting,
        survivors: &mut Survivors,
        base: &mut Base,
    ) -> bool {
        if base.shares_identity(theirs) {
            self.trust(theirs);
        }
        let is_trusted = !base.config.names_peers || self.trusted.contains(&theirs.instance);
        let is_in_doubt = !base.is_founded() || base.is_alone(base.facts.ring);
        if !is_trusted && is_in_doubt {
            survivors.hold_founding_for(theirs, base);
            self.enqueue(theirs);
        }
        is_trusted
    }

    pub(super) fn is_in_round(&self) -> bool {
        self.round.is_some()
    }

    pub(super) fn next_round(&self) -> Option<Instant> {
        (self.round.is_none() && !self.waiting.is_empty()).then_some(self.rests_until)
    }

    /// Finds out where the peers lead, if unknown nodes have called.
    pub(super) fn begin_due_round(&mut self, base: &mut Base) {
        if self.next_round().is_none_or(|due| base.facts.now < due) {
            return;
        }
        assert!(!base.config.peers.is_empty(), "a node without peers trusts all callers");
        for peer in &base.config.peers {
            let question = Question { to: Target::Peer(peer.clone()), form: Form::Greeting };
            base.actions.push(Action::Ask(question));
        }
        let mut round = Round::default();
        for (instance, caller) in core::mem::take(&mut self.waiting) {
            if base.config.could_have_founded(&caller) {
                let inquiry = Inquiry { at: caller.address, caller: instance, is_second: false };
                round.inquire(inquiry, base);
            }
            round.callers.insert(instance, caller);
        }
        self.round = Some(round);
    }

    /// Takes a reply of the round. Returns the nodes that it has made trusted.
    pub(super) fn replied(
        &mut self,
        reply: Replies,
        survivors: &mut Survivors,
        base: &mut Base,
    ) -> Vec<Greeting> {
        let mut round = self.round.take().expect("only a round asks questions");
        let mut trusted = Vec::new();
        if reply.peer().is_some() {
            trusted.extend(reply.greetings().cloned());
            round.peers.push(reply);
        } else {
            trusted.extend(round.take_inquiry(&reply, survivors, base));
        }
        let is_over = round.open.is_empty() && round.peers.len() == base.config.peers.len();
        if is_over {
            let is_needed =
                |caller: &&Greeting| lead_nowhere(&base.config, round.peers.iter(), caller);
            trusted.extend(round.callers.values().filter(is_needed).cloned());
        }
        for theirs in &trusted {
            self.trust(theirs);
        }
        if is_over {
            self.end_round(&round, survivors, base);
        } else {
            self.round = Some(round);
        }
        trusted
    }

    fn end_round(&mut self, round: &Round, survivors: &Survivors, base: &mut Base) {
        self.rests_until = base.facts.now.plus(base.claim.pause);
        for caller in round.callers.values() {
            if survivors.holds_for(caller, base) {
                // It may not call again before the hold ends.
                self.enqueue(caller);
            } else if !self.trusted.contains(&caller.instance) {
                base.report(Notice::Ignored(caller.address));
            }
        }
    }

    fn trust(&mut self, theirs: &Greeting) {
        if self.trusted.len() > MAX_NODES {
            self.trusted.pop_first();
        }
        self.trusted.insert(theirs.instance);
    }

    fn enqueue(&mut self, caller: &Greeting) {
        if self.waiting.len() < MAX_CALLERS {
            self.waiting.insert(caller.instance, caller.clone());
        }
    }
}
