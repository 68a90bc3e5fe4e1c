//! The incomplete snapshots of all engines of this node. They share its disk, but no report of room
//! has them: they must not make writes wait.

use alloc::collections::BTreeMap;

use crate::ids::EngineId;

/// Their bytes, by the last word of each engine.
#[derive(Debug, Default)]
pub(crate) struct UnderWay {
    told: u64,
    elsewhere: BTreeMap<EngineId, u64>,
}

impl UnderWay {
    /// Takes the bytes of this engine. Returns whether the others have to learn them.
    pub(crate) fn is_news(&mut self, bytes: u64) -> bool {
        core::mem::replace(&mut self.told, bytes) != bytes
    }

    pub(crate) fn hear(&mut self, engine: EngineId, bytes: u64) {
        self.elsewhere.insert(engine, bytes);
    }

    /// The bytes of the other engines.
    pub(crate) fn elsewhere(&self) -> u64 {
        self.elsewhere.values().sum()
    }
}
