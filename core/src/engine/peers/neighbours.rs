//! Chooses the nodes that an engine exchanges heartbeats with, by the ring.
//!
//! Heartbeats carry the epoch of the ring, but the neighbours of a large cluster may form islands.
//! So each node also contacts three others until they have its ring. The next node is among them,
//! so the ring reaches all. The other two are those of a de Bruijn graph, so it takes log2(n) hops.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::context::Context;
use crate::engine::Engine;
use crate::engine::partitions::Partitions;
use crate::engine::ring::FIRST;
use crate::ids::NodeId;
use crate::ring::State;

/// Finds the neighbours in a new ring.
pub(in crate::engine) fn choose(context: &mut Context<'_>) {
    let ring = context.ring;
    let config = context.config;
    let now = context.now.mono;
    let large = ring.nodes().count() > config.limits.mesh_nodes;
    context.peers.large = large;
    let here = ring.rows().filter(|(id, row)| row.has(config.node) && context.has_partition(*id));
    let mut neighbours: BTreeSet<NodeId> = here.flat_map(|(_, row)| row.nodes()).collect();
    let known: BTreeSet<NodeId> = context.peers.peers().iter().map(|peer| peer.node).collect();
    if !large {
        // Some nodes may not have joined yet.
        let stays = |node: &NodeId| !matches!(ring.member(*node), Some((_, State::Out)));
        neighbours.extend(ring.nodes().chain(known.iter().copied().filter(stays)));
    }
    for &node in neighbours.union(&known).filter(|node| **node != config.node) {
        context.peers.set_neighbour(node, neighbours.contains(&node), now);
    }
}

/// Renews the contacts that no command needs: with the subscribers of the leaders here, and with
/// all nodes while this one is full, so that they refuse their first write too.
pub(in crate::engine) fn keep_contacts(partitions: &Partitions, context: &mut Context<'_>) {
    if !context.peers.large {
        return;
    }
    let audience: BTreeSet<NodeId> =
        partitions.replicas().flat_map(|it| it.channels.subscribing_nodes(&it.base)).collect();
    let is_full = context.config.engine == FIRST && context.peers.headrooms.full.is_some();
    for node in context.ring.nodes() {
        let is_owed = context.peers.owes_heartbeats(node, context.now.mono);
        if is_owed || is_full || audience.contains(&node) {
            context.need(node);
        }
    }
}

/// Contacts the nodes that get the ring from this one, unless they have it.
pub(in crate::engine) fn spread_ring(context: &mut Context<'_>) {
    let members = context.ring.members();
    let config = context.config;
    if !context.peers.large || config.engine != FIRST {
        return;
    }
    let own = members.partition_point(|(member, _)| member.node < config.node);
    for first in [own + 1, 2 * own, 2 * own + 1] {
        // Dead nodes pass nothing on, so the nodes behind them get the ring too.
        for at in first..first + members.len() {
            let node = members[at % members.len()].0.node;
            let peers = &*context.peers;
            if peers.peer(node).is_some_and(|peer| peer.epoch >= context.ring.epoch()) {
                break;
            }
            if peers.is_up_by_gossip(node) {
                context.need(node);
                if context.seems_fit(node) {
                    break;
                }
            }
        }
    }
}

/// Contacts a random node that the gossip knows.
pub(in crate::engine) fn contact_any(context: &mut Context<'_>) {
    let known = context.ring.nodes().filter(|node| context.peers.is_up_by_gossip(*node));
    let known: Vec<NodeId> = known.collect();
    if let Some(last) = known.len().checked_sub(1) {
        let node = known[context.rng.up_to(last as u64) as usize];
        context.need(node);
    }
}

impl Engine {
    /// Takes messages of a node from now on. It may not have joined the ring yet.
    pub(in crate::engine) fn meet(&mut self, node: NodeId) {
        let shared = &mut self.shared;
        let new = shared.peers.peer(node).is_none() && node != shared.config.node;
        if new && node.is_possible() {
            shared.peers.set_neighbour(node, !shared.peers.large, shared.now.mono);
        }
    }

    /// The nodes that get heartbeats from this engine.
    pub fn contacts(&self) -> impl Iterator<Item = NodeId> {
        self.shared.peers.peers().iter().filter(|it| it.contact.is_open()).map(|peer| peer.node)
    }
}
