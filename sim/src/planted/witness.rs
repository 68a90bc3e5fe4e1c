//! A witness is a scenario or a seed that shows a planted bug. Any change of timing may let its run
//! miss the bug, so it gets further tries with other random numbers.

use std::iter;

use driftless_core::config::Bug;

use crate::machines::releases::SEED_PERIOD;
use crate::run::Finding;
use crate::scenario::{self, Error};

/// The tries of a witness after the one with its own seed.
pub(super) const OTHER_SEEDS: usize = 100;

/// A scenario that has shown a bug.
pub(super) struct Shown {
    /// Its text, with the seed that it took.
    pub(super) scenario: String,
    pub(super) finding: Finding,
}

/// Looks for a seed with which a scenario passes, but fails with a bug. `play` plants that bug, and
/// `is_finder` accepts the name of a checker. The error tells what happened with the own seed.
pub(super) fn show(
    scenario: &str,
    play: impl Fn(&str) -> Result<Option<Finding>, Error>,
    is_finder: impl Fn(&str) -> bool,
) -> Result<Shown, String> {
    // Other seeds must not hide a fault of the real code.
    passes(scenario)?;
    let fails = |scenario: String| match play(&scenario).map_err(|error| error.to_string())? {
        Some(finding) if is_finder(&finding.checker) => Ok(Shown { scenario, finding }),
        Some(other) => Err(format!("{} finds it instead: {}", other.checker, other.what)),
        None => Err("its scenario does not fail".to_owned()),
    };
    fails(scenario.into()).or_else(|why| {
        let mut shown = reseeded(scenario).filter_map(|other| fails(other).ok());
        shown.find(|shown| passes(&shown.scenario).is_ok()).ok_or(why)
    })
}

fn passes(scenario: &str) -> Result<(), String> {
    let failed = scenario::finding(scenario, Bug::None).map_err(|error| error.to_string())?;
    failed.map_or(Ok(()), |it| Err(format!("its scenario fails without it: {}", it.what)))
}

/// A scenario with each of the other seeds in its `cluster` line.
fn reseeded(scenario: &str) -> impl Iterator<Item = String> {
    let own = scenario::seed_of(scenario).expect("it has been played");
    let seeds = iter::successors(Some(own), |seed| seed.checked_add(SEED_PERIOD));
    seeds.skip(1).take(OTHER_SEEDS).map(move |seed| {
        let line = |line: &str| {
            if !line.starts_with("cluster ") {
                return format!("{line}\n");
            }
            let words: Vec<_> = line.split(' ').filter(|it| !it.starts_with("seed=")).collect();
            format!("{} seed={seed}\n", words.join(" "))
        };
        scenario.lines().map(line).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The scenario that shows a bug which only this try finds. The first try has the number 0.
    fn shown_by(scenario: &str, lucky: u64) -> Result<String, String> {
        let play = |text: &str| {
            let finding = Finding { checker: "Durable".into(), what: String::new() };
            Ok((scenario::seed_of(text)? == 3 + lucky * SEED_PERIOD).then_some(finding))
        };
        show(scenario, play, |checker| checker == "Durable").map(|shown| shown.scenario)
    }

    #[test]
    fn a_witness_tries_its_own_seed_and_a_hundred_more() {
        let scenario = "cluster seed=3 nodes=1\n";
        assert_eq!(shown_by(scenario, 0), Ok(scenario.into()));
        let last = format!("cluster nodes=1 seed={}\n", 3 + 100 * SEED_PERIOD);
        assert_eq!(shown_by(scenario, 100), Ok(last));
        assert_eq!(shown_by(scenario, 101), Err("its scenario does not fail".into()));
    }

    #[test]
    fn a_witness_must_pass_without_its_bug() {
        let failed = shown_by("cluster seed=3 nodes=1\nexpect seen never within 1ms\n", 0);
        assert!(failed.is_err_and(|why| why.starts_with("its scenario fails without it")));
    }
}
