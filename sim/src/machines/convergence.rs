//! Why the partitions and the ring of a healed cluster have not come to rest.

use driftless_core::ring::{NodeRole, Row, Settings, Silent, State};
use driftless_core::{Engine, Keyspace, NodeId, PartitionId};

use crate::check::eventual::handed_over;
use crate::check::liveness::{CONVERGED, LIVENESS};
use crate::check::one_owner::differing_key;
use crate::check::{Checkers, watch_guarantees};
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::Time;
use crate::machines::Machines;
use crate::machines::memory_corruption::CORRUPTIBLE;
use crate::options::Options;

impl Machines {
    /// Why an eventual partition has not converged in the healed core, and the checker that would
    /// object.
    pub(crate) fn eventual_unsettled(&self) -> Option<(&'static str, String)> {
        self.eventual_partitions().find_map(|id| {
            let (checker, node, what) = self.unsettled_replica(id)?;
            Some((checker, format!("partition {}: node {} {what}", id.0, node + 1)))
        })
    }

    fn unsettled_replica(&self, id: PartitionId) -> Option<(&'static str, usize, &'static str)> {
        let row = self.rings.newest().row(id);
        let is_broken = |node: NodeId| self.nodes[node.0 as usize - 1].abandoned;
        let first = self.core_target(id).find_map(|node| self.eventual_view(node, id));
        for node in self.core() {
            let view = self.eventual_view(node, id);
            let in_target = self.core_target(id).any(|it| it == node);
            let (checker, what) = match view.zip(first.as_ref()) {
                None if in_target => (LIVENESS, "has no replica"),
                Some(_) if !in_target && !row.target.iter().copied().any(is_broken) => {
                    (handed_over::NAME, "keeps a replica")
                }
                Some((own, first)) if !first.crdt.seen().is_superset(own.crdt.seen()) => {
                    (CONVERGED, "has seen more than the target")
                }
                Some(_) if !in_target => continue,
                // A broken node may be the only one that could fill it.
                Some((own, _)) if !own.filled && !row.nodes().any(is_broken) => {
                    (LIVENESS, "is filling")
                }
                Some((own, _)) if own.crdt.has_work() || own.durable < own.last => {
                    (LIVENESS, "is busy")
                }
                Some((own, first)) if own.crdt.seen() != first.crdt.seen() => {
                    (CONVERGED, "has seen less")
                }
                Some((own, first)) if own.crdt.digest() != first.crdt.digest() => {
                    (CONVERGED, "has other records")
                }
                Some(_) | None => continue,
            };
            return Some((checker, node, what));
        }
        None
    }

    /// When each node must know all broken ones, even if few nodes are left. A node that hears
    /// hardly any other is at its slowest (Lifeguard, section 4). It probes each member once a
    /// round (SWIM, section 4.3): possibly first in one round and last in the next. Then comes the
    /// suspicion timeout.
    pub(crate) fn all_detected(&self, options: &Options) -> Time {
        let timing = &options.gossip;
        let probes = 2 * self.nodes.len() as u64 * u64::from(timing.health_max + 1);
        let suspicion = u64::from(timing.suspicion_min * timing.suspicion_max);
        (probes + suspicion) * timing.probe_every.0
    }

    /// Why a consensus partition has not converged in the healed core.
    pub(crate) fn unsettled_consensus(&self, checkers: &Checkers) -> Option<String> {
        self.all_partitions().find_map(|partition| self.unsettled_partition(partition, checkers))
    }

    /// Whether a partition could have a leader in the healed core, and has none.
    pub(crate) fn lacks_leader(&self, partition: PartitionId) -> bool {
        !self.awaits_node(partition) && self.core_leader(partition).is_none()
    }

    /// Whether a partition is new, and so needs all its nodes, but one stays broken.
    fn awaits_node(&self, partition: PartitionId) -> bool {
        let row = self.rings.newest().row(partition);
        let broken = |node: &NodeId| self.nodes[node.0 as usize - 1].abandoned;
        !self.partitioning().has(partition) && row.is_new() && row.target.iter().any(broken)
    }

    fn unsettled_partition(&self, partition: PartitionId, checkers: &Checkers) -> Option<String> {
        let thread = self.engine_of(partition);
        let view = |node: usize| self.nodes[node].threads[thread].engine.as_ref()?.view(partition);
        let name = partition.0;
        let row = self.rings.newest().row(partition);
        let Some(leader) = self.core_leader(partition).filter(|_| !self.awaits_node(partition))
        else {
            return self.lacks_leader(partition).then(|| format!("partition {name} has no leader"));
        };
        let Some(best) = view(leader) else { return Some(format!("partition {name} is gone")) };
        if best.commit != best.last || best.applied != best.commit {
            return Some(format!(
                "partition {name}: its leader node {} applied {} and committed {} of {}",
                leader + 1,
                best.applied.0,
                best.commit.0,
                best.last.0
            ));
        }
        for replica in row.nodes().filter(|node| best.config.is_voter(*node)) {
            let node = replica.0 as usize - 1;
            if self.nodes[node].abandoned {
                continue;
            }
            let Some(own) = view(node) else {
                return Some(format!("partition {name}: node {} is down", replica.0));
            };
            if own.term > best.term {
                return Some(format!("partition {name}: node {} campaigns", replica.0));
            }
            if own.damaged {
                return Some(format!("partition {name}: node {} is damaged", replica.0));
            }
            if own.store().has_waste() {
                return Some(format!("partition {name}: node {} still frees memory", replica.0));
            }
            if own.applied != best.applied {
                let node = replica.0;
                let own = own.applied.0;
                let best = best.applied.0;
                return Some(format!("partition {name}: node {node} applied {own} of {best}"));
            }
            if own.digest != best.digest {
                let but = checkers.keeps_wrong_keys(partition).then_some(CORRUPTIBLE as u8);
                let unnamed = but.is_none().then(|| "a key with a TTL differs".into());
                if let Some(key) = differing_key([&best, &own], but).or(unnamed) {
                    return Some(format!("partition {name}: at node {}, {key}", replica.0));
                }
            }
        }
        let may_have_lost_users =
            partition == self.partitioning().first() && checkers.losses().has_lost_any();
        may_have_lost_users.then(|| self.other_users(best.store().digest_of(Keyspace::USERS)))?
    }

