//! The founding, and the third replica.

use super::*;
use crate::placement::Colocation;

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

    ring.apply(&Change::Join(Member::new(NodeId(2))));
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
    ring.apply(&Change::Raise(ring.epoch(), Level::SPOKEN));
    assert_eq!((settle(&mut ring, &[]), replicas(&ring)), (0, [12, 12]));
    assert!(suggests(&ring, "third-replica on") && !suggests(&ring, "ring upgrade"));
    ring.set_by_name("third-replica", "on").unwrap();
    assert_eq!((settle(&mut ring, &[]), replicas(&ring)), (6, [18, 12]));
}

#[test]
fn the_default_prefixes_are_those_of_the_founding_level() {
    for (level, list) in [
        (Level::BACKUPS, Colocation::NONE),
        (Level::RELEASE_0_3, Colocation::QUEUES),
        (Level::RELEASE_0_4, Colocation::QUEUES_0_4),
    ] {
        let mut ring = first_ring().with_colocation(Colocation::QUEUES_0_4).founded_at(level);
        assert_eq!(Ring::decode(&ring.encode()).as_ref(), Ok(&ring));
        assert!(ring.chosen_settings().iter().all(|(name, _)| name != "colocate"));
        ring.apply(&Change::Raise(ring.epoch(), Level::SPOKEN));
        assert_eq!([ring.wanted_colocation(), ring.partitioning().colocation()], [&list; 2]);
    }
}

#[test]
fn a_list_named_default_is_that_of_the_level() {
    let mut ring = first_ring().founded_at(Level::RELEASE_0_3);
    ring.set_by_name("colocate", "default").unwrap();
    assert_eq!(*ring.wanted_colocation(), Colocation::QUEUES);
    ring.apply(&Change::Raise(ring.epoch(), Level::SPOKEN));
    ring.set_by_name("colocate", "default").unwrap();
    assert_eq!(*ring.wanted_colocation(), Colocation::QUEUES_0_4);
}

#[test]
fn an_upgrade_of_one_partition_renews_only_the_default_prefixes() {
    let own = Colocation::parse("jobs:").unwrap();
    let site = Site { node: NodeId(1), weight: 100, zone: 0 };
    for (before, after) in [
        (Colocation::QUEUES, Colocation::QUEUES_0_4),
        (Colocation::NONE, Colocation::NONE),
        (own, own),
    ] {
        let founders = [Member::new(site.node)].into();
        let first = Ring::found(
            &Placement::first(core::slice::from_ref(&site), 1, 1),
            founders,
            Settings::default(),
        );
        let mut ring = first.with_colocation(before).founded_at(Level::RELEASE_0_3);
        ring.apply(&Change::Raise(ring.epoch(), Level::SPOKEN));
        assert_eq!(*ring.wanted_colocation(), after);
    }
}

#[test]
fn advice_adds_busy_prefixes_to_the_list() {
    let check = |list: &str, counts: &[(&str, u64)], wanted: Option<&str>| {
        let first = first_ring().with_colocation(Colocation::parse(list).unwrap());
        let advice = first.founded_at(Level::SPOKEN).advice_on_prefixes(counts.iter().copied());
        let advised = advice.as_ref().and_then(|it| it.split_once("colocate ")?.1.split_once('`'));
        assert_eq!(advised.map(|it| it.0), wanted, "{advice:?}");
    };
    check("none", &[("jobs:", 299)], None);
    check("none", &[("jobs:", 150), ("mail:", 7), ("jobs:", 150)], Some("jobs:"));
    check("rq:", &[("a:", 300), ("b:", 900), ("c:", 800), ("d:", 700)], Some("b:,c:,d:,rq:"));
    check("job,jobs:mail:", &[("jobs:", 900)], None);
    check("dramatiq:,rq:", &[("dramatiq", 900)], Some("dramatiq,rq:"));
    check("$it's", &[("jobs:", 900)], Some(r"'$it'\''s,jobs:'"));
    check("none", &[("a;b:", 900), ("default", 900)], None);
    check(&"a".repeat(125), &[("jobs:", 900)], None);
}

#[test]
fn an_old_ring_rises_unless_a_member_runs_a_too_old_release() {
    let mut ring = first_ring().founded_at(Level::RELEASE_0_6).with_id(7);
    settle(&mut ring, &[]);
    let second_speaks = |level| ring.due_rise(|node| if node.0 == 2 { level } else { None });
    let rise = Some(Change::Raise(ring.epoch(), Level::LOWEST));
    assert_eq!(second_speaks(None), rise);
    assert_eq!(second_speaks(Some(Level::LOWEST)), rise);
    assert_eq!(second_speaks(Some(Level::RELEASE_0_6)), None);
}
