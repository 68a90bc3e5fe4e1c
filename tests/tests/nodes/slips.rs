//! Slips of an operator: central cells of their table, and what the table does not show.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use driftless_tests::ring;
use driftless_tests::slips::{Cell, Column, Outcome, Slip};
use redis::{Commands as _, Connection, cmd};
use rustix::process::Signal;

fn check(slip: &str, column: Column, expected: Outcome) {
    let cell = Cell { slip: Slip::named(slip).unwrap(), column };
    match cell.play(binary()) {
        Ok(outcome) => assert_eq!(outcome, expected, "repeat it: {}", cell.command()),
        Err(error) => panic!("{error}\nrepeat it: {}", cell.command()),
    }
}

#[test]
fn unreadable_logs_end_the_start_and_stay_as_they_are() {
    check("unreadable-logs", Column::All, Outcome::Refuses);
}

#[test]
fn a_running_node_warns_once_it_has_lost_the_rights_to_its_directory() {
    let slip = Slip::named("unreadable-directory-running").unwrap();
    let cell = Cell { slip, column: Column::Lone };
    // It may or may not need another file meanwhile.
    assert_eq!(cell.play(binary()).err(), None, "repeat it: {}", cell.command());
}

#[test]
fn a_cluster_without_its_logs_waits_until_they_are_back() {
    check("deleted-logs", Column::All, Outcome::Refuses);
}

#[test]
fn a_cluster_repairs_a_node_without_the_folders_of_its_engines() {
    check("deleted-engines", Column::One, Outcome::Serves);
}

#[test]
fn a_lone_node_without_its_identity_does_not_begin_anew() {
    check("deleted-identity", Column::Lone, Outcome::Refuses);
}

#[test]
fn logs_that_are_emptied_under_a_cluster_cost_no_key() {
    check("emptied-logs-running", Column::All, Outcome::Refuses);
}

#[test]
fn a_running_node_leaves_the_files_alone_that_have_replaced_its_own() {
    check("replaced-directory-running", Column::Lone, Outcome::Refuses);
}

fn client(cluster: &Cluster, at: usize) -> Connection {
    until("the node serves", || {
        let mut client = connect(&cluster.url(at)).ok()?;
        cmd("DBSIZE").exec(&mut client).ok().map(|()| client)
    })
}

/// Waits until a node has ended by itself. Returns its error.
fn await_end(cluster: &mut Cluster, at: usize) -> String {
    until("the node ends", || cluster.has_ended(at).then_some(()));
    cluster.kill(at);
    cluster.log(at).lines().rfind(|line| line.starts_with("driftless: ")).unwrap().to_owned()
}

/// Deletes a directory at once, even if its node is about to add a file.
fn delete(directory: &Path) {
    let away = directory.with_extension("away");
    fs::rename(directory, &away).unwrap();
    until("it is deleted", || fs::remove_dir_all(&away).ok());
}

fn export(given: &Path) -> Output {
    let mut export = Command::new(binary());
    export.arg("export").arg(given).arg("--output").arg(given.join("keys.resp"));
    export.output().unwrap()
}

#[test]
fn an_idle_node_notices_that_its_directory_is_gone_and_writes_all_of_it_again() {
    let mut cluster = Cluster::start(1, &["--engines=2", "--partitions=4", "--eventual=1"]);
    ring::settled(&cluster, 0);
    let mut before = client(&cluster, 0);
    before.set_ex::<_, _, ()>("session", "open", 10_000).unwrap();
    before.rpush::<_, _, ()>("queue", (0..5_000).collect::<Vec<_>>()).unwrap();
    cmd("ACL").arg(&["SETUSER", "ann", "on", ">secret", "+@all", "~*"]).exec(&mut before).unwrap();
    cmd("SELECT").arg(1).exec(&mut before).unwrap();
    until("it is written", || before.set::<_, _, ()>("visits", 7).ok());

    for _ in 0..2 {
        delete(&cluster.data_dir(0));
        let said = await_end(&mut cluster, 0);
        assert!(said.contains("has written its keys again"), "{said}");
        assert!(export(&cluster.data_dir(0)).status.success());
        cluster.restart(0);
        let mut after = client(&cluster, 0);
        cmd("AUTH").arg(&["ann", "secret"]).exec(&mut after).unwrap();
        assert!((1..=10_000).contains(&after.ttl::<_, i64>("session").unwrap()));
        assert_eq!(after.llen("queue"), Ok(5_000));
        cmd("SELECT").arg(1).exec(&mut after).unwrap();
        assert_eq!(until("it is served", || after.get::<_, Option<u8>>("visits").ok()), Some(7));
    }
    assert!(!cluster.log(0).contains("damage"), "{}", cluster.log(0));
    cluster.stop(0);
    cluster.restart(0);
    client(&cluster, 0);
    assert_eq!(cluster.log(0).matches("starts with keys that it has saved").count(), 2);
}

