//! A driver for thousands of nodes. Unlike [`crate::world`], it has no checkers and only one fault:
//! a node stops without a word. Each message, sync and piece of background work takes one tick,
//! unless the links have a longer delay.

use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::collections::VecDeque;
use std::sync::Arc;

use cpu_time::ThreadTime;
use driftless_core::cluster::{Cluster, ClusterConfig, ClusterOutputs, GossipTiming};
use driftless_core::config::EngineConfig;
use driftless_core::engine::{frames, kind_of_frame};
use driftless_core::placement::{Placement, Site};
use driftless_core::resp::ArgsBuffer;
use driftless_core::ring::{Level, Member, Ring, Settings};
use driftless_core::rng::Seed;
use driftless_core::{
    Admission, ClientId, ClusterId, DiskOp, Engine, Instant, Liveness, NodeId, Now, Outputs,
    Recovery, SyncToken, Turn, WallTime, WorkDone,
};

use crate::hardware::queue::{MS, Time};

/// The number of zones, and of replicas of each partition.
pub(super) const ZONES: u32 = 3;

const TICK: Time = 2 * MS;
/// A real node reads this much from a client in one turn.
const READ_BYTES: usize = 16 << 10;
const CLUSTER: ClusterId = ClusterId(1);

/// A cluster with the default settings, and one engine and one client at each node.
pub(super) struct Fleet {
    pub(super) now: Time,
    pub(super) nodes: Vec<Node>,
    /// How long a message between engines takes.
    pub(super) link_delay: Time,
    pub(super) work: Work,
    /// These messages, in the order of their arrival.
    in_flight: VecDeque<InFlight>,
    /// The inputs of the next tick.
    next: Vec<(NodeId, Input)>,
    out: Outputs,
    gossip_out: ClusterOutputs,
}

/// What all engines have done so far, besides heartbeats.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Work {
    pub(super) messages: u64,
    /// The messages of a turn to one node share a write to their socket.
    pub(super) packets: u64,
    pub(super) syncs: u64,
}

pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) up: bool,
    pub(super) engine: Engine,
    pub(super) gossip: Cluster,
    /// The replies to its client.
    pub(super) replies: Vec<u8>,
    /// The most processor time of a turn of its engine, while that is measured.
    pub(super) longest_turn: Option<Duration>,
    datagrams: u64,
    inputs: Vec<Input>,
    /// The commands of its client that the engine has not taken yet.
    commands: VecDeque<String>,
    engine_due: Time,
    gossip_due: Time,
}

struct InFlight {
    due: Time,
    to: NodeId,
    frames: Input,
}

enum Input {
    Client,
    ClientGone,
    Command(String),
    Levels(Vec<(NodeId, Level)>),
    Frames(NodeId, Vec<u8>),
    Datagram(NodeId, Vec<u8>),
    Liveness(NodeId, Liveness),
    Synced(SyncToken),
    Worked(WorkDone),
}

impl Node {
    /// The messages and datagrams that it has received.
    pub(super) fn messages(&self) -> u64 {
        self.engine.counts().messages + self.datagrams
    }
}

impl Fleet {
    /// Founds a cluster. `configure` may change the defaults of each engine.
    pub(super) fn new(
        nodes: u32,
        partitions: u32,
        configure: fn(&mut EngineConfig),
    ) -> (Self, Arc<Placement>) {
        let ids = || (1..=nodes).map(NodeId);
        let sites: Vec<Site> =
            ids().map(|node| Site { node, weight: 100, zone: node.0 % ZONES }).collect();
        let placement = Arc::new(Placement::first(&sites, partitions, ZONES as usize));
        let member =
            |node: NodeId| Member { zone: (node.0 % ZONES).to_string(), ..Member::new(node) };
        let ring = Ring::found(&placement, ids().map(member).collect(), Settings::default());
        let (work, in_flight, next, out, gossip_out) = <_>::default();
        let mut fleet = Self {
            now: 0,
            nodes: Vec::new(),
            link_delay: TICK,
            work,
            in_flight,
            next,
            out,
            gossip_out,
        };
        let levels: Vec<_> = ids().map(|id| (id, Level::SPOKEN)).collect();
        for id in ids() {
            let seed = Seed::from_number(id.0.into());
            let mut config = EngineConfig::new(CLUSTER, id);
            configure(&mut config);
            let recovery = Recovery::new(config, (ring.clone(), member(id)), seed, &[]);
            fleet.nodes.push(Node {
                id,
                up: true,
                engine: recovery.finish(fleet.clocks(), &mut fleet.out).expect("the disk is empty"),
                gossip: Cluster::new(gossip_config(id), seed),
                replies: Vec::new(),
                longest_turn: None,
                datagrams: 0,
                inputs: vec![Input::Client, Input::Levels(levels.clone())],
                commands: VecDeque::new(),
                engine_due: 0,
                gossip_due: 0,
            });
            fleet.carry_out(fleet.nodes.len() - 1);
        }
        (fleet, placement)
    }

    /// Gives the client of a node a new connection.
    pub(super) fn reconnect(&mut self, node: NodeId) {
        for input in [Input::ClientGone, Input::Client] {
            self.next.push((node, input));
            self.tick();
        }
    }

    /// Lets the client of a node send a command. Only spaces separate its words.
    pub(super) fn command(&mut self, node: NodeId, words: String) {
        self.next.push((node, Input::Command(words)));
    }

