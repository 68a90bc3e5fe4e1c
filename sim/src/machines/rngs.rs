//! Random numbers by concern, entity and counter. Each link, disk, client and fault has its own, so
//! a run without one of them leaves the numbers of all others as they were. Shrinking needs that.

use std::collections::BTreeMap;

use driftless_core::rng::{Rng, Seed};

use crate::draw::stream;
use crate::hardware::network::MAX_NODES;
use crate::machines::Machines;

/// Draws places in lists.
pub(crate) trait Indices {
    /// Any number below `count`, which is not 0.
    fn index(&mut self, count: usize) -> usize;
}

impl Indices for Rng {
    fn index(&mut self, count: usize) -> usize {
        self.up_to(count as u64 - 1) as usize
    }
}

/// A part of the simulated world that draws from a stream of its own. Nodes count from 0.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Concern {
    /// The fate of messages from one node to another.
    Link(usize, usize),
    /// The fate of datagrams to a node.
    Datagrams(usize),
    /// How long the disks of a node take.
    Syncs(usize),
    /// What the disks of a node lose.
    Damage(usize),
    /// The errors of the clocks of a node.
    Clock(usize),
    /// The details of what happens to the process of a node, such as the time of a restart.
    Process(usize),
    /// How long the other threads of a node take.
    Work(usize),
    /// Which events of a node trigger a fault.
    Triggers(usize),
    /// How often a link from this node flaps.
    Flaps(usize),
    /// The modes of new clients.
    Modes,
}

impl Concern {
    /// The number of concerns, counting each entity.
    const COUNT: usize = (MAX_NODES + 8) * MAX_NODES + 1;

    /// Its own number, and the stream that it shares with others if numbers are not keyed.
    fn numbers(self) -> (usize, u64) {
        let of_node = |kind: usize, node: usize| (MAX_NODES + kind) * MAX_NODES + node;
        match self {
            Self::Link(from, to) => (from * MAX_NODES + to, stream::NETWORK),
            Self::Datagrams(node) => (of_node(0, node), stream::NETWORK),
            Self::Syncs(node) => (of_node(1, node), stream::DISK),
            Self::Damage(node) => (of_node(2, node), stream::DISK),
            Self::Clock(node) => (of_node(3, node), stream::CLOCKS),
            Self::Process(node) => (of_node(4, node), stream::PLAN),
            Self::Work(node) => (of_node(5, node), stream::WORKLOAD + 1_000),
            Self::Triggers(node) => (of_node(6, node), stream::TRIGGERS),
            Self::Flaps(node) => (of_node(7, node), stream::PLAN),
            Self::Modes => (Self::COUNT - 1, stream::WORKLOAD + 1_000),
        }
    }
}

/// Something that acts again and again, and gets new numbers each time. So one act may draw more or
/// fewer numbers without an effect on the next.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Actor {
    /// A client decides what to do next. Its number is from `Connections::client_key`.
    Client(u32),
    /// A client reacts to a reply.
    Reply(u32),
    /// The nemesis draws a planned fault.
    Plan,
    /// The nemesis draws the actions of a step.
    Step,
    /// An action is applied to a node.
    Victim(usize),
}

impl Actor {
    fn key(self) -> u64 {
        let (kind, entity) = match self {
            Self::Client(client) => (1, client),
            Self::Reply(client) => (2, client),
            Self::Plan => (3, 0),
            Self::Step => (4, 0),
            Self::Victim(node) => (5, node as u32),
        };
        kind << 32 | u64::from(entity)
    }
}

/// The streams of all concerns, and the counters of all actors.
#[derive(Debug)]
pub(crate) struct Streams {
    root: Seed,
    /// By the numbers of the concerns. It is empty if numbers are not keyed.
    own: Vec<Rng>,
    shared: BTreeMap<u64, Rng>,
    acts: BTreeMap<u64, u64>,
}

impl Streams {
    /// Each concern and each act has its own numbers.
    pub(crate) fn keyed(root: Seed) -> Self {
        let seed = derived(root, u64::MAX, 0);
        let own = (0..Concern::COUNT as u64).map(|number| Rng::new(seed, number)).collect();
        Self { own, ..Self::shared(root) }
    }

    /// All entities share one stream for each kind of concern. The stories of scenarios without a
    /// timeline rest on these numbers.
    pub(crate) fn shared(root: Seed) -> Self {
        Self { root, own: Vec::new(), shared: BTreeMap::new(), acts: BTreeMap::new() }
    }

