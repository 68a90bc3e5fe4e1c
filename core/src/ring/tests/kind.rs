//! The level of a cluster, and the change of a keyspace's kind.

use alloc::string::String;

use super::*;
use crate::ids::Keyspace;

fn set(ring: &mut Ring, name: &str, value: &str) -> Result<(), String> {
    let outcome = Setting::parse(name, value).and_then(|setting| ring.set(setting));
    assert_eq!(Ring::decode(&ring.encode()).as_ref(), Ok(&*ring));
    outcome
}

fn apply(ring: &mut Ring, change: Change) {
    let change = [change];
    assert_eq!(Change::decode(&Change::encode(&change)).unwrap(), change);
    ring.apply(&change[0]);
    assert_eq!(Ring::decode(&ring.encode()).as_ref(), Ok(&*ring));
}

/// A ring that has just begun to close keyspace 3, and its epoch.
fn closing() -> (Ring, Epoch) {
    let mut ring = ring_of(3);
    let raise = Change::Raise(ring.epoch(), Level::EVENTUAL);
    apply(&mut ring, raise);
    set(&mut ring, "kind.3", "eventual").unwrap();
    let since = ring.epoch();
    (ring, since)
}

#[test]
fn at_the_first_level_no_kind_changes_the_ring() {
    let mut ring = ring_of(3);
    let before = ring_of(3);
    assert!(set(&mut ring, "kind.3", "eventual").is_err());
    assert_eq!(set(&mut ring, "kind.3", "consensus"), Ok(()));
    apply(&mut ring, Change::Raise(Epoch(before.epoch().0 - 1), Level::EVENTUAL));
    assert_eq!(ring, before);
}

#[test]
fn a_closed_keyspace_becomes_eventual_for_good() {
    let (mut ring, since) = closing();
    assert_eq!(ring.wanted_closed(), Some((since, KeyspaceSet(8))));
    assert_eq!(ring.plan(&Silent::default()), None, "it does not settle meanwhile");
    apply(&mut ring, Change::EndClosing(Epoch(since.0 - 1), Ok(())));
    assert!(ring.eventual_keyspaces().is_empty());
    apply(&mut ring, Change::EndClosing(since, Ok(())));
    assert_eq!(ring.partitioning_for(Keyspace(3)).first(), PartitionId(17));
    assert_eq!((ring.settings().ack[3], ring.wanted_closed()), (Ack::Reachable, None));
    assert_eq!((settle(&mut ring, &[]), ring.is_settled()), (0, true));
    let why = "an eventual keyspace cannot go back: an absent replica may hold writes";
    assert_eq!(set(&mut ring, "kind.3", "consensus"), Err(why.into()));

    set(&mut ring, "kind.4", "eventual").unwrap();
    let end = Change::EndClosing(ring.epoch(), Ok(()));
    apply(&mut ring, end);
    assert_eq!((ring.eventual_keyspaces(), ring.rows().count()), (KeyspaceSet(24), 1 + 16 + 16));
}

#[test]
fn a_failed_attempt_opens_the_keyspace_at_a_later_epoch() {
    let (mut ring, since) = closing();
    apply(&mut ring, Change::EndClosing(since, Err(Failure::HasKeys)));
    apply(&mut ring, Change::EndClosing(since, Ok(())));
    assert_eq!(ring.wanted_closed(), Some((Epoch(since.0 + 1), KeyspaceSet(0))));
    let note = "keyspace 3 has keys: save them, flush it, set its kind, and load them";
    assert_eq!(ring.notes(&Silent::default()), [note]);
    set(&mut ring, "kind.3", "consensus").unwrap();
    assert!(ring.notes(&Silent::default()).is_empty() && ring.wanted_closed().is_some());
}

#[test]
fn a_change_of_kind_and_a_resharding_exclude_each_other() {
    let (mut ring, since) = closing();
    assert!(set(&mut ring, "kind.4", "eventual").is_err_and(|why| why.contains("keyspace 3")));
    set(&mut ring, "partitions", "4").unwrap();
    assert_eq!(ring.plan(&Silent::default()), None);
    let begin = Step::Begin(vec![nodes(&[1, 2, 3]); 4]);
    assert!(!ring.is_changed_by(&Change::Reshard(ring.epoch(), begin)));
    apply(&mut ring, Change::EndClosing(since, Err(Failure::TooSlow)));
    settle(&mut ring, &[]);
    assert!(ring.reshard().is_some());
    assert!(set(&mut ring, "kind.3", "eventual").is_err_and(|why| why.contains("resharding")));
}
