//! The ring and its changes: decoded, applied and planned on.

use driftless_core::ids::{Epoch, Keyspace};
use driftless_core::placement::{KeyspaceSet, Placement, Site};
use driftless_core::ring::{
    Change, Failure, Kind, Level, Member, Participant, Ring, Setting, Settings, Silent, Step,
};
use driftless_core::{EngineId, NodeId, PartitionId};

const EVENTUAL: KeyspaceSet = KeyspaceSet(0b1001);

/// A ring from another node.
pub fn ring(bytes: &[u8]) {
    if let Ok(ring) = Ring::decode(bytes) {
        assert_eq!(ring.encode(), bytes, "the encoding of a ring is unique");
        plan_on(ring);
    }
}

/// Changes that another node asks for.
pub fn changes(bytes: &[u8]) {
    if let Ok(changes) = Change::decode(bytes) {
        assert_eq!(Change::encode(&changes), bytes, "the encoding of changes is unique");
        plan_on(after(&changes));
        plan_on(founded_with(EVENTUAL, &changes));
    }
}

pub(super) fn ring_samples() -> Vec<Vec<u8>> {
    let story = story();
    let rings = (0..=story.len()).map(|count| after(&story[..count]));
    let handover = handover();
    let eventual = (0..=handover.len()).map(|count| founded_with(EVENTUAL, &handover[..count]));
    rings.chain(eventual).chain([closing()]).map(|ring| ring.encode()).collect()
}

pub(super) fn changes_samples() -> Vec<Vec<u8>> {
    let story = story();
    let endings = [
        Change::Raise(Epoch(0), Level::EVENTUAL),
        Change::EndClosing(Epoch(2), Err(Failure::HasKeys)),
        Change::EndClosing(Epoch(2), Ok(())),
    ];
    let beginnings = (1..=story.len()).map(|count| Change::encode(&story[..count]));
    beginnings.chain([&handover()[..], &endings].map(Change::encode)).collect()
}

/// Plans with and without a dead node. Other nodes must be able to read the results.
fn plan_on(mut ring: Ring) {
    if let Some(since) = ring.closing().map(|closing| closing.since) {
        let mut closed = ring.clone();
        closed.apply(&Change::EndClosing(since, Ok(())));
        plan_on(closed);
    }
    let dead = Silent { nodes: vec![NodeId(2)], overdue: vec![NodeId(2)] };
    for silent in [&Silent::default(), &dead, &dead] {
        ring.notes(silent);
        if let Some(plan) = ring.plan(silent) {
            ring.apply(&plan);
        }
        // The decoder refuses counters that no cluster reaches.
        if ring.epoch().0.max(ring.moved()) < u64::MAX / 2 {
            assert_eq!(Ring::decode(&ring.encode()).as_ref(), Ok(&ring));
        }
    }
}

/// The ring of three founders and four partitions, after some changes.
fn after(changes: &[Change]) -> Ring {
    founded_with(KeyspaceSet::default(), changes)
}

/// The same, if the founders have made some keyspaces eventual.
fn founded_with(eventual: KeyspaceSet, changes: &[Change]) -> Ring {
    let nodes = [1, 2, 3].map(NodeId);
    let placement = Placement::first(&nodes.map(|node| Site { node, weight: 100, zone: 0 }), 4, 3);
    let ring = Ring::found(&placement, nodes.map(Member::new).into(), Settings::default());
    let mut ring = ring.with_eventual(eventual);
    for change in changes {
        ring.apply(change);
    }
    ring
}

/// All partitions begin, a node joins, its first moves start, and two new partitions take over.
fn story() -> Vec<Change> {
    let mut story: Vec<_> = (0..=4).map(|id| Change::Reached(PartitionId(id), Epoch(0))).collect();
    story.push(Change::Join(Member { zone: "east".to_owned(), ..Member::new(NodeId(4)) }));
    story.extend(after(&story).plan(&Silent::default()));
    let nodes = vec![NodeId(1), NodeId(4)];
    story.extend([
        Change::Users(7),
        Change::Voters(PartitionId(1), Epoch(7), nodes.clone()),
        Change::Ready(Epoch(8), Participant::Source(PartitionId(1))),
        Change::Ready(Epoch(8), Participant::Engine(NodeId(1), EngineId(0))),
    ]);
    for step in [Step::Begin(vec![nodes.clone(); 2]), Step::Pause, Step::Seal(nodes), Step::Switch]
    {
        story.push(Change::Reshard(after(&story).epoch(), step));
    }
    story
}

/// A node joins a cluster with eventual keyspaces, and another one hands a partition over to it.
fn handover() -> Vec<Change> {
    let mut story = vec![Change::Join(Member::new(NodeId(4)))];
    story.extend(founded_with(EVENTUAL, &story).plan(&Silent::default()));
    let ring = founded_with(EVENTUAL, &story);
    let (id, row) = ring.rows().find(|(_, row)| row.is_moving()).expect("a move has begun");
    story.extend(row.leavers().map(|node| Change::Left(id, row.epoch, node)));
    story.push(Change::Reached(id, row.epoch));
    story
}

/// A ring that has begun to make a keyspace eventual.
fn closing() -> Ring {
    let mut ring = after(&[Change::Raise(Epoch(0), Level::EVENTUAL)]);
    ring.set(Setting::Kind(Keyspace(3), Kind::Eventual)).expect("nothing is in its way");
    ring
}
