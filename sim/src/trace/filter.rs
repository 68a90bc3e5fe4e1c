//! Chooses the records of a trace that are shown.

use std::fmt::Write as _;

use driftless_core::{NodeId, PartitionId};

use super::frames::on_one_line;
use super::{Kind, Party, Record, Trace};
use crate::hardware::queue::{MS, Time};

/// Chooses records. A record has to meet each condition that is set.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// Whether details are shown even if `kinds` does not name them.
    pub details: bool,
    /// Whether dumps of the state are shown. No other field turns them on.
    pub state: bool,
    /// Names of kinds, or of messages such as `AppendEntries`.
    pub kinds: Vec<String>,
    /// The party or the peer is one of these nodes, or one of `clients`.
    pub nodes: Vec<NodeId>,
    /// Clients, by their numbers or by their names in a scenario.
    pub clients: Vec<String>,
    /// The record concerns one of these partitions.
    pub partitions: Vec<PartitionId>,
    /// The earliest time.
    pub from: Option<Time>,
    /// The latest time.
    pub until: Option<Time>,
}

impl Filter {
    /// Whether it lets a record of this trace pass.
    pub fn accepts(&self, trace: &Trace, record: &Record) -> bool {
        let concerns = |it: &PartitionId| record.partition == Some(*it);
        let mut parties = [Some(record.party), record.peer].into_iter().flatten();
        self.accepts_kind(record)
            && parties.any(|party| self.accepts_party(trace, party))
            && (self.partitions.is_empty() || self.partitions.iter().any(concerns))
            && self.from.is_none_or(|from| from <= record.at)
            && self.until.is_none_or(|until| record.at <= until)
    }

    fn accepts_kind(&self, record: &Record) -> bool {
        let is_named = |name: &String| match record.kind {
            Kind::Message(_) if record.text.split(' ').next() == Some(name) => true,
            kind => kind.name() == name,
        };
        match record.kind {
            Kind::State => self.state,
            kind if self.kinds.is_empty() => self.details || !kind.is_detail(),
            _ => self.kinds.iter().any(is_named),
        }
    }

    pub(super) fn accepts_party(&self, trace: &Trace, party: Party) -> bool {
        match party {
            _ if self.nodes.is_empty() && self.clients.is_empty() => true,
            Party::Cluster => false,
            Party::Node(node) => self.nodes.contains(&node),
            Party::Client(number) => self.clients.iter().any(|wanted| {
                wanted.parse() == Ok(number) || trace.names.0.get(&number) == Some(wanted)
            }),
        }
    }
}

impl Trace {
    /// The lines of the records that pass a filter. Where it may show details, times have
    /// microseconds, and line breaks in values are escaped.
    pub fn lines(&self, filter: &Filter) -> String {
        let is_exact = filter.details || !filter.kinds.is_empty();
        let mut text = String::new();
        for record in self.records().into_iter().filter(|record| filter.accepts(self, record)) {
            let ms = record.at / MS;
            let us = record.at % MS / 1_000;
            let line = self.names.line(record);
            let written = if is_exact {
                writeln!(text, "{ms:>8}.{us:03} {}", on_one_line(&line.to_string()))
            } else {
                writeln!(text, "{ms:>8} {line}")
            };
            written.expect("a string takes it");
        }
        text
    }
}
