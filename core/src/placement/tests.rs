use alloc::collections::BTreeMap;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::{KeyspaceSet, Placement, SLOTS, Site};
use crate::ids::{EngineId, Key, Keyspace, NodeId, PartitionId};

/// Sites in the given zones. Their ids begin with 1.
fn sites(zones: &[u32]) -> Vec<Site> {
    let site = |(at, &zone): (usize, &u32)| Site { node: NodeId(at as u32 + 1), weight: 100, zone };
    zones.iter().enumerate().map(site).collect()
}

fn same_zone(count: usize) -> Vec<Site> {
    sites(&alloc::vec![0; count])
}

/// The replicas and the preferred leaderships of each node.
fn loads(placement: &Placement, sites: &[Site]) -> Vec<(u32, u32)> {
    let mut loads: BTreeMap<NodeId, (u32, u32)> =
        sites.iter().map(|site| (site.node, (0, 0))).collect();
    for partition in placement.each_partition() {
        let replicas = placement.replicas(partition);
        for node in replicas {
            loads.get_mut(node).expect("a replica is on a site").0 += 1;
        }
        loads.get_mut(&replicas[0]).expect("a leader is a site").1 += 1;
    }
    loads.into_values().collect()
}

fn check(sites: &[Site], partitions: u32, factor: usize) {
    let placement = Placement::first(sites, partitions, factor);
    for partition in placement.each_partition() {
        let replicas: BTreeSet<_> = placement.replicas(partition).iter().collect();
        assert_eq!(replicas.len(), factor, "each replica is on another node");
    }
    let count = sites.len() as u32;
    let all = partitions * factor as u32;
    for (held, led) in loads(&placement, sites) {
        assert!(
            (all / count..=all.div_ceil(count)).contains(&held),
            "{count} {partitions} {factor}"
        );
        let fair = all / count / factor as u32..=all.div_ceil(count).div_ceil(factor as u32);
        assert!(fair.contains(&led), "{count} {partitions} {factor}: {led} led of {held}");
    }
}

#[test]
fn partitions_have_slot_ranges_of_equal_length() {
    for partitions in [1, 2, 3, 7, 16, 100, 300, 1000, 16_383, 16_384] {
        let placement = *Placement::first(&same_zone(1), partitions, 1).partitioning();
        let mut next = 0;
        for partition in placement.each_partition() {
            let (first, last) = placement.slots_of(partition);
            assert_eq!(u32::from(first), next, "ranges are contiguous");
            let length = u32::from(last) - u32::from(first) + 1;
            let fair = u32::from(SLOTS);
            assert!((fair / partitions..=fair.div_ceil(partitions)).contains(&length));
            for slot in [first, last] {
                assert_eq!(placement.partition_of_slot(slot), partition);
            }
            next += length;
        }
        assert_eq!(next, u32::from(SLOTS), "every slot has a partition");
    }
}

#[test]
fn loads_and_leaders_are_even() {
    for count in 1..=12 {
        let factors = if count < 5 { 1..=count } else { 1..=5 };
        for factor in factors {
            for partitions in [1, 2, 3, 5, 16, 64, 255] {
                check(&same_zone(count), partitions, factor);
            }
        }
    }
    for partitions in 1..=1000 {
        check(
            &same_zone(partitions as usize % 12 + 1),
            partitions,
            1 + partitions as usize % 12 / 4,
        );
    }
}

#[test]
fn replicas_are_spread_over_zones() {
    let spread: [(&[u32], usize); 6] = [
        (&[1, 2, 3], 3),
        (&[1, 1, 2, 2, 3, 3], 3),
        (&[1, 1, 1, 2, 2, 3], 3),
        (&[1, 1, 1, 1, 1, 2, 2, 3], 3),
        (&[1, 1, 1, 2, 2], 3),
        (&[7, 7, 7, 9], 2),
    ];
    for (zones, factor) in spread {
        for partitions in [1, 16, 100, 333] {
            let placement = Placement::first(&sites(zones), partitions, factor);
            let distinct = zones.iter().collect::<BTreeSet<_>>().len();
            for partition in placement.each_partition() {
                let replicas = placement.replicas(partition);
                let used: BTreeSet<_> =
                    replicas.iter().map(|node| zones[node.0 as usize - 1]).collect();
                assert_eq!(
                    used.len(),
                    distinct.min(factor),
                    "{zones:?} {partition:?} {replicas:?}"
                );
            }
        }
    }
}

