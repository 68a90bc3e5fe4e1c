//! Clusters that change: nodes join, and an operator drains and removes them and changes settings.

use std::sync::Arc;

use driftless_core::placement::Placement;
use driftless_core::ring::{Level, Member, NodeRole, Ring, Row, Settings, Silent, State};
use driftless_core::{Engine, NodeId, PartitionId, ReplicaView};

use super::World;
use super::faults::action::{Action, NodeFault};
use super::faults::triggers::FaultStep;
use crate::check::Moment;
use crate::check::rings::{self, Rings};
use crate::coverage::Situation;
use crate::options::Options;
use crate::trace::{Kind, Party};

/// Errors that say that a partition has not served a command.
const NOT_SERVED: [&[u8]; 6] =
    [b"-TRYAGAIN", b"-CLUSTERDOWN", b"-UNKNOWN", b"-PARTIAL", b"-LOADING", b"-NORETRY"];

/// The rings of a cluster that has not started.
pub(super) fn first_rings(options: &Options, placement: &Placement) -> Rings {
    let Some(elastic) = &options.elastic else {
        assert!(options.eventual.is_empty(), "eventual keyspaces need a founded ring");
        return Rings::new(Ring::fixed(placement), false);
    };
    // As in real clusters, founders know each other's zones and nothing else.
    let founder = |&node| Member { zone: elastic.member(node).zone, ..Member::new(node) };
    let settings = Settings { factor: elastic.factor, grace_s: elastic.grace_s, ..<_>::default() };
    let ring = Ring::found(placement, placement.nodes().iter().map(founder).collect(), settings);
    let alike = elastic.zones == 1 && !elastic.unequal;
    Rings::new(ring.with_eventual(options.eventual), alike && elastic.only_joins)
}

