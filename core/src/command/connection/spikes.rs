//! LATENCY: the history of events that took long, and the histograms of commands.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::connection::{Caller, Effect, OPERATOR, container, help};
use crate::command::run::Run;
use crate::command::spec::{Argument, Spec};
use crate::command::table;
use crate::latency::Histogram;
use crate::resp::{Args, Items, Reply, Value};
use crate::time::WallTime;

/// The samples that each event keeps, as in Redis.
const SAMPLES: usize = 160;
/// The rows and columns of a graph.
const GRAPH: (u64, usize) = (4, 80);

/// Something that may take long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LatencyEvent {
    /// A command that is not in the category `@fast`, until its reply.
    Command,
    /// Any other command.
    FastCommand,
    /// A sync of the log.
    DiskSync,
    /// A turn of an engine.
    Turn,
}

impl LatencyEvent {
    /// All events, in the order of their declaration.
    pub const ALL: [Self; 4] = [Self::Command, Self::FastCommand, Self::DiskSync, Self::Turn];

    fn name(self) -> &'static str {
        ["command", "fast-command", "disk-sync", "turn"][self as usize]
    }

    fn named(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|event| event.name().as_bytes() == name)
    }

    fn advice(self) -> &'static str {
        match self {
            Self::Command => "SLOWLOG GET shows the commands. Look for large keys.",
            Self::FastCommand => "These commands have waited for a disk, a link or a leader.",
            Self::DiskSync => "Writes wait for the disk. Look for other programs that use it.",
            Self::Turn => "A thread was held up. Look for a lack of processor time or memory.",
        }
    }
}

/// The spikes of a node, by event.
#[derive(Debug, Default)]
pub struct Spikes(BTreeMap<LatencyEvent, History>);

#[derive(Debug, Default)]
struct History {
    /// A Unix time in seconds, and the longest duration of that second in milliseconds. Never
    /// empty, and oldest first.
    samples: VecDeque<(u64, u64)>,
    longest: u64,
}

impl Spikes {
    /// A history without spikes.
    pub(crate) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Adds a spike.
    pub(crate) fn add(&mut self, event: LatencyEvent, at: WallTime, millis: u64) {
        let history = self.0.entry(event).or_default();
        let second = at.0 / 1_000;
        history.longest = history.longest.max(millis);
        match history.samples.back_mut() {
            Some((last, longest)) if *last == second => *longest = millis.max(*longest),
            _ => history.samples.push_back((second, millis)),
        }
        if history.samples.len() > SAMPLES {
            history.samples.pop_front();
        }
    }

    /// Forgets the spikes of some events.
    pub(crate) fn forget(&mut self, events: &[LatencyEvent]) {
        self.0.retain(|event, _| !events.contains(event));
    }

    fn of(&self, name: &[u8]) -> Option<&History> {
        self.0.get(&LatencyEvent::named(name)?)
    }
}

impl History {
    fn millis(&self) -> impl Iterator<Item = u64> + Clone {
        self.samples.iter().map(|(_, millis)| *millis)
    }
}

/// A subcommand of LATENCY.
const fn row(name: &'static str, arity: i8, run: Run, summary: &'static str) -> Spec {
    Spec::new(name, arity, run, OPERATOR)
        .tips(&["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"])
        .docs("server", "2.8.13", summary, "O(1)")
}

const EVENT: Argument = Argument::string("event");

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("latency").docs(
        "server",
        "2.8.13",
        "A container for commands on latency.",
        "Depends on subcommand.",
    ),
    row("latency|doctor", 2, Run::Reply(doctor), "Explains the spikes of the node."),
    row("latency|graph", 3, Run::Reply(graph), "Draws the spikes of an event.").arguments(&[EVENT]),
    help("latency|help", "server", "2.8.13"),
    row("latency|histogram", -2, Run::Reply(histogram), "Returns the durations of commands.")
        .arguments(&[Argument::string("command").optional().multiple()]),
    row("latency|history", 3, Run::Reply(history), "Returns the spikes of an event.")
        .arguments(&[EVENT]),
    row("latency|latest", 2, Run::Reply(latest), "Returns the latest spike of each event."),
    row("latency|reset", -2, Run::Session(reset), "Forgets the spikes of some or all events.")
        .arguments(&[EVENT.optional().multiple()]),
];

/// LATENCY LATEST.
fn latest(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Spikes(events) = caller.facts.spikes;
    reply.array(events.len());
    for (event, history) in events {
        let (second, millis) = *history.samples.back().expect("a history is never empty");
        reply.array(4);
        reply.bulk(event.name().as_bytes());
        for number in [second, millis, history.longest] {
            reply.count(number);
        }
    }
}

