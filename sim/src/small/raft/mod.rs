//! The world of Raft: two to five replicas, without keys or heartbeats. The adversary also decides
//! which nodes hear each other, so the failure detector may be wrong in any way.

mod actions;
mod promises;

use driftless_core::config::EngineConfig;
use driftless_core::raft_harness::{Node, Sent, describe};
use driftless_core::rng::Rng;
use driftless_core::{ClusterId, Epoch, Instant, NodeId, Span};

use super::adversary::{Action, Verdict, World, demand, one_of};
use super::network::{Message, Network};
use super::trace::{note, quietly};
use crate::hardware::queue::{MS, SECOND};
use crate::run::Finding;
use promises::Promises;

/// The clocks may drift apart by this many percent. A real bound would rarely show a mistake.
const DRIFT: u64 = 10;
/// How long a cluster without faults may take for an election, a move and a commit.
const RECOVERY: u64 = 30 * SECOND;
/// Nodes that need more turns while time stands still never come to rest.
const MAX_TURNS: usize = 10_000;

pub(super) struct RaftWorld {
    nodes: Vec<Node>,
    /// The speed of each clock, in percent.
    rates: Vec<u64>,
    /// The true time, in nanoseconds.
    now: u64,
    network: Network,
    promises: Promises,
    /// The voters that the ring has wanted in each epoch.
    targets: Vec<Vec<NodeId>>,
    has_lost_disk: bool,
    proposals: u64,
}

impl World for RaftWorld {
    const STEPS: usize = 1_000;
    const ACTIONS: &'static [Action<Self>] = actions::ALL;

    fn new(rng: &mut Rng) -> Result<Self, Finding> {
        let count = one_of(rng, &[2, 3, 3, 3, 3, 4, 5]);
        let voters: Vec<NodeId> = (0..count).map(id).collect();
        let append_bytes = one_of(rng, &[1, 40, 1 << 20]);
        let in_flight_bytes = one_of(rng, &[60, 1 << 20]);
        let node = |id: &NodeId| {
            let mut config = EngineConfig::new(ClusterId(1), *id);
            config.limits.append_bytes = append_bytes;
            config.limits.in_flight_bytes = in_flight_bytes;
            config.timing.drift_ppm = DRIFT * 10_000;
            config.timing.lease = Span::millis(one_of(rng, &[0, 50, 400, 400]));
            Node::new(config, &voters, rng.bits() >> 1)
        };
        let mut world = Self {
            nodes: voters.iter().map(node).collect(),
            rates: (0..count).map(|_| one_of(rng, &[100, 100 + DRIFT])).collect(),
            now: 0,
            network: Network::new(count, describe),
            promises: Promises::default(),
            targets: vec![voters],
            has_lost_disk: false,
            proposals: 0,
        };
        note!("{count} nodes, whose clocks run at {:?} percent", world.rates);
        quietly(|| (0..count).try_for_each(|node| world.restart(node)))?;
        if rng.chance(3, 4) {
            world.heal()?;
            let leader = world.nodes.iter().position(Node::leads).expect("they have settled");
            note!("n{} is elected, and commits an entry", leader + 1);
        }
        Ok(world)
    }

    fn network(&mut self) -> &mut Network {
        &mut self.network
    }

    fn receive(&mut self, message: &Message) -> Verdict {
        self.turn(message.to, |it| it.receive(id(message.from), &message.bytes))
    }

    fn heal(&mut self) -> Verdict {
        for node in 0..self.nodes.len() {
            self.restart(node)?;
        }
        let before = self.promises.commit();
        let end = self.now + RECOVERY;
        while !self.has_settled() || self.promises.commit() == before {
            demand(self.now < end, "Progress", || {
                let states: Vec<_> = self.nodes.iter().map(Node::describe).collect();
                format!("the nodes do not settle:\n{}", states.join("\n"))
            })?;
            quietly(|| self.run_without_faults(self.promises.commit() == before))?;
        }
        Ok(())
    }
}

impl RaftWorld {
    /// Lets a running node do something, and checks all promises.
    fn turn(&mut self, at: usize, act: impl FnOnce(&mut Node) -> Sent) -> Verdict {
        let node = &mut self.nodes[at];
        if !node.is_up() {
            return Ok(());
        }
        let sent = act(node);
        self.finish_turn(at, sent)
    }

    fn finish_turn(&mut self, at: usize, sent: Sent) -> Verdict {
        let node = &self.nodes[at];
        note!("    n{}: {}", at + 1, node.describe());
        for (to, bytes) in sent {
            demand(node.is_durable(to, &bytes), "SentIsDurable", || {
                format!("n{} sends `{}` before its disk has that", at + 1, describe(&bytes))
            })?;
            let to = to.0 as usize - 1;
            self.network.send(Message { from: at, to, sent_at: self.now, bytes });
        }
        let before = self.promises.commit();
        self.promises.check(at, node)?;
        if self.promises.commit() > before && !self.has_lost_disk && self.targets.len() == 1 {
            self.promises.check_durable(&self.nodes)?;
        }
        let mut nodes = self.nodes.iter().enumerate();
        nodes.try_for_each(|(at, node)| self.promises.check_reads(at, node))
    }

