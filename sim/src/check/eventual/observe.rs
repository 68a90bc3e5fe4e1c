//! An eventual replica as a plain value, so that its checkers can be tested without an engine.

use driftless_core::engine::EventualView;
use driftless_core::ring::Ring;
use driftless_core::store::Store;
use driftless_core::{Index, PartitionId};

use super::replica::{RowState, State};
use crate::check::Moment;

/// An eventual replica after a turn.
#[derive(Debug)]
pub(super) struct Observed<'a> {
    /// `None` if it has not changed.
    pub(super) state: Option<State>,
    /// Whether a change is half done, so that its records say nothing for now.
    pub(super) is_busy: bool,
    pub(super) durable: Index,
    pub(super) view: &'a Store,
}

impl<'a> Observed<'a> {
    /// Looks at a replica, whose last known state is `before`.
    pub(super) fn of(view: &EventualView<'a>, ring: &Ring, before: &State, at: Moment) -> Self {
        let crdt = view.crdt;
        let last = view.last;
        let filled = view.filled;
        let actor = crdt.actor();
        let digest = crdt.digest();
        let row = row_of(ring, view.partition);
        let is_same = (actor, last, filled, digest, row)
            == (before.actor, before.last, before.filled, before.digest, before.row);
        let is_busy = crdt.is_busy() || crdt.has_open_batch();
        let state = (!is_same && !is_busy).then(|| {
            let dots = crdt.dots();
            let seen = crdt.seen().clone();
            State { since: at, actor, last, filled, row, digest, dots, seen }
        });
        Self { state, is_busy, durable: view.durable, view: crdt.view() }
    }
}

/// The row of a partition.
pub(super) fn row_of(ring: &Ring, partition: PartitionId) -> RowState {
    let row = ring.row(partition);
    let target = row.target.iter().copied().collect();
    let nodes = row.nodes().collect();
    RowState { epoch: row.epoch, target, nodes, is_moving: row.is_moving() }
}
