//! The record of how each planted bug is shown: by a scenario, or by a seed. `cargo test` plays
//! each entry, so a checker that goes blind fails a test.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs, iter};

use driftless_core::config::Bug;

use super::needs::promising;
use super::select;
use super::witness::{self, OTHER_SEEDS};
use crate::draw::draw_with;
use crate::run::run;
use crate::scenario::finding;

/// The command that brings the record up to date.
pub const REFRESH: &str = "cargo run --release -p driftless-sim -- refresh-planted";

/// The names of the scenarios that a refresh writes begin with this. It changes no others.
pub(super) const PREFIX: &str = "planted/";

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

    /// Plays the entry of a bug, if need be at other seeds. The error says why it does not show the
    /// bug.
    pub fn check(&self, bug: Bug) -> Result<(), String> {
        self.play(bug).map(drop)
    }

    /// Why a refresh should replace the entry of a bug, if it should.
    pub fn why_outdated(&self, bug: Bug) -> Option<String> {
        match self.play(bug) {
            Ok(Standing::Current) => None,
            Ok(Standing::Reseeded) => Some("only another seed shows it".into()),
            Err(why) => Some(why),
        }
    }

    fn play(&self, bug: Bug) -> Result<Standing, String> {
        let Entry { checker, witness } = self.entries.get(&bug).ok_or("it has no entry")?;
        let is_current = match witness {
            Witness::Seed(seed) => {
                let others = promising(bug, seed + 1, OTHER_SEEDS as u64);
                let mut runs = iter::once(draw_with(*seed, bug)).chain(others).map(run);
                let tries =
                    runs.position(|run| run.failed.is_some_and(|it| it.checker == *checker));
                tries.ok_or_else(|| format!("{checker} no longer finds it"))? == 0
            }
            Witness::Scenario(name) => {
                let text = read(&self.path_of(name))?;
                let shown = witness::show(&text, |text| finding(text, bug), |it| it == checker)?;
                shown.scenario == text || !name.starts_with(PREFIX)
            }
        };
        Ok(if is_current { Standing::Current } else { Standing::Reseeded })
    }

    /// The file of a scenario.
    pub(super) fn path_of(&self, name: &str) -> PathBuf {
        self.root.join(format!("scenarios/{name}.scn"))
    }
}

/// An entry that works.
enum Standing {
    Current,
    /// It needs further tries, which a refresh can save.
    Reseeded,
}

pub(super) fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))
}
