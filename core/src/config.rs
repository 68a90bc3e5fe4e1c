//! The configuration of an engine: identity, limits and timeouts.

mod clients;
mod size;
mod synced_end;

use alloc::string::String;
use alloc::vec::Vec;

use crate::budget::Budget;
use crate::ids::{ClusterId, EngineId, NodeId};
use crate::placement::KeyspaceSet;
use crate::time::Span;

pub use clients::{ClientSettings, PubSubScope};
pub(crate) use size::Size;
pub use synced_end::SyncedEnd;

/// The version of Driftless.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The name of an entry of [`Server::settings`] by which a driver says that it runs in the place of
/// `redis-server`. CONFIG SET then passes `appendonly`, `protected-mode`, `save` and
/// `stop-writes-on-bgsave-error` on to it.
pub const STANDALONE: &str = "driftless-standalone";
/// The name under which a driver gets a `maxmemory` that was set for all nodes. It should take no
/// more than its own memory allows.
pub const MAXMEMORY_OF_ALL_NODES: &str = "maxmemory-of-all-nodes";

/// Whether this build has the feature `simulation`, whose probes cost time.
pub const IS_SIMULATION: bool = cfg!(feature = "simulation");

/// The configuration of an engine.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct EngineConfig {
    /// The cluster.
    pub cluster: ClusterId,
    /// This node.
    pub node: NodeId,
    /// This engine's number within the node.
    pub engine: EngineId,
    /// The number of engines of a node, which must be equal on all nodes.
    pub engines: u8,
    /// The seed of all hashes that must be equal on all replicas: tables, digests and scan order.
    /// It is a secret of the cluster, so that clients cannot choose keys that collide.
    pub secret: u64,
    /// The limits of queues and buffers.
    pub limits: Limits,
    /// The timeouts.
    pub timing: Timing,
    /// How leaders confirm linearizable reads.
    pub reads: Reads,
    /// When the log is synced to disk.
    pub fsync: Fsync,
    /// Information about the server for clients.
    pub server: Server,
    /// Whether to start with the readable rest of a damaged partition that no other node has a copy
    /// of. Otherwise the engine does not start. The engine also takes part in unclean elections, by
    /// which a partition without an intact majority goes on with its best copy.
    pub accept_loss: bool,
    /// The shares of the recovery and the engine: see [`Budget::of_engine`]. By default, only the
    /// limits of the configuration hold.
    pub budget: Budget,
    /// The bytes of a channel and its message from which subscribers get them as one
    /// [`SharedPart`](crate::SharedPart) of their replies. The driver must then report
    /// [`Turn::shared_sent`](crate::Turn::shared_sent). `None`: each subscriber gets a copy.
    pub shares_from: Option<usize>,
    /// The settings that the engine begins with. `None`: it reads them from their texts in
    /// [`Server::settings`].
    pub clients: Option<ClientSettings>,
    /// While commits are quick, leaders shorten their leases down to this length. Writes then
    /// wait less after a crash. `None`: each lease lasts for [`Timing::lease`].
    pub shortest_lease: Option<Span>,
    /// An earlier [`Engine::synced_end`](crate::Engine::synced_end) of the same log. A log that
    /// ends before it is damaged. `None`: a lost end passes for a torn tail.
    pub synced_end: Option<SyncedEnd>,
    /// Whether damaged only copies go on with all readable data, also those that wait for a ring.
    /// [`Self::accept_loss`] implies it. By itself it allows no unclean election.
    pub salvages: bool,
    /// The consensus keyspaces whose replicas here keep their names in order, for KEYRANGE. Nodes
    /// may differ.
    pub ordered_keyspaces: KeyspaceSet,
}

/// Information about the server for clients, and the rules for their connections.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Server {
    /// The port for clients.
    pub port: u16,
    /// The port of the HTTP interface, which shows the state of the cluster; 0 if there is none.
    pub http_port: u16,
    /// The process id.
    pub process: u32,
    /// A run id of 40 hexadecimal digits, new for each run of the process.
    pub run_id: String,
    /// The name and version of the operating system.
    pub system: String,
    /// The password that clients need, if any.
    pub password: Option<Vec<u8>>,
    /// The settings of the server by name, as CONFIG GET shows them.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub settings: Vec<(&'static str, String)>,
}

