//! Damage to the only replica of a partition, in a cluster of several nodes.

use std::fs;
use std::ops::Range;
use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::{Commands as _, cmd};
use rustix::process::Signal;

/// The last node has no vote on the ring, so the ring can change without it.
const NODES: usize = 4;
/// The first node has all keys.
const ONE_COPY: &[&str] = &["--replication-factor=1", "--partitions=1"];
/// Nodes wait long for a silent one. So a move to a suspended node begins, and is not called off.
const PATIENT: &[&str] =
    &["--election-timeout-ms=20s", "--lease-ms=400", "--patience-ms=30s", "--probe-ms=3s"];

fn start(flags: &[&str]) -> Cluster {
    let cluster = Cluster::start(NODES, &[ONE_COPY, flags].concat());
    assert_eq!(ring::settled(&cluster, 1).held(0), [1]);
    cluster
}

fn value(key: usize) -> String {
    format!("<value {key}>")
}

fn write(cluster: &Cluster, keys: Range<usize>) {
    let mut client = connect(&cluster.url(0)).unwrap();
    keys.for_each(|key| client.set(key, value(key)).unwrap());
}

/// Flips a bit of a value in the log of a node.
fn damage(cluster: &Cluster, node: usize, key: usize) {
    let file = cluster.data_dir(node).join("engine-0/segment-1.log");
    let value = value(key);
    let mut bytes = fs::read(&file).unwrap();
    let at = bytes.windows(value.len()).position(|it| it == value.as_bytes()).unwrap();
    bytes[at] ^= 1;
    fs::write(file, bytes).unwrap();
}

/// Flips a bit in each file of the ring.
fn damage_ring(cluster: &Cluster, node: usize) {
    let partition = format!("-{}-", u32::MAX);
    for entry in fs::read_dir(cluster.data_dir(node).join("engine-0")).unwrap().flatten() {
        if entry.file_name().to_string_lossy().contains(&partition) {
            let mut bytes = fs::read(entry.path()).unwrap();
            bytes[20] ^= 1;
            fs::write(entry.path(), bytes).unwrap();
        }
    }
}

fn set_flags(cluster: &mut Cluster, flags: &[&str]) {
    cluster.set_founders(&[ONE_COPY, flags].concat());
}

fn missing(cluster: &Cluster, at: usize, keys: Range<usize>) -> Vec<usize> {
    let mut get = cmd("MGET");
    get.arg(keys.clone().collect::<Vec<_>>());
    let values: Vec<Option<String>> =
        until("the node serves", || get.query(&mut connect(&cluster.url(at)).ok()?).ok());
    keys.zip(values).filter(|(_, value)| value.is_none()).map(|(key, _)| key).collect()
}

/// The keys that are lost if key 5 of 40 is damaged during a move. One receiver has nothing by
/// then, and the others have the first `received` keys.
fn lost_in_a_move(received: usize) -> Vec<usize> {
    let mut cluster = start(PATIENT);
    (0..NODES).for_each(|at| cluster.await_caught_up(at));
    cluster.signal(NODES - 1, Signal::STOP);
    cmd("RING")
        .arg(&["SET", "factor"])
        .arg(NODES)
        .exec(&mut connect(&cluster.url(0)).unwrap())
        .unwrap();
    write(&cluster, 0..received);
    let log = cluster.data_dir(1).join("engine-0/segment-1.log");
    let last = value(received - 1);
    until("the receiver has them", || String::from_utf8_lossy(&fs::read(&log).ok()?).find(&last));
    (1..NODES).for_each(|at| cluster.kill(at));
    write(&cluster, received..40);
    cluster.kill(0);
    damage(&cluster, 0, 5);
    let said = cluster.refusal(0);
    assert!(said.contains("--accept-loss"), "{said}");

    set_flags(&mut cluster, &["--accept-loss"]);
    (0..NODES).for_each(|at| cluster.restart(at));
    let lost = missing(&cluster, 0, 0..40);
    assert_eq!(ring::settled(&cluster, 2).held(NODES - 1), [1]);
    (0..NODES).for_each(|at| cluster.await_caught_up(at));
    (0..NODES).for_each(|at| cluster.kill(at));
    for at in 0..NODES {
        assert_eq!(missing_on_disk(&cluster, at, 0..40), lost, "node {}", at + 1);
    }
    lost
}

