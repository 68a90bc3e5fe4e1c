//! Plays a scenario for shrinking: with a trace only if it reads one, and with what the shrinker
//! wants to know of its run.

use super::{Error, parse, play};
use crate::check::names::ASSERTION;
use crate::connections::commands::Generated;
use crate::hardware::queue::Time;
use crate::run::{self, Finding};
use crate::world::{Action, World};

/// The name of the checker where an expectation is not met.
const EXPECTATION: &str = "Expectation";

/// What happened in a scenario.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attempt {
    pub(crate) finding: Option<Finding>,
    /// The moment of the violation, or of the end.
    pub(crate) took: Time,
    pub(crate) events: u64,
    #[cfg(test)]
    pub(crate) hash: u64,
    /// The actions of the nemesis.
    pub(crate) emitted: Vec<(Time, Action)>,
    /// The commands of generated clients.
    pub(crate) generated: Vec<(Time, Action)>,
}

/// Plays a scenario up to its first violation.
pub(crate) fn attempt(text: &str) -> Result<Attempt, Error> {
    let lines = parse::parse(text)?;
    let mut world = None;
    let prepare = |world: &mut World| world.connections.generated = Some(Vec::new());
    let stopped = match run::catch(|| play::play(&lines, &mut world, prepare)) {
        Ok(unmet) => unmet?.map(|what| Finding { checker: EXPECTATION.into(), what }),
        Err(what) => Some(Finding { checker: ASSERTION.into(), what }),
    };
    let Some(mut world) = world else { return Ok(Attempt { finding: stopped, ..<_>::default() }) };
    let has_panicked = stopped.as_ref().is_some_and(|it| it.checker == ASSERTION);
    let violation = world.violation().filter(|_| !has_panicked);
    let found = violation.map(|it| Finding { checker: it.checker.into(), what: it.to_string() });
    Ok(Attempt {
        finding: found.or(stopped),
        took: violation.map_or(world.now(), |it| it.at.0.max(world.machines.last_event)),
        events: world.counts.events,
        #[cfg(test)]
        hash: world.hash.value(),
        emitted: world.emitted().to_vec(),
        generated: world
            .connections
            .generated
            .take()
            .into_iter()
            .flatten()
            .map(as_action)
            .collect(),
    })
}

fn as_action(Generated { at, client, node, words }: Generated) -> (Time, Action) {
    (at, Action::Send { client, node, words })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_can_read_the_trace() {
        for (word, fails) in [("seen", false), ("unseen", true)] {
            let text = format!("cluster nodes=1\nclient c1: PING\nexpect {word} PONG");
            assert_eq!(attempt(&text).map(|it| it.finding.is_some()), Ok(fails));
        }
    }
}
