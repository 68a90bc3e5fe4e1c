//! The table of all settings, one row each. A row makes the flag, the variable and the key of the
//! file. `--help`, `config list`, `config check` and CONFIG GET show the same row.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::LazyLock;

use clap::{ArgMatches, Args, Command, FromArgMatches};
use driftless_core::cluster::GossipTiming;
use driftless_core::config::{Fsync, PubSubScope, Timing};
use driftless_core::headroom::Policy;
use driftless_core::placement::{KeyspaceSet, SLOTS, WEIGHT_MAX};
use driftless_core::ring::{self, MAX_COPIES, NodeRole};
use driftless_core::start::Founding;
use serde::{Deserialize, Serialize};

use super::row::{self, Row, name_of, settings, with_default};
use super::value::{Bytes, EventualKeyspaces, Keyspaces, Threshold, Value};
use super::{
    ClientCertificates, Followers, PortLayout, PortMap, Recipe, count_nodes, node_dir, other_nodes,
};
use crate::error::NodeError;
use crate::log::LogFormat;

/// The highest number of a node: default ports are counted up from it.
pub(crate) const MAX_NODES: u32 = driftless_core::NodeId::MAX.0;
/// Nodes, or the number of one.
const NODES: RangeInclusive<u64> = 1..=MAX_NODES as u64;
/// Ports of a node less its number.
pub(super) const REDIS_PORT: u32 = 6_378;
pub(super) const CLUSTER_PORT: u32 = 7_378;
pub(super) const NODE_PORT: u32 = 16_378;
pub(super) const LINES_PORT: u32 = 7_000;
pub(super) const HTTP_PORT: u32 = 8_000;
pub(super) const GRPC_PORT: u32 = 50_050;
const PORT: RangeInclusive<u64> = 1..=65_535;
const PORT_OR_NONE: RangeInclusive<u64> = 0..=65_535;
/// Milliseconds: up to a day.
const MS: RangeInclusive<u64> = 1..=86_400_000;
/// Whole numbers as Redis has them.
const MAX_NUMBER: u64 = i32::MAX as u64;

// The headings of `--help`.
const CLUSTER: &str = "Founding a cluster";
const NODE: &str = "This node";
const STORAGE: &str = "Disk and memory";
const BACKUPS: &str = "Backups";
const DIAGNOSIS: &str = "Logs and diagnosis";
const NETWORK: &str = "Network";
const SECURITY: &str = "Security";
const CLIENTS: &str = "Clients";
const TIMING: &str = "Timing";

/// The setting of this name, which is one of the table.
pub fn find(name: &str) -> &'static Row {
    ROWS.iter().find(|row| row.name == name).expect("the table has a row for each name")
}

