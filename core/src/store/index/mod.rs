//! What a store derives from its keys: search indexes, and names in order. `README.md` beside this
//! file has the design.
//!
//! **Invariant: without noted keys, an index whose scan has ended equals one built afresh.**
//! No log, snapshot or digest has any of it.
//!
//! * `catalog`: the definitions, which are replicated.
//! * `watch`: the hook through which a table reports its changes.
//! * `upkeep`: drains those, and scans for new indexes. `scan`: how far that is.
//! * `document` and `sorted`: a value and a tree, as `driftless_search` wants them.
//! * `status`: figures and an audit, for the outside.

mod catalog;
mod document;
mod scan;
mod sorted;
mod status;
#[cfg(test)]
mod tests;
mod upkeep;
mod watch;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

pub(crate) use catalog::{Catalog, INDEXED_KEYSPACE, INDEXES, StoredDefinition};
pub(crate) use document::Document;
pub(crate) use sorted::Sorted;
pub use status::{IndexState, IndexStatus};
pub(crate) use upkeep::Upkeep;
pub(super) use watch::Watch;

use crate::ids::Keyspace;
use crate::placement::KeyspaceSet;
use crate::store::{Store, Version};
use scan::Progress;

/// The records, entries and vectors of one index.
pub(crate) type Contents = driftless_search::Index<Sorted, Document>;

/// One search index of a partition. A clone shares all its memory.
#[derive(Clone, Debug)]
pub(crate) struct SearchIndex {
    pub(crate) stored: Arc<StoredDefinition>,
    pub(crate) aliases: Arc<BTreeSet<Vec<u8>>>,
    /// Whether it has taken the place of an index with fewer fields.
    is_altered: bool,
    pub(crate) contents: Contents,
    /// No later operation has changed its aliases, or a key that it covers.
    pub(crate) changed: Version,
    progress: Progress,
}

/// The state of all that a store derives.
#[derive(Debug, Default)]
pub(super) struct Indexes {
    all: Vec<SearchIndex>,
    /// The version of the catalog that `all` follows. The digest of its keyspace shows more quickly
    /// that it is unchanged.
    catalog_version: Option<Version>,
    catalog_digest: u128,
    /// The keyspaces whose tables keep their names in order.
    ordered: KeyspaceSet,
    /// See [`Store::index_weight`].
    weight: u64,
    /// Whether the last drain has left noted keys.
    has_backlog: bool,
    /// Whether any table is watched, or anything is `retired`.
    is_active: bool,
    /// Whether the store has reached the present of its log. An index that it meets before that is
    /// no new one: it *loads*.
    has_caught_up: bool,
    /// Those that are dropped. Freeing them would take longer than a turn may.
    retired: Vec<Contents>,
}

impl Indexes {
    /// Takes the indexes of a store that this one replaces.
    pub(super) fn retire(&mut self, old: Self) {
        self.retired.extend(old.retired);
        self.retired.extend(old.all.into_iter().map(|index| index.contents));
        self.is_active |= !self.retired.is_empty();
    }
}

impl SearchIndex {
    pub(crate) fn state(&self) -> IndexState {
        self.progress.state()
    }

    /// Whether it is being built again, after a start or from a snapshot.
    pub(crate) fn is_loading(&self) -> bool {
        self.progress.is_loading()
    }

    /// Whether it lacks keys that clients have found in it before: it loads, or was altered.
    pub(crate) fn is_being_rebuilt(&self) -> bool {
        self.is_loading() || self.is_altered && self.state() == IndexState::Building
    }

    /// How much of its scan is done.
    pub(crate) fn percent(&self) -> u8 {
        self.progress.percent()
    }
}

impl Store {
    /// The index of this name or alias. It may lag, unless [`Store::are_indexes_current`].
    pub(crate) fn index(&self, name: &[u8]) -> Option<&SearchIndex> {
        let all = &self.indexes.all;
        let named = all.iter().find(|index| index.stored.name() == name);
        named.or_else(|| all.iter().find(|index| index.aliases.contains(name)))
    }

    /// Lets a part of this store read an index as it is now, unless it has that already.
    pub(crate) fn share_index(&self, name: &[u8], part: &mut Self) {
        let is_new =
            |index: &&SearchIndex| part.indexes.all.iter().all(|it| it.stored != index.stored);
        let new = self.index(name).filter(is_new).cloned();
        part.indexes.all.extend(new);
    }

    /// The names of a keyspace, if it has all of them in order.
    pub(crate) fn ordered_names(&self, keyspace: Keyspace) -> Option<&Sorted> {
        self.table(keyspace)?.watch.as_ref()?.all_names()
    }

    /// Bytes of memory of all that it derives from its keys.
    pub fn index_memory(&self) -> usize {
        if !self.indexes.is_active {
            return 0;
        }
        let indexes = self.indexes.all.iter().map(|index| index.contents.memory());
        indexes.chain(self.watches().map(Watch::memory)).sum()
    }

    /// About the bytes that its search indexes take for each byte of a write. 0 without any.
    #[inline]
    pub(crate) fn index_weight(&self) -> u64 {
        self.indexes.weight
    }

    /// The indexes that are dropped, for another thread to free.
    pub(crate) fn take_retired_indexes(&mut self) -> Option<Box<dyn core::any::Any + Send>> {
        let retired = core::mem::take(&mut self.indexes.retired);
        (!retired.is_empty()).then(|| Box::new(retired) as _)
    }

    fn watches(&self) -> impl Iterator<Item = &Watch> {
        self.tables.iter().filter_map(|table| table.watch.as_deref())
    }
}
