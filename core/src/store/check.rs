//! Checks of the store's invariants.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::ids::Key;
use crate::store::changes::{Change, ChangeKind};
use crate::store::deadline::Deadline;
use crate::store::segment::{Footprint, Segment};
use crate::store::slots::prefix;
use crate::store::table::Table;
use crate::store::{Content, Store, Text, Type, Version};

impl Store {
    /// The digest, recomputed from all entries.
    pub fn recompute_digest(&self) -> u128 {
        self.tables.iter().map(digest).fold(0, u128::wrapping_add)
    }

    /// Panics if an invariant is violated.
    pub fn check(&self) {
        for (at, table) in self.tables.iter().enumerate() {
            check_directory(table);
            check_entries(table);
            assert_eq!(table.digest(), digest(table), "the digest differs from the entries");
            let mut bytes = Footprint::default();
            for segment in table.directory.segments.iter() {
                bytes.replace(Footprint::default(), segment.memory());
            }
            assert_eq!(bytes, table.segment_bytes, "the memory count is wrong");
            assert!(self.changed & 1 << at != 0 || table.waste.is_empty(), "all waste is known");
            let expires = table.first_deadline().is_some();
            let known = (self.changed | self.expiring) & 1 << at != 0;
            assert!(known || !expires, "all deadlines are known");
        }
        assert_eq!(self.digest(), self.recompute_digest(), "the digest covers all tables");
        self.check_changes().expect("the remembered changes match the keys");
    }

    /// Compares the remembered changes with the keys. The last change of each key must match its
    /// state, and no change may be missing.
    pub fn check_changes(&self) -> Result<(), &'static str> {
        if !self.changes.kept() {
            return Ok(());
        }
        let mut newest: BTreeMap<Key<'_>, Change<'_>> = BTreeMap::new();
        let mut last = self.changes.before();
        for change in self.changes.since(last).expect("the history begins there") {
            if change.version < last {
                return Err("changes are out of order");
            }
            last = change.version;
            if change.kind == ChangeKind::Cleared {
                newest.retain(|key, _| key.keyspace != change.key.keyspace);
            } else {
                newest.insert(change.key, change);
            }
        }
        if last != self.changes.last() {
            return Err("the last change has another version");
        }
        let is_there = |change: &&Change<'_>| {
            !matches!(change.kind, ChangeKind::Removed | ChangeKind::Expired)
        };
        for change in newest.values() {
            let now = self.get(change.key);
            let remembered = is_there(&change).then_some((change.version, change.expires_at));
            let current = now.map(|value| (value.version, value.expires_at));
            let other_value = change.value.is_some_and(|remembered| {
                now.is_none_or(|current| match current.content {
                    Content::Text(text) => text != remembered,
                    Content::Items(items) => {
                        Text::Whole(items.value_type().name().as_bytes()) != remembered
                    }
                })
            });
            if remembered != current || other_value {
                return Err("the last change of a key differs from its state");
            }
        }
        let remembered = newest.values().filter(is_there).count();
        let before = self.changes.before();
        if remembered + self.count_unlisted(before) != self.count_later(before) {
            return Err("a change is missing");
        }
        Ok(())
    }

    /// The number of keys that changed later than `before`.
    fn count_later(&self, before: Version) -> usize {
        let segments = self.tables.iter().flat_map(|table| table.directory.segments.iter());
        let later = |segment: &Segment| {
            let slots = segment.slots().iter();
            slots.filter(|slot| segment.entry(slot.offset).version > before).count()
        };
        segments.map(later).sum()
    }
}

fn digest(table: &Table) -> u128 {
    let mut sum = 0u128;
    for segment in table.directory.segments.iter() {
        for slot in segment.slots().iter() {
            sum = sum.wrapping_add(segment.recompute_entry_hash(slot.offset, &table.hasher));
        }
    }
    sum
}

fn check_directory(table: &Table) {
    let directory = &table.directory;
    if directory.segments.is_empty() {
        assert!(directory.entries.is_empty(), "a directory without segments must be empty");
        return;
    }
    assert_eq!(
        directory.entries.len(),
        1 << directory.depth,
        "the length of the directory does not match its depth"
    );
    let mut next = Some(0);
    let mut walked = 0;
    while let Some(hash) = next {
        let segment = directory.segment(hash).expect("every hash has a segment");
        assert_eq!(segment.first, hash, "segments leave a gap or overlap");
        assert!(segment.depth <= directory.depth, "a segment is deeper than its directory");
        walked += 1;
        next = segment.last().checked_add(1);
    }
    assert_eq!(walked, directory.segments.len(), "a segment is not in the directory");
}

fn check_entries(table: &Table) {
    let mut deadlines = [BTreeSet::new(), BTreeSet::new()];
    let mut by_kind = [0; Type::ALL.len()];
    let mut expiring = 0;
    for segment in table.directory.segments.iter() {
        segment.check();
        for slot in segment.slots().iter() {
            let entry = segment.entry(slot.offset);
            let hash = table.hasher.hash_key(entry.key);
            assert_eq!(prefix(hash), slot.hash, "a slot has the hash of another key");
            assert!(
                (segment.first..=segment.last()).contains(&hash),
                "a key is in the wrong segment"
            );
            let found = segment.find(hash, entry.key);
            assert_eq!(found, Some(slot), "a key exists twice or cannot be found");
            by_kind[entry.content.value_type() as usize] += 1;
            expiring += u64::from(entry.deadline != Deadline::NEVER);
            for (deadlines, deadline) in deadlines.iter_mut().zip(entry.deadlines()) {
                if deadline != Deadline::NEVER {
                    deadlines.insert((deadline, hash));
                }
            }
        }
    }
    assert_eq!(table.len_by_kind, by_kind, "the number of keys of a type is wrong");
    assert_eq!(table.len, by_kind.iter().sum::<u64>(), "the number of keys is wrong");
    assert_eq!(table.len_expiring, expiring, "the number of keys with a deadline is wrong");
    assert_eq!(table.deadlines, deadlines, "the ordered deadlines differ from the entries");
}
