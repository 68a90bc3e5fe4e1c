//! Checkers that hold each turn of a membership machine against SWIM (Das, Gupta, Motivala, DSN
//! 2002) and Lifeguard (Dadgar, Phillips, Currey, DSN 2018).
//!
//! Gossip has several ways to each result, so views converge even if one of them is broken. These
//! checkers see the datagrams of a turn and the view after it, and judge each way alone.

pub(crate) mod belief_is_grounded;
mod datagram;
pub(crate) mod news_spreads;
pub(crate) mod probes_go_on;
pub(crate) mod views_are_compared;

use core::net::SocketAddr;
use std::collections::BTreeMap;

use driftless_core::cluster::{Cluster, GossipTiming, Member};
use driftless_core::{Instant, Liveness, NodeId, Span};

use super::cluster_view::Violations;
use belief_is_grounded::Grounds;
pub(crate) use datagram::Datagram;
use datagram::{Belief, Update};
use news_spreads::News;
use probes_go_on::Probes;
use views_are_compared::{Comparisons, Digests};

/// One turn of a membership machine.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    pub(crate) node: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) now: Instant,
    pub(crate) timing: &'a GossipTiming,
    pub(crate) received: Vec<Datagram>,
    pub(crate) sent: Vec<Datagram>,
    /// Whether the node was told to leave in this turn.
    pub(crate) leaves: bool,
    pub(crate) machine: &'a Cluster,
    pub(crate) wake_at: Option<Instant>,
}

/// The membership machines of all nodes.
#[derive(Debug, Default)]
pub(crate) struct Gossip {
    nodes: BTreeMap<NodeId, Node>,
    digests: Digests,
}

#[derive(Debug, Default)]
struct Node {
    view: View,
    /// Its address in the last turn.
    address: Option<SocketAddr>,
    health: u32,
    has_left: bool,
    wake_at: Option<Instant>,
    /// The time for which the process was suspended. It counts towards no timeout.
    suspended: Span,
    probes: Probes,
    grounds: Grounds,
    news: News,
    comparisons: Comparisons,
}

type View = BTreeMap<NodeId, Entry>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Entry {
    belief: Belief,
    address: SocketAddr,
}

/// A turn, with the state of its node before and after it.
struct Step<'a> {
    turn: &'a Turn<'a>,
    before: &'a View,
    after: &'a View,
    health_before: u32,
    /// The monotonic clock, less the time for which the process was suspended.
    awake: Instant,
    was_suspended: bool,
    /// Its old address, if it has got another in this turn.
    moves_from: Option<SocketAddr>,
    has_left: bool,
}

impl Gossip {
    /// A membership machine has started, and its view is empty.
    pub(super) fn started(&mut self, node: NodeId) {
        self.nodes.remove(&node);
    }

    pub(super) fn check(&mut self, turn: &Turn<'_>, found: &mut Violations) {
        let node = self.nodes.entry(turn.node).or_default();
        let entry = |member: &Member| {
            let belief = Belief { incarnation: member.incarnation, liveness: member.liveness };
            (member.node, Entry { belief, address: member.address })
        };
        let after: View = turn.machine.members().map(entry).collect();
        let late = node.wake_at.map_or(Span(0), |at| turn.now.since(at));
        let was_suspended = late > turn.timing.probe_timeout;
        if was_suspended {
            node.suspended.0 += late.0;
        }
        node.has_left |= turn.leaves;
        let step = &Step {
            turn,
            before: &node.view,
            after: &after,
            health_before: node.health,
            awake: Instant(turn.now.0 - node.suspended.0),
            was_suspended,
            moves_from: node.address.replace(turn.address).filter(|old| *old != turn.address),
            has_left: node.has_left,
        };
        let failed = node.probes.fails(step);
        let verdicts = [
            (belief_is_grounded::NAME, node.grounds.check(step, failed)),
            (probes_go_on::NAME, node.probes.check(step)),
            (news_spreads::NAME, node.news.check(step, &node.grounds)),
            (views_are_compared::NAME, node.comparisons.check(step, &mut self.digests)),
        ];
        for (checker, verdict) in verdicts {
            if let Err(what) = verdict {
                found.report(checker, || format!("node {} {what}", turn.node.0));
            }
        }
        node.view = after;
        node.health = turn.machine.health();
        node.wake_at = turn.wake_at;
    }
}

impl Step<'_> {
    /// The datagrams of other nodes. An old address may lead a node's own back to it.
    fn received(&self) -> impl Iterator<Item = &Datagram> {
        self.turn.received.iter().filter(|it| it.sender != self.turn.node)
    }

    fn sent_to(&self, peer: SocketAddr) -> impl Iterator<Item = &Datagram> {
        self.turn.sent.iter().filter(move |it| it.peer == peer)
    }

    /// The updates about a member that have arrived.
    fn heard_of(&self, node: NodeId) -> impl Iterator<Item = &Update> {
        let is_about_itself = node == self.turn.node;
        let all = self.turn.received.iter();
        let taken = all.filter(move |it| is_about_itself || it.sender != self.turn.node);
        taken.flat_map(|it| &it.updates).filter(move |it| it.node == node)
    }

    /// Whether this process is the node throughout the turn. It falls silent for a later process.
    fn is_member(&self) -> bool {
        let is_own = |it: &Entry| it.address == self.turn.address;
        let own = [self.before, self.after].map(|view| view.get(&self.turn.node));
        let is_rival = |it: &Update| {
            let is_newer = own[0].is_none_or(|held| it.belief >= held.belief);
            it.address != self.turn.address && it.belief.is_live() && is_newer
        };
        !self.has_left
            && self.moves_from.is_none()
            && own.into_iter().flatten().all(is_own)
            && !self.heard_of(self.turn.node).any(is_rival)
    }

    /// The other members that are in one of these states both before and after the turn.
    fn steady(&self, fits: fn(Liveness) -> bool) -> impl Iterator<Item = (NodeId, Entry)> {
        let others = self.after.iter().filter(|(node, _)| **node != self.turn.node);
        let steady = others.filter(|(node, entry)| self.before.get(node) == Some(entry));
        steady.map(|(node, entry)| (*node, *entry)).filter(move |it| fits(it.1.belief.liveness))
    }

    fn steadily_live(&self) -> impl Iterator<Item = (NodeId, Entry)> {
        self.steady(|liveness| liveness <= Liveness::Suspect)
    }
}
