//! The scale experiment: a large cluster idles, changes its ring, and loses one of three zones.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use driftless_core::NodeId;
use driftless_core::placement::Placement;

use super::fleet::{Fleet, Node, ZONES};
use crate::hardware::queue::{MS, SECOND, Time};

/// How often [`measure`] reports progress.
pub const STEPS: u64 = 4;

/// Messages that an idle node may get in a second: from each neighbour, and besides. A neighbour
/// sends up to 7 heartbeats, and one report of its headroom.
const FROM_NEIGHBOUR: f64 = 8.0;
const BESIDES: f64 = 5.0;
const RING_WITHIN: Time = 5 * SECOND;
const SERVED_WITHIN: Time = 3 * SECOND;
/// The most processor time of a turn while the ring changes, with up to this many nodes.
const TURN_WITHIN: Duration = Duration::from_millis(2);
const TURN_NODES: usize = 1_000;
/// How long messages are counted.
const IDLE_SECONDS: u64 = 10;
/// The limit of every wait.
const TIMEOUT: Time = 120 * SECOND;

/// The measurements of one cluster.
#[derive(Debug)]
pub struct Figures {
    /// By node: its neighbours, and the messages that it gets in a second.
    idle: Vec<(f64, f64)>,
    ring_known: Time,
    longest_turn: Duration,
    served: Time,
}

/// Runs the experiment. `Err` says what has never happened.
pub fn measure(nodes: u32, partitions: u32, progress: &dyn Fn()) -> Result<Figures, &'static str> {
    let (mut fleet, placement) = Fleet::new(nodes, partitions, |_| ());
    let founded = |node: &Node| node.engine.ring().is_settled();
    let knows_all = |node: &Node| node.gossip.members().size_hint().0 == nodes as usize;
    fleet
        .run(TIMEOUT, |all| all.iter().all(founded) && all.iter().all(knows_all))
        .ok_or("the cluster is not founded")?;
    // Leaderships go to the preferred nodes, and the contacts of the founding end.
    fleet.run(15 * SECOND, |_| false);
    progress();

    let idle = count_idle_messages(&mut fleet);
    progress();

    let (ring_known, longest_turn) = change_ring(&mut fleet).ok_or("the ring does not spread")?;
    progress();

    let served = kill_zone(&mut fleet, &placement).ok_or("a partition is not served again")?;
    progress();
    Ok(Figures { idle, ring_known, longest_turn, served })
}

fn count_idle_messages(fleet: &mut Fleet) -> Vec<(f64, f64)> {
    let mut neighbours = vec![BTreeSet::new(); fleet.nodes.len()];
    for (_, row) in fleet.nodes[0].engine.ring().rows() {
        for node in row.nodes() {
            neighbours[node.0 as usize - 1].extend(row.nodes().filter(|other| *other != node));
        }
    }
    let before: Vec<u64> = fleet.nodes.iter().map(Node::messages).collect();
    fleet.run(IDLE_SECONDS * SECOND, |_| false);
    let rate = |at: usize| (fleet.nodes[at].messages() - before[at]) as f64 / IDLE_SECONDS as f64;
    neighbours.iter().enumerate().map(|(at, nodes)| (nodes.len() as f64, rate(at))).collect()
}

/// Changes a setting of the ring three times. Returns the longest time until all nodes follow, and
/// the longest turn of any node. Each node counts the best of its three tries, because the machine
/// may disturb the others.
fn change_ring(fleet: &mut Fleet) -> Option<(Time, Duration)> {
    let mut known = 0;
    let mut longest = vec![Duration::MAX; fleet.nodes.len()];
    for seconds in 301..=303 {
        fleet.nodes.iter_mut().for_each(|node| node.longest_turn = Some(Duration::ZERO));
        fleet.command(NodeId(fleet.nodes.len() as u32), format!("RING SET grace-s {seconds}"));
        let knows = |node: &Node| node.engine.ring().settings().grace_s == seconds;
        known = fleet.run(TIMEOUT, |all| all.iter().all(knows))?.max(known);
        fleet.run(SECOND, |_| false);
        for (longest, node) in longest.iter_mut().zip(&mut fleet.nodes) {
            *longest = node.longest_turn.take()?.min(*longest);
        }
    }
    Some((known, longest.into_iter().max()?))
}

/// Kills a zone. At that moment, the clients of the other nodes write one key of each partition.
/// Returns when all have their OK.
fn kill_zone(fleet: &mut Fleet, placement: &Placement) -> Option<Time> {
    for node in &mut fleet.nodes {
        node.up = node.id.0 % ZONES != 1;
        node.replies.clear();
    }
    let mut keys = BTreeMap::new();
    let mut key = 0_u32;
    while keys.len() < placement.partitions() as usize {
        key += 1;
        keys.insert(placement.partitioning().partition_of(key.to_string().as_bytes()), key);
    }
    let left: Vec<NodeId> = fleet.nodes.iter().filter(|it| it.up).map(|it| it.id).collect();
    for (key, node) in keys.values().zip(left.iter().cycle()) {
        fleet.command(*node, format!("SET {key} 1"));
    }
    let oks = |node: &Node| node.replies.chunks(5).filter(|it| *it == b"+OK\r\n").count();
    fleet.run(TIMEOUT, |all| all.iter().map(oks).sum::<usize>() == keys.len())
}

impl Figures {
    /// `Err` is the first goal that the cluster has missed.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.max_besides() > BESIDES {
            Err("an idle node gets too many messages")
        } else if self.ring_known > RING_WITHIN {
            Err("the ring spreads too slowly")
        } else if self.served > SERVED_WITHIN {
            Err("partitions are served too late")
        } else {
            Ok(())
        }
    }

    /// The same for the goal that depends on the machine.
    pub fn check_turns(&self) -> Result<(), &'static str> {
        let is_slow = self.longest_turn > TURN_WITHIN && self.idle.len() <= TURN_NODES;
        if is_slow { Err("a turn takes too long") } else { Ok(()) }
    }

    fn max_besides(&self) -> f64 {
        let besides = self.idle.iter().map(|(neighbours, rate)| rate - FROM_NEIGHBOUR * neighbours);
        besides.fold(f64::MIN, f64::max)
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = self.idle.len();
        writeln!(out, "{nodes} nodes in {ZONES} zones")?;
        let (neighbours, rates): (Vec<f64>, Vec<f64>) = self.idle.iter().copied().unzip();
        for (name, all) in [("neighbours", neighbours), ("idle messages a second", rates)] {
            let mean = all.iter().sum::<f64>() / nodes as f64;
            let max = all.into_iter().fold(0.0, f64::max);
            writeln!(out, "  {name}: {mean:.1} for the mean node, at most {max:.1}")?;
        }
        let max = self.max_besides();
        writeln!(
            out,
            "  beyond {FROM_NEIGHBOUR} for each neighbour: at most {max:.1}; limit {BESIDES}"
        )?;
        for (what, took, limit) in [
            ("all nodes follow a new ring", self.ring_known, RING_WITHIN),
            ("a zone dies, and all partitions take writes", self.served, SERVED_WITHIN),
        ] {
            writeln!(out, "  {what} after {} ms; limit {}", took / MS, limit / MS)?;
        }
        let turn = self.longest_turn;
        writeln!(
            out,
            "  the ring changes: the longest turn takes {turn:.2?}; limit {TURN_WITHIN:?} up to \
             {TURN_NODES} nodes"
        )
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn sixty_nodes_meet_the_goals() {
        assert_eq!(super::measure(60, 64, &|| ()).and_then(|figures| figures.check()), Ok(()));
    }
}
