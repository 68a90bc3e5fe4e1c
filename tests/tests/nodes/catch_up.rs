//! A leader feeds a lagging follower from its files.

use std::fs;
use std::ops::Range;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use redis::{Commands as _, cmd};

use crate::recording::{folder, replay};

const VALUE_BYTES: usize = 100_000;

/// Writes the values of some rounds to 40 keys: 4 MB in each round.
fn write(cluster: &Cluster, at: usize, rounds: Range<u8>) {
    let mut client = until("the node takes a connection", || connect(&cluster.url(at)).ok());
    for (round, key) in rounds.flat_map(|round| (0..40).map(move |key| (round, key))) {
        until("a key is written", || client.set::<_, _, ()>(key, vec![round; VALUE_BYTES]).ok());
    }
}

/// The leader of the keys, and a follower.
fn roles(cluster: &Cluster) -> (usize, usize) {
    let leads = |at: &usize| {
        let url = format!("redis://{}", cluster.cluster_address(*at));
        connect(&url).and_then(|mut client| client.exists::<_, bool>(0)).is_ok()
    };
    let leader = until("a node leads", || (0..3).find(leads));
    (leader, (leader + 1) % 3)
}

/// Waits until a follower counts, and has the values of a round.
fn await_follower(cluster: &Cluster, (leader, follower): (usize, usize), round: u8) {
    let mut client = connect(&cluster.url(leader)).unwrap();
    until("all replicas have a write", || {
        client.set::<_, _, ()>("mark", round).ok()?;
        cmd("WAIT").arg(2).arg(500).query::<u8>(&mut client).ok().filter(|count| *count == 2)
    });
    let mut client = connect(&cluster.url(follower)).unwrap();
    cmd("READONLY").exec(&mut client).unwrap();
    for key in 0..40 {
        until("the follower has the last value", || {
            client.get::<_, Vec<u8>>(key).ok().filter(|value| *value == vec![round; VALUE_BYTES])
        });
    }
}

fn logged(cluster: &Cluster, text: &str) -> usize {
    (0..3).map(|at| cluster.log(at).matches(text).count()).sum()
}

#[test]
fn a_follower_gets_what_it_missed_from_the_log_files_and_the_recording_replays() {
    let folder = folder("catch-up");
    let mut cluster = Cluster::start_steady(3, &["--record", folder.to_str().unwrap()]);
    write(&cluster, 0, 0..1);
    let (leader, follower) = roles(&cluster);
    cluster.kill(follower);
    write(&cluster, leader, 1..4);
    cluster.restart(follower);
    await_follower(&cluster, (leader, follower), 3);
    assert!(logged(&cluster, "sends the log on disk") > 0);
    assert_eq!(logged(&cluster, "sends a snapshot"), 0);
    assert_eq!(cluster.stop(leader), Some(0));
    let (code, said) = replay(&folder.join(format!("node{}-run1", leader + 1)), &[]);
    assert_eq!(code, 0, "{said}");
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn a_follower_gets_a_copy_if_the_log_is_larger_than_the_keys() {
    let mut cluster = Cluster::start_steady(3, &[]);
    write(&cluster, 0, 0..1);
    let (leader, follower) = roles(&cluster);
    cluster.kill(follower);
    write(&cluster, leader, 1..11);
    cluster.restart(follower);
    await_follower(&cluster, (leader, follower), 10);
    assert!(logged(&cluster, "sends a snapshot") > 0);
    assert_eq!(logged(&cluster, "cannot read"), 0);
}

#[test]
fn a_copy_stops_at_the_disk_limit_of_its_receiver_and_the_majority_goes_on() {
    let mut cluster = Cluster::start_steady(3, &[]);
    let (leader, follower) = roles(&cluster);
    cluster.kill(follower);
    let mut client = connect(&cluster.url(leader)).unwrap();
    for (_, key) in (0..3).flat_map(|round| (100..340).map(move |key| (round, key))) {
        until("a key is written", || client.set::<_, _, ()>(key, vec![1_u8; VALUE_BYTES]).ok());
    }
    cluster.set_variable(follower, "DRIFTLESS_MAX_DISK", "16mb");
    cluster.restart(follower);
    until("the status names the disk", || {
        let problems = get(cluster.http_address(leader), "/status").json()["problems"].to_string();
        problems.contains("needs more disk for its copy").then_some(())
    });
    let files = fs::read_dir(cluster.data_dir(follower).join("engine-0")).unwrap();
    let largest = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).max();
    assert!(largest < Some(16 << 20), "{largest:?}");
    client.del::<_, ()>((100..340).collect::<Vec<_>>()).unwrap();
    write(&cluster, leader, 0..1);
    await_follower(&cluster, (leader, follower), 0);
}

#[test]
fn the_copies_of_all_engines_share_the_disk_limit() {
    let flags = ["--engines=4", "--partitions=4", "--fsync=never"];
    let mut cluster = Cluster::start_steady(3, &flags);
    cluster.kill(2);
    let mut client = connect(&cluster.url(0)).unwrap();
    // The copy of each engine would fit by itself. The logs are too long to be sent instead.
    for key in (0..4).flat_map(|_| 0..400) {
        until("a key is written", || client.set::<_, _, ()>(key, vec![1_u8; VALUE_BYTES]).ok());
    }
    cluster.set_variable(2, "DRIFTLESS_MAX_DISK", "16mb");
    cluster.restart(2);
    let snapshot_bytes = || -> u64 {
        let folders = (0..4).map(|engine| cluster.data_dir(2).join(format!("engine-{engine}")));
        let files = folders.filter_map(|folder| fs::read_dir(folder).ok()).flatten().flatten();
        let snapshots = files.filter(|it| it.file_name().to_string_lossy().starts_with("snapshot"));
        snapshots.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
    };
    until("the status names the disk", || {
        let bytes = snapshot_bytes();
        assert!(bytes < 20 << 20, "{bytes}");
        let problems = get(cluster.http_address(0), "/status").json()["problems"].to_string();
        problems.contains("needs more disk for its copy").then_some(())
    });
}
