//! The memory and the disk that this node has used in the last hour.

use std::collections::VecDeque;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};

use super::{EngineFacts, lock};

/// As many as the history has samples.
const MAX: usize = 360;

/// The bytes that count towards the limits of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Footprint {
    memory_bytes: u64,
    disk_bytes: u64,
}

/// The footprint at the end of each sample of the history, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Footprints(Mutex<VecDeque<(u64, Footprint)>>);

impl Footprints {
    /// Notes the present footprint for the sample that ends at `at`.
    pub(crate) fn note(&self, at: u64, engines: &[EngineFacts]) {
        // All engines report the use of the whole node.
        let Some(headroom) = engines.iter().find_map(|engine| engine.headroom) else { return };
        let mut all = lock(&self.0);
        if all.len() == MAX {
            all.pop_front();
        }
        let footprint =
            Footprint { memory_bytes: headroom.used.memory, disk_bytes: headroom.used.files() };
        all.push_back((at, footprint));
    }

    /// The footprint of the sample that ended at `at`.
    pub(crate) fn at(&self, at: u64) -> Option<Footprint> {
        lock(&self.0).iter().rfind(|(ended, _)| *ended == at).map(|(_, footprint)| *footprint)
    }
}