/// LATENCY HISTORY event.
fn history(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some(history) = caller.facts.spikes.of(args.at(2)) else { return reply.array(0) };
    reply.array(history.samples.len());
    for (second, millis) in &history.samples {
        reply.array(2);
        reply.count(*second);
        reply.count(*millis);
    }
}

/// LATENCY RESET [event ...].
fn reset(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let is_named = |event: &LatencyEvent| {
        args.len() == 2 || args.iter().skip(2).any(|name| name == event.name().as_bytes())
    };
    let events: Vec<_> = caller.facts.spikes.0.keys().copied().filter(is_named).collect();
    reply.count(events.len() as u64);
    Effect::ForgetSpikes(events)
}

/// LATENCY GRAPH event: a column for each of the latest spikes.
fn graph(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some(history) = caller.facts.spikes.of(args.at(2)) else {
        return reply.error_bytes(&[b"ERR No samples available for event '", args.at(2), b"'"]);
    };
    let (rows, columns) = GRAPH;
    let shown = history.millis().skip(history.samples.len().saturating_sub(columns));
    let low = shown.clone().min().unwrap_or(0);
    let high = shown.clone().max().unwrap_or(0);
    let name = args.at(2).escape_ascii();
    let longest = history.longest;
    let mut text = format!("{name} - high {high} ms, low {low} ms (all time high {longest} ms)\n");
    text.extend(core::iter::repeat_n('-', columns).chain(['\n']));
    for row in (0..rows).rev() {
        text.extend(shown.clone().map(|millis| if millis * rows > high * row { '#' } else { ' ' }));
        text.push('\n');
    }
    reply.verbatim(&text);
}

/// LATENCY DOCTOR.
fn doctor(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let describe = |(event, history): (&LatencyEvent, &History)| {
        let name = event.name();
        let advice = event.advice();
        let longest = history.longest;
        let count = history.samples.len() as u64;
        let mean = history.millis().sum::<u64>() / count;
        format!("{name}: {count} spikes of {mean} ms on average, {longest} ms at most. {advice}\n")
    };
    let lines: Vec<String> = caller.facts.spikes.0.iter().map(describe).collect();
    if !lines.is_empty() {
        reply.verbatim(&lines.concat());
    } else if caller.facts.settings.clients().spike_from_ms > 0 {
        reply.verbatim("No event has taken as long as latency-monitor-threshold.\n");
    } else {
        reply.verbatim("Spikes are not recorded: use CONFIG SET latency-monitor-threshold MS.\n");
    }
}

/// LATENCY HISTOGRAM [command ...]. A container stands for its subcommands.
fn histogram(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let is_named = |name: &str| {
        let container = name.split('|').next().unwrap_or(name);
        let is = |word: &[u8], name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        args.len() == 2 || args.iter().skip(2).any(|word| is(word, name) || is(word, container))
    };
    let all = table::every().zip(caller.facts.histograms);
    let found = all.filter(|(spec, histogram)| histogram.count() > 0 && is_named(spec.name));
    let found: BTreeMap<_, _> = found.map(|(spec, it)| (spec.name.as_bytes(), *it)).collect();
    if !caller.facts.is_part {
        return put_histograms(&found, reply);
    }
    reply.array(found.len() * (1 + crate::latency::BUCKETS));
    for (name, histogram) in found {
        reply.bulk(name);
        histogram.counts().for_each(|(_, count)| reply.count(count));
    }
}

/// Adds up the parts of LATENCY HISTOGRAM. Each has names, followed by the counts of their buckets.
pub(in crate::command) fn merge_histograms(
    parts: Vec<Items<'_>>,
    reply: &mut Reply<'_>,
) -> Result<(), Malformed> {
    let mut sums: BTreeMap<&[u8], Histogram> = BTreeMap::new();
    for mut part in parts {
        while let Some(name) = part.next() {
            let Value::Bulk(name) = name else { return Err(Malformed) };
            for bucket in 0..crate::latency::BUCKETS {
                let Some(Value::Integer(count)) = part.next() else { return Err(Malformed) };
                sums.entry(name).or_default().fill(bucket, count.unsigned_abs());
            }
        }
    }
    put_histograms(&sums, reply);
    Ok(())
}

fn put_histograms(histograms: &BTreeMap<&[u8], Histogram>, reply: &mut Reply<'_>) {
    reply.map(histograms.len());
    for (name, histogram) in histograms {
        reply.bulk(name);
        reply.map(2);
        reply.bulk(b"calls");
        reply.count(histogram.count());
        reply.bulk(b"histogram_usec");
        reply.map(histogram.cumulative().count());
        for (micros, calls) in histogram.cumulative() {
            reply.count(micros);
            reply.count(calls);
        }
    }
}
