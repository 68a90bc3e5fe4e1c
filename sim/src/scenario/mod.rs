//! Scenarios: scripted stories of what happens to a cluster, replayed the same way each time.
//! `scenarios/README.md` describes the language.

mod attempt;
mod faults;
mod parse;
mod play;
mod settings;
mod syntax;

use std::fmt;

pub(crate) use attempt::{Attempt, attempt};

use crate::run;
use crate::trace::Trace;
use crate::world::World;

/// The result of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The trace, in virtual milliseconds.
    pub trace: String,
    /// The violation or unmet expectation, if there was one.
    pub failed: Option<String>,
    /// Hash of all inputs and outputs.
    pub hash: u64,
}

/// A line that cannot be parsed or carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The line number, from 1 on.
    pub line: usize,
    /// A description of the mistake.
    pub what: String,
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "line {}: {}", self.line, self.what)
    }
}

impl std::error::Error for Error {}

/// Whether a scenario can be parsed. Plays nothing.
pub fn check(text: &str) -> Result<(), Error> {
    parse::parse(text).map(drop)
}

/// Plays a scenario.
pub fn replay(text: &str) -> Result<Report, Error> {
    let lines = parse::parse(text)?;
    let mut world = None;
    let played = run::catch(|| play::play(&lines, &mut world, |it| it.trace = Trace::new(true)));
    let mut failed = match played {
        Ok(result) => result?,
        Err(panic) => Some(format!("Assertion: {panic}")),
    };
    let (mut trace, mut hash) = (String::new(), 0);
    if let Some(world) = &mut world {
        let world: &mut World = world;
        failed = failed.or_else(|| world.violation().map(ToString::to_string));
        trace = world.trace.take();
        hash = world.hash.value();
    }
    Ok(Report { trace, failed, hash })
}
