//! The trace: a typed record for each change. Its text is meant for people. A detailed trace also
//! keeps messages, commands and the lasting effects of faults. A [`Filter`] chooses records, and
//! [`Trace::page`] draws them.

mod events;
mod filter;
mod flights;
mod frames;
mod keys;
mod page;
mod record;
pub(crate) mod transcript;

use std::collections::BTreeSet;
use std::fmt::{Arguments, Write as _};

use driftless_core::{Event, NodeId};

use crate::hardware::queue::{MS, Time};

pub use filter::Filter;
use flights::Flights;
pub(crate) use frames::on_one_line;
pub(crate) use frames::{show_bytes, show_words};
pub(crate) use keys::Comparison;
pub use keys::Keys;
pub(crate) use keys::show_value;
use record::Names;
pub use record::{Delivery, Kind, Party, Process, Record};
use transcript::Transcript;

/// [`Trace::tell`] at the present moment, for a part that has a `trace` and `machines`.
macro_rules! tell {
    ($part:expr, $party:expr, $kind:expr, $($text:tt)+) => {
        $part.trace.tell($part.machines.now, $party, $kind, format_args!($($text)+))
    };
}
pub(crate) use tell;

/// The records of a run, if the trace is enabled.
#[derive(Debug, Default)]
pub struct Trace {
    enabled: bool,
    detailed: bool,
    quiet: bool,
    records: Vec<Record>,
    /// The lines of the records that are no details.
    text: String,
    names: Names,
    flights: Flights,
    /// The lasting effects of faults that have begun and not ended.
    conditions: Vec<(Party, String)>,
    /// The times at which the state is still to be dumped.
    dumps: BTreeSet<Time>,
    pub(crate) transcript: Transcript,
    pub(crate) comparison: Option<Comparison>,
}

impl Trace {
    /// A trace; a disabled one costs nothing.
    pub fn new(enabled: bool) -> Self {
        Self { enabled, ..Self::default() }
    }

    /// A trace that also keeps details: see `Kind::is_detail`.
    pub fn detailed() -> Self {
        Self { enabled: true, detailed: true, ..Self::default() }
    }

    /// Whether the trace is enabled.
    pub(crate) fn enabled(&self) -> bool {
        self.enabled
    }

    /// Whether it keeps details.
    pub(crate) fn is_detailed(&self) -> bool {
        self.detailed
    }

    /// Adds a record.
    pub fn add(&mut self, record: Record) {
        let is_detail = record.kind.is_detail();
        if !self.enabled || (is_detail && !self.detailed) {
            return;
        }
        if !is_detail {
            let line = self.names.line(&record);
            writeln!(self.text, "{:>8} {line}", record.at / MS).expect("a string takes it");
        }
        self.records.push(record);
    }

    /// Adds a line about the cluster as a whole.
    #[inline]
    pub fn note(&mut self, now: Time, what: Arguments<'_>) {
        self.tell(now, Party::Cluster, Kind::Note, what);
    }

    /// Adds a record without a peer. Its line begins with the name of the party.
    #[inline]
    pub fn tell(&mut self, at: Time, party: Party, kind: Kind, what: Arguments<'_>) {
        if self.enabled {
            self.add(Record {
                at,
                party,
                kind,
                partition: None,
                peer: None,
                text: what.to_string(),
            });
        }
    }

    /// Adds a record that concerns a second party.
    #[inline]
    pub(crate) fn tell_of(
        &mut self,
        at: Time,
        party: Party,
        kind: Kind,
        peer: Party,
        what: Arguments<'_>,
    ) {
        if self.enabled {
            let peer = Some(peer);
            let text = what.to_string();
            self.add(Record { at, party, kind, partition: None, peer, text });
        }
    }

    /// Adds an event of an engine or of a membership machine.
    #[inline]
    pub(crate) fn event(&mut self, at: Time, node: NodeId, event: &Event) {
        if self.enabled && events::is_traced(event) {
            self.add(events::record(at, node, event));
        }
    }

    /// A client sends a command to a node.
    pub fn command(&mut self, at: Time, client: u32, node: NodeId, words: &[&[u8]]) {
        if self.detailed {
            let what = format_args!("{}", show_words(words.iter().copied()));
            self.tell_of(at, Party::Client(client), Kind::Command, Party::Node(node), what);
        }
    }

