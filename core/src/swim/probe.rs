//! Failure detection. Each protocol period, a node pings one member. It visits all members before
//! it repeats one (SWIM, section 4.3). If the member does not answer, other members get a ping-req
//! (section 3.1). If it does not answer them either, they send a nack (Lifeguard). So a failed
//! probe shows whose connection is bad.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::Swim;
use super::config::ClusterOutputs;
use super::member::Member;
use super::message::Message;
use super::view::{Outcome, View};
use crate::event::Liveness;
use crate::ids::NodeId;
use crate::rng::Rng;
use crate::time::{Instant, Span};

/// Chooses the members to probe, and tracks the current probe.
#[derive(Debug)]
pub(crate) struct Prober {
    /// The members left in this round, the next one last.
    round: Vec<NodeId>,
    /// The members that have had their turn in this round.
    visited: BTreeSet<NodeId>,
    /// The suspects that were probed out of turn since another member had its turn.
    out_of_turn: BTreeSet<NodeId>,
    probe: Option<Probe>,
    /// When the next period begins; `None` without other members.
    next_at: Option<Instant>,
    sequence: u32,
    /// By target, the node that last brought a reply to a ping-req. It may be the only one that
    /// reaches both, so it is asked each time.
    helpers: BTreeMap<NodeId, NodeId>,
    /// The last of them. It is the best guess for any other target.
    last_helper: Option<NodeId>,
    rng: Rng,
}

/// A probe without a reply so far.
#[derive(Debug)]
struct Probe {
    target: NodeId,
    incarnation: u64,
    sequence: u32,
    /// When to send ping-reqs; `None` once they are sent.
    indirect_at: Option<Instant>,
    ends_at: Instant,
    helpers_asked: u32,
    nacks: u32,
}

impl Prober {
    /// Its pings count from `sequence`. That should differ between the processes of a node, so that
    /// a late ack for an earlier one answers no probe.
    pub(crate) fn new(sequence: u32, rng: Rng) -> Self {
        Self {
            round: Vec::new(),
            visited: BTreeSet::new(),
            out_of_turn: BTreeSet::new(),
            probe: None,
            next_at: None,
            sequence,
            helpers: BTreeMap::new(),
            last_helper: None,
            rng,
        }
    }

    /// Starts probing, after a random part of the period: nodes that start together then probe at
    /// different times.
    pub(crate) fn wake(&mut self, now: Instant, period: Span) {
        if self.next_at.is_none() {
            self.next_at = Some(now.plus(Span(self.rng.between(1, period.0))));
        }
    }

    /// Adds a new or revived member at a random position of this round. None gets a second turn,
    /// or members that keep changing would prolong the round for ever.
    pub(crate) fn add(&mut self, node: NodeId) {
        let has_had_turn = self.visited.contains(&node);
        if !has_had_turn && !self.round.contains(&node) {
            let at = self.rng.up_to(self.round.len() as u64);
            self.round.insert(at as usize, node);
        }
    }

    /// Stops probing.
    pub(crate) fn stop(&mut self) {
        self.probe = None;
        self.next_at = None;
        self.round.clear();
        self.visited.clear();
        self.out_of_turn.clear();
    }

    /// A new sequence number for a ping.
    pub(crate) fn next_sequence(&mut self) -> u32 {
        self.sequence = self.sequence.wrapping_add(1);
        self.sequence
    }

    /// Handles an ack. Returns whether it answers the current probe.
    pub(crate) fn on_ack(&mut self, sender: NodeId, sequence: u32, target: NodeId) -> bool {
        let probe = self.probe.take_if(|probe| probe.replies_to(sequence, target));
        if probe.is_some() && sender != target {
            self.helpers.insert(target, sender);
            self.last_helper = Some(sender);
        }
        probe.is_some()
    }

    /// Handles a nack for the current probe.
    pub(crate) fn on_nack(&mut self, sequence: u32, target: NodeId) {
        if let Some(probe) = self.probe.as_mut().filter(|f| f.replies_to(sequence, target)) {
            probe.nacks = probe.nacks.saturating_add(1).min(probe.helpers_asked);
        }
    }

