//! A swarm that goes on after its failures, and sorts them by cause.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::process::Command;
use std::sync::Mutex;

use driftless_sim::options::Options;
use driftless_sim::run::Finding;
use driftless_sim::swarm::{causes, swarm_until};
use serde_json::Value;

#[test]
fn a_panic_fails_only_its_seed() {
    let world = |seed: u64| {
        assert_ne!(seed, 0, "a panic before the run");
        // With too many nodes, the run itself panics.
        Some(Options::quiet(seed, if seed % 2 == 1 { 9 } else { 3 }))
    };
    let failed = Mutex::new(BTreeMap::new());
    let note = |seed: u64, finding: &Finding| {
        failed.lock().unwrap().insert(seed, finding.clone());
        ControlFlow::Continue(())
    };
    assert_eq!(swarm_until(0..5, 1, &world, &|_| (), &note).seeds, 5);
    let seeds: Vec<_> = causes(&failed.lock().unwrap()).into_iter().map(|it| it.seeds).collect();
    assert_eq!(seeds, [vec![1, 3], vec![0]]);
}

#[test]
fn a_planted_bug_is_refused_with_the_command_that_has_it() {
    let words = ["run", "--seed", "0", "--bug", "quorum-is-half"];
    let output = Command::new(env!("CARGO_BIN_EXE_driftless-sim")).args(words).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("sim/mutants.py play"), "{said}");
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn a_fault_that_is_asked_for_is_no_violation_in_a_calm_seed() {
    let seed = (0..1_000).find(|seed| driftless_sim::draw::draw(*seed).is_calm()).unwrap();
    let line = format!("swarm --seeds {seed}..{} --seconds 5 --fault crash --json", seed + 1);
    let swarm =
        Command::new(env!("CARGO_BIN_EXE_driftless-sim")).args(line.split(' ')).output().unwrap();
    let sum: Value = serde_json::from_slice(&swarm.stdout).unwrap();
    assert!(swarm.status.success() && sum["faults"].as_u64() > Some(0), "{line}: {sum}");
}
