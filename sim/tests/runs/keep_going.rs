//! A swarm that goes on after its failures, and sorts them by cause.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::process::Command;
use std::sync::Mutex;

use driftless_sim::options::Options;
use driftless_sim::run::Finding;
use driftless_sim::swarm::{causes, swarm_until};
use serde_json::{Value, json};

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
fn each_report_is_printed_and_belongs_to_one_cause() {
    let simulator = |line: &str| {
        Command::new(env!("CARGO_BIN_EXE_driftless-sim")).args(line.split(' ')).output().unwrap()
    };
    let swarm =
        simulator("swarm --seeds 0..8 --seconds 1 --bug ack-before-durable --keep-going --json");
    let sum: Value = serde_json::from_slice(&swarm.stdout).unwrap();
    assert_eq!((swarm.status.code(), &sum["seeds"]), (Some(1), &json!(8)));
    let causes = sum["causes"].as_array().unwrap();
    let printed = String::from_utf8_lossy(&swarm.stderr);
    let seeds: Vec<_> = causes.iter().flat_map(|it| it["seeds"].as_array().unwrap()).collect();
    assert!(seeds.iter().all(|seed| printed.contains(&format!("seed {seed}: "))), "{printed}");
    assert_eq!(seeds.len(), printed.lines().count());
    assert!(causes[0]["count"].as_u64() > Some(1), "{causes:?}");
    let again = simulator(causes[0]["reproduce"].as_str().unwrap().split_once(" -- ").unwrap().1);
    assert!(String::from_utf8_lossy(&again.stdout).contains(causes[0]["what"].as_str().unwrap()));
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
