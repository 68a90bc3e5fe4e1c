//! The wall clocks of nodes, set through libfaketime.

use std::fs;
use std::path::{Path, PathBuf};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::cmd;

use crate::Failure;

/// Gives a node a clock of its own, from its next start on. Returns the library to preload.
pub(super) fn install(cluster: &mut Cluster, at: usize, offset_s: i64) -> Result<PathBuf, Failure> {
    let file = write(cluster, at, offset_s)?;
    cluster.set_variable(at, "FAKETIME_TIMESTAMP_FILE", &file.to_string_lossy());
    cluster.set_variable(at, "FAKETIME_CACHE_DURATION", "1");
    cluster.set_variable(at, "FAKETIME_DONT_FAKE_MONOTONIC", "1");
    library()
}

/// Sets the distance of some clocks from the machine's, and waits until the nodes show it.
pub(super) fn set(cluster: &Cluster, nodes: &[usize], offset_s: i64) -> Result<(), Failure> {
    for &at in nodes {
        write(cluster, at, offset_s)?;
    }
    for &at in nodes {
        let mut node = connect(&cluster.url(at))?;
        until("the clock has stepped", || {
            let (shown, _): (i64, i64) = cmd("TIME").query(&mut node).ok()?;
            let wanted = (driftless::system::clock::wall().0 / 1_000).cast_signed() + offset_s;
            (shown.abs_diff(wanted) < 60).then_some(())
        });
    }
    Ok(())
}

fn write(cluster: &Cluster, at: usize, offset_s: i64) -> Result<PathBuf, Failure> {
    let [next, file] = ["next", "clock"].map(|end| cluster.log_path(at).with_extension(end));
    fs::write(&next, format!("{offset_s:+}"))?;
    fs::rename(next, &file)?;
    Ok(file)
}

fn library() -> Result<PathBuf, Failure> {
    let debian = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let folders = [debian.as_str(), "/usr/lib", "/usr/lib64", "/usr/local/lib"];
    let files = folders.map(|folder| Path::new(folder).join("faketime/libfaketimeMT.so.1"));
    let advice = "a clock step needs libfaketime. On Debian and Ubuntu: apt install libfaketime";
    Ok(files.into_iter().find(|file| file.exists()).ok_or(advice)?)
}
