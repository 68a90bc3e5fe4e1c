//! Stories of unfair disks: late volumes, old copies, wipes, rot, power cuts and splits, at several
//! nodes at once and in any order. Each seed gives a scenario.
//!
//! All checkers judge a story, until an old copy runs beside a node that may not know better. From
//! there on it has `allow-forks`. The cluster must serve again if most disks were never touched,
//! and after `--accept-loss` if any disk has a readable copy.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use driftless_core::rng::{Rng, Seed};

use crate::hardware::disk::Damage;
use crate::machines::rngs::Indices as _;
use crate::run::Finding;
use crate::scenario;

/// Within this many milliseconds, two nodes have heard each other and stored their boots.
const CERTAIN_MS: u64 = 1_200;
/// The keys that `HistoryKept` follows.
const KEYS: u64 = 64;

/// Plays the story of a seed. Returns its violation or unmet expectation.
pub fn play(seed: u64) -> Option<Finding> {
    scenario::finding(&story(seed)).expect("a story has only valid lines")
}

/// The scenario of a seed.
pub fn story(seed: u64) -> String {
    let mut story = Story::begin(seed);
    for _ in 0..story.rng.between(3, 12) {
        story.step();
    }
    story.end()
}

/// A run of a process.
type Run = u32;

/// The runs of another node that a disk has certainly heard of.
#[derive(Clone, Copy, Debug, Default)]
struct Heard {
    last: Option<Run>,
    /// The last one on its first disk, which cannot pass for a substitute.
    trusted: Option<Run>,
}

/// The runs of a node on other disks.
#[derive(Clone, Copy, Debug)]
struct Missed {
    /// They came after this one.
    after: Run,
    /// One of them may have been trusted. A copy of a running node misses the end of such a run.
    has_trusted: bool,
}

impl Disk {
    fn miss(&mut self, after: Run, is_trusted: bool) {
        self.missed.get_or_insert(Missed { after, has_trusted: false }).has_trusted |= is_trusted;
    }
}

/// What the author of a story knows of one disk.
#[derive(Clone, Debug, Default)]
struct Disk {
    runs: BTreeSet<Run>,
    /// By node.
    heard: [Heard; 5],
    /// What it has missed, while it may not know.
    missed: Option<Missed>,
    /// Whether it has been there since the founding, without rot.
    is_readable: bool,
}

#[derive(Debug, Default)]
struct Node {
    disk: Disk,
    copy: Option<Disk>,
    run: Option<Run>,
    /// Its side of a split.
    side: bool,
    was_touched: bool,
}

struct Story {
    text: String,
    rng: Rng,
    nodes: Vec<Node>,
    runs: Run,
    writes: u64,
    allows_forks: bool,
}

macro_rules! line {
    ($story:expr, $($words:tt)*) => { _ = writeln!($story.text, $($words)*) };
}

impl Story {
    fn begin(seed: u64) -> Self {
        let mut rng = Rng::new(Seed::from_number(seed), 0);
        let nodes = if rng.chance(1, 4) { 5 } else { 3 };
        let factor = if rng.chance(1, 2) { nodes } else { 3 };
        let partitions = rng.between(1, 2);
        let engines = rng.between(1, partitions);
        let mut story = Self {
            text: String::new(),
            rng,
            nodes: Vec::new(),
            runs: 0,
            writes: 0,
            allows_forks: false,
        };
        line!(story, "cluster nodes={nodes} factor={factor} seed={seed}");
        line!(story, "set partitions={partitions} engines={engines} snapshot_sync=1ms");
        if story.rng.chance(1, 2) {
            line!(story, "set wal_bytes=4096 segment_bytes=2048 log_bytes=2048");
        }
        line!(story, "watch-disks");
        for run in 0..nodes as Run {
            let disk = Disk { runs: [run].into(), is_readable: true, ..Disk::default() };
            story.nodes.push(Node { disk, run: Some(run), ..Node::default() });
        }
        story.runs = nodes as Run;
        story.pass(2_000);
        story.write();
        story
    }

