//! Nodes that start on old copies of their data directories.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::get;
use driftless_tests::ring;
use redis::Commands as _;

use crate::guards::lost_disks::{connect, problems, restart_with};

fn copy_of(cluster: &Cluster, at: usize) -> PathBuf {
    cluster.data_dir(at).with_extension("copy")
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-R").args([from, to]).status().unwrap().success());
}

fn write(cluster: &Cluster, at: usize, key: &str) {
    until("it is written", || connect(cluster, at).set::<_, _, ()>(key, 1).ok());
}

fn keys(cluster: &Cluster, at: usize) -> Vec<String> {
    let mut keys: Vec<String> = until("it serves", || connect(cluster, at).keys("*").ok());
    keys.sort();
    keys
}

/// The notes and the backup of an export that is incomplete.
fn export(directories: &[PathBuf]) -> (String, String) {
    let mut export = Command::new(binary());
    let output = export.arg("export").args(directories).args(["--output", "-"]).output().unwrap();
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stderr), text(&output.stdout))
}

#[test]
fn a_witness_stops_a_second_history_whose_files_are_then_set_aside() {
    let mut cluster = Cluster::start(3, &["--patience-ms", "500"]);
    ring::settled(&cluster, 1);
    write(&cluster, 0, "shared");
    (0..3).for_each(|at| cluster.kill(at));
    (0..2).for_each(|at| copy(&cluster.data_dir(at), &copy_of(&cluster, at)));
    (0..3).for_each(|at| cluster.restart(at));
    write(&cluster, 2, "real");
    until("the third node has it", || {
        let mut client = connect(&cluster, 2);
        redis::cmd("READONLY").exec(&mut client).ok()?;
        client.exists("real").ok().filter(|exists: &bool| *exists)
    });
    cluster.stop(2);

    for at in 0..2 {
        cluster.kill(at);
        fs::remove_dir_all(cluster.data_dir(at)).unwrap();
        copy(&copy_of(&cluster, at), &cluster.data_dir(at));
    }
    // The second start gives the old copies a higher term than the real disks have.
    for _ in 0..2 {
        cluster.running().into_iter().for_each(|at| cluster.kill(at));
        (0..2).for_each(|at| cluster.restart(at));
        write(&cluster, 0, "other");
    }
    assert_eq!(keys(&cluster, 0), ["other", "shared"]);

    cluster.restart(2);
    let said = until("status names both histories", || {
        Some(problems(&cluster, 0)).filter(|said| said.contains("at nodes 1, 2"))
    });
    assert!(said.contains("two histories") && said.contains("at node 3, and"), "{said}");
    assert!(said.contains("--accept-loss"), "{said}");
    connect(&cluster, 0).set::<_, _, ()>("stopped", 1).unwrap_err();

    (0..3).for_each(|at| cluster.kill(at));
    let (notes, backup) = export(&[0, 1, 2].map(|at| cluster.data_dir(at)));
    assert!(notes.contains("has another history at nodes 1, 2"), "{notes}");
    assert!(backup.contains("\r\nreal\r\n") && !backup.contains("\r\nother\r\n"), "{backup}");

    restart_with(&mut cluster, &["--accept-loss"]);
    until("all replicas are repaired", || (problems(&cluster, 0) == "[]").then_some(()));
    assert_eq!(keys(&cluster, 0), ["real", "shared"]);

    // One disk cannot prove that it has all writes of its history.
    let (_, backup) = export(&[cluster.data_dir(0).join("set-aside/1")]);
    assert!(backup.contains("\r\nother\r\n") && !backup.contains("\r\nreal\r\n"), "{backup}");

    let aside = |at| cluster.data_dir(at).join("set-aside");
    assert_eq!(fs::metadata(aside(0).join("1")).unwrap().permissions().mode() & 0o777, 0o700);
    let notes = || get(cluster.http_address(2), "/status").json()["notes"].to_string();
    until("status names the files", || notes().find("`set-aside` of nodes 1, 2"));
    fs::remove_dir_all(aside(0)).unwrap();
    until("status forgets deleted files", || notes().find("`set-aside` of node 2"));
}
