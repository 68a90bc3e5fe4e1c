//! Actions: what faults do to the world, with all choices made. The nemesis draws them, scenarios
//! state them, and `apply.rs` carries them out. Each one is written as a line of a scenario.

use std::fmt;

use driftless_core::time::Span;

use crate::hardware::disk::Damage;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, Time};
use crate::settings::Value as _;

/// One change of the world. Nodes count from 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Links have a fault for some time.
    Links(Links, LinkFault, Time),
    /// Something happens to a node.
    Node(usize, NodeFault),
    /// The connection between two nodes breaks.
    Reset(usize, usize),
    /// The first node tries to connect to the second one, and is refused.
    Refuse(usize, usize),
    /// Messages of one kind are lost for some time.
    Lose(String, Time),
    /// The files of some nodes, one bit each, are exported: as they are, or as of this long ago.
    Export(u8, Option<Time>),
    /// All nodes stop for some time, and start with this number of engines.
    Engines(u8, Time),
    /// All links work again.
    Heal,
    /// The older nodes announce the newest level.
    Upgrade,
    /// For some time, generated clients only visit, and the nemesis begins no other fault.
    Quiet(Time),
    /// A client with a name sends a command to a node.
    Send { client: String, node: usize, words: Vec<String> },
}

/// What links do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkFault {
    Cut,
    Hold,
    Slow,
    Flap,
    LoseDatagrams,
}

impl LinkFault {
    pub(crate) const ALL: [Self; 5] =
        [Self::Cut, Self::Hold, Self::Slow, Self::Flap, Self::LoseDatagrams];

    /// The first word of its line.
    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Cut => "cut",
            Self::Hold => "hold",
            Self::Slow => "slow",
            Self::Flap => "flap",
            Self::LoseDatagrams => "lose-datagrams",
        }
    }
}

/// What happens to a node. The last `Time` of each says how long it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeFault {
    Crash(Time),
    PowerCut(Time),
    /// It loses power and never returns, if the others can do without it.
    Lost,
    Start,
    GracefulRestart,
    /// Its next process has another address.
    NewAddress,
    /// It gets another address while it runs, and its connections break.
    Move,
    Pause(Time),
    Suspend(Time),
    /// Each turn takes this long.
    SlowCpu(Time, Time),
    CorruptMemory,
    ForeignDatagram,
    /// It loses power and returns with damage, if all nodes hold good copies.
    Damage(Damage, Time),
    /// It restarts on an empty disk, on the same condition. Later it returns to its real one.
    LateVolume(Time),
    CopyDisk,
    StallDisk(Time),
    SlowDisk(Time),
    /// Each sync takes at least this long.
    SlowSyncs(Time, Time),
    SyncError,
    NoSpace,
    /// Its wall clock is set to be wrong by this many milliseconds.
    SetClock(i64),
    FreezeClock(Time),
    /// Its monotonic clock runs fast by this many parts per million.
    Drift(i64, Time),
    /// Generated clients connect to it, and send commands once it is in trouble.
    Ambush(Time),
    /// Generated clients act at once, and some connect to it for that.
    Rush,
    /// An idle generated client connects to it and sends a few commands.
    Visit,
    /// Such a client reads or writes a contended key there.
    Contend {
        key: u8,
        writes: bool,
    },
}

impl Action {
    /// The node that it hits, if it is a single one.
    pub(crate) fn victim(&self) -> Option<usize> {
        match self {
            Self::Node(node, _) | Self::Send { node, .. } => Some(*node),
            _ => None,
        }
    }

    /// How long it lasts, if it ends by itself.
    pub(crate) fn lasts(&mut self) -> Option<&mut Time> {
        use NodeFault as Of;
        match self {
            Self::Links(.., span)
            | Self::Lose(_, span)
            | Self::Engines(_, span)
            | Self::Quiet(span)
            | Self::Node(
                _,
                Of::Crash(span)
                | Of::PowerCut(span)
                | Of::Ambush(span)
                | Of::Pause(span)
                | Of::Suspend(span)
                | Of::SlowCpu(_, span)
                | Of::Damage(_, span)
                | Of::LateVolume(span)
                | Of::StallDisk(span)
                | Of::SlowDisk(span)
                | Of::SlowSyncs(_, span)
                | Of::FreezeClock(span)
                | Of::Drift(_, span),
            ) => Some(span),
            _ => None,
        }
    }

