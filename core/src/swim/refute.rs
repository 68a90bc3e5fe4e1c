//! Updates about this node itself: refuting a suspicion, a new address, leaving, and duplicate
//! processes with the same node id.

use core::net::SocketAddr;

use super::Swim;
use super::config::{ClusterConfig, ClusterOutputs};
use super::member::{INCARNATION_MAX, Member, Update, is_reachable};
use super::message::Message;
use crate::event::{Event, Liveness};
use crate::time::Instant;

/// The number of members that a node informs directly when it moves or leaves. Gossip informs the
/// others.
const FANOUT: usize = 32;

/// The state of this process in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The process is the node.
    Member,
    /// Another live process uses the node's id with a higher incarnation, so this one stays silent.
    Superseded,
    /// The node has left the cluster.
    Left,
}

/// This node's entry in the view.
pub(crate) fn own_member(
    config: &ClusterConfig,
    incarnation: u64,
    liveness: Liveness,
    since: Instant,
) -> Member {
    Member {
        node: config.node,
        address: config.address,
        liveness,
        incarnation,
        fingerprint: config.fingerprint,
        about: config.about.clone(),
        since,
    }
}

impl Swim {
    /// Adds a seed. Ignored after leaving.
    pub(crate) fn seed(&mut self, address: SocketAddr) {
        if self.presence == Presence::Member {
            self.seeds.add(address, self.config.address, self.now);
        }
    }

    /// Leaves the cluster before the node stops.
    pub(crate) fn leave(&mut self, out: &mut ClusterOutputs) {
        if self.presence == Presence::Left {
            return;
        }
        let superseded = self.presence == Presence::Superseded;
        self.presence = Presence::Left;
        self.prober.stop();
        self.seeds.stop();
        self.compare_at = None;
        if superseded {
            // The other process is the node, and it stays.
            return;
        }
        self.announce(Liveness::Left, out);
        self.tell_members(out);
    }

    /// Takes a new address. A higher incarnation lets it replace the old one in all views.
    pub(crate) fn move_to(&mut self, address: SocketAddr, out: &mut ClusterOutputs) {
        assert!(is_reachable(address), "others must be able to reach the address");
        assert_ne!(address, self.config.address, "the address is new");
        self.config.address = address;
        let held = self.view.member(self.config.node).expect("a node knows itself");
        let is_the_node = match self.presence {
            Presence::Member => true,
            // The other process has lost its address to this one.
            Presence::Superseded => held.address == address,
            Presence::Left => false,
        };
        if is_the_node {
            // The ack of the present probe goes to the old address.
            self.prober.stop();
            self.reclaim(out);
            self.tell_members(out);
        }
    }

    /// Handles an update about this node.
    pub(super) fn on_own_update(
        &mut self,
        from: Option<SocketAddr>,
        update: &Update<'_>,
        out: &mut ClusterOutputs,
    ) {
        assert_eq!(update.node, self.config.node, "the update is about this node");
        let held = self.view.precedence(self.config.node).expect("a node knows itself");
        if self.presence == Presence::Left || update.precedence() <= held {
            return;
        }
        // Another process runs with this id. If both refuted each other, they would never stop.
        let is_elsewhere = update.address != self.config.address;
        let is_live = update.liveness <= Liveness::Suspect;
        if is_elsewhere && is_live {
            self.supersede(update, out);
            return;
        }
        // The update is a suspicion of this process, or belongs to an earlier process of the node.
        self.refute(update.incarnation, out);
        if let Some(to) = from {
            self.send(to, Some(self.config.node), &Message::Updates, out);
        }
    }

    /// Handles a datagram from a process with this node's id. It may also be one of our own.
    pub(super) fn on_duplicate(
        &mut self,
        from: SocketAddr,
        incarnation: u64,
        updates: &[Update<'_>],
        out: &mut ClusterOutputs,
    ) {
        self.seeds.heard(from, self.config.node, incarnation, &self.view);
        if let Some(update) = updates.iter().find(|update| update.node == self.config.node) {
            self.on_own_update(None, update, out);
        }
        // The other process has the lower incarnation, and gives way once it learns of this one.
        if incarnation < self.incarnation && self.presence == Presence::Member {
            let own = [self.config.node];
            self.send_updates(from, &own, out);
        }
    }

    /// Takes over from the own entry: that of a duplicate that has died, or of an old address.
    pub(super) fn reclaim(&mut self, out: &mut ClusterOutputs) {
        let held = self.view.precedence(self.config.node).expect("a node knows itself");
        self.refute(held.incarnation, out);
    }

    /// Gives way to another live process with this node's id, whose update has precedence.
    fn supersede(&mut self, update: &Update<'_>, out: &mut ClusterOutputs) {
        let node = self.config.node;
        self.view.apply(update, self.now);
        self.gossip.push(node);
        if self.presence == Presence::Member {
            self.presence = Presence::Superseded;
            self.prober.stop();
            out.events.push(Event::DuplicateNode { node });
        }
    }

    /// Refutes an update with a higher incarnation, which only this node may choose (SWIM, section
    /// 4.2).
    fn refute(&mut self, incarnation: u64, out: &mut ClusterOutputs) {
        let above = self.incarnation.max(incarnation) + 1;
        self.incarnation = above.min(INCARNATION_MAX);
        // A node that others suspect may be slow itself (Lifeguard, section 4).
        self.local_health.increment(1);
        self.presence = Presence::Member;
        self.announce(Liveness::Alive, out);
        // A process that was superseded has stopped probing, and begins again here.
        let others = self.view.pick(&mut self.peers, usize::MAX, Member::is_live);
        for node in others {
            self.prober.add(node);
            self.prober.wake(self.now, self.config.timing.probe_every);
        }
    }

    /// Sends this node's own entry to live members.
    fn tell_members(&mut self, out: &mut ClusterOutputs) {
        let own = self.config.node;
        for node in self.view.pick(&mut self.peers, FANOUT, Member::is_live) {
            let to = self.view.member(node).expect("picked among members").address;
            self.send(to, Some(own), &Message::Updates, out);
        }
    }

    /// Changes this node's own entry, and spreads it.
    fn announce(&mut self, liveness: Liveness, out: &mut ClusterOutputs) {
        let node = self.config.node;
        let incarnation = self.incarnation;
        self.view.set_own(own_member(&self.config, incarnation, liveness, self.now));
        self.gossip.push(node);
        out.events.push(Event::Member { node, liveness, incarnation });
    }
}
