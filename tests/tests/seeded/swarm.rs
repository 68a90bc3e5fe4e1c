//! Plays a few seeds of the simulator, or a hundred at full volume. `driftless-sim swarm` plays
//! many more, and demands that they reach each situation and command.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use driftless_sim::coverage::meetings::ENOUGH_SEEDS;
use driftless_sim::draw::draw;
use driftless_sim::run::{Outcome, run};
use driftless_sim::testing::{by_volume, called_on_this_thread, uncalled};
use driftless_tests::cargo::root;

/// The seeds of `cargo test`, and how many of them are played twice.
const FEW_SEEDS: u64 = 20;
const FEW_TWICE: usize = 4;
/// The same at full volume.
const SEEDS: u64 = 100;
const TWICE: usize = 10;
/// Seeds that are added at a time, until each input was called.
const MORE: u64 = 25;
/// If no seed ends within this time, one never will. Most take a fraction of a second.
const TIME_LIMIT: Duration = Duration::from_mins(4);

/// The methods of the core that seeds have called.
static CALLED: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

/// Plays seeds on all cores. Returns their outcomes in order. Panics if a seed does not end.
fn play(Range { start, end }: Range<u64>) -> Vec<Outcome> {
    let begun = Instant::now();
    let next = Arc::new(AtomicU64::new(start));
    let (sender, receiver) = channel();
    for _ in 0..thread::available_parallelism().map_or(1, Into::into) {
        let next = Arc::clone(&next);
        let sender = sender.clone();
        // A scoped thread would be joined, even after the test has failed.
        thread::spawn(move || {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= end {
                    CALLED.lock().expect("no thread panics here").extend(called_on_this_thread());
                    return;
                }
                let is_closed = sender.send((seed, None)).is_err();
                if is_closed || sender.send((seed, Some(run(draw(seed))))).is_err() {
                    return;
                }
            }
        });
    }
    drop(sender);
    let mut seeds: BTreeMap<u64, Option<Outcome>> = BTreeMap::new();
    loop {
        match receiver.recv_timeout(TIME_LIMIT) {
            Ok((seed, outcome)) => drop(seeds.insert(seed, outcome)),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {
                let seed =
                    seeds.iter().find_map(|(seed, outcome)| outcome.is_none().then_some(seed));
                let seed = *seed.expect("a running thread has begun a seed");
                panic!("seed {seed} does not end; {}", reproduce(seed));
            }
        }
    }
    println!("{} seeds in {:?}", seeds.len(), begun.elapsed());
    seeds
        .into_values()
        .map(|outcome| outcome.expect("every seed that was begun has ended"))
        .collect()
}

fn reproduce(seed: u64) -> String {
    format!("to reproduce it:\ncargo run --release -p driftless-sim -- run --seed {seed} --trace")
}

#[test]
fn no_seed_violates_an_invariant() {
    let outcomes = play_without_violation(0..by_volume(FEW_SEEDS, SEEDS));
    check_determinism(&outcomes[..by_volume(FEW_TWICE, TWICE)]);
    check_inputs(outcomes.len() as u64);
}

fn play_without_violation(seeds: Range<u64>) -> Vec<Outcome> {
    let outcomes = play(seeds.clone());
    assert_eq!(outcomes.len() as u64, seeds.end - seeds.start);
    for (seed, outcome) in seeds.zip(&outcomes) {
        if let Some(finding) = &outcome.failed {
            panic!("seed {seed}: {}: {}\n{}", finding.checker, finding.what, reproduce(seed));
        }
    }
    outcomes
}

/// The first seeds together call each public method of a turn. `next`: the first unplayed one.
fn check_inputs(mut next: u64) {
    let source = root().join("core/src/engine");
    let missing = || uncalled("Turn", &source, &CALLED.lock().expect("no thread panics here"));
    while !missing().is_empty() && next < ENOUGH_SEEDS {
        play_without_violation(next..next + MORE);
        next += MORE;
    }
    assert_eq!(missing(), [""; 0], "no seed calls these inputs: see sim/src/coverage/calls.rs");
}

/// Plays the first seeds again: equal seeds give equal hashes, and different ones do not.
fn check_determinism(first: &[Outcome]) {
    let second = play(0..first.len() as u64);
    for (seed, (first, second)) in (0..).zip(first.iter().zip(&second)) {
        assert_eq!(first.hash, second.hash, "seed {seed} gave two hashes; {}", reproduce(seed));
        assert_eq!(first.failed, second.failed, "seed {seed}");
    }
    let mut hashes: Vec<u64> = first.iter().map(|outcome| outcome.hash).collect();
    hashes.sort_unstable();
    hashes.dedup();
    assert_eq!(hashes.len(), first.len(), "different seeds give different hashes");
}
