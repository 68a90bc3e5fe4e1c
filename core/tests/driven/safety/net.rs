//! A simulated cluster. Links can be cut or delayed, and disks replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use driftless_core::config::EngineConfig;
use driftless_core::placement::Placement;
use driftless_core::ring::Ring;
use driftless_core::{
    Admission, ClientId, ClusterId, Event, NodeId, PartitionId, ReplicaView, Role, Term, Turn,
};

use crate::host::{self, Host, now, offer};
pub(crate) use crate::host::{Files, MS};

/// The tested partition. The first one is never idle, because nodes read the users from it.
const PARTITION: PartitionId = PartitionId(2);
/// How long a sync takes.
const SYNC: u64 = 2 * MS;

pub(crate) struct Node {
    pub(crate) host: Host,
    inbox: Vec<(usize, Vec<u8>)>,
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
        let placement = Arc::new(host::placement(count, 2, count));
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
        let files = std::mem::take(&mut self.nodes[at].host.files);
        self.start(at, files);
    }

    pub(crate) fn view(&self, at: usize) -> ReplicaView<'_> {
        self.nodes[at].host.engine.view(PARTITION).expect("each node holds the partition")
    }

    /// Whether a replica of the node is damaged.
    pub(crate) fn is_damaged(&self, at: usize) -> bool {
        let engine = &self.nodes[at].host.engine;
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
        let host = &mut self.nodes[at].host;
        host.turn(now(self.now), self.now + SYNC, play);
        for event in host.events.drain(..) {
            if let Event::Leading { partition, term } = event {
                let other = self.terms.insert((partition, term), at);
                assert_eq!(other, None, "a second leader, node {at}, in {term:?} of {partition:?}");
            }
        }
        for (to, bytes) in host.take_sends() {
            let to = to.0 as usize - 1;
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
                let next = up.map(|node| node.host.next_turn()).min().unwrap_or(until);
                self.now = next.max(self.now + 1).min(until);
            }
        }
        true
    }

    /// Takes a turn of a node if it has something to do. Returns whether it did.
    fn go_on(&mut self, at: usize) -> bool {
        let node = &mut self.nodes[at];
        if node.down || (node.inbox.is_empty() && node.host.next_turn() > self.now) {
            return false;
        }
        let inbox = std::mem::take(&mut node.inbox);
        let synced = node.host.take_synced(self.now);
        self.turn(at, |turn| {
            for token in synced {
                turn.disk_synced(token);
            }
            for (from, bytes) in &inbox {
                assert_eq!(turn.receive(NodeId(*from as u32 + 1), bytes), bytes.len());
            }
        });
        true
    }

    /// Sends a command to a node. Returns the reply, if it comes within two seconds.
    pub(crate) fn ask(&mut self, at: usize, words: &[&str]) -> String {
        self.nodes[at].host.replies.clear();
        self.turn(at, |turn| assert_eq!(offer(turn, ClientId(0), words), Admission::Taken));
        self.run_until(2_000 * MS, |net| !net.nodes[at].host.replies.is_empty());
        self.nodes[at].host.take_text()
    }
}

impl Node {
    fn start(at: usize, files: Files, placement: &Arc<Placement>, mono: u64) -> Self {
        let id = at as u32 + 1;
        let config = EngineConfig::new(ClusterId(7), NodeId(id));
        let recovery =
            host::recovery(config, Ring::of_equals(placement), u64::from(id) + mono, &files);
        let host = Host::start(recovery, files, now(mono), mono + SYNC);
        Self { host: host.expect("the files are intact"), inbox: Vec::new(), down: false }
    }
}
