//! Who has swept each tombstone, and why a sweep may not have known a record (R14).

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::NodeId;
use driftless_core::dots::Dot;

use super::partition::Partition;
use super::replica::RowState;
use crate::check::Moment;
use crate::coverage::excuse::Excuse;

/// A turn in which a replica has swept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sweep {
    pub(super) node: NodeId,
    pub(super) at: Moment,
}

impl Sweep {
    /// Why it may not have known what a node has had since some moment. A sweep hears only the
    /// nodes of its row, and only what their replicas still know.
    pub(super) fn may_miss(
        self,
        partition: &Partition,
        writer: NodeId,
        since: Moment,
    ) -> Option<Excuse> {
        // The row may have changed in the turn of the sweep.
        let states = partition.replica(self.node).states();
        let first = states.partition_point(|it| it.since < self.at).saturating_sub(1);
        let end = states.partition_point(|it| it.since <= self.at).max(first + 2);
        let mut rows = states.iter().take(end).skip(first).map(|it| it.row);
        if rows.any(|row| row != RowState::default() && !row.nodes.has(writer)) {
            return Some(Excuse::WriterOutsideRow);
        }
        (partition.replica(writer).cleared_at >= Some(since)).then_some(Excuse::ReplicaGone)
    }
}

/// The sweeps of one partition.
#[derive(Debug, Default)]
pub(super) struct Sweeps {
    by_tombstone: BTreeMap<Dot, Vec<Sweep>>,
    early: BTreeSet<Sweep>,
}

impl Sweeps {
    /// A limit was reached, so the sweep need not wait for its peers.
    pub(super) fn note_early(&mut self, sweep: Sweep) {
        self.early.insert(sweep);
    }

    /// A batch has removed a tombstone.
    pub(super) fn removed(&mut self, sweep: Sweep, tombstone: Dot) {
        self.by_tombstone.entry(tombstone).or_default().push(sweep);
    }

    /// The sweeps that have removed a tombstone, each with whether it was early.
    pub(super) fn of(&self, tombstone: Dot) -> impl Iterator<Item = (Sweep, bool)> {
        let sweeps = self.by_tombstone.get(&tombstone).into_iter().flatten();
        sweeps.map(|sweep| (*sweep, self.early.contains(sweep)))
    }
}