impl EngineConfig {
    /// The default settings for a node with one engine and no password.
    pub fn new(cluster: ClusterId, node: NodeId) -> Self {
        Self {
            cluster,
            node,
            engine: EngineId(0),
            engines: 1,
            secret: cluster.0,
            limits: Limits::default(),
            timing: Timing::default(),
            reads: Reads::default(),
            fsync: Fsync::default(),
            server: Server::default(),
            accept_loss: false,
            budget: Budget::default(),
            shares_from: None,
            clients: None,
            shortest_lease: None,
            synced_end: None,
            salvages: false,
            ordered_keyspaces: KeyspaceSet::default(),
        }
    }

    /// The length down to which leaders shorten their leases.
    pub(crate) fn lease_floor(&self) -> Span {
        let longest = self.timing.lease;
        self.shortest_lease.map_or(longest, |it| it.max(Span(1)).min(longest))
    }

    /// How long a backup may hold the writes of a partition back. A healthy cluster needs a commit
    /// and a round trip, which take far less than an election timeout. The writes that have waited
    /// keep half of their request timeout.
    pub(crate) fn longest_hold(&self) -> Span {
        Span((2 * self.timing.election_timeout.0).min(self.timing.request_timeout.0 / 2))
    }

    /// How long the transfer of `bytes` may take. Timeouts are extended by it.
    #[must_use]
    pub(crate) fn way_of(&self, bytes: u64) -> Span {
        Span(bytes.saturating_mul(Span::millis(1).0) / self.timing.slow_bytes.max(1))
    }
}

/// How leaders confirm linearizable reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Reads {
    /// By leader leases, which each committed entry renews. No messages are needed while there are
    /// writes. Safe if monotonic clocks drift apart by at most [`Timing::drift_ppm`].
    #[default]
    Lease,
    /// By a round trip to a majority for each batch of reads. Does not depend on clocks.
    Quorum,
}

/// When the log is synced to disk, which decides what survives a power loss. With each setting:
///
/// * If processes die, even all at once, no acknowledged write is lost.
/// * The first entry of a term is synced before it is committed, and with it all entries before. So
///   writes that survived a power loss and were read afterwards also survive the next one.
/// * Terms, votes, snapshot records and the number of the boot are synced before anything depends
///   on them. So a power loss never causes two leaders in one term, and recovery never mistakes it
///   for damage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Fsync {
    /// Before entries are acknowledged. A power loss takes no acknowledged write.
    #[default]
    Always,
    /// At most [`Timing::sync_every`] after entries were written. A power loss may take the
    /// acknowledged writes of that interval and of one sync.
    Interval,
    /// Only together with other records, or when the operating system decides. A power loss may
    /// take all acknowledged writes that are not on disk yet.
    Never,
}

impl Fsync {
    /// The value of Redis's `appendfsync`.
    pub(crate) fn in_redis_words(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::Interval => "everysec",
            Self::Never => "no",
        }
    }
}

