//! Three connected nodes. All outputs are carried out at once, and disks never fail.

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use driftless_core::budget::Budget;
use driftless_core::config::{EngineConfig, Limits};
use driftless_core::engine::describe_frames;
use driftless_core::placement::{KeyspaceSet, Placement};
use driftless_core::ring::{Level, Ring};
use driftless_core::{
    Admission, ClientId, ClusterId, NodeId, Now, PartitionId, Role, Turn, WallTime, Work,
};

use crate::host::{self, Host, offer};
pub(crate) use crate::host::{Files, MS};

pub(crate) struct Node {
    host: Host,
    inbox: Vec<(NodeId, Vec<u8>)>,
    /// The bytes on their way here, and when they arrive.
    arriving: VecDeque<(u64, NodeId, Vec<u8>)>,
    /// Long commands, and when they have run.
    work: VecDeque<(u64, Work)>,
    pub(crate) down: bool,
    /// Messages of this kind never reach it.
    pub(crate) misses: Option<&'static str>,
    /// The number of turns.
    pub(crate) turns: u64,
    /// The bytes sent to other nodes.
    pub(crate) sent: Vec<(NodeId, Vec<u8>)>,
    /// The commands of its client that are not accepted yet.
    pub(crate) pipeline: VecDeque<Vec<String>>,
    /// Whether to take a turn at once for the pipeline.
    eager: bool,
    /// The most bytes of replies in one turn.
    pub(crate) max_replied: usize,
    /// The reported number of unsent bytes for each other node.
    pub(crate) unsent: usize,
    /// How many milliseconds its wall clock is ahead.
    pub(crate) wall_ahead: i64,
}

pub(crate) struct Three {
    pub(crate) now: u64,
    pub(crate) nodes: Vec<Node>,
    pub(crate) placement: Arc<Placement>,
    /// The duration of a sync.
    pub(crate) sync_takes: u64,
    /// The time of a message from one node to another.
    pub(crate) latency: u64,
    /// The duration of a long command.
    pub(crate) work_takes: u64,
    /// The budget of the nodes that start from now on.
    pub(crate) budget: Budget,
    limits: Limits,
    /// The first ring.
    ring: Ring,
}

impl Three {
    pub(crate) fn new(partitions: u32) -> Self {
        Self::with(partitions, Limits::default())
    }

    pub(crate) fn with(partitions: u32, limits: Limits) -> Self {
        Self::with_factor(partitions, limits, 3)
    }

    /// Starts a cluster with `factor` replicas of each partition, and at least three nodes.
    pub(crate) fn with_factor(partitions: u32, limits: Limits, factor: usize) -> Self {
        Self::with_eventual(partitions, limits, factor, KeyspaceSet(0))
    }

    /// The same, with eventual keyspaces.
    pub(crate) fn with_eventual(
        partitions: u32,
        limits: Limits,
        factor: usize,
        eventual: KeyspaceSet,
    ) -> Self {
        Self::found(factor.max(3), partitions, limits, factor, eventual)
    }

    /// Starts a cluster of `count` nodes.
    pub(crate) fn with_founders(
        count: usize,
        partitions: u32,
        limits: Limits,
        factor: usize,
    ) -> Self {
        Self::found(count, partitions, limits, factor, KeyspaceSet(0))
    }

    fn found(
        count: usize,
        partitions: u32,
        limits: Limits,
        factor: usize,
        eventual: KeyspaceSet,
    ) -> Self {
        let placement = host::placement(count, partitions, factor).with_whole(KeyspaceSet(!1));
        let placement = Arc::new(placement);
        let ring = Ring::of_equals(&placement).with_eventual(eventual);
        let mut three = Self {
            now: 1,
            nodes: Vec::new(),
            placement,
            sync_takes: 0,
            latency: 0,
            work_takes: 0,
            budget: Budget::default(),
            limits,
            ring,
        };
        three.nodes = (0..count).map(|at| three.recover(at, Files::new(), 0)).collect();
        three.now = MS;
        (0..count).for_each(|at| three.open(at));
        three
    }

    /// Gives a node that has started its client, and the news of gossip.
    fn open(&mut self, at: usize) {
        let levels: Vec<_> = self.ring.nodes().map(|node| (node, Level::SPOKEN)).collect();
        self.turn(at, |turn| {
            turn.levels(&levels);
            turn.client_opened(ClientId(0));
        });
    }

