//! Three engines connected in memory. Messages and disk syncs arrive by the receiver's next turn.

use std::sync::Arc;

use driftless_core::config::EngineConfig;
use driftless_core::placement::{KeyspaceSet, Placement, Site};
use driftless_core::resp::{ArgsBuffer, Parsed, parse};
use driftless_core::ring::{Level, Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::{
    Admission, ClientId, ClusterId, DiskOp, Engine, Instant, NodeId, Now, Outputs, PartitionId,
    Recovery, Role, Span, SyncToken, WallTime,
};

const NODES: u32 = 3;
/// The number of clients of each node.
pub(crate) const CLIENTS: u32 = 50;
/// The time between two turns. A busy node takes tens of thousands of turns a second.
const TURN: Span = Span(20_000);

/// One node: its engine, and the inputs of its next turn.
struct Node {
    engine: Engine,
    out: Outputs,
    frames: Vec<Vec<u8>>,
    synced: Vec<SyncToken>,
    replies: u64,
}

/// Three nodes and their clock.
pub(crate) struct World {
    nodes: Vec<Node>,
    placement: Arc<Placement>,
    now: Now,
    args: ArgsBuffer,
}

impl World {
    /// Starts three nodes, and runs until the preferred replicas lead all partitions.
    pub(crate) fn new(partitions: u32) -> Self {
        Self::with_eventual(partitions, KeyspaceSet(0))
    }

    /// The same, with eventual keyspaces.
    pub(crate) fn with_eventual(partitions: u32, eventual: KeyspaceSet) -> Self {
        let site = |node| Site { node: NodeId(node), weight: 100, zone: 0 };
        let sites: Vec<Site> = (1..=NODES).map(site).collect();
        let placement = Arc::new(Placement::first(&sites, partitions, NODES as usize));
        let now = Now { mono: Instant(1), wall: WallTime(1_800_000_000_000) };
        let nodes = (1..=NODES).map(|node| Node::new(node, &placement, eventual, now)).collect();
        let mut world = Self { nodes, placement, now, args: ArgsBuffer::default() };
        for _ in 0..200_000 {
            let is_filled = |node: &Node| {
                node.engine.ring().is_ready()
                    && node.engine.eventual_views().all(|view| view.filled)
            };
            if world.leaders().is_some_and(|leaders| world.as_placed(&leaders))
                && world.nodes.iter().all(is_filled)
            {
                return world;
            }
            world.advance(Span::millis(1));
            world.turns(|_, _| None);
        }
        panic!("three healthy nodes elect leaders within 200 s");
    }

    /// The leader of each partition, numbered from 0; `None` until every partition has a leader
    /// that can answer.
    pub(crate) fn leaders(&self) -> Option<Vec<usize>> {
        let leader = |partition: PartitionId| {
            self.nodes.iter().position(|node| {
                node.engine.view(partition).is_some_and(|view| {
                    view.role == Role::Leader && view.commit == view.last && view.last.0 > 0
                })
            })
        };
        self.placement.each_partition().map(leader).collect()
    }

    /// Whether the preferred replicas lead all partitions, so that leaders no longer move.
    fn as_placed(&self, leaders: &[usize]) -> bool {
        let placed =
            self.placement.each_partition().map(|partition| self.placement.replicas(partition)[0]);
        placed.zip(leaders).all(|(node, leader)| node.0 as usize == leader + 1)
    }

    /// The partition of a key, from 0.
    pub(crate) fn partition_of(&self, name: &[u8]) -> usize {
        self.placement.partitioning().partition_of(name).0 as usize - 1
    }

    /// Takes one turn of each node. `command` returns the commands by node and position within the
    /// turn.
    pub(crate) fn turns<'c>(&mut self, mut command: impl FnMut(usize, u32) -> Option<&'c [u8]>) {
        for at in 0..self.nodes.len() {
            self.advance(TURN);
            self.turn(at, &mut command);
            self.deliver(at);
        }
    }

    /// The number of answered commands.
    pub(crate) fn replied(&self) -> u64 {
        self.nodes.iter().map(|node| node.replies).sum()
    }

    fn advance(&mut self, span: Span) {
        self.now.mono = self.now.mono.plus(span);
        self.now.wall = WallTime(1_800_000_000_000 + self.now.mono.0 / 1_000_000);
    }

    fn turn<'c>(&mut self, at: usize, command: &mut impl FnMut(usize, u32) -> Option<&'c [u8]>) {
        let node = &mut self.nodes[at];
        node.out.clear();
        let mut turn = node.engine.turn(self.now, &mut node.out);
        for token in node.synced.drain(..) {
            turn.disk_synced(token);
        }
        for (from, frames) in node.frames.iter_mut().enumerate() {
            if !frames.is_empty() {
                let used = turn.receive(NodeId(from as u32 + 1), frames);
                assert_eq!(used, frames.len(), "a turn sends complete frames");
                frames.clear();
            }
        }
        let mut place = 0;
        while let Some(bytes) = command(at, place) {
            let parsed = parse(bytes, &mut self.args, 1 << 20).expect("the command is well formed");
            assert_eq!(parsed, Parsed::Command { used: bytes.len() }, "the command is complete");
            let admission = turn.request(ClientId(place % CLIENTS), &self.args.args(bytes));
            assert_eq!(admission, Admission::Taken, "no queue fills up at this pace");
            place += 1;
        }
        turn.finish();
    }

    /// Carries out the outputs of one node's turn.
    fn deliver(&mut self, at: usize) {
        let mut out = std::mem::take(&mut self.nodes[at].out);
        out.sends.drain(|to, bytes| {
            self.nodes[to as usize - 1].frames[at].extend_from_slice(bytes);
        });
        let node = &mut self.nodes[at];
        out.replies.drain(|_, bytes| {
            node.replies += count_replies(bytes);
        });
        node.synced.extend(syncs(&out));
        node.out = out;
    }
}

