//! The stretches of time in which a replica has a role, a process does not run, or a fault lasts.

use std::collections::BTreeMap;
use std::ops::Range;

use driftless_core::{PartitionId, Role};

use super::packed::Item;
use crate::hardware::queue::Time;
use crate::trace::{Kind, Party, Process, Record};

/// What a band is about. A party has at most one band of each topic at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Topic<'r> {
    Role(Option<PartitionId>),
    Process,
    Effect(&'r str),
}

/// The bands of all records, cut to a range of time.
pub(super) fn within(records: &[&Record], times: &Range<Time>) -> Vec<Item> {
    let mut open: BTreeMap<(Party, Topic<'_>), (&'static str, &Record)> = BTreeMap::new();
    let mut bands = Vec::new();
    let mut close = |(kind, first): (&'static str, &Record), end: Time| {
        let at = first.at.max(times.start);
        let end = end.min(times.end);
        if at < end {
            let party = first.party;
            let partition = first.partition;
            let text = first.text.clone();
            bands.push(Item { at, span: end - at, party, kind, partition, peer: None, text });
        }
    };
    for &record in records {
        let Some((topic, kind)) = change(record) else { continue };
        let ends_roles = record.kind == Kind::Process(Process::Down);
        let ends = |(party, other): &(Party, Topic<'_>)| {
            *party == record.party
                && (*other == topic || (ends_roles && matches!(other, Topic::Role(_))))
        };
        open.extract_if(.., |key, _| ends(key)).for_each(|(_, band)| close(band, record.at));
        open.extend(kind.map(|kind| ((record.party, topic), (kind, record))));
    }
    for band in open.into_values() {
        close(band, Time::MAX);
    }
    bands
}

/// The topic whose band ends with a record, and the kind of the band that begins with it.
fn change(record: &Record) -> Option<(Topic<'_>, Option<&'static str>)> {
    let name = |role| match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate | Role::PreCandidate => "candidate",
    };
    Some(match record.kind {
        Kind::Role(role) => (Topic::Role(record.partition), role.map(name)),
        Kind::Process(Process::Up) => (Topic::Process, None),
        Kind::Process(Process::Paused) => (Topic::Process, Some("paused")),
        Kind::Process(Process::Down) => (Topic::Process, Some("down")),
        Kind::Begins => (Topic::Effect(&record.text), Some("lasting")),
        Kind::Ends => (Topic::Effect(&record.text), None),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use driftless_core::{Event, NodeId, Term};

    use super::*;
    use crate::trace::Trace;

    #[test]
    fn a_crash_ends_roles_but_not_faults() {
        let mut trace = Trace::detailed();
        let node = Party::node(0);
        let partition = PartitionId(1);
        let term = Term(1);
        trace.event(0, NodeId(1), &Event::Campaigning { partition, term });
        trace.event(10, NodeId(1), &Event::Leading { partition, term });
        trace.conditions(15, vec![(node, "disk slow".into())]);
        trace.tell(20, node, Kind::Process(Process::Down), format_args!("is killed"));
        trace.conditions(30, Vec::new());
        let bands = within(&trace.records(), &(5..50));
        let bands: Vec<_> = bands.iter().map(|it| (it.kind, it.at, it.at + it.span)).collect();
        let wanted =
            [("candidate", 5, 10), ("leader", 10, 20), ("lasting", 15, 30), ("down", 20, 50)];
        assert_eq!(bands, wanted);
    }
}
