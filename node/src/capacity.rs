//! The limits of this node's memory and disk, and what each engine uses of them.

mod ceiling;

use std::sync::{Mutex, MutexGuard, PoisonError};

use driftless_core::budget::{Budget, Heap, Holder};
use driftless_core::headroom::{Capacity, Policy, Usage};
use driftless_core::{EngineId, Instant};

use crate::capacity::ceiling::Ceiling;
use crate::settings::Settings;
use crate::system::{self, Bound};

/// The limits of a node, shared by its engines.
#[derive(Debug)]
pub(crate) struct Capacities {
    /// The memory of the process, if it is known.
    bound: Option<Bound>,
    /// `max-disk`; 0: none.
    max_disk: u64,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// `maxmemory`; 0: none.
    max_memory: u64,
    /// The last `maxmemory` that was meant for this node alone.
    own_max_memory: u64,
    policy: Policy,
    /// By engine.
    usages: Vec<Usage>,
    is_defragmenting: Vec<bool>,
    ceiling: Ceiling,
}

impl Capacities {
    /// The limits that the node starts with.
    pub(crate) fn new(settings: &Settings) -> Self {
        let own = &settings.own;
        let usages = vec![Usage::default(); settings.shared.engines.into()];
        let state = State {
            max_memory: own.maxmemory.0,
            own_max_memory: own.maxmemory.0,
            policy: own.maxmemory_policy,
            is_defragmenting: vec![false; usages.len()],
            usages,
            ceiling: Ceiling::default(),
        };
        Self { bound: system::memory_limit(), max_disk: own.max_disk.0, state: Mutex::new(state) }
    }

    /// Changes `maxmemory` to a value for this node.
    pub(crate) fn set_memory(&self, bytes: u64) {
        self.state().own_max_memory = bytes;
        self.change_memory(bytes);
    }

    /// Changes it to a value for all nodes, which may be meant for larger machines.
    pub(crate) fn set_memory_within_own(&self, bytes: u64) {
        let own = self.state().own_max_memory;
        let max = self.bound.map_or(u64::MAX, |_| self.derived().max(own));
        self.change_memory(bytes.min(max));
    }

    fn change_memory(&self, bytes: u64) {
        if std::mem::replace(&mut self.state().max_memory, bytes) != bytes {
            self.log();
        }
    }

    /// Changes `maxmemory-policy`.
    pub(crate) fn set_policy(&self, policy: Policy) {
        let mut state = self.state();
        if std::mem::replace(&mut state.policy, policy) != policy {
            state.ceiling = Ceiling::default();
        }
    }

    /// Bytes that the files may take on a volume with this headroom.
    pub(crate) fn disk(&self, volume: u64) -> u64 {
        if self.max_disk > 0 { volume.min(self.max_disk) } else { volume }
    }

    /// Takes the bytes of an engine's files before its recovery. Engines that start sooner would
    /// otherwise take them for free space.
    pub(crate) fn note_files(&self, engine: EngineId, bytes: u64) {
        self.state().usages[usize::from(engine.0)].log = bytes;
    }

    /// Takes what an engine uses, and returns its capacity on a volume with this headroom.
    pub(crate) fn exchange(&self, engine: EngineId, usage: Usage, volume: u64) -> Capacity {
        let mut state = self.state();
        let own = usize::from(engine.0);
        let before = std::mem::take(&mut state.usages[own]);
        // An engine has no figures before its first turn.
        let usage = if usage == Usage::default() { before } else { usage };
        let elsewhere = state.usages.iter().copied().fold(Usage::default(), Usage::plus);
        state.usages[own] = usage;
        let memory = if state.max_memory > 0 { state.max_memory } else { self.derived() };
        let memory = state.ceiling.limit().map_or(memory, |ceiling| ceiling.min(memory));
        Capacity { memory, policy: state.policy, disk: self.disk(volume), elsewhere }
    }

    /// Takes an engine's measurement of the process, which may change the limit of a cache.
    pub(crate) fn note_heap(
        &self,
        engine: EngineId,
        heap: &Heap,
        is_defragmenting: bool,
        now: Instant,
    ) {
        let mut state = self.state();
        state.is_defragmenting[usize::from(engine.0)] = is_defragmenting;
        if engine.0 > 0 {
            // Its clock cannot be compared with that of the first engine.
            return;
        }
        if state.policy == Policy::NoEviction || state.usages.iter().all(|it| it.evictable == 0) {
            state.ceiling = Ceiling::default();
        } else if !state.is_defragmenting.contains(&true)
            && state.ceiling.note(heap, self.derived() as usize, now)
        {
            tracing::warn!(
                maxmemory = state.ceiling.limit(),
                of = heap.limit,
                "its keys do not fit into the process: evicts for a lower limit"
            );
        }
    }

    /// Writes the limit of memory to the log, with its origin.
    pub(crate) fn log(&self) {
        let set = self.state().max_memory;
        let derived = self.derived();
        match (set, self.bound) {
            (0, None) => tracing::warn!("the memory of this machine is unknown: set maxmemory"),
            (0, Some(Bound { bytes, origin, .. })) => {
                tracing::info!(
                    maxmemory = derived,
                    from = origin,
                    of = bytes,
                    "derived the limit of memory"
                );
            }
            (_, Some(Bound { bytes, origin, .. })) if set > bytes => {
                tracing::warn!(
                    maxmemory = set,
                    from = origin,
                    of = bytes,
                    "maxmemory exceeds the memory of this process"
                );
            }
            _ => tracing::info!(maxmemory = set, "the limit of memory is set"),
        }
    }

    /// The memory of the process, if it is known.
    pub(crate) fn bound(&self) -> Option<Bound> {
        self.bound
    }

    /// The shares of the whole node.
    pub(crate) fn budget(&self) -> Budget {
        self.bound.map_or_else(Budget::default, |bound| Budget::of_process(bound.bytes))
    }

    /// `maxmemory`; 0: none.
    pub(crate) fn max_memory(&self) -> u64 {
        self.state().max_memory
    }

    pub(crate) fn policy(&self) -> Policy {
        self.state().policy
    }

    /// The limit of memory without `maxmemory`.
    pub(crate) fn derived(&self) -> u64 {
        self.budget().share(Holder::Keys) as u64
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Flags;

    #[test]
    fn the_files_of_an_engine_count_before_its_first_measurement() {
        let mut settings = Settings::check(&Flags::default()).expect("the defaults are valid");
        settings.shared.engines = 2;
        let capacities = Capacities::new(&settings);
        let files_beside = |engine, usage| {
            capacities.exchange(EngineId(engine), usage, u64::MAX).elsewhere.files()
        };
        capacities.note_files(EngineId(1), 500);
        assert_eq!(files_beside(0, Usage::default()), 500);
        files_beside(1, Usage::default());
        assert_eq!(files_beside(0, Usage::default()), 500);
        files_beside(1, Usage { log: 300, ..Usage::default() });
        assert_eq!(files_beside(0, Usage::default()), 300);
    }
}
