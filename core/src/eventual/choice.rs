//! Chooses the replica that gets the commands of this node, if the one here does not serve or
//! they need the [home](super::home).

use alloc::collections::BTreeMap;

use crate::context::Context;
use crate::eventual::home;
use crate::ids::{Boot, Epoch, NodeId, PartitionId};
use crate::peers::Peer;
use crate::time::{Instant, Span};

/// What this node knows of the replicas of a partition on other nodes.
#[derive(Debug, Default)]
pub(super) struct Choice {
    /// The node that got the last commands. It gets the next ones too, so a client reads its own
    /// writes.
    chosen: Option<NodeId>,
    /// Nodes without a filled replica. They are tried again once no other is left, and after a
    /// pause. So a command notices that all have refused, however long their replies take.
    /// A refusal ends with the boot of its node.
    refused: BTreeMap<NodeId, Refusal>,
    retry_at: Instant,
    /// When commands first found no replica, and when last.
    deserted: Option<(Instant, Instant)>,
    /// An epoch whose ring has the partition. Nodes with an older ring may ignore commands.
    known_at: Option<Epoch>,
}

#[derive(Debug)]
struct Refusal {
    boot: Option<Boot>,
    /// The node is no home until then. All nodes have to return to one that serves again.
    until: Instant,
}

/// Where the commands of this node go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Here,
    To(NodeId),
    /// No replica serves, and that has lasted for a while.
    Deserted,
    Unknown,
}

impl Choice {
    /// The way to the home, if there is one. `serves` says whether this node could be it.
    pub(super) fn home(
        &mut self,
        id: PartitionId,
        serves: bool,
        context: &mut Context<'_>,
    ) -> Option<Way> {
        let known_at = self.prepare(id, context);
        let now = context.now.mono;
        home::candidates(context.ring.row(id)).find_map(|node| {
            if node == context.config.node {
                return serves.then_some(Way::Here);
            }
            if self.refused.get(&node).is_some_and(|it| now < it.until) {
                return None;
            }
            if is_in_reach(node, id, known_at, context) {
                return Some(Way::To(node));
            }
            is_appearing(node, context).then_some(Way::Unknown)
        })
    }

    /// Contacts the row, and forgets the refusals of former boots. Returns [`Self::known_at`].
    fn prepare(&mut self, id: PartitionId, context: &mut Context<'_>) -> Epoch {
        let ring = context.ring;
        ring.row(id).nodes().for_each(|node| context.need(node));
        self.refused.retain(|node, refusal| refusal.boot == boot_of(*node, context));
        *self.known_at.get_or_insert(ring.epoch())
    }

    /// A node that may serve: in the own zone if possible, and a newcomer only as the last one.
    pub(super) fn node(&mut self, id: PartitionId, context: &mut Context<'_>) -> Option<NodeId> {
        let ring = context.ring;
        let me = context.config.node;
        let now = context.now.mono;
        let row = ring.row(id);
        let known_at = self.prepare(id, context);
        let may_serve = |node: &NodeId| row.has(*node) && is_in_reach(*node, id, known_at, context);
        let is_left = |node| may_serve(&node) && !self.refused.contains_key(&node);
        let is_due = !row.nodes().any(is_left);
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
    pub(super) fn note_refusal(&mut self, node: NodeId, stops: bool, context: &Context<'_>) {
        self.retry_at = context.now.mono.plus(context.config.timing.resend_every);
        let boot = boot_of(node, context);
        // That is sooner than a replica which has begun to serve ends its wait as the home.
        let soon = context.now.mono.plus(context.config.timing.heartbeat_every);
        let until = if stops { Instant(u64::MAX) } else { soon };
        let earlier = self.refused.get(&node).filter(|it| it.boot == boot);
        let until = earlier.map_or(until, |it| it.until.max(until));
        self.refused.insert(node, Refusal { boot, until });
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

/// Whether commands may go to another node, whose ring has to have the epoch `known_at`.
fn is_in_reach(node: NodeId, id: PartitionId, known_at: Epoch, context: &Context<'_>) -> bool {
    // A doubted node may have restarted. Until its next heartbeat, commands would name the former
    // boot, and the news of the restart would put their outcome in doubt.
    let is_known = |peer: &Peer| !peer.doubted && peer.boot.0 != 0 && peer.epoch >= known_at;
    context.peers.connected(node)
        && !is_too_slow(node, id, context)
        && context.peers.peer(node).is_some_and(is_known)
}

/// Whether the contact to a node has just begun or was reset, so that it may soon be in reach.
fn is_appearing(node: NodeId, context: &Context<'_>) -> bool {
    let now = context.now.mono;
    let is_new = !context.peers.steady(node, now, context.config.timing.election_timeout);
    context.peers.peer(node).is_some_and(|peer| {
        let is_unmet = is_new && peer.heard.is_none();
        peer.is_being_contacted(now) || is_unmet || peer.alive && (is_new || peer.doubted)
    })
}

/// Whether commands should avoid a node, which may be this one: another replica has a much faster
/// disk, or a sync outlasts the request timeout of clients.
#[inline]
pub(super) fn is_too_slow(node: NodeId, id: PartitionId, context: &Context<'_>) -> bool {
    let disks = context.peers.disks(context.config.node, context.now.mono);
    let hangs =
        || disks.of(node).is_some_and(|it| it.waiting >= context.config.timing.request_timeout);
    let has_faster = || context.ring.row(id).nodes().any(|other| disks.outpaces(other, node));
    disks.is_stalled(node) && (hangs() || has_faster())
}

fn boot_of(node: NodeId, context: &Context<'_>) -> Option<Boot> {
    context.peers.peer(node).map(|peer| peer.boot)
}
