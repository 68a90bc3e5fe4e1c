//! The search indexes in the replicas of this node.

use std::collections::BTreeMap;
use std::sync::Mutex;

use driftless_core::store::{IndexState, IndexStatus};
use driftless_core::{Engine, EngineId, Role};

use super::lock;
use crate::status::overview::IndexFacts;

#[derive(Debug, Default)]
pub(crate) struct Indexes(Mutex<BTreeMap<EngineId, OfEngine>>);

#[derive(Debug, Default)]
struct OfEngine {
    indexes: Vec<IndexFacts>,
    /// Bytes of all indexes, and of the ordered names.
    memory: u64,
}

impl Indexes {
    /// Also logs each index that has run out of memory, or has got it back.
    pub(super) fn update(&self, id: EngineId, engine: &Engine) {
        let mut parts = Vec::new();
        let mut memory = 0;
        for view in engine.known_partitions().filter_map(|partition| engine.view(partition)) {
            let leads = view.role == Role::Leader;
            parts.extend(view.store().indexes().map(|index| facts_of(&index, leads)));
            memory += view.store().index_memory() as u64;
        }
        let indexes = sum(parts);
        let before = lock(&self.0).insert(id, OfEngine { indexes: indexes.clone(), memory });
        let before = before.unwrap_or_default().indexes;
        for now in &indexes {
            let index = now.name.as_str();
            let earlier = before.binary_search_by(|it| it.name.cmp(&now.name)).ok();
            match (earlier.is_some_and(|at| lacks_memory(&before[at])), lacks_memory(now)) {
                (false, true) => tracing::warn!(index, "an index does not fit into the memory"),
                (true, false) => tracing::info!(index, "an index has memory again"),
                _ => (),
            }
        }
    }

    /// Each index over all replicas here, by name.
    pub(crate) fn facts(&self) -> Vec<IndexFacts> {
        sum(lock(&self.0).values().flat_map(|engine| engine.indexes.clone()))
    }

    /// Bytes of all indexes, and of the ordered names.
    pub(crate) fn memory(&self) -> u64 {
        lock(&self.0).values().map(|engine| engine.memory).sum()
    }
}

/// Adds up the parts of each index. The part that is furthest behind decides the progress.
pub(crate) fn sum(parts: impl IntoIterator<Item = IndexFacts>) -> Vec<IndexFacts> {
    let mut all = BTreeMap::<String, IndexFacts>::new();
    for part in parts {
        let Some(sum) = all.get_mut(&part.name) else {
            all.insert(part.name.clone(), part);
            continue;
        };
        sum.percent = sum.percent.min(part.percent);
        sum.documents += part.documents;
        sum.failures += part.failures;
        sum.memory_bytes += part.memory_bytes;
        sum.size_bytes = sum.size_bytes.zip(part.size_bytes).map(|(some, more)| some + more);
        if sum.state == IndexState::Ready.name() || lacks_memory(&part) {
            sum.state = part.state;
        }
    }
    all.into_values().collect()
}

pub(crate) fn lacks_memory(index: &IndexFacts) -> bool {
    index.state == IndexState::OutOfMemory.name()
}

/// Only a leader counts documents and size, so that the sum over all nodes has them once.
fn facts_of(index: &IndexStatus<'_>, leads: bool) -> IndexFacts {
    IndexFacts {
        name: printable(index.name),
        state: index.state.name().to_owned(),
        percent: index.percent,
        documents: if leads { index.documents } else { 0 },
        failures: if leads { index.failures } else { 0 },
        memory_bytes: index.memory as u64,
        size_bytes: Some(if leads { index.memory as u64 } else { 0 }),
        partial: false,
    }
}

/// Different names stay different, because Prometheus rejects a page with two equal series.
fn printable(name: &[u8]) -> String {
    match str::from_utf8(name) {
        Ok(text) if !text.contains(|it: char| it.is_control() || it == '\\') => text.to_owned(),
        _ => name.escape_ascii().to_string(),
    }
}
