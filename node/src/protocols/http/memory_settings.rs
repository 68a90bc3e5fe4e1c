//! The memory settings of a node. Writes stop at the smallest limit among the replicas, and
//! each node has its own flags and its own memory.

use serde::{Deserialize, Serialize};

use crate::protocols::context::Context;

/// Equal machines report slightly different memory. Derived limits may differ by this part.
const TRIFLE_PART: u64 = 10;

/// The memory settings of a node, as in `GET /stats`. A size of 0 follows from its memory.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct MemorySettings {
    pub(super) maxmemory: u64,
    /// The limit that a `maxmemory` of 0 stands for.
    pub(super) derived_maxmemory: u64,
    pub(super) maxmemory_policy: String,
    pub(super) maxmemory_clients: u64,
    pub(super) max_result_bytes: u64,
}

impl MemorySettings {
    pub(super) fn of(context: &Context) -> Self {
        let capacities = &context.runtime_settings.capacities;
        let memory = &context.runtime_settings.memory;
        Self {
            maxmemory: capacities.max_memory(),
            derived_maxmemory: capacities.derived(),
            maxmemory_policy: capacities.policy().name().to_owned(),
            maxmemory_clients: memory.client_limit(),
            max_result_bytes: context.settings.own.max_result_bytes,
        }
    }

    fn limit(&self) -> u64 {
        if self.maxmemory > 0 { self.maxmemory } else { self.derived_maxmemory }
    }

    pub(super) fn shown_limit(&self) -> String {
        match self.maxmemory {
            0 => format!("{}mb (derived)", self.derived_maxmemory >> 20),
            bytes => size(bytes),
        }
    }
}

/// Limits that an operator has set must be equal. The others must only be close.
pub(super) fn limits_differ(nodes: &[&MemorySettings]) -> bool {
    let set = || nodes.iter().map(|it| it.maxmemory).filter(|bytes| *bytes > 0);
    let limits = || nodes.iter().map(|it| it.limit());
    let min = limits().min().unwrap_or(0);
    let max = limits().max().unwrap_or(0);
    set().min() != set().max() || max - min > max / TRIFLE_PART
}

/// A size as `CONFIG SET` takes it.
pub(super) fn size(bytes: u64) -> String {
    match bytes {
        0 => "the default".to_owned(),
        _ if bytes.is_multiple_of(1 << 30) => format!("{}gb", bytes >> 30),
        _ if bytes.is_multiple_of(1 << 20) => format!("{}mb", bytes >> 20),
        _ => bytes.to_string(),
    }
}
