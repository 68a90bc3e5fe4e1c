//! A local cluster is its folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use driftless_tests::cluster::binary;
use driftless_tests::info::connect;
use driftless_tests::launched::Launched;
use redis::Commands as _;

/// The folder of a cluster, which is stopped and deleted after the test.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        cluster(&self.0, &["stop"]);
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn cluster(folder: &Path, words: &[&str]) -> Output {
    Command::new(binary())
        .arg("cluster")
        .args(words)
        .arg("--data-dir")
        .arg(folder)
        .output()
        .unwrap()
}

#[test]
fn a_copy_is_a_cluster_of_its_own_and_a_moved_one_keeps_its_keys() {
    let mut original = Launched::start(1);
    let url = original.url(0);
    let home = original.directory().to_owned();
    let order = || connect(&url).unwrap().get::<_, String>("order").unwrap();
    connect(&url).unwrap().set::<_, _, ()>("order", "paid").unwrap();
    original.stop();

    let copy = Folder(home.with_extension("copy"));
    let moved = Folder(home.with_extension("moved"));
    assert!(Command::new("cp").arg("-r").args([&home, &copy.0]).status().unwrap().success());
    assert!(cluster(&copy.0, &["start", "--detach"]).status.success());
    assert_eq!(order(), "paid");
    connect(&url).unwrap().set::<_, _, ()>("order", "trial").unwrap();
    let beside = String::from_utf8(cluster(&home, &["start", "--detach"]).stderr).unwrap();
    assert!(beside.contains("another copy of this cluster"), "{beside}");
    drop(copy);

    fs::rename(&home, &moved.0).unwrap();
    assert!(cluster(&moved.0, &["start", "--detach"]).status.success());
    assert_eq!(order(), "paid");
    assert!(!home.exists());
}