fn missing_on_disk(cluster: &Cluster, at: usize, keys: Range<usize>) -> Vec<usize> {
    let directory = cluster.data_dir(at);
    let mut export = Command::new(binary());
    let file = directory.with_extension("export");
    export.arg("export").arg(directory).arg("--output").arg(&file).output().unwrap();
    let text = String::from_utf8_lossy(&fs::read(file).unwrap()).into_owned();
    keys.filter(|key| !text.contains(&value(*key))).collect()
}

#[test]
fn the_source_of_a_move_keeps_its_keys_behind_the_damage() {
    assert_eq!(lost_in_a_move(10), [5]);
}

#[test]
fn a_complete_receiver_replaces_the_damaged_source() {
    assert_eq!(lost_in_a_move(40), [0; 0]);
}

#[test]
fn an_accepted_loss_outlasts_a_crash_and_excuses_no_further_damage() {
    let mut cluster = start(&[]);
    write(&cluster, 0..40);
    (0..NODES).for_each(|at| cluster.kill(at));
    damage(&cluster, 0, 5);
    // The node waits for the others, so it makes no snapshot.
    set_flags(&mut cluster, &[PATIENT, &["--accept-loss"]].concat());
    let before = cluster.log(0).len();
    cluster.restart(0);
    until("it has read its disk", || cluster.log(0)[before..].find("is ready for other nodes"));
    cluster.kill(0);

    set_flags(&mut cluster, &[]);
    let file = |name| cluster.data_dir(0).join("engine-0").join(name);
    let log = file("segment-1.log");
    let marker = file("accepted-loss");
    let accepted = fs::read(&log).unwrap();
    damage(&cluster, 0, 20);
    let said = cluster.refusal(0);
    assert!(said.contains("--accept-loss"), "{said}");

    fs::write(log, accepted).unwrap();
    (0..NODES).for_each(|at| cluster.restart(at));
    assert_eq!(missing(&cluster, 0, 0..40), [5]);
    until("the remaining keys are saved", || (!marker.exists()).then_some(()));
    cluster.kill(0);
    cluster.restart(0);
    assert_eq!(missing(&cluster, 0, 0..40), [5]);
}

/// Three nodes, of which only the returned one has the keys 0 to 39.
fn with_lowered_factor() -> (Cluster, usize) {
    let cluster = Cluster::start(3, &["--partitions=1"]);
    let founded = ring::settled(&cluster, 1).epoch();
    let mut client = connect(&cluster.url(0)).unwrap();
    cmd("RING").arg(&["SET", "factor", "1"]).exec(&mut client).unwrap();
    let layout = ring::settled(&cluster, founded + 1);
    let only = (0..3).find(|at| layout.held(*at) == [1]).unwrap();
    write(&cluster, 0..40);
    (cluster, only)
}

#[test]
fn a_node_without_its_ring_keeps_a_replica_that_has_become_the_only_one() {
    let (cluster, only) = with_lowered_factor();
    check_damage_with_ring(cluster, only);
}

#[test]
fn the_loss_of_a_replica_that_waits_for_its_ring_is_on_record() {
    let (mut cluster, only) = with_lowered_factor();
    (0..3).for_each(|at| cluster.kill(at));
    damage(&cluster, only, 5);
    damage_ring(&cluster, only);
    cluster.set_founders(&["--partitions=1", "--accept-loss"]);
    let before = cluster.log(only).len();
    cluster.restart(only);
    until("it has read its disk", || cluster.log(only)[before..].find("is ready for other nodes"));
    cluster.kill(only);
    let record = fs::read_to_string(cluster.data_dir(only).join("engine-0/accepted-loss")).unwrap();
    assert!(record.contains("partition 1 lacks 1 entries and 0 chunks"), "{record}");

    cluster.set_founders(&["--partitions=1"]);
    (0..3).for_each(|at| cluster.restart(at));
    assert_eq!(missing(&cluster, only, 0..40), [5]);
}

/// Damages the ring of a node, and its only copy of the keys 0 to 39.
pub(crate) fn check_damage_with_ring(mut cluster: Cluster, only: usize) {
    cluster.kill(only);
    damage(&cluster, only, 5);
    damage_ring(&cluster, only);

    let said = cluster.refusal(only);
    assert!(said.contains("partition 1") && said.contains("--accept-loss"), "{said}");

    cluster.set_founders(&["--partitions=1", "--accept-loss"]);
    cluster.restart(only);
    assert_eq!(missing(&cluster, only, 0..40), [5]);
}
