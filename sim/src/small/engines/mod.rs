//! Three whole engines with one partition of keys, for the worlds that judge by replies.

mod actions;
mod host;

use std::collections::BTreeMap;

use driftless_core::config::EngineConfig;
use driftless_core::engine::describe_frames;
use driftless_core::placement::{KeyspaceSet, Placement, Site};
use driftless_core::resp::ArgsBuffer;
use driftless_core::ring::{Level, Member, Ring, Settings};
use driftless_core::rng::Seed;
use driftless_core::{
    Admission, ClientId, Engine, Instant, Liveness, NodeId, Now, Outputs, Recovery, Turn, WallTime,
};

use super::adversary::{Verdict, demand};
use super::network::{Message, Network};
use super::trace::{note, quietly};
use crate::hardware::queue::MS;
pub(super) use actions::OfEngines;
use host::Host;

pub(super) const NODES: usize = 3;
/// The true Unix time at the start, in milliseconds.
const EPOCH: u64 = 1_800_000_000_000;
/// Nodes that need more turns while time stands still never come to rest.
const MAX_TURNS: usize = 10_000;

pub(super) struct Engines {
    /// The true time, in nanoseconds.
    pub(super) now: u64,
    pub(super) network: Network,
    /// The longest time that a message has taken.
    pub(super) longest_delay: u64,
    /// The number of crashes of each node.
    pub(super) crashes: [u32; NODES],
    hosts: [Host; NODES],
    config: EngineConfig,
    ring: Ring,
    seed: u64,
    out: Outputs,
    /// The numbers of the commands of each connection that have no reply yet, last first.
    open: BTreeMap<(usize, u32), Vec<usize>>,
    commands: usize,
    replies: Vec<Reply>,
}

#[derive(Debug)]
pub(super) struct Reply {
    /// The number of its command. They count from 0.
    pub(super) command: usize,
    /// The true time, in nanoseconds.
    pub(super) at: u64,
    pub(super) value: Value,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    Ok,
    Nil,
    /// An integer, or a string of digits.
    Number(i64),
    Error(String),
}

impl Engines {
    /// Founds a cluster. It has run for a while, so it has leaders and the newest feature level.
    pub(super) fn found(
        config: EngineConfig,
        eventual: KeyspaceSet,
        seed: u64,
    ) -> Result<Self, crate::run::Finding> {
        let sites = [0, 1, 2].map(|at| Site { node: id(at), weight: 100, zone: 0 });
        let placement = Placement::first(&sites, 1, NODES);
        let founders = placement.nodes().iter().copied().map(Member::new).collect();
        let mut engines = Self {
            now: MS,
            network: Network::new(NODES, describe),
            longest_delay: 0,
            crashes: [0; NODES],
            hosts: Default::default(),
            config,
            ring: Ring::found(&placement, founders, Settings::default()).with_eventual(eventual),
            seed,
            out: Outputs::default(),
            open: BTreeMap::new(),
            commands: 0,
            replies: Vec::new(),
        };
        quietly(|| engines.heal());
        engines.run(2_000 * MS)?;
        Ok(engines)
    }

    pub(super) fn is_up(&self, at: usize) -> bool {
        self.hosts[at].engine.is_some()
    }

    pub(super) fn running(&self) -> impl Iterator<Item = &Engine> {
        self.hosts.iter().filter_map(|host| host.engine.as_ref())
    }

    /// The time of the wall clock of a node.
    pub(super) fn wall(&self, at: usize) -> WallTime {
        WallTime(EPOCH + self.now / MS).shifted(self.hosts[at].wall_ahead)
    }

    pub(super) fn step_clock(&mut self, at: usize, millis: i64) {
        if millis != 0 {
            note!("the wall clock of n{} steps by {millis} ms", at + 1);
        }
        self.hosts[at].wall_ahead += millis;
    }

