//! The trace: one line for each change, in virtual milliseconds. It is meant for people, and stable
//! enough for snapshot tests.

use std::fmt::{Arguments, Write as _};

use driftless_core::{Event, Life, NodeId};

use crate::queue::{MS, Time};

/// Lines of the trace, if it is enabled.
#[derive(Debug, Default)]
pub struct Trace {
    enabled: bool,
    quiet: bool,
    text: String,
}

impl Trace {
    /// A trace; a disabled one costs nothing.
    pub fn new(enabled: bool) -> Self {
        Self { enabled, quiet: false, text: String::new() }
    }

    /// Whether the trace is enabled.
    pub fn enabled(&self) -> bool {
        self.enabled
    }

    /// Adds a line.
    #[inline]
    pub fn note(&mut self, now: Time, what: Arguments<'_>) {
        if self.enabled() {
            writeln!(self.text, "{:>8} {what}", now / MS).expect("a string takes it");
        }
    }

    /// Whether answers and commits get a line at the moment.
    pub fn shows_answers(&self) -> bool {
        self.enabled && !self.quiet
    }

    /// Leaves answers and commits out for a while, where there are many.
    pub fn set_quiet(&mut self, quiet: bool) {
        self.quiet = quiet;
    }

    /// Whether some line contains this text. Lines that echo the scenario do not count.
    pub fn has_line_with(&self, text: &str) -> bool {
        self.text.lines().any(|line| !line.contains("> ") && line.contains(text))
    }

    /// All lines.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Takes all lines.
    pub fn take(&mut self) -> String {
        std::mem::take(&mut self.text)
    }
}

/// An event as a line of a trace.
pub fn describe(event: &Event) -> String {
    match *event {
        Event::Campaigning { partition: p, term } => {
            format!("p{} campaigns in term {}", p.0, term.0)
        }
        Event::Leading { partition, term } => format!("p{} leads term {}", partition.0, term.0),
        Event::Following { partition, term, leader } => {
            format!("p{} follows n{} in term {}", partition.0, leader.0, term.0)
        }
        Event::SteppedDown { partition, term, why } => {
            format!("p{} steps down in term {}: {why:?}", partition.0, term.0)
        }
        Event::Truncated { partition: p, from } => {
            format!("p{} drops entries from {}", p.0, from.0)
        }
        Event::Overruled { partition, leader, commit } => {
            format!("p{} is overruled by n{} below {}", partition.0, leader.0, commit.0)
        }
        Event::TornTail { file, offset } => format!("torn tail: {file:?} at {offset}"),
        Event::Damaged { file, offset } => format!("damage: {file:?} at {offset}"),
        Event::RingChanged { epoch } => format!("has the ring of epoch {}", epoch.0),
        Event::ReplicaCreated { partition } => format!("p{} is created", partition.0),
        Event::ReplicaDeleted { partition } => format!("p{} is deleted", partition.0),
        Event::Reconfigured { partition, step } => format!("p{} moves: {step:?}", partition.0),
        Event::Born { partition } => format!("p{} is new", partition.0),
        Event::Forgot { told_by, life, known } => describe_forgotten(life, known, told_by),
        Event::Outlived { life, later } => describe_outlived(life, later),
        Event::Repaired { partition: p, index } => format!("p{} repaired up to {}", p.0, index.0),
        Event::SnapshotMade { partition: p, index } => {
            format!("p{} snapshot up to {}", p.0, index.0)
        }
        Event::SnapshotInstalled { partition, index } => {
            format!("p{} installed a snapshot up to {}", partition.0, index.0)
        }
        Event::SnapshotSending { partition, to, index } => {
            format!("p{} sends n{} a snapshot up to {}", partition.0, to.0, index.0)
        }
        Event::Diverged { partition, node, index } => {
            format!("p{} differs from n{} at {}", partition.0, node.0, index.0)
        }
        Event::LossAccepted { partition, entries, chunks } => {
            format!("p{} continues without {entries} entries and {chunks} chunks", partition.0)
        }
        Event::Contradicted { partition, node, index } => {
            format!("p{}: n{} has committed other entries from {} on", partition.0, node.0, index.0)
        }
        Event::OtherVoters { partition: p } => format!("p{} has unexpected voters", p.0),
        Event::Corrupt { partition } => format!("p{} finds wrong keys", partition.0),
        Event::CorruptionKept { partition } => format!("p{} keeps wrong keys", partition.0),
        Event::ClockAhead { ahead: true, .. } => "uses the clocks of other nodes".into(),
        Event::ClockAhead { ahead: false, .. } => "uses its own clock again".into(),
        Event::DiskStalled { stalled } => describe_stall(stalled).into(),
        Event::DiskFailed => "disk failed".into(),
        Event::PeerMalformed { from } => format!("malformed bytes from n{}", from.0),
        Event::PeerRestarted { node } => format!("sees n{} restarted", node.0),
        Event::PeerSilent { node, silent: true } => format!("hears no heartbeats of n{}", node.0),
        Event::PeerSilent { node, silent: false } => format!("hears n{} again", node.0),
        Event::PeerRelayed { node, relay } => describe_relay(node, relay),
        Event::MessagesLost { from } => format!("has lost messages of n{}", from.0),
        Event::AnswerLost { client } => format!("cannot answer client {}", client.0),
        Event::ElementLost { partition } => format!("p{} may have lost an element", partition.0),
        Event::UsersChanged { as_of } => format!("applies the users as of {}", as_of.0),
        Event::LoginFailed { client } => format!("login of client {} failed", client.0),
        Event::Member { node, liveness, .. } => format!("sees n{} as {liveness:?}", node.0),
        Event::DatagramMalformed { .. } => "drops a malformed datagram".into(),
        Event::DuplicateNode { node } => format!("finds another process with id n{}", node.0),
        Event::ForeignCluster => "refuses a datagram of another cluster".into(),
        _ => describe_further(event),
    }
}