    /// A node whose users are not those with this digest. `UsersKnown` cannot tell at an index that
    /// was given out twice. Nor can the nodes themselves, below the level that sends its term.
    fn other_users(&self, digest: u128) -> Option<String> {
        let differs = |node: &usize| {
            let mut threads = self.nodes[*node].threads.iter();
            threads.any(|it| {
                it.engine.as_ref().and_then(Engine::users_known).is_some_and(|it| it.1 != digest)
            })
        };
        let node = self.core().find(differs)? + 1;
        Some(format!("node {node} keeps the users of lost entries"))
    }

    pub(crate) fn changes_apart(
        &self,
        partition: PartitionId,
        checkers: &Checkers,
    ) -> Option<String> {
        if Excuse::CorruptionKept.count_if(checkers.keeps_wrong_keys(partition)) {
            return None;
        }
        let voters = checkers.cluster().partition(partition)?.voters;
        let replica = |node: usize| {
            let id = NodeId(node as u32 + 1);
            let view = self.view(node, partition)?;
            voters.has(id).then(|| (id, view.store()))
        };
        let replicas: Vec<_> = self.core().filter_map(replica).collect();
        watch_guarantees::check(partition, &replicas)
    }

    /// The leader that all nodes of the healed core follow. It is one of them.
    fn core_leader(&self, partition: PartitionId) -> Option<usize> {
        let thread = self.engine_of(partition);
        let view = |node: usize| self.nodes[node].threads[thread].engine.as_ref()?.view(partition);
        let leader = self.leader(partition).filter(|&node| !self.nodes[node].abandoned)?;
        let term = view(leader)?.term;
        let me = Some(NodeId(leader as u32 + 1));
        let follows = |node| view(node).is_none_or(|view| view.term == term && view.leader == me);
        let config = view(leader)?.config;
        self.core()
            .filter(|node| config.is_voter(NodeId(*node as u32 + 1)))
            .all(follows)
            .then_some(leader)
    }

    /// Why the ring has not come to rest in the healed core.
    pub(crate) fn ring_unsettled(&self) -> Option<String> {
        // A lone node that accepts a loss may go back to an earlier ring.
        if self.nodes.len() == 1 && self.nodes[0].accepts_loss {
            return None;
        }
        let ring = self.rings.newest();
        if !ring.is_ready() {
            return Some(format!("the ring stays at level {}", ring.stored_level().0));
        }
        for node in self.core().filter(|node| self.nodes[*node].up) {
            let id = NodeId(node as u32 + 1);
            let member = matches!(ring.member(id), Some((_, State::In | State::Draining)));
            if !member || !self.knows_ring(node) {
                return Some(format!("node {} has not joined epoch {}", id.0, ring.epoch().0));
            }
            let wrong = |it: &_| self.view(node, *it).is_some() != ring.holds(id, *it);
            if let Some(partition) = self.all_partitions().find(wrong) {
                return Some(format!("partition {} lacks or keeps node {}", partition.0, id.0));
            }
        }
        if let Some(reshard) =
            ring.reshard().filter(|it| !it.to.each_partition().any(|id| ring.row(id).is_new()))
        {
            return Some(format!("the resharding is still {}", reshard.phase.name()));
        }
        let broken = |node: &NodeId| self.nodes[node.0 as usize - 1].abandoned;
        // An eventual row also waits for the nodes that have to hand over.
        let is_stuck = |(id, row): &(PartitionId, Row<'_>)| {
            row.target.iter().any(broken)
                || ring.is_eventual(*id) && row.nodes().any(|it| broken(&it))
        };
        let mut rows = ring.rows().filter(|row| !is_stuck(row));
        if let Some((id, row)) = rows.find(|(_, row)| !row.reached) {
            return Some(format!("partition {} has not reached its target: {row:?}", id.0));
        }
        let nodes: Vec<NodeId> = ring.nodes().filter(broken).collect();
        if nodes.is_empty() {
            return (!ring.is_settled()).then(|| "the ring is not settled".into());
        }
        let soon = ring.settings().grace_s < Settings::default().grace_s;
        let stores = ring.members().iter().filter(|(it, state)| {
            *state == State::In && it.role != NodeRole::Gateway && !broken(&it.node)
        });
        if let [dead] = nodes[..]
            && soon
            && stores.count() >= ring.factor().max(1)
            && self.all_partitions().any(|id| ring.holds(dead, id))
        {
            return Some(format!("node {} is not replaced", dead.0));
        }
        let silent = Silent { overdue: if soon { nodes.clone() } else { Vec::new() }, nodes };
        ring.plan(&silent).map(|plan| format!("nobody carries out {plan:?}"))
    }
}