    fn step(&mut self) {
        match self.rng.up_to(19) {
            0..=10 => self.change_disks(),
            11..=13 => self.some_nodes().into_iter().for_each(|node| self.start(node)),
            14 => self.some_nodes().into_iter().for_each(|node| self.copy(node)),
            15 | 16 => self.split(),
            17 | 18 => self.heal(),
            _ => self.accept_loss(),
        }
        let pause = if self.rng.chance(1, 5) { 0 } else { CERTAIN_MS };
        let pause = pause + self.rng.up_to(pause.max(300));
        self.pass(pause);
        for _ in 0..self.rng.up_to(3) {
            self.write();
        }
    }

    /// Stops some nodes, does anything to their disks, and starts most of them again.
    fn change_disks(&mut self) {
        let nodes = self.some_nodes();
        for &node in &nodes {
            self.stop(node);
        }
        // The same accident often happens to several nodes.
        let common = self.rng.up_to(11);
        for &node in &nodes {
            let own = self.rng.up_to(11);
            match if self.rng.chance(2, 3) { common } else { own } {
                0..=2 => self.copy(node),
                3..=5 => self.swap(node),
                6 => self.put_back(node),
                7 => self.wipe(node),
                8 => self.rot(node),
                _ => {}
            }
        }
        for node in nodes {
            if self.rng.chance(3, 4) {
                self.start(node);
            }
        }
    }

    fn some_nodes(&mut self) -> Vec<usize> {
        let share = self.rng.between(1, 3);
        (0..self.nodes.len()).filter(|_| self.rng.chance(share, 3)).collect()
    }

    fn stop(&mut self, node: usize) {
        if self.nodes[node].run.take().is_some() {
            let how = if self.rng.chance(2, 3) { "power-cut" } else { "crash" };
            line!(self, "{how} n{}", node + 1);
        }
    }

    fn start(&mut self, node: usize) {
        self.start_with("restart", node);
    }

    fn start_with(&mut self, verb: &str, node: usize) {
        if self.nodes[node].run.is_some() {
            return;
        }
        let Node { disk, copy, run, .. } = &mut self.nodes[node];
        if let Some(copy) = copy {
            copy.miss(self.runs, !disk.runs.is_empty());
        }
        self.runs += 1;
        *run = Some(self.runs);
        disk.runs.insert(self.runs);
        self.look_for_forks();
        line!(self, "{verb} n{}", node + 1);
    }

    fn copy(&mut self, node: usize) {
        line!(self, "disk n{} copy", node + 1);
        let Node { disk, copy, run, .. } = &mut self.nodes[node];
        let copy = copy.insert(disk.clone());
        if run.is_some() {
            copy.miss(self.runs, true);
        }
    }

    /// A volume is mounted or unmounted. At first, an empty directory lies beneath it.
    fn swap(&mut self, node: usize) {
        let Some(copy) = self.nodes[node].copy.clone() else {
            self.copy(node);
            return self.wipe(node);
        };
        let before = self.nodes[node].disk.clone();
        if self.replace_disk(node, copy, "swapped") {
            self.nodes[node].copy = Some(before);
        }
    }

    fn put_back(&mut self, node: usize) {
        if let Some(copy) = self.nodes[node].copy.clone() {
            self.replace_disk(node, copy, "put-back");
        }
    }

    fn wipe(&mut self, node: usize) {
        self.replace_disk(node, Disk::default(), "wiped");
    }

    /// Returns whether it has. Three empty founders would found another cluster. A real node leaves
    /// that to the machines of its start, which have a world of their own.
    fn replace_disk(&mut self, node: usize, disk: Disk, how: &str) -> bool {
        let others = self.nodes.iter().enumerate().filter(|(other, _)| *other != node);
        let unreadable = others.filter(|(_, other)| !other.disk.is_readable).count();
        if !disk.is_readable && unreadable >= 2 {
            return false;
        }
        line!(self, "disk n{} {how}", node + 1);
        self.nodes[node].disk = disk;
        self.nodes[node].was_touched = true;
        true
    }

