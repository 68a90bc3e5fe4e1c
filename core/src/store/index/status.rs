//! The indexes of a store from outside: their figures, and an audit.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::Keyspace;
use crate::store::Store;
use crate::store::index::{INDEXED_KEYSPACE, SearchIndex};

/// Whether an index answers queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum IndexState {
    /// It does.
    Ready,
    /// It is still reading the keys that were there before it.
    Building,
    /// It did not fit into the memory of this node, and is empty until there is room.
    OutOfMemory,
}

impl IndexState {
    /// Its name in FT.INFO.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Building => "building",
            Self::OutOfMemory => "out-of-memory",
        }
    }
}

/// One search index of one replica.
#[derive(Clone, Copy, Debug)]
pub struct IndexStatus<'s> {
    /// Its name.
    pub name: &'s [u8],
    /// Whether it answers queries.
    pub state: IndexState,
    /// How much of it is built.
    pub percent: u8,
    /// The keys that queries can find, including expired ones that are not removed yet.
    pub documents: u64,
    /// The keys that it leaves out, because a value does not fit its field.
    pub failures: u64,
    /// Bytes of memory.
    pub memory: usize,
}

impl Store {
    /// Its search indexes, from the oldest to the newest.
    pub fn indexes(&self) -> impl Iterator<Item = IndexStatus<'_>> {
        self.indexes.all.iter().map(|index| IndexStatus {
            name: index.stored.name(),
            state: index.state(),
            percent: index.percent(),
            documents: index.contents.counts().documents,
            failures: index.contents.counts().failures,
            memory: index.contents.memory(),
        })
    }

    /// Builds each complete index afresh, and compares the two. Returns the number of those that
    /// agree, or else a difference. This takes time in proportion to the keys.
    pub fn audit_indexes(&self) -> Result<usize, String> {
        let mut agreeing = 0;
        for keyspace in self.indexes.ordered.iter() {
            agreeing += usize::from(self.audit_names(keyspace)?);
        }
        let is_drained = self.are_indexes_current() && !self.has_open_journal();
        for index in
            self.indexes.all.iter().filter(|it| is_drained && it.state() == IndexState::Ready)
        {
            self.audit_index(index)?;
            agreeing += 1;
        }
        Ok(agreeing)
    }

    fn audit_names(&self, keyspace: Keyspace) -> Result<bool, String> {
        let Some(kept) = self.ordered_names(keyspace) else { return Ok(false) };
        let mut fresh = Vec::new();
        self.walk(keyspace, 0, usize::MAX, |name, _| fresh.push(name));
        fresh.sort_unstable();
        if kept.from(b"").eq(fresh) {
            Ok(true)
        } else {
            Err(format!("the ordered names of keyspace {} differ from its keys", keyspace.0))
        }
    }

    fn audit_index(&self, index: &SearchIndex) -> Result<(), String> {
        let definition = index.contents.definition();
        let mut fresh = self.empty_index(Arc::clone(definition));
        self.walk(INDEXED_KEYSPACE, 0, usize::MAX, |name, _| {
            if definition.covers(name) {
                fresh.update(name, self.document(name, &fresh));
            }
        });
        let kept = index.contents.describe();
        let fresh = fresh.describe();
        let name = index.stored.name().escape_ascii();
        if let Some(line) = fresh.iter().find(|line| kept.binary_search(line).is_err()) {
            return Err(format!("the index {name} lacks `{line}`"));
        }
        match kept.iter().find(|line| fresh.binary_search(line).is_err()) {
            Some(line) => Err(format!("the index {name} has `{line}`, which no key explains")),
            None => Ok(()),
        }
    }
}
