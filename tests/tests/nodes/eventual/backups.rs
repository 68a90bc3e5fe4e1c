//! Backups of eventual keyspaces at a node without a majority.

use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};

use crate::eventual::{ask, await_healthy, open, refusal, reply};

/// Runs the client at the first node, and returns its notes.
fn cli(cluster: &Cluster, arguments: &[&str]) -> String {
    let mut client = Command::new(binary());
    client.args(["cli", "-p", &cluster.address(0).port().to_string()]).args(arguments);
    let output = client.output().expect("the client starts and ends");
    let notes = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{arguments:?}: {notes}");
    notes
}

/// Saves and loads the keys of the last node, before and after its restart.
fn save_alone(keyspaces: &str, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start(3, &["--eventual", keyspaces]);
    await_healthy(&cluster);
    let client = &mut open(&cluster.url(0));
    reply::<()>(client, "ACL SETUSER ann on nopass ~* +mget");
    until("the node knows the user", || ask::<()>(&mut open(&cluster.url(0)), "AUTH ann x").ok());
    reply::<()>(client, "SET before 1");
    (1..3).for_each(|at| cluster.kill(at));
    reply::<()>(client, "SET after 2");
    for name in ["running.resp", "restarted.rdb"] {
        let path = cluster.log_path(0).with_file_name(name).to_string_lossy().into_owned();
        let target = Cluster::start(1, &[]);
        await_healthy(&target);
        let saved = cli(&cluster, &[&["--save", &path], flags].concat());
        for notes in [saved, cli(&target, &["--load", &path])] {
            assert!(notes.contains("only the eventual keyspaces"), "{notes}");
        }
        let reader = &mut open(&target.url(0));
        reply::<()>(reader, "AUTH ann x");
        assert_eq!(reply::<Vec<u8>>(reader, "MGET before after"), [1, 2]);
        cluster.kill(0);
        cluster.restart(0);
    }
    cluster
}

#[test]
fn consensus_keyspaces_are_left_out_only_on_request() {
    let cluster = save_alone("0", &["--eventual-only"]);
    let client = &mut open(&cluster.url(0));
    assert_eq!(refusal(client, "BACKUP BEGIN SOME"), "ERR syntax error");
    assert!(driftless::reply::is_for_now(&refusal(client, "BACKUP BEGIN")));
}

#[test]
fn a_backup_without_a_majority_prunes_no_earlier_one() {
    let mut cluster = Cluster::start(3, &["--eventual=0-15"]);
    await_healthy(&cluster);
    let folder = cluster.log_path(0).with_extension("saved");
    cluster.kill(0);
    cluster.set_variable(0, "DRIFTLESS_BACKUP_DIR", folder.to_str().unwrap());
    cluster.set_variable(0, "DRIFTLESS_BACKUP_KEEP", "1");
    cluster.set_variable(0, "DRIFTLESS_PATIENCE_MS", "500");
    cluster.restart(0);
    await_healthy(&cluster);
    let save = |cluster: &Cluster| {
        until("it saves", || ask::<()>(&mut open(&cluster.url(0)), "SAVE").ok());
        std::fs::read_dir(&folder).unwrap().count()
    };
    let before = save(&cluster);
    assert_eq!(save(&cluster), before);
    (1..3).for_each(|at| cluster.kill(at));
    assert_eq!(save(&cluster), before + 1);
}

#[test]
fn a_cluster_without_consensus_keyspaces_needs_no_option() {
    save_alone("0-15", &[]);
}
