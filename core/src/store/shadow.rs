//! Shadow copies: snapshots that backups read at their own speed. A store may have several, beside
//! the snapshot of its replica. So a slow backup holds up neither compaction nor repairs.
//!
//! A shadow has the chunks of a [snapshot](super::snapshot). A backup lets their keys
//! [pass](super::passing). After a chunk that ends with a whole entry, one of another shadow may
//! follow.

use alloc::vec::Vec;

use crate::ids::Keyspace;
use crate::store::keyspace_snapshot::{KeyspaceSnapshot, Owner};
use crate::store::{Store, Version};

/// Where a chunk of a shadow ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChunkEnd {
    /// Within a large entry.
    Cut,
    /// Between two entries.
    Whole,
    /// After the last entry.
    Last,
}

impl Store {
    /// Begins a shadow of the current state, which is that after the write `moment`. It has the
    /// keyspaces below `end`.
    pub(crate) fn begin_shadow(&mut self, shadow: u64, moment: Version, end: u8) {
        assert!(!self.has_shadow(shadow), "a shadow begins once");
        assert!(!self.has_open_journal(), "a shadow has no part of a script");
        self.shadows.push(shadow);
        let keyspaces = (0..end).map(Keyspace);
        for (keyspace, table) in keyspaces.zip(&mut self.tables).filter(|(_, table)| table.len > 0)
        {
            table.snapshots.push(KeyspaceSnapshot::new(Owner::Shadow(shadow), keyspace, moment));
        }
    }

    /// Whether it has a shadow. The contents of another store bring none.
    pub(crate) fn has_shadow(&self, shadow: u64) -> bool {
        self.shadows.contains(&shadow)
    }

    /// Whether some backup reads it.
    pub(crate) fn has_shadows(&self) -> bool {
        !self.shadows.is_empty()
    }

    /// Appends the next chunk of a shadow, as [`Store::snapshot_chunk`] does.
    pub(crate) fn shadow_chunk(
        &mut self,
        shadow: u64,
        out: &mut Vec<u8>,
        budget: usize,
    ) -> ChunkEnd {
        assert!(self.has_shadow(shadow), "a lost shadow would look like a complete one");
        let owner = Owner::Shadow(shadow);
        if self.next_chunk(owner, out, budget) {
            return ChunkEnd::Last;
        }
        let is_cut = self.snapshots_of(owner).any(|snapshot| snapshot.remaining() > 0);
        if is_cut { ChunkEnd::Cut } else { ChunkEnd::Whole }
    }

    /// Bytes of the old values that a shadow keeps until they are read.
    pub(crate) fn shadow_memory(&self, shadow: u64) -> usize {
        self.old_values_of(Owner::Shadow(shadow))
    }

    /// The same for all its shadows.
    pub(crate) fn memory_of_shadows(&self) -> usize {
        self.shadows.iter().map(|shadow| self.shadow_memory(*shadow)).sum()
    }

    /// Drops a shadow, if it has that.
    pub(crate) fn end_shadow(&mut self, shadow: u64) {
        self.shadows.retain(|other| *other != shadow);
        self.end_snapshots(Owner::Shadow(shadow));
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::format;

    use super::*;
    use crate::ids::{KEYSPACES, Key};
    use crate::store::{Content, Type};

    type Contents = BTreeMap<Vec<u8>, Vec<Vec<u8>>>;

    fn key(name: &[u8]) -> Key<'_> {
        Key { keyspace: Keyspace(0), name }
    }

    fn add_contents(store: &Store, contents: &mut Contents) {
        store.scan(Keyspace(0), 0, usize::MAX, &mut |name, value| {
            let mut items: Vec<Vec<u8>> = match value.content {
                Content::Text(text) => [text.to_vec()].into(),
                Content::Items(items) => items.read().map(|item| item.to_vec()).collect(),
            };
            items.sort();
            assert!(contents.insert(name.to_vec(), items).is_none(), "a key comes once");
        });
    }

    /// Changes strings and a large set. The fifth round clears the store first.
    fn write(store: &mut Store, round: u64) {
        let version = Version(round);
        if round == 5 {
            store.clear(None, version);
        }
        for number in (0..300).filter(|number| number % round == 0) {
            let name = format!("k{number}");
            store.set(key(name.as_bytes()), format!("{round}").as_bytes(), None, version);
        }
        store.edit(key(b"set"), Type::Set, None, version, &mut |set| {
            (0..500).for_each(|member| set.put(format!("{round}:{member}").as_bytes()));
        });
    }

    #[test]
    fn overlapping_shadows_keep_their_own_moments_and_load_with_another_secret() {
        let mut store = Store::with_segments_of(7, 16);
        let mut readers = Vec::new();
        for round in 1..400 {
            if round < 9 {
                write(&mut store, round);
            }
            if round < 4 {
                let mut expected = Contents::new();
                add_contents(&store, &mut expected);
                store.begin_shadow(round, Version(round), KEYSPACES);
                readers.push((round, expected, Contents::new(), Store::new(0)));
            }
            match round {
                2 => store.begin_snapshot(Version(round)),
                6 => store.abort_snapshot(),
                _ => {}
            }
            readers.retain_mut(|(shadow, expected, found, part)| {
                let mut chunk = Vec::new();
                let end = store.shadow_chunk(*shadow, &mut chunk, 200);
                part.load_chunk(&chunk).expect("it is well formed");
                assert_eq!(part.is_loaded(), end != ChunkEnd::Cut);
                if end != ChunkEnd::Cut {
                    add_contents(&core::mem::replace(part, Store::new(0)), found);
                }
                assert!(end != ChunkEnd::Last || found == expected, "shadow {shadow}");
                end != ChunkEnd::Last
            });
        }
        assert!(readers.is_empty(), "all shadows have ended");
    }

    #[test]
    fn a_reader_never_holds_two_large_values() {
        let mut store = Store::new(7);
        let mut part = Store::new(0);
        for name in 0..20 {
            store.set(key(&[name]), &[name].repeat(100_000), None, Version(1));
        }
        store.begin_shadow(1, Version(1), KEYSPACES);
        let mut end = ChunkEnd::Whole;
        let mut keys = 0;
        while end != ChunkEnd::Last {
            let mut chunk = Vec::new();
            end = store.shadow_chunk(1, &mut chunk, 7_000);
            part.load_chunk(&chunk).expect("it is well formed");
            assert!(part.len(Keyspace(0)) <= 1);
            if end != ChunkEnd::Cut {
                keys += core::mem::replace(&mut part, Store::new(0)).len(Keyspace(0));
            }
        }
        assert_eq!(keys, 20);
    }

    #[test]
    fn a_shadow_takes_memory_only_for_changed_keys() {
        let mut store = Store::new(7);
        write(&mut store, 1);
        store.begin_shadow(1, Version(1), KEYSPACES);
        assert_eq!(store.shadow_memory(1), 0);
        write(&mut store, 2);
        assert!(store.shadow_memory(1) > 150 * 20);
        store.replace(Store::new(7));
        assert!(!store.has_shadow(1));
    }
}
