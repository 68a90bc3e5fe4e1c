//! The founding, and the third replica.

use super::*;

/// The first ring of three founders with factor 2 and an eventual keyspace.
fn first_ring() -> Ring {
    let sites = [1, 2, 3].map(|id| Site { node: NodeId(id), weight: 100, zone: 0 });
    let founders = sites.iter().map(|site| Member::new(site.node)).collect();
    let settings = Settings { factor: Some(2), ..Settings::default() };
    Ring::found(&Placement::first(&sites, 6, 2), founders, settings).with_eventual(KeyspaceSet(1))
}

/// The replicas of all consensus partitions, and of all eventual ones.
fn replicas(ring: &Ring) -> [usize; 2] {
    [false, true].map(|eventual| {
        let rows = ring.rows().skip(1).filter(|(id, _)| ring.is_eventual(*id) == eventual);
        rows.map(|(_, row)| row.target.len()).sum()
    })
}

#[test]
fn a_new_cluster_has_the_third_replica_while_three_nodes_can_hold_it() {
    let mut ring = first_ring().with_third_replica().founded_at(Level::SPOKEN);
    assert_eq!((replicas(&ring), settle(&mut ring, &[])), ([18, 12], 0));
    assert_eq!(ring.under_replicated(|_| true), []);
    assert_eq!(ring.under_replicated(|node| node.0 != 2).len(), 6 + 4);

    settle(&mut ring, &[2]);
    assert_eq!((replicas(&ring), load(&ring, 2)), ([12, 12], 0));
    assert_eq!(ring.under_replicated(|node| node.0 != 2).len(), 6, "no node can be the third");

    ring.apply(&Change::Join(Member::new(NodeId(2))), Bug::None);
    settle(&mut ring, &[]);
    assert_eq!(replicas(&ring), [18, 12]);
    ring.set_by_name("third-replica", "off").unwrap();
    settle(&mut ring, &[]);
    assert_eq!(replicas(&ring), [12, 12]);
}

#[test]
fn an_upgraded_cluster_gets_the_third_replica_only_by_command() {
    let mut ring = first_ring().with_third_replica().founded_at(Level::BACKUPS).with_id(7);
    let suggests = |ring: &Ring, command| ring.advice().concat().contains(command);
    assert!(suggests(&ring, "ring upgrade"));
    assert!(ring.set_by_name("third-replica", "on").unwrap_err().contains("ring upgrade"));
    ring.apply(&Change::Raise(ring.epoch(), Level::SPOKEN), Bug::None);
    assert_eq!((settle(&mut ring, &[]), replicas(&ring)), (0, [12, 12]));
    assert!(suggests(&ring, "third-replica on") && !suggests(&ring, "ring upgrade"));
    ring.set_by_name("third-replica", "on").unwrap();
    assert_eq!((settle(&mut ring, &[]), replicas(&ring)), (6, [18, 12]));
}
