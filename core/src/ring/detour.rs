//! Moves go around a receiver that is absent: silent for longer than a restart takes.
//!
//! Such a node keeps its replicas for the grace period, and its share of the fair table. But a
//! drain or a repair cannot wait that long, so another node receives the replica. A move that only
//! evens out the table is called off, and begins anew when its receiver is back.
//!
//! **Invariant: a detour moves no partition that could stay where it is.**

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::plan::newcomers;
use super::{Member, NodeRole, Ring, Row, Silent, Space};
use crate::ids::{NodeId, PartitionId};

impl Ring {
    /// Gives other receivers to the rows of a fair table that cannot wait for the absent ones.
    pub(super) fn replace_receivers(
        &self,
        table: &mut [Vec<NodeId>],
        absent: &[NodeId],
        space: &Space,
        silent: &Silent,
    ) {
        if absent.is_empty() {
            return;
        }
        let mut loads: BTreeMap<NodeId, u64> = BTreeMap::new();
        for node in table.iter().flatten() {
            *loads.entry(*node).or_default() += 1;
        }
        for ((id, row), target) in self.rows().zip(table) {
            let must_move = !self.are_in(row.target) || row.target.len() != target.len();
            if !must_move && !awaits_any(row, absent) {
                continue;
            }
            for place in 0..target.len() {
                if !absent.contains(&target[place]) || row.voters().contains(&target[place]) {
                    continue;
                }
                let fits = |member: &&Member| {
                    let node = member.node;
                    let has_headroom = row.has(node) || space.takes_replica(node, 0);
                    let stores = member.role != NodeRole::Gateway && has_headroom;
                    !target.contains(&node)
                        && !silent.nodes.contains(&node)
                        && (stores || id == PartitionId::RING)
                };
                let rank = |member: &&Member| {
                    let others = target.iter().filter(|node| **node != target[place]);
                    let others = others.filter_map(|node| self.member(*node));
                    let beside = others.filter(|(other, _)| other.zone == member.zone).count();
                    let load = loads.get(&member.node).map_or(0, |replicas| replicas << 32);
                    let load = load / u64::from(member.weight.max(1));
                    (!row.voters().contains(&member.node), beside, !row.has(member.node), load)
                };
                if let Some(member) = self.members_in().filter(fits).min_by_key(rank) {
                    target[place] = member.node;
                    *loads.entry(member.node).or_default() += 1;
                }
            }
        }
    }
}

/// Whether a partition is on its way to one of these nodes.
pub(super) fn awaits_any(row: Row<'_>, nodes: &[NodeId]) -> bool {
    newcomers(row, row.target).any(|node| nodes.contains(&node))
}
