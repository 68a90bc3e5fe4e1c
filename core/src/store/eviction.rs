//! The store's part in eviction: it offers candidates, and removes the keys that the log names.

use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::deadline::Deadline;
use crate::store::segment::Segment;
use crate::store::slots::{Slot, from_prefix_number, prefix_number};
use crate::store::table::Table;
use crate::store::{EventClass, Store, Version};
use crate::time::WallTime;

/// The expired keys of a keyspace that [`Store::overdue_memory`] counts, and those that it weighs.
const COUNTED: usize = 1 << 16;
const WEIGHED: usize = 64;

/// A key that could be evicted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate<'a> {
    pub(crate) key: Key<'a>,
    pub(crate) version: Version,
    pub(crate) expires_at: Option<WallTime>,
    /// The memory that it takes.
    pub(crate) bytes: usize,
    /// Where a search for the candidates behind it begins.
    pub(crate) next_hash: u64,
}

impl Store {
    /// Bytes of keys, values and tables. Unlike [`Store::memory`], it falls with each removal. So
    /// it leaves out the partition's own notes, which are bounded, and grow with removals.
    pub fn live_memory(&self) -> usize {
        let notes = self.table(Keyspace::IMPORTS).map_or(0, Table::live_memory);
        self.tables.iter().map(Table::live_memory).sum::<usize>() - notes
    }

    /// All keys of a keyspace in the order of their hashes, which is a random one. It begins at a
    /// hash, and wraps around.
    pub(crate) fn candidates_from(
        &self,
        keyspace: Keyspace,
        hash: u64,
    ) -> impl Iterator<Item = Candidate<'_>> {
        let segment = move |hash| Some((self.table(keyspace)?.directory.segment(hash)?, hash));
        let next = move |(before, _): &(&Segment, u64)| segment(before.last().wrapping_add(1));
        let slots = core::iter::successors(segment(hash), next).flat_map(move |(segment, from)| {
            segment.slots().starting_at(from).map(move |slot| candidate(keyspace, segment, slot))
        });
        slots.take(self.len(keyspace) as usize)
    }

    /// About how much memory the keys take that have ended at `now`.
    pub(crate) fn overdue_memory(&self, now: WallTime) -> u64 {
        let of_keyspace = |keyspace| {
            let count = self.table(keyspace)?.overdue_keys(Deadline::new(Some(now)), COUNTED);
            let weighed = count.min(WEIGHED);
            let sample = self.candidates_by_deadline(keyspace, <_>::default()).take(weighed);
            (sample.map(|it| it.bytes as u64).sum::<u64>() * count as u64)
                .checked_div(weighed as u64)
        };
        (0..KEYSPACES).map(Keyspace).filter_map(of_keyspace).sum()
    }

    /// The keys of a keyspace that have a deadline, the earliest first. It begins at a deadline
    /// and a hash.
    pub(crate) fn candidates_by_deadline(
        &self,
        keyspace: Keyspace,
        (deadline, hash): (WallTime, u64),
    ) -> impl Iterator<Item = Candidate<'_>> {
        let from = (Deadline::new(Some(deadline)), hash);
        let slots = self.table(keyspace).into_iter().flat_map(move |it| it.slots_by_deadline(from));
        slots.map(move |(segment, slot)| candidate(keyspace, segment, slot))
    }

    /// Removes a key that exists, to free its memory.
    pub(crate) fn evict(&mut self, key: Key<'_>, version: Version) {
        self.note_event(EventClass::Evicted, "evicted", key, version);
        assert!(self.remove(key, version), "the caller has compared the version of the key");
        self.table_mut(key.keyspace).trim_beside(key.name);
    }
}

fn candidate(keyspace: Keyspace, segment: &Segment, slot: Slot) -> Candidate<'_> {
    let entry = segment.entry(slot.offset);
    Candidate {
        key: Key { keyspace, name: entry.key },
        version: entry.version,
        expires_at: entry.deadline.time(),
        bytes: segment.memory_of(slot.offset),
        next_hash: from_prefix_number(prefix_number(slot.hash) + 1),
    }
}
