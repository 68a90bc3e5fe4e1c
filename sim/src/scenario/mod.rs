//! Scenarios: scripted stories of what happens to a cluster, replayed the same way each time.
//! `scenarios/README.md` describes the language.

mod attempt;
mod dialog;
mod faults;
mod parse;
mod play;
mod settings;
mod state;
mod syntax;

use std::fmt;

pub(crate) use attempt::{Attempt, attempt};

use crate::options::Options;
use crate::run::{self, Finding};
use crate::settings::{Setting, changed};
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

/// The settings of a scenario that differ from the defaults.
pub fn settings_of(text: &str) -> Result<Vec<Setting>, Error> {
    options_of(text).map(|options| changed(&options))
}

/// The same scenario with another seed.
pub fn reseeded(text: &str, seed: u64) -> String {
    let line = |line: &str| {
        if !line.starts_with("cluster ") {
            return format!("{line}\n");
        }
        let words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
        let words: Vec<_> = words.filter(|word| !word.starts_with("seed=")).collect();
        format!("{} seed={seed}\n", words.join(" "))
    };
    text.lines().map(line).collect()
}

fn options_of(text: &str) -> Result<Options, Error> {
    match &parse::parse(text)?[0].action {
        syntax::Action::Cluster { options, .. } => Ok(Options::clone(options)),
        _ => unreachable!("a scenario begins with `cluster`"),
    }
}

/// The violation or unmet expectation of a scenario.
pub(crate) fn finding(text: &str) -> Result<Option<Finding>, Error> {
    attempt(text).map(|attempt| attempt.finding)
}

/// Plays a scenario.
pub fn replay(text: &str) -> Result<Report, Error> {
    Ok(play_once(&parse::parse(text)?, Trace::new(true))?.0)
}

/// Plays a scenario and fills a trace, which has to be enabled. Where digests differ, the report
/// also names the keys.
pub fn replay_traced(text: &str, trace: Trace) -> Result<(Report, Trace), Error> {
    let lines = parse::parse(text)?;
    let (mut report, world) = play_once(&lines, trace)?;
    let Some(mut world) = world else { return Ok((report, Trace::default())) };
    if let Some(what) = &mut report.failed {
        what.extend(world.differing_keys(|trace| play_once(&lines, trace).ok()?.1));
    }
    let trace = world.finish_trace(report.failed.as_deref());
    Ok((report, trace))
}

fn play_once(lines: &[syntax::Line], trace: Trace) -> Result<(Report, Option<World>), Error> {
    let mut world = None;
    let prepare = |world: &mut World| world.trace = trace;
    let played = run::catch(|| play::play(lines, &mut world, prepare));
    let failed = match played {
        Ok(result) => result?,
        Err(panic) => Some(format!("Assertion: {panic}")),
    };
    let mut trace = String::new();
    let mut hash = 0;
    if let Some(world) = &mut world {
        trace = world.trace.take();
        hash = world.hash.value();
    }
    Ok((Report { trace, failed, hash }, world))
}
