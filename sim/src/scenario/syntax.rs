//! The syntax tree of a scenario.

use driftless_core::Liveness;

use super::dialog::step::Step;
use super::state::State;
use crate::hardware::disk::Damage;
use crate::hardware::queue::Time;
use crate::machines::damage::Files;
use crate::options::Options;
use crate::world::{self, LinkFault, NodeFault, Stock, World};

/// A line that does something.
pub(super) struct Line {
    /// The line number, from 1 on.
    pub(super) number: usize,
    /// The text as written, without the comment.
    pub(super) text: String,
    /// The moment that it waits for.
    pub(super) at: Option<Time>,
    pub(super) action: Action,
}

/// A node, by number, or by its role at the time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// `n2`; counts from 0 here.
    Node(usize),
    /// `leader`, `leader p2`.
    Leader(u32),
    /// `follower`: the first node that does not lead partition 1.
    Follower,
    /// `last-follower`: the last such node.
    LastFollower,
    /// A name given before.
    Named(String),
}

/// A side of a network partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Side {
    /// These nodes.
    Nodes(Vec<Target>),
    /// All others.
    Rest,
}

/// The links from each node of one side to each of the other, and perhaps back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Arrow {
    pub(super) from: Side,
    pub(super) to: Side,
    pub(super) both: bool,
}

/// What a line does to the world, given its node or nodes.
pub(super) type Effect<Nodes> = Box<dyn Fn(&mut World, Nodes)>;

/// The action of a line.
pub(super) enum Action {
    /// A cluster with a timeline has keyed random numbers, and nothing waits for its leaders.
    Cluster {
        options: Box<Options>,
        has_timeline: bool,
    },
    /// Links have a fault for some time.
    OnLinks {
        arrows: Vec<Arrow>,
        fault: LinkFault,
        span: Time,
    },
    /// Something happens to each of these nodes.
    OnNodes(Vec<Target>, NodeFault),
    /// An action that names no node.
    Apply(world::Action),
    /// Any other change that names no node.
    OnWorld(Box<dyn Fn(&mut World)>),
    OnNode(Target, Effect<usize>),
    OnLink(Target, Target, Effect<(usize, usize)>),
    /// Changes processes, which take a turn before the next line.
    OnProcesses(Vec<Target>, Effect<usize>),
    /// The phases and checks that end the run of a seed.
    Finish,
    /// The files of some nodes are exported, perhaps as of this long ago.
    Export(Vec<Target>, Option<Time>),
    /// Sends a command and waits a while for the reply.
    Ask {
        client: String,
        at: Option<Target>,
        words: Vec<String>,
    },
    /// Sends a command without waiting.
    Send {
        client: String,
        at: Option<Target>,
        words: Vec<String>,
    },
    /// Opens connections for dialogs, at one engine after the other.
    Open {
        names: Vec<String>,
        at: Target,
        in_cluster_mode: bool,
    },
    /// A step of such a connection.
    Dialog {
        name: String,
        step: Step,
        within: Option<Time>,
    },
    /// A client uses cluster mode from its next connection on.
    ClusterMode {
        client: String,
    },
    /// Writes this number of keys, one after the other or many with each command.
    Fill {
        client: String,
        count: u64,
        bytes: usize,
        at_once: bool,
    },
    /// Deletes this number of those keys, many with each command.
    Delete {
        client: String,
        count: u64,
    },
    /// Sends a command again and again. Each one has to succeed in time.
    Repeat {
        client: String,
        count: u64,
        every: Time,
        within: Time,
        words: Vec<String>,
    },
    Name {
        name: String,
        target: Target,
    },
    Partition(Vec<Side>),
    /// The messages of these links are copied for some time.
    CopyMessages(Vec<Arrow>, Time),
    /// The copies of a link arrive, or those of one kind.
    Echo {
        from: Target,
        to: Target,
        kind: Option<String>,
    },
    Run(Time),
    Damage {
        target: Target,
        how: Damage,
        files: Files,
    },
    Expect {
        what: Expectation,
        within: Time,
    },
}

/// An expectation of a scenario.
#[derive(Clone, Debug)]
pub(super) enum Expectation {
    /// Every partition has a leader, every command is answered, and all replicas are equal.
    Converged,
    /// A partition has a leader. It may have to be a certain node, or a different one.
    Leader { partition: u32, target: Option<(Target, bool)> },
    /// The last reply to a client begins with this, or is exactly this.
    Says { client: String, reply: String, is_exact: bool },
    /// A client has no reply yet.
    Waits(String),
    /// A node considers another one to be in this state.
    Sees { target: Target, other: Target, liveness: Liveness },
    /// The eventual replicas of a node, or of each running one, have this number of something.
    Has { target: Option<Target>, count: u64, stock: Stock },
    /// The files of a node leave this many bytes of its disk free, all the time.
    KeepsFree { target: Target, bytes: u64 },
    /// Running nodes have at least this number of filled replicas of each eventual partition.
    Copies(usize),
    /// The run has been in a rare state.
    Reached(State),
    /// The trace so far has a line with this text, or has none.
    Seen { text: String, seen: bool },
}

impl Action {
    /// Whether the transcript shows its line: a fault, a wait, or commands without a reply there.
    pub(super) fn is_part_of_story(&self) -> bool {
        match self {
            Self::Expect { what, .. } => {
                matches!(what, Expectation::Converged | Expectation::Leader { .. })
            }
            Self::Cluster { .. }
            | Self::Ask { .. }
            | Self::Send { .. }
            | Self::Open { .. }
            | Self::Dialog { .. }
            | Self::Finish => false,
            _ => true,
        }
    }
}
