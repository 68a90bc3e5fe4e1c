//! Chooses the replica that gets the commands of this node, if the one here does not serve.

use alloc::collections::BTreeMap;

use crate::config::planted;
use crate::context::Context;
use crate::ids::{Epoch, Life, NodeId, PartitionId};
use crate::time::{Instant, Span};

/// What this node knows of the replicas of a partition on other nodes.
#[derive(Debug, Default)]
pub(super) struct Choice {
    /// The node that got the last commands. It gets the next ones too, so a client reads its own
    /// writes.
    chosen: Option<NodeId>,
    /// Nodes without a filled replica. They are tried again once no other is left, and after a
    /// pause. So a command notices that all have refused, however long their answers take.
    /// A refusal ends with the life of its node.
    refused: BTreeMap<NodeId, Option<Life>>,
    retry_at: Instant,
    /// When commands first found no replica, and when last.
    deserted: Option<(Instant, Instant)>,
    /// An epoch whose ring has the partition. Nodes with an older ring may ignore commands.
    known_at: Option<Epoch>,
}

impl Choice {
    /// A node that may serve: in the own zone if possible, and a newcomer only as the last one.
    pub(super) fn node(&mut self, id: PartitionId, context: &mut Context<'_>) -> Option<NodeId> {
        let ring = context.ring;
        let me = context.config.node;
        let now = context.now.mono;
        let row = ring.row(id);
        row.nodes().for_each(|node| context.need(node));
        let known_at = *self.known_at.get_or_insert(ring.epoch());
        // A doubted node may have restarted. Until its next heartbeat, commands would name the
        // former life, and the news of the restart would put their outcome in doubt.
        let may_serve = |node: &NodeId| {
            row.has(*node)
                && context.peers.connected(*node)
                && !is_too_slow(*node, id, context)
                && context
                    .peers
                    .peer(*node)
                    .is_some_and(|peer| !peer.doubted && peer.life.0 != 0 && peer.epoch >= known_at)
        };
        self.refused.retain(|node, life| *life == life_of(*node, context));
        let is_left = |node| may_serve(&node) && !self.refused.contains_key(&node);
        let is_due =
            planted!(!row.nodes().any(is_left), context.config.bug, RefusersRotate => true);
        if is_due && now >= self.retry_at {
            self.refused.clear();
        }
        let may_serve = |node: &NodeId| may_serve(node) && !self.refused.contains_key(node);
        let zone = |node| ring.member(node).map(|(member, _)| &member.zone);
        // Nodes begin at different places of the row, so that its replicas share the work.
        let rank = |(place, node): &(usize, NodeId)| {
            let turn = (place + me.0 as usize) % row.target.len();
            (!row.voters().contains(node), zone(*node) != zone(me), turn)
        };
        let best = || row.nodes().filter(may_serve).enumerate().min_by_key(rank).map(|it| it.1);
        self.chosen = self.chosen.filter(may_serve).or_else(best);
        self.chosen
    }

    /// A node has no filled replica, or is about to stop.
    pub(super) fn note_refusal(&mut self, node: NodeId, context: &Context<'_>) {
        self.refused.insert(node, life_of(node, context));
        self.retry_at = context.now.mono.plus(context.config.timing.resend_every);
    }

    /// A replica serves, here or on another node.
    pub(super) fn note_service(&mut self) {
        self.deserted = None;
    }

    /// No node may serve now. Returns whether that has lasted long enough to go on without one. A
    /// new contact or a new replica needs a moment.
    pub(super) fn is_deserted(&mut self, id: PartitionId, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let peers = &*context.peers;
        let moment = Span(2 * context.config.timing.election_timeout.0);
        let is_gone = |node| !peers.connected(node) && peers.steady(node, now, moment);
        let mut others = context.ring.row(id).nodes().filter(|node| *node != context.config.node);
        // After a pause, contacts may have ended that only need to begin again.
        let lately = self.deserted.filter(|(_, last)| now.since(*last) < moment);
        let since = lately.map_or(now, |(first, _)| first);
        self.deserted = Some((since, now));
        now.since(since) >= moment || others.clone().next().is_some() && others.all(is_gone)
    }
}

/// Whether commands should avoid a node, which may be this one: another replica has a much faster
/// disk, or a sync outlasts the patience of clients.
#[inline]
pub(super) fn is_too_slow(node: NodeId, id: PartitionId, context: &Context<'_>) -> bool {
    let disks = context.peers.disks(context.config.node, context.now.mono);
    let hangs = || disks.of(node).is_some_and(|it| it.waiting >= context.config.timing.patience);
    let has_faster = || context.ring.row(id).nodes().any(|other| disks.outpaces(other, node));
    disks.is_stalled(node) && (hangs() || has_faster())
}

fn life_of(node: NodeId, context: &Context<'_>) -> Option<Life> {
    context.peers.peer(node).map(|peer| peer.life)
}