    /// Kills the process of a node. Its files stay.
    pub(crate) fn stop(&mut self, at: usize) {
        self.nodes[at].down = true;
    }

    /// Restarts a node from its files.
    pub(crate) fn start(&mut self, at: usize) {
        let files = std::mem::take(&mut self.nodes[at].files);
        let wall_ahead = self.nodes[at].wall_ahead;
        self.nodes[at] = self.recover(at, files, wall_ahead);
        self.open(at);
    }

    /// Restarts a node from an earlier copy of its files.
    pub(crate) fn start_from(&mut self, at: usize, files: Files) {
        self.nodes[at].files = files;
        self.start(at);
    }

    /// Restarts a node from files that its engine writes into an empty folder.
    pub(crate) fn start_from_memory(&mut self, at: usize) {
        let empty = self.recover(at, Files::new(), 0);
        let old = std::mem::replace(&mut self.nodes[at], empty);
        let mut files = Files::new();
        let written = old.host.engine.rewrite_files(&mut |batch| {
            host::write(&mut files, batch);
            Ok::<_, ()>(())
        });
        written.expect("this disk never fails");
        self.start_from(at, files);
    }

    /// A copy of a node's files.
    pub(crate) fn files(&self, at: usize) -> Files {
        self.nodes[at].files.clone()
    }

    /// Resumes a stopped node with its memory.
    pub(crate) fn go_on(&mut self, at: usize) {
        self.nodes[at].down = false;
    }

