//! Which nodes exchange heartbeats. In a small cluster, all do. In a large one, an engine is in
//! contact with its *neighbours*, which share a partition with it. It contacts any other node
//! only while one of the two needs the other. Of all remaining nodes, it believes the gossip.

use alloc::vec::Vec;

use super::{Peer, Peers};
use crate::headroom::Occupancy;
use crate::ids::NodeId;
use crate::time::{Instant, Span};

/// How long a contact lasts after it was last needed.
const LINGER: Span = Span::millis(5_000);
/// How long a live node may take to answer a new contact.
const REPLY_WITHIN: Span = Span::millis(1_000);

/// The reasons for heartbeats between this node and another one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contact {
    pub(crate) neighbour: bool,
    needed_until: Instant,
    /// The other node has a reason.
    asked: bool,
    /// Since when there is any reason.
    since: Option<Instant>,
    /// Whether the next heartbeat should not wait for its time.
    urgent: bool,
    /// The last number of a message in a channel that a heartbeat has told the other node, and
    /// since when that node may not know it.
    published: u64,
    unsure_since: Option<Instant>,
}

impl Contact {
    /// The contact to a node that is a neighbour from the start.
    pub(super) fn of_neighbour(now: Instant) -> Self {
        Self { neighbour: true, since: Some(now), ..Self::default() }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.since.is_some()
    }

    /// Whether this node has a reason for it.
    pub(crate) fn is_needed(&self, now: Instant) -> bool {
        self.neighbour || now < self.needed_until
    }
}

impl Peer {
    /// Whether its silence means nothing yet.
    pub(crate) fn is_being_contacted(&self, now: Instant) -> bool {
        let recent = self.contact.since.is_some_and(|since| now.since(since) < REPLY_WITHIN);
        recent && !self.contact.neighbour
    }
}

impl Peers {
    /// Stays in contact with a node for a while.
    pub(crate) fn need(&mut self, node: NodeId, now: Instant) {
        self.edit_contact(node, now, |it| it.needed_until = it.needed_until.max(now.plus(LINGER)));
    }

    /// Whether a node may not know yet that it has missed a message in a channel. It learns that
    /// from heartbeats, so they have to arrive for a while after the last message.
    pub(crate) fn owes_heartbeats(&mut self, node: NodeId, now: Instant) -> bool {
        let is_steady = self.connected(node) && self.steady(node, now, LINGER);
        let Some(Peer { contact, published, published_told, .. }) = self.peer_mut(node) else {
            return false;
        };
        if core::mem::replace(&mut contact.published, *published_told) != *published {
            contact.unsure_since = Some(now);
        }
        contact.unsure_since.take_if(|since| is_steady && now.since(*since) >= LINGER);
        contact.unsure_since.is_some()
    }

    /// Takes a report of room that another engine has got, unless the node reports here too.
    pub(crate) fn hear_of_headroom(&mut self, node: NodeId, headroom: Occupancy, now: Instant) {
        if self.peer(node).is_none_or(|peer| !peer.contact.is_open()) {
            self.headrooms.note(node, headroom, now);
        }
    }

    /// Takes the verdict of a new ring.
    pub(crate) fn set_neighbour(&mut self, node: NodeId, neighbour: bool, now: Instant) {
        self.edit_contact(node, now, |contact| {
            // Answers may still be on their way between former neighbours.
            if core::mem::replace(&mut contact.neighbour, neighbour) {
                contact.needed_until = now.plus(LINGER);
            }
        });
    }

    /// Takes a node's word on whether it needs this one.
    pub(crate) fn set_asked(&mut self, node: NodeId, asked: bool, now: Instant) {
        self.edit_contact(node, now, |contact| contact.asked = asked);
    }

    /// Ends the contacts that have no reason any more. Call it after the heartbeats that say so.
    pub(crate) fn end_contacts(&mut self, now: Instant) {
        let mut silent = Vec::new();
        for Peer { node, contact, alive, .. } in &mut self.nodes {
            if !contact.is_needed(now) && !contact.asked && contact.since.take().is_some() {
                self.links_changed = true;
                silent.extend((!*alive).then_some(*node));
            }
        }
        // Until the gossip tells of such a node, it counts as down.
        for node in silent {
            self.set_gossip(node, self.is_up_by_gossip(node));
        }
    }

    /// Makes the next heartbeat to a node urgent, if commands may wait for it.
    pub(crate) fn hasten(&mut self, node: NodeId) {
        if self.peer(node).is_some_and(|peer| !peer.contact.neighbour) {
            self.heartbeat_now(node);
        }
    }

    /// Sends a node a heartbeat in this turn, ahead of the replies to its commands.
    pub(crate) fn heartbeat_now(&mut self, node: NodeId) {
        if let Some(Peer { contact, .. }) = self.peer_mut(node)
            && contact.is_open()
            && !core::mem::replace(&mut contact.urgent, true)
        {
            self.urgent.push(node);
        }
    }

    /// A node that should get a heartbeat now.
    pub(crate) fn next_urgent(&mut self) -> Option<NodeId> {
        let node = self.urgent.pop()?;
        self.peer_mut(node)?.contact.urgent = false;
        Some(node)
    }

    /// Takes a verdict of the gossip.
    pub(crate) fn set_gossip(&mut self, node: NodeId, up: bool) {
        let at = node.0 as usize;
        self.up_by_gossip.resize(self.up_by_gossip.len().max(at + 1), None);
        self.up_by_gossip[at] = Some(up);
    }

    /// Whether the gossip knows a node, and has not declared it dead.
    pub(crate) fn is_up_by_gossip(&self, node: NodeId) -> bool {
        self.gossip_on(node) == Some(true)
    }

    /// Whether neither the gossip nor heartbeats say anything about a node yet.
    pub(crate) fn is_unknown(&self, node: NodeId, now: Instant) -> bool {
        self.gossip_on(node).is_none() && !self.should_hear(node, now)
    }

    /// Judges a node by its heartbeats if this node should get any, else by the gossip.
    pub(crate) fn seems(
        &self,
        node: NodeId,
        now: Instant,
        test: fn(&Self, NodeId) -> bool,
    ) -> bool {
        test(self, node) || (!self.should_hear(node, now) && self.is_up_by_gossip(node))
    }

    /// Whether a node runs, hears this one, and has a disk that keeps up.
    pub(crate) fn seems_fit(&self, node: NodeId, now: Instant) -> bool {
        self.seems(node, now, |peers, node| peers.connected(node) && peers.fit(node))
    }

    fn gossip_on(&self, node: NodeId) -> Option<bool> {
        *self.up_by_gossip.get(node.0 as usize)?
    }

    /// Whether the silence of a node means that it is not reached.
    fn should_hear(&self, node: NodeId, now: Instant) -> bool {
        self.peer(node).is_some_and(|peer| peer.contact.is_open() && !peer.is_being_contacted(now))
    }

    fn edit_contact(&mut self, node: NodeId, now: Instant, edit: impl FnOnce(&mut Contact)) {
        if self.peer(node).is_none() {
            self.add(node, Contact::default(), now);
        }
        let peer = self.peer_mut(node).expect("it was added");
        edit(&mut peer.contact);
        if !peer.contact.is_open() && (peer.contact.is_needed(now) || peer.contact.asked) {
            // Its silence until now says nothing about the node or the link.
            peer.contact.since = Some(now);
            peer.changed_at = now;
            peer.near = true;
            peer.hears_directly = true;
            peer.linked_at = now;
            self.hasten(node);
        }
    }
}
