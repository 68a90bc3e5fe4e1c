//! The record of how each planted bug is shown: by a scenario, or by a seed. `cargo test` plays
//! each entry, so a checker that goes blind fails a test.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use driftless_core::config::Bug;

use super::select;
use crate::draw::draw_with;
use crate::run::{Finding, run};
use crate::scenario::attempt;

/// The command that brings the record up to date.
pub const REFRESH: &str = "cargo run --release -p driftless-sim -- refresh-planted";

const FILE: &str = "sim/planted.txt";

/// What shows a planted bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Witness {
    /// The scenario with this name fails with the bug, and passes without it.
    Scenario(String),
    /// This seed fails with the bug.
    Seed(u64),
}

/// A line of the record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The checker that finds the bug.
    pub checker: String,
    /// Where it does.
    pub witness: Witness,
}

impl fmt::Display for Entry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.witness {
            Witness::Scenario(name) => write!(formatter, "{:<22} scenario {name}", self.checker),
            Witness::Seed(seed) => write!(formatter, "{:<22} seed {seed}", self.checker),
        }
    }
}

/// The record of a repository.
#[derive(Clone, Debug)]
pub struct Record {
    /// The root of the repository.
    pub root: PathBuf,
    /// The entry of each bug that has one.
    pub entries: BTreeMap<Bug, Entry>,
}

impl Record {
    /// Reads `sim/planted.txt` of a repository. Lines of bugs that no longer exist are left out.
    pub fn read(root: &Path) -> Result<Self, String> {
        let mut entries = BTreeMap::new();
        for (at, line) in read(&root.join(FILE))?.lines().enumerate() {
            let (name, checker, witness) = match line.split_whitespace().collect::<Vec<_>>()[..] {
                [] | ["#", ..] => continue,
                [bug, checker, "scenario", name] => (bug, checker, Witness::Scenario(name.into())),
                [bug, checker, "seed", seed] if let Ok(seed) = seed.parse() => {
                    (bug, checker, Witness::Seed(seed))
                }
                _ => {
                    let forms = "`BUG CHECKER scenario NAME` or `BUG CHECKER seed NUMBER`";
                    return Err(format!("{FILE}: line {}: expected {forms}", at + 1));
                }
            };
            let entry = Entry { checker: checker.into(), witness };
            entries.extend(select(Some(name)).first().map(|planted| (planted.bug, entry)));
        }
        Ok(Self { root: root.into(), entries })
    }

    /// Writes that file.
    pub fn write(&self) -> Result<(), String> {
        let head = format!(
            "# Each planted bug, the checker that finds it, and the scenario or seed where it does.\n\
             # This command writes the file: {REFRESH}\n"
        );
        let line = |(bug, entry)| format!("{:<27} {entry}\n", format!("{bug:?}"));
        write(&self.root.join(FILE), &(head + &self.entries.iter().map(line).collect::<String>()))
    }

    /// Plays the entry of a bug. The error says why it does not show the bug.
    pub fn check(&self, bug: Bug) -> Result<(), String> {
        let Entry { checker, witness } = self.entries.get(&bug).ok_or("it has no entry")?;
        let found = match witness {
            Witness::Seed(seed) => run(draw_with(*seed, bug)).failed,
            Witness::Scenario(name) => finding_in(&read(&self.path_of(name))?, bug)?,
        };
        match found.map(|found| found.checker) {
            Some(found) if found == *checker => Ok(()),
            Some(found) => Err(format!("{found} finds it instead of {checker}")),
            None => Err(format!("{checker} no longer finds it")),
        }
    }

    /// The file of a scenario.
    pub(super) fn path_of(&self, name: &str) -> PathBuf {
        self.root.join(format!("scenarios/{name}.scn"))
    }
}

/// The violation of a scenario with a bug. It is an error if it fails without the bug too.
pub(super) fn finding_in(scenario: &str, bug: Bug) -> Result<Option<Finding>, String> {
    let play = |bug| attempt(scenario, bug).map(|it| it.finding).map_err(|it| it.to_string());
    let Some(found) = play(bug)? else { return Ok(None) };
    match play(Bug::None)? {
        Some(other) => Err(format!("its scenario fails without it too: {}", other.what)),
        None => Ok(Some(found)),
    }
}

pub(super) fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))
}
