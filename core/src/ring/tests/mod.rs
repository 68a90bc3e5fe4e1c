//! The ring and its planner, without engines.

mod eventual;
mod founding;
mod kind;
mod virtual_nodes;

use alloc::vec;
use alloc::vec::Vec;

use super::*;
use crate::placement::{KeyspaceSet, Site};

fn nodes(ids: &[u32]) -> Vec<NodeId> {
    ids.iter().map(|&id| NodeId(id)).collect()
}

/// A settled ring of 16 partitions.
fn ring_of(count: u32) -> Ring {
    founded_with(count, KeyspaceSet::default())
}

/// The same, with some eventual keyspaces.
fn founded_with(count: u32, eventual: KeyspaceSet) -> Ring {
    let sites: Vec<Site> =
        (1..=count).map(|id| Site { node: NodeId(id), weight: 100, zone: 0 }).collect();
    let founders = sites.iter().map(|site| Member::new(site.node)).collect();
    let placement = Placement::first(&sites, 16, sites.len().min(3));
    let mut ring = Ring::found(&placement, founders, Settings::default()).with_eventual(eventual);
    assert_eq!(settle(&mut ring, &[]), 0);
    ring
}

/// Carries out all plans while some nodes are dead. Returns the number of replicas moved.
fn settle(ring: &mut Ring, dead: &[u32]) -> u64 {
    let silent = Silent { nodes: nodes(dead), overdue: nodes(dead) };
    let before = ring.moved();
    loop {
        let open = ring.rows().find(|(_, row)| !row.reached);
        let report = open.map(|(id, row)| match row.leavers().next() {
            Some(node) if ring.is_eventual(id) => Change::Left(id, row.epoch, node),
            _ => Change::Reached(id, row.epoch),
        });
        let Some(change) = ring.plan(&silent).or(report) else {
            return ring.moved() - before;
        };
        let change = [change];
        assert_eq!(Change::decode(&Change::encode(&change)).unwrap(), change);
        ring.apply(&change[0]);
        assert_eq!(Ring::decode(&ring.encode()).as_ref(), Ok(&*ring));
    }
}

fn load(ring: &Ring, node: u32) -> u64 {
    ring.rows().skip(1).filter(|(id, _)| ring.holds(NodeId(node), *id)).count() as u64
}

#[test]
fn only_the_replicas_of_a_node_that_joins_or_leaves_move() {
    let mut ring = ring_of(1);
    for node in 2..=7 {
        ring.apply(&Change::Join(Member::new(NodeId(node))));
        assert_eq!(settle(&mut ring, &[]), (48 / u64::from(node)).min(16), "node {node} joins");
        assert!(ring.is_settled());
    }
    for node in 1..=4 {
        let held = load(&ring, node);
        ring.set_state(NodeId(node), State::Draining).unwrap();
        assert!(!ring.is_settled());
        assert_eq!((settle(&mut ring, &[]), load(&ring, node)), (held, 0), "node {node} leaves");
        assert!(!ring.holds(NodeId(node), PartitionId::RING));
    }
}

#[test]
fn the_dead_are_replaced_unless_they_are_many_or_needed() {
    let check = |count, dead: &[u32], replaced: bool| {
        let mut ring = ring_of(count);
        settle(&mut ring, dead);
        assert_eq!(load(&ring, dead[0]) == 0, replaced, "{dead:?} of {count}");
        assert_eq!(ring.factor(), 3);
    };
    check(3, &[3], false);
    check(4, &[4], true);
    check(5, &[4, 5], false);
}

#[test]
fn a_resharding_begins_again_without_the_nodes_of_a_dead_partition() {
    let mut ring = ring_of(4);
    ring.set(Setting::Factor(Some(1))).unwrap();
    ring.set(Setting::Partitions(Some(4))).unwrap();
    settle(&mut ring, &[]);
    let first = ring.reshard().unwrap().to;
    let dead = Silent { nodes: nodes(&[4]), overdue: nodes(&[4]) };
    for _ in ["away", "cancel", "begin"] {
        ring.apply(&ring.plan(&dead).unwrap());
    }
    let second = ring.reshard().unwrap().to;
    assert!(second != first && second.each_partition().all(|id| !ring.holds(NodeId(4), id)));
}

#[test]
fn a_late_change_has_no_effect() {
    let mut ring = ring_of(4);
    ring.set_state(NodeId(1), State::Draining).unwrap();
    let plan = ring.plan(&Silent::default()).unwrap();
    let mut moving = ring.clone();
    moving.apply(&plan);
    ring.set_state(NodeId(1), State::In).unwrap();
    let (id, _) = moving.rows().find(|(_, row)| row.is_moving()).unwrap();
    assert!(!ring.is_changed_by(&plan));
    assert!(!moving.is_changed_by(&Change::Reached(id, Epoch(0))));
    assert!(!moving.is_changed_by(&Change::Reached(PartitionId(17), Epoch(0))));
    assert!(!moving.is_changed_by(&Change::Join(Member::new(NodeId(1)))), "it stays drained");
}

#[test]
fn gateways_vote_and_hold_no_keys() {
    let mut ring = ring_of(3);
    for node in nodes(&[4, 5, 6]) {
        let gateway = Member { role: NodeRole::Gateway, ..Member::new(node) };
        ring.apply(&Change::Join(gateway));
    }
    assert_eq!(settle(&mut ring, &[]), 0);
    assert_eq!(ring.row(PartitionId::RING).target, nodes(&[4, 5, 6]));
}

#[test]
fn impossible_wishes_change_nothing() {
    let mut ring = ring_of(3);
    ring.set(Setting::Factor(Some(3))).unwrap();
    let before = ring.clone();
    let mut set = |name, value| Setting::parse(name, value).and_then(|it| ring.set(it));
    let refusals = vec![
        (set("factor", "0"), "factor must be a number from 1 to 15"),
        (set("factor", "16"), "factor must be a number from 1 to 15"),
        (set("factor", "4"), "factor 4 exceeds the 3 nodes"),
        (set("partitions", "0"), "partitions must be a number from 1 to 16384"),
        (set("partitions", "16385"), "partitions must be a number from 1 to 16384"),
        (set("leaders-zone", "east"), "zone \"east\""),
        (set("ack.3", "some"), "ack.3 must be local, reachable, majority or all"),
        (set("ack.16", "all"), "unknown setting \"ack.16\""),
        (ring.set_state(NodeId(2), State::Draining), "without node 2, 2 nodes would hold keys"),
        (ring.set_state(NodeId(9), State::Out), "there is no node 9"),
    ];
    for (outcome, expected) in refusals {
        assert!(outcome.as_ref().is_err_and(|why| why.contains(expected)), "{outcome:?}");
    }
    let gateway = Member { role: NodeRole::Gateway, ..Member::new(NodeId(2)) };
    ring.apply(&Change::Join(gateway));
    assert_eq!(ring, before);
}

#[test]
fn a_ring_that_is_cut_short_is_malformed() {
    let bytes = ring_of(3).encode();
    assert!((0..bytes.len()).all(|length| Ring::decode(&bytes[..length]).is_err()));
}