    fn rot(&mut self, node: usize) {
        let heard = Default::default();
        let disk = Disk { heard, is_readable: false, ..self.nodes[node].disk.clone() };
        let how = Damage::ALL[self.rng.index(Damage::ALL.len())];
        self.replace_disk(node, disk, how.name());
    }

    fn split(&mut self) {
        self.heal();
        let apart = self.some_nodes();
        if (1..self.nodes.len()).contains(&apart.len()) {
            let names: Vec<_> = apart.iter().map(|node| format!("n{}", node + 1)).collect();
            line!(self, "partition {} | rest", names.join(" "));
            for node in apart {
                self.nodes[node].side = true;
            }
        }
    }

    fn heal(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.side = false);
        self.look_for_forks();
        line!(self, "heal");
    }

    /// An operator restarts all nodes with `--accept-loss`. Given-up disks may turn up afterwards.
    fn accept_loss(&mut self) {
        self.allow_forks();
        self.restart_all_accepting_loss();
    }

    fn restart_all_accepting_loss(&mut self) {
        (0..self.nodes.len()).for_each(|node| self.stop(node));
        (0..self.nodes.len()).for_each(|node| self.start_with("accept-loss", node));
    }

    fn write(&mut self) {
        if self.writes == KEYS {
            return;
        }
        let node = self.rng.index(self.nodes.len()) + 1;
        let bytes = [8, 900][self.rng.index(2)];
        let read = self.rng.up_to(self.writes);
        let write = self.writes;
        line!(self, "send r{write} at n{node}: GET h{read}");
        line!(self, "send w{write} at n{node}: SET h{write} x*{bytes}");
        self.writes += 1;
        let pause = if self.rng.chance(1, 3) { CERTAIN_MS } else { self.rng.up_to(50) };
        self.pass(pause);
    }

    /// Each running node, with each other one that it can reach.
    fn contacts(&self) -> Vec<(usize, usize)> {
        let running = || (0..self.nodes.len()).filter(|node| self.nodes[*node].run.is_some());
        let pairs = running().flat_map(|node| running().map(move |peer| (node, peer)));
        pairs.filter(|&(a, b)| a != b && self.nodes[a].side == self.nodes[b].side).collect()
    }

    /// Whether a node's disk has missed nothing, or a peer certainly knows enough to tell it. A
    /// substitute does not show that a trusted run came before it.
    fn knows_better(&self, node: usize, peer: usize) -> bool {
        let disk = &self.nodes[node].disk;
        let Some(Missed { after, has_trusted }) = disk.missed else { return true };
        let Heard { last, trusted } = self.nodes[peer].disk.heard[node];
        let heard = if has_trusted { trusted } else { last };
        heard.is_some_and(|run| run > after && !disk.runs.contains(&run))
    }

    fn look_for_forks(&mut self) {
        if self.contacts().into_iter().any(|(node, peer)| !self.knows_better(node, peer)) {
            self.allow_forks();
        }
    }

    fn allow_forks(&mut self) {
        if !std::mem::replace(&mut self.allows_forks, true) {
            line!(self, "allow-forks");
        }
    }

    fn pass(&mut self, milliseconds: u64) {
        line!(self, "run {milliseconds}ms");
        if milliseconds < CERTAIN_MS {
            return;
        }
        for (node, peer) in self.contacts() {
            if self.knows_better(node, peer) {
                self.nodes[node].disk.missed = None;
            }
            let Node { run, was_touched, .. } = self.nodes[node];
            let heard = &mut self.nodes[peer].disk.heard[node];
            heard.last = run;
            if !was_touched {
                heard.trusted = run;
            }
        }
    }

    fn end(mut self) -> String {
        self.heal();
        (0..self.nodes.len()).for_each(|node| self.start(node));
        self.pass(4_000);
        line!(self, "judge-histories");
        // Any two nodes may be most of some partition's replicas.
        if !self.allows_forks && self.nodes.iter().filter(|node| node.was_touched).count() < 2 {
            line!(self, "expect converged within 20s");
        }
        self.restart_all_accepting_loss();
        line!(self, "expect converged within 30s");
        self.text
    }
}
