//! Shrinks a failing run to a short scenario that fails in the same way: see `failure.rs`.
//!
//! The run first becomes a scenario that states its settings and the actions of its nemesis. Then
//! the passes of `passes.rs` propose simpler ones. Each candidate is written, parsed and played as
//! any scenario is, so the result is exactly what was tested.

mod candidate;
pub(crate) mod failure;
mod passes;

use std::collections::BTreeSet;

use crate::hardware::queue::{MS, SECOND, Time};
use crate::options::Options;
use crate::planted;
use crate::run::Finding;
use crate::scenario::{Attempt, attempt};
use candidate::{Candidate, Faults, Step};
use failure::Failure;

/// How many simulation events shrinking plays, unless its caller wants another limit.
pub const EVENTS: u64 = 3_000_000;
/// A scenario goes on for at least this long after its violation, which may come later in the next
/// candidate, or after a change of the core.
const SLACK: Time = 500 * MS;

/// A short scenario that fails as a run does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shrunk {
    /// The scenario. It does not name the planted bug, and passes without it.
    pub text: String,
    /// Its violation.
    pub finding: Finding,
    /// The number of candidates that were played.
    pub runs: u64,
    /// Whether the events ran out, so that more of them may give a shorter scenario.
    pub is_cut_short: bool,
}

/// Shrinks the run of these options. It proposes no more candidates once they have played this
/// number of simulation events, so the result depends on nothing else.
///
/// # Errors
/// If the run does not fail, or fails without its planted bug too.
pub fn shrink(options: &Options, events: u64) -> Result<Shrunk, String> {
    let whole = Candidate::of_run(options);
    let played = attempt(&whole.text()).map_err(|error| error.to_string())?;
    let Some(finding) = played.finding.clone() else { return Err("the run does not fail".into()) };
    let mut shrinker = Shrinker {
        best: Best { candidate: whole, finding, generated: Vec::new() },
        rejected: BTreeSet::new(),
        is_careful: false,
        runs: 1,
        events_left: events,
    };
    shrinker.accept(shrinker.best.candidate.clone(), played.clone());
    if !shrinker.passes_without_bug(&shrinker.best.candidate.text()) {
        return Err("the run fails without the planted bug too".into());
    }
    shrinker.pass(|shrinker| {
        let stated = shrinker.best.candidate.with_steps(played.emitted.clone());
        shrinker.tries(Candidate { faults: Faults::Background, ..stated });
    });
    for pass in passes::ALL {
        shrinker.pass(pass);
    }
    let Best { candidate, finding, .. } = shrinker.best;
    Ok(Shrunk {
        text: candidate.text(),
        finding,
        runs: shrinker.runs,
        is_cut_short: shrinker.events_left == 0,
    })
}

/// The simplest scenario so far.
#[derive(Clone, Debug)]
struct Best {
    candidate: Candidate,
    finding: Finding,
    /// The commands of its generated clients.
    generated: Vec<Step>,
}

#[derive(Debug)]
struct Shrinker {
    best: Best,
    /// The texts of the candidates that were of no use.
    rejected: BTreeSet<String>,
    /// Whether each candidate is also played without the bug.
    is_careful: bool,
    runs: u64,
    events_left: u64,
}

impl Shrinker {
    /// Runs a pass. Few candidates fail without the bug, so only its result is played that way. If
    /// that fails, the pass is repeated with care.
    fn pass(&mut self, pass: impl Fn(&mut Self)) {
        let before = self.best.clone();
        pass(self);
        let text = self.best.candidate.text();
        if !self.is_careful && text != before.candidate.text() && !self.passes_without_bug(&text) {
            self.best = before;
            self.is_careful = true;
            pass(self);
        }
    }

    /// Plays a candidate, which becomes the best one if it fails as that does.
    fn tries(&mut self, candidate: Candidate) -> bool {
        let text = candidate.text();
        if text == self.best.candidate.text() {
            return true;
        }
        let mut relations = self.best.candidate.relations().into_iter().zip(candidate.relations());
        let breaks_relation = relations.any(|(held, holds)| held && !holds);
        if self.events_left == 0 || breaks_relation || self.rejected.contains(&text) {
            return false;
        }
        let is_wanted = |played: &Attempt, wanted: &Finding| {
            played.finding.as_ref().is_some_and(|found| Failure::of(found) == Failure::of(wanted))
        };
        if let Some(played) = self.play(&text)
            && is_wanted(&played, &self.best.finding)
            && (!self.is_careful || self.passes_without_bug(&text))
        {
            self.accept(candidate, played);
            return true;
        }
        self.rejected.insert(text);
        false
    }

    /// Keeps a candidate, without the steps and phases behind its violation.
    fn accept(&mut self, mut candidate: Candidate, played: Attempt) {
        if played.took < candidate.end {
            candidate.steps.retain(|(at, _)| *at <= played.took);
            candidate.end = candidate.end.min((played.took + SLACK).next_multiple_of(SECOND));
            candidate.finishes = false;
            if played.took < candidate.begin {
                candidate.faults = Faults::None;
            }
        }
        let finding = played.finding.expect("only a candidate that fails is accepted");
        self.best = Best { candidate, finding, generated: played.generated };
    }

    fn passes_without_bug(&mut self, text: &str) -> bool {
        planted::chosen().is_none()
            || planted::without_bug(|| self.play(text)).is_some_and(|it| it.finding.is_none())
    }

    /// Plays a scenario, unless its settings contradict each other.
    fn play(&mut self, text: &str) -> Option<Attempt> {
        let played = attempt(text).ok()?;
        self.runs += 1;
        self.events_left = self.events_left.saturating_sub(played.events);
        Some(played)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::draw::draw;
    use crate::run::run;
    use crate::testing::by_volume;

    #[test]
    fn the_actions_of_a_seed_repeat_its_run() {
        for options in (0..by_volume(3, 12)).map(draw) {
            let seed = options.seed;
            let drawn = Candidate::of_run(&options);
            let played = attempt(&drawn.text()).expect("it parses");
            assert_eq!(played.hash, run(options).hash, "seed {seed}");
            let stated =
                Candidate { faults: Faults::Background, ..drawn.with_steps(played.emitted) };
            let again = attempt(&stated.text()).expect("it parses");
            assert_eq!(again.hash, played.hash, "seed {seed}:\n{}", stated.text());
        }
    }

    #[test]
    fn a_run_that_passes_cannot_be_shrunk() {
        assert_eq!(shrink(&Options::quiet(1, 1), EVENTS), Err("the run does not fail".into()));
    }
}
