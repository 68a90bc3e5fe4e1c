//! The keys with which a lone node begins, from values in the format of Redis.
//!
//! They pass neither commands nor the log. They become the first snapshot of the only partition,
//! and recovery takes their store over instead of building it again.

use alloc::vec::Vec;

use super::{Installation, Perform};
use crate::config::EngineConfig;
use crate::ids::{Index, Key, Keyspace, PartitionId, Term};
use crate::rdb::{Chunk, HashField};
use crate::ring::Ring;
use crate::store::{Builder, Field, Score, Store, Type, Version};
use crate::time::{Stamp, WallTime};

/// The entry with which the snapshot ends, and the version of its keys.
const LAST: (Term, Index) = (Term(1), Index(1));
const VERSION: Version = Version(1 << 16);

/// Strings, lists, sets, sorted sets and hashes that are not on a disk yet.
#[derive(Debug)]
pub struct FirstKeys {
    store: Store,
    /// The current key.
    keyspace: Keyspace,
    name: Vec<u8>,
    expires_at: Option<WallTime>,
    /// Its items so far.
    items: Option<Builder>,
    item: Vec<u8>,
}

impl FirstKeys {
    /// No keys, for this engine.
    pub fn new(config: &EngineConfig) -> Self {
        Self {
            store: Store::of_engine(config),
            keyspace: Keyspace(0),
            name: Vec::new(),
            expires_at: None,
            items: None,
            item: Vec::new(),
        }
    }

    /// Begins a key. Drops the items of an earlier one that has not ended.
    pub fn begin(&mut self, key: Key<'_>, expires_at: Option<WallTime>) {
        assert!(key.keyspace < Keyspace::USERS, "clients can select the keyspace");
        self.keyspace = key.keyspace;
        self.name.clear();
        self.name.extend_from_slice(key.name);
        self.expires_at = expires_at;
        self.items = None;
    }

    /// Adds a whole string, which is stored at once, or the next item of a collection.
    pub fn add(&mut self, chunk: Chunk<'_>) {
        let Self { store, item, .. } = self;
        item.clear();
        let (kind, item) = match chunk {
            Chunk::String(string) => {
                let key = Key { keyspace: self.keyspace, name: &self.name };
                return store.set(key, string, self.expires_at, VERSION);
            }
            Chunk::Element(element) => (Type::List, element),
            Chunk::Member(member) => (Type::Set, member),
            Chunk::Scored(member, score) => {
                item.extend_from_slice(&Score::new(score).0.to_be_bytes());
                item.extend_from_slice(member);
                (Type::SortedSet, &item[..])
            }
            Chunk::Field(HashField { name, value, expires_at }) => {
                Field { name, value, expires_at: expires_at.map(WallTime) }.put(item);
                (Type::Hash, &item[..])
            }
            _ => unreachable!("streams come as commands"),
        };
        self.items.get_or_insert_with(|| Builder::new(kind, store)).add(item);
    }

    /// Stores the items of the current key.
    pub fn end(&mut self) {
        let Some(items) = &self.items else { return };
        let key = Key { keyspace: self.keyspace, name: &self.name };
        self.store.set_items(key, items.collection(), VERSION);
        if self.expires_at.is_some() {
            self.store.set_expiry(key, self.expires_at, VERSION);
        }
        self.items = None;
    }

    /// The bytes that count against `maxmemory`.
    pub fn memory(&self) -> usize {
        self.store.live_memory() + self.items.as_ref().map_or(0, Builder::memory)
    }

    /// Writes the first files of the engine, whose disk must be empty. It will found `ring`.
    /// The result is for [`crate::Recovery::take_over`].
    pub fn install<E>(
        mut self,
        config: &EngineConfig,
        ring: &Ring,
        perform: Perform<'_, E>,
    ) -> Result<(PartitionId, Store), E> {
        let partitioning = ring.partitioning();
        let partition = partitioning.first();
        assert_eq!(partitioning.partitions(), 1, "one partition has all keys");
        assert!(ring.holds_alone(config.node, partition), "no other node would get them");
        let mut log = Installation::begin(config, false, perform)?;
        log.add((partition, &[config.node]), (&mut self.store, Stamp(0)), LAST, perform)?;
        Ok((partition, self.store))
    }
}