    /// Its line in a scenario with this number of nodes.
    pub(crate) fn line(&self, nodes: usize) -> String {
        match self {
            Self::Links(links, fault, span) => {
                format!("{} {} {}", fault.verb(), arrows(*links, nodes), For(*span))
            }
            Self::Node(node, fault) => fault.line(&format!("n{}", node + 1)),
            Self::Reset(one, other) => format!("reset n{} <-> n{}", one + 1, other + 1),
            Self::Refuse(from, to) => format!("refuse n{} -> n{}", from + 1, to + 1),
            Self::Lose(kind, span) => format!("lose {kind} {}", For(*span)),
            Self::Upgrade => "upgrade".into(),
            Self::Export(chosen, ago) => {
                let mut words = vec!["export".to_owned()];
                words.extend(ago.map(|ago| format!("until {} ago", Span(ago).show())));
                let chosen = (0..nodes).filter(|node| chosen >> node & 1 == 1);
                words.extend(chosen.map(|node| format!("n{}", node + 1)));
                words.join(" ")
            }
            Self::Engines(engines, span) => format!("engines {engines} {}", For(*span)),
            Self::Heal => "heal".into(),
            Self::Quiet(span) => format!("quiet {}", For(*span)),
            Self::Send { client, node, words } => {
                let quoted = |word: &String| {
                    let quote = if word.is_empty() || word.contains(' ') { "\"" } else { "" };
                    format!("{quote}{word}{quote}")
                };
                let words: Vec<_> = words.iter().map(quoted).collect();
                format!("send {client} at n{}: {}", node + 1, words.join(" "))
            }
        }
    }
}

impl NodeFault {
    fn line(self, node: &str) -> String {
        match self {
            Self::Crash(span) => format!("crash {node} {}", For(span)),
            Self::PowerCut(span) => format!("power-cut {node} {}", For(span)),
            Self::Lost => format!("power-cut {node} for ever"),
            Self::Start => format!("start {node}"),
            Self::GracefulRestart => format!("graceful-restart {node}"),
            Self::NewAddress => format!("new-address {node}"),
            Self::Move => format!("move {node}"),
            Self::Pause(span) => format!("pause {node} {}", For(span)),
            Self::Suspend(span) => format!("suspend {node} {}", For(span)),
            Self::SlowCpu(turn, span) => {
                format!("slow-cpu {node} {} {}", Span(turn).show(), For(span))
            }
            Self::CorruptMemory => format!("corrupt-memory {node}"),
            Self::ForeignDatagram => format!("foreign-datagram {node}"),
            Self::Damage(how, span) => format!("disk {node} {} {}", how.name(), For(span)),
            Self::LateVolume(span) => format!("disk {node} late {}", For(span)),
            Self::CopyDisk => format!("disk {node} copy"),
            Self::StallDisk(span) => format!("disk {node} stall {}", Span(span).show()),
            Self::SlowDisk(span) => format!("disk {node} slow {}", For(span)),
            Self::SlowSyncs(sync, span) => {
                format!("slow-syncs {} {node} {}", Span(sync).show(), For(span))
            }
            Self::SyncError => format!("disk {node} sync-error"),
            Self::NoSpace => format!("disk {node} no-space"),
            Self::SetClock(error) => {
                let sign = if error < 0 { '-' } else { '+' };
                format!("clock {node} off {sign}{}", Span(error.unsigned_abs() * MS).show())
            }
            Self::FreezeClock(span) => format!("clock {node} freeze {}", For(span)),
            Self::Drift(ppm, span) => format!("drift {node} {ppm}ppm {}", For(span)),
            Self::Ambush(span) => format!("ambush {node} {}", For(span)),
            Self::Rush => format!("rush {node}"),
            Self::Visit => format!("visit {node}"),
            Self::Contend { key, writes } => {
                format!("visit {node} to {} s{key}", if writes { "write" } else { "read" })
            }
        }
    }
}

/// The end of a line that says how long a fault lasts.
struct For(Time);

impl fmt::Display for For {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "for {}", Span(self.0).show())
    }
}

/// Links as a few arrows between sets of nodes, such as `n1 n2 <-> n3, n4 -> n1`.
fn arrows(mut links: Links, nodes: usize) -> String {
    let names = |nodes: &[usize]| {
        nodes.iter().map(|node| format!("n{}", node + 1)).collect::<Vec<_>>().join(" ")
    };
    let mut arrows = Vec::new();
    while let Some((first, _)) = links.iter().next() {
        let to: Vec<_> = (0..nodes).filter(|to| links.has(first, *to)).collect();
        let reaches_all = |from: &usize| to.iter().all(|to| links.has(*from, *to));
        let from: Vec<_> = (0..nodes).filter(reaches_all).collect();
        let pairs = || from.iter().flat_map(|from| to.iter().map(move |to| (*from, *to)));
        let both = pairs().all(|(from, to)| links.has(to, from));
        for (from, to) in pairs() {
            links.remove(if both { Links::both(from, to) } else { Links::one(from, to) });
        }
        arrows.push(format!("{} {} {}", names(&from), if both { "<->" } else { "->" }, names(&to)));
    }
    arrows.join(", ")
}
