//! The facts about a node that its replies show.

use alloc::string::String;
use alloc::vec::Vec;

use crate::budget::Report;
use crate::command::access::Users;
use crate::command::connection::acl::Refusals;
use crate::command::connection::cluster::ClusterFacts;
use crate::command::connection::config::Settings;
use crate::command::connection::eventual::{EventualCounts, EventualFacts};
use crate::command::connection::{Role, Saves, SentinelFacts, SlowLog, Spikes};
use crate::headroom::{Occupancy, Resource};
use crate::ids::{KEYSPACES, NodeId};
use crate::latency::{Histogram, Times};
use crate::placement::KeyspaceSet;
use crate::ring::{Ring, Silent, Space};
use crate::time::Span;

/// Measurements of the driver of an engine. All numbers only grow, except those of memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Measured {
    /// Time spent in turns, from reading the clock until the replies have left.
    pub busy: Span,
    /// Bytes from clients of this engine.
    pub input_bytes: u64,
    /// Bytes to them.
    pub output_bytes: u64,
    /// Clients refused because there were too many.
    pub refused_clients: u64,
    /// Datagrams that the membership layer of this node has received.
    pub datagrams: u64,
    /// The whole process, if the operating system reports it.
    pub process: Option<Process>,
}

/// Measurements of the operating system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Process {
    /// Bytes of memory that it holds.
    pub resident: u64,
    /// Processor time of its own.
    pub user: Span,
    /// Processor time that the system spent for it.
    pub system: Span,
    /// Bytes of memory of the machine.
    pub system_memory: u64,
}

/// The facts about the node that commands on the connection show. A number that is not known is 0.
#[derive(Clone, Debug)]
pub struct Facts<'a> {
    /// This node.
    pub node: NodeId,
    /// Forty hexadecimal digits that differ for every run of the process.
    pub run_id: &'a str,
    /// The port clients connect to.
    pub port: u16,
    /// The port of the HTTP listener; 0: none.
    pub http_port: u16,
    /// The operating system's number of the process.
    pub process: u32,
    /// Name and version of the operating system.
    pub system: &'a str,
    /// How long the process has run.
    pub uptime: Span,
    /// The password of the settings, if any.
    pub password: Option<&'a [u8]>,
    /// The users of the cluster.
    pub users: &'a Users,
    /// The matching hash of the password in this command, or none. `None` before the password was
    /// checked.
    pub login: Option<Option<&'a str>>,
    /// The latest refusals.
    pub refusals: &'a Refusals,
    /// The settings of CONFIG.
    pub settings: &'a Settings,
    /// Whether partitions still recover, so that commands may have to wait.
    pub loading: bool,
    /// Clients connected.
    pub clients: u64,
    /// Clients that may be connected at once.
    pub max_clients: u64,
    /// Clients that wait in a blocking command.
    pub blocked_clients: u64,
    /// Clients that have subscribed to a channel or a pattern.
    pub subscribed_clients: u64,
    /// Channels, patterns and shard channels with subscribers on this node.
    pub subscriptions: [u64; 3],
    /// Bytes the keys and their tables take.
    pub memory: u64,
    /// The most that they have taken.
    pub memory_peak: u64,
    /// The limits of this node, and what counts towards them.
    pub headroom: Option<Occupancy>,
    /// What this node has run out of.
    pub full: Option<Resource>,
    /// The measurements of the driver.
    pub measured: Measured,
    /// Connections taken since the start or CONFIG RESETSTAT, as all counts below.
    pub connections: u64,
    /// Commands run.
    pub commands: u64,
    /// How often each command was run, by [`CommandId`](crate::command::CommandId).
    pub calls: &'a [u64],
    /// How those calls went, in the same order.
    pub times: &'a [Times],
    /// Their durations, in the same order.
    pub histograms: &'a [Histogram],
    /// Whether the reply will be merged with those of other engines.
    pub is_part: bool,
    /// The slow log of the node. Only SLOWLOG needs it.
    pub slow_log: &'a SlowLog,
    /// The spikes of the node. Only LATENCY needs them.
    pub spikes: &'a Spikes,
    /// The cluster, for a Sentinel client. Only SENTINEL needs it.
    pub sentinel: Option<SentinelFacts>,
    /// Figures that need a look at all clients. Only INFO needs them.
    pub client_counts: ClientCounts,
    /// Errors answered, by their code.
    pub errors: &'a [(String, u64)],
    /// Commands answered in a second, lately.
    pub commands_per_second: u64,
    /// Reads that found their key.
    pub hits: u64,
    /// Reads that found no key.
    pub misses: u64,
    /// Keys that have expired.
    pub expired: u64,
    /// Keys that were evicted.
    pub evicted: u64,
    /// Failed logins.
    pub logins_failed: u64,
    /// Keys of each keyspace in the cluster. In cluster mode, each key is counted at one node: at
    /// its leader, or at the first node of its eventual partition.
    pub keyspaces: [KeyspaceFacts; KEYSPACES as usize],
    /// Whether the client is in cluster mode: it sends commands to leaders.
    pub in_cluster_mode: bool,
    /// The cluster, for a client in cluster mode. Only CLUSTER needs it.
    pub cluster: Option<ClusterFacts>,
    /// The ring, and the members that this node does not hear. Only RING needs them.
    pub ring: Option<(&'a Ring, Silent)>,
    /// The members that lack room for its plans. Only RING needs them.
    pub space: Space,
    /// The greatest age of data that a READONLY client reads.
    pub max_staleness: Span,
    /// Nodes of the cluster.
    pub nodes: u32,
    /// Partitions that this node holds.
    pub partitions: u32,
    /// Partitions that this node leads.
    pub partitions_led: u32,
    /// The highest term of any partition here.
    pub term: u64,
    /// Entries appended and not yet committed, over all partitions that this node leads.
    pub commit_lag: u64,
    /// Messages from other nodes, by connection.
    pub messages: u64,
    /// Entries committed in the partitions that this node holds: what Redis calls the replication
    /// offset.
    pub log_offset: u64,
    /// Other nodes with replicas: as many as WAIT can reach after any write of the client.
    pub replicas: Vec<ReplicaFacts>,
    /// Bytes of log on the disk.
    pub log_bytes: u64,
    /// The backups of the node, if it has a folder for them.
    pub saves: Option<&'a Saves>,
    /// The keyspaces that are eventual.
    pub eventual_keyspaces: KeyspaceSet,
    /// The eventual replicas that this node holds.
    pub eventual: Vec<EventualFacts>,
    /// Their counters.
    pub eventual_counts: EventualCounts,
    /// The memory of the node, if its driver reports it.
    pub memory_report: Option<&'a Report>,
    /// Whether the engine moves values to close gaps in the heap.
    pub is_defragmenting: bool,
    /// What this node calls itself. Only HELLO, INFO and ROLE need it.
    pub(crate) role: Role,
    /// The slots without a leader, for CLUSTER INFO.
    pub failed_slots: u64,
    /// The ports at which nodes present themselves as Sentinels.
    pub sentinel_ports: &'a [(NodeId, u16)],
}

