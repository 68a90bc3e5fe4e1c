//! The passes of shrinking. Each proposes candidates that are simpler in one respect. None of them
//! knows a particular setting or workload: they work on the table of settings.

use super::Shrinker;
use super::candidate::{Candidate, Faults, Step};
use crate::fault::Fault;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::options::Workload;
use crate::settings::{self, Setting};
use crate::world::Action;

/// The passes in their order. Those that gain much with few runs come first. Settings and steps
/// come several times, since fewer of the one often need fewer of the other.
pub(super) const ALL: [fn(&mut Shrinker); 14] = [
    end_sooner,
    |shrinker| remove_parts_of_steps(shrinker, FEW_PARTS),
    remove_other_faults,
    |shrinker| remove_parts_of_settings(shrinker, FEW_PARTS),
    remove_steps,
    remove_settings,
    lower_counts,
    remove_steps,
    end_sooner,
    state_commands,
    close_gaps,
    remove_settings,
    remove_other_faults,
    round_times,
];

/// The first passes cut a list into no more parts than this.
const FEW_PARTS: usize = 8;
/// The most commands that a scenario states. If it needs more, it keeps its generated clients.
const MAX_COMMANDS: usize = 16;
/// The longest word of such a command.
const LONGEST_WORD: usize = 60;
/// Numbers up to this one count nodes, clients, partitions and the like.
const HIGHEST_COUNT: u64 = 8;
/// What is left of a time in which nothing happens.
const GAP: Time = 200 * MS;

/// Leaves out the last phases, or begins them sooner.
fn end_sooner(shrinker: &mut Shrinker) {
    let best = shrinker.best.candidate.clone();
    if best.finishes {
        shrinker.tries(Candidate { finishes: false, ..best.clone() });
    }
    for end in (0..).map(|doublings| best.begin + (SECOND / 2) * (1 << doublings)) {
        let best = &shrinker.best.candidate;
        if end >= best.end || shrinker.tries(Candidate { end, ..best.clone() }) {
            return;
        }
    }
}

fn remove_steps(shrinker: &mut Shrinker) {
    remove_parts_of_steps(shrinker, usize::MAX);
}

fn remove_parts_of_steps(shrinker: &mut Shrinker, max_parts: usize) {
    let best = &shrinker.best.candidate;
    let steps = best.steps.iter().filter(|(at, _)| *at < best.end).cloned().collect();
    reduce(shrinker, steps, max_parts, |best, steps| best.with_steps(steps.to_vec()));
}

/// Removes the faults that no step states.
fn remove_other_faults(shrinker: &mut Shrinker) {
    let options = &shrinker.best.candidate.options;
    let possible = Fault::ALL.into_iter().filter(|fault| options.may(*fault)).collect();
    reduce(shrinker, possible, usize::MAX, |best, possible| {
        let mut candidate = best.clone();
        for fault in Fault::ALL.into_iter().filter(|fault| !possible.contains(fault)) {
            candidate.options.faults.weights[fault as usize] = 0;
        }
        candidate
    });
    shrinker.tries(Candidate { faults: Faults::None, ..shrinker.best.candidate.clone() });
}

/// Moves settings back to their defaults. That also removes whole kinds of clients.
fn remove_settings(shrinker: &mut Shrinker) {
    remove_parts_of_settings(shrinker, usize::MAX);
}

fn remove_parts_of_settings(shrinker: &mut Shrinker, max_parts: usize) {
    let settings = settings::changed(&shrinker.best.candidate.options);
    reduce(shrinker, settings, max_parts, Candidate::with_settings);
}

/// Removes nodes, clients, partitions and whatever else a small number counts.
fn lower_counts(shrinker: &mut Shrinker) {
    let counts = |candidate: &Candidate| {
        let mut settings = settings::changed(&candidate.options);
        settings.retain(|it| it.name != "nodes" && it.name != "seed");
        let value = candidate.options.nodes.to_string();
        settings.insert(0, Setting { name: "nodes", value, is_of_workload: false });
        settings
    };
    for Setting { name, value, .. } in counts(&shrinker.best.candidate) {
        let count = value.parse().ok().filter(|count| *count <= HIGHEST_COUNT);
        for lower in 1..count.unwrap_or(0) {
            let mut settings = counts(&shrinker.best.candidate);
            let Some(setting) = settings.iter_mut().find(|it| it.name == name) else { break };
            setting.value = lower.to_string();
            if shrinker.tries(shrinker.best.candidate.with_settings(&settings)) {
                break;
            }
        }
    }
}

