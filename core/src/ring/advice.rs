//! What operators should know about the replicas and the level of their cluster.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Level, NodeRole, Ring, Row, State};
use crate::ids::{NodeId, PartitionId};

impl Ring {
    /// The partitions with keys that have fewer replicas on running nodes than they should. A node
    /// that was replaced still counts as missing if no other could take its place.
    pub fn under_replicated(&self, is_up: impl Fn(NodeId) -> bool) -> Vec<PartitionId> {
        let stores = self.members.iter().filter(|(member, state)| {
            member.role != NodeRole::Gateway && matches!(state, State::In | State::Away)
        });
        let stores = stores.count();
        let lacks = |(id, row): &(PartitionId, Row<'_>)| {
            let wanted = match *id {
                id if self.partitioning.has(id) => self.consensus_factor_among(stores),
                id if self.is_eventual(id) => self.factor_among(stores),
                _ => return false,
            };
            let voters = row.voters();
            voters.iter().filter(|node| is_up(**node)).count() < wanted.max(voters.len())
        };
        self.rows().filter(lacks).map(|(id, _)| id).collect()
    }

    /// Facts that are no faults, but may come as a surprise. One sentence each.
    pub fn advice(&self) -> Vec<String> {
        let is_behind = self.id != 0 && self.level < Level::SPOKEN;
        let upgrade = is_behind.then(|| {
            format!(
                "the cluster is at feature level {} of {}: once all nodes run this release, finish \
                 the upgrade with `driftless ring upgrade`, which rules out a downgrade",
                self.level.0,
                Level::SPOKEN.0
            )
        });
        let stores = self.stores().count();
        let holders =
            self.eventual_partitioning().map(|it| it.partitions() as usize * self.factor());
        let spare = holders.filter(|holders| *holders < stores).map(|holders| {
            format!(
                "eventual keys fit on only {holders} of {stores} nodes: to spread them, load a \
                 backup into a new cluster with more partitions"
            )
        });
        [self.advice_on_replicas(), upgrade, spare, self.advice_on_empty_nodes()]
            .into_iter()
            .flatten()
            .collect()
    }

    fn advice_on_empty_nodes(&self) -> Option<String> {
        let stores = self.stores().count();
        let empty =
            stores.saturating_sub(self.consensus_factor() * self.wanted_partitions() as usize);
        let hold = if empty == 1 { "holds" } else { "hold" };
        let keys = if self.eventual_keyspaces().is_empty() { "keys" } else { "consensus keys" };
        (empty > 0).then(|| {
            format!(
                "{empty} of {stores} nodes {hold} no {keys}: `driftless ring set partitions auto` \
                 spreads them over all nodes"
            )
        })
    }

    fn advice_on_replicas(&self) -> Option<String> {
        let writes = if self.eventual_keyspaces().is_empty() {
            "writes"
        } else {
            "writes to consensus keyspaces"
        };
        Some(match (self.factor(), self.consensus_factor()) {
            (0, _) => "all nodes are gateways: keys stay where they are".into(),
            (2, 3) => {
                "consensus partitions have a third replica, so that they survive one failure: \
                       `driftless ring set third-replica off` keeps exactly two"
                    .into()
            }
            (2, _) if self.stores().count() > 2 => format!(
                "with two copies, {writes} need both nodes: `driftless ring set third-replica on` \
                 lets them survive one failure"
            ),
            (2, _) => format!("with two copies, {writes} need both nodes"),
            _ => return None,
        })
    }
}