settings! { flags =>

/// The settings with which a cluster was founded. They never change, and each node computes the
/// same first ring from them. Nodes compare them when they connect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
Shared {
    [CLUSTER]
    /// Name of the cluster; nodes of other clusters are refused
    cluster: String = "driftless".to_owned(),
        env "DRIFTLESS_CLUSTER", value "NAME";
    /// Number of nodes that found the cluster; more can join later
    total_nodes: u32 = count_nodes(flags)? => "1 and the peers",
        env "TOTAL_NODES", value "T", in NODES, common true;
    /// Number of nodes that hold each key; `driftless ring set factor` changes it later
    replication_factor: u32 = total_nodes.min(3) => "3, or the number of nodes if that is less",
        env "REPLICATION_FACTOR", value "R", in 1..=MAX_COPIES as u64, common true;
    // Nodes that hold all keys gain little from several leaders, and commands on several keys need
    // one partition. The number of eventual partitions cannot grow later.
    /// Number of partitions, each with a leader of its own; later, use `ring set partitions`
    partitions: u32 = if replication_factor < total_nodes || flags.is_eventual() { 16 } else { 1 }
        => "1, or 16 if not every node holds each key or keyspace 0 is eventual",
        env "DRIFTLESS_PARTITIONS", value "P", in 1..=u64::from(SLOTS);
    /// Keyspaces whose keys all lie in one partition, so that any of them can be used together
    whole_keyspaces: Keyspaces = Keyspaces::OTHERS,
        env "DRIFTLESS_WHOLE_KEYSPACES", value "1-15";
    /// Number of engines (threads) of each node; the same on every node
    engines: u8 = 1,
        env "DRIFTLESS_ENGINES", value "E", in 1..=255;
    /// Zone of each founder in order, comma separated; the replicas of a key are spread over zones
    zones: Vec<String> = Vec::new() => "one zone",
        env "DRIFTLESS_ZONES", value "ZONE,..";
    /// Seconds of silence after which other nodes replace the replicas of a node; `driftless ring
    /// set grace-s` changes it later
    grace_s: u32 = ring::Settings::default().grace_s,
        env "DRIFTLESS_GRACE_S", value "SECONDS", in 1..=1_000_000_000;
    /// Keyspaces that stay writable with one copy and let the last write win, such as 0 or 0,8-15;
    /// later, use `driftless ring set kind.N eventual`
    #[serde(default, skip_serializing_if = "EventualKeyspaces::is_empty")]
    eventual: EventualKeyspaces = EventualKeyspaces::default(),
        env "DRIFTLESS_EVENTUAL", value "0-15", common true;
}

/// Settings of one node.
#[derive(Clone, Debug)]
Own {
    [CLUSTER]
    /// When founders with empty data directories begin a cluster: unanimous, once all peers answer;
    /// auto, at once; or explicit, after `driftless found`
    founding: Founding = Founding::default(),
        env "DRIFTLESS_FOUNDING", value "WHEN";

    [NODE]
    /// TOML file of settings; its keys are the names of the flags
    config: PathBuf,
        env "DRIFTLESS_CONFIG", value "FILE", common true;
    /// Number of this node; the founders have 1 to total-nodes
    node_num: u32 = 1 => "1, or the next free number in the cluster of the peers",
        env "NODE_NUM", value "N", in NODES, common true;
    /// Name of this node in answers and in `driftless status`
    node_id: String,
        env "DRIFTLESS_NODE_ID", value "NAME";
    /// Defaults for a kind of cluster: primary, sharded, gateway, store or none
    recipe: Recipe = Recipe::None => "none, or the one that node-id, gateway-id or gateway implies",
        env "DRIFTLESS_RECIPE", value "RECIPE", common true;
    /// Name of this node as a gateway, which founds a cluster with its peers; it ends with node-num
    gateway_id: String,
        env "DRIFTLESS_GATEWAY_ID", value "NAME";
    /// HTTP addresses of gateways; this node joins their cluster as a store
    gateway: Vec<String>,
        env "DRIFTLESS_GATEWAY", value "HOST:PORT,..";
    /// Let this node lead its partitions whenever it is up
    primary: bool = false,
        env "DRIFTLESS_PRIMARY", value "BOOL";
    /// Zone of this node
    zone: String = zones.get(node_num as usize - 1).cloned().unwrap_or_default()
        => "its entry in zones, if any",
        env "DRIFTLESS_ZONE", value "ZONE";
    /// Share of the replicas that this node gets, relative to the weights of the others
    weight: u32 = 100,
        env "DRIFTLESS_WEIGHT", value "W", in 1..=u64::from(WEIGHT_MAX);
    /// What this node holds: store (keys), gateway (the ring) or both. All roles serve clients
    role: NodeRole = NodeRole::Both,
        env "DRIFTLESS_ROLE", value "ROLE";
    /// Join again with this data directory after `driftless ring remove`
    rejoin: bool = false,
        env "DRIFTLESS_REJOIN", value "BOOL";
    /// Zone of this machine, or of all nodes in order. Unlike zone, it counts only while all nodes
    /// that hold keys have one
    machine_zone: Vec<String> = Vec::new() => "none",
        env "DRIFTLESS_MACHINE_ZONE", value "ZONE,..";

    [STORAGE]
    /// Directory for the files of this node
    data_dir: PathBuf = node_dir(node_num) => "./data/nodeN",
        env "DATA_DIR", value "DIR", common true;
    /// When writes are forced to disk: always (before they are acknowledged), interval (twice a
    /// second) or never
    fsync: Fsync = Fsync::Always,
        env "DRIFTLESS_FSYNC", value "WHEN";
    /// Bytes of memory for keys, such as 4gb; 0: about half of the memory of the process
    maxmemory: Bytes = Bytes(0),
        env "DRIFTLESS_MAXMEMORY", value "BYTES", common true;
    /// Which keys are evicted when that memory is full: noeviction, allkeys-lru, allkeys-lfu,
    /// allkeys-random, volatile-lru, volatile-lfu, volatile-random or volatile-ttl
    maxmemory_policy: Policy = Policy::NoEviction,
        env "DRIFTLESS_MAXMEMORY_POLICY", value "POLICY";
    /// Bytes for the files of this node, such as 20gb; keys get a third of them. 0: all that the
    /// volume has room for
    max_disk: Bytes = Bytes(0),
        env "DRIFTLESS_MAX_DISK", value "BYTES";

    [BACKUPS]
    /// Directory or `s3://BUCKET/FOLDER` into which this node writes backups of the whole cluster
    backup_dir: PathBuf,
        env "DRIFTLESS_BACKUP_DIR", value "DIR";
    /// Seconds between two backups into backup-dir; 0: only for SAVE and BGSAVE
    backup_every_s: u32 = 3_600,
        env "DRIFTLESS_BACKUP_EVERY_S", value "SECONDS", in 0..=MAX_NUMBER;
    /// Number of its backups that this node keeps in backup-dir
    backup_keep: u32 = 24,
        env "DRIFTLESS_BACKUP_KEEP", value "COUNT", in 1..=MAX_NUMBER;
    /// Seconds of history to keep for `restore` and `export --until`, such as 24h, as far as the
    /// disk has room; an explicit 0 also turns off flush-retention-s
    retention_s: u32 = 0,
        env "DRIFTLESS_RETENTION_S", value "SECONDS", in 0..=MAX_NUMBER;
    /// Seconds for which `restore --last-flush` can undo a flush, as far as the disk has room
    flush_retention_s: u32 = if flags.retention_s == Some(0) { 0 } else { 3_600 } => "3600",
        env "DRIFTLESS_FLUSH_RETENTION_S", value "SECONDS", in 0..=MAX_NUMBER;
    /// Number of days whose first backup stays in backup-dir, in addition to backup-keep
    backup_keep_daily: u32 = 0,
        env "DRIFTLESS_BACKUP_KEEP_DAILY", value "COUNT", in 0..=MAX_NUMBER;
    /// Give no note or alert on a cluster whose scheduled backups have ended; one node is enough
    allow_no_backups: bool = false,
        env "DRIFTLESS_ALLOW_NO_BACKUPS", value "BOOL";
    /// Server for s3:// addresses; without it, that in `AWS_ENDPOINT_URL`, or else Amazon S3
    s3_endpoint: String,
        env "DRIFTLESS_S3_ENDPOINT", value "URL";

    [DIAGNOSIS]
    /// Directory into which this node records all its inputs, for `driftless-sim replay`.
    /// Recordings hold values and passwords
    record: PathBuf,
        env "DRIFTLESS_RECORD", value "DIR";
    /// Bytes of the recording of one run, such as 4gb; the node then goes on without recording
    record_bytes: Bytes = Bytes(1 << 30),
        env "DRIFTLESS_RECORD_BYTES", value "BYTES";
    /// Microseconds until its answer from which a command enters the slow log; -1: none does
    slowlog_log_slower_than: Threshold = Threshold(10_000),
        env "DRIFTLESS_SLOWLOG_LOG_SLOWER_THAN", value "MICROSECONDS";
    /// Number of entries that the slow log keeps
    slowlog_max_len: u32 = 128,
        env "DRIFTLESS_SLOWLOG_MAX_LEN", value "COUNT", in 0..=MAX_NUMBER;
    /// Milliseconds from which LATENCY records a command, a sync or a turn; 0: it records none
    latency_monitor_threshold: u32 = 0,
        env "DRIFTLESS_LATENCY_MONITOR_THRESHOLD", value "MS", in 0..=MAX_NUMBER;
    /// Format of the log: text or json
    log: LogFormat = LogFormat::Text,
        env "DRIFTLESS_LOG", value "FORMAT";
    /// Least level that is logged: error, warn, info, debug, trace or a level of Redis; or a filter
    /// of the crate tracing
    log_level: String = "info".to_owned(),
        env "DRIFTLESS_LOG_LEVEL", value "LEVEL", redis "loglevel";

    [NETWORK]
    /// Address to listen on
    bind: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST),
        env "DRIFTLESS_BIND", value "IP", common true;
    /// Address at which other nodes reach this one; a host name counts as advertise-name
    advertise: IpAddr = bind => "the value of bind",
        env "DRIFTLESS_ADVERTISE", value "HOST";
    /// Addresses of other nodes, with commas or spaces between them: their ports for nodes, gRPC,
    /// HTTP or lines. A new node joins their cluster
    peers: Vec<String> = other_nodes(node_num, total_nodes, bind)
        => "all other nodes, if bind is a loopback address",
        env "PEERS", value "HOST:PORT,..", common true;
    /// Port for Redis clients
    port: u16 = (REDIS_PORT + node_num) as u16 => "6378 + node-num",
        env "DRIFTLESS_PORT", value "PORT", in PORT, common true;
    /// Let port serve HTTP and lines too; an inline command of Redis then counts as a line
    mixed_port: bool = false,
        env "DRIFTLESS_MIXED_PORT", value "BOOL";
    /// Port for clients of Redis Cluster, which ask the leader of a key themselves; 0: none
    cluster_port: u16 = (CLUSTER_PORT + node_num) as u16 => "7378 + node-num",
        env "DRIFTLESS_CLUSTER_PORT", value "PORT", in PORT_OR_NONE;
    /// Port for other nodes: TCP, and UDP for gossip
    gossip_port: u16 = (NODE_PORT + node_num) as u16 => "16378 + node-num",
        env "GOSSIP_PORT", value "PORT", in PORT;
    /// The same as gossip-port, unless another gateway on this machine has that port
    raft_port: u16,
        env "DRIFTLESS_RAFT_PORT", value "PORT", in PORT;
    /// Port for lines of JSON or text; 0: none
    lines_port: u16 = (LINES_PORT + node_num) as u16 => "7000 + node-num",
        env "DRIFTLESS_LINES_PORT", value "PORT", in PORT_OR_NONE;
    /// Port for HTTP; 0: none. The default may also be the value of gossip-port
    http_port: u16 = (HTTP_PORT + node_num) as u16 => "8000 + node-num",
        env "DRIFTLESS_HTTP_PORT", value "PORT", in PORT_OR_NONE;
    /// Port for gRPC; 0: none
    grpc_port: u16 = (GRPC_PORT + node_num) as u16 => "50050 + node-num",
        env "GRPC_PORT", value "PORT", in PORT_OR_NONE;
    /// Whether lines-port accepts commands for keys that another node leads: forward or reject
    followers: Followers = Followers::Forward,
        env "DRIFTLESS_FOLLOWERS", value "WHAT";
    /// Port at which this node presents itself as a Sentinel; 0: none
    sentinel_port: u16 = 0,
        env "DRIFTLESS_SENTINEL_PORT", value "PORT", in PORT_OR_NONE;
    /// Host name or IP address that clients are sent to, instead of the address of this node
    advertise_name: String,
        env "DRIFTLESS_ADVERTISE_NAME", value "NAME";
    /// Ports that clients are sent to, each with the port of this node behind it, as in
    /// `docker run -p`
    advertise_ports: PortMap = PortMap::default() => "none",
        env "DRIFTLESS_ADVERTISE_PORTS", value "OUTER:INNER,..";
    /// Compress what this node sends to other nodes
    compress_links: bool = false,
        env "DRIFTLESS_COMPRESS_LINKS", value "BOOL";
    /// Port for Redis clients; all other ports move along with it, and data-dir is ./data/portPORT
    first_port: u16,
        env "DRIFTLESS_FIRST_PORT", value "PORT", in 1..=u64::from(PortLayout::HIGHEST_FIRST);

    [SECURITY]
    /// Password of the user `default`
    password: String,
        env "DRIFTLESS_PASSWORD", value "PASSWORD", secret true, common true;
    /// Token that lets a program read GET /metrics without a password (`Authorization: Bearer
    /// TOKEN`)
    metrics_token: String,
        env "DRIFTLESS_METRICS_TOKEN", value "TOKEN", secret true;
    /// Secret that nodes prove to each other, the same on every node; without it, they prove the
    /// password
    cluster_secret: String,
        env "DRIFTLESS_CLUSTER_SECRET", value "SECRET", secret true;
    /// Another secret that other nodes may prove, while the secret of the cluster is changed
    accepted_secret: String,
        env "DRIFTLESS_ACCEPTED_SECRET", value "SECRET", secret true;
    /// Names under which HTTP clients reach this node, comma separated; addresses and localhost
    /// always work
    http_hosts: Vec<String> = Vec::new() => "none on loopback without a password, else any",
        env "DRIFTLESS_HTTP_HOSTS", value "NAME,..";
    /// Allow other machines to connect without a password
    allow_open: bool = false,
        env "DRIFTLESS_ALLOW_OPEN", value "BOOL";
    /// Certificate of this node (PEM), followed by intermediate certificates
    tls_cert: PathBuf,
        env "DRIFTLESS_TLS_CERT", value "FILE";
    /// Private key of tls-cert (PEM, not encrypted)
    tls_key: PathBuf,
        env "DRIFTLESS_TLS_KEY", value "FILE";
    /// Authorities (PEM) that sign the certificates of nodes, and of clients with tls-clients
    tls_ca: PathBuf,
        env "DRIFTLESS_TLS_CA", value "FILE";
    /// Require TLS on all ports for clients
    tls_doors: bool = false,
        env "DRIFTLESS_TLS_DOORS", value "BOOL";
    /// Whether clients must show a certificate: off or require
    tls_clients: ClientCertificates = ClientCertificates::Off,
        env "DRIFTLESS_TLS_CLIENTS", value "WHAT";
    /// Require TLS with certificates on both sides between nodes; the same on every node
    tls_nodes: bool = false,
        env "DRIFTLESS_TLS_NODES", value "BOOL";
    /// DNS names or IP addresses, comma separated; a certificate counts as a node's only if it is
    /// valid for one of them
    tls_node_names: Vec<String> = Vec::new() => "any name",
        env "DRIFTLESS_TLS_NODE_NAMES", value "NAME,..";
    /// Another token that lets a program read GET /metrics, while metrics-token is changed
    accepted_metrics_token: String,
        env "DRIFTLESS_ACCEPTED_METRICS_TOKEN", value "TOKEN", secret true;

    [CLIENTS]
    /// Largest number of connected clients
    max_clients: u32 = 10_000,
        env "DRIFTLESS_MAX_CLIENTS", value "COUNT", in 1..=MAX_NUMBER, redis "maxclients";
    /// Seconds after which a silent client is disconnected; 0: never. HTTP and gRPC are exempt
    client_timeout: u32 = 0,
        env "DRIFTLESS_CLIENT_TIMEOUT", value "SECONDS", in 0..=MAX_NUMBER, redis "timeout";
    /// Seconds of silence after which TCP probes the machine of a client; 0: never
    tcp_keepalive: u32 = 300,
        env "DRIFTLESS_TCP_KEEPALIVE", value "SECONDS", in 0..=MAX_NUMBER;
    /// Bytes of unread answers after which a client is disconnected
    client_output_bytes: usize = 256 << 20,
        env "DRIFTLESS_CLIENT_OUTPUT_BYTES", value "BYTES", in 1 << 20..=u64::MAX;
    /// Bytes of the largest answer or stored result, rounded down to a power of two; 0: by memory
    max_result_bytes: u64 = 0,
        env "DRIFTLESS_MAX_RESULT_BYTES", value "BYTES", in 0..=512 << 20;
    /// Name under which Sentinel clients ask for the cluster; the same on every node
    sentinel_master_name: String = "mymaster".to_owned(),
        env "DRIFTLESS_SENTINEL_MASTER_NAME", value "NAME";
    /// Threads that read, decrypt and write for Redis clients; 0: the engines do that themselves
    io_threads: u8 = 0,
        env "DRIFTLESS_IO_THREADS", value "COUNT", in 0..=128;
    /// Keep the order of a connection's commands across partitions
    ordered_pipelines: bool = true,
        env "DRIFTLESS_ORDERED_PIPELINES", value "BOOL";
    /// Consensus keyspaces whose key names this node keeps in order, so that a page of KEYRANGE
    /// costs only its own keys. This takes memory, and slows down the creation of keys
    ordered_keyspaces: KeyspaceSet = KeyspaceSet::default() => "none",
        env "DRIFTLESS_ORDERED_KEYSPACES", value "0-15";
    /// Whose keyspace notifications and subscribers the cluster-port shows: own for those of this
    /// node, as in Redis Cluster, or all
    cluster_pubsub: PubSubScope = PubSubScope::Own,
        env "DRIFTLESS_CLUSTER_PUBSUB", value "SCOPE";
    /// Let replicas answer READONLY clients on the cluster-port too, within max-staleness-ms
    cluster_stale_reads: bool = flags.max_staleness_ms.is_some()
        => "true if max-staleness-ms is set",
        env "DRIFTLESS_CLUSTER_STALE_READS", value "BOOL";
    /// Send maintenance notifications on the cluster-port even to go-redis before 9.22.0, which
    /// takes them for replies, and to clients without a library name
    force_maint_notifications: bool = false,
        env "DRIFTLESS_FORCE_MAINT_NOTIFICATIONS", value "BOOL";
    /// Let CLIENT LIST, KILL, UNBLOCK, PAUSE and TRACKING with REDIRECT cover the clients of all
    /// nodes, except on the cluster-port
    cluster_wide_clients: bool = true,
        env "DRIFTLESS_CLUSTER_WIDE_CLIENTS", value "BOOL";
    /// Send no MOVING when this node is drained and stops. That notification would lead clients
    /// around a load balancer
    withhold_moving: bool = true,
        env "DRIFTLESS_WITHHOLD_MOVING", value "BOOL";
    /// Bytes of memory for the commands and replies of all clients; 0: by memory
    maxmemory_clients: Bytes = Bytes(0),
        env "DRIFTLESS_MAXMEMORY_CLIENTS", value "BYTES";

    [TIMING]
    /// Milliseconds between two heartbeats of a leader
    heartbeat_ms: u64 = Timing::default().heartbeat_every.as_millis(),
        env "DRIFTLESS_HEARTBEAT_MS", value "MS", in MS;
    /// Milliseconds without a heartbeat before a follower starts an election
    election_timeout_ms: u64 = Timing::default().election_timeout.as_millis(),
        env "DRIFTLESS_ELECTION_TIMEOUT_MS", value "MS", in MS;
    /// Largest random addition to election-timeout-ms, in milliseconds
    election_spread_ms: u64 = Timing::default().election_spread.as_millis(),
        env "DRIFTLESS_ELECTION_SPREAD_MS", value "MS", in MS;
    /// Longest lease: milliseconds for which a leader answers reads without asking other nodes; at
    /// most election-timeout-ms
    lease_ms: u64 = (election_timeout_ms * 8 / 9).max(1) => "8/9 of election-timeout-ms",
        env "DRIFTLESS_LEASE_MS", value "MS", in MS;
    /// Milliseconds for which all replicas must be steady before the preferred leader leads again
    rebalance_ms: u64 = Timing::default().rebalance_after.as_millis(),
        env "DRIFTLESS_REBALANCE_MS", value "MS", in MS;
    /// Largest drift between the monotonic clocks of two nodes, in parts per million
    drift_ppm: u64 = Timing::default().drift_ppm,
        env "DRIFTLESS_DRIFT_PPM", value "PPM", in 0..=500_000;
    /// Milliseconds before an unacknowledged replication message is sent again
    replication_timeout_ms: u64 = Timing::default().resend_every.as_millis(),
        env "DRIFTLESS_REPLICATION_TIMEOUT_MS", value "MS", in MS;
    /// Milliseconds that a command waits for a leader before it fails
    patience_ms: u64 = Timing::default().request_timeout.as_millis(),
        env "DRIFTLESS_PATIENCE_MS", value "MS", in MS;
    /// Largest age in milliseconds of data that a replica returns to READONLY clients; 0: leaders
    /// answer them, as they do on the cluster-port unless this is set
    max_staleness_ms: u64 = Timing::default().max_staleness.as_millis(),
        env "DRIFTLESS_MAX_STALENESS_MS", value "MS", in 0..=*MS.end();
    /// Milliseconds that a disk sync may take before this node gives way to faster nodes
    disk_stall_ms: u64 = Timing::default().disk_stall.as_millis(),
        env "DRIFTLESS_DISK_STALL_MS", value "MS", in MS;
    /// Milliseconds between two comparisons of the replicas of a partition
    anti_entropy_ms: u64 = Timing::default().scrub_every.as_millis(),
        env "DRIFTLESS_ANTI_ENTROPY_MS", value "MS", in MS;
    /// Milliseconds after which an attempt to connect to a node is given up
    connect_timeout_ms: u64 = 1_000,
        env "DRIFTLESS_CONNECT_TIMEOUT_MS", value "MS", in MS;
    /// Longest pause in milliseconds between two attempts to connect to a node
    reconnect_ms: u64 = 250,
        env "DRIFTLESS_RECONNECT_MS", value "MS", in MS;
    /// Milliseconds between two gossip probes
    probe_ms: u64 = GossipTiming::default().probe_every.as_millis(),
        env "DRIFTLESS_PROBE_MS", value "MS", in 2..=*MS.end();
    /// Milliseconds that a gossip probe waits for an answer; less than probe-ms
    probe_timeout_ms: u64 = (probe_ms * 2 / 5).max(1) => "2/5 of probe-ms",
        env "DRIFTLESS_PROBE_TIMEOUT_MS", value "MS", in MS;
    /// Milliseconds to which a leader shortens its lease while commits are quick. After a crash,
    /// writes wait for the end of the lease
    shortest_lease_ms: u64 = 100,
        env "DRIFTLESS_SHORTEST_LEASE_MS", value "MS", in MS;
}
}