/// The limits of queues and buffers.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Limits {
    /// Bytes of entries in one `AppendEntries` message: a few milliseconds at 1 Gbit/s.
    pub append_bytes: usize,
    /// Bytes of entries that are sent to a follower and not acknowledged yet.
    pub in_flight_bytes: usize,
    /// Bytes of uncommitted entries of a partition, before it is Busy for writes.
    pub uncommitted_bytes: usize,
    /// Bytes of entries that a partition keeps in memory for slow followers. A follower that needs
    /// older entries gets them from the disk, or a snapshot.
    pub log_bytes: usize,
    /// Bytes of a log segment.
    pub segment_bytes: u64,
    /// Bytes of all log segments. If they exceed it, the partition that needs the oldest segment
    /// makes a snapshot. If all snapshots together are larger than this limit, the log may grow to
    /// their size. With large writes, it may grow to three times the size of the keys.
    pub wal_bytes: u64,
    /// Bytes of the volume for all files. The log gets at most a third of it.
    pub volume_bytes: u64,
    /// Bytes of an entry: a few milliseconds at 1 Gbit/s. Larger batches of operations become
    /// several entries.
    pub entry_bytes: usize,
    /// Bytes of a snapshot chunk, and of all snapshot data that a turn copies.
    pub chunk_bytes: usize,
    /// Bytes of chunks, or of entries from the disk, that may always be on their way to a follower.
    /// For a follower that takes more, the window grows up to a quarter of `peer_bytes`.
    pub snapshot_bytes: usize,
    /// Unanswered commands of a client, before it is Busy.
    pub client_pending: usize,
    /// Unanswered reads of a client, before it is Busy. Their replies may be large. Eight times as
    /// many may be open if a replica here shows that the further replies are small.
    pub client_reads: usize,
    /// Bytes of replies to a client, before it is Busy: a few milliseconds at 10 Gbit/s. Counts
    /// unsent replies and the expected ones of open commands.
    pub client_bytes: usize,
    /// Unanswered forwarded commands of a partition, before it is Busy.
    pub outbox: usize,
    /// Bytes of these forwarded commands, before the partition is Busy.
    pub outbox_bytes: usize,
    /// Bytes of expected replies to forwarded commands of a partition: a few milliseconds at 10
    /// Gbit/s. Further commands wait.
    pub forwarded_bytes: usize,
    /// Unsent bytes to another node, before its commands are refused. Answers share the connection
    /// with the log, which must not wait for long. Must exceed `snapshot_bytes`.
    pub peer_bytes: usize,
    /// Reads of a partition that wait for a round trip, a lease or an entry, before it is Busy.
    pub waiting_reads: usize,
    /// Bytes of the replies to these reads, found or expected, before the partition is Busy.
    pub waiting_bytes: usize,
    /// Bytes of the largest command.
    pub command_bytes: usize,
    /// Bytes of the largest answer, and of all that one write takes from other keys to store or
    /// return it. A power of two. Nodes may differ: the leader writes its own into the log.
    pub result_bytes: usize,
    /// The most keys and fields that one operation of background expiry removes. An entry has more
    /// operations if more keys are due.
    pub expire_batch: u32,
    /// A collection of at most this many bytes is stored in one piece, a larger one in pages. All
    /// nodes must have the same limit.
    pub packed_bytes: usize,
    /// Bytes of a page of a collection. Sorted sets have larger pages.
    pub page_bytes: usize,
    /// Pages of removed values that a partition frees in a turn: less than a tenth of a
    /// millisecond.
    pub freed_pages: usize,
    /// Items that a command may visit within a turn: about a millisecond. A longer command runs
    /// outside of turns.
    pub steps: usize,
    /// Items that the writes of a turn may visit: at most a few milliseconds, while a snapshot
    /// shares their pages. Further writes wait for the next turn. Two kilobytes count as an item.
    /// See also [`Limits::lone_write_steps`].
    pub write_steps: usize,
    /// Steps of a script, after which it ends and its writes are undone: a few seconds. Nodes may
    /// differ: the node of the client writes its own into the command.
    pub script_steps: u64,
    /// Bytes for the latest changes of all partitions of an engine, for watchers. With 0, clients
    /// cannot watch changes, and leaders answer READONLY clients.
    pub changes_bytes: usize,
    /// Up to this number of nodes, all exchange heartbeats. Beyond, only nodes in contact do.
    pub mesh_nodes: usize,
    /// Bytes of log that an eventual replica takes while a peer is silent. Beyond, it sweeps
    /// without that peer.
    pub unsettled_bytes: u64,
    /// Tombstones in the eventual replicas of an engine. Beyond, the oldest are swept early.
    pub tombstones: u64,
    /// Whether the driver knows [`crate::DiskBatch::shared`]. Then an entry of a quarter of
    /// `entry_bytes` or more reaches the disk without a copy.
    pub shares_entries: bool,
}