    pub(crate) fn turn(&mut self, at: usize, play: impl FnOnce(&mut Turn<'_>)) {
        self.now += 1;
        let node = &mut self.nodes[at];
        let before = node.replies.len();
        node.host.turn(now(self.now, node.wall_ahead), self.now + self.sync_takes, |turn| {
            play(turn);
            while let Some(words) = node.pipeline.front() {
                if offer(turn, ClientId(0), words) == Admission::Busy {
                    break;
                }
                node.pipeline.pop_front();
            }
        });
        node.turns += 1;
        let worked_at = self.now + self.work_takes;
        node.work.extend(node.host.out.work.drain(..).map(|work| (worked_at, work)));
        let replies = &node.host.replies;
        node.eager = replies.len() > before && !node.pipeline.is_empty();
        let replied = replies[before..].iter().map(|(_, bytes)| bytes.len()).sum();
        node.max_replied = node.max_replied.max(replied);
        for (to, bytes) in node.take_sends() {
            self.nodes[at].sent.push((to, bytes.clone()));
            let to = &mut self.nodes[to.0 as usize - 1];
            if !to.down {
                to.arriving.push_back((self.now + self.latency, NodeId(at as u32 + 1), bytes));
            }
        }
    }

    /// Runs for `span`.
    pub(crate) fn run(&mut self, span: u64) {
        self.run_while(span, |_| true);
    }

    /// Runs for `span`, or until `on` is false after a round of turns.
    pub(crate) fn run_while(&mut self, span: u64, on: impl Fn(&Self) -> bool) {
        let until = self.now + span;
        while self.now < until && on(self) {
            let mut idle = true;
            for at in 0..self.nodes.len() {
                let node = &mut self.nodes[at];
                let mut inbox = std::mem::take(&mut node.inbox);
                let arrived = node.arriving.partition_point(|(when, ..)| *when <= self.now);
                inbox.extend(node.arriving.drain(..arrived).map(|(_, from, bytes)| (from, bytes)));
                if let Some(kind) = node.misses {
                    let is = |frame: &String| frame.starts_with(kind);
                    inbox.retain(|(_, bytes)| !describe_frames(bytes).iter().any(is));
                }
                let synced = node.take_synced(self.now);
                let worked = node.work.partition_point(|(when, _)| *when <= self.now);
                let work: Vec<_> = node.work.drain(..worked).collect();
                let due = node.wake <= self.now || node.eager || worked > 0;
                if node.down || (inbox.is_empty() && synced.is_empty() && !due) {
                    continue;
                }
                idle = false;
                let unsent = node.unsent;
                self.turn(at, |turn| {
                    for token in synced {
                        turn.disk_synced(token);
                    }
                    for (_, work) in work {
                        turn.work_done(work.run());
                    }
                    for (from, bytes) in &inbox {
                        turn.peer_unsent(*from, unsent);
                        assert_eq!(turn.receive(*from, bytes), bytes.len());
                    }
                });
            }
            if idle {
                let up = self.nodes.iter().filter(|node| !node.down);
                let next = up.map(Node::next).min().unwrap_or(until);
                self.now = next.max(self.now + 1).min(until);
            }
        }
    }

    /// Delivers delayed bytes to a node.
    pub(crate) fn deliver(&mut self, from: NodeId, at: usize, bytes: Vec<u8>) {
        self.nodes[at].inbox.push((from, bytes));
    }

    /// Resets the connection of a node to another one.
    pub(crate) fn reset(&mut self, at: usize, other: NodeId) {
        self.turn(at, |turn| turn.peer_reset(other));
    }

    /// Sends a command of a node's client. It waits while the node is Busy.
    pub(crate) fn command(&mut self, at: usize, words: &[&str]) {
        let words = words.iter().map(|word| String::from(*word)).collect();
        self.nodes[at].pipeline.push_back(words);
        self.turn(at, |_| ());
    }

    /// Sends a command of another client than the usual one.
    pub(crate) fn request(&mut self, at: usize, client: ClientId, words: &[&str]) {
        self.turn(at, |turn| assert_eq!(offer(turn, client, words), Admission::Taken));
    }

    /// The replies to one client of a node.
    pub(crate) fn replies_to(&mut self, at: usize, client: ClientId) -> String {
        let replies = &mut self.nodes[at].replies;
        let own = replies.extract_if(.., |(to, _)| *to == client.0).flat_map(|(_, bytes)| bytes);
        String::from_utf8(own.collect()).expect("these answers are text")
    }

    pub(crate) fn reply_bytes(&mut self, at: usize) -> Vec<u8> {
        self.nodes[at].take_replies()
    }

    pub(crate) fn replies(&mut self, at: usize) -> String {
        self.nodes[at].take_text()
    }

    pub(crate) fn ask(&mut self, at: usize, words: &[&str]) -> String {
        self.command(at, words);
        self.run(2_000 * MS);
        self.replies(at)
    }

    /// Overwrites keys until their log is so long that a follower gets a snapshot instead.
    pub(crate) fn outgrow_log(&mut self, at: usize, keys: usize, value_bytes: usize) {
        let writes = 6 * keys;
        for number in 0..writes {
            self.command(at, &["SET", &format!("key{}", number % keys), &"x".repeat(value_bytes)]);
            self.run(20 * MS);
        }
        self.run(2_000 * MS);
        assert_eq!(self.replies(at), "+OK\r\n".repeat(writes));
    }

    /// Starts a node from some files.
    fn recover(&self, at: usize, files: Files, wall_ahead: i64) -> Node {
        let id = NodeId(at as u32 + 1);
        let mut config = EngineConfig::new(ClusterId(7), id);
        config.limits = self.limits.clone();
        config.budget = self.budget;
        let recovery = host::recovery(config, self.ring.clone(), id.0.into(), &files);
        let host = Host::start(recovery, files, now(self.now, wall_ahead), self.now);
        let mut host = host.expect("the files are intact");
        // Tests look at the events of turns.
        host.events.clear();
        Node {
            host,
            inbox: Vec::new(),
            arriving: VecDeque::new(),
            work: VecDeque::new(),
            down: false,
            misses: None,
            turns: 0,
            sent: Vec::new(),
            pipeline: VecDeque::new(),
            eager: false,
            max_replied: 0,
            unsent: 0,
            wall_ahead,
        }
    }
}

impl Node {
    /// Whether it leads the first partition with keys.
    pub(crate) fn leads(&self) -> bool {
        self.engine.view(PartitionId(1)).is_some_and(|view| view.role == Role::Leader)
    }

    /// The time of its next turn.
    fn next(&self) -> u64 {
        let worked = self.work.front().map(|(when, _)| *when);
        let arrived = self.arriving.front().map(|(when, ..)| *when);
        worked.into_iter().chain(arrived).fold(self.host.next_turn(), u64::min)
    }
}

impl Deref for Node {
    type Target = Host;

    fn deref(&self) -> &Host {
        &self.host
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Host {
        &mut self.host
    }
}

fn now(mono: u64, wall_ahead: i64) -> Now {
    let now = host::now(mono);
    Now { wall: WallTime(now.wall.0.strict_add_signed(wall_ahead)), ..now }
}