#[test]
fn a_directory_that_is_deleted_during_the_stop_stays_deleted() {
    let mut cluster = Cluster::start(1, &["--engines=6", "--partitions=6", "--fsync=never"]);
    client(&cluster, 0).set::<_, _, ()>("old", 1).unwrap();
    // The node finds the signal and the loss at the same moment.
    cluster.signal(0, Signal::STOP);
    cluster.begin_stop(0);
    delete(&cluster.data_dir(0));
    cluster.signal(0, Signal::CONT);
    assert_eq!(cluster.stop(0), Some(0), "{}", cluster.log(0));
    assert!(!cluster.data_dir(0).exists(), "{}", cluster.log(0));
}

/// A young node stores its first rings, so its stop has files to add.
#[test]
fn a_deletion_right_after_the_signal_leaves_nothing() {
    for nodes in [1, 1, 1, 3, 3] {
        let mut cluster = Cluster::start(nodes, &[]);
        client(&cluster, 0).set::<_, _, ()>("key", 1).unwrap();
        let directory = cluster.data_dir(0);
        assert!(directory.join("founded").exists(), "the mark is not left to the stop");
        cluster.begin_stop(0);
        until("it stops", || cluster.log(0).find("stops: "));
        fs::remove_dir_all(&directory).unwrap();
        assert_eq!(cluster.stop(0), Some(0), "{}", cluster.log(0));
        assert!(!directory.exists(), "{}", cluster.log(0));
    }
}

#[test]
fn a_rescue_that_has_begun_finishes_after_a_stop() {
    let mut cluster = Cluster::start(1, &["--engines=6", "--partitions=6", "--fsync=never"]);
    let mut before = client(&cluster, 0);
    (0..30).for_each(|key| before.set::<_, _, ()>(key, key).unwrap());
    delete(&cluster.data_dir(0));
    until("it begins", || cluster.log(0).contains("saves its keys").then_some(()));
    assert_eq!(cluster.stop(0), Some(1), "{}", cluster.log(0));
    cluster.restart(0);
    assert_eq!(cmd("DBSIZE").query(&mut client(&cluster, 0)), Ok(30));
}

#[test]
fn a_node_does_not_start_beside_rescued_keys_until_the_operator_has_chosen() {
    let mut cluster = Cluster::start(1, &[]);
    let mut other = Cluster::start(1, &[]);
    client(&cluster, 0).set::<_, _, ()>("owner", "own").unwrap();
    client(&other, 0).set::<_, _, ()>("owner", "other").unwrap();
    other.stop(0);
    let directory = cluster.data_dir(0);
    fs::rename(&directory, directory.with_extension("away")).unwrap();
    fs::rename(other.data_dir(0), &directory).unwrap();
    await_end(&mut cluster, 0);
    let said = cluster.refusal(0);
    assert!(said.contains("were replaced") && said.contains("rescued"), "{said}");

    fs::rename(directory.join("rescued"), other.data_dir(0)).unwrap();
    for (nodes, owner) in [(&mut cluster, "other"), (&mut other, "own")] {
        nodes.restart(0);
        assert_eq!(client(nodes, 0).get("owner"), Ok(owner.to_owned()));
    }
}