impl Limits {
    /// Items that a write may visit in a turn of its own: a few milliseconds, if it builds a sorted
    /// set of them. A longer write runs outside of turns.
    pub fn lone_write_steps(&self) -> usize {
        self.write_steps.max(self.steps / 4)
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            append_bytes: 128 << 10,
            in_flight_bytes: 4 << 20,
            uncommitted_bytes: 64 << 20,
            log_bytes: 8 << 20,
            segment_bytes: 16 << 20,
            wal_bytes: 64 << 20,
            volume_bytes: u64::MAX,
            entry_bytes: 128 << 10,
            chunk_bytes: 64 << 10,
            snapshot_bytes: 1 << 20,
            client_pending: 4096,
            client_reads: 128,
            client_bytes: 4 << 20,
            outbox: 65_536,
            outbox_bytes: 64 << 20,
            forwarded_bytes: 4 << 20,
            peer_bytes: 32 << 20,
            waiting_reads: 65_536,
            waiting_bytes: 16 << 20,
            command_bytes: 64 << 20,
            result_bytes: 512 << 20,
            expire_batch: 256,
            packed_bytes: 1024,
            page_bytes: 4096,
            freed_pages: 512,
            steps: 20_000,
            write_steps: 256,
            script_steps: 250_000_000,
            changes_bytes: 32 << 20,
            mesh_nodes: 16,
            unsettled_bytes: 64 << 20,
            tombstones: 1_000_000,
            shares_entries: false,
        }
    }
}

/// The timeouts.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Timing {
    /// How often an engine sends a heartbeat to the same engine of another node.
    pub heartbeat_every: Span,
    /// The shortest time without heartbeats of the leader before a follower starts an election.
    pub election_timeout: Span,
    /// The largest random addition to `election_timeout`, drawn for each election.
    pub election_spread: Span,
    /// The longest leader lease, which each committed entry renews.
    ///
    /// The driver has to ensure that it is at most `election_timeout`; the core does not check
    /// that. A leadership transfer suspends the lease, and may fail after an election timeout. With
    /// a longer lease, the old leader could then answer stale reads.
    pub lease: Span,
    /// The greatest drift between two monotonic clocks, in parts per million.
    pub drift_ppm: u64,
    /// When to resend unacknowledged messages of a partition.
    pub resend_every: Span,
    /// Bytes that a slow connection or disk transfers in a millisecond. Timeouts of large transfers
    /// are extended accordingly.
    pub slow_bytes: u64,
    /// How long a command waits for a leader before it fails.
    pub request_timeout: Span,
    /// How long a sync may take before the engine transfers its leaderships.
    pub disk_stall: Span,
    /// With [`Fsync::Interval`], how long entries may wait for a sync.
    pub sync_every: Span,
    /// How long a node must be healthy before it gets back the leadership of its partitions.
    pub rebalance_after: Span,
    /// How often the replicas of a changed partition compare their digests, and how often eventual
    /// replicas send each other a summary.
    pub scrub_every: Span,
    /// The greatest staleness of reads by READONLY clients. The reply includes all writes that
    /// were acknowledged earlier than this. With 0, leaders answer such reads.
    pub max_staleness: Span,
    /// How many milliseconds a node's wall clock may be ahead of those of a majority. Beyond that,
    /// the node uses their time. So one wrong clock does not move the whole cluster into the
    /// future.
    pub clock_error_ms: u64,
}

impl Timing {
    /// How long a replica may take to answer a short command, before that counts as lost.
    pub(crate) fn usual_silence(&self) -> Span {
        Span(4 * self.resend_every.0)
    }

    /// How long a waiting command pauses between tries. It gets at least eight in its request
    /// timeout, however slow resends are.
    pub(crate) fn retry_pause(&self) -> Span {
        Span((self.resend_every.0 / 4).min(self.request_timeout.0 / 8))
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_every: Span::millis(150),
            election_timeout: Span::millis(450),
            election_spread: Span::millis(250),
            lease: Span::millis(400),
            drift_ppm: 1_000,
            resend_every: Span::millis(250),
            slow_bytes: 8_000,
            request_timeout: Span::millis(5_000),
            disk_stall: Span::millis(1_000),
            sync_every: Span::millis(500),
            rebalance_after: Span::millis(5_000),
            scrub_every: Span::millis(30_000),
            max_staleness: Span::millis(1_000),
            clock_error_ms: 60_000,
        }
    }
}
