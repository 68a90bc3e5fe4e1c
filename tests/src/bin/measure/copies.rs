//! `measure copies`: how often a node copies a value in memory, and writes it to disk.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use driftless_tests::cluster::{Cluster, binary};
use driftless_tests::process::written_bytes;

use crate::Failure;
use crate::costs::speed_of;
use crate::redis_server::version_of;

/// The limits, as multiples of the bytes of all values.
const MAX_COPIED: f64 = 3.0;
const MAX_WRITTEN: f64 = 1.5;
const VALUE_BYTES: u64 = 4096;

#[derive(clap::Args, Debug)]
pub(crate) struct Copies {
    /// Number of keys that are overwritten
    #[arg(long, default_value_t = 25_000)]
    keys: u64,
    /// Number of writes
    #[arg(long, default_value_t = 500_000)]
    requests: u64,
}

pub(crate) fn run(&Copies { keys, requests }: &Copies) -> Result<(), Failure> {
    version_of("redis-benchmark")?;
    version_of("valgrind").map_err(|_| "this count needs `valgrind`")?;
    let options = format!("-t set -P 16 -d {VALUE_BYTES} -r {keys}");
    println!("one node with --fsync never; redis-benchmark -c 50 -n {requests} {options}");
    let options: Vec<&str> = options.split(' ').collect();
    let load = |node: &Cluster| speed_of(node.address(0).port(), requests, &options);
    let payload = (requests * VALUE_BYTES) as f64;

    let plain = Cluster::start(1, &["--fsync", "never"]);
    load(&plain)?;
    let written = written_bytes(plain.process(0)) as f64 / payload;
    println!("bytes written to disk: {written:.2} times the values; the limit is {MAX_WRITTEN}");

    let mut counted = under_valgrind(
        r#"--tool=dhat --mode=copy --dhat-out-file="$0.out""#,
        &plain.log_path(0).with_file_name("counted"),
        binary(),
        &[],
    )?;
    load(&counted)?;
    counted.stop(0);
    let copied = total_of(&counted.log(0)).ok_or("Valgrind has printed no total")? as f64 / payload;
    println!("bytes copied in memory: {copied:.2} times the values; the limit is {MAX_COPIED}");

    let is_within = written <= MAX_WRITTEN && copied <= MAX_COPIED;
    is_within.then_some(()).ok_or("a count is above its limit".into())
}

/// Starts a node by a new script. The options of Valgrind may name that script as `$0`.
pub(crate) fn under_valgrind(
    options: &str,
    script: &Path,
    program: &Path,
    flags: &[&str],
) -> Result<Cluster, Failure> {
    std::os::unix::fs::symlink(fs::canonicalize(program)?, script.with_extension("node"))?;
    fs::write(script, format!("#!/bin/sh\nexec valgrind {options} \"$0.node\" \"$@\"\n"))?;
    fs::set_permissions(script, Permissions::from_mode(0o700))?;
    Ok(Cluster::start_program(script, 1, &[&["--fsync", "never"], flags].concat()))
}

/// The number in a line such as `==7== Total:     8,192 bytes in 2 blocks`.
fn total_of(log: &str) -> Option<u64> {
    let (_, rest) = log.split_once("== Total:")?;
    rest.split_whitespace().next()?.replace(',', "").parse().ok()
}