/// The directories of founders that have ended just before they stored their first ring.
#[test]
fn founders_that_have_only_lost_their_ring_go_on_with_their_logs() {
    let mut cluster = Cluster::start(3, &[]);
    ring::settled(&cluster, 0);
    client(&cluster, 0).set::<_, _, ()>("key", "value").unwrap();
    (0..3).for_each(|at| cluster.kill(at));
    for at in 0..3 {
        // The log ends before the record of that ring.
        let folder = cluster.data_dir(at).join("engine-0");
        let log = fs::read(folder.join("segment-1.log")).unwrap();
        let is_record = |at: &usize| log[at + 12] == 6 && log[at + 16..at + 20] == [0xFF; 4];
        let end = (0..log.len() - 20).step_by(8).find(is_record).unwrap();
        fs::remove_dir_all(&folder).unwrap();
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("segment-1.log"), &log[..end]).unwrap();
        cluster.restart(at);
    }
    ring::settled(&cluster, 0);
    client(&cluster, 1).set::<_, _, ()>("key", "new").unwrap();
}

#[test]
fn a_first_start_that_has_crashed_still_founds() {
    let mut cluster = Cluster::reserved(3);
    cluster.set_founders(&[]);
    cluster.found_at_once();
    for at in 0..2 {
        cluster.restart(at);
        let log = cluster.data_dir(at).join("engine-0/segment-1.log");
        until("the engine has begun", || log.exists().then_some(()));
    }
    (0..2).for_each(|at| cluster.kill(at));
    fs::remove_dir_all(cluster.data_dir(1).join("engine-0")).unwrap();
    (0..3).for_each(|at| cluster.restart(at));
    client(&cluster, 1).set::<_, _, ()>("key", "value").unwrap();
}

#[test]
fn the_logs_of_a_lone_node_are_of_use_without_its_identity() {
    let mut cluster = Cluster::start(1, &["--max-disk=4mb"]);
    let mut before = client(&cluster, 0);
    let directory = cluster.data_dir(0);
    let has_snapshot = || {
        let mut files = fs::read_dir(directory.join("engine-0")).unwrap().flatten();
        files.any(|file| file.file_name().to_string_lossy().starts_with("snapshot-1-"))
    };
    before.set::<_, _, ()>("key", "value").unwrap();
    until("there is a snapshot", || {
        before.set::<_, _, ()>("ballast", "x".repeat(100_000)).ok().filter(|()| has_snapshot())
    });
    cluster.stop(0);
    let identity = fs::read_to_string(directory.join("node.toml")).unwrap();
    fs::write(directory.join("node.toml"), "").unwrap();
    let said = String::from_utf8(export(directory.parent().unwrap()).stderr).unwrap();
    assert!(said.contains("node.toml"), "{said}");
    assert!(cluster.refusal(0).contains("node.toml is missing or empty"));
    cluster.set_arguments(0, &["--accept-loss", "--founding", "explicit"]);
    let spare = directory.join("node.toml.spare");
    fs::rename(&spare, directory.join("aside")).unwrap();
    assert!(cluster.refusal(0).contains("node.toml.spare cannot be read either"));
    fs::rename(directory.join("aside"), &spare).unwrap();
    cluster.restart(0);
    assert_eq!(client(&cluster, 0).get("key"), Ok("value".to_owned()));
    // With another secret, the digests of the snapshots would be wrong.
    assert_eq!(fs::read_to_string(directory.join("node.toml")).unwrap(), identity);
}

#[test]
fn a_directory_that_has_lost_all_but_one_sign_of_its_past_is_not_new() {
    let mut cluster = Cluster::start(1, &[]);
    let directory = cluster.data_dir(0);
    until("the directory is marked", || directory.join("founded").exists().then_some(()));
    cluster.stop(0);
    let whole = directory.with_extension("whole");
    fs::rename(&directory, &whole).unwrap();
    for sign in ["founded", "node.toml", "engine-0"] {
        fs::create_dir(&directory).unwrap();
        fs::rename(whole.join(sign), directory.join(sign)).unwrap();
        let said = cluster.refusal(0);
        assert!(said.contains("missing") && said.contains("--accept-loss"), "{sign}: {said}");
        cluster.wipe(0);
    }
}