    /// A scripted client gets a message that is no reply.
    pub(crate) fn hears(&mut self, at: Time, client: usize, message: &str) {
        let party = Party::client(client);
        self.tell(at, party, Kind::Note, format_args!("hears {message}"));
        self.transcript.heard(&self.names.of(party).to_string(), message);
    }

    /// A node sends frames. Each counts as lost until it arrives.
    #[inline]
    pub(crate) fn sent(&mut self, at: Time, from: NodeId, to: NodeId, frames: &[u8]) {
        if self.detailed {
            self.flights.sent(&mut self.records, at, (from, to), flights::Load::Frames(frames));
        }
    }

    /// Whole frames arrive. They are matched with the sent ones by their bytes.
    #[inline]
    pub(crate) fn arrived(&mut self, at: Time, from: NodeId, to: NodeId, frames: &[u8]) {
        self.settle(Delivery::Delivered(at), (from, to), flights::Load::Frames(frames));
    }

    /// A node sends a datagram. It counts as lost until it arrives.
    #[inline]
    pub fn datagram_sent(&mut self, at: Time, from: NodeId, to: NodeId, bytes: &[u8]) {
        if self.detailed {
            self.flights.sent(&mut self.records, at, (from, to), flights::Load::Datagram(bytes));
        }
    }

    /// A datagram arrives.
    #[inline]
    pub fn datagram_arrived(&mut self, at: Time, from: NodeId, to: NodeId, bytes: &[u8]) {
        self.settle(Delivery::Delivered(at), (from, to), flights::Load::Datagram(bytes));
    }

    /// Frames or a datagram are on their way at the end of the run.
    pub fn in_flight(&mut self, from: NodeId, to: NodeId, bytes: &[u8]) {
        for load in [flights::Load::Frames(bytes), flights::Load::Datagram(bytes)] {
            self.settle(Delivery::InFlight, (from, to), load);
        }
    }

    #[inline]
    fn settle(&mut self, delivery: Delivery, link: (NodeId, NodeId), load: flights::Load<'_>) {
        if self.detailed {
            self.flights.settle(&mut self.records, delivery, link, load);
        }
    }

    /// Takes the lasting effects of faults that hold now, and notes which have begun or ended.
    pub fn conditions(&mut self, at: Time, now: Vec<(Party, String)>) {
        let before = std::mem::take(&mut self.conditions);
        for (kind, these, others) in [(Kind::Ends, &before, &now), (Kind::Begins, &now, &before)] {
            for (party, text) in these.iter().filter(|it| !others.contains(it)) {
                self.tell(at, *party, kind, format_args!("{text}"));
            }
        }
        self.conditions = now;
    }

    /// Asks a simulation for its state at a time. If it ends earlier, it dumps its last state.
    pub fn dump_state_at(&mut self, at: Time) {
        self.dumps.insert(at.min(Time::MAX - 1));
    }

    pub(crate) fn wants_dump(&self) -> bool {
        !self.dumps.is_empty()
    }

    pub(crate) fn take_dump_before(&mut self, next: Time) -> Option<Time> {
        self.dumps.first().filter(|at| **at < next)?;
        self.dumps.pop_first()
    }

    /// Gives a client the name that it has in a scenario.
    pub fn name_client(&mut self, client: u32, name: &str) {
        self.names.0.insert(client, name.to_owned());
    }

    /// Whether answers and commits get a line at the moment.
    pub(crate) fn shows_replies(&self) -> bool {
        self.enabled && !self.quiet
    }

    /// Leaves answers and commits out for a while, where there are many.
    pub(crate) fn set_quiet(&mut self, quiet: bool) {
        self.quiet = quiet;
    }

    /// Whether some line contains this text. Lines that echo the scenario do not count.
    pub(crate) fn has_line_with(&self, text: &str) -> bool {
        let is_own = |line: &str| line.split_whitespace().nth(1) == Some(">");
        self.text.lines().any(|line| !is_own(line) && line.contains(text))
    }

    /// All records, in order of time.
    pub fn records(&self) -> Vec<&Record> {
        let mut records: Vec<_> = self.records.iter().collect();
        records.sort_by_key(|record| record.at);
        records
    }

    /// All lines but those of details.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The commands of scripted clients with their replies, without times.
    pub fn transcript(&self) -> String {
        self.transcript.to_string()
    }

    /// Takes these lines. The records stay.
    pub fn take(&mut self) -> String {
        std::mem::take(&mut self.text)
    }
}
