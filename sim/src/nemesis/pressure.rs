//! Nodes that run short of memory or disk while faults go on.

use driftless_core::Engine;
use driftless_core::headroom::{Capacity, Policy, Usage};
use driftless_core::ids::KEYSPACES;
use driftless_core::rng::{Rng, Seed};
use driftless_core::store::Store;
use driftless_core::{Keyspace, Role};

use crate::check::as_modelled::LockSet;
use crate::draw::stream;
use crate::machines::rngs::Indices as _;
use crate::machines::{Context, Machines};
use crate::nemesis::Nemesis;
use crate::options::Options;

/// Limits of memory, in bytes. The keys of a node take a few kilobytes to a few dozen.
const MEMORY: [u64; 8] = [1, 3 << 10, 5 << 10, 7 << 10, 10 << 10, 16 << 10, 32 << 10, 1 << 20];
/// Limits of the disk. The first ones make a node full, and the last ones shorten its log.
const DISK: [u64; 4] = [1, 16 << 10, 128 << 10, 1 << 20];

/// The memory of one node, and the policy of all.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    node: usize,
    memory: u64,
    policy: Policy,
}

impl Nemesis {
    /// All nodes get a policy, and one gets a limit.
    pub(crate) fn limit_memory(
        &mut self,
        node: usize,
        memory: u64,
        policy: Policy,
        context: &mut Context<'_>,
    ) {
        self.limit = Some(Limit { node, memory, policy });
        context.checkers.evicts_by(policy);
    }

    /// The capacity that a driver gives an engine now, in a seed with limits. Each node gets other
    /// limits in each period.
    pub(crate) fn capacity(
        &self,
        node: usize,
        thread: usize,
        options: &Options,
        machines: &Machines,
    ) -> Option<Capacity> {
        let stated = self.limit;
        let policy = stated.map(|it| it.policy).or(options.pressure.map(|it| it.policy));
        let limits_disks = self.disk.is_some() || !self.own_disks.is_empty();
        let policy = policy.or(limits_disks.then_some(Policy::NoEviction))?;
        let others =
            machines.nodes[node].threads.iter().enumerate().filter(|(at, _)| *at != thread);
        // As in the node, the files of an engine count before it has measured them.
        let usages = others.map(|(_, other)| {
            let measured = other.engine.as_ref().map(Engine::usage).filter(|it| it.log > 0);
            measured.unwrap_or(Usage { log: other.disk.recorded_bytes(), ..Usage::default() })
        });
        let elsewhere = usages.fold(Usage::default(), Usage::plus);
        let memory = stated.filter(|it| it.node == node).map_or(u64::MAX, |it| it.memory);
        let disk = self.own_disks.get(&node).copied().or(self.disk).unwrap_or(u64::MAX);
        let ample = Capacity { memory, policy, disk, elsewhere };
        let Some(pressure) = options.pressure.filter(|_| machines.faulty) else {
            return Some(ample);
        };
        let period = (machines.now / pressure.period) << 8 | node as u64;
        let rng = &mut Rng::new(Seed::from_number(options.seed), stream::LIMITS + period);
        let mut pick = |from: &[u64]| from[rng.index(from.len())];
        let memory = pick(&MEMORY);
        let disk = pick(&DISK);
        // A refusal holds up the clients of all nodes, and an eviction holds up none.
        let rarely = if policy == Policy::NoEviction { 2 * machines.nodes.len() as u64 } else { 2 };
        let memory = if rng.chance(1, rarely) { memory } else { ample.memory };
        let disk = if rng.chance(1, 4 * machines.nodes.len() as u64) { disk } else { ample.disk };
        // A node that is full all along evicts its keys before a transaction can lock them.
        let is_squeezed = policy != Policy::NoEviction
            && rng.chance(2, 3)
            && leads_locked_victim(node, policy, machines);
        Some(Capacity { memory: if is_squeezed { 1 } else { memory }, disk, ..ample })
    }
}

/// Whether a node leads a partition with a key that only a lock protects from eviction.
fn leads_locked_victim(node: usize, policy: Policy, machines: &Machines) -> bool {
    machines.nodes[node].threads.iter().filter_map(|it| it.engine.as_ref()).any(|engine| {
        let mut views = engine.partitions().filter_map(|id| engine.view(id));
        views.any(|view| view.role == Role::Leader && has_locked_victim(view.store(), policy))
    })
}

fn has_locked_victim(store: &Store, policy: Policy) -> bool {
    let Some(locks) = LockSet::of_store(store) else { return false };
    let mut found = false;
    for keyspace in 0..KEYSPACES {
        store.scan(Keyspace(keyspace), 0, usize::MAX, &mut |name, value| {
            found |= (value.expires_at.is_some() || !policy.is_volatile()) && locks.covers(name);
        });
    }
    found
}
