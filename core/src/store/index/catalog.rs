//! The definitions of all indexes. Each partition keeps them in one hidden key, so snapshots and
//! digests cover them.
//!
//! The value has, for each index, the arguments of its FT.CREATE behind their length in 4 bytes.
//! Each argument has a short length. The first one is the name.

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

/// The arguments of one FT.CREATE.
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

    pub(crate) fn parse(&self) -> Result<Definition, Error> {
        Definition::parse(&self.words().skip(1).collect::<Vec<_>>())
    }
}

/// The definitions of a store, from the oldest to the newest.
#[derive(Debug, Default)]
pub(crate) struct Catalog(pub(crate) Vec<StoredDefinition>);

impl Catalog {
    pub(crate) fn of(store: &Store) -> Self {
        let text = store.get(INDEXES).and_then(|value| value.text().ok());
        let bytes = text.map_or_else(Vec::new, Text::to_vec);
        let mut reader = Reader::new(&bytes);
        Self(core::iter::from_fn(|| reader.bytes().ok()).map(StoredDefinition::decode).collect())
    }

    pub(crate) fn position(&self, name: &[u8]) -> Option<usize> {
        self.0.iter().position(|stored| stored.name() == name)
    }

    /// Makes these the definitions of a store.
    pub(crate) fn save(&self, store: &mut Store, version: Version) {
        let mut bytes = Vec::new();
        for stored in &self.0 {
            put_bytes(&mut bytes, stored.encoded());
        }
        if bytes.is_empty() {
            store.remove(INDEXES, version);
        } else {
            store.set(INDEXES, &bytes, None, version);
        }
    }
}
