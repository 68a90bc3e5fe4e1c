//! The world of eventual replicas. Each item is added once and may be removed, so its fate is
//! known without a model of merges. An item is a key, or a member of a set. Any read may be stale,
//! so items are read only once the replicas have converged.

use driftless_core::config::EngineConfig;
use driftless_core::engine::EventualState;
use driftless_core::placement::KeyspaceSet;
use driftless_core::rng::Rng;
use driftless_core::{ClusterId, Engine, NodeId, PartitionId, Span};

use super::adversary::{Action, Pick, Verdict, World, always, demand, maybe, one_of};
use super::engines::{Engines, NODES, OfEngines, Reply, Value};
use super::network::{Message, Network};
use super::trace::{note, quietly};
use crate::hardware::queue::{MS, SECOND};
use crate::run::Finding;

/// How long replicas without faults may differ.
const RECOVERY: u64 = 30 * SECOND;

pub(super) struct RepairWorld {
    engines: Engines,
    items: Vec<Item>,
    /// All commands that were sent.
    commands: Vec<Command>,
    is_healed: bool,
}

#[derive(Debug, Default)]
struct Item {
    /// Whether a reply has promised its addition, and its removal after that.
    is_added: bool,
    is_removed: bool,
    may_be_removed: bool,
    /// The reply of each node at the end.
    ends_present: Option<bool>,
}

#[derive(Clone, Copy, Debug)]
struct Command {
    verb: Verb,
    item: usize,
    /// An addition without a reply may be sent again, after a removal.
    follows_addition: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Add,
    Remove,
    Read,
}

impl World for RepairWorld {
    const STEPS: usize = 500;
    const ACTIONS: &'static [Action<Self>] = &[
        always(30, Self::sync),
        always(15, Self::time_out),
        maybe(2, Self::wait),
        maybe(2, Self::calm),
        maybe(2, Self::hint),
        maybe(1, Self::crash),
        always(4, Self::start),
        maybe(1, Self::wipe),
        always(12, Self::add),
        maybe(8, Self::remove),
    ];

    fn new(rng: &mut Rng) -> Result<Self, Finding> {
        let mut config = EngineConfig::new(ClusterId(1), NodeId(1));
        config.secret = rng.bits();
        config.limits.chunk_bytes = one_of(rng, &[64, 64, 1 << 16]);
        config.limits.snapshot_bytes = one_of(rng, &[64, 1 << 16]);
        config.timing.scrub_every = Span::millis(one_of(rng, &[200, 2_000]));
        let mut world = Self {
            engines: Engines::found(config, KeyspaceSet(1), rng.bits())?,
            items: Vec::new(),
            commands: Vec::new(),
            is_healed: false,
        };
        world.converge()?;
        Ok(world)
    }

    fn network(&mut self) -> &mut Network {
        &mut self.engines.network
    }

    fn receive(&mut self, message: &Message) -> Verdict {
        self.engines.receive(message);
        self.judge()
    }

    fn heal(&mut self) -> Verdict {
        self.engines.heal();
        self.converge()?;
        self.judge()?;
        self.is_healed = true;
        for item in 0..self.items.len() {
            quietly(|| (0..NODES).for_each(|at| self.send(Verb::Read, item, at)));
        }
        self.engines.run(100 * MS)?;
        let replies = quietly(|| self.engines.take_replies());
        note!("the replicas have converged, and each node reads each item");
        replies.iter().try_for_each(|reply| self.judge_reply(reply))?;
        let are_read = self.items.iter().all(|item| item.ends_present.is_some());
        demand(are_read && !self.engines.owes_reply(), "Progress", || "a read gets no reply".into())
    }
}

impl OfEngines for RepairWorld {
    fn engines(&mut self) -> &mut Engines {
        &mut self.engines
    }

    fn judge(&mut self) -> Verdict {
        self.engines.take_replies().iter().try_for_each(|reply| self.judge_reply(reply))
    }
}

