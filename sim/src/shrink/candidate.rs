//! A scenario with a timeline, in the form in which shrinking changes it.

use driftless_core::config::Reads;
use driftless_core::time::Span;

use crate::draw::CHECKPOINTS;
use crate::hardware::network::Links;
use crate::hardware::queue::Time;
use crate::options::Options;
use crate::settings::{self, Setting, Value as _};
use crate::world::Action;

/// The width of lines of settings and comments.
const COLUMNS: usize = 100;

/// An action, and its moment.
pub(super) type Step = (Time, Action);

/// The faults of a scenario besides its steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Faults {
    None,
    Background,
    Drawn,
}

/// All that a shrunk scenario says.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) options: Options,
    pub(super) faults: Faults,
    /// When those faults begin.
    pub(super) begin: Time,
    /// In the order of their moments.
    pub(super) steps: Vec<Step>,
    pub(super) end: Time,
    /// Whether the last phases of a seed follow the end.
    pub(super) finishes: bool,
}

impl Candidate {
    /// The scenario that plays exactly the run of these options.
    pub(super) fn of_run(options: &Options) -> Self {
        let begin = options.phases.warm_up;
        let end = begin + options.phases.faults;
        let options = Options { trace: false, ..options.clone() };
        Self { options, faults: Faults::Drawn, begin, steps: Vec::new(), end, finishes: true }
    }

    /// The same with other steps.
    pub(super) fn with_steps(&self, mut steps: Vec<Step>) -> Self {
        steps.sort_by_key(|(at, _)| *at);
        Self { steps, ..self.clone() }
    }

    /// The same with only these settings. Those that need a missing one are left out, and so are
    /// the steps that name a missing node.
    pub(super) fn with_settings(&self, wanted: &[Setting]) -> Self {
        let mut options = Options { seed: self.options.seed, ..settings::defaults() };
        for Setting { name, value, .. } in wanted {
            _ = settings::set(&mut options, name, value);
        }
        let nodes = options.nodes;
        options.factor = options.factor.min(options.founders());
        options.workload.watchers = options.workload.watchers.min(options.workload.clients);
        let within = |(at, action): &Step| Some((*at, among(nodes, action)?));
        Self { options, ..self.with_steps(self.steps.iter().filter_map(within).collect()) }
    }

    /// The relations between settings that seeds keep, and whether each holds. A cluster without
    /// one of them may fail although the core is right, or take hours to play.
    pub(super) fn relations(&self) -> [bool; 7] {
        let Options { timing, limits, clocks, .. } = &self.options;
        let drift = 2 * clocks.ppm.max(clocks.fault_ppm);
        // Some scripts of the workload loop until their limit, which is far away by default.
        let is_script = |(_, action): &Step| match action {
            Action::Send { words, .. } => words[0].starts_with("EVAL") || words[0] == "FCALL",
            _ => false,
        };
        let has_scripts = self.options.workload.scripts > 0 || self.steps.iter().any(is_script);
        [
            !has_scripts || limits.script_steps < settings::defaults().limits.script_steps,
            timing.lease <= timing.election_timeout,
            2 * timing.heartbeat_every.0 <= timing.election_timeout.0,
            self.options.reads == Reads::Quorum || drift <= timing.drift_ppm,
            limits.wal_bytes >= 3 * (limits.segment_bytes + CHECKPOINTS),
            limits.snapshot_bytes >= limits.chunk_bytes,
            limits.peer_bytes >= 2 * limits.snapshot_bytes,
        ]
    }

    /// The text of the scenario.
    pub(super) fn text(&self) -> String {
        let settings = settings::changed(&self.options);
        let words = |of_workload: bool| {
            let chosen = settings.iter().filter(|it| it.is_of_workload == of_workload);
            chosen.map(Setting::to_string).collect::<Vec<_>>()
        };
        let mut text = wrap("cluster timeline", "set", &words(false));
        if !words(true).is_empty() {
            text += &wrap("workload", "workload", &words(true));
        }
        let mut lines = match self.faults {
            Faults::None => Vec::new(),
            Faults::Background => vec![(self.begin, "background-faults".into())],
            Faults::Drawn => vec![(self.begin, "drawn-faults".into())],
        };
        lines.extend(self.steps.iter().map(|(at, action)| (*at, action.line(self.options.nodes))));
        lines.retain(|(at, _)| *at < self.end);
        lines.sort_by_key(|(at, _)| *at);
        lines.push((self.end, if self.finishes { "finish" } else { "end" }.into()));
        let line = |(at, line): (Time, String)| format!("at {} {line}\n", Span(at).show());
        text.extend(lines.into_iter().map(line));
        text
    }
}

/// Lines with these words, each of which begins with a word of its own.
fn wrap(first: &str, next: &str, words: &[impl AsRef<str>]) -> String {
    let mut lines = vec![first.to_owned()];
    for word in words.iter().map(AsRef::as_ref) {
        match lines.last_mut().filter(|line| line.len() + word.len() < COLUMNS) {
            Some(line) => *line = format!("{line} {word}"),
            None => lines.push(format!("{next} {word}")),
        }
    }
    lines.join("\n") + "\n"
}

/// What is left of an action in a cluster with this number of nodes.
fn among(nodes: usize, action: &Action) -> Option<Action> {
    match *action {
        Action::Links(links, fault, span) => {
            let links = Links(links.0 & Links::all(nodes).0);
            (!links.is_empty()).then_some(Action::Links(links, fault, span))
        }
        Action::Export(chosen, _) if chosen.trailing_zeros() as usize >= nodes => None,
        Action::Reset(one, other) | Action::Refuse(one, other) if one.max(other) >= nodes => None,
        _ => action.victim().is_none_or(|node| node < nodes).then(|| action.clone()),
    }
}