#[test]
fn loads_are_even_with_zones_of_equal_size() {
    for partitions in [1, 7, 64, 300, 1000] {
        check(&sites(&[1, 1, 2, 2, 3, 3]), partitions, 3);
        check(&sites(&[1, 1, 1, 2, 2, 2]), partitions, 3);
        check(&sites(&[1, 2, 3, 4]), partitions, 3);
    }
}

#[test]
fn loads_are_proportional_to_weights() {
    let mut sites = same_zone(5);
    sites[0].weight = 200;
    sites[1].weight = 50;
    let loads = loads(&Placement::first(&sites, 550, 2), &sites);
    let held: Vec<u32> = loads.iter().map(|load| load.0).collect();
    assert_eq!(held, [400, 100, 200, 200, 200]);
    let led: Vec<u32> = loads.iter().map(|load| load.1).collect();
    assert_eq!(led, [200, 50, 100, 100, 100]);
}

#[test]
fn a_heavy_site_has_each_partition_only_once() {
    let mut sites = same_zone(4);
    sites[3].weight = super::WEIGHT_MAX;
    let loads = loads(&Placement::first(&sites, 90, 3), &sites);
    let held: Vec<u32> = loads.iter().map(|load| load.0).collect();
    assert_eq!(held, [60, 60, 60, 90]);
}

#[test]
fn the_order_of_sites_does_not_matter() {
    let forward = sites(&[1, 2, 3, 1, 2, 3]);
    let backward: Vec<Site> = forward.iter().rev().cloned().collect();
    let table = Placement::first(&forward, 300, 3);
    assert_eq!(table, Placement::first(&backward, 300, 3));
    assert_eq!(table, Placement::first(&forward, 300, 3));
    // The table must not change with a release, or old and new nodes would disagree.
    let start: Vec<u32> = (1..=4)
        .flat_map(|partition| table.replicas(PartitionId(partition)))
        .map(|node| node.0)
        .collect();
    assert_eq!(start, [1, 3, 2, 5, 6, 1, 6, 1, 5, 1, 2, 6]);
}

// Measured: 192, 139, 331 and 289 replicas move. The least possible are 192, 128, 300 and 250.
#[test]
fn a_new_site_moves_few_replicas() {
    for (count, partitions) in [(3, 256), (5, 256), (9, 1000), (11, 1000)] {
        let before = Placement::first(&same_zone(count), partitions, 3);
        let after = Placement::first(&same_zone(count + 1), partitions, 3);
        let is_new =
            |partition: &PartitionId, node: &&NodeId| !before.replicas(*partition).contains(node);
        let moved: usize = after
            .each_partition()
            .map(|partition| {
                after.replicas(partition).iter().filter(|node| is_new(&partition, node)).count()
            })
            .sum();
        let min = partitions as usize * 3 / (count + 1);
        assert!(moved >= min, "the new site takes its share");
        assert!(moved * 10 <= min * 13, "{moved} of {min} moved");
    }
}

#[test]
fn partitions_are_distributed_over_engines() {
    let placement = Placement::first(&same_zone(3), 16, 3);
    assert_eq!(PartitionId(5).engine(1), EngineId(0));
    assert_eq!(PartitionId(5).engine(4), EngineId(1));
    assert_eq!(PartitionId(8).engine(4), EngineId(0));
    assert!(placement.holds(NodeId(1), PartitionId(16)));
    assert!(!placement.holds(NodeId(4), PartitionId(16)));
    assert_eq!(placement.factor(), 3);
}

#[test]
fn a_whole_keyspace_lies_in_one_partition() {
    let placement = Placement::first(&same_zone(3), 16, 3).with_whole(KeyspaceSet(!0));
    let home = |keyspace, name: &str| {
        placement
            .partitioning()
            .home_of(Key { keyspace: Keyspace(keyspace), name: name.as_bytes() })
    };
    assert_ne!(home(0, "a"), home(0, "b"), "the first keyspace is never whole");
    for keyspace in 1..16 {
        assert_eq!(home(keyspace, "a"), home(keyspace, "b"));
        assert_ne!(home(keyspace, "a"), home(keyspace - 1, "a"));
    }
    assert_eq!(home(Keyspace::USERS.0, "a"), home(0, "a"));
}
