use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::next;
use crate::ids::NodeId;
use crate::placement::{Placement, Site, quota, share};

type Table = Vec<Vec<NodeId>>;

struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 = xxh3_64(&self.0.to_le_bytes());
        (self.0 % end as u64) as usize
    }

    /// Any table, sites and factor. Rows may be empty, repeat nodes and name unknown nodes.
    fn case(&mut self, max_nodes: usize, max_partitions: usize) -> (Table, Vec<Site>, usize) {
        let nodes = 1 + self.below(max_nodes);
        let zones = 1 + self.below(5);
        let weights = 1 + self.below(5);
        let mut sites = sites(1, nodes as u32, 1);
        for site in &mut sites {
            site.zone = self.below(zones) as u32;
            site.weight = [100, 50, 400, 1, 10_000][self.below(weights)];
        }
        let named = 1 + self.below(nodes + 2);
        let table = (0..=self.below(max_partitions))
            .map(|_| (0..self.below(8)).map(|_| NodeId(1 + self.below(named) as u32)).collect())
            .collect();
        (table, sites, 1 + self.below(nodes))
    }
}

fn sites(first: u32, last: u32, zones: u32) -> Vec<Site> {
    (first..=last).map(|id| Site { node: NodeId(id), weight: 100, zone: id % zones }).collect()
}

fn first(sites: &[Site], partitions: usize, factor: usize) -> Table {
    let placement = Placement::first(sites, partitions as u32, factor);
    placement.each_partition().map(|partition| placement.replicas(partition).to_vec()).collect()
}

fn load(table: &Table, node: NodeId) -> usize {
    table.iter().filter(|row| row.contains(&node)).count()
}

fn led(table: &Table, node: NodeId) -> usize {
    table.iter().filter(|row| row[0] == node).count()
}

fn added(old: &[NodeId], new: &[NodeId]) -> usize {
    new.iter().filter(|node| !old.contains(node)).count()
}

fn moved(old: &Table, new: &Table) -> usize {
    old.iter().zip(new).map(|(old, new)| added(old, new)).sum()
}

fn is_valid(row: &[NodeId], sites: &[Site], factor: usize) -> bool {
    let (zone, limit) = quota::zones(sites, factor);
    let held = || (0..sites.len()).filter(|&at| row.contains(&sites[at].node));
    let fits = |at: usize| held().filter(|&site| zone[site] == at).count() <= limit[at] as usize;
    row.len() == factor && held().count() == factor && (0..limit.len()).all(fits)
}

fn is_fair(loads: &[usize], sites: &[Site], partitions: usize, factor: usize) -> bool {
    let (zone, limit) = quota::zones(sites, factor);
    let shares = share::fair(sites, &zone, &limit, partitions as u64, factor);
    shares.iter().zip(loads).all(|(share, &load)| (share.low..=share.high).contains(&(load as u32)))
}

/// Plans once and checks the plan.
fn check(table: &Table, sites: &[Site], factor: usize, zone: Option<u32>) -> Table {
    let plan = next(table, sites, factor, zone);
    let loads: Vec<usize> = sites.iter().map(|site| load(&plan, site.node)).collect();
    assert!(is_fair(&loads, sites, table.len(), factor), "{loads:?} {sites:?}");
    let favoured = |node: &NodeId| sites.iter().any(|at| at.node == *node && Some(at.zone) == zone);
    for row in &plan {
        assert!(is_valid(row, sites, factor), "{row:?} {sites:?}");
        assert_eq!(favoured(&row[0]), row.iter().any(favoured), "{row:?} {sites:?}");
    }
    for (site, load) in sites.iter().zip(loads).filter(|_| zone.is_none()) {
        assert!((load / factor..=load.div_ceil(factor)).contains(&led(&plan, site.node)));
    }
    assert_eq!(next(&plan, sites, factor, zone), plan, "a plan is final");
    let reversed: Vec<Site> = sites.iter().rev().cloned().collect();
    assert_eq!(next(table, &reversed, factor, zone), plan, "the order of sites does not matter");
    plan
}

/// Applies `rows` random rows of each plan until nothing changes. Returns the replicas moved.
fn settle(
    table: &mut Table,
    rows: usize,
    dice: &mut Dice,
    plan: impl Fn(&Table) -> Table,
) -> usize {
    let mut moves = 0;
    for _ in 0..1000 {
        let plan = plan(table);
        let mut changed: Vec<usize> = (0..plan.len()).filter(|&at| plan[at] != table[at]).collect();
        if changed.is_empty() {
            return moves;
        }
        for _ in 0..rows.min(changed.len()) {
            let at = changed.swap_remove(dice.below(changed.len()));
            moves += added(&table[at], &plan[at]);
            table[at].clone_from(&plan[at]);
        }
    }
    panic!("the table does not come to rest");
}