    /// The stream of a concern.
    #[inline]
    pub(crate) fn of(&mut self, concern: Concern) -> &mut Rng {
        let (own, shared) = concern.numbers();
        self.own.get_mut(own).unwrap_or_else(|| {
            self.shared.entry(shared).or_insert_with(|| Rng::new(self.root, shared))
        })
    }

    /// The seed of an actor's next act, if numbers are keyed.
    fn next_act(&mut self, actor: Actor) -> Option<Seed> {
        let acts = self.acts.entry(actor.key()).or_default();
        *acts += 1;
        (!self.own.is_empty()).then(|| derived(self.root, actor.key(), *acts))
    }
}

/// The random numbers of the current act of a client or the nemesis, one stream for each purpose.
/// Between acts, they are those of the phases of the run. See `chances.rs`.
#[derive(Debug)]
pub(crate) struct Rngs {
    pub(crate) plan: Rng,
    pub(crate) triggers: Rng,
    pub(crate) workload: Rng,
    pub(crate) lease_ends: Rng,
    pub(crate) extras: Rng,
    pub(crate) channels: Rng,
    pub(crate) caches: Rng,
    pub(crate) backups: Rng,
    pub(crate) queues: Rng,
    pub(crate) collections: Rng,
    pub(crate) scripts: Rng,
    pub(crate) operator: Rng,
    pub(crate) eventual: Rng,
}

impl Rngs {
    pub(super) fn new(root: Seed) -> Self {
        Self {
            plan: Rng::new(root, stream::PLAN),
            triggers: Rng::new(root, stream::TRIGGERS),
            workload: Rng::new(root, stream::WORKLOAD + 1_000),
            lease_ends: Rng::new(root, stream::LEASE_ENDS + 1_000),
            extras: Rng::new(root, stream::EXTRA_CHOICES),
            channels: Rng::new(root, stream::CHANNEL_CHOICES),
            caches: Rng::new(root, stream::CACHE_CHOICES),
            backups: Rng::new(root, stream::BACKUPS + 1_000),
            queues: Rng::new(root, stream::QUEUE_CHOICES),
            collections: Rng::new(root, stream::COLLECTION_CHOICES),
            scripts: Rng::new(root, stream::SCRIPTS + 1_000),
            operator: Rng::new(root, stream::OPERATOR),
            eventual: Rng::new(root, stream::EVENTUAL_CHOICES),
        }
    }
}

impl Machines {
    /// Switches to the numbers of an actor's next act. Returns those for [`Self::end_act`].
    pub(crate) fn begin_act(&mut self, actor: Actor) -> Option<Box<Rngs>> {
        let seed = self.streams.next_act(actor)?;
        Some(std::mem::replace(&mut self.rngs, Box::new(Rngs::new(seed))))
    }

    /// Returns to the numbers from before an act.
    pub(crate) fn end_act(&mut self, outer: Option<Box<Rngs>>) {
        if let Some(outer) = outer {
            self.rngs = outer;
        }
    }

    pub(crate) fn any_node(&mut self) -> usize {
        self.rngs.plan.index(self.nodes.len())
    }
}

/// A seed is the key of a cipher, so seeds that differ in a few bits give unrelated numbers.
fn derived(mut root: Seed, key: u64, counter: u64) -> Seed {
    let bytes = (u128::from(key) << 64 | u128::from(counter)).to_le_bytes();
    root.0.iter_mut().zip(bytes).for_each(|(byte, other)| *byte ^= other);
    root
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_of_one_entity_shift_no_other() {
        let streams = || Streams::keyed(Seed::from_number(7));
        let mut busy = streams();
        let mut idle = streams();
        let first = busy.of(Concern::Link(0, 1)).bits();
        let act = busy.next_act(Actor::Client(0));
        for concern in [Concern::Link(1, 0), Concern::Syncs(0), Concern::Flaps(7), Concern::Modes] {
            let number = busy.of(concern).bits();
            assert!(number == idle.of(concern).bits() && number != first, "{concern:?}");
        }
        assert_eq!(busy.next_act(Actor::Client(1)), idle.next_act(Actor::Client(1)));
        assert_ne!(busy.next_act(Actor::Client(0)), act);
    }
}