impl World {
    /// The replica of a partition at a node, if the node runs and has one.
    pub(super) fn view(&self, node: usize, partition: PartitionId) -> Option<ReplicaView<'_>> {
        self.nodes[node].threads[self.engine_of(partition)].engine.as_ref()?.view(partition)
    }

    /// All consensus partitions, with partition 0 if there is one.
    pub(super) fn all_partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        let new = self.rings.newest().reshard().map(|reshard| reshard.to.each_partition());
        let ring = self.options.elastic.as_ref().map(|_| PartitionId::RING);
        ring.into_iter().chain(self.partitions()).chain(new.into_iter().flatten())
    }

    /// Schedules the starts of the nodes that join, and the operator's first command.
    pub(super) fn schedule_changes(&mut self) {
        let Some(elastic) = self.options.elastic.clone() else { return };
        if !elastic.only_joins && elastic.gap > 0 {
            self.later(1, FaultStep::Operate);
        }
        for node in elastic.founders..self.nodes.len() {
            let pause = 1 + self.chances.operator.up_to(self.options.phases.faults / 2);
            self.hit_later(pause, node, NodeFault::Start);
        }
    }

    /// The operator sends a command to some node. The ring may refuse it.
    pub(super) fn operate(&mut self) {
        let elastic = self.options.elastic.as_ref().expect("only such clusters have an operator");
        let (chance, nodes) = (&mut self.chances.operator, self.nodes.len() as u64);
        let pause = 1 + chance.up_to(2 * elastic.gap);
        let (at, node) = (chance.up_to(nodes - 1) as usize, chance.between(1, nodes));
        let ring = self.rings.newest();
        let mut members = ring.members().iter();
        let drained = members.rfind(|(_, state)| *state == State::Draining);
        let command = match (chance.up_to(9), drained) {
            _ if elastic.reshards
                && chance
                    .chance(1, if self.rings.newest().reshard().is_some() { 12 } else { 2 }) =>
            {
                format!("RING SET partitions {}", chance.between(1, 5))
            }
            (8, _) if ring.factor() == 2 => {
                let value = if ring.consensus_factor() == 2 { "on" } else { "off" };
                format!("RING SET third-replica {value}")
            }
            (0..=3, Some((member, _))) => format!("RING UNDRAIN {}", member.node.0),
            (0..=5, _) => format!("RING DRAIN {node}"),
            (6, _) => format!("RING REMOVE {node}"),
            (7, _) => format!("RING SET leaders-zone {}", elastic.member(NodeId(node as u32)).zone),
            _ => format!("RING SET factor {}", chance.between(elastic.least_factor, 5)),
        };
        let words = command.split(' ').map(String::from).collect();
        self.emit(Action::Send { client: "operator".into(), node: at, words });
        self.later(pause, FaultStep::Operate);
    }

    /// An engine follows a new ring.
    pub(super) fn ring_changed(&mut self, node: usize, thread: usize) {
        let machine = &mut self.nodes[node];
        let ring = Arc::clone(machine.threads[thread].engine.as_ref().expect("it runs").ring());
        machine.joined |= ring.members().len() > 1;
        let before = Arc::clone(self.rings.newest());
        if let Some((checker, what)) = self.rings.followed(Moment(self.now), &ring) {
            self.report_violation(checker, what);
        }
        if ring.epoch() <= before.epoch() {
            return;
        }
        let has_last = ring.nodes().any(|it| it.0 as usize == self.nodes.len());
        if self.options.older_node && has_last && ring.level() > Level::FIRST {
            let what = format!("level {} is too high for the last node", ring.level().0);
            self.report_violation(rings::AGREEMENT, what);
        }
        for (member, state) in ring.members() {
            if before.member(member.node).is_none_or(|(_, known)| known != state) {
                self.trace
                    .note(self.now, format_args!("ring: n{} is {}", member.node.0, state.name()));
                self.counts.coverage.reach(match state {
                    State::In => Situation::NodeJoined,
                    State::Draining => Situation::NodeDrained,
                    State::Away | State::Out => Situation::DeadNodeReplaced,
                });
            }
        }
        for (id, row) in ring.rows().filter(|(id, row)| row.target != before.row(*id).target) {
            self.trace_target(id, row.target);
            let leaver = before.row(id).target.iter().find(|it| !row.target.contains(it));
            if let Some(node) = leaver.filter(|_| !ring.is_eventual(id)) {
                self.trigger_on_leaving(node.0 as usize - 1, id);
            }
        }
        if let Some(reshard) = ring.reshard().filter(|it| before.reshard() != Some(it)) {
            self.trace.tell(
                self.now,
                Party::Cluster,
                Kind::Ring,
                format_args!("{}", reshard.phase.name()),
            );
            if ring.pause().is_some() {
                self.trigger_on_pause(node, reshard.longest_pause().0);
            } else if before.pause().is_some() {
                self.counts.coverage.reach(Situation::SwitchPutOff);
            }
        }
        if ring.partitioning() != before.partitioning() {
            let (first, end) = (ring.partitioning().first().0, ring.partitioning().end().0);
            self.trace.tell(
                self.now,
                Party::Cluster,
                Kind::Ring,
                format_args!("p{first} to p{} take over", end - 1),
            );
            self.counts.coverage.reach(Situation::Resharded);
            self.heard.resharded();
            self.checkers.resharded(Moment(self.now));
            self.wake_finished_clients();
        }
        if ring.factor() != before.factor() {
            self.counts.coverage.reach(Situation::FactorChanged);
        }
        self.note_kinds(&before, &ring);
    }

    /// Notes each running engine whose planner has dropped a change.
    pub(super) fn count_void_changes(&mut self) {
        let threads = self.nodes.iter().flat_map(|node| &node.threads);
        for engine in threads.filter_map(|thread| thread.engine.as_ref()) {
            if engine.counts().void_changes > 0 {
                self.counts.coverage.reach(Situation::RingChangeVoid);
            }
        }
    }

    /// Checks an error that a client gets.
    pub(super) fn check_unnoticed(&mut self, client: usize, error: &[u8]) {
        let calm = self.options.is_calm();
        let named = self.clients[client].name().is_some();
        // Partitions may apply the commands of two clients on one library in different orders.
        let is_of_library = error.starts_with(b"-PARTIAL")
            && String::from_utf8_lossy(error).contains(": ERR Library ");
        let is_unserved = NOT_SERVED.iter().any(|start| error.starts_with(start));
        if calm && !named && is_unserved && !is_of_library {
            let what = format!("client {client}: {}", String::from_utf8_lossy(error).trim_end());
            self.report_violation(rings::UNNOTICED, what);
        }
    }

    /// Whether every partition has several copies, and keeps them.
    pub(super) fn has_spare_copies(&self) -> bool {
        self.options.elastic.as_ref().is_none_or(|elastic| {
            let mut rows = self.rings.newest().rows();
            elastic.least_factor > 1 && rows.all(|(_, row)| row.voters().len() > 1)
        })
    }

    /// Whether a partition is on the way to its newest target, and has a quorum in the core.
    pub(super) fn survives_move(&self, id: PartitionId) -> bool {
        let voters = self.checkers.cluster().partition(id).expect("it exists").voters;
        let core = self.core().map(|node| NodeId(node as u32 + 1)).collect();
        voters.epoch == self.rings.newest().row(id).epoch && voters.is_quorum(core)
    }

    /// Whether all engines of a node follow the newest ring.
    pub(super) fn knows_ring(&self, node: usize) -> bool {
        let epoch = self.rings.newest().epoch();
        let mut engines = self.nodes[node].threads.iter().map(|thread| thread.engine.as_ref());
        engines.all(|engine| engine.is_some_and(|engine| engine.ring().epoch() == epoch))
    }

    /// Waits until the nodes of a large cluster need only their neighbours. Returns one that does
    /// not.
    pub(super) fn await_silence(&mut self) -> Option<String> {
        let Options { workload, limits, .. } = &self.options;
        let idle = workload.subscribers + workload.caches + workload.workers == 0;
        let whole = self.core().count() == self.nodes.len() && self.network.cut.is_empty();
        if !idle || !whole || self.nodes.len() <= limits.mesh_nodes {
            return None;
        }
        self.run_while(self.now + self.options.phases.settle, |world| {
            world.needless_contact().is_none() && world.unsettled().is_none()
        });
        let (from, to) = self.needless_contact()?;
        Some(format!("node {} sends heartbeats to node {}", from.0, to.0))
    }

    fn needless_contact(&self) -> Option<(NodeId, NodeId)> {
        let ring = self.rings.newest();
        let share =
            |one, other| ring.rows().any(|(id, _)| ring.holds(one, id) && ring.holds(other, id));
        (1..).map(NodeId).zip(&self.nodes).find_map(|(from, node)| {
            let engines = node.threads.iter().filter_map(|thread| thread.engine.as_ref());
            Some((from, engines.flat_map(Engine::contacts).find(|to| !share(from, *to))?))
        })
    }

    /// Why the ring has not come to rest in the healed core.
    pub(super) fn ring_unsettled(&self) -> Option<String> {
        // A lone node that accepts a loss may go back to an earlier ring.
        let goes_back = self.nodes.len() == 1 && self.nodes[0].accepts_loss;
        self.options.elastic.as_ref().filter(|_| !goes_back)?;
        let ring = self.rings.newest();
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
        ring.plan(&silent, self.options.bug).map(|plan| format!("nobody carries out {plan:?}"))
    }
}
