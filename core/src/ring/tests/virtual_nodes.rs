//! The setting `virtual-nodes`.

use alloc::collections::BTreeSet;

use super::*;

fn upgraded(mut ring: Ring) -> Ring {
    ring.apply(&Change::Raise(ring.epoch(), Level::RELEASE_0_5));
    assert_eq!(settle(&mut ring, &[]), 0);
    ring
}

/// Returns the number of replicas moved.
fn set(ring: &mut Ring, count: &str) -> u64 {
    ring.set_by_name(VIRTUAL_NODES, count).unwrap();
    let moved = settle(ring, &[]);
    assert!(ring.is_settled() && !ring.is_rehashing());
    moved
}

fn replica_sets(ring: &Ring) -> Vec<BTreeSet<NodeId>> {
    ring.rows().skip(1).map(|(_, row)| row.target.iter().copied().collect()).collect()
}

#[test]
fn a_new_number_moves_replicas_and_keeps_the_balance() {
    let mut ring = upgraded(founded_with(6, KeyspaceSet(2)));
    let founded = replica_sets(&ring);
    for count in ["1", "1024", "150", "128"] {
        let before = replica_sets(&ring);
        let moved = set(&mut ring, count);
        let after = replica_sets(&ring);
        let needed: usize = after.iter().zip(&before).map(|(new, old)| (new - old).len()).sum();
        assert!(moved > 0 && moved == needed as u64, "{count}: {moved} moves for {needed}");
        assert!((1..=6).all(|node| load(&ring, node) == 16), "{count}");
    }
    assert_eq!(replica_sets(&ring), founded);
}

#[test]
fn a_later_join_moves_only_its_share_and_the_same_number_nothing() {
    let mut ring = upgraded(ring_of(5));
    set(&mut ring, "8");
    ring.apply(&Change::Join(Member::new(NodeId(6))));
    assert_eq!(settle(&mut ring, &[]), 8);
    assert_eq!(set(&mut ring, "8"), 0);
}

#[test]
fn no_leader_changes_if_each_node_has_all_partitions() {
    let mut ring = upgraded(ring_of(3));
    let before = ring.clone();
    set(&mut ring, "7");
    assert!(ring.rows().eq(before.rows()));
}

#[test]
fn a_node_that_dies_meanwhile_is_replaced() {
    let mut ring = upgraded(ring_of(6));
    ring.set_by_name(VIRTUAL_NODES, "2").unwrap();
    ring.apply(&ring.plan(&Silent::default()).unwrap());
    settle(&mut ring, &[6]);
    assert!(ring.is_settled() && load(&ring, 6) == 0);
}

#[test]
fn more_virtual_nodes_give_more_different_sets_of_replicas() {
    let sites: Vec<_> =
        (1..=24).map(|id| Site { node: NodeId(id), weight: 100, zone: 0 }).collect();
    let sets = [1, 4, 128, 1_024].map(|count| {
        let table = crate::placement::rehash(&vec![Vec::new(); 128], &sites, 3, count);
        table.into_iter().map(BTreeSet::from_iter).collect::<BTreeSet<_>>().len()
    });
    assert_eq!(sets, [35, 72, 118, 123]);
}

#[test]
fn only_a_new_valid_number_in_an_upgraded_cluster_changes_the_ring() {
    let refusal = ring_of(4).set_by_name(VIRTUAL_NODES, "64").unwrap_err();
    assert_eq!(refusal, "virtual-nodes needs `driftless ring upgrade` first");
    let mut ring = upgraded(ring_of(4));
    let bytes = ring.encode();
    for wrong in ["0", "1025", "-1", "many", ""] {
        let refusal = ring.set_by_name(VIRTUAL_NODES, wrong).unwrap_err();
        assert_eq!(refusal, "virtual-nodes must be a number from 1 to 1024");
    }
    set(&mut ring, "128");
    assert_eq!(ring.encode(), bytes);
}
