//! The states that the replica of one node has had, and which of them is on its disk.

use std::collections::BTreeMap;

use driftless_core::dots::{Actor, Dot, Seen};
use driftless_core::{Epoch, Index, NodeId};

use super::entries::Entries;
use crate::check::Moment;
use crate::check::observe::NodeSet;
use crate::coverage::excuse::Excuse;

/// The row of a partition, as the ring of one node has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RowState {
    pub(super) epoch: Epoch,
    pub(super) target: NodeSet,
    /// The target, and all others that may still have a replica.
    pub(super) nodes: NodeSet,
    pub(super) is_moving: bool,
}

/// A replica between two turns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) since: Moment,
    pub(super) actor: Actor,
    /// Its last entry.
    pub(super) last: Index,
    pub(super) filled: bool,
    pub(super) row: RowState,
    pub(super) digest: u64,
    /// The dots of its records, in order.
    pub(super) dots: Vec<Dot>,
    pub(super) seen: Seen,
}

impl State {
    pub(super) fn holds(&self, dot: Dot) -> bool {
        self.dots.binary_search(&dot).is_ok()
    }

    /// Whether it holds a record, or knows that it was removed.
    pub(super) fn knows(&self, dot: Dot) -> bool {
        self.seen.contains(dot) || self.holds(dot)
    }

    pub(super) fn has_removed(&self, dot: Dot) -> bool {
        !self.holds(dot) && self.seen.contains(dot)
    }

    /// Its records that another state does not hold.
    pub(super) fn beyond<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = Dot> + 'a {
        let mut others = other.dots.iter().peekable();
        self.dots.iter().copied().filter(move |dot| {
            while others.next_if(|other| *other < dot).is_some() {}
            others.peek() != Some(&dot)
        })
    }

    /// One of its records that another state does not know.
    pub(super) fn unknown_to(&self, other: &Self) -> Option<Dot> {
        self.beyond(other).find(|dot| !other.seen.contains(*dot))
    }

    /// One of its records that another state has removed.
    pub(super) fn removed_by(&self, other: &Self) -> Option<Dot> {
        self.beyond(other).find(|dot| other.seen.contains(*dot))
    }
}

/// The replica of one node, through all its starts and deletions.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) node: NodeId,
    /// Oldest first. While the node is down or has no replica, the state is empty.
    states: Vec<State>,
    /// The position of the state that its disk holds, and of the last one that was compared with
    /// its durable index.
    on_disk: usize,
    passed: usize,
    pub(super) entries: Entries,
    /// By peer: the bytes of its entries before that peer joined, or its last summary was merged.
    pub(super) merged_at: BTreeMap<NodeId, u64>,
    /// The records that it has held and removed, with the position of the first state without each.
    removed: BTreeMap<Dot, usize>,
    /// The last time at which its states did not tell what its disk had reported before: a fault
    /// took the disk, or a large removal was half done.
    pub(super) unsure_at: Option<Moment>,
    /// When it was last handed over, and the epoch of its row then.
    pub(super) handed_over: Option<(Moment, Epoch)>,
    /// When it was last handed over, or lost its disk.
    pub(super) cleared_at: Option<Moment>,
}

impl Replica {
    pub(super) fn new(node: NodeId) -> Self {
        let states = vec![State::default()];
        let removed = BTreeMap::new();
        Self {
            node,
            states,
            on_disk: 0,
            passed: 0,
            entries: Entries::default(),
            merged_at: BTreeMap::new(),
            removed,
            unsure_at: None,
            handed_over: None,
            cleared_at: None,
        }
    }

    pub(super) fn states(&self) -> &[State] {
        &self.states
    }

    pub(super) fn now(&self) -> &State {
        self.states.last().expect("there is a first state")
    }

    /// Whether its true state may have differed from the known ones since a moment. That counts as
    /// an excuse, so a checker asks only for what it would report.
    pub(super) fn is_excused_since(&self, since: Moment) -> bool {
        Excuse::ReplicaUnseen.count_if(self.unsure_at >= Some(since))
    }

    pub(super) fn on_disk(&self) -> &State {
        &self.states[self.on_disk]
    }

    /// Whether it has held a record, and has removed it since.
    pub(super) fn has_dropped(&self, dot: Dot) -> bool {
        self.removed.contains_key(&dot)
    }

    /// A turn has changed it.
    pub(super) fn advance(&mut self, state: State) {
        let position = self.states.len();
        let before = &self.states[self.states.len() - 1];
        self.removed.extend(before.beyond(&state).map(|dot| (dot, position)));
        self.merged_at.retain(|peer, _| state.row.nodes.has(*peer));
        self.states.push(state);
    }

    /// Its entries up to an index are on disk. Returns the states there before and now, if they
    /// differ.
    pub(super) fn sync(&mut self, durable: Index) -> Option<(&State, &State)> {
        let later = self.states[self.passed + 1..].iter();
        let count = later.take_while(|state| state.last <= durable).count();
        if count == 0 {
            return None;
        }
        self.passed += count;
        let before = std::mem::replace(&mut self.on_disk, self.passed);
        Some((&self.states[before], &self.states[self.on_disk]))
    }

    /// Its process has ended. Only the disk remains.
    pub(super) fn stop(&mut self, at: Moment) {
        let on_disk = self.on_disk;
        self.removed.retain(|_, position| *position <= on_disk);
        self.passed = self.states.len();
        self.states.push(State { since: at, ..State::default() });
    }

    /// Its disk holds nothing that it has to answer for.
    pub(super) fn clear(&mut self, at: Moment) {
        self.stop(at);
        self.removed.clear();
        self.entries.lose();
        self.cleared_at = Some(at);
        self.on_disk = self.passed;
    }
}