    /// Sends commands on a new connection. Returns how many of them the node has taken.
    pub(super) fn send(&mut self, at: usize, commands: &[&str]) -> usize {
        let client = ClientId(self.hosts[at].clients);
        self.hosts[at].clients += 1;
        let mut taken = 0;
        let mut request = |turn: &mut Turn<'_>| {
            turn.client_opened(client);
            for command in commands {
                let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
                let mut buffer = ArgsBuffer::default();
                let mut bytes = Vec::new();
                if turn.request(client, &buffer.compose(&mut bytes, &words)) == Admission::Busy {
                    break;
                }
                taken += 1;
            }
        };
        if !self.run_turn(at, &mut request) {
            return 0;
        }
        for (number, command) in (self.commands..).zip(&commands[..taken]) {
            note!("n{} gets #{number} at {} ms: {command}", at + 1, self.now / MS);
        }
        self.open.insert((at, client.0), (self.commands..self.commands + taken).rev().collect());
        self.commands += taken;
        self.carry_out(at);
        taken
    }

    pub(super) fn take_replies(&mut self) -> Vec<Reply> {
        let replies = std::mem::take(&mut self.replies);
        for Reply { command, at, value } in &replies {
            note!("    #{command} gets {value:?} at {} ms", at / MS);
        }
        replies
    }

    /// Whether a command at a running process has no reply yet.
    pub(super) fn owes_reply(&self) -> bool {
        self.open.values().any(|commands| !commands.is_empty())
    }

    pub(super) fn receive(&mut self, message: &Message) {
        self.longest_delay = self.longest_delay.max(self.now - message.sent_at);
        self.turn(message.to, |turn| {
            assert_eq!(turn.receive(id(message.from), &message.bytes), message.bytes.len());
        });
    }

    /// Ends a process. The first `kept` of its waiting disk operations are still carried out.
    pub(super) fn crash(&mut self, at: usize, kept: usize) {
        if self.hosts[at].engine.take().is_some() {
            note!("n{} crashes, and keeps up to {kept} disk operations", at + 1);
            self.hosts[at].disk.crash(kept);
            self.crashes[at] += 1;
            self.open.retain(|(node, _), _| *node != at);
        }
    }

    pub(super) fn wipe(&mut self, at: usize) {
        self.crash(at, 0);
        note!("n{} loses its disk", at + 1);
        self.hosts[at].disk.files.clear();
    }

    /// Starts the nodes that are down, and tells all that the others are alive.
    pub(super) fn heal(&mut self) {
        for at in 0..NODES {
            if !self.is_up(at) {
                self.start(at);
            }
            let others = (0..NODES).filter(|other| *other != at);
            self.turn(at, |turn| others.for_each(|it| turn.liveness(id(it), Liveness::Alive)));
        }
    }

    /// Lets time pass, in which disks and working links take none.
    pub(super) fn run(&mut self, span: u64) -> Verdict {
        self.run_without(None, span)
    }

    /// The same while one node is `paused`. Its links have to be cut.
    fn run_without(&mut self, paused: Option<usize>, span: u64) -> Verdict {
        let end = self.now + span;
        let mut turns = 0;
        loop {
            turns += 1;
            demand(turns < MAX_TURNS, "Progress", || "the nodes never come to rest".into())?;
            let awake = (0..NODES).filter(|at| self.is_up(*at) && Some(*at) != paused);
            let with_work = awake.clone().find(|at| !self.hosts[*at].disk.is_idle());
            let first = awake.map(|at| (self.hosts[at].wake_at, at)).min();
            if let Some(message) = self.network.next() {
                self.receive(&message);
            } else if let Some(at) = with_work {
                self.sync(at);
            } else if let Some((wake_at, at)) = first.filter(|(wake_at, _)| *wake_at <= end) {
                if wake_at > self.now + MS {
                    turns = 0;
                }
                self.now = self.now.max(wake_at);
                self.turn(at, |_| ());
            } else {
                self.now = end;
                return Ok(());
            }
        }
    }

    fn start(&mut self, at: usize) {
        note!("n{} starts at {} ms", at + 1, self.now / MS);
        self.network.forget(at);
        // A new process has new connections, and a driver reports each before it uses it.
        for other in (0..NODES).filter(|other| *other != at) {
            self.turn(other, |turn| turn.peer_reset(id(at)));
        }
        let now = self.read_clocks(at);
        let files = &self.hosts[at].disk.files;
        let listing: Vec<_> = files.iter().map(|(file, it)| (*file, it.len() as u64)).collect();
        let config = EngineConfig { node: id(at), ..self.config.clone() };
        self.seed = self.seed.wrapping_add(1);
        let mut recovery = Recovery::new(
            config,
            (self.ring.clone(), Member::new(id(at))),
            Seed::from_number(self.seed),
            &listing,
        );
        while let Some(file) = recovery.wants() {
            recovery.feed(files[&file].as_slice()).expect("the files are its own");
        }
        self.out.clear();
        let engine = recovery.finish(now, &mut self.out).expect("the files are intact");
        self.hosts[at].engine = Some(engine);
        self.carry_out(at);
        self.turn(at, |turn| turn.levels(&[0, 1, 2].map(|at| (id(at), Level::SPOKEN))));
    }

    fn sync(&mut self, at: usize) {
        if let Some(token) = self.hosts[at].disk.sync() {
            self.turn(at, |turn| turn.disk_synced(token));
        }
    }

    fn turn(&mut self, at: usize, act: impl FnOnce(&mut Turn<'_>)) {
        if self.run_turn(at, act) {
            self.carry_out(at);
        }
    }

    /// Returns false if the node is down.
    fn run_turn(&mut self, at: usize, act: impl FnOnce(&mut Turn<'_>)) -> bool {
        let now = self.read_clocks(at);
        let Some(engine) = &mut self.hosts[at].engine else { return false };
        self.out.clear();
        let mut turn = engine.turn(now, &mut self.out);
        act(&mut turn);
        turn.finish();
        true
    }

    fn read_clocks(&mut self, at: usize) -> Now {
        let mono = self.now.max(self.hosts[at].last_turn + 1);
        self.hosts[at].last_turn = mono;
        Now { mono: Instant(mono), wall: self.wall(at) }
    }

    fn carry_out(&mut self, at: usize) {
        let Self { out, network, open, replies, now, .. } = self;
        self.hosts[at].disk.take(&out.disk);
        self.hosts[at].wake_at = out.wake_at.map_or(*now, |(wake_at, _)| wake_at.0);
        out.sends.drain(|to, bytes| {
            let bytes = bytes.clone();
            network.send(Message { from: at, to: to as usize - 1, sent_at: *now, bytes });
        });
        out.replies.drain(|client, bytes| {
            let commands = open.get_mut(&(at, client)).expect("it is connected");
            for value in parse(bytes) {
                let command = commands.pop().expect("each command has one reply");
                replies.push(Reply { command, at: *now, value });
            }
        });
        for client in out.closes.drain(..) {
            open.remove(&(at, client.0));
        }
        let read = out.read;
        for work in std::mem::take(&mut out.work) {
            self.turn(at, |turn| turn.work_done(work.run()));
        }
        if let Some(read) = read {
            let bytes = self.hosts[at].disk.read(read);
            self.turn(at, |turn| turn.disk_read(read.token, &bytes));
        }
    }
}

/// These worlds get no other replies than those of [`Value`].
fn parse(bytes: &[u8]) -> Vec<Value> {
    let value = |line: &str| match line.split_at(1) {
        ("$", "-1") => Some(Value::Nil),
        ("$", _) => None,
        ("+", _) => Some(Value::Ok),
        ("-", error) => Some(Value::Error(error.into())),
        _ => Some(Value::Number(line.trim_start_matches(':').parse().expect("it is a number"))),
    };
    String::from_utf8_lossy(bytes).lines().filter_map(value).collect()
}

/// The kinds of the frames in a message.
fn describe(bytes: &[u8]) -> String {
    let frames = describe_frames(bytes);
    let kinds = frames.iter().filter_map(|frame| frame.split(['(', ' ']).next());
    kinds.collect::<Vec<_>>().join(", ")
}

fn id(place: usize) -> NodeId {
    NodeId(place as u32 + 1)
}
