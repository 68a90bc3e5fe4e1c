//! Why a node waits or ends, and what it reports meanwhile.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;

use crate::ids::NodeId;

/// A setting on which two nodes differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// Its name.
    pub name: &'static str,
    /// The value here.
    pub ours: String,
    /// The value of the other node.
    pub theirs: String,
}

/// Why a founding or a join has not happened yet. The text of each begins with "waits", and
/// names the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wait {
    /// This node is no founder, and no peer shows a cluster.
    NoCluster,
    /// A founder with a lower number may be about to start.
    EarlierFounder,
    /// A node reads its disk or founds alone, so it may show a cluster in a moment.
    Starting(SocketAddr),
    /// Two clusters answer, and nothing shows which one is meant.
    TwoClusters(SocketAddr, SocketAddr),
    /// This peer has shown that it belonged to a founded cluster, but no ring to join it by.
    Past(String),
    /// A member of a founded cluster calls, and the peers do not lead to it.
    Called(SocketAddr),
    /// These peers have to answer first.
    Silent(Vec<String>),
    /// The node at this address has another secret.
    WrongSecret(SocketAddr),
    /// The operator has to order the founding.
    NoOrder,
    /// No address of the order has led to these founders.
    Unnamed(Vec<NodeId>),
    /// These founders have no founded ring yet.
    Unfounded(Vec<NodeId>),
}

impl fmt::Display for Wait {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoCluster => {
                write!(out, "waits for a cluster to join: founders need node-num and total-nodes")
            }
            Self::EarlierFounder => write!(out, "waits a moment for an earlier founder"),
            Self::Starting(at) => write!(out, "waits for the node at {at}, which is starting"),
            Self::TwoClusters(one, other) => write!(
                out,
                "waits, because its peers lead to two clusters, at {one} and {other}: name only \
                 nodes of one"
            ),
            Self::Past(peer) => write!(
                out,
                "waits for the cluster that the node at {peer} has belonged to: start a member that \
                 has its data, or empty all data directories and restart all nodes to begin anew"
            ),
            Self::Called(at) => write!(
                out,
                "waits, because the member at {at} of a founded cluster calls: add it to peers to \
                 join that cluster, or start all peers to found another"
            ),
            Self::Silent(peers) => write!(
                out,
                "waits for an answer from {}, which may have the data of a cluster: start it, or \
                 leave it out if it is gone for good",
                peers.join(" and ")
            ),
            Self::WrongSecret(at) => write!(
                out,
                "waits, because the node at {at} has another cluster-secret or password: \
                 use the same secret, or else the current password of the user default"
            ),
            Self::NoOrder => write!(
                out,
                "waits with an empty data directory: bring its files back, start a peer that has \
                 the cluster, or begin a new cluster with `driftless found`"
            ),
            Self::Unnamed(nodes) => {
                write!(out, "waits for every founder: give the address of {} too", Nodes(nodes))
            }
            Self::Unfounded(nodes) => write!(
                out,
                "waits for {} to get the founded ring: check their logs, and their peers",
                Nodes(nodes)
            ),
        }
    }
}

/// Why a node ends, or an order fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The node at this address has another secret.
    WrongSecret(SocketAddr),
    /// A flag differs from a fixed setting of the cluster or founder at an address.
    Contradiction {
        /// The address.
        at: SocketAddr,
        /// The setting.
        difference: Difference,
    },
    /// Nodes that were there first have another setting.
    Disagreement {
        /// The setting.
        difference: Difference,
        /// The nodes with the other value.
        peers: Vec<NodeId>,
        /// Whether they are more than those with the value of this node.
        are_most: bool,
    },
    /// An older process has the same number.
    NumberTaken {
        /// The number.
        node: NodeId,
        /// The address of that process.
        at: SocketAddr,
    },
    /// This node has founded alone, but the member at this address knows it from an older cluster.
    FoundedAgain(SocketAddr),
    /// The directory is a copy from before the member at this address joined.
    OutdatedCopy(SocketAddr),
    /// This founder has no keys, and has to start again with the secret of another node.
    Follows {
        /// The address of that node.
        at: SocketAddr,
        /// Its secret.
        secret: Option<u64>,
    },
    /// All peers belong to another cluster than the directory. This is the first one.
    ForeignPeers(String),
    /// An operator has removed this node.
    Removed,
    /// The directory has belonged to a cluster and lost its identity, and no member answers.
    Orphaned,
    /// The order has waited in vain.
    GaveUp(Wait),
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WrongSecret(at) => write!(
                out,
                "the node at {at} has another secret: give its cluster-secret, or its password if \
                 it has no cluster-secret"
            ),
            Self::Contradiction { at, difference: Difference { name, ours, theirs } } => write!(
                out,
                "setting {name}: the node at {at} has {theirs:?}, not {ours:?}: all need the same"
            ),
            Self::Disagreement { difference: Difference { name, ours, theirs }, peers, .. } => {
                write!(out, "setting {name}: it is {theirs:?} at {}, not {ours:?}", Nodes(peers))
            }
            Self::NumberTaken { node, at } => {
                write!(out, "setting node-num: two nodes have the number {}, one at {at}", node.0)
            }
            Self::FoundedAgain(at) => {
                write!(out, "it is node 1 of an older cluster, which has a member at {at}")
            }
            Self::OutdatedCopy(at) => write!(
                out,
                "it is a copy from before other nodes joined, so its keys are outdated: move it \
                 away, and start this node with --node-num 1 --peers {at}"
            ),
            Self::Follows { at, .. } => write!(out, "it follows the founder at {at}"),
            Self::ForeignPeers(peer) => write!(
                out,
                "the node at {peer} belongs to another cluster than this data directory: name \
                 other peers, or choose another data-dir. If that node has started without its \
                 volume, stop it and mount that first"
            ),
            Self::Removed => write!(out, "it was removed from its cluster"),
            Self::Orphaned => write!(
                out,
                "it has belonged to a cluster, but its node.toml is missing or empty: put that \
                 back, start this node while the others run, or start once with --accept-loss to \
                 go on with the logs that are left. To begin anew, empty the directory"
            ),
            Self::GaveUp(wait) => write!(out, "the founding {wait}; then repeat this command"),
        }
    }
}

/// What a running node has noticed about another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The node at this address belongs to another cluster.
    Stranger(SocketAddr),
    /// The peers do not lead to the caller at this address.
    Ignored(SocketAddr),
    /// The founding waits, because the caller at this address may have outlived its founders.
    Holds(SocketAddr),
    /// A node has another setting.
    Differs(NodeId, Difference),
    /// A later process at this address has the number of this node.
    Duplicate(SocketAddr),
    /// Whether a node with the settings of this cluster belongs to another founding.
    Apart(NodeId, bool),
}

/// "node 1", or "nodes 1, 2". A long list is cut.
struct Nodes<'a>(&'a [NodeId]);

impl fmt::Display for Nodes<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_NAMED: usize = 10;
        out.write_str(if self.0.len() == 1 { "node" } else { "nodes" })?;
        for (place, node) in self.0.iter().take(MAX_NAMED).enumerate() {
            write!(out, "{} {}", if place == 0 { "" } else { "," }, node.0)?;
        }
        if self.0.len() > MAX_NAMED { out.write_str(" and more") } else { Ok(()) }
    }
}