/// The adversary.
impl RepairWorld {
    fn add(&mut self, pick: Pick) -> Verdict {
        self.items.push(Item::default());
        self.send(Verb::Add, self.items.len() - 1, pick.node(NODES));
        self.judge()
    }

    fn remove(&mut self, pick: Pick) -> Verdict {
        if !self.items.is_empty() {
            self.send(Verb::Remove, pick.number as usize % self.items.len(), pick.node(NODES));
        }
        self.judge()
    }

    /// A write goes with its last disk, so the replicas converge first.
    fn wipe(&mut self, pick: Pick) -> Verdict {
        note!("all nodes run and converge");
        self.engines.network.heal();
        self.engines.heal();
        self.converge()?;
        self.engines.wipe(pick.node(NODES));
        self.judge()
    }
}

impl RepairWorld {
    fn send(&mut self, verb: Verb, item: usize, at: usize) {
        let text = match verb {
            Verb::Add if is_member(item) => format!("SADD set {item}"),
            Verb::Remove if is_member(item) => format!("SREM set {item}"),
            Verb::Read if is_member(item) => format!("SISMEMBER set {item}"),
            Verb::Add => format!("SET k{item} 1"),
            Verb::Remove => format!("DEL k{item}"),
            Verb::Read => format!("EXISTS k{item}"),
        };
        let follows_addition = self.items[item].is_added;
        self.items[item].may_be_removed |= verb == Verb::Remove;
        if self.engines.send(at, &[&text]) == 1 {
            self.commands.push(Command { verb, item, follows_addition });
        }
    }

    fn judge_reply(&mut self, Reply { command, value, .. }: &Reply) -> Verdict {
        if let Value::Error(error) = value {
            return demand(!self.is_healed, "Progress", || format!("#{command} gets {error}"));
        }
        let Command { verb, item: number, follows_addition } = self.commands[*command];
        let item = &mut self.items[number];
        let is_present = *value != Value::Number(0);
        match verb {
            Verb::Add => item.is_added = true,
            Verb::Remove => item.is_removed |= is_present && follows_addition,
            Verb::Read => {
                let name = || {
                    if is_member(number) {
                        format!("member {number}")
                    } else {
                        format!("key k{number}")
                    }
                };
                let is_lost = item.is_added && !item.may_be_removed && !is_present;
                demand(!is_lost, "NothingLost", || format!("the {} is lost", name()))?;
                let is_back = item.is_removed && is_present;
                demand(!is_back, "NoReturn", || format!("the {} is back", name()))?;
                let is_equal = *item.ends_present.get_or_insert(is_present) == is_present;
                demand(is_equal, "Converged", || format!("the nodes differ in the {}", name()))?;
            }
        }
        Ok(())
    }

    fn converge(&mut self) -> Verdict {
        let end = self.engines.now + RECOVERY;
        loop {
            self.engines.run(500 * MS)?;
            if self.has_converged() && !self.engines.owes_reply() {
                return Ok(());
            }
            demand(self.engines.now < end, "Converged", || "the replicas stay apart".into())?;
        }
    }

    fn has_converged(&self) -> bool {
        let digest = |engine: &Engine| {
            let facts = engine.eventual_facts(engine.eventual_partitions().next()?)?;
            (facts.state == EventualState::Filled).then_some(facts.digest)
        };
        let digests: Vec<_> = self.engines.running().map(digest).collect();
        // Consensus holds the ring and the users, so those replicas need their repair too, and
        // a node that has just started needs their leader.
        let is_intact = |engine: &Engine| {
            let mut views = [0, 1].into_iter().map(|id| engine.view(PartitionId(id)));
            views.all(|view| view.is_some_and(|it| !it.damaged && it.leader.is_some()))
        };
        digests.iter().all(|digest| digest.is_some() && *digest == digests[0])
            && self.engines.running().all(is_intact)
    }
}

/// Each third item is a member of the set.
fn is_member(item: usize) -> bool {
    item.is_multiple_of(3)
}
