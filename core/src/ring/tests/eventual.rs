//! The rows of eventual partitions.

use super::*;
use crate::ids::Keyspace;

const FIRST: KeyspaceSet = KeyspaceSet(1);

fn eventual_rows(ring: &Ring) -> impl Iterator<Item = (PartitionId, Row<'_>)> {
    ring.rows().filter(|(id, _)| ring.is_eventual(*id))
}

fn two_partitions() -> Placement {
    Placement::first(&[1, 2].map(|id| Site { node: NodeId(id), weight: 100, zone: 0 }), 2, 2)
}

fn first_ring() -> Ring {
    let founders = nodes(&[1, 2]).into_iter().map(Member::new).collect();
    Ring::found(&two_partitions(), founders, Settings::default())
}

#[test]
fn a_ring_without_eventual_keyspaces_has_the_bytes_of_the_first_release() {
    let released = [
        "0000000000000000000000000000000000000000000000000000000000000000",
        "00000000000000000000000000000000",
        "00020000002c010000200000000000000001010101010101010101010101010101",
        "0100000002000000000003000000000000000000",
        "02000000010000000000640000000100020000000000640000000100",
        "03000000000000000000000000020000000000",
        "000000000000000000020000000000000000000000000000020000000000",
        "010002000100020002000100",
    ];
    let bytes = first_ring().with_eventual(KeyspaceSet::default()).encode();
    let hex: Vec<_> = bytes.iter().map(|byte| alloc::format!("{byte:02x}")).collect();
    assert_eq!(hex.concat(), released.concat());
}

#[test]
fn founders_give_eventual_keyspaces_partitions_of_their_own() {
    let ring = first_ring().with_eventual(KeyspaceSet(0b1001));
    let firsts = [0, 1, 3, 16].map(|it| ring.partitioning_for(Keyspace(it)).first().0);
    assert_eq!(firsts, [3, 1, 3, 1]);
    assert_eq!(ring.settings().ack[..2], [Ack::Reachable, Ack::Majority]);
    assert_eq!(ring.stored_level(), Level::EVENTUAL);
    assert_eq!(eventual_rows(&ring).filter(|(_, row)| row.reached).count(), 2);
    assert_eq!(Some(ring.partitioning_of(PartitionId(4))), ring.eventual_partitioning());
    assert!(!ring.has_dropped(PartitionId(4)) && !ring.has(PartitionId(5)));
}

#[test]
fn local_is_a_choice_only_after_the_upgrade_to_0_8() {
    let stored = |ring: &Ring| Ring::decode(&ring.encode()).expect("a ring");
    let set = |ring: &mut Ring, level| ring.set(Setting::Ack(Keyspace(0), level));
    let mut ring = first_ring().with_eventual(FIRST);
    let mut of_0_7 = ring.clone();
    of_0_7.settings.ack[0] = Ack::Local;
    assert_eq!(ring.encode(), of_0_7.encode());
    assert!(set(&mut ring, Ack::Reachable).is_err() && set(&mut ring, Ack::Local).is_ok());
    ring = stored(&ring);
    ring.apply(&Change::Raise(ring.epoch(), Level::RELEASE_0_8));
    assert_eq!(stored(&ring).settings().ack[0], Ack::Reachable);
    assert!(ring.chosen_settings().iter().all(|(name, _)| name != "ack.0"));
    assert_eq!(set(&mut ring, Ack::Local), Ok(()));
    assert_eq!(stored(&ring).settings().ack[0], Ack::Local);
}

#[test]
fn no_node_holds_an_eventual_partition_before_the_cluster_is_founded() {
    let mut ring = first_ring().with_eventual(FIRST);
    let id = PartitionId(3);
    assert!(ring.has(id) && !ring.holds(NodeId(1), id));
    ring.apply(&Change::Reached(PartitionId::RING, Epoch(0)));
    assert!(ring.holds(NodeId(1), id));
}

