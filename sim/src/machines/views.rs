//! Questions about the replicas and rings of the machines. They change nothing.

use driftless_core::engine::EventualView;
use driftless_core::placement::Partitioning;
use driftless_core::{Engine, Index, NodeId, PartitionId, ReplicaView, Role};

use crate::check::Checkers;
use crate::machines::Machines;
use crate::machines::node::Node;
use crate::options::Options;

impl Machines {
    /// The partitions of the eventual keyspaces.
    pub(crate) fn eventual_partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        let partitioning = self.rings.newest().eventual_partitioning().copied();
        partitioning.into_iter().flat_map(|partitioning| partitioning.each_partition())
    }

    /// The replica of an eventual partition at a node, if the node runs and has one.
    pub(crate) fn eventual_view(
        &self,
        node: usize,
        partition: PartitionId,
    ) -> Option<EventualView<'_>> {
        self.nodes[node].threads[self.engine_of(partition)]
            .engine
            .as_ref()?
            .eventual_view(partition)
    }

    /// The nodes of a target that are not broken for good. They count from 0.
    pub(crate) fn core_target(&self, partition: PartitionId) -> impl Iterator<Item = usize> {
        let target = self.rings.newest().row(partition).target.iter();
        target.map(|node| node.0 as usize - 1).filter(|node| !self.nodes[*node].abandoned)
    }

    /// Whether the target of each eventual partition has a filled replica in the core.
    pub(crate) fn has_eventual_copies(&self) -> bool {
        self.eventual_partitions().all(|id| {
            self.core_target(id)
                .any(|node| self.eventual_view(node, id).is_some_and(|it| it.filled))
        })
    }

    /// The node that leads a partition: with the highest term, if there are several. Nodes count
    /// from 0.
    pub(crate) fn leader(&self, partition: PartitionId) -> Option<usize> {
        let thread = self.engine_of(partition);
        let leads = |&node: &usize| {
            let view = self.nodes[node].threads[thread].engine.as_ref()?.view(partition)?;
            (view.role == Role::Leader).then_some((view.term, node))
        };
        (0..self.nodes.len()).filter_map(|node| leads(&node)).max().map(|(_, node)| node)
    }

    /// The partitions that serve the keys.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        self.partitioning().each_partition()
    }

    pub(crate) fn partitioning(&self) -> &Partitioning {
        self.rings.newest().partitioning()
    }

    pub(crate) fn engine_of(&self, partition: PartitionId) -> usize {
        partition.engine(self.engines).0 as usize
    }

    pub(crate) fn receiver_of_snapshot(&self) -> Option<usize> {
        let engines = self.nodes.iter().flat_map(|node| &node.threads);
        let engines = engines.filter_map(|thread| thread.engine.as_ref());
        let mut views = engines.flat_map(|engine| {
            engine.partitions().filter_map(move |partition| engine.view(partition))
        });
        Some(views.find_map(|view| view.sends_snapshot_to())?.0 as usize - 1)
    }

    /// Whether every partition has committed something: its first leader needs the votes of all
    /// replicas.
    pub(crate) fn all_have_begun(&self) -> bool {
        let commits = |partition: PartitionId| {
            let thread = self.engine_of(partition);
            let commit = |machine: &Node| {
                Some(machine.threads[thread].engine.as_ref()?.view(partition)?.commit)
            };
            self.nodes.iter().filter_map(commit).any(|commit| commit > Index(0))
        };
        self.all_partitions().all(commits)
    }

    pub(crate) fn has_core_majority(&self, partition: PartitionId, checkers: &Checkers) -> bool {
        let row = self.rings.newest().row(partition);
        let replicas = row.target;
        let there =
            replicas.iter().filter(|node| !self.nodes[node.0 as usize - 1].abandoned).count();
        there > replicas.len() / 2 && (!row.is_moving() || self.survives_move(partition, checkers))
    }

    /// Whether no node and no link stays broken.
    pub(crate) fn is_whole(&self) -> bool {
        self.core().count() == self.nodes.len() && self.network.cut.is_empty()
    }

    pub(crate) fn core(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|&node| !self.nodes[node].abandoned)
    }

    /// The replica of a partition at a node, if the node runs and has one.
    pub(crate) fn view(&self, node: usize, partition: PartitionId) -> Option<ReplicaView<'_>> {
        self.nodes[node].threads[self.engine_of(partition)].engine.as_ref()?.view(partition)
    }

    /// All consensus partitions, with partition 0.
    pub(crate) fn all_partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        let new = self.rings.newest().reshard().map(|reshard| reshard.to.each_partition());
        [PartitionId::RING].into_iter().chain(self.partitions()).chain(new.into_iter().flatten())
    }

    /// Whether every partition has several copies, and keeps them.
    pub(super) fn has_spare_copies(&self, options: &Options) -> bool {
        let may_lower_factor = options.elastic.has_operator() && options.elastic.min_factor == 1;
        !may_lower_factor && self.rings.newest().rows().all(|(_, row)| row.voters().len() > 1)
    }

    /// Whether a node's own ring still calls it an only voter. Damage would then stop its start.
    pub(super) fn seems_sole_voter(&self, node: usize) -> bool {
        let name = NodeId(node as u32 + 1);
        let engines = self.nodes[node].threads.iter().filter_map(|thread| thread.engine.as_ref());
        engines
            .flat_map(|it| it.ring().rows())
            .any(|(_, row)| row.is_moving() && row.source == [name])
    }

    /// Whether a partition is on the way to its newest target, and has a quorum in the core.
    fn survives_move(&self, id: PartitionId, checkers: &Checkers) -> bool {
        let voters = checkers.cluster().partition(id).expect("it exists").voters;
        let core = self.core().map(|node| NodeId(node as u32 + 1)).collect();
        voters.epoch == self.rings.newest().row(id).epoch && voters.is_quorum(core)
    }

    /// Whether all engines of a node follow the newest ring.
    pub(super) fn knows_ring(&self, node: usize) -> bool {
        let epoch = self.rings.newest().epoch();
        let mut engines = self.nodes[node].threads.iter().map(|thread| thread.engine.as_ref());
        engines.all(|engine| engine.is_some_and(|engine| engine.ring().epoch() == epoch))
    }

    pub(crate) fn needless_contact(&self) -> Option<(NodeId, NodeId)> {
        let ring = self.rings.newest();
        let share =
            |one, other| ring.rows().any(|(id, _)| ring.holds(one, id) && ring.holds(other, id));
        (1..).map(NodeId).zip(&self.nodes).find_map(|(from, node)| {
            let engines = node.threads.iter().filter_map(|thread| thread.engine.as_ref());
            Some((from, engines.flat_map(Engine::contacts).find(|to| !share(from, *to))?))
        })
    }

    /// Whether a node's process runs.
    pub(crate) fn is_up(&self, node: usize) -> bool {
        self.nodes[node].up
    }
}
