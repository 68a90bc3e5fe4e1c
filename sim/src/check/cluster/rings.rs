//! Checks of the rings that engines follow.
//!
//! **`RingAgreement`**: all rings of one epoch are equal. A change fits the ring that it applies
//! to: only nodes that are in get replicas.
//!
//! **`ZonesKept`**: in a settled ring, no zone has more replicas of a partition than it must.
//!
//! **`FewMoves`**: no node is replaced within its grace period. If equal nodes only join, each
//! takes its share and nothing else moves, unless a move is called off and begins anew.
//!
//! **`RaisedByOperator`**: a founded cluster rises above the level of the last release only after a
//! client has sent `RING UPGRADE`. Finds `UseFinishesUpgrade`.
//!
//! Find: `ConfigNotSynced`, `OldPlanApplied`, `ZonesIgnored`, `NoGracePeriod`, `TableFromNothing`.

use std::collections::BTreeMap;
use std::sync::Arc;

use driftless_core::ring::{NodeRole, Ring, Row, State};
use driftless_core::{Epoch, NodeId, PartitionId};

use crate::check::Moment;
use crate::hardware::queue::SECOND;

/// The name in violations.
pub(crate) const AGREEMENT: &str = "RingAgreement";
/// The name in violations.
pub const ZONES: &str = "ZonesKept";
/// The name in violations.
pub(crate) const FEW_MOVES: &str = "FewMoves";
/// The name in violations.
pub(crate) const RAISED: &str = "RaisedByOperator";
/// Name of a check that `world` makes itself: after the faults, all targets are reached, and no
/// other replica is left.
pub(crate) const AT_REST: &str = "CameToRest";
/// Name of a check that `world` makes itself: without faults, no change of the ring costs a client
/// an error or its connection. If a client wants notices, `SMIGRATED` precedes any `MOVED`.
pub(crate) const UNNOTICED: &str = "MovesUnnoticed";
/// Name of a check that `world` makes itself: in a large cluster without clients, only nodes that
/// share a partition exchange heartbeats.
pub(crate) const SILENT: &str = "SilentWhenIdle";

/// All rings that engines have followed.
#[derive(Debug)]
pub(crate) struct Rings {
    all: BTreeMap<Epoch, Arc<Ring>>,
    /// Whether all nodes are alike, and none ever leaves.
    only_joins: bool,
}

impl Rings {
    /// Begins with the ring of the founders.
    pub(crate) fn new(first: Ring, only_joins: bool) -> Self {
        Self { all: BTreeMap::from([(Epoch(0), Arc::new(first))]), only_joins }
    }

    /// The ring of the founders.
    pub(crate) fn first(&self) -> &Ring {
        &self.all[&Epoch(0)]
    }

    /// All of them, oldest first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Ring>> {
        self.all.values()
    }

    /// Those from an epoch on, oldest first.
    pub(crate) fn since(&self, epoch: Epoch) -> impl Iterator<Item = &Arc<Ring>> {
        self.all.range(epoch..).map(|(_, ring)| ring)
    }

    /// Whether no engine was seen to follow this ring. Engines skip rings, so it need not be new.
    pub(crate) fn lacks(&self, epoch: Epoch) -> bool {
        epoch > self.first().epoch() && !self.all.contains_key(&epoch)
    }

    /// The newest ring.
    pub(crate) fn newest(&self) -> &Arc<Ring> {
        self.all.last_key_value().expect("there is a first one").1
    }

    /// An engine follows a ring. Returns the checker that objects, and why.
    pub(crate) fn followed(
        &mut self,
        at: Moment,
        ring: &Arc<Ring>,
    ) -> Option<(&'static str, String)> {
        let epoch = ring.epoch().0;
        if let Some(known) = self.all.insert(ring.epoch(), Arc::clone(ring)) {
            return (known != *ring).then(|| {
                let rows = known.rows().zip(ring.rows()).find(|(one, other)| one != other);
                let both =
                    rows.map_or_else(|| format!("{known:?}, {ring:?}"), |it| format!("{it:?}"));
                (AGREEMENT, format!("two rings have epoch {epoch}: {both}"))
            });
        }
        if let Some(node) = self.all.get(&Epoch(epoch - 1)).and_then(|it| unfit_node(it, ring)) {
            return Some((AGREEMENT, format!("epoch {epoch} gives node {} a replica", node.0)));
        }
        let crowded = ring.rows().skip(1).find(|(_, row)| ring.is_settled() && crowds(ring, *row));
        if let Some((id, row)) = crowded {
            return Some((ZONES, format!("epoch {epoch}: partition {} has {row:?}", id.0)));
        }
        // The planner's clock may run fast.
        let early = 2 * at.0 < u64::from(ring.settings().grace_s) * SECOND;
        if early && ring.members().iter().any(|(_, state)| *state == State::Away) {
            return Some((FEW_MOVES, format!("epoch {epoch} replaces a node too early")));
        }
        let moved = ring.moved() as usize;
        let partitions = ring.partitioning().partitions() as usize;
        // Eventual partitions have a table of their own.
        let tables = 1 + usize::from(ring.eventual_partitioning().is_some());
        let share = |nodes: usize| tables * (partitions * ring.factor().min(nodes)).div_ceil(nodes);
        let max: usize = (self.first().members().len() + 1..=ring.members().len()).map(share).sum();
        (self.only_joins && moved > max && moved > max + 2 * self.called_off())
            .then(|| (FEW_MOVES, format!("{moved} replicas have moved, and {max} were enough")))
    }

    /// The replicas that were on their way to a node, and have not arrived there.
    fn called_off(&self) -> usize {
        let mut count = 0;
        for (before, after) in self.all().zip(self.all().skip(1)) {
            for (id, row) in before.rows() {
                let later = after.row(id);
                let is_dropped = |node: &&NodeId| {
                    [row.voters(), later.voters(), later.target].iter().all(|it| !it.contains(node))
                };
                count += row.target.iter().filter(is_dropped).count();
            }
        }
        count
    }
}

/// A node that a ring adds to a target, though it is not in.
fn unfit_node(before: &Ring, ring: &Ring) -> Option<NodeId> {
    let is_in = |node| matches!(ring.member(node), Some((_, State::In)));
    // Eventual partitions begin on the nodes of the consensus partitions.
    let earlier = |id| match ring.eventual_partitioning().and_then(|it| it.place_of(id)) {
        Some(place) if !before.is_eventual(id) => {
            PartitionId(ring.partitioning().first().0 + place as u32)
        }
        _ => id,
    };
    ring.rows().find_map(|(id, row)| {
        let mut added = row.target.iter().filter(|it| !before.row(earlier(id)).target.contains(it));
        added.find(|node| !is_in(**node)).copied()
    })
}

/// Whether a partition could be spread over zones more evenly, so that its fullest zones had fewer.
fn crowds(ring: &Ring, row: Row<'_>) -> bool {
    // By zone: its nodes, and its replicas of the partition.
    let mut zones: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (member, state) in ring.members() {
        let zone = zones.entry(&member.zone).or_default();
        zone.0 += usize::from(*state == State::In && member.role != NodeRole::Gateway);
        zone.1 += usize::from(row.target.contains(&member.node));
    }
    let fewer = zones.values().map(|zone| zone.1).max().unwrap_or(1) - 1;
    zones.values().map(|zone| zone.0.min(fewer)).sum::<usize>() >= row.target.len()
}
