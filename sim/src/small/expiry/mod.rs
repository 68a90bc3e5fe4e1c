//! The world of a log's clock: keys with TTLs, and a counter whose reads depend on leases. Wall
//! clocks step by up to an hour.

mod counter;
mod lifetime;

use driftless_core::config::{EngineConfig, Reads};
use driftless_core::placement::KeyspaceSet;
use driftless_core::rng::Rng;
use driftless_core::{ClusterId, Key, Keyspace, NodeId, PartitionId, Span};

use super::adversary::{Action, Pick, Verdict, World, always, demand, maybe, one_of};
use super::engines::{Engines, NODES, OfEngines, Reply, Value};
use super::network::{Message, Network};
use crate::hardware::queue::{MS, SECOND};
use crate::run::Finding;
use counter::Counter;
use lifetime::{Allowance, Lifetime, Seen};

const KEYS: PartitionId = PartitionId(1);
/// The TTLs of the keys, in milliseconds.
const TTLS: [u64; 5] = [5, 50, 400, 2_000, 1_000_000_000];
const MAX_STALENESS: u64 = 200 * MS;
/// A Unix time is converted in steps of this length.
const CONVERSION: u64 = 100 * MS;
/// How long a cluster without faults may take to reply to all commands.
const RECOVERY: u64 = 20 * SECOND;

pub(super) struct ExpiryWorld {
    engines: Engines,
    keys: Vec<Lifetime>,
    counter: Counter,
    /// All commands that were sent.
    commands: Vec<Command>,
    /// The sum of all steps of wall clocks, in nanoseconds.
    clock_steps: u64,
    /// The highest term so far.
    terms: u64,
    /// It replaces what the faults allow, once they are over.
    allowance: Option<Allowance>,
}

#[derive(Clone, Copy, Debug)]
enum Command {
    Set {
        key: usize,
    },
    Get {
        key: usize,
        read: lifetime::Read,
    },
    Pttl {
        key: usize,
        read: lifetime::Read,
    },
    /// `before`: the last value that its pipeline has seen.
    Count {
        of: counter::Use,
        before: i64,
        is_last: bool,
    },
    Readonly,
}

