//! A simulated cluster. Links can be cut or delayed, and disks replaced.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use driftless_core::config::EngineConfig;
use driftless_core::outputs::{DiskOp, FileId};
use driftless_core::placement::{Placement, Site};
use driftless_core::resp::ArgsBuffer;
use driftless_core::rng::Seed;
use driftless_core::{
    Admission, ClientId, ClusterId, Engine, Event, Instant, NodeId, Now, Outputs, PartitionId,
    Recovery, ReplicaView, Role, SyncToken, Term, Turn, WallTime,
};

pub(crate) const MS: u64 = 1_000_000;
/// The tested partition. The first one is never idle, because nodes read the users from it.
const PARTITION: PartitionId = PartitionId(2);
/// How long a sync takes.
const SYNC: u64 = 2 * MS;

pub(crate) type Files = BTreeMap<FileId, Vec<u8>>;

pub(crate) struct Node {
    pub(crate) engine: Engine,
    out: Outputs,
    pub(crate) files: Files,
    inbox: Vec<(usize, Vec<u8>)>,
    /// The syncs in flight, and when they complete.
    synced: VecDeque<(u64, SyncToken)>,
    replies: Vec<u8>,
    wake: u64,
    down: bool,
}

/// A cluster. Nodes are numbered from 0 here.
pub(crate) struct Net {
    pub(crate) now: u64,
    pub(crate) nodes: Vec<Node>,
    placement: Arc<Placement>,
    /// Broken links, as (from, to).
    cut: BTreeSet<(usize, usize)>,
    /// Delayed links, as (from, to).
    held: BTreeSet<(usize, usize)>,
    late: Vec<(usize, usize, Vec<u8>)>,
    /// The leader of each partition in each term.
    terms: BTreeMap<(PartitionId, Term), usize>,
}

impl Net {
    /// Starts `count` new nodes with two partitions.
    pub(crate) fn new(count: usize) -> Self {
        let ids = (1..=count as u32).map(NodeId);
        let sites: Vec<Site> = ids.map(|node| Site { node, weight: 100, zone: 0 }).collect();
        let placement = Arc::new(Placement::first(&sites, 2, count));
        let nodes = (0..count).map(|at| Node::start(at, Files::new(), &placement, 1)).collect();
        let mut net = Self {
            now: MS,
            nodes,
            placement,
            cut: BTreeSet::new(),
            held: BTreeSet::new(),
            late: Vec::new(),
            terms: BTreeMap::new(),
        };
        for at in 0..count {
            net.turn(at, |turn| turn.client_opened(ClientId(0)));
        }
        net
    }

    /// Partitions the network: only nodes of the same side reach each other. Unlisted nodes are
    /// isolated.
    pub(crate) fn sides(&mut self, sides: &[&[usize]]) {
        let count = self.nodes.len();
        let links = (0..count).flat_map(|from| (0..count).map(move |to| (from, to)));
        let apart = |&(from, to): &(usize, usize)| {
            !sides.iter().any(|side| side.contains(&from) && side.contains(&to))
        };
        self.cut = links.filter(apart).collect();
    }

