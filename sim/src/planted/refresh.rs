//! Finds a new entry for a planted bug whose entry is missing or no longer works.

use std::fs;

use driftless_core::config::Bug;

use super::needs::may_show;
use super::record::{Entry, Record, Witness, finder_in, read, write};
use crate::check::planted::Planted;
use crate::draw::draw_with;
use crate::run::run;
use crate::shrink::{Shrunk, shrink, wrap};

/// The most lines of a scenario that is kept, with its comments.
pub const MOST_LINES: usize = 40;
/// The names of the scenarios that a refresh writes begin with this. It changes no others.
const PREFIX: &str = "planted_";
/// The seeds with which a stale scenario is tried.
const OTHER_SEEDS: u64 = 100;
/// A hunt looks at this many seeds for each one that it may play.
const SKIPPED: u64 = 1_000;

/// How much a refresh may spend on one bug.
#[derive(Clone, Copy, Debug)]
pub struct Effort {
    /// The first seed of a hunt.
    pub first_seed: u64,
    /// The most seeds that it plays.
    pub seeds: u64,
    /// The simulation events for shrinking.
    pub events: u64,
}

/// Finds an entry for a bug, and writes or removes its scenario. The cheapest way comes first: a
/// stale scenario often fails again with other random numbers.
pub fn refresh(
    record: &Record,
    planted: &Planted,
    effort: Effort,
) -> Result<Option<Entry>, String> {
    let (bug, name) = (planted.bug, name_of(planted.bug));
    let path = record.path_of(&name);
    let in_scenario = |checker, text: &str| {
        write(&path, text)
            .map(|()| Some(Entry { checker, witness: Witness::Scenario(name.clone()) }))
    };
    if let Some((entry, old)) = record.entries.get(&bug).zip(read(&path).ok()) {
        let shows = |text: &String| finder_in(text, bug) == Ok(Some(entry.checker.clone()));
        if let Some(text) = (1..=OTHER_SEEDS).map(|seed| with_seed(&old, seed)).find(shows) {
            return in_scenario(entry.checker.clone(), &text);
        }
    }
    let seeds = effort.first_seed..effort.first_seed.saturating_add(SKIPPED * effort.seeds);
    let fit = seeds.map(|seed| draw_with(seed, bug)).filter(|options| may_show(bug, options));
    for options in fit.take(effort.seeds as usize) {
        let Some(found) = run(options.clone()).failed else { continue };
        // A seed that fails without the bug too shows nothing.
        let Ok(shrunk) = shrink(&options, effort.events) else { continue };
        let text = story(record, planted, &shrunk)? + &shrunk.text;
        if text.lines().count() <= MOST_LINES {
            return in_scenario(found.checker, &text);
        }
        _ = fs::remove_file(&path);
        return Ok(Some(Entry { checker: found.checker, witness: Witness::Seed(options.seed) }));
    }
    Ok(None)
}

/// The name of a bug's scenario, such as `planted_quorum_is_half`.
fn name_of(bug: Bug) -> String {
    let mut name = PREFIX.trim_end_matches('_').to_owned();
    for letter in format!("{bug:?}").chars() {
        name.extend(letter.is_uppercase().then_some('_').into_iter().chain(letter.to_lowercase()));
    }
    name
}

/// A scenario with another seed in its `cluster` line.
fn with_seed(scenario: &str, seed: u64) -> String {
    let line = |line: &str| {
        if !line.starts_with("cluster ") {
            return format!("{line}\n");
        }
        let words: Vec<_> = line.split(' ').filter(|word| !word.starts_with("seed=")).collect();
        format!("{} seed={seed}\n", words.join(" "))
    };
    scenario.lines().map(line).collect()
}

/// The first comment of a bug's scenario. It quotes the documentation of the bug.
fn story(record: &Record, planted: &Planted, shrunk: &Shrunk) -> Result<String, String> {
    let (bug, source) = (planted.bug, read(&record.root.join("core/src/config/bug.rs"))?);
    let before = source.split(&format!("\n    {bug:?},")).next().unwrap_or_default();
    let mut lines: Vec<_> =
        before.lines().rev().map_while(|it| it.trim().strip_prefix("///")).collect();
    lines.reverse();
    let story = format!(
        "The planted bug {bug:?}: {} What brings it out: {}. {} finds it here.",
        lines.concat(),
        planted.helped_by,
        shrunk.finding.checker
    );
    Ok(wrap("#", "#", &story.split_whitespace().collect::<Vec<_>>()))
}
