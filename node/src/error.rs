//! Errors that stop a node. Each is one line that names the setting or file to change.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The only other release that may share a cluster with this one.
pub(crate) const LAST_RELEASE: &str = "0.7.0";

/// The reason why a node cannot start or continue.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// A setting is wrong, or two do not fit together.
    #[error("setting {name}: {problem}")]
    Setting {
        /// Name of the setting.
        name: &'static str,
        /// The problem and its solution.
        problem: String,
    },
    /// The file of settings is wrong or unreadable.
    #[error("settings file {}: {problem}", path.display())]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The problem.
        problem: String,
    },
    /// The node cannot listen on an address.
    #[error("setting {name}: cannot listen on {address}: {problem}")]
    Listen {
        /// Setting with the port.
        name: &'static str,
        /// The address.
        address: SocketAddr,
        /// Error of the operating system.
        problem: String,
    },
    /// The data directory cannot be used.
    #[error("data directory {}: {problem}", path.display())]
    Directory {
        /// Path of the directory.
        path: PathBuf,
        /// The problem.
        problem: String,
    },
    /// The log in the data directory cannot be read.
    #[error("data directory {}: engine {engine}: {problem}", path.display())]
    Log {
        /// Path of the directory.
        path: PathBuf,
        /// Number of the engine.
        engine: u8,
        /// The problem.
        problem: String,
    },
    /// A write or sync failed while the node ran.
    #[error("the disk of engine {engine} failed, so the node stops: {problem}")]
    Disk {
        /// Number of the engine.
        engine: u8,
        /// Error of the operating system.
        problem: io::Error,
    },
    /// The data directory was made with another value of a setting.
    #[error(
        "setting {name}: the data directory {} was made with {}, not {}: use {}, or choose another data-dir",
        path.display(), shown(kept), shown(given), shown(kept)
    )]
    Kept {
        /// Name of the setting.
        name: &'static str,
        /// Path of the directory.
        path: PathBuf,
        /// Value in the directory.
        kept: String,
        /// Value given now.
        given: String,
    },
    /// A node of a larger cluster is started without the others.
    #[error(
        "setting total-nodes: the data directory {} belongs to node {node} of {total}, which cannot serve keys alone: \
         start all nodes again{}, or this one with --total-nodes {total}, or choose another data-dir",
        path.display(), how_to_start(cluster.as_deref())
    )]
    OneOfSeveral {
        /// Path of the directory.
        path: PathBuf,
        /// Number of the node in the directory.
        node: u32,
        /// Number of nodes of its cluster.
        total: u32,
        /// The directory of that cluster, if `driftless cluster` has made it.
        cluster: Option<PathBuf>,
    },
    /// The running nodes have another value of a setting.
    #[error(
        "setting {name}: this node has {}, {} {}: {}", shown(ours), nodes(peers), shown(theirs),
        if *max { format!("use {}", shown(theirs)) } else { "all nodes need the same".to_owned() }
    )]
    Disagreement {
        /// Name of the setting.
        name: &'static str,
        /// Value of this node.
        ours: String,
        /// Value of the other nodes.
        theirs: String,
        /// The nodes with that value.
        peers: Vec<u32>,
        /// Whether they are more than the nodes with the value of this node.
        max: bool,
    },
    /// A running node with another data directory has the same number.
    #[error(
        "setting node-num: {node} is taken: node {node} of this cluster runs at {address} with another data directory: \
         choose another node-num, or stop that one"
    )]
    NumberTaken {
        /// The number.
        node: u32,
        /// Address of the other node.
        address: SocketAddr,
    },
    /// This node has founded a cluster alone, but an older one counts it as a member.
    #[error(
        "setting peers: this node has founded a new cluster, but it is node 1 of an older one: delete its data \
         directory, and start it with --node-num 1 --peers {peer}"
    )]
    FoundedAgain {
        /// Address of a node of the older cluster.
        peer: SocketAddr,
    },
    /// A peer runs a release that cannot share a cluster with this one.
    #[error(
        "the node at {address} runs a release before {LAST_RELEASE}, which cannot share a cluster \
         with this one: stop all nodes and then upgrade them, or go through {LAST_RELEASE}"
    )]
    TooOld {
        /// Address of that peer.
        address: SocketAddr,
    },
    /// This founder has drawn another secret of the hashes than a peer, and has stored no keys yet.
    /// Its data directory now has the secret of the peer.
    #[error("this node began apart from the founder at {peer}, and follows it now: start it again")]
    FoundedApart {
        /// Address of the peer.
        peer: SocketAddr,
        /// The secret of the peer's hashes, if it has drawn one.
        hash_secret: Option<u64>,
    },
    /// A call to the operating system failed.
    #[error("{what}: {problem}")]
    System {
        /// Purpose of the call.
        what: &'static str,
        /// Error of the operating system.
        problem: io::Error,
    },
}

impl NodeError {
    /// A wrong setting.
    pub fn setting(name: &'static str, problem: impl Into<String>) -> Self {
        Self::Setting { name, problem: problem.into() }
    }

    /// A failed call to the operating system, for `map_err`.
    pub fn system(what: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |problem| Self::System { what, problem }
    }
}

/// The value of a setting; `none` if it is empty.
fn shown(value: &str) -> &str {
    if value.is_empty() { "none" } else { value }
}

/// Numbers of nodes with a verb.
fn nodes(numbers: &[u32]) -> String {
    let numbers: Vec<_> = numbers.iter().map(u32::to_string).collect();
    match numbers.as_slice() {
        [one] => format!("node {one} has"),
        several => format!("nodes {} have", several.join(", ")),
    }
}

/// The command that starts a cluster again, if `driftless cluster` has made it.
fn how_to_start(cluster: Option<&Path>) -> String {
    cluster.map_or_else(String::new, |path| {
        format!(" (driftless cluster start --data-dir {})", path.display())
    })
}