    pub(crate) fn heal(&mut self) {
        self.cut.clear();
    }

    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.cut.insert((from, to));
    }

    /// Delays the messages of a link until [`Net::release`], even if it is cut.
    pub(crate) fn hold(&mut self, from: usize, to: usize) {
        self.held.insert((from, to));
    }

    pub(crate) fn release(&mut self) {
        self.held.clear();
        for (from, to, bytes) in std::mem::take(&mut self.late) {
            self.nodes[to].inbox.push((from, bytes));
        }
    }

    pub(crate) fn stop(&mut self, at: usize) {
        self.nodes[at].down = true;
        self.nodes[at].inbox.clear();
    }

    /// Starts a node with these files.
    pub(crate) fn start(&mut self, at: usize, files: Files) {
        self.nodes[at] = Node::start(at, files, &self.placement, self.now);
        self.turn(at, |turn| turn.client_opened(ClientId(0)));
    }

    /// Restarts a node with its own files.
    pub(crate) fn restart(&mut self, at: usize) {
        let files = std::mem::take(&mut self.nodes[at].files);
        self.start(at, files);
    }

    pub(crate) fn view(&self, at: usize) -> ReplicaView<'_> {
        self.nodes[at].engine.view(PARTITION).expect("each node holds the partition")
    }

    /// Whether a replica of the node is damaged.
    pub(crate) fn is_damaged(&self, at: usize) -> bool {
        let engine = &self.nodes[at].engine;
        engine.partitions().any(|partition| engine.view(partition).is_some_and(|view| view.damaged))
    }

    /// A key of the tested partition.
    pub(crate) fn key(&self, name: &str) -> String {
        let mut keys = (0..).map(|number| format!("{name}{number}"));
        let is_there =
            |key: &String| self.placement.partitioning().partition_of(key.as_bytes()) == PARTITION;
        keys.find(is_there).expect("each partition has keys")
    }

    /// The leader with the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let up = (0..self.nodes.len()).filter(|&at| !self.nodes[at].down);
        let leads = up.filter(|&at| self.view(at).role == Role::Leader);
        leads.max_by_key(|&at| self.view(at).term)
    }

    pub(crate) fn turn(&mut self, at: usize, play: impl FnOnce(&mut Turn<'_>)) {
        self.now += 1;
        let node = &mut self.nodes[at];
        node.out.clear();
        let mut turn = node.engine.turn(now(self.now), &mut node.out);
        play(&mut turn);
        turn.finish();
        node.engine.check();
        node.write(self.now + SYNC);
        node.wake = node.out.wake_at.expect("there is always a next heartbeat").0.0;
        for event in &node.out.events {
            if let Event::Leading { partition, term } = *event {
                let other = self.terms.insert((partition, term), at);
                assert_eq!(other, None, "a second leader, node {at}, in {term:?} of {partition:?}");
            }
        }
        let replies = &mut node.replies;
        node.out.replies.drain(|_, bytes| replies.extend_from_slice(bytes));
        let mut sends = Vec::new();
        node.out.sends.drain(|to, bytes| sends.push((to as usize - 1, bytes.clone())));
        for (to, bytes) in sends {
            if self.held.contains(&(at, to)) {
                self.late.push((at, to, bytes));
            } else if !self.cut.contains(&(at, to)) && !self.nodes[to].down {
                self.nodes[to].inbox.push((at, bytes));
            }
        }
    }

    pub(crate) fn run(&mut self, span: u64) {
        self.run_until(span, |_| false);
    }

    /// Runs until `done` is true, at most for `span`. Returns whether it became true.
    pub(crate) fn run_until(&mut self, span: u64, done: impl Fn(&Self) -> bool) -> bool {
        let until = self.now + span;
        while !done(self) {
            if self.now >= until {
                return false;
            }
            let mut idle = true;
            for at in 0..self.nodes.len() {
                idle &= !self.go_on(at);
            }
            if idle {
                let up = self.nodes.iter().filter(|node| !node.down);
                let next = up.map(Node::next).min().unwrap_or(until);
                self.now = next.max(self.now + 1).min(until);
            }
        }
        true
    }

    /// Takes a turn of a node if it has something to do. Returns whether it did.
    fn go_on(&mut self, at: usize) -> bool {
        let node = &mut self.nodes[at];
        if node.down || (node.inbox.is_empty() && node.next() > self.now) {
            return false;
        }
        let inbox = std::mem::take(&mut node.inbox);
        let returned = node.synced.partition_point(|(when, _)| *when <= self.now);
        let synced: Vec<_> = node.synced.drain(..returned).collect();
        self.turn(at, |turn| {
            for (_, token) in synced {
                turn.disk_synced(token);
            }
            for (from, bytes) in &inbox {
                assert_eq!(turn.receive(NodeId(*from as u32 + 1), bytes), bytes.len());
            }
        });
        true
    }

    /// Sends a command to a node. Returns the answer, if it comes within two seconds.
    pub(crate) fn ask(&mut self, at: usize, words: &[&str]) -> String {
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        self.nodes[at].replies.clear();
        self.turn(at, |turn| assert_eq!(turn.request(ClientId(0), &args), Admission::Taken));
        self.run_until(2_000 * MS, |net| !net.nodes[at].replies.is_empty());
        String::from_utf8(self.nodes[at].replies.clone()).expect("these answers are text")
    }
}

impl Node {
    fn start(at: usize, files: Files, placement: &Arc<Placement>, mono: u64) -> Self {
        let id = at as u32 + 1;
        let config = EngineConfig::new(ClusterId(7), NodeId(id));
        let listing: Vec<_> =
            files.iter().map(|(file, bytes)| (*file, bytes.len() as u64)).collect();
        let seed = Seed::from_number(u64::from(id) + mono);
        let mut recovery = Recovery::new(config, placement, seed, &listing);
        while let Some(file) = recovery.wants() {
            recovery
                .feed(files.get(&file).map(Vec::as_slice))
                .expect("the files belong to the node");
        }
        let mut out = Outputs::default();
        let engine = recovery.finish(now(mono), &mut out).expect("the files are intact");
        let mut node = Self {
            engine,
            out,
            files,
            inbox: Vec::new(),
            synced: VecDeque::new(),
            replies: Vec::new(),
            wake: 0,
            down: false,
        };
        node.write(mono + SYNC);
        node
    }

    /// The time of its next turn.
    fn next(&self) -> u64 {
        self.synced.front().map_or(self.wake, |(when, _)| self.wake.min(*when))
    }

    /// Carries out the disk operations of the last turn. Syncs complete at `when`.
    fn write(&mut self, when: u64) {
        let disk = &self.out.disk;
        for op in &disk.ops {
            match op {
                DiskOp::Write { file, offset, bytes } => {
                    let bytes = &disk.bytes[bytes.start as usize..bytes.end as usize];
                    let content = self.files.entry(*file).or_default();
                    let end = *offset as usize + bytes.len();
                    content.resize(content.len().max(end), 0);
                    content[*offset as usize..end].copy_from_slice(bytes);
                }
                DiskOp::Sync { token, .. } | DiskOp::Report { token } => {
                    self.synced.push_back((when, *token));
                }
                DiskOp::Remove { file } => drop(self.files.remove(file)),
            }
        }
    }
}

fn now(mono: u64) -> Now {
    Now { mono: Instant(mono), wall: WallTime(1_700_000_000_000 + mono / MS) }
}