#[test]
fn a_drain_ends_only_after_the_handover() {
    let mut ring = founded_with(4, FIRST);
    let leaver = NodeId(1);
    ring.set_state(leaver, State::Draining).unwrap();
    let (id, epoch, stays) = loop {
        ring.apply(&ring.plan(&Silent::default()).unwrap());
        if let Some((id, row)) = eventual_rows(&ring).find(|(_, row)| row.is_moving()) {
            break (id, row.epoch, row.target[0]);
        }
        let moved = ring.rows().map(|(id, row)| Change::Reached(id, row.epoch));
        moved.collect::<Vec<_>>().iter().for_each(|change| ring.apply(change));
    };
    for void in [
        Change::Reached(id, epoch),
        Change::Voters(id, epoch, vec![stays]),
        Change::Left(id, epoch, stays),
        Change::Left(id, Epoch(epoch.0 - 1), leaver),
    ] {
        assert!(!ring.is_changed_by(&void), "{void:?}");
    }
    let silent = Silent { nodes: vec![leaver], overdue: vec![leaver] };
    assert!(ring.notes(&silent).iter().any(|note| note.starts_with("node 1 has not handed over")));
    let mut removed = ring.clone();
    removed.set_state(leaver, State::Out).unwrap();
    ring.apply(&Change::Left(id, epoch, leaver));
    for ring in [&mut ring, &mut removed] {
        assert!(!ring.holds(leaver, id) && ring.is_changed_by(&Change::Reached(id, epoch)));
        settle(ring, &[]);
        assert!(ring.is_settled() && load(ring, 1) == 0);
    }
}

#[test]
fn with_two_copies_only_eventual_partitions_replace_a_dead_node() {
    let mut ring = founded_with(3, FIRST);
    ring.set(Setting::Factor(Some(2))).unwrap();
    settle(&mut ring, &[]);
    let consensus = |ring: &Ring| {
        ring.partitioning().each_partition().filter(|id| ring.holds(NodeId(3), *id)).count()
    };
    let stuck = consensus(&ring);
    let dead = Silent { nodes: nodes(&[3]), overdue: nodes(&[3]) };
    // The dead node reports nothing, so no move may wait for it.
    while let Some(plan) = ring.plan(&dead) {
        ring.apply(&plan);
        let moved = ring.rows().map(|(id, row)| Change::Reached(id, row.epoch));
        moved.collect::<Vec<_>>().iter().for_each(|change| ring.apply(change));
    }
    let alive = |row: Row<'_>| crate::quorum::same_nodes(row.target, &nodes(&[1, 2]));
    assert!(eventual_rows(&ring).all(|(_, row)| row.reached && alive(row)));
    assert!(stuck > 0 && consensus(&ring) == stuck);
}

#[test]
fn resharding_leaves_eventual_partitions_alone() {
    let mut ring = founded_with(4, FIRST);
    let before = ring.eventual.clone();
    let begin = Step::Begin(vec![nodes(&[1, 2, 3]); 4]);
    let switch = [begin.clone(), Step::Pause, Step::Seal(Vec::new()), Step::Switch];
    for step in [begin, Step::Cancel].into_iter().chain(switch) {
        ring.apply(&Change::Reshard(ring.epoch(), step));
        assert_eq!(Ring::decode(&ring.encode()).as_ref(), Ok(&ring));
        assert!(eventual_rows(&ring).eq(before.rows()));
    }
    assert_eq!((ring.partitioning().first(), ring.rows().count()), (PartitionId(37), 1 + 4 + 16));
}

#[test]
fn a_ring_of_an_unknown_level_or_with_a_part_of_its_last_section_is_malformed() {
    let section = ring_of(3).encode().len();
    let mut bytes = founded_with(3, FIRST).encode();
    assert!((section + 1..bytes.len()).all(|length| Ring::decode(&bytes[..length]).is_err()));
    for level in [Level::FIRST.0, Level::SPOKEN.0 + 1] {
        bytes[section] = level;
        assert!(Ring::decode(&bytes).is_err());
    }
}
