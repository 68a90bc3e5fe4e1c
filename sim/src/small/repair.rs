//! The world of eventual replicas. Each item is added once and may be removed, so its fate is
//! known without a model of merges. An item is a key, or a member of a set.

use driftless_core::config::EngineConfig;
use driftless_core::engine::EventualState;
use driftless_core::placement::KeyspaceSet;
use driftless_core::rng::Chance;
use driftless_core::{ClusterId, Engine, NodeId, Span};

use super::Planted;
use super::adversary::{Action, Pick, Verdict, World, always, demand, maybe, one_of};
use super::engines::{Engines, NODES, OfEngines, Reply, Value};
use super::network::{Message, Network};
use crate::queue::{MS, SECOND};
use crate::run::Finding;

/// How long replicas without faults may differ.
const RECOVERY: u64 = 30 * SECOND;

pub(super) struct RepairWorld {
    engines: Engines,
    items: Vec<Item>,
    /// All commands that were sent.
    commands: Vec<Command>,
    /// Which nodes have lost a disk. They may forward their commands.
    wiped: [bool; NODES],
    is_healed: bool,
}

#[derive(Debug, Default)]
struct Item {
    /// The node that has acknowledged its addition, and one that has removed it.
    added_at: Option<usize>,
    removed_at: Option<usize>,
    may_be_removed: bool,
    /// The reply of each node at the end.
    ends_present: Option<bool>,
}

#[derive(Clone, Copy, Debug)]
struct Command {
    verb: Verb,
    item: usize,
    at: usize,
    /// For a read: whether the node itself had acknowledged that the item is there, or gone.
    known: Option<bool>,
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
        maybe(6, Self::remove),
        always(6, Self::read),
    ];

    fn new(chance: &mut Chance, planted: Planted) -> Result<Self, Finding> {
        let mut config = EngineConfig::new(ClusterId(1), NodeId(1));
        config.bug = planted.bug;
        config.secret = chance.bits();
        config.limits.chunk_bytes = one_of(chance, &[64, 64, 1 << 16]);
        config.limits.snapshot_bytes = one_of(chance, &[64, 1 << 16]);
        config.timing.scrub_every = Span::millis(one_of(chance, &[200, 2_000]));
        Ok(Self {
            engines: Engines::found(config, planted.flaw, KeyspaceSet(1), chance.bits())?,
            items: Vec::new(),
            commands: Vec::new(),
            wiped: [false; NODES],
            is_healed: false,
        })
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
        let end = self.engines.now + RECOVERY;
        loop {
            self.engines.run(500 * MS)?;
            if self.has_converged() && !self.engines.owes_reply() {
                break;
            }
            demand(self.engines.now < end, "Converged", || "the replicas stay apart".into())?;
        }
        self.judge()?;
        self.is_healed = true;
        for item in 0..self.items.len() {
            (0..NODES).for_each(|at| self.send(Verb::Read, item, at));
        }
        self.engines.run(100 * MS)?;
        demand(!self.engines.owes_reply(), "Progress", || "a read gets no reply".into())?;
        self.judge()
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
        self.send_to_any(Verb::Remove, pick)
    }

    fn read(&mut self, pick: Pick) -> Verdict {
        self.send_to_any(Verb::Read, pick)
    }

    /// One node may lose its disk, again and again.
    fn wipe(&mut self, pick: Pick) -> Verdict {
        let at = pick.node_that(NODES, |at| self.wiped[at]).unwrap_or(pick.node(NODES));
        self.wiped[at] = true;
        self.engines.wipe(at);
        Ok(())
    }
}

impl RepairWorld {
    fn send_to_any(&mut self, verb: Verb, pick: Pick) -> Verdict {
        if !self.items.is_empty() {
            self.send(verb, pick.number as usize % self.items.len(), pick.node(NODES));
        }
        self.judge()
    }

    fn send(&mut self, verb: Verb, item: usize, at: usize) {
        let set = item % 3;
        let text = match verb {
            Verb::Add if set == 0 => format!("SADD set {item}"),
            Verb::Remove if set == 0 => format!("SREM set {item}"),
            Verb::Read if set == 0 => format!("SISMEMBER set {item}"),
            Verb::Add => format!("SET k{item} 1"),
            Verb::Remove => format!("DEL k{item}"),
            Verb::Read => format!("EXISTS k{item}"),
        };
        // A promise of a node holds there at once, and everywhere in the end. It goes with its disk.
        let binds = |node: usize| (node == at || self.is_healed) && !self.wiped[node];
        let Item { added_at, removed_at, .. } = self.items[item];
        let known = if removed_at.is_some_and(binds) {
            Some(false)
        } else {
            added_at.is_some_and(binds).then_some(true)
        };
        self.items[item].may_be_removed |= verb == Verb::Remove;
        if self.engines.send(at, &[&text]) == 1 {
            self.commands.push(Command { verb, item, at, known });
        }
    }

    fn judge_reply(&mut self, Reply { command, value, .. }: &Reply) -> Verdict {
        if let Value::Error(error) = value {
            return demand(!self.is_healed, "Progress", || format!("#{command} gets {error}"));
        }
        let Command { verb, item: number, at, known } = self.commands[*command];
        let item = &mut self.items[number];
        let is_present = *value != Value::Number(0);
        match verb {
            Verb::Add => item.added_at = Some(at),
            Verb::Remove if is_present && !self.wiped[at] => item.removed_at = Some(at),
            Verb::Remove => (),
            Verb::Read => {
                let is_lost = known == Some(true) && !is_present && !item.may_be_removed;
                demand(!is_lost, "NothingLost", || format!("n{} lacks item {number}", at + 1))?;
                let is_back = known == Some(false) && is_present;
                demand(!is_back, "NoReturn", || format!("item {number} is back at n{}", at + 1))?;
                if self.is_healed {
                    let is_equal = *item.ends_present.get_or_insert(is_present) == is_present;
                    demand(is_equal, "Converged", || format!("nodes differ in item {number}"))?;
                }
            }
        }
        Ok(())
    }

    fn has_converged(&self) -> bool {
        let digest = |engine: &Engine| {
            let facts = engine.eventual_facts(engine.eventual_partitions().next()?)?;
            (facts.state == EventualState::Filled).then_some(facts.digest)
        };
        let digests: Vec<_> = self.engines.running().map(digest).collect();
        digests.iter().all(|digest| digest.is_some() && *digest == digests[0])
    }
}