    /// Runs until a condition holds, or for `max` time. Returns how long the condition took.
    pub(super) fn run(&mut self, max: Time, done: impl Fn(&[Node]) -> bool) -> Option<Time> {
        let begun = self.now;
        while self.now - begun < max {
            self.tick();
            if done(&self.nodes) {
                return Some(self.now - begun);
            }
        }
        None
    }

    fn clocks(&self) -> Now {
        Now { mono: Instant(self.now), wall: WallTime(self.now / MS) }
    }

    fn tick(&mut self) {
        self.now += TICK;
        while let Some(arrived) = self.in_flight.pop_front_if(|it| it.due <= self.now) {
            self.next.push((arrived.to, arrived.frames));
        }
        for (to, input) in self.next.drain(..) {
            let node = &mut self.nodes[to.0 as usize - 1];
            match input {
                _ if !node.up => continue,
                Input::Datagram(..) => node.gossip_due = 0,
                _ => node.engine_due = 0,
            }
            node.inputs.push(input);
        }
        for at in 0..self.nodes.len() {
            let Node { up, gossip_due, engine_due, .. } = self.nodes[at];
            if up && gossip_due <= self.now {
                self.gossip_turn(at);
            }
            if up && engine_due <= self.now {
                self.engine_turn(at);
                self.carry_out(at);
            }
        }
    }

    fn gossip_turn(&mut self, at: usize) {
        let now = self.clocks();
        let node = &mut self.nodes[at];
        let out = &mut self.gossip_out;
        out.clear();
        let mut turn = node.gossip.turn(now, out);
        node.inputs.retain(|input| {
            let Input::Datagram(from, bytes) = input else { return true };
            node.datagrams += 1;
            turn.receive(address(*from), bytes);
            false
        });
        turn.finish();
        node.gossip_due = out.wake_at.map_or(Time::MAX, |(at, _)| at.0);
        for (to, range) in &out.datagrams {
            let bytes = out.bytes[range.start as usize..range.end as usize].to_vec();
            self.next.push((NodeId(to.port().into()), Input::Datagram(node.id, bytes)));
        }
        self.next.extend(out.liveness.iter().map(|it| (node.id, Input::Liveness(it.0, it.1))));
    }

    fn engine_turn(&mut self, at: usize) {
        let now = self.clocks();
        let node = &mut self.nodes[at];
        let begun = node.longest_turn.map(|_| ThreadTime::now());
        let mut turn = node.engine.turn(now, &mut self.out);
        for input in std::mem::take(&mut node.inputs) {
            match input {
                Input::Client => turn.client_opened(ClientId(0)),
                Input::ClientGone => turn.client_gone(ClientId(0)),
                Input::Command(text) => node.commands.push_back(text),
                Input::Levels(levels) => turn.levels(&levels),
                Input::Frames(from, bytes) => _ = turn.receive(from, &bytes),
                Input::Datagram(..) => unreachable!("the gossip has taken it"),
                Input::Liveness(other, liveness) => turn.liveness(other, liveness),
                Input::Synced(token) => turn.disk_synced(token),
                Input::Worked(done) => turn.work_done(done),
            }
        }
        offer(&mut node.commands, &mut turn);
        turn.finish();
        node.longest_turn = node.longest_turn.max(begun.map(|begun| begun.elapsed()));
    }

    /// No node starts again, so the disk keeps nothing.
    fn carry_out(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let out = &mut self.out;
        let next = &mut self.next;
        node.engine_due =
            out.wake_at.filter(|_| node.commands.is_empty()).map_or(0, |(at, _)| at.0);
        let due = self.now + self.link_delay;
        out.sends.drain(|to, bytes| {
            let is_periodic = |it: &&[u8]| matches!(&*kind_of_frame(it), "Heartbeat" | "Headroom");
            let messages = frames(bytes).filter(|it| !is_periodic(it)).count() as u64;
            self.work.messages += messages;
            self.work.packets += messages.min(1);
            let frames = Input::Frames(node.id, std::mem::take(bytes));
            self.in_flight.push_back(InFlight { due, to: NodeId(to), frames });
        });
        out.replies.drain(|_, bytes| node.replies.append(bytes));
        next.extend(out.work.drain(..).map(|work| (node.id, Input::Worked(work.run()))));
        for operation in &out.disk.ops {
            self.work.syncs += u64::from(matches!(operation, DiskOp::Sync { .. }));
            if let DiskOp::Sync { token, .. } | DiskOp::Report { token } = operation {
                next.push((node.id, Input::Synced(*token)));
            }
        }
        out.clear();
    }
}

/// Offers the commands of one read from a socket, until the engine is busy.
fn offer(commands: &mut VecDeque<String>, turn: &mut Turn<'_>) {
    let mut read = 0;
    while let Some(text) = commands.front().filter(|_| read < READ_BYTES) {
        let words: Vec<&[u8]> = text.split(' ').map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        if turn.request(ClientId(0), &buffer.compose(&mut bytes, &words)) == Admission::Busy {
            return;
        }
        read += text.len() + words.len() * "$1\r\n\r\n".len();
        commands.pop_front();
    }
}

fn gossip_config(node: NodeId) -> ClusterConfig {
    ClusterConfig {
        cluster: CLUSTER,
        node,
        address: address(node),
        fingerprint: 0,
        about: Vec::new(),
        seeds: vec![address(NodeId(1))],
        incarnation: 1,
        timing: GossipTiming::default(),
    }
}

fn address(node: NodeId) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, node.0 as u16).into()
}
