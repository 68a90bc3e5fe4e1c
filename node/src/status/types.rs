//! The numbers of keys by [`Type`]. [`KeyCounts`] has room only for the types without a module.

use std::collections::BTreeMap;
use std::sync::Mutex;

use driftless_core::command::types::MODULE_TYPES;
use driftless_core::store::Type;
use driftless_core::{Engine, EngineId, Role};

use super::{KeyCounts, lock};

/// The keys of modules in the partitions that each engine leads. Eventual keyspaces have none.
#[derive(Debug, Default)]
pub(crate) struct ModuleKeys(Mutex<BTreeMap<(EngineId, Type), u64>>);

impl ModuleKeys {
    pub(super) fn update(&self, id: EngineId, engine: &Engine) {
        for row in MODULE_TYPES {
            let views = engine.known_partitions().filter_map(|partition| engine.view(partition));
            let led = views.filter(|view| view.role == Role::Leader);
            let keys = led.map(|view| view.store().len_of(row.value_type)).sum();
            lock(&self.0).insert((id, row.value_type), keys);
        }
    }

    /// The keys of any type that this node counts. `counted` is from [`super::counted_keys`].
    pub(crate) fn count(&self, value_type: Type, counted: KeyCounts) -> u64 {
        if let Some(kind) = value_type.kind() {
            return counted.by_type[kind as usize];
        }
        lock(&self.0).iter().filter(|((_, its), _)| *its == value_type).map(|(_, keys)| keys).sum()
    }
}