impl Node {
    fn new(node: u32, placement: &Arc<Placement>, eventual: KeyspaceSet, now: Now) -> Self {
        let config = EngineConfig::new(ClusterId(7), NodeId(node));
        let first = (Ring::of_equals(placement).with_eventual(eventual), Member::new(NodeId(node)));
        let recovery = Recovery::new(config, first, Seed::from_number(u64::from(node)), &[]);
        assert_eq!(recovery.wants(), None, "an empty disk has nothing to read");
        let mut out = Outputs::default();
        let mut engine = recovery.finish(now, &mut out).expect("an empty disk is valid");
        let mut synced: Vec<SyncToken> = syncs(&out).collect();
        out.clear();
        let now = Now { mono: now.mono.plus(Span(1)), wall: now.wall };
        let mut turn = engine.turn(now, &mut out);
        for token in synced.drain(..) {
            turn.disk_synced(token);
        }
        let levels: Vec<_> = (1..=NODES).map(|node| (NodeId(node), Level::SPOKEN)).collect();
        turn.levels(&levels);
        for client in 0..CLIENTS {
            turn.client_opened(ClientId(client));
        }
        turn.finish();
        synced.extend(syncs(&out));
        let frames = (0..NODES).map(|_| Vec::new()).collect();
        Self { engine, out, frames, synced, replies: 0 }
    }
}

/// The syncs that a turn requested.
fn syncs(out: &Outputs) -> impl Iterator<Item = SyncToken> {
    out.disk.ops.iter().filter_map(|op| match op {
        DiskOp::Sync { token, .. } | DiskOp::Report { token } => Some(*token),
        DiskOp::Write { .. } | DiskOp::Remove { .. } => None,
    })
}

/// The number of replies in `bytes`. Each is `+OK` or a string of 64 bytes.
fn count_replies(bytes: &[u8]) -> u64 {
    let length = match bytes[0] {
        b'+' => 5,
        b'$' => 71,
        _ => panic!("not an answer to SET or GET: {}", String::from_utf8_lossy(bytes)),
    };
    assert_eq!(bytes.len() % length, 0, "all answers of a turn have the same length");
    (bytes.len() / length) as u64
}
