//! One event of a trace, and its line of text.

use std::collections::BTreeMap;
use std::fmt;

use driftless_core::{NodeId, PartitionId, Role};

use crate::hardware::queue::Time;

/// One event of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// When it happened, in nanoseconds since the start.
    pub at: Time,
    /// The node or client that it happened to. A message belongs to its sender.
    pub party: Party,
    /// What kind of event it is.
    pub kind: Kind,
    /// The partition that it concerns.
    pub partition: Option<PartitionId>,
    /// The other node or client that it concerns, such as the receiver of a message.
    pub peer: Option<Party>,
    /// What happened, without the name of the party.
    pub text: String,
}

/// A node, a client, or the cluster as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Party {
    /// No single node or client.
    Cluster,
    /// A node.
    Node(NodeId),
    /// A client, by its number.
    Client(u32),
}

impl Party {
    /// A node of the simulation; they count from 0 there.
    pub const fn node(at: usize) -> Self {
        Self::Node(NodeId(at as u32 + 1))
    }

    /// A client of the simulation.
    pub const fn client(number: usize) -> Self {
        Self::Client(number as u32)
    }
}

/// The kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A line of a scenario.
    Script,
    /// A fault is injected. The party is its victim.
    Fault,
    /// A fault does something once, such as damage to a disk.
    Harm,
    /// A lasting effect of a fault begins.
    Begins,
    /// The effect with the same party and text ends.
    Ends,
    /// A process changes its state.
    Process(Process),
    /// A replica takes a role, or has none any more.
    Role(Option<Role>),
    /// A leader commits entries.
    Commit,
    /// Another event of an engine.
    Engine,
    /// An event that engines report at each change of the ring, or in each round.
    Routine,
    /// An event of a membership machine.
    Gossip,
    /// The ring changes.
    Ring,
    /// A client sends a command to its peer.
    Command,
    /// A client gets a reply from its peer.
    Reply {
        /// When it sent the command.
        since: Time,
    },
    /// The connection of a client of a workload ends.
    Hangup,
    /// A node sends a message to its peer. The first word of the text names the message.
    Message(Delivery),
    /// A line of a dump of the state.
    State,
    /// A checker objects, or an expectation is not met.
    Violation,
    /// Anything else.
    Note,
}

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Process {
    /// It runs.
    Up,
    /// It takes no turns for now.
    Paused,
    /// It has ended.
    Down,
}

/// What became of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It has not arrived, and it is not known to be on its way.
    Lost,
    /// It was on its way when the run ended.
    InFlight,
    /// It arrived at this time.
    Delivered(Time),
}

impl Kind {
    /// The names of all kinds, as filters know them.
    pub const NAMES: [&str; 14] = [
        "script",
        "fault",
        "process",
        "role",
        "commit",
        "engine",
        "gossip",
        "ring",
        "command",
        "answer",
        "message",
        "state",
        "violation",
        "note",
    ];

    /// Its name. Related kinds share one.
    pub fn name(self) -> &'static str {
        match self {
            Self::Script => "script",
            Self::Fault | Self::Harm | Self::Begins | Self::Ends => "fault",
            Self::Process(_) => "process",
            Self::Role(_) => "role",
            Self::Commit => "commit",
            Self::Engine | Self::Routine => "engine",
            Self::Gossip => "gossip",
            Self::Ring => "ring",
            Self::Command | Self::Hangup => "command",
            Self::Reply { .. } => "answer",
            Self::Message(_) => "message",
            Self::State => "state",
            Self::Violation => "violation",
            Self::Note => "note",
        }
    }

    /// Whether only a detailed trace keeps it. The usual text has no line for it.
    pub(crate) fn is_detail(self) -> bool {
        matches!(
            self,
            Self::Begins
                | Self::Ends
                | Self::Routine
                | Self::Command
                | Self::Hangup
                | Self::Message(_)
                | Self::State
                | Self::Violation
        )
    }
}

/// The names that a scenario gave to its clients.
#[derive(Clone, Debug, Default)]
pub(super) struct Names(pub(super) BTreeMap<u32, String>);

impl Names {
    /// The name of a party, such as `n1` or `client 3`.
    pub(super) fn of(&self, party: Party) -> impl fmt::Display {
        fmt::from_fn(move |out| match party {
            Party::Cluster => out.write_str("cluster"),
            Party::Node(node) => write!(out, "n{}", node.0),
            Party::Client(number) => match self.0.get(&number) {
                Some(name) => out.write_str(name),
                None => write!(out, "client {number}"),
            },
        })
    }

    /// The line of a record, without its time.
    pub(super) fn line(&self, record: &Record) -> impl fmt::Display {
        let Record { at, party, kind, peer, text, .. } = record;
        let who = self.of(*party);
        let peer = self.of(peer.unwrap_or(Party::Cluster));
        fmt::from_fn(move |out| match (*kind, party) {
            (Kind::Script, _) => write!(out, "> {text}"),
            (Kind::Fault, _) => write!(out, "fault {text}"),
            (Kind::Begins, _) => write!(out, "fault begins ({who}): {text}"),
            (Kind::Ends, _) => write!(out, "fault ends ({who}): {text}"),
            (Kind::Ring, _) => write!(out, "ring: {text}"),
            (Kind::Command, _) => write!(out, "{who} -> {peer} {text}"),
            (Kind::Reply { .. }, _) => write!(out, "{who}: {text}"),
            (Kind::Message(delivery), _) => {
                write!(out, "{who} -> {peer} {text} ")?;
                match delivery {
                    Delivery::Lost => out.write_str("(lost)"),
                    Delivery::InFlight => out.write_str("(in flight)"),
                    Delivery::Delivered(then) => {
                        write!(out, "(delivered after {} us)", then.saturating_sub(*at) / 1_000)
                    }
                }
            }
            (Kind::State, _) => write!(out, "state of {who}: {text}"),
            (Kind::Violation, _) => write!(out, "VIOLATION {text}"),
            (_, Party::Cluster) => out.write_str(text),
            _ => write!(out, "{who} {text}"),
        })
    }
}
