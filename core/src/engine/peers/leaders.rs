//! Leaders announce themselves to the nodes that hold no replica of their partitions.
//!
//! **Invariant: once leaders have settled, each node knows all leaders that it is in contact
//! with.** An announcement is only a hint: a node that does not lead refuses forwarded commands. So
//! nothing acknowledges one, and its repetition corrects a lost or late one.
//!
//! In a large cluster, a node presumes that the preferred leader leads. While that one is down, the
//! node contacts the other voters until it knows the successor.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u32, put_u64};
use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::ids::{NodeId, PartitionId, Term};
use crate::message::{self, Message};
use crate::time::{Instant, Span};

/// How often an announcement without news is repeated.
const REPEAT_EVERY: Span = Span::millis(1_000);

/// The announcements of one engine.
#[derive(Debug, Default)]
pub(in crate::engine) struct Announcer {
    /// The last announcement to each connected node, unless it was empty.
    told: BTreeMap<NodeId, Vec<u8>>,
    repeat_at: Instant,
}

impl Announcer {
    /// A node has a new ring, and may have dropped what it knew of the leaders.
    pub(in crate::engine) fn repeat_for(&mut self, node: NodeId) {
        self.told.remove(&node);
    }

    /// At each heartbeat.
    pub(in crate::engine) fn tick(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let repeats = context.now.mono >= self.repeat_at;
        if repeats {
            self.repeat_at = context.now.mono.plus(REPEAT_EVERY);
            forget_outdated(partitions, context);
            seek_successors(partitions, context);
        }
        self.announce(repeats, partitions, context);
    }

    fn announce(&mut self, repeats: bool, partitions: &Partitions, context: &mut Context<'_>) {
        let replicas = partitions.with_keys(context.partitioning);
        let led: Vec<_> = replicas.filter(|replica| replica.base.raft().leads()).collect();
        let peers = &*context.peers;
        let mut before = core::mem::take(&mut self.told);
        let in_contact = peers.peers().iter().filter(|it| it.contact.is_open()).map(|it| it.node);
        for node in in_contact.filter(|node| peers.connected(*node)) {
            let mut pairs = Vec::new();
            for replica in led.iter().filter(|it| it.base.raft().followers().all(|it| it != node)) {
                put_u32(&mut pairs, replica.base.id.0);
                put_u64(&mut pairs, replica.base.raft().term().0);
            }
            if pairs != before.remove(&node).unwrap_or_default() || repeats && !pairs.is_empty() {
                message::send(&mut context.out.sends, node.0, &Message::Leading(&pairs));
            }
            if !pairs.is_empty() {
                self.told.insert(node, pairs);
            }
        }
    }
}

/// Takes an announcement. It replaces the earlier ones of its sender.
pub(in crate::engine) fn hear(
    from: NodeId,
    pairs: &[u8],
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) -> Result<(), Malformed> {
    let mut reader = Reader::new(pairs);
    let mut terms = BTreeMap::new();
    while !reader.is_empty() {
        let id = PartitionId(reader.u32()?);
        let term = Term(reader.u64()?);
        // The sender may have another ring.
        if context.partitioning.has(id) && context.ring.row(id).has(from) {
            partitions.open(id, context);
            terms.insert(id, term);
        }
    }
    partitions.each(context, |partition, context| {
        partition.replica.is_none()
            && context.partitioning.has(partition.id)
            && partition.outbox.hear_claim(from, terms.get(&partition.id).copied())
    });
    Ok(())
}

/// Forgets the leaders that are down, and those that may have handed back unheard.
fn forget_outdated(partitions: &mut Partitions, context: &mut Context<'_>) {
    partitions.each(context, |partition, context| {
        let is_silent = |leader: &NodeId| !context.peers.alive(*leader);
        let hint = partition.outbox.hint().filter(|_| partition.replica.is_none());
        let Some(leader) = hint.filter(is_silent) else { return false };
        let preferred = context.ring.row(partition.id).target.first();
        let is_replaced = preferred.is_some_and(|it| *it != leader && context.seems_alive(*it));
        (is_replaced || !context.seems_alive(leader)) && partition.outbox.hear_claim(leader, None)
    });
}

/// Contacts the voters that can replace a preferred leader which is down.
fn seek_successors(partitions: &Partitions, context: &mut Context<'_>) {
    if !context.peers.large {
        return;
    }
    let ring = context.ring;
    let own = context.config.node;
    let down: BTreeSet<NodeId> =
        ring.nodes().filter(|node| *node != own && !context.seems_alive(*node)).collect();
    for id in ring.partitioning().each_partition().take_while(|_| !down.is_empty()) {
        let row = ring.row(id);
        let running = row.voters().iter().filter(|node| !down.contains(node));
        if down.contains(&row.target[0])
            && 2 * running.clone().count() > row.voters().len()
            && context.has_partition(id)
            && partitions.get(id).and_then(Partition::leader).is_none()
        {
            running.for_each(|node| context.need(*node));
        }
    }
}
