//! Short runs of the harness. The nightly workflow plays its whole table.

use std::process::Command;

use driftless_tests::cluster::binary;

/// Returns whether the run has passed, and its output.
fn routine(words: &str) -> (bool, String) {
    let mut measure = Command::new(env!("CARGO_BIN_EXE_measure"));
    measure.arg("routine").args(words.split(' ')).arg("--program").arg(binary());
    let output = measure.output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// A cut needs a second loopback address.
#[cfg(target_os = "linux")]
#[test]
fn no_workload_notices_a_cut_or_a_kill() {
    let (passed, said) = routine("--partitions 2 --events cut,kill");
    assert!(passed && said.contains("all 24 cells pass"), "{said}");
}

#[test]
fn a_full_cache_keeps_its_pages_through_restarts() {
    let cache = "--partitions 16 --io-threads 2 --maxmemory-mb 16 --policy allkeys-lru";
    let (passed, said) = routine(&format!("{cache} --events restart"));
    assert!(passed && said.contains("all 1 cells pass"), "{said}");
}

#[test]
fn an_error_fails_the_run_and_is_shown_with_its_command() {
    let (passed, said) = routine("--nodes 1 --maxmemory-mb 2 --policy noeviction --events backup");
    let logs = said.lines().find_map(|line| line.strip_prefix("  the logs are in "));
    std::fs::remove_dir_all(logs.expect(&said)).unwrap();
    assert!(!passed && said.contains("cache at node 1: SET: OOM"), "{said}");
    assert!(said.contains("--maxmemory-mb 2 --policy noeviction --events backup"), "{said}");
}