    pub(crate) fn wake_at(&self) -> Option<(Instant, &'static str)> {
        let probe = self.probe.as_ref();
        let relay = probe.and_then(|probe| probe.indirect_at).map(|at| (at, "probe timeout"));
        let verdict = probe.map(|probe| (probe.ends_at, "probe failed"));
        [relay, verdict, self.next_at.map(|at| (at, "probe"))].into_iter().flatten().min()
    }

    /// Extends the current probe by the time that this node was suspended.
    pub(crate) fn postpone(&mut self, by: Span) {
        self.next_at = self.next_at.map(|at| at.plus(by));
        if let Some(probe) = &mut self.probe {
            probe.indirect_at = probe.indirect_at.map(|at| at.plus(by));
            probe.ends_at = probe.ends_at.plus(by);
        }
    }

    /// The next member to probe: a suspect that this node could confirm, else the next one in the
    /// round. A suspect goes first again only after another member's turn, or those that keep
    /// refuting would halt the round.
    fn next_target(&mut self, own: NodeId, view: &View) -> Option<NodeId> {
        if let Some(suspect) = view.unconfirmed().find(|it| !self.out_of_turn.contains(it)) {
            self.out_of_turn.insert(suspect);
            return Some(suspect);
        }
        let next = self.next_in_round(own, view)?;
        self.out_of_turn.retain(|it| *it == next);
        Some(next)
    }

    fn next_in_round(&mut self, own: NodeId, view: &View) -> Option<NodeId> {
        // The rest of this round may have no live member. If a new round has none, there is none.
        for _ in 0..2 {
            while let Some(node) = self.round.pop() {
                if node != own && view.member(node).is_some_and(Member::is_live) {
                    self.visited.insert(node);
                    return Some(node);
                }
            }
            // Each round has a new random order, and visits every member. That bounds the time
            // until a failed member is probed (SWIM, section 4.3).
            let all = usize::try_from(view.live()).expect("the number of members is limited");
            self.visited.clear();
            self.round = view.pick(&mut self.rng, all, Member::is_live);
        }
        None
    }
}

impl Probe {
    fn replies_to(&self, sequence: u32, target: NodeId) -> bool {
        self.sequence == sequence && self.target == target
    }
}

impl Swim {
    /// Handles the timers of probing: the end of the current probe, its ping-reqs, and the next
    /// probe.
    pub(super) fn probe_due(&mut self, out: &mut ClusterOutputs) {
        if let Some(probe) = self.prober.probe.take_if(|probe| probe.ends_at <= self.now) {
            self.probe_failed(&probe, out);
        }
        let now = self.now;
        let probe = self.prober.probe.as_mut();
        if probe.is_some_and(|probe| probe.indirect_at.take_if(|at| *at <= now).is_some()) {
            self.probe_indirectly(out);
        }
        if self.prober.next_at.is_some_and(|at| at <= self.now) {
            self.probe_next(out);
        }
    }

    /// Begins a protocol period with a ping to the next member.
    fn probe_next(&mut self, out: &mut ClusterOutputs) {
        assert!(self.prober.probe.is_none(), "a probe ends before the next one begins");
        let Some(target) = self.prober.next_target(self.config.node, &self.view) else {
            self.prober.next_at = None;
            return;
        };
        // A node that may be slow itself probes less often and waits longer (Lifeguard, section 4).
        let period = self.local_health.scale(self.config.timing.probe_every);
        let timeout = self.local_health.scale(self.config.timing.probe_timeout);
        let member = self.view.member(target).expect("targets are members");
        let incarnation = member.incarnation;
        let address = member.address;
        // A ping to a suspect includes the suspicion, so that it can refute it (Lifeguard's buddy
        // system).
        let subject = (member.liveness != Liveness::Alive).then_some(target);
        let sequence = self.prober.next_sequence();
        self.prober.next_at = Some(self.now.plus(period));
        // The timeout only begins the indirect probes. An ack counts until the end of the period.
        self.prober.probe = Some(Probe {
            target,
            incarnation,
            sequence,
            indirect_at: Some(self.now.plus(timeout.min(period))),
            ends_at: self.now.plus(period),
            helpers_asked: 0,
            nacks: 0,
        });
        self.send(address, subject, &Message::Ping { sequence, target }, out);
    }

