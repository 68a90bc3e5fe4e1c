//! The membership machine: SWIM (Das, Gupta, Motivala, DSN 2002) with Lifeguard (Dadgar, Phillips,
//! Currey, DSN 2018). It does not know partitions, keys or logs. Its results are hints for
//! elections.
//!
//! | question | file |
//! |---|---|
//! | When is a member suspected? | [`probe`], with [`indirect`] at its helpers |
//! | When is a suspect declared dead? | [`suspicion`] |
//! | How does a suspect prove that it lives? | [`refute`] |
//! | Which of two updates wins? | [`member`], applied in [`view`] |
//! | How do updates spread? | [`gossip`], and [`anti_entropy`] for those that it misses |
//! | What if this node is the slow one? | [`local_health`] |

mod anti_entropy;
mod config;
mod gossip;
mod indirect;
mod local_health;
mod member;
mod message;
mod probe;
mod refute;
mod scale;
mod seeds;
mod suspicion;
#[cfg(test)]
mod tests;
mod view;

use core::net::SocketAddr;

pub use config::{ClusterConfig, ClusterOutputs, GossipTiming};
pub use member::Member;

use self::gossip::{Gossip, transmit_limit};
use self::indirect::IndirectProbes;
use self::local_health::LocalHealth;
use self::member::{ABOUT_MAX, INCARNATION_MAX, Precedence, Update, is_reachable};
use self::message::{Header, Message, Writer};
use self::probe::Prober;
use self::refute::Presence;
use self::seeds::Seeds;
use self::view::{Expired, Outcome, View};
use crate::event::{Event, Liveness};
use crate::ids::NodeId;
use crate::rng::{Rng, Seed};
use crate::time::{Instant, Span};

/// The most updates to try when a datagram is filled with gossip.
const UPDATES_TRIED: usize = 32;

/// The implementation of [`crate::cluster::Cluster`].
#[derive(Debug)]
pub(crate) struct Swim {
    config: ClusterConfig,
    /// The incarnation of this process. The view has a higher one while another process uses the
    /// same node id.
    incarnation: u64,
    presence: Presence,
    view: View,
    gossip: Gossip,
    local_health: LocalHealth,
    prober: Prober,
    indirect_probes: IndirectProbes,
    seeds: Seeds,
    /// When to compare views next; `None` before the first turn and after leaving.
    compare_at: Option<Instant>,
    /// How often views were compared.
    comparisons: usize,
    /// Randomness for the choice of members, except the order of probes.
    peers: Rng,
    now: Instant,
    wake_at: Option<Instant>,
    started: bool,
}