/// The facts of INFO and ROLE about a node that follows in partitions of this leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaFacts {
    /// Its name or IP address.
    pub host: String,
    /// Its port for clients.
    pub port: u16,
    /// Whether it is heard.
    pub alive: bool,
    /// The replication offset of this node, less the entries that the other one lacks.
    pub offset: u64,
}

/// The facts of INFO about all clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientCounts {
    /// The figures of CLIENT TRACKING.
    pub tracking: TrackingCounts,
    /// Clients that watch keys for a transaction.
    pub watching: u64,
    /// Bytes in the buffers of clients.
    pub buffered: u64,
}

/// The facts of INFO about CLIENT TRACKING.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrackingCounts {
    /// Clients that track keys.
    pub clients: u64,
    /// Keys that they may have cached.
    pub keys: u64,
    /// Prefixes of those in broadcast mode.
    pub prefixes: u64,
}

/// The facts of INFO about one keyspace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyspaceFacts {
    /// Keys in it.
    pub keys: u64,
    /// Those of them that have a deadline.
    pub expiring: u64,
}

impl<'a> Facts<'a> {
    /// The facts about a node that has just started.
    pub fn new(
        node: NodeId,
        settings: &'a Settings,
        users: &'a Users,
        refusals: &'a Refusals,
    ) -> Self {
        static NO_ENTRIES: SlowLog = SlowLog::new();
        static NO_SPIKES: Spikes = Spikes::new();
        Self {
            node,
            run_id: "0000000000000000000000000000000000000000",
            port: 6379,
            http_port: 8001,
            process: 0,
            system: "",
            uptime: Span(0),
            password: None,
            users,
            login: None,
            refusals,
            settings,
            loading: false,
            clients: 0,
            max_clients: 0,
            blocked_clients: 0,
            subscribed_clients: 0,
            subscriptions: [0; 3],
            memory: 0,
            memory_peak: 0,
            headroom: None,
            full: None,
            measured: Measured::default(),
            connections: 0,
            commands: 0,
            calls: &[],
            times: &[],
            histograms: &[],
            is_part: false,
            slow_log: &NO_ENTRIES,
            spikes: &NO_SPIKES,
            sentinel: None,
            client_counts: ClientCounts::default(),
            errors: &[],
            commands_per_second: 0,
            hits: 0,
            misses: 0,
            expired: 0,
            evicted: 0,
            logins_failed: 0,
            keyspaces: [KeyspaceFacts::default(); KEYSPACES as usize],
            in_cluster_mode: false,
            cluster: None,
            ring: None,
            space: Space::default(),
            max_staleness: Span(0),
            nodes: 1,
            partitions: 0,
            partitions_led: 0,
            term: 0,
            commit_lag: 0,
            messages: 0,
            log_offset: 0,
            replicas: Vec::new(),
            log_bytes: 0,
            saves: None,
            eventual_keyspaces: KeyspaceSet::default(),
            eventual: Vec::new(),
            eventual_counts: EventualCounts::default(),
            memory_report: None,
            is_defragmenting: false,
            role: Role::default(),
            failed_slots: 0,
            sentinel_ports: &[],
        }
    }
}
