//! The dots that a replica has seen.
//!
//! **Invariant: the dot of a removed record is in `seen` (R3), at the latest when its batch ends.**

use alloc::collections::BTreeMap;

use crate::dots::{Actor, Dot, Seen};

/// `seen`, and how far it may lag behind the records.
#[derive(Debug)]
pub(super) struct History {
    seen: Seen,
    /// A chunk brings records whose dots enter `seen` only when the comparison ends. These are the
    /// lowest and the highest such sequence number of each actor.
    ahead: BTreeMap<Actor, (u64, u64)>,
}

impl History {
    pub(super) fn new(seen: Seen) -> Self {
        Self { seen, ahead: BTreeMap::new() }
    }

    pub(super) fn seen(&self) -> &Seen {
        &self.seen
    }

    /// Whether `seen` has the dots of all records, or gets them with the present batch. Then a
    /// removal need not look at the records that it removes.
    #[inline]
    pub(super) fn covers_records(&self) -> bool {
        self.ahead.is_empty()
    }

    /// Takes note of a record that came without a batch.
    pub(super) fn note_held(&mut self, dot: Dot) {
        if !self.seen.contains(dot) {
            let (low, high) = self.ahead.entry(dot.actor).or_insert((u64::MAX, 0));
            *low = dot.sequence.min(*low);
            *high = dot.sequence.max(*high);
        }
    }

    /// Takes note that a record that was held is removed.
    #[inline]
    pub(super) fn note_removed(&mut self, dot: Dot) {
        if !self.covers_records() {
            self.note_gone(dot);
        }
    }

    /// Takes note that a record is removed, whether it was held or not. Returns whether its dot is
    /// new.
    pub(super) fn note_gone(&mut self, dot: Dot) -> bool {
        let is_new = !self.seen.contains(dot);
        if is_new {
            self.seen.insert(dot);
        }
        is_new
    }

    /// Adds a run of dots. Returns whether any is new.
    pub(super) fn add_run(&mut self, first: Dot, last: u64) -> bool {
        let is_new = !self.seen.contains_run(first, last);
        self.seen.insert_run(first, last);
        self.catch_up();
        is_new
    }

    /// Adds the dots of another replica. Returns whether any is new.
    pub(super) fn add(&mut self, other: &Seen) -> bool {
        let is_new = !self.seen.is_superset(other);
        self.seen.add(other);
        self.catch_up();
        is_new
    }

    fn catch_up(&mut self) {
        let Self { seen, ahead, .. } = self;
        ahead.retain(|&actor, &mut (low, high)| {
            !seen.contains_run(Dot { actor, sequence: low }, high)
        });
    }
}
