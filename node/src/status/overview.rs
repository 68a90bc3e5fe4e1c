//! The state of a cluster, as `GET /status` returns it and `driftless status` prints it.

pub mod undo;

use driftless_core::Keyspace;
use driftless_core::placement::KeyspaceSet;
use serde::{Deserialize, Serialize};

use undo::UndoRecord;

/// The reply of `GET /status`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The nodes and their problems.
    #[serde(flatten)]
    pub overview: Overview,
    /// Partitions with fewer replicas on running nodes than they should have.
    #[serde(default)]
    pub partitions_under_replicated: u64,
    /// Facts that are no problems, but that an operator should know. One sentence each.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Further facts about each node.
    #[serde(default)]
    pub details: Vec<NodeDetails>,
    /// The earliest Unix time, in milliseconds, that a majority of each partition's replicas can
    /// rebuild.
    #[serde(default)]
    pub history_from_ms: Option<u64>,
    /// The latest flushes that the running nodes have received, oldest first.
    #[serde(default)]
    pub flushes: Vec<FlushFacts>,
    /// The latest undos of flushes that the running nodes have recorded, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undos: Vec<UndoRecord>,
    /// The members of the ring that the other lists lack, because the reporting node has not heard
    /// of them since its start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unheard_nodes: Vec<u32>,
    /// The search indexes, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub indexes: Vec<IndexFacts>,
}

/// A search index, over the replicas of a node or of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexFacts {
    /// Its name. One with control characters, a backslash or invalid UTF-8 has escapes like `\xff`.
    pub name: String,
    /// `ready`, `building` or `out-of-memory`: the worst state among the replicas. In a cluster, it
    /// is `unavailable` while a partition is not served.
    pub state: String,
    /// How much of it the slowest replica has built.
    pub percent: u8,
    /// The keys that queries can find, as the leaders count them.
    pub documents: u64,
    /// The keys that it leaves out, because a value does not fit its field.
    pub failures: u64,
    /// Bytes of memory in all replicas.
    pub memory_bytes: u64,
    /// Bytes of memory in the leaders, as in `FT.INFO`. Nodes of release 0.7.0 do not tell.
    #[serde(default)]
    pub size_bytes: Option<u64>,
    /// Whether the leader of some partition has not reported, so that the counts may be too low.
    #[serde(default)]
    pub partial: bool,
}

/// A `FLUSHALL` or `FLUSHDB` that a client has sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FlushFacts {
    /// The Unix time at which it arrived, in milliseconds.
    pub at_ms: u64,
    /// The node at which it arrived.
    pub node: u32,
    /// Its name, in upper case.
    pub command: String,
    /// The keyspace that the client had selected.
    pub keyspace: u8,
    /// The user of the client.
    pub user: String,
    /// The address of the client.
    pub address: String,
    /// The Unix time at which `driftless restore` has brought back its keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone_ms: Option<u64>,
}

impl FlushFacts {
    /// The keyspaces that it empties.
    pub fn keyspaces(&self) -> KeyspaceSet {
        if self.command == "FLUSHDB" {
            KeyspaceSet::default().with(Keyspace(self.keyspace))
        } else {
            KeyspaceSet::ALL
        }
    }
}

/// The role, the disk space, the history and the progress of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeDetails {
    /// Its number.
    pub node: u32,
    /// Its role in the ring: `store`, `gateway` or `both`.
    pub role: Option<String>,
    /// Bytes of its log and snapshots.
    pub disk_bytes: Option<u64>,
    /// Bytes that they may take.
    pub disk_limit: Option<u64>,
    /// Bytes that they really take, with the files that it keeps for restores and for other nodes.
    #[serde(default)]
    pub disk_total_bytes: Option<u64>,
    /// The part of that which it keeps only for restores, and gives up if space runs out.
    #[serde(default)]
    pub disk_retained_bytes: Option<u64>,
    /// Its port for HTTP.
    #[serde(default)]
    pub http_port: Option<u16>,
    /// The `run_id` of its INFO, which tells it from all other servers.
    #[serde(default)]
    pub run_id: Option<String>,
    /// The earliest Unix time, in milliseconds, that its files can rebuild.
    #[serde(default)]
    pub history_from_ms: Option<u64>,
    /// Whether it is caught up, if it says so.
    #[serde(default)]
    pub catch_up: Option<CatchUpFacts>,
    /// Its progress according to its leaders, while it is behind.
    #[serde(default)]
    pub feed: Option<FeedFacts>,
}

