//! The definitions and aliases of all indexes. Each partition keeps them in one hidden key, so
//! snapshots and digests cover them.
//!
//! The value has, for each index, the arguments of its FT.CREATE behind their length in 4 bytes.
//! Each argument has a short length. The first one is the name. Each alias of the index follows as
//! two such items: an empty one, and its name.
//!
//! **Invariant: an alias belongs to one index, and goes with it.**

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use driftless_search::{Definition, Error};
use xxhash_rust::xxh3::xxh3_64;

use crate::bytes::{Reader, put_bytes, put_short};
use crate::ids::{Key, Keyspace};
use crate::store::{Store, Text, Version};

/// As in Redis, only this keyspace has indexes.
pub(crate) const INDEXED_KEYSPACE: Keyspace = Keyspace(0);

/// The key of the catalog. No name of a script or a function begins with this byte.
pub(crate) const INDEXES: Key<'_> = Key { keyspace: Keyspace::SCRIPTS, name: b"\xFFindexes" };

/// The arguments of one FT.CREATE, followed by the fields that FT.ALTER has added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredDefinition {
    encoded: Vec<u8>,
    fingerprint: u64,
}

impl StoredDefinition {
    pub(crate) fn new<'w>(words: impl Iterator<Item = &'w [u8]>) -> Self {
        let mut encoded = Vec::new();
        words.for_each(|word| put_short(&mut encoded, word));
        Self::decode(&encoded)
    }

    pub(crate) fn decode(encoded: &[u8]) -> Self {
        Self { encoded: encoded.to_vec(), fingerprint: xxh3_64(encoded) }
    }

    pub(crate) fn encoded(&self) -> &[u8] {
        &self.encoded
    }

    /// Tells definitions apart.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    pub(crate) fn words(&self) -> impl Iterator<Item = &[u8]> {
        let mut reader = Reader::new(&self.encoded);
        core::iter::from_fn(move || reader.short().ok())
    }

    pub(crate) fn name(&self) -> &[u8] {
        self.words().next().unwrap_or_default()
    }

    /// Whether FT.ALTER has made it from another one.
    pub(crate) fn extends(&self, other: &Self) -> bool {
        self.encoded.len() > other.encoded.len() && self.encoded.starts_with(&other.encoded)
    }

    pub(crate) fn parse(&self) -> Result<Definition, Error> {
        Definition::parse(&self.words().skip(1).collect::<Vec<_>>())
    }
}

/// One index of a catalog.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Listed {
    pub(crate) stored: StoredDefinition,
    /// Its other names. An index with such a name hides the alias.
    pub(crate) aliases: BTreeSet<Vec<u8>>,
}

/// The indexes of a store, from the oldest to the newest.
#[derive(Debug, Default)]
pub(crate) struct Catalog(pub(crate) Vec<Listed>);

impl Catalog {
    pub(crate) fn of(store: &Store) -> Self {
        let text = store.get(INDEXES).and_then(|value| value.text().ok());
        let bytes = text.map_or_else(Vec::new, Text::to_vec);
        let mut reader = Reader::new(&bytes);
        let mut catalog = Self::default();
        while let Ok(encoded) = reader.bytes() {
            if !encoded.is_empty() {
                catalog.add(StoredDefinition::decode(encoded));
            } else if let Some((last, alias)) = catalog.0.last_mut().zip(reader.bytes().ok()) {
                last.aliases.insert(alias.to_vec());
            }
        }
        catalog
    }

    /// The place of the index with this name.
    pub(crate) fn position(&self, name: &[u8]) -> Option<usize> {
        self.0.iter().position(|listed| listed.stored.name() == name)
    }

    /// The place of the index with this alias.
    pub(crate) fn position_of_alias(&self, alias: &[u8]) -> Option<usize> {
        self.0.iter().position(|listed| listed.aliases.contains(alias))
    }

    /// Adds an index with a new name, and returns its place.
    pub(crate) fn add(&mut self, stored: StoredDefinition) -> usize {
        self.0.push(Listed { stored, aliases: BTreeSet::new() });
        self.0.len() - 1
    }

    /// Adds the indexes and aliases of another catalog whose names it lacks.
    pub(crate) fn complete(&mut self, other: Self) {
        for Listed { stored, mut aliases } in other.0 {
            aliases.retain(|alias| self.position_of_alias(alias).is_none());
            let at = self.position(stored.name()).unwrap_or_else(|| self.add(stored));
            self.0[at].aliases.append(&mut aliases);
        }
    }

    /// Makes these the indexes of a store.
    pub(crate) fn save(&self, store: &mut Store, version: Version) {
        let mut bytes = Vec::new();
        for Listed { stored, aliases } in &self.0 {
            put_bytes(&mut bytes, stored.encoded());
            for alias in aliases {
                put_bytes(&mut bytes, b"");
                put_bytes(&mut bytes, alias);
            }
        }
        if bytes.is_empty() {
            store.remove(INDEXES, version);
        } else {
            store.set(INDEXES, &bytes, None, version);
        }
    }
}
