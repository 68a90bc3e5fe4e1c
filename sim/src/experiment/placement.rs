//! The placement experiment: a cluster of equal nodes grows one node at a time.
//!
//! Fair shares and lower bounds are computed here, without the code that they check.

use std::fmt;

use driftless_core::ids::NodeId;
use driftless_core::placement::{self, Placement, SLOTS, Site};

use crate::swarm::usage;

/// The numbers of zones to try. Nodes join the zones in turn.
pub const ZONES: [u32; 3] = [1, 3, 5];

const FACTOR: u32 = 3;
/// With more zones than replicas, zones may forbid direct moves. The bound ignores that.
const MAX_ABOVE_BOUND_PERCENT: u32 = 5;
/// The longest processor time for one change.
const MAX_MS: f64 = 150.0;
/// The numbers of nodes that get a row in the report.
const SHOWN: [u32; 10] = [4, 5, 6, 10, 20, 50, 100, 200, 500, 1000];

/// The measurements of one growth. It prints as a table.
#[derive(Debug)]
pub struct Growth {
    zones: u32,
    changes: Vec<Change>,
}

/// The measurements for one new node.
#[derive(Debug, Default)]
struct Change {
    nodes: u32,
    moved: u32,
    bound: u32,
    /// The largest ratio of a load to its fair share.
    load: f64,
    /// Processor time, in steps of 10 ms.
    took_ms: f64,
    broken: bool,
    unfair: bool,
}

/// Grows a cluster from 3 to `nodes` nodes, and calls `progress` with each size. `zones` is one of
/// [`ZONES`].
pub fn grow(zones: u32, nodes: u32, progress: &dyn Fn(u32)) -> Growth {
    assert!(ZONES.contains(&zones), "the fair shares are known only for these zones");
    let site = |id| Site { node: NodeId(id), weight: 100, zone: id % zones };
    let mut sites: Vec<Site> = (1..=FACTOR).map(site).collect();
    let first = Placement::first(&sites, u32::from(SLOTS), FACTOR as usize);
    let mut table: Vec<_> = first.each_partition().map(|id| first.replicas(id).to_vec()).collect();
    let mut changes = Vec::new();
    for id in FACTOR + 1..=nodes {
        sites.push(site(id));
        let before = usage().0;
        let next = placement::next(&table, &sites, FACTOR as usize, None);
        let took_ms = (usage().0 - before) * 1000.0;
        changes.push(Change { took_ms, ..measure(&table, &next, zones, id) });
        table = next;
        progress(id);
    }
    Growth { zones, changes }
}

impl Growth {
    /// The first goal that the growth has missed.
    pub fn failure(&self) -> Option<String> {
        for change in &self.changes {
            let what = if change.broken {
                "a partition is not spread over nodes and zones"
            } else if change.unfair {
                "a load is a whole replica away from its share"
            } else if self.zones <= FACTOR && change.moved != change.bound {
                "the moves differ from the bound"
            } else {
                continue;
            };
            return Some(format!("with {} nodes, {what}", change.nodes));
        }
        let Change { moved, bound, .. } = self.total();
        (moved.abs_diff(bound) > bound * MAX_ABOVE_BOUND_PERCENT / 100)
            .then(|| format!("{moved} replicas moved, but the bound is {bound}"))
    }

    /// The goal for speed, if the growth has missed it. Only optimized builds meet it.
    pub fn slowness(&self) -> Option<String> {
        let took_ms = self.total().took_ms;
        (took_ms > MAX_MS).then(|| format!("a change took {took_ms:.0} ms"))
    }

    /// The sums of moves and bounds, with the largest load and the longest time.
    fn total(&self) -> Change {
        let mut total = Change::default();
        for change in &self.changes {
            total.moved += change.moved;
            total.bound += change.bound;
            total.load = total.load.max(change.load);
            total.took_ms = total.took_ms.max(change.took_ms);
        }
        total
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "partitions: {SLOTS}, factor: {FACTOR}, zones: {}", self.zones)?;
        writeln!(out, "nodes    moved    bound  largest load/share  longest CPU ms")?;
        let mut row = |name: &str, Change { moved, bound, load, took_ms, .. }: &Change| {
            writeln!(out, "{name:>5} {moved:>8} {bound:>8} {load:>19.4} {took_ms:>15.0}")
        };
        for change in self.changes.iter().filter(|change| SHOWN.contains(&change.nodes)) {
            row(&change.nodes.to_string(), change)?;
        }
        row("all", &self.total())
    }
}

fn measure(old: &[Vec<NodeId>], new: &[Vec<NodeId>], zones: u32, nodes: u32) -> Change {
    let mut change = Change { nodes, broken: old.len() != new.len(), ..Change::default() };
    for (old, new) in old.iter().zip(new) {
        change.moved += new.iter().filter(|node| !old.contains(node)).count() as u32;
        let place = |at: usize| if zones == 1 { new[at].0 } else { new[at].0 % zones };
        let repeats = (0..new.len()).any(|at| (0..at).any(|other| place(at) == place(other)));
        change.broken |= repeats || new.len() != FACTOR as usize;
    }
    let before = loads(old, nodes);
    let after = loads(new, nodes);
    let mut must_come = 0;
    let mut must_go = 0;
    for id in 1..=nodes {
        let (replicas, among) = fair_share(old.len() as u32, zones, nodes, id);
        let low = replicas / among;
        let high = replicas.div_ceil(among);
        let before = before[id as usize];
        let after = after[id as usize];
        must_come += low.saturating_sub(before);
        must_go += before.saturating_sub(high);
        change.unfair |= !(low..=high).contains(&after);
        change.load = change.load.max(f64::from(after * among) / f64::from(replicas));
    }
    // A move takes one replica from a node and gives one to a node.
    change.bound = must_come.max(must_go);
    change
}

/// The share of a node: a number of replicas, and the number of nodes that divide them.
fn fair_share(partitions: u32, zones: u32, nodes: u32, id: u32) -> (u32, u32) {
    if zones == FACTOR {
        // Each zone holds each partition once, whatever its size.
        (partitions, (nodes - (id - 1) % zones).div_ceil(zones))
    } else {
        (partitions * FACTOR, nodes)
    }
}

/// The number of replicas of each node, by id.
fn loads(table: &[Vec<NodeId>], nodes: u32) -> Vec<u32> {
    let mut loads = vec![0; nodes as usize + 1];
    for node in table.iter().flatten() {
        loads[node.0 as usize] += 1;
    }
    loads
}

#[cfg(test)]
mod tests {
    use super::{Growth, NodeId, ZONES, grow, measure};

    #[test]
    fn a_short_growth_meets_the_goals() {
        for zones in ZONES {
            assert_eq!(grow(zones, 6, &|_| ()).failure(), None);
        }
    }

    #[test]
    fn each_goal_can_fail() {
        let table = |rows: [[u32; 3]; 2]| rows.map(|row| row.map(NodeId).to_vec());
        for (zones, rows, expected) in [
            (3, [[1, 2, 3], [1, 2, 4]], "not spread"),
            (1, [[1, 2, 3], [1, 2, 3]], "from its share"),
            (1, [[4, 2, 3], [1, 2, 4]], "differ from the bound"),
            (5, [[4, 2, 3], [1, 2, 4]], "the bound is 1"),
        ] {
            let changes = vec![measure(&table([[1, 2, 3]; 2]), &table(rows), zones, 4)];
            let failure = Growth { zones, changes }.failure().expect("the table is wrong");
            assert!(failure.contains(expected), "{failure}");
        }
    }
}
