//! What operators should know about the replicas and the level of their cluster.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{Level, NodeRole, Ring, Row, State};
use crate::ids::{NodeId, PartitionId};

/// Transactions across partitions in a minute, from which on their prefix is worth colocating.
const MANY_CROSSINGS: u64 = 300;
/// The most prefixes in one piece of advice.
const MAX_ADVISED: usize = 3;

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
        [
            self.migration.advice(),
            self.advice_on_replicas(),
            upgrade,
            spare,
            self.advice_on_empty_nodes(),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// The command that colocates the prefixes with many transactions across partitions, in a
    /// sentence. `counts` are those of [`crate::Engine::crossing_prefixes`], from all engines of
    /// the cluster. Only letters, digits and `:./_-` of a prefix ever reach the sentence.
    pub fn advice_on_prefixes<'a>(
        &self,
        counts: impl IntoIterator<Item = (&'a str, u64)>,
    ) -> Option<String> {
        let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
        for (prefix, count) in counts {
            let sum = sums.entry(prefix).or_default();
            *sum = sum.saturating_add(count);
        }
        let mut busy: Vec<_> = sums.into_iter().filter(|it| it.1 >= MANY_CROSSINGS).collect();
        busy.sort_by_key(|(_, count)| Reverse(*count));
        // The command replaces the list, so one command has to name all prefixes.
        let mut list = self.colocation;
        let mut named = Vec::new();
        let mut total = 0_u64;
        for (prefix, count) in busy {
            if let Some(longer) = list.covering(prefix).filter(|_| named.len() < MAX_ADVISED) {
                list = longer;
                total = total.saturating_add(count);
                named.push(format!("`{prefix}`"));
            }
        }
        (!named.is_empty() && self.wanted_partitions() > 1).then(|| {
            format!(
                "keys that start with {} caused {total} transactions across partitions in a minute: \
                 if such keys fit on one node, `driftless ring set colocate {}` keeps them together",
                named.join(" or "),
                shell_word(&list.to_string())
            )
        })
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

/// A list as one word of a shell. Operators may have listed prefixes that need quotes.
fn shell_word(list: &str) -> String {
    if list.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":./_-,".contains(&byte)) {
        return list.into();
    }
    format!("'{}'", list.replace('\'', r"'\''"))
}
