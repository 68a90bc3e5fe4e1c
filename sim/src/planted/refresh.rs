//! Finds a new entry for a planted bug whose entry is missing or no longer works.

use std::fs;

use driftless_core::config::Bug;

use super::needs::promising;
use super::record::{Entry, PREFIX, Record, Witness, read, write};
use super::witness::{self, Shown};
use crate::check::planted::Planted;
use crate::run::Finding;
use crate::scenario;
use crate::shrink::{Shrunk, shrink, wrap};

/// The most lines of a scenario that is kept, with its comments.
pub const MOST_LINES: usize = 40;
/// The most words of a paragraph of those comments.
const MOST_WORDS: usize = 45;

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
    let bug = planted.bug;
    let name = name_of(planted.bug);
    let path = record.path_of(&name);
    let keep = |text: String, checker| {
        write(&path, &text)?;
        Ok(Some(Entry { checker, witness: Witness::Scenario(name.clone()) }))
    };
    let revived = read(&path).and_then(|old| revive(record, planted, &old));
    if let Ok(Shown { scenario, finding }) = revived {
        return keep(story(record, bug, &finding)? + &scenario, finding.checker);
    }
    for options in promising(bug, effort.first_seed, effort.seeds) {
        // That is an error if the seed passes, or fails without the bug too.
        let Ok(Shrunk { text, finding, .. }) = shrink(&options, effort.events) else { continue };
        let text = story(record, bug, &finding)? + &text;
        if text.lines().count() <= MOST_LINES {
            return keep(text, finding.checker);
        }
        _ = fs::remove_file(&path);
        return Ok(Some(Entry { checker: finding.checker, witness: Witness::Seed(options.seed) }));
    }
    Ok(None)
}

/// A stale scenario without its comments, and with a seed by which a known checker finds its bug.
fn revive(record: &Record, planted: &Planted, stale: &str) -> Result<Shown, String> {
    let lines = stale.lines().filter(|line| !line.starts_with('#'));
    let same: String = lines.flat_map(|line| [line, "\n"]).collect();
    let recorded = record.entries.get(&planted.bug).map(|entry| &entry.checker);
    let is_known =
        |name: &str| recorded.is_some_and(|it| it == name) || planted.finders.contains(&name);
    witness::show(&same, |text| scenario::finding(text, planted.bug), is_known)
}

/// The name of a bug's scenario, such as `planted/quorum_is_half`.
fn name_of(bug: Bug) -> String {
    let mut name = String::new();
    for letter in format!("{bug:?}").chars() {
        name.extend(letter.is_uppercase().then_some('_').into_iter().chain(letter.to_lowercase()));
    }
    format!("{PREFIX}{}", &name[1..])
}

/// The first comment of a bug's scenario: the documentation of the bug, and what the checker sees.
fn story(record: &Record, bug: Bug, finding: &Finding) -> Result<String, String> {
    let source = read(&record.root.join("core/src/config/bug.rs"))?;
    let before = source.split(&format!("\n    {bug:?},")).next().unwrap_or_default();
    let mut lines: Vec<_> =
        before.lines().rev().map_while(|it| it.trim().strip_prefix("///")).collect();
    lines.reverse();
    let comment = |text: String| {
        wrap("#", "#", &text.split_whitespace().take(MOST_WORDS).collect::<Vec<_>>())
    };
    // The moment and the place in the source change too often to be quoted.
    let what = finding.what.split_once(" us: ").map_or(&*finding.what, |(_, what)| what);
    let what = what.rsplit_once(" (core/").map_or(what, |(what, _)| what);
    let what = what.lines().next().unwrap_or_default();
    Ok(comment(format!("The planted bug {bug:?}: {}", lines.concat()))
        + &comment(format!("With it, {} reports: {what}", finding.checker)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planted::select;

    #[test]
    fn a_refresh_finds_missing_entries_and_mends_stale_ones() {
        let root = std::env::temp_dir().join(format!("driftless-refresh-{}", std::process::id()));
        for folder in ["scenarios/planted", "core/src/config", "sim"] {
            fs::create_dir_all(root.join(folder)).expect("it is a temporary folder");
        }
        write(&root.join("core/src/config/bug.rs"), "    /// It forgets.\n    LifeReused,\n")
            .expect("its folder exists");
        let planted = select(Some("life-reused"))[0];
        let bug = Bug::LifeReused;
        let mut record = Record { root: root.clone(), entries: <_>::default() };
        let path = record.path_of("planted/life_reused");
        let effort = Effort { first_seed: 0, seeds: 20, events: 100_000 };
        for why in ["it has no entry", "its scenario does not fail"] {
            assert_eq!(record.check(bug), Err(why.into()));
            let entry = refresh(&record, &planted, effort).expect("it can write");
            record.entries.insert(bug, entry.expect("any restart shows it"));
            record.write().expect("its folder exists");
            assert_eq!(Record::read(&root).and_then(|read| read.check(bug)), Ok(()));
            let text = read(&path).expect("it was written");
            assert!(text.starts_with("# The planted bug LifeReused: It forgets.\n"), "{text}");
            write(&path, "cluster timeline nodes=1\nat 1ms end\n").expect("its folder exists");
        }
        fs::remove_dir_all(root).expect("it is a temporary folder");
    }
}
