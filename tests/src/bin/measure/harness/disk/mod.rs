//! Slow disks without root, and without a hook in the node: a preloaded library replaces its syncs
//! by waits. Nothing is really synced, so these disks do not suit power cuts.

#[expect(dead_code, reason = "only the library syncs")]
mod model;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use driftless_tests::cargo::root;
use driftless_tests::cluster::Cluster;

use crate::Failure;
pub(super) use model::Disk;

const LIBRARY: &str = "libslow_disk.so";

/// Prepares a node for [`slow_down`]. Returns the library that it must preload.
pub(super) fn install(cluster: &mut Cluster, at: usize) -> Result<PathBuf, Failure> {
    cluster.set_variable(at, model::VARIABLE, &speed_file(cluster).to_string_lossy());
    let library = cluster.log_path(at).with_file_name(LIBRARY);
    if !library.exists() {
        let mut rustc = Command::new("rustc");
        rustc.current_dir(root()).arg("tests/src/bin/measure/harness/disk/preload.rs");
        rustc.args(["--edition=2024", "--crate-type=cdylib", "--allow=dead_code", "-o"]);
        let status = rustc.arg(&library).status();
        if !status.map_err(|error| format!("a slow disk needs rustc: {error}"))?.success() {
            return Err("the library of the slow disk does not compile".into());
        }
    }
    Ok(library)
}

/// Gives each node a disk of this speed, also the nodes that start later.
pub(super) fn slow_down(cluster: &Cluster, disk: Disk) -> Result<(), Failure> {
    for at in cluster.running() {
        let mapped = fs::read_to_string(format!("/proc/{}/maps", cluster.process(at)));
        if !mapped.is_ok_and(|it| it.contains(LIBRARY)) {
            return Err("a slow disk needs Linux, and a dynamically linked program".into());
        }
    }
    Ok(fs::write(speed_file(cluster), disk.to_text())?)
}

fn speed_file(cluster: &Cluster) -> PathBuf {
    cluster.log_path(0).with_file_name("disk")
}