/// Replaces the generated clients by the few of their commands that matter.
fn state_commands(shrinker: &mut Shrinker) {
    let before = shrinker.best.clone();
    let mut candidate = before.candidate.clone();
    candidate.options.workload = Workload::none();
    let with = |best: &Candidate, commands: &[Step]| {
        best.with_steps([&before.candidate.steps, commands].concat())
    };
    let commands: Vec<_> = before.generated.iter().map(with_short_words).collect();
    if commands.is_empty() || !shrinker.tries(with(&candidate, &commands)) {
        return;
    }
    if reduce(shrinker, commands, 3 * MAX_COMMANDS, with) > MAX_COMMANDS {
        shrinker.best = before;
    } else {
        remove_steps(shrinker);
    }
}

/// A command whose values have no padding. A long value keeps only its length.
fn with_short_words((at, action): &Step) -> Step {
    let mut action = action.clone();
    if let Action::Send { words, .. } = &mut action {
        for word in words {
            if word.len() > 1_000 {
                *word = format!("x*{}", word.len());
            } else if word.trim_end_matches('x').ends_with(';') {
                word.truncate(word.trim_end_matches('x').len());
            } else if word.len() > LONGEST_WORD && !word.contains(' ') {
                *word = format!("x*{}", word.len());
            }
        }
    }
    (*at, action)
}

/// Shortens the times in which no step happens.
fn close_gaps(shrinker: &mut Shrinker) {
    for next in 0..shrinker.best.candidate.steps.len() {
        let mut candidate = shrinker.best.candidate.clone();
        let Some(&(at, _)) = candidate.steps.get(next) else { return };
        let last =
            next.checked_sub(1).map_or(0, |last| candidate.steps[last].0).max(candidate.begin);
        if at > last + 2 * GAP {
            let saved = at - last - GAP;
            candidate.steps[next..].iter_mut().for_each(|(at, _)| *at -= saved);
            candidate.end = (candidate.end.max(at) - saved).next_multiple_of(GAP);
            shrinker.tries(candidate);
        }
    }
}

/// Rounds moments and durations up, as far as the violation bears it.
fn round_times(shrinker: &mut Shrinker) {
    for unit in [MS, 100 * MS] {
        let round = |(at, action): &mut Step| {
            *at = at.next_multiple_of(unit);
            action.lasts().into_iter().for_each(|span| *span = span.next_multiple_of(unit));
        };
        let mut steps = shrinker.best.candidate.steps.clone();
        steps.iter_mut().for_each(round);
        if shrinker.tries(shrinker.best.candidate.with_steps(steps)) {
            continue;
        }
        for one in (0..shrinker.best.candidate.steps.len()).rev() {
            let mut steps = shrinker.best.candidate.steps.clone();
            steps.get_mut(one).map(round);
            shrinker.tries(shrinker.best.candidate.with_steps(steps));
        }
    }
}

/// Delta debugging (Zeller and Hildebrandt, 2002): removes all items, then halves, quarters and so
/// on, later ones first. It gives up once the items fall into more than `max_parts` parts. `with`
/// makes the candidate that has some of the items. Returns how many are left.
fn reduce<T: Clone>(
    shrinker: &mut Shrinker,
    mut items: Vec<T>,
    max_parts: usize,
    with: impl Fn(&Candidate, &[T]) -> Candidate,
) -> usize {
    let mut part = items.len();
    while part > 0 && items.len() / part <= max_parts {
        let mut end = items.len();
        while end > 0 {
            let start = end.saturating_sub(part);
            let rest = [&items[..start], &items[end..]].concat();
            if shrinker.tries(with(&shrinker.best.candidate, &rest)) {
                items = rest;
            }
            end = start;
        }
        part = if part == 1 { 0 } else { part.min(items.len()).div_ceil(2) };
    }
    items.len()
}