#[test]
fn any_table_is_balanced_with_the_same_moves_at_once_or_in_steps() {
    for seed in 0..1200 {
        let mut dice = Dice(seed);
        let (mut table, sites, factor) =
            if seed % 11 == 0 { dice.case(14, 40) } else { dice.case(7, 8) };
        let zone = (seed % 2 == 0).then_some(0);
        let at_once = moved(&table, &check(&table, &sites, factor, zone));
        let in_steps = settle(&mut table, 2, &mut dice, |table| next(table, &sites, factor, zone));
        assert_eq!(in_steps, at_once, "seed {seed}");
    }
}

#[test]
fn an_exhaustive_search_finds_no_table_with_fewer_moves() {
    for seed in 0..300 {
        let (table, sites, factor) = Dice(seed).case(6, 5);
        let subset = |bits: u32| {
            sites
                .iter()
                .map(|site| site.node)
                .filter(|node| bits >> (node.0 - 1) & 1 == 1)
                .collect()
        };
        let mut rows: Table = (0..1 << sites.len()).map(subset).collect();
        rows.retain(|row| is_valid(row, &sites, factor));
        // The fewest moves for each list of loads.
        let mut fewest = BTreeMap::from([(vec![0; sites.len()], 0)]);
        for old in &table {
            for (loads, moves) in core::mem::take(&mut fewest) {
                for row in &rows {
                    let mut loads = loads.clone();
                    for node in row {
                        loads[node.0 as usize - 1] += 1;
                    }
                    let best = fewest.entry(loads).or_insert(usize::MAX);
                    *best = (moves + added(old, row)).min(*best);
                }
            }
        }
        fewest.retain(|loads, _| is_fair(loads, &sites, table.len(), factor));
        let moves = moved(&table, &next(&table, &sites, factor, None));
        assert_eq!(Some(moves), fewest.into_values().min(), "seed {seed}");
    }
}

#[test]
fn the_first_table_of_equal_sites_stays() {
    for seed in 0..500 {
        let (table, mut sites, factor) = Dice(seed).case(12, 32);
        for site in &mut sites {
            site.weight = 100;
        }
        let table = first(&sites, table.len(), factor);
        assert_eq!(next(&table, &sites, factor, None), table, "seed {seed}");
    }
}

#[test]
fn only_the_replicas_of_a_joining_or_leaving_node_move() {
    for seed in 300..400 {
        let mut dice = Dice(seed);
        let rows = [16, 1, 2, 3, 4][seed as usize % 5];
        let mut table = first(&sites(1, 3, 1), 16, 3);
        let mut change = |table: &mut Table, sites: Vec<Site>| {
            settle(table, rows, &mut dice, |table| next(table, &sites, 3, None))
        };
        for id in 4..=7 {
            let moves = change(&mut table, sites(1, id, 1));
            assert_eq!(moves, load(&table, NodeId(id)), "seed {seed}: node {id} joins");
        }
        for id in 1..=4 {
            let held = load(&table, NodeId(id));
            assert_eq!(
                change(&mut table, sites(id + 1, 7, 1)),
                held,
                "seed {seed}: node {id} leaves"
            );
        }
    }
}

#[test]
fn loads_follow_weights_until_a_site_or_a_zone_is_full() {
    for (weights, zones, loads) in [
        ([200, 100, 50, 50], 1, [60, 30, 15, 15]),
        ([9000, 100, 100, 100], 1, [60, 20, 20, 20]),
        ([400, 100, 50, 200], 3, [40, 40, 20, 20]),
    ] {
        let mut sites = sites(1, 4, zones);
        for (site, weight) in sites.iter_mut().zip(weights) {
            site.weight = weight;
        }
        let plan = check(&vec![Vec::new(); 60], &sites, 2, None);
        assert_eq!([1, 2, 3, 4].map(|id| load(&plan, NodeId(id))), loads);
    }
}

#[test]
fn leaders_are_evened_out_with_few_changes_and_no_moves() {
    let table = vec![vec![NodeId(1), NodeId(2), NodeId(3)]; 16];
    assert_eq!(led(&check(&table, &sites(1, 3, 1), 3, None), NodeId(1)), 6);
    let sites = sites(1, 6, 2);
    let table = first(&sites, 60, 3);
    let plan = check(&table, &sites, 3, Some(1));
    assert_eq!(moved(&table, &plan), 0);
    assert_eq!([1, 3, 5].map(|id| led(&plan, NodeId(id))), [20; 3]);
}

#[test]
fn the_only_candidate_leads_more_than_its_share() {
    let rows = [[1, 2, 4], [3, 5, 6]];
    let table = (0..24).map(|at| rows[at % 2].map(NodeId).to_vec()).collect();
    let plan = check(&table, &sites(1, 6, 2), 3, Some(1));
    assert_eq!([1, 3, 5].map(|id| led(&plan, NodeId(id))), [12, 6, 6]);
}

#[test]
fn the_thousandth_node_gets_only_its_share() {
    let table = next(&vec![Vec::new(); 16_384], &sites(1, 999, 5), 3, None);
    assert_eq!(moved(&table, &next(&table, &sites(1, 1000, 5), 3, None)), 49);
}