/// The verdict of a node on whether it can stand in for another one that stops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatchUpFacts {
    /// Whether it counts for each majority that it belongs to, and its eventual replicas are
    /// filled.
    pub caught_up: bool,
    /// Whether it has been caught up since its start, since it was last refilled, and since its
    /// disk last hung.
    pub has_caught_up: bool,
    /// Whether it knows which replicas it should have.
    pub knows_ring: bool,
    /// Whether its disk does not answer.
    pub disk_stalled: bool,
    /// Whether a full copy does not fit on its disk.
    pub copy_lacks_disk: bool,
    /// Whether a full copy does not fit into its memory.
    pub copy_lacks_memory: bool,
    /// Replicas that are empty or damaged, get a full copy, or have yet to arrive.
    pub refilling: u64,
    /// Replicas that lack writes which others have had for a while.
    pub lagging: u64,
    /// Replicas that follow no working leader.
    pub leaderless: u64,
}

/// How leaders feed a follower that is behind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedFacts {
    /// Partitions of which it gets a full copy.
    pub copies: u64,
    /// Partitions whose entries it gets from log files.
    pub from_log_files: u64,
    /// Bytes that it has taken of these copies and backlogs.
    pub sent_bytes: u64,
    /// Bytes that it still lacks.
    pub left_bytes: u64,
    /// The time that it still needs, if its backlog has been falling.
    pub seconds_left: Option<u64>,
    /// Bytes of disk that a leader lacks to keep the log or the copy for it.
    pub lacks_disk_bytes: u64,
}

/// A cluster, as one of its nodes sees it. Unknown facts are `None`, never 0.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Overview {
    /// The node that answered.
    pub seen_from: u32,
    /// Copies of each key.
    pub replication_factor: u64,
    /// Number of partitions.
    pub partitions: u64,
    /// Problems that need attention, one sentence each.
    pub problems: Vec<String>,
    /// All nodes, by number.
    pub nodes: Vec<NodeOverview>,
    /// The eventual keyspaces, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eventual: Option<EventualOverview>,
}

/// The eventual keyspaces of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EventualOverview {
    /// Their numbers.
    pub keyspaces: Vec<u8>,
    /// Number of their partitions.
    pub partitions: u64,
    /// Partitions with a filled replica on a node that is up.
    pub served: u64,
    /// Partitions whose replicas report equal digests. Refills and writes on their way lower it.
    pub equal: u64,
}

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeOverview {
    /// Its number.
    pub node: u32,
    /// Its setting `node-id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its address.
    pub host: String,
    /// Its port for Redis clients.
    pub port: u64,
    /// `alive`, `suspect`, `dead` or `left`.
    pub state: String,
    /// The facts that the node reports, if it answers.
    #[serde(flatten)]
    pub facts: Option<NodeFacts>,
}

/// The facts that a node reports about itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeFacts {
    /// Its version of Driftless.
    pub version: String,
    /// Its role in its partitions: `leader` of all, `follower` in all, or `both`.
    pub role: String,
    /// Partitions that it leads.
    pub partitions_led: u64,
    /// Partitions with a replica on it.
    pub partitions_held: u64,
    /// Replicas that have lost data to damage and are not repaired yet.
    pub damaged: u64,
    /// Entries that it lacks, according to the leaders of its partitions.
    pub lag_entries: Option<u64>,
    /// Keys in the partitions that it leads, or whose first node it is.
    pub keys: u64,
    /// Bytes of keys and values.
    pub memory_bytes: u64,
    /// The 99th percentile of its disk syncs, in microseconds.
    pub sync_p99_us: Option<u64>,
    /// Its eventual replicas, if the cluster has eventual keyspaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eventual: Option<EventualNodeFacts>,
    /// Its backups, if it has a folder for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupFacts>,
}

/// The backups that a node writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BackupFacts {
    /// The Unix time at which the newest one was complete, in seconds.
    pub last_at: Option<u64>,
    /// Seconds since then.
    pub age_seconds: Option<u64>,
    /// Its size.
    pub last_bytes: Option<u64>,
    /// Its keys, if the running process has written it.
    pub last_keys: Option<u64>,
    /// Its name within the folder.
    pub last_file: Option<String>,
    /// Whether the node is writing another one.
    pub in_progress: bool,
    /// Why the last attempt failed, if it did.
    pub error: Option<String>,
}

/// The facts that a node reports about its eventual replicas.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct EventualNodeFacts {
    /// Whether it takes commands on eventual keys.
    pub serves: bool,
    /// Replicas that serve.
    pub filled: u64,
    /// Replicas that wait for the records of a filled one.
    pub filling: u64,
    /// Replicas that hand their records over.
    pub leaving: u64,
    /// Filling replicas that are not part of a move.
    pub damaged: u64,
    /// Records of all its replicas.
    pub records: u64,
    /// Tombstones among them.
    pub tombstones: u64,
    /// Differences that anti-entropy has repaired here.
    pub mismatches: u64,
}