fn describe_further(event: &Event) -> String {
    match *event {
        Event::LeadsUnclean { partition, last, .. } => {
            format!("p{} accepts the loss of all after {}", partition.0, last.0)
        }
        Event::Full { lacks } => lacks.map_or("has room".into(), |it| format!("is out of {it}")),
        Event::Filled { partition } => format!("p{} is filled", partition.0),
        Event::StandsIn { partition } => format!("p{} stands in", partition.0),
        Event::HandedOver { partition } => format!("p{} is handed over", partition.0),
        Event::Merged { partition, node, .. } => {
            format!("p{} merges the summary of n{}", partition.0, node.0)
        }
        Event::Mismatch { partition: p, node, added, removed, .. } => {
            format!("p{} differs from n{}: adds {added} records, removes {removed}", p.0, node.0)
        }
        Event::Swept { partition, early: false, .. } => format!("p{} sweeps", partition.0),
        Event::Swept { partition, early: true, .. } => format!("p{} sweeps early", partition.0),
        _ => unreachable!("{event:?} concerns no eventual replica"),
    }
}

fn describe_stall(stalled: bool) -> &'static str {
    if stalled { "disk stalls" } else { "disk answers again" }
}

fn describe_forgotten(life: Life, known: Life, told_by: NodeId) -> String {
    let (life, known, node) = (life.number(), known.number(), told_by.0);
    format!("life {life} has forgotten life {known} that n{node} knows")
}

fn describe_outlived(life: Life, later: Life) -> String {
    format!("life {} finds writes of life {}", life.number(), later.number())
}

fn describe_relay(node: NodeId, relay: Option<NodeId>) -> String {
    match relay {
        Some(relay) => format!("hears n{} through n{}", node.0, relay.0),
        None => format!("hears n{} directly again", node.0),
    }
}

/// The same, but nothing for what engines do at each change of the ring, or in each round.
pub fn describe_unless_routine(event: &Event) -> Option<String> {
    let is_routine =
        matches!(event, Event::RingChanged { .. } | Event::Merged { .. } | Event::Swept { .. });
    (!is_routine).then(|| describe(event))
}
