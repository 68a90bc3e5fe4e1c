//! Removals of many records: by a floor (R5), or by a record of another type (R7).
//!
//! Most take no time. If all elements of a key, or all keys of a keyspace, are below a floor and
//! in `seen`, they go at once, and their memory is freed later. Otherwise a *purge* visits each
//! cell, some in each turn.
//!
//! **Invariant: no change meets a key of which a purge is half done.** It finishes that part first.
//! So the result does not depend on how the work is spread over turns.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::crdt::record::{Rank, Record, Records};
use crate::crdt::rules::{Source, State, part_of};
use crate::crdt::working_copy::Part;
use crate::ids::{Key, Keyspace};

/// The records that must go.
#[derive(Clone, Copy, Debug)]
pub(super) enum Doom {
    /// Those below a floor.
    Below(Rank),
    /// All values and slots.
    Typed,
}

impl Doom {
    #[inline]
    fn takes(self, record: Record<'_>) -> bool {
        match self {
            Self::Below(floor) => record.rank() < floor,
            Self::Typed => record.kind().is_some(),
        }
    }
}

/// A walk that removes records.
#[derive(Debug)]
pub(super) struct Purge {
    keyspace: Keyspace,
    doom: Doom,
    source: Source,
    /// Where the walk goes on.
    cursor: u64,
    extent: Extent,
}

#[derive(Debug)]
enum Extent {
    /// All keys. Changes have made it take these out of turn.
    Keyspace { done: BTreeSet<Vec<u8>> },
    /// The elements of a key. Afterwards the `record` that began it takes its place, if there is
    /// one, in the cell of the key or of `element`.
    Key { name: Vec<u8>, element: Option<Vec<u8>>, record: Vec<u8> },
}

impl Purge {
    fn is_of(&self, key: Key<'_>) -> bool {
        self.keyspace == key.keyspace
            && matches!(&self.extent, Extent::Key { name, .. } if name == key.name)
    }
}

impl State {
    /// Removes doomed records of the open key, as far as that needs no walk. Returns whether all
    /// are gone.
    #[inline]
    pub(super) fn purge_at_once(&mut self, key: Key<'_>, doom: Doom) -> bool {
        self.remove(Part::Own, |record| doom.takes(record));
        let elements = self.working.head().elements;
        let (none, all) = match doom {
            Doom::Below(floor) => (elements.tally.records == 0, elements.latest < floor.time),
            Doom::Typed => {
                (elements.tally.typed == 0, elements.tally.typed == elements.tally.records)
            }
        };
        let drops = !none && all && self.history.covers_records();
        if drops {
            self.shelf.drop_elements(key, &mut self.working);
        }
        none || drops
    }

    /// Begins a walk over the elements of the open key, and takes its first steps. The key is open
    /// again afterwards.
    #[cold]
    pub(super) fn begin_purge(
        &mut self,
        key: Key<'_>,
        element: Option<&[u8]>,
        doom: Doom,
        record: Option<Record<'_>>,
        source: Source,
    ) {
        self.close(key, element, source);
        let record = record.map_or_default(|record| record.bytes().to_vec());
        let extent =
            Extent::Key { name: key.name.to_vec(), element: element.map(<[u8]>::to_vec), record };
        let purge = Purge { keyspace: key.keyspace, doom, source, cursor: 0, extent };
        self.advance(purge, self.steps);
        self.shelf.open(key, element, &mut self.working);
    }

    /// Lets a new tombstone remove the lower records of its keyspace.
    pub(super) fn purge_keyspace(&mut self, keyspace: Keyspace, new: Record<'_>, source: Source) {
        if self.shelf.latest(keyspace) < new.rank().time && self.history.covers_records() {
            self.shelf.drop_keyspace(keyspace);
            self.view.store.clear(Some(keyspace), self.view.version);
            return self.shelf.set_floor(keyspace, Some(new));
        }
        self.shelf.set_floor(keyspace, Some(new));
        let doom = Doom::Below(new.rank());
        let extent = Extent::Keyspace { done: BTreeSet::new() };
        self.advance(Purge { keyspace, doom, source, cursor: 0, extent }, self.steps);
    }

