//! The flags of `run` and `replay` that choose what is shown of a trace.

use std::fs;
use std::io::{self, Write as _};
use std::ops::RangeInclusive;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use driftless_core::{NodeId, PartitionId};
use driftless_sim::hardware::queue::{MS, SECOND, Time};
use driftless_sim::trace::{Filter, Kind, Trace};

/// What is shown of a trace.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "What the trace shows")]
pub(crate) struct View {
    /// Draws the run as one page that works offline. It has all details, and the last state.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Also shows messages, sent commands, and where the effects of faults begin and end.
    #[arg(long)]
    all: bool,
    /// Only the lines of the scenario, and the answers that clients get.
    #[arg(short, long, conflicts_with = "kind")]
    story: bool,
    /// Only these kinds of events, such as `fault,role`, or messages, such as `RequestVote`.
    #[arg(long, value_delimiter = ',', value_parser = kind)]
    kind: Vec<String>,
    /// Only events that concern these nodes, such as `n1,n3`, or the clients of `--client`.
    #[arg(long, value_delimiter = ',', value_parser = |text: &str| numbered('n', text).map(NodeId))]
    node: Vec<NodeId>,
    /// Only events that concern these clients, by number or by name.
    #[arg(long, value_delimiter = ',')]
    client: Vec<String>,
    /// Only events that concern these partitions, such as `p1`.
    #[arg(long, value_delimiter = ',', value_parser = |text: &str| numbered('p', text).map(PartitionId))]
    partition: Vec<PartitionId>,
    /// Only events from this time on, such as `1.5s`. A bare number counts milliseconds.
    #[arg(long, value_name = "TIME", value_parser = time)]
    from: Option<Time>,
    /// Only events up to this time.
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<Time>,
    /// Dumps the state of all nodes and clients at these times, or at the `end`.
    #[arg(long, value_name = "TIME", value_delimiter = ',', value_parser = time)]
    state_at: Vec<Time>,
}

impl View {
    /// The trace that a run has to fill. `prints`: whether its lines are wanted without any flag.
    pub(crate) fn trace(&self, prints: bool) -> Trace {
        let lists = self.kind.len() + self.state_at.len();
        let needs_details = self.all || self.html.is_some() || lists > 0;
        let mut trace =
            if needs_details { Trace::detailed() } else { Trace::new(prints || self.selects()) };
        self.state_at.iter().for_each(|&at| trace.dump_state_at(at));
        if self.html.is_some() && self.state_at.is_empty() {
            trace.dump_state_at(Time::MAX);
        }
        trace
    }

    /// Prints the wanted lines of a trace.
    pub(crate) fn print(&self, trace: &Trace, prints: bool) {
        let mut filter = self.filter();
        filter.state = !self.state_at.is_empty();
        if !prints && (self.html.is_some() || !self.selects()) {
            filter.kinds = vec![Kind::State.name().into()];
        }
        _ = write!(io::stdout(), "{}", trace.lines(&filter));
    }

    /// Writes the page, if one is wanted. `settings` are the names and values that it lists.
    pub(crate) fn draw(
        &self,
        trace: &Trace,
        title: &str,
        settings: &[(String, String)],
    ) -> Result<(), String> {
        let Some(file) = &self.html else { return Ok(()) };
        let mut filter = self.filter();
        filter.details = true;
        filter.state = true;
        let page = trace.page(title, settings, &filter);
        fs::write(file, page).map_err(|error| format!("{}: {error}", file.display()))
    }

    /// Creates the file of the page with mode 0600, if one is wanted and does not exist.
    pub(crate) fn make_page_private(&self) -> Result<(), String> {
        let Some(file) = &self.html else { return Ok(()) };
        let opened = fs::OpenOptions::new().create(true).append(true).mode(0o600).open(file);
        opened.map(drop).map_err(|error| format!("{}: {error}", file.display()))
    }

    /// The times of the wanted events.
    pub(crate) fn window(&self) -> RangeInclusive<Time> {
        self.from.unwrap_or(0)..=self.until.unwrap_or(Time::MAX)
    }

    /// Whether a flag chooses lines, and so asks for them.
    fn selects(&self) -> bool {
        let lists = self.kind.len() + self.node.len() + self.client.len() + self.partition.len();
        self.all || self.story || lists > 0 || self.from.or(self.until).is_some()
    }

    fn filter(&self) -> Filter {
        Filter {
            details: self.all,
            kinds: if self.story {
                vec!["script".into(), "answer".into()]
            } else {
                self.kind.clone()
            },
            nodes: self.node.clone(),
            clients: self.client.clone(),
            partitions: self.partition.clone(),
            from: self.from,
            until: self.until,
            ..Filter::default()
        }
    }
}

/// The names of messages begin with a capital letter.
fn kind(text: &str) -> Result<String, String> {
    if Kind::NAMES.contains(&text) || text.starts_with(char::is_uppercase) {
        return Ok(text.to_owned());
    }
    Err(format!("expected a message such as AppendEntries, or one of: {}", Kind::NAMES.join(", ")))
}

fn numbered(letter: char, text: &str) -> Result<u32, String> {
    let number = text.strip_prefix(letter).unwrap_or(text).parse();
    number.map_err(|_| format!("expected a name such as {letter}1"))
}

fn time(text: &str) -> Result<Time, String> {
    if text == "end" {
        return Ok(Time::MAX);
    }
    let units = [("us", MS / 1_000), ("ms", MS), ("s", SECOND), ("", MS)];
    let split = units.iter().find_map(|(name, unit)| Some((text.strip_suffix(name)?, *unit)));
    let nanoseconds =
        split.and_then(|(number, unit)| Some(number.parse::<f64>().ok()? * unit as f64));
    let nanoseconds = nanoseconds.filter(|it| it.is_finite() && *it >= 0.0);
    Ok(nanoseconds.ok_or("expected a time such as 850, 850ms, 1.5s or end")?.round() as Time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_count_milliseconds_unless_they_have_a_unit() {
        for (text, us) in [("850", 850_000), ("1.5s", 1_500_000), ("2.125ms", 2_125), ("7us", 7)] {
            assert_eq!(time(text), Ok(us * 1_000), "{text}");
        }
        for text in ["", "s", "-1", "inf", "1h"] {
            assert!(time(text).is_err(), "{text}");
        }
    }
}
