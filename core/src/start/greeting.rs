//! What a node says about itself in a handshake.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::config::SharedSettings;
use crate::ids::NodeId;
use crate::time::Span;

/// The first message of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Greeting {
    /// The sender.
    pub node: NodeId,
    /// The random number of its data directory.
    pub instance: u64,
    /// The address at which other nodes reach it.
    pub address: SocketAddr,
    /// In reply to a node's number, the last address of that node. In reply to an inquiry, the
    /// address of the live member with the lowest number, unless that is the sender.
    pub heard_at: Option<SocketAddr>,
    /// The time since its start.
    pub uptime: Span,
    /// Whether it has read its disk.
    pub is_serving: bool,
    /// The secret of its hashes. Clusters of release 0.1 have none.
    pub secret: Option<u64>,
    /// Rises with the time at which a sole founder began. 0 if there were several founders.
    pub origin: u64,
    /// Its ring.
    pub ring: RingFacts,
    /// Its settings for the whole cluster.
    pub settings: SharedSettings,
    /// What it adds in reply to an inquiry.
    pub statement: Option<Statement>,
}

impl Greeting {
    /// The greeting of a node that has nothing but its settings.
    pub fn new(node: NodeId, address: SocketAddr, settings: SharedSettings) -> Self {
        Self {
            node,
            instance: 0,
            address,
            heard_at: None,
            uptime: Span(0),
            is_serving: false,
            secret: None,
            origin: 0,
            ring: RingFacts::default(),
            settings,
            statement: None,
        }
    }

    pub(super) fn identity(&self) -> Identity {
        Identity { secret: self.secret, origin: self.origin, ring: self.ring.id }
    }

    /// Whether the sender has belonged to a founded cluster.
    pub(super) fn shows_past(&self) -> bool {
        self.ring.is_founded()
            || self.states(Directory::Founded)
            || self.states(Directory::Orphaned)
    }

    /// Whether the sender has no identity yet.
    pub(super) fn is_searching(&self) -> bool {
        self.states(Directory::Empty) || self.states(Directory::Orphaned)
    }

    /// Whether the sender is a founder that has yet to decide.
    pub(super) fn is_empty_founder(&self) -> bool {
        self.states(Directory::Empty) && self.node.0 <= self.settings.founders()
    }

    pub(super) fn states(&self, directory: Directory) -> bool {
        self.statement.as_ref().is_some_and(|it| it.directory == directory)
    }
}

/// The facts of a ring on which a start depends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RingFacts {
    /// See [`crate::ring::Ring::id`].
    pub id: u64,
    /// 0 until the cluster is founded.
    pub epoch: u64,
    /// The highest number that a member ever had.
    pub last_node: u32,
    /// The replication factor.
    pub factor: u32,
    /// Whether node 1 is a member.
    pub has_first: bool,
}

impl RingFacts {
    pub(super) fn is_founded(self) -> bool {
        self.epoch > 0
    }
}

/// What a data directory shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Directory {
    /// Nothing: its node has yet to decide.
    Empty,
    /// The files of a founded cluster, but not which one. Its node can only join.
    Orphaned,
    /// A founding that its node has not seen completed.
    Claimed,
    /// That it belongs to a founded cluster, whatever else it has lost.
    Founded,
}

/// The reply to an inquiry, beyond the greeting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The directory of the sender.
    pub directory: Directory,
    /// Those peers of the inquirer that the sender has known as members, and that were removed.
    pub removed_peers: Vec<String>,
    /// A member of a founded cluster whose calls keep the empty sender from founding.
    pub caller: Option<SocketAddr>,
}

impl Statement {
    /// A statement about the directory alone.
    pub fn new(directory: Directory) -> Self {
        Self { directory, removed_peers: Vec::new(), caller: None }
    }
}

/// The random numbers that a cluster draws at its founding. They tell clusters apart, even if these
/// have the same name, settings and password.
///
/// An address proves nothing: a pod may get that of a dead node, whose cluster goes on calling it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Identity {
    /// Known from a node's first start, but founders that began apart still have to agree on one.
    pub(super) secret: Option<u64>,
    /// 0 if there were several founders.
    pub(super) origin: u64,
    /// 0 until a node has read or received a founded ring.
    pub(super) ring: u64,
}

impl Identity {
    /// Whether both are of one cluster, as far as they know.
    pub(super) fn matches(self, other: Self) -> bool {
        self.secret == other.secret && !self.excludes(other)
    }

    /// Whether the two can never become one cluster.
    pub(super) fn excludes(self, other: Self) -> bool {
        differ(self.origin, other.origin) || differ(self.ring, other.ring)
    }
}

/// Whether two ids of clusters are known, and differ.
pub(super) fn differ(ours: u64, theirs: u64) -> bool {
    ours != theirs && ours > 0 && theirs > 0
}