impl World for ExpiryWorld {
    const STEPS: usize = 500;
    const ACTIONS: &'static [Action<Self>] = &[
        always(30, Self::sync),
        always(15, Self::time_out),
        maybe(2, Self::wait),
        always(3, Self::calm),
        maybe(1, Self::pause),
        maybe(2, Self::hint),
        maybe(1, Self::crash),
        always(4, Self::start),
        maybe(2, Self::step_clock),
        always(5, Self::set),
        always(12, Self::read),
        maybe(8, Self::count),
        maybe(4, Self::read_from_replica),
    ];

    fn new(rng: &mut Rng) -> Result<Self, Finding> {
        let mut config = EngineConfig::new(ClusterId(1), NodeId(1));
        config.reads = one_of(rng, &[Reads::Lease, Reads::Lease, Reads::Quorum]);
        config.limits.expire_batch = one_of(rng, &[1, 100]);
        config.limits.log_bytes = one_of(rng, &[200, 1 << 20]);
        config.timing.max_staleness = Span(MAX_STALENESS);
        Ok(Self {
            engines: Engines::found(config, KeyspaceSet(0), rng.bits())?,
            keys: Vec::new(),
            counter: Counter::default(),
            commands: Vec::new(),
            clock_steps: 0,
            terms: 0,
            allowance: None,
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
        for at in 1..NODES {
            self.engines.step_clock(at, self.engines.wall(0).ahead_of(self.engines.wall(at)));
        }
        self.clock_steps *= 2;
        self.engines.heal();
        self.engines.run(2 * SECOND)?;
        for key in 0..self.keys.len() {
            self.send_read(key % NODES, key, true);
        }
        self.ask(|world| world.send_counts(0, &["INCR n", "GET n"]))?;
        self.check_removal()?;
        self.check_calm_clock()
    }
}

impl OfEngines for ExpiryWorld {
    fn engines(&mut self) -> &mut Engines {
        &mut self.engines
    }

    fn judge(&mut self) -> Verdict {
        let replies = self.engines.take_replies();
        if replies.is_empty() {
            return Ok(());
        }
        let views = self.engines.running().filter_map(|engine| engine.view(KEYS));
        self.terms = views.fold(self.terms, |terms, view| terms.max(view.term.0));
        replies.iter().try_for_each(|reply| {
            let named = |what| format!("by the reply to #{}, {what}", reply.command);
            self.judge_reply(reply).map_err(|it| Finding { what: named(it.what), ..it })
        })
    }
}

/// The adversary.
impl ExpiryWorld {
    fn step_clock(&mut self, pick: Pick) -> Verdict {
        let millis: i64 = pick.one_of(&[-3_600_000, -5_000, -100, 100, 5_000, 3_600_000]);
        self.clock_steps += millis.unsigned_abs() * MS;
        self.engines.step_clock(pick.node(NODES), millis);
        Ok(())
    }

    fn set(&mut self, pick: Pick) -> Verdict {
        let millis = pick.one_of(&TTLS);
        self.send_set(pick.node(NODES), millis, &format!("PX {millis}"));
        self.judge()
    }

    /// Reads one of the latest keys.
    fn read(&mut self, pick: Pick) -> Verdict {
        let Some(key) = self.keys.len().checked_sub(1 + pick.number as usize / 2 % 4) else {
            return Ok(());
        };
        self.send_read(pick.node(NODES), key, pick.one_of(&[false, true]));
        self.judge()
    }

    fn count(&mut self, pick: Pick) -> Verdict {
        let pipelines: [&[&str]; 4] =
            [&["INCR n"], &["GET n"], &["INCR n", "GET n"], &["GET n", "INCR n", "GET n"]];
        self.send_counts(pick.node(NODES), pick.one_of(&pipelines));
        self.judge()
    }

    fn read_from_replica(&mut self, pick: Pick) -> Verdict {
        let of = self.counter.note_sent(false, self.engines.now - MAX_STALENESS - MS);
        let commands = [Command::Readonly, Command::Count { of, before: 0, is_last: true }];
        let taken = self.engines.send(pick.node(NODES), &["READONLY", "GET n"]);
        self.commands.extend(&commands[..taken]);
        self.judge()
    }
}

impl ExpiryWorld {
    fn send_set(&mut self, at: usize, millis: u64, option: &str) {
        let key = self.keys.len();
        if self.engines.send(at, &[&format!("SET k{key} 1 {option}")]) == 1 {
            self.keys.push(Lifetime::new(millis * MS, self.engines.now));
            self.commands.push(Command::Set { key });
        }
    }

    fn send_read(&mut self, at: usize, key: usize, asks_ttl: bool) {
        let read = self.keys[key].read(self.engines.now);
        let (name, command) = if asks_ttl {
            ("PTTL", Command::Pttl { key, read })
        } else {
            ("GET", Command::Get { key, read })
        };
        if self.engines.send(at, &[&format!("{name} k{key}")]) == 1 {
            self.commands.push(command);
        }
    }

    fn send_counts(&mut self, at: usize, pipeline: &[&str]) {
        let taken = self.engines.send(at, pipeline);
        for (place, command) in pipeline[..taken].iter().enumerate() {
            let of = self.counter.note_sent(command.starts_with("INCR"), self.engines.now);
            self.commands.push(Command::Count { of, before: 0, is_last: place + 1 == taken });
        }
    }

    fn judge_reply(&mut self, Reply { command, at, value }: &Reply) -> Verdict {
        let number = match *value {
            Value::Error(_) => {
                let is_calm = self.allowance.is_some();
                return demand(!is_calm, "Progress", || format!("#{command} gets {value:?}"));
            }
            Value::Number(number) => Some(number),
            Value::Ok | Value::Nil => None,
        };
        let allowance = self.allowance();
        match self.commands[*command] {
            Command::Set { key } => self.keys[key].note_acknowledged(*at),
            Command::Get { key, read } => {
                let seen = if number.is_some() { Seen::Present } else { Seen::Missing };
                self.keys[key].check(read, seen, *at, allowance)?;
            }
            Command::Pttl { key, read } => {
                let seen = match number {
                    Some(-2) => Seen::Missing,
                    millis => Seen::Remaining(millis.unwrap_or(-1).try_into().expect("it ends")),
                };
                self.keys[key].check(read, seen, *at, allowance)?;
            }
            Command::Count { of, before, is_last } => {
                let value = number.unwrap_or(0);
                self.counter.check(of, before, value, *at)?;
                if !is_last && let Command::Count { before, .. } = &mut self.commands[command + 1] {
                    *before = value;
                }
            }
            Command::Readonly => (),
        }
        Ok(())
    }

    /// What the manual allows. Each failover may add the delay of a message. After a restart, only
    /// the wall clock may tell how much time has passed.
    fn allowance(&self) -> Allowance {
        let slips = self.terms.saturating_sub(1) * self.engines.longest_delay;
        let has_restarted = self.engines.crashes != [0; NODES];
        let early = if has_restarted { slips + self.clock_steps } else { 0 };
        self.allowance.unwrap_or(Allowance { early, late: slips + early })
    }

    /// Repeats `send` until a node takes the command, and waits for all replies.
    fn ask(&mut self, send: impl Fn(&mut Self)) -> Verdict {
        let before = self.commands.len();
        let end = self.engines.now + RECOVERY;
        while self.commands.len() == before || self.engines.owes_reply() {
            demand(self.engines.now < end, "Progress", || "a command gets no reply".into())?;
            if self.commands.len() == before {
                send(self);
            }
            self.engines.run(100 * MS)?;
        }
        self.judge()
    }

    /// Nobody reads this key, but it must leave the memory of all replicas.
    fn check_removal(&mut self) -> Verdict {
        let name = format!("k{}", self.keys.len());
        self.allowance = Some(self.allowance());
        self.ask(|world| world.send_set(2, 100, "PX 100"))?;
        self.engines.run(SECOND)?;
        let key = Key { keyspace: Keyspace(0), name: name.as_bytes() };
        let mut views = self.engines.running().filter_map(|engine| engine.view(KEYS));
        let stays = views.any(|view| view.store().get(key).is_some());
        demand(!stays, "Removed", || format!("the expired key {name} stays in a store"))
    }

    /// The log may be far from the wall clocks by now. A Unix time must still be right, and so must
    /// a TTL after a restart of all nodes.
    fn check_calm_clock(&mut self) -> Verdict {
        let key = self.keys.len();
        let millis = 60_000;
        self.allowance = Some(Allowance { early: CONVERSION, late: CONVERSION });
        let ends_at = self.engines.wall(0).0 + millis;
        self.ask(|world| world.send_set(0, millis, &format!("PXAT {ends_at}")))?;
        self.ask(|world| world.send_read(1, key, true))?;
        self.engines.run(SECOND)?;
        (0..NODES).for_each(|at| self.engines.crash(at, 0));
        self.engines.run(3 * SECOND)?;
        self.engines.heal();
        // The log notes its offset in steps of a second. Only its author trusts one that hastens.
        let early = CONVERSION + SECOND;
        self.allowance = Some(Allowance { early, late: early + self.clock_steps });
        self.ask(|world| world.send_read(2, key, true))
    }
}
