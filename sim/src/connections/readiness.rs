//! When each engine last lacked something that it needs to serve: users, a ring or records.

use std::collections::BTreeMap;

use driftless_core::ids::Boot;
use driftless_core::{Engine, PartitionId};

use crate::hardware::queue::{MS, Time};
use crate::machines::Machines;

/// A new ring reaches all engines of an undisturbed cluster in this time.
const RING_SPREADS: Time = 100 * MS;

/// By node and engine, for the present run of its process.
#[derive(Debug, Default)]
pub(super) struct Readiness(BTreeMap<(usize, usize), EngineTimes>);

#[derive(Debug, Default)]
pub(super) struct EngineTimes {
    process: Option<u32>,
    boot: Option<Boot>,
    stepped_ms: u64,
    /// Its first turn.
    pub(super) started: Time,
    /// When its first sync returns, if that is slow. Until then, it talks to no other node.
    pub(super) first_synced: Time,
    /// When it first had a founded ring, and users that a leader had confirmed.
    pub(super) loaded: Option<Time>,
    /// When it last began a boot.
    pub(super) born: Time,
    /// When it last began a boot or had its clock set. Either voids commands on their way.
    pub(super) upset: Time,
    /// Since when there is a newer ring than its own.
    behind_since: Option<Time>,
    /// When that had last gone on for longer than a ring needs to spread.
    pub(super) outdated: Time,
    /// Since when each of its eventual replicas is filled, in a row that does not move.
    pub(super) steady: BTreeMap<PartitionId, Time>,
    /// Until when commands have waited in the outbox of each eventual partition.
    pub(super) forwarded: BTreeMap<PartitionId, Time>,
}

impl Readiness {
    /// An engine has finished a turn.
    pub(super) fn after_turn(
        &mut self,
        place: (usize, usize),
        engine: &Engine,
        machines: &Machines,
    ) {
        let now = machines.now;
        let machine = &machines.nodes[place.0];
        let own = self.0.entry(place).or_default();
        if own.process != Some(machine.boot) {
            *own =
                EngineTimes { process: Some(machine.boot), started: now, ..EngineTimes::default() };
        }
        if !engine.has_begun() {
            own.first_synced = machine.threads[place.1].worker.slow_until;
        }
        if own.loaded.is_none() && engine.users_known().is_some() && engine.serves_eventual() {
            own.loaded = Some(now);
        }
        let boot = Some(engine.boot());
        let stepped_ms = machine.clock.stepped_ms();
        if own.boot != boot {
            own.born = now;
        }
        if (own.boot, own.stepped_ms) != (boot, stepped_ms) || machine.clock.is_frozen() {
            own.boot = boot;
            own.stepped_ms = stepped_ms;
            own.upset = now;
        }
        if own.behind_since.is_some_and(|since| since + RING_SPREADS < now) {
            own.outdated = now;
        }
        let is_behind = engine.ring().epoch() < machines.rings.newest().epoch();
        own.behind_since = is_behind.then(|| own.behind_since.unwrap_or(now));
        for id in engine.eventual_partitions() {
            if engine.forwards(id) {
                own.forwarded.insert(id, Time::MAX);
            } else if let Some(until) = own.forwarded.get_mut(&id) {
                *until = now.min(*until);
            }
            let is_filled = engine.eventual_view(id).is_some_and(|it| it.filled && !it.leaving);
            if is_filled && !engine.ring().row(id).is_moving() {
                own.steady.entry(id).or_insert(now);
            } else {
                own.steady.remove(&id);
            }
        }
    }

    /// Since when all engines of a node run.
    pub(super) fn started(&self, node: usize, machines: &Machines) -> Option<Time> {
        (0..machines.nodes[node].threads.len())
            .try_fold(0, |last, thread| Some(self.of((node, thread), machines)?.started.max(last)))
    }

    /// An engine, if it has taken a turn since its process started.
    pub(super) fn of(&self, place: (usize, usize), machines: &Machines) -> Option<&EngineTimes> {
        self.0.get(&place).filter(|it| it.process == Some(machines.nodes[place.0].boot))
    }
}