impl Swim {
    pub(crate) fn new(mut config: ClusterConfig, seed: Seed) -> Self {
        assert!(is_reachable(config.address), "others must be able to reach the address");
        assert!(config.about.len() <= ABOUT_MAX, "the metadata of a node is limited");
        assert!(config.incarnation < INCARNATION_MAX, "incarnations leave room to be raised");
        let timing = &config.timing;
        assert!(
            timing.probe_timeout < timing.probe_every,
            "an indirect probe fits into the period"
        );
        assert!(
            timing.probe_every.0 > 0 && timing.suspicion_min > 0,
            "a suspicion lasts for some time"
        );
        // Scope and flow of an IPv6 address have no meaning on another node.
        config.address = SocketAddr::new(config.address.ip(), config.address.port());
        let own = refute::own_member(&config, config.incarnation, Liveness::Alive, Instant(0));
        Self {
            incarnation: config.incarnation,
            presence: Presence::Member,
            view: View::new(own, config.timing.clone()),
            gossip: Gossip::new(),
            local_health: LocalHealth::new(config.timing.health_max),
            prober: Prober::new(Rng::new(seed, 2).bits() as u32, Rng::new(seed, 0)),
            indirect_probes: IndirectProbes::default(),
            seeds: Seeds::new(&config.seeds, config.address),
            compare_at: None,
            comparisons: 0,
            peers: Rng::new(seed, 1),
            now: Instant(0),
            wake_at: None,
            started: false,
            config,
        }
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> {
        self.view.members()
    }

    /// The local health multiplier; 0 is healthy.
    pub(crate) fn health(&self) -> u32 {
        self.local_health.score()
    }

    /// Starts a turn.
    pub(crate) fn begin(&mut self, now: Instant) {
        assert!(!self.started || self.now < now, "time must move between turns");
        self.now = now;
        if !self.started {
            self.started = true;
            let every = self.config.timing.digest_every;
            self.compare_at = Some(now.plus(Span(self.peers.up_to(every.0))));
            self.gossip.push(self.config.node);
        }
        self.detect_pause();
    }

    pub(crate) fn receive(&mut self, from: SocketAddr, bytes: &[u8], out: &mut ClusterOutputs) {
        let Ok(datagram) = message::read(bytes) else {
            out.events.push(Event::DatagramMalformed { from });
            return;
        };
        let header = datagram.header;
        if header.cluster != self.config.cluster {
            out.events.push(Event::ForeignCluster);
            return;
        }
        if header.node == self.config.node {
            self.on_duplicate(from, header.incarnation, &datagram.updates, out);
            return;
        }
        // The updates come first, so that the reply to the message takes them into account.
        for update in &datagram.updates {
            self.on_update(from, update, out);
        }
        self.seeds.heard(from, header.node, header.incarnation, &self.view);
        let subject = self.check_sender(from, header, &datagram.message, out);
        self.dispatch(header.node, from, subject, datagram.message, out);
    }

    /// Ends a turn: handles due timers and sets the next one.
    pub(crate) fn finish(&mut self, out: &mut ClusterOutputs) {
        if self.presence == Presence::Member {
            self.probe_due(out);
        }
        // After the probes: a failed probe may confirm a suspicion, whose shorter timeout may then
        // be over.
        while let Some(expired) = self.view.expire(self.now) {
            match expired {
                // Only another process with this node's id can have died under that id.
                Expired::Died(node) if node == self.config.node => self.reclaim(out),
                Expired::Died(node) => self.on_change(node, Outcome::Changed, out),
                Expired::Forgotten(node) => self.gossip.remove(node),
            }
        }
        // A nack tells the requester that its own connection works (Lifeguard, section 4).
        for probe in self.indirect_probes.due(self.now) {
            let sequence = probe.sequence;
            let target = probe.target;
            self.send(probe.requester, None, &Message::Nack { sequence, target }, out);
        }
        self.join_due(out);
        self.compare_due(out);
        out.wake_at = self.next_wake();
        self.wake_at = out.wake_at.map(|(at, _)| at);
    }

    pub(crate) fn check(&self) {
        self.view.check();
        self.gossip.check();
        self.local_health.check();
        self.indirect_probes.check();
        assert!(self.incarnation <= INCARNATION_MAX, "incarnations are limited");
        let own = self.view.member(self.config.node).expect("a node knows itself");
        match self.presence {
            Presence::Member => {
                assert_eq!(own.liveness, Liveness::Alive, "a member considers itself alive");
                assert_eq!(own.incarnation, self.incarnation, "the own entry is up to date");
                assert_eq!(own.address, self.config.address, "the own entry is up to date");
            }
            Presence::Superseded => {
                assert!(own.is_live(), "a dead duplicate does not supersede this process");
            }
            Presence::Left => assert!(self.compare_at.is_none(), "no timer runs after leaving"),
        }
        if self.started && self.presence == Presence::Member && self.view.live() > 1 {
            assert!(self.wake_at.is_some(), "a node with other members has a timer");
        }
    }

    /// Handles a message. A reply carries the update about `subject` first.
    fn dispatch(
        &mut self,
        sender: NodeId,
        from: SocketAddr,
        subject: Option<NodeId>,
        message: Message,
        out: &mut ClusterOutputs,
    ) {
        match message {
            Message::Ping { sequence, target } => {
                self.on_ping(from, subject, sequence, target, out);
            }
            Message::PingReq { sequence, target, address, wait_ms } => {
                let wait = Span::millis(u64::from(wait_ms));
                self.on_ping_req(from, sequence, target, address, wait, out);
            }
            Message::Ack { sequence, target } => self.on_ack(sender, sequence, target, out),
            Message::Nack { sequence, target } => self.prober.on_nack(sequence, target),
            Message::Digest { digest } => self.on_digest(from, subject, digest, out),
            Message::Summary { first, last, lines } => {
                self.on_summary(from, first, last, &lines, out);
            }
            Message::Request { nodes } => self.send_updates(from, &nodes, out),
            Message::Updates => {}
        }
    }

    fn on_ping(
        &mut self,
        from: SocketAddr,
        subject: Option<NodeId>,
        sequence: u32,
        target: NodeId,
        out: &mut ClusterOutputs,
    ) {
        // A ping may be meant for another node that used this address before.
        if target == self.config.node && self.presence != Presence::Superseded {
            self.send(from, subject, &Message::Ack { sequence, target }, out);
        }
    }

    /// Pings `target` at `address` for a member that has got no ack from it (SWIM, section 3.1).
    fn on_ping_req(
        &mut self,
        requester: SocketAddr,
        their_sequence: u32,
        target: NodeId,
        address: SocketAddr,
        wait: Span,
        out: &mut ClusterOutputs,
    ) {
        if target == self.config.node {
            return self.on_ping(requester, None, their_sequence, target, out);
        }
        // The numbers of different requesters may collide, so the ping gets one of this node.
        let sequence = self.prober.next_sequence();
        let probes = &mut self.indirect_probes;
        if probes.start(self.now, sequence, requester, their_sequence, target, wait) {
            self.send(address, None, &Message::Ping { sequence, target }, out);
        }
    }

    /// An ack ends this node's own probe, or goes on to the member that has asked for the ping.
    fn on_ack(&mut self, sender: NodeId, sequence: u32, target: NodeId, out: &mut ClusterOutputs) {
        if self.prober.on_ack(sender, sequence, target) {
            self.local_health.decrement();
        } else if let Some(probe) = self.indirect_probes.finish(sequence, target) {
            let message = Message::Ack { sequence: probe.sequence, target };
            self.send(probe.requester, None, &message, out);
        }
    }

    fn on_update(&mut self, from: SocketAddr, update: &Update<'_>, out: &mut ClusterOutputs) {
        if update.node == self.config.node {
            return self.on_own_update(Some(from), update, out);
        }
        let outcome = self.view.apply(update, self.now);
        self.on_change(update.node, outcome, out);
    }

    /// Requests the sender's update if its incarnation is new. Returns the sender if this node
    /// believes it suspect or dead. The reply then includes that update, and the sender can refute
    /// it.
    fn check_sender(
        &mut self,
        from: SocketAddr,
        header: Header,
        message: &Message,
        out: &mut ClusterOutputs,
    ) -> Option<NodeId> {
        let held = self.view.precedence(header.node);
        // Only for messages sent by a timer. Otherwise a node and one that did not admit it could
        // answer each other forever.
        let begins = matches!(message, Message::Ping { .. } | Message::Digest { .. });
        if begins && held.is_none_or(|held| held.incarnation < header.incarnation) {
            let nodes = [header.node].into();
            self.send(from, None, &Message::Request { nodes }, out);
        }
        // A datagram says that its sender is alive in the incarnation of its header.
        let claimed = (header.incarnation, Liveness::Alive);
        let contradicts = |held: Precedence| (held.incarnation, held.liveness) > claimed;
        held.is_some_and(contradicts).then_some(header.node)
    }

    /// Handles a change of another member: reports it, spreads it and probes the member.
    fn on_change(&mut self, node: NodeId, outcome: Outcome, out: &mut ClusterOutputs) {
        if outcome == Outcome::Nothing {
            return;
        }
        self.gossip.push(node);
        // A confirmation spreads, so that others shorten their timeouts. It changes no liveness.
        if outcome == Outcome::Confirmed {
            return;
        }
        let member = self.view.member(node).expect("a changed member is known");
        let liveness = member.liveness;
        let incarnation = member.incarnation;
        out.liveness.push((node, liveness));
        out.events.push(Event::Member { node, liveness, incarnation });
        if member.is_live() && self.presence == Presence::Member {
            self.prober.add(node);
            self.prober.wake(self.now, self.config.timing.probe_every);
        }
    }

    /// Detects that this turn is much later than scheduled, because the process was suspended or
    /// starved. The missed time must not count against other members.
    ///
    /// This is an addition to both papers. It addresses the problem that Lifeguard describes in
    /// section 3: a slow member suspects healthy ones.
    fn detect_pause(&mut self) {
        let lost = self.wake_at.map_or(Span(0), |at| self.now.since(at));
        if lost <= self.config.timing.probe_timeout {
            return;
        }
        self.local_health.increment(1);
        self.view.postpone(lost);
        self.prober.postpone(lost);
    }

    fn next_wake(&self) -> Option<(Instant, &'static str)> {
        let deadline = self.view.next_deadline().map(|at| (at, "suspicion or removal"));
        let compare = self.compare_at.map(|at| (at, "comparing views"));
        let rest = [self.prober.wake_at(), self.indirect_probes.wake_at(), self.seeds.wake_at()];
        [deadline, compare].into_iter().chain(rest).flatten().min()
    }

    fn header(&self) -> Header {
        Header {
            cluster: self.config.cluster,
            node: self.config.node,
            incarnation: self.incarnation,
        }
    }

    /// Sends a message with the update of `subject` first, then as much gossip as fits.
    fn send(
        &mut self,
        to: SocketAddr,
        subject: Option<NodeId>,
        message: &Message,
        out: &mut ClusterOutputs,
    ) {
        let mut writer = Writer::begin(&mut out.bytes, self.header(), message);
        let subject = subject.and_then(|node| self.view.update(node, self.now));
        let subject = subject
            .filter(|update| writer.update(&mut out.bytes, update))
            .map(|update| update.node);
        let max = transmit_limit(self.config.timing.retransmit_factor, self.view.live());
        for node in self.gossip.min_sent(UPDATES_TRIED) {
            let Some(update) = self.view.update(node, self.now) else { continue };
            if subject == Some(node) || !writer.update(&mut out.bytes, &update) {
                continue;
            }
            self.gossip.sent(node, max);
        }
        let start = writer.finish(&mut out.bytes);
        let end =
            u32::try_from(out.bytes.len()).expect("the datagrams of a turn are shorter than 4 GiB");
        out.datagrams.push((to, start as u32..end));
    }
}
