//! Sums over leaderships, by which two nodes notice different views of the leaders.
//!
//! Each heartbeat carries a sum over the partitions that its sender leads and its receiver holds.
//! The receiver keeps the same sum of its own beliefs. If the two differ twice in a row, it asks
//! for the list.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u32, put_u64};
use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::ids::{Boot, NodeId, PartitionId, Term};
use crate::message::{self, Message};
use crate::raft::Raft;

/// Heartbeats with different sums in a row after which a node counts as deaf.
const MAX_DIFFERENT: u8 = 8;

/// The sums shared with one other node.
#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    /// Sum over the partitions that this node leads and the other one holds.
    ours: u64,
    /// Sum over the partitions held here that the other node is believed to lead.
    theirs: u64,
    /// Heartbeats in a row with another sum than `theirs`.
    differs: u8,
}

/// The leader of a partition, as a replica knows it.
#[derive(Clone, Debug)]
pub(in crate::engine) struct Leadership {
    leader: NodeId,
    term: Term,
    /// Only the leader knows them.
    followers: Vec<NodeId>,
}

impl Leadership {
    pub(super) fn of(raft: &Raft) -> Option<Self> {
        Some(Self {
            leader: raft.leader()?,
            term: raft.term(),
            followers: raft.followers().collect(),
        })
    }

    pub(super) fn is_of(&self, raft: &Raft) -> bool {
        (Some(self.leader), self.term) == (raft.leader(), raft.term())
            && raft.followers().eq(self.followers.iter().copied())
    }
}

/// The sums shared with all other nodes, by node.
#[derive(Debug, Default)]
pub(in crate::engine) struct LeadSums(Vec<Sums>);

/// A number that stands for one leadership in the sums.
fn mix(partition: PartitionId, term: Term) -> u64 {
    let seed = u64::from(partition.0) << 40 ^ term.0;
    xxhash_rust::xxh3::xxh3_64(&seed.to_le_bytes())
}

impl LeadSums {
    /// Sum over the partitions that this node leads and `node` is a member of.
    pub(in crate::engine) fn ours(&self, node: NodeId) -> u64 {
        self.0.get(node.0 as usize).map_or(0, |sums| sums.ours)
    }

    fn of(&mut self, node: NodeId) -> &mut Sums {
        let at = node.0 as usize;
        self.0.resize(self.0.len().max(at + 1), Sums::default());
        &mut self.0[at]
    }

    /// A partition has another leadership than before, as far as its replica here knows.
    pub(in crate::engine) fn note(
        &mut self,
        id: PartitionId,
        before_and_after: [Option<Leadership>; 2],
    ) {
        for Leadership { leader, term, followers } in before_and_after.into_iter().flatten() {
            // The sums are exclusive ors, so the same step adds and removes a leadership.
            self.of(leader).theirs ^= mix(id, term);
            for node in followers {
                self.of(node).ours ^= mix(id, term);
            }
        }
    }

    /// A node has sent its list, so it hears this one. The sums may differ because of a move.
    pub(in crate::engine) fn replied(&mut self, node: NodeId) {
        self.of(node).differs = 0;
    }

    /// Compares the sum in a heartbeat, and asks for the list if the two differ for too long.
    pub(in crate::engine) fn compare(
        &mut self,
        from: NodeId,
        leads: u64,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let sums = self.of(from);
        if sums.theirs == leads {
            sums.differs = 0;
            return;
        }
        sums.differs = sums.differs.saturating_add(1);
        if sums.differs.is_multiple_of(2) {
            message::send(&mut context.out.sends, from.0, &Message::AskLeads);
        }
        if sums.differs >= MAX_DIFFERENT {
            // The node sends but does not hear, so its leaderships are unknown.
            sums.differs = 0;
            partitions.each(context, |partition, context| partition.peer_unfit(from, context));
        }
    }
}

/// Answers [`Message::AskLeads`]. Each partition also sends to the node by itself.
pub(in crate::engine) fn list(to: NodeId, partitions: &mut Partitions, context: &mut Context<'_>) {
    let mut pairs = Vec::new();
    partitions.each_replica(context, |replica, context| {
        let Some(term) = replica.base.raft().leading_term() else { return false };
        if !replica.base.raft().followers().any(|node| node == to) {
            return false;
        }
        put_u32(&mut pairs, replica.base.id.0);
        put_u64(&mut pairs, term.0);
        replica.link_reset(to, context)
    });
    let leads = Message::Leads { boot: context.boot, pairs: &pairs };
    message::send(&mut context.out.sends, to.0, &leads);
}

/// Takes the list of a node's leaderships. Replicas that follow it wrongly have no leader.
pub(in crate::engine) fn take_list(
    from: NodeId,
    boot: Boot,
    pairs: &[u8],
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) -> Result<(), Malformed> {
    let mut leads = Vec::new();
    let mut reader = Reader::new(pairs);
    while !reader.is_empty() {
        leads.push((PartitionId(reader.u32()?), Term(reader.u64()?)));
    }
    if context.peers.peer(from).is_none_or(|peer| peer.boot != boot) {
        return Ok(());
    }
    leads.sort_unstable();
    partitions.each_replica(context, |replica, context| {
        let id = replica.base.id;
        replica.peer_leads(from, |term| leads.binary_search(&(id, term)).is_ok(), context)
    });
    Ok(())
}
