//! The latest errors that the engines of this node have sent to clients.

use std::collections::BTreeMap;
use std::sync::Mutex;

use driftless_core::engine::RecentError;
use driftless_core::{Engine, EngineId, Instant};

use super::lock;

/// The errors of each engine at its last refresh.
#[derive(Debug, Default)]
pub(crate) struct RecentErrors(Mutex<BTreeMap<EngineId, Vec<AgedError>>>);

/// An error with its age, because the clocks of different engines cannot be compared.
#[derive(Clone, Debug)]
pub(crate) struct AgedError {
    pub(crate) error: RecentError,
    pub(crate) age_ms: u64,
}

impl RecentErrors {
    pub(crate) fn update(&self, id: EngineId, engine: &Engine, now: Instant) {
        let aged = |error: &RecentError| AgedError {
            error: error.clone(),
            age_ms: now.since(error.at).as_millis(),
        };
        lock(&self.0).insert(id, engine.recent_errors().iter().map(aged).collect());
    }

    pub(crate) fn all(&self) -> Vec<AgedError> {
        lock(&self.0).values().flatten().cloned().collect()
    }
}
