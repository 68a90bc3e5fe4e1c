//! The status of eventual partitions. They have no leader, so the first node that is heard stands
//! for one: it counts their keys, and listeners name it.

use driftless_core::engine::{EventualCounts, EventualFacts, EventualState};
use driftless_core::{Engine, NodeId, PartitionId};

use super::{EngineFacts, KeyCounts};

/// The facts about an eventual partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventualPartitionFacts {
    /// Its id.
    pub partition: PartitionId,
    /// The first of its nodes that this node hears, and if possible a filled one.
    pub first: Option<NodeId>,
    /// The replica on this node, if there is one.
    pub replica: Option<EventualReplicaFacts>,
}

/// The facts about an eventual replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventualReplicaFacts {
    /// Its state and its records.
    pub facts: EventualFacts,
    /// Whether its node is the first one of the partition.
    pub is_first: bool,
    /// Whether it is filling though it is no newcomer: it has lost its records.
    pub damaged: bool,
    /// Its keys.
    pub keys: KeyCounts,
    /// Bytes of records, keys, values and tables.
    pub memory: u64,
}

impl EventualPartitionFacts {
    pub(super) fn of(engine: &Engine, partition: PartitionId, node: NodeId) -> Self {
        let first = engine.first_of(partition);
        let is_settled = engine.ring().row(partition).voters().contains(&node);
        let held = engine.eventual_view(partition).zip(engine.eventual_facts(partition));
        let replica = held.map(|(view, facts)| EventualReplicaFacts {
            facts,
            is_first: first == Some(node),
            damaged: facts.state == EventualState::Filling && is_settled,
            keys: KeyCounts::of(view.crdt.view()),
            memory: view.crdt.memory() as u64,
        });
        Self { partition, first, replica }
    }
}

/// All eventual partitions, in order.
pub(crate) fn eventual_partitions(engines: &[EngineFacts]) -> Vec<EventualPartitionFacts> {
    let mut all: Vec<_> = engines.iter().flat_map(|engine| &engine.eventual).copied().collect();
    all.sort_unstable_by_key(|facts| facts.partition);
    all
}

/// The eventual replicas on this node.
pub(crate) fn eventual_replicas(
    engines: &[EngineFacts],
) -> impl Iterator<Item = EventualReplicaFacts> {
    engines.iter().flat_map(|engine| &engine.eventual).filter_map(|facts| facts.replica)
}

/// The counters of eventual replicas with their names, summed over all engines.
pub(crate) fn eventual_counts(engines: &[EngineFacts]) -> [(&'static str, u64); 10] {
    let mut sums = EventualCounts::default().named();
    for engine in engines {
        for ((_, sum), (_, count)) in sums.iter_mut().zip(engine.counts.eventual.named()) {
            *sum += count;
        }
    }
    sums
}