    fn restart(&mut self, at: usize) -> Verdict {
        if self.nodes[at].is_up() {
            return Ok(());
        }
        note!("n{} starts", at + 1);
        self.network.forget(at);
        let heard: Vec<NodeId> = (0..self.nodes.len()).filter(|it| *it != at).map(id).collect();
        let sent = self.nodes[at].start(&heard);
        self.finish_turn(at, sent)
    }

    fn pass_time(&mut self, span: u64) {
        self.now += span;
        for (node, rate) in self.nodes.iter_mut().zip(&self.rates) {
            node.advance_to(Instant(self.now * rate / 100));
        }
    }

    /// The true time until the next timeout of a node.
    fn time_to_deadline(&self, at: usize) -> Option<u64> {
        let deadline = self.nodes[at].deadline().filter(|_| self.nodes[at].is_up())?;
        Some((deadline.0 * 100).div_ceil(self.rates[at]).saturating_sub(self.now))
    }

    /// Returns false if there is nothing to do.
    fn deliver_or_sync(&mut self) -> Result<bool, Finding> {
        let is_dirty = |node: &Node| node.is_up() && node.is_dirty();
        if let Some(message) = self.network.next() {
            self.network.tell(&message, "arrives");
            self.receive(&message)?;
        } else if let Some(at) = self.nodes.iter().position(is_dirty) {
            note!("n{} syncs", at + 1);
            self.nodes[at].begin_sync();
            self.turn(at, Node::end_sync)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Delivers and syncs until nothing is left to do.
    fn settle(&mut self) -> Verdict {
        for _ in 0..MAX_TURNS {
            if !self.deliver_or_sync()? {
                return Ok(());
            }
        }
        demand(false, "Progress", || "the nodes never come to rest".into())
    }

    /// Tells each node what heartbeats would: whom it hears, and who does not lead or follow it.
    fn exchange_heartbeats(&mut self) -> Verdict {
        for (at, other) in pairs(self.nodes.len()) {
            let node = &self.nodes[at];
            let peer = &self.nodes[other];
            let is_heard = peer.is_up() && !self.network.is_cut(other, at);
            let leads = peer.leads() && peer.term() == node.term();
            if node.hears(id(other)) != is_heard {
                self.turn(at, |it| it.hear(id(other), is_heard))?;
            } else if node.leader() == Some(id(other)) && !leads {
                self.turn(at, Node::lose_leader)?;
            } else if is_heard && node.leads() && peer.leader() != Some(id(at)) {
                self.turn(at, |it| it.reset_link(id(other)))?;
            }
        }
        Ok(())
    }

    /// Runs until the next timeout or heartbeat. A leader works towards the newest target.
    fn run_without_faults(&mut self, proposes: bool) -> Verdict {
        self.exchange_heartbeats()?;
        for at in 0..self.nodes.len() {
            if self.nodes[at].leads() {
                self.turn(at, Node::repeat_snapshot)?;
                self.step_towards(at, self.targets.len() - 1)?;
            }
            if proposes && self.nodes[at].takes_writes() {
                self.propose(at)?;
            }
        }
        self.settle()?;
        let deadlines = (0..self.nodes.len()).filter_map(|at| self.time_to_deadline(at));
        self.pass_time(deadlines.min().unwrap_or(u64::MAX).clamp(MS, 150 * MS));
        for at in 0..self.nodes.len() {
            if self.time_to_deadline(at) == Some(0) {
                self.turn(at, Node::tick)?;
            }
        }
        self.settle()
    }

    /// Whether the newest target has a leader, and all committed entries on intact disks.
    fn has_settled(&self) -> bool {
        let target = self.targets.last().expect("the founders are the first");
        let nodes = || target.iter().map(|node| &self.nodes[node.0 as usize - 1]);
        let has_target =
            |it: &[NodeId]| it.len() == target.len() && it.iter().all(|it| target.contains(it));
        nodes().any(|node| node.leads() && node.voters().is_some_and(has_target))
            && nodes().all(|it| it.commit() == self.promises.commit() && !it.has_damaged_disk())
    }

    fn propose(&mut self, at: usize) -> Verdict {
        self.proposals += 1;
        let entry = format!("w{}", self.proposals);
        note!("n{} proposes {entry}", at + 1);
        self.turn(at, |it| it.propose(entry.as_bytes()))
    }

    fn step_towards(&mut self, at: usize, epoch: usize) -> Verdict {
        let target = self.targets[epoch].clone();
        self.turn(at, |it| it.step_towards(&target, Epoch(epoch as u64)))
    }
}

fn id(place: usize) -> NodeId {
    NodeId(place as u32 + 1)
}

/// Each node with each other one.
fn pairs(count: usize) -> impl Iterator<Item = (usize, usize)> {
    let others = move |at| (0..count).filter(move |other| *other != at).map(move |it| (at, it));
    (0..count).flat_map(others)
}
