//! Plays a few seeds of the simulator, or a few hundred at full volume. `driftless-sim swarm` plays
//! many more.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use driftless_sim::check::Searched;
use driftless_sim::coverage::Coverage;
use driftless_sim::draw::draw;
use driftless_sim::rows::RowCounts;
use driftless_sim::run::{Outcome, run};
use driftless_sim::testing::{by_volume, called_on_this_thread, is_full_volume, uncalled};
use driftless_tests::cargo::root;

/// The seeds of `cargo test`, and how many of them are played twice.
const FEW_SEEDS: u64 = 20;
const FEW_TWICE: usize = 4;
/// The same at full volume. It takes this many seeds to reach each situation.
const SEEDS: u64 = driftless_sim::meetings::ENOUGH_SEEDS;
const TWICE: usize = 20;
/// Seeds that are added at a time, until each command was applied.
const MORE: u64 = 25;
/// Less than one seed in a hundred hits these, so only long swarms have to.
const RARE_WINDOWS: [&str; 4] = ["StandIn+", "SwitchUnknown+", "Sealed+", "LevelRises+"];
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
    if is_full_volume() {
        check_coverage(outcomes);
    }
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
    while !missing().is_empty() && next < SEEDS {
        play_without_violation(next..next + MORE);
        next += MORE;
    }
    assert_eq!(missing(), [""; 0], "no seed calls these inputs: see sim/src/calls.rs");
}

/// The first seeds together reach each situation, command, window and pair of features.
fn check_coverage(mut outcomes: Vec<Outcome>) {
    let mut rows = RowCounts::default();
    for outcome in &outcomes {
        rows.add(&outcome.counts.rows);
    }
    // The rarest commands may need more seeds.
    let mut next = outcomes.len() as u64;
    while !rows.missing().is_empty() && next < driftless_sim::rows::ENOUGH_SEEDS {
        for outcome in play_without_violation(next..next + MORE) {
            rows.add(&outcome.counts.rows);
            outcomes.push(outcome);
        }
        next += MORE;
    }
    let mut searched = Searched::default();
    let mut coverage = Coverage::default();
    for outcome in outcomes {
        searched.add(outcome.counts.searched);
        coverage.add(&outcome.counts.coverage);
    }
    let given_up = searched.percent_given_up();
    // The search gives up 0.4 % in 100,000 seeds. In a few hundred, one long history can be 2 %.
    assert!(given_up < 3.0, "the search for a linearization gave up {given_up:.2} % of operations");
    for (situation, count) in coverage.iter() {
        assert!(count > 0, "no seed reached {situation:?}");
    }
    assert!(rows.missing().is_empty(), "no seed applied {:?}", rows.missing());
    let mut missed = coverage.windows().missed();
    missed.retain(|count| !RARE_WINDOWS.iter().any(|rare| count.starts_with(rare)));
    assert_eq!(missed, [""; 0], "no seed has hit these windows");
    assert_eq!(coverage.meetings().never(), [], "these features have never met on a key");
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