    /// Visits about `steps` cells.
    pub(super) fn purge(&mut self, mut steps: usize) {
        while let Some(purge) = self.purges.pop_if(|_| steps > 0) {
            steps = steps.saturating_sub(self.advance(purge, steps).max(1));
        }
    }

    pub(super) fn finish_purges(&mut self) {
        while !self.purges.is_empty() {
            self.purge(self.steps);
        }
    }

    /// Does all that purges have yet to do to one key.
    #[inline]
    pub(super) fn finish_purges_of(&mut self, key: Key<'_>) {
        if !self.purges.is_empty() {
            self.hurry(key);
        }
    }

    #[cold]
    fn hurry(&mut self, key: Key<'_>) {
        self.finish_elements(key);
        let flush = self.purges.iter_mut().find_map(|purge| match &mut purge.extent {
            Extent::Keyspace { done } if purge.keyspace == key.keyspace => {
                done.insert(key.name.to_vec()).then_some((purge.doom, purge.source))
            }
            _ => None,
        });
        if let Some((doom, source)) = flush {
            self.purge_key(key, doom, source);
            self.finish_elements(key);
        }
    }

    fn finish_elements(&mut self, key: Key<'_>) {
        while let Some(at) = self.purges.iter().position(|purge| purge.is_of(key)) {
            let purge = self.purges.remove(at);
            self.advance(purge, self.steps);
        }
    }

    /// Visits about `steps` cells, and puts the purge back unless it is done. Returns how many.
    fn advance(&mut self, purge: Purge, steps: usize) -> usize {
        let Purge { keyspace, doom, source, cursor, ref extent } = purge;
        // The purges that this one begins go on before it.
        let place = self.purges.len();
        let (names, next) = match extent {
            Extent::Keyspace { .. } => {
                let keys = self.shelf.keys_from(keyspace, cursor).map(|(cursor, key, head)| {
                    (cursor, key.name, 1 + head.elements.tally.records as usize)
                });
                first_names(keys, steps)
            }
            Extent::Key { name, .. } => {
                let elements = self.shelf.elements_from(Key { keyspace, name }, cursor);
                first_names(elements.map(|(cursor, name, _)| (cursor, name, 1)), steps)
            }
        };
        for visited in &names {
            match extent {
                Extent::Keyspace { .. } => {
                    self.purge_key(Key { keyspace, name: visited }, doom, source);
                }
                Extent::Key { name, .. } => {
                    self.purge_element(Key { keyspace, name }, visited, doom, source);
                }
            }
        }
        if let Some(cursor) = next {
            self.purges.insert(place.min(self.purges.len()), Purge { cursor, ..purge });
            return steps;
        }
        if let Extent::Key { name, element, record } = extent {
            let key = Key { keyspace, name };
            let element = element.as_deref();
            self.shelf.open(key, element, &mut self.working);
            Records(record).for_each(|new| _ = self.place(key, part_of(element), new, source));
            self.close(key, element, source);
        }
        names.len()
    }

    /// Applies the tombstone of a keyspace to one key.
    fn purge_key(&mut self, key: Key<'_>, doom: Doom, source: Source) {
        self.finish_elements(key);
        self.shelf.open(key, None, &mut self.working);
        if !self.purge_at_once(key, doom) {
            self.begin_purge(key, None, doom, None, source);
        }
        self.close(key, None, source);
    }

    fn purge_element(&mut self, key: Key<'_>, name: &[u8], doom: Doom, source: Source) {
        self.shelf.open(key, Some(name), &mut self.working);
        self.remove(Part::Element, |record| doom.takes(record));
        self.close(key, Some(name), source);
    }
}

/// Copies the first names of a walk, until their costs reach `steps`. Returns the next cursor too.
/// Names with the same cursor stay together.
pub(super) fn first_names<'a>(
    walk: impl Iterator<Item = (u64, &'a [u8], usize)>,
    mut steps: usize,
) -> (Vec<Vec<u8>>, Option<u64>) {
    let mut names = Vec::new();
    let mut last = None;
    for (cursor, name, cost) in walk {
        if steps == 0 && last.is_some_and(|last| last != cursor) {
            return (names, Some(cursor));
        }
        names.push(name.to_vec());
        steps = steps.saturating_sub(cost);
        last = Some(cursor);
    }
    (names, None)
}