    /// The target has not answered in time. Only the path to it may be bad, so other members are
    /// asked to ping it (SWIM, section 3.1).
    fn probe_indirectly(&mut self, out: &mut ClusterOutputs) {
        let Some(probe) = self.prober.probe.as_ref() else { return };
        let target = probe.target;
        let sequence = probe.sequence;
        let wait_ms = probe.ends_at.since(self.now).as_millis() as u32;
        let Some(address) = self.view.member(target).map(|member| member.address) else { return };
        let helpers = self.pick_helpers(target);
        let probe = self.prober.probe.as_mut().expect("the probe ran a moment ago");
        probe.helpers_asked = helpers.len() as u32;
        for helper in helpers {
            let to = self.view.member(helper).expect("picked among members").address;
            self.send(to, None, &Message::PingReq { sequence, target, address, wait_ms }, out);
        }
    }

    /// Random members that get a ping-req. One that has helped before is among them.
    fn pick_helpers(&mut self, target: NodeId) -> Vec<NodeId> {
        let fits = |member: &Member| member.node != target && member.liveness == Liveness::Alive;
        let count = self.config.timing.indirect;
        let mut helpers = self.view.pick(&mut self.peers, count as usize, fits);
        let proven = [self.prober.helpers.get(&target).copied(), self.prober.last_helper];
        let mut proven = proven.into_iter().flatten().filter_map(|node| self.view.member(node));
        if let Some(proven) = proven.find(|it| fits(it)).filter(|it| !helpers.contains(&it.node))
            && let Some(last) = helpers.last_mut()
        {
            *last = proven.node;
        }
        helpers
    }

    /// The period has ended without an ack. The target may only be slow, so it becomes a suspect,
    /// and is not yet dead (SWIM, section 4.2).
    fn probe_failed(&mut self, probe: &Probe, out: &mut ClusterOutputs) {
        // A missing nack suggests that this node's own connection is bad.
        self.local_health.increment(match probe.helpers_asked {
            0 => 1,
            helpers_asked => helpers_asked - probe.nacks,
        });
        let target = probe.target;
        let own = self.config.node;
        let outcome = self.view.suspect(target, probe.incarnation, own, self.now);
        self.on_change(target, outcome, out);
        // This node tells the suspect at once, which leaves it the whole timeout to refute.
        if outcome == Outcome::Changed {
            let to = self.view.member(target).expect("the suspect is a member").address;
            self.send(to, Some(target), &Message::Updates, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use core::net::{Ipv4Addr, SocketAddr};

    use super::*;
    use crate::cluster::GossipTiming;
    use crate::rng::Seed;
    use crate::swim::member::Update;

    #[test]
    fn suspects_that_stay_unconfirmed_do_not_halt_the_round() {
        let now = Instant(1);
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let own = Member {
            node: NodeId(1),
            address,
            liveness: Liveness::Alive,
            incarnation: 1,
            fingerprint: 0,
            about: Vec::new(),
            since: now,
        };
        let mut view = View::new(own, GossipTiming::default());
        for node in (2..=6).map(NodeId) {
            let alive = Update {
                node,
                incarnation: 1,
                liveness: Liveness::Alive,
                address,
                fingerprint: 0,
                about: &[],
                suspected_by: Vec::new(),
                gone_seconds: 0,
            };
            view.apply(&alive, now);
        }
        view.suspect(NodeId(2), 1, NodeId(6), now);
        view.suspect(NodeId(3), 1, NodeId(6), now);

        let mut prober = Prober::new(0, Rng::new(Seed::from_number(1), 0));
        let mut next = || prober.next_target(NodeId(1), &view).unwrap().0;
        assert_eq!([next(), next()], [2, 3], "suspects go first");
        let later: BTreeSet<u32> = (0..15).map(|_| next()).collect();
        assert_eq!(later, (2..=6).collect());
    }
}
