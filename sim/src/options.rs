//! The configuration of a simulated cluster.

use driftless_core::NodeId;
use driftless_core::cluster::GossipTiming;
use driftless_core::config::{Fsync, Limits, Reads, Timing};
use driftless_core::headroom::Policy;
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::{Ack, Member, NodeRole};

use crate::fault::{FAULTS, Fault};
use crate::hardware::network::NetworkSettings;
use crate::hardware::queue::{MS, SECOND, Time};

/// The most engines of a node.
pub(crate) const MAX_ENGINES: usize = 8;

/// Everything that one run depends on.
#[derive(Clone, Debug)]
pub struct Options {
    /// Source of all random numbers.
    pub seed: u64,
    /// Number of nodes.
    pub nodes: usize,
    /// How nodes come and go.
    pub elastic: Elastic,
    /// Replicas of each partition, at first.
    pub factor: usize,
    /// Number of partitions.
    pub partitions: u32,
    /// The keyspaces that the founders make eventual.
    pub eventual: KeyspaceSet,
    /// Engines of each node.
    pub engines: u8,
    /// Limits of the engines.
    pub limits: Limits,
    /// Whether and how nodes run short of memory and disk.
    pub pressure: Option<Pressure>,
    /// Timeouts of the engines.
    pub timing: Timing,
    /// Timeouts of the membership protocol.
    pub gossip: GossipTiming,
    /// How linearizable reads are confirmed.
    pub reads: Reads,
    /// When logs are synced.
    pub fsync: Fsync,
    /// Whether each run of a node varies the settings in which nodes may differ.
    pub settings_differ: bool,
    /// Whether drained nodes send `MOVING`, as with `--withhold-moving false`.
    pub sends_moving: bool,
    /// Whether each node has the address of only one other node in its settings.
    pub few_peers: bool,
    /// Whether some nodes speak only the level of the last release, until the heal.
    pub older_node: bool,
    /// The level of the first stored ring, if that is to be as an earlier release has left it.
    pub first_level: Option<u64>,
    /// Whether old messages arrive again after elections, restarts and changes of the ring.
    pub echoes: bool,
    /// Whether faults may exceed what the cluster can bear. Then no [bound](crate::check::bounds)
    /// applies.
    pub unfair: bool,
    /// How links behave all the time.
    pub network: NetworkSettings,
    /// How disks behave all the time.
    pub disk: DiskSettings,
    /// How clocks behave all the time.
    pub clocks: ClockSettings,
    /// Duration of a turn, in nanoseconds. Inputs that arrive meanwhile wait for the next turn.
    pub turn_cost: Time,
    /// Bytes that a turn receives, writes and sends in a millisecond.
    pub turn_bytes: u64,
    /// The longest time that most long commands take.
    pub work_takes: Time,
    /// What clients do.
    pub workload: Workload,
    /// Which faults happen, and how often.
    pub faults: FaultSettings,
    /// How long each phase of a run takes.
    pub phases: Phases,
    /// After this number of turns that sent something, the sender's disk is recovered and checked.
    pub recover_every: u32,
    /// Whether to keep a trace.
    pub trace: bool,
}

/// How nodes run short of memory and disk.
#[derive(Clone, Copy, Debug)]
pub struct Pressure {
    /// The policy of all nodes.
    pub policy: Policy,
    /// How long the limits of a node stay the same.
    pub period: Time,
}

/// How nodes come and go.
#[derive(Clone, Debug)]
pub struct Elastic {
    /// Number of nodes that are no founders. They join later.
    pub joiners: usize,
    /// Number of zones. Nodes are assigned to them in turn.
    pub zones: u32,
    /// Whether weights and roles differ.
    pub unequal: bool,
    /// The replication factor of the first ring.
    pub factor: Option<usize>,
    /// The lowest one that the operator sets.
    pub min_factor: u64,
    /// Seconds of silence after which a node is replaced.
    pub grace_s: u32,
    /// Whether there is no operator, and no node is replaced.
    pub only_joins: bool,
    /// The mean time between two commands of the operator; 0 if it sends none.
    pub gap: Time,
    /// Whether there are no faults, so that clients may get no errors.
    pub calm: bool,
    /// Whether the operator changes the number of partitions.
    pub reshards: bool,
}

impl Default for Elastic {
    /// Equal nodes with the default settings, and no operator.
    fn default() -> Self {
        Self {
            joiners: 0,
            zones: 1,
            unequal: false,
            factor: None,
            min_factor: 1,
            grace_s: 300,
            only_joins: false,
            gap: 0,
            calm: false,
            reshards: false,
        }
    }
}

impl Elastic {
    /// Whether an operator sends commands.
    pub fn has_operator(&self) -> bool {
        self.gap > 0 && !self.only_joins
    }

    /// A node as it describes itself.
    pub fn member(&self, node: NodeId) -> Member {
        let (weight, role) = match node.0 {
            2 if self.unequal => (200, NodeRole::Store),
            3 if self.unequal => (50, NodeRole::Both),
            5 if self.unequal => (100, NodeRole::Gateway),
            _ => (100, NodeRole::Both),
        };
        Member { node, zone: format!("z{}", node.0 % self.zones), weight, role }
    }
}

/// How disks behave all the time.
#[derive(Clone, Debug)]
pub struct DiskSettings {
    /// The shortest sync, in nanoseconds.
    pub latency: Time,
    /// How much longer a usual sync may take.
    pub spread: Time,
    /// Syncs in 10,000 that take a hundred times as long.
    pub hiccups: u64,
    /// The extra time of each sync of a snapshot.
    pub snapshot_sync: Time,
    /// Bytes written in a millisecond.
    pub bytes: u64,
    /// Whether a power cut tears sectors, or only loses unsynced bytes.
    pub tearing: bool,
    /// Whether power cuts and disk errors leave all written bytes in place. The checkers then only
    /// look at what would have been left. Where acknowledged writes may be lost, little else could
    /// be checked afterwards.
    pub keeps_unsynced: bool,
}

/// How clocks behave all the time.
#[derive(Clone, Debug, Default)]
pub struct ClockSettings {
    /// The largest error of wall clocks at the start, in milliseconds.
    pub offset_ms: u64,
    /// The largest error of the rate of monotonic clocks, in parts per million.
    pub ppm: u64,
    /// Whether each clock has exactly that error, some being fast and some slow.
    pub extreme: bool,
    /// The largest rate error of a drift fault. It exceeds the allowance only where reads are
    /// confirmed by a quorum.
    pub fault_ppm: u64,
    /// The largest step of a wall clock, in milliseconds.
    pub step_ms: u64,
}

/// The workload of the clients.
#[derive(Clone, Debug, Default)]
pub struct Workload {
    /// Number of clients.
    pub clients: usize,
    /// Number of contended keys.
    pub keys: u64,
    /// The most commands sent at once.
    pub burst: u64,
    /// The longest pause between bursts, in nanoseconds.
    pub think: Time,
    /// Reads in 100 commands.
    pub reads: u64,
    /// Writes in 100 that give a key a time to live.
    pub expiring: u64,
    /// Commands in 100 that name several keys.
    pub multi: u64,
    /// Commands in 100 that manage users, or log in as one.
    pub users: u64,
    /// Commands in 100 on permanent keys: these are never deleted, and clients count them.
    pub permanent_keys: u64,
    /// Commands in 100 that are WAIT or WAITAOF.
    pub waits: u64,
    /// Commands in 100 that are transactions within a partition.
    pub transactions: u64,
    /// Number of further clients whose transactions cross partitions.
    pub crossing: u64,
    /// Whether those turn `atomic-multi-key` off, and send MSET, MGET and DEL only within MULTI.
    pub splits_multi_key: bool,
    /// Whether a further client sets TTLs and reads them, in transactions and scripts too.
    pub timers: bool,
    /// Whether, beside any usual clients, further ones list, kill and unblock each other, and
    /// redirect their invalidations.
    pub cluster_wide: bool,
    /// Whether further clients change a user, a setting and the pause, and try them at all nodes.
    pub admins: bool,
    /// Whether engines pretend to lack memory, room or a permit, while faults go on.
    pub shortages: bool,
    /// Whether engines get all inputs that a node gives them, such as those of its own connections.
    pub whole_driver: bool,
    /// Whether the clients of the model use JSON documents too.
    pub documents: bool,
    /// Whether further clients define search indexes, and write and search their keys.
    pub search: bool,
    /// Whether most nodes keep the names of the model's keys in order.
    pub ordered_names: bool,
    /// Whether generated clients use rarer forms, and go on with the same key, cursor or connection
    /// after its end or its error.
    pub goes_on: bool,
    /// Commands in 100 on a few collections, which no model follows.
    pub collections: u64,
    /// Number of clients that change many keys at once, in a keyspace of their own, and watch them.
    pub watchers: usize,
    /// Number of further clients that subscribe to channels. If there are any, others publish.
    pub subscribers: usize,
    /// Number of further clients that cache counters with CLIENT TRACKING.
    pub caches: usize,
    /// Number of further clients that read backups. If there are any, others make transfers.
    pub backups: usize,
    /// Number of further clients that use lists as queues, and wait for elements.
    pub workers: usize,
    /// Whether the workers use a stream instead.
    pub stream: bool,
    /// Commands in 100 that are scripts, and about as many that run within one.
    pub scripts: u64,
    /// Commands in 100 on journals: lists that transactions and scripts write too.
    pub journals: u64,
    /// Whether a further client in cluster mode wants notices of moves.
    pub notices: bool,
    /// Longest value, in bytes.
    pub value_bytes: u64,
    /// Size of the values of a few large keys, in bytes; 0: there are none.
    pub large_bytes: u64,
    /// Bursts in 100 after which a client connects to another node.
    pub roaming: u64,
    /// Clients in 100 that use cluster mode.
    pub in_cluster_mode: u64,
    /// Clients in 100 that send READONLY, and accept stale reads.
    pub read_only: u64,
    /// The acknowledgement level of the writes of the first two clients.
    pub ack: Ack,
    /// Number of further clients that send all commands of the table, which a model follows.
    pub modelled: usize,
    /// Whether those clients own all keys: they may send FLUSHALL, and any key may be evicted. The
    /// others then send nothing that the history records.
    pub mixed_commands: bool,
    /// Answers in 1,000 that are lost with their connection.
    pub lost_replies: u64,
    /// How long a client waits for a reply before it disconnects.
    pub timeout: Time,
    /// What further clients do in eventual keyspaces, if there are any.
    pub eventual: Option<EventualWorkload>,
}

/// The workload in eventual keyspaces.
#[derive(Clone, Copy, Debug)]
pub struct EventualWorkload {
    /// Number of clients.
    pub clients: usize,
    /// The longest pause between bursts, in nanoseconds.
    pub think: Time,
    /// Number of keys of each type, and of elements in each.
    pub keys: u64,
    /// Commands in 100 that use a key of another type.
    pub wrong_type: u64,
    /// Commands in 1,000 that are FLUSHDB, in the second keyspace.
    pub flushes: u64,
    /// Commands in 100 that set or remove a deadline.
    pub deadlines: u64,
    /// Values in 100 that are longer than a block.
    pub long_values: u64,
    /// Connections in 100 whose level is `majority` or `all`.
    pub levels: u64,
    /// Whether the operator makes keyspaces eventual, one of them while a client writes there.
    pub changes_kind: bool,
}

/// Which faults happen, and how often.
#[derive(Clone, Debug)]
pub struct FaultSettings {
    /// The weight of each fault; zero means never.
    pub weights: [u32; FAULTS],
    /// The mean time between two planned faults; 0 plans none.
    pub gap: Time,
    /// The longest duration of a fault.
    pub longest: Time,
    /// Probability, in percent, that an event triggers its fault.
    pub trigger: u64,
    /// Whether any fault may hit any window and any other fault, at several nodes at once.
    pub relentless: bool,
    /// The duration of one fault that outlasts all others; 0 if there is none.
    pub outage: Time,
}

/// How long each phase of a run takes.
#[derive(Clone, Debug, Default)]
pub struct Phases {
    /// Time without faults, at the start.
    pub warm_up: Time,
    /// Time with faults.
    pub faults: Time,
    /// The longest time to converge after the heal.
    pub settle: Time,
    /// Whether only a core with a majority is healed. The rest stays broken.
    pub core_only: bool,
    /// Whether a minority of the nodes is lost and never returns, while faults go on among the
    /// others.
    pub lost_nodes: bool,
    /// Whether some links stay broken after the heal. One node still reaches all others.
    pub broken_links: bool,
    /// Whether all healed nodes restart, so that they find a cluster that is partly broken.
    pub restarts: bool,
    /// Whether datagrams between two nodes are lost in one direction at the end, after all else has
    /// healed.
    pub datagram_loss: bool,
    /// Whether the faults end with a split that lasts, in which every node has to take eventual
    /// writes.
    pub long_split: bool,
    /// Whether a disk is restored from an old copy after the heal.
    pub restores_disk: bool,
    /// Whether all nodes run with `--accept-loss` throughout, and most lose their disks at the end.
    pub accepts_loss: bool,
}

impl Options {
    /// Whether the ring may stay at the level of release 0.7 for a while.
    pub(crate) fn may_have_level_16(&self) -> bool {
        self.older_node || self.first_level.is_some()
    }

    /// A cluster without faults, except those of a scenario.
    pub fn quiet(seed: u64, nodes: usize) -> Self {
        Self {
            seed,
            nodes,
            elastic: Elastic::default(),
            factor: nodes.min(3),
            partitions: 1,
            eventual: KeyspaceSet::default(),
            engines: 1,
            limits: Limits { shares_entries: true, ..Limits::default() },
            pressure: None,
            timing: Timing::default(),
            gossip: GossipTiming::default(),
            reads: Reads::Lease,
            fsync: Fsync::Always,
            settings_differ: false,
            sends_moving: false,
            few_peers: false,
            older_node: false,
            first_level: None,
            echoes: false,
            unfair: false,
            network: NetworkSettings::default(),
            disk: DiskSettings {
                latency: MS,
                spread: MS,
                hiccups: 0,
                snapshot_sync: 0,
                bytes: 200_000,
                tearing: true,
                keeps_unsynced: false,
            },
            clocks: ClockSettings::default(),
            turn_cost: 5_000,
            turn_bytes: 1_000_000,
            work_takes: 4 * MS,
            workload: Workload::none(),
            faults: FaultSettings::none(),
            phases: Phases {
                warm_up: SECOND,
                faults: 10 * SECOND,
                settle: 60 * SECOND,
                ..Phases::default()
            },
            recover_every: 64,
            trace: false,
        }
    }

    /// Number of nodes at the start.
    pub fn founders(&self) -> usize {
        self.nodes - self.elastic.joiners
    }

    /// Whether power cuts may lose acknowledged writes.
    pub fn may_lose_writes(&self) -> bool {
        self.fsync != Fsync::Always && !self.disk.keeps_unsynced
    }

    /// Whether the promises of the newest feature level hold throughout.
    pub(crate) fn begins_at_newest_level(&self) -> bool {
        !self.older_node && self.first_level.is_none()
    }

    /// See [`Elastic::calm`].
    pub fn is_calm(&self) -> bool {
        self.elastic.calm
    }

    /// Whether links carry at most a megabyte a second, and no client uses them. Such a run ends
    /// with a node that has to catch up.
    pub fn has_slow_links(&self) -> bool {
        self.network.bytes <= 1_000 && self.workload.clients == 0 && self.nodes >= 3
    }

    /// Whether a fault may happen at all.
    pub(crate) fn may(&self, fault: Fault) -> bool {
        self.faults.weights[fault as usize] > 0
    }
}

impl Workload {
    /// No clients.
    pub(crate) fn none() -> Self {
        Self {
            keys: 1,
            burst: 1,
            think: SECOND,
            reads: 50,
            value_bytes: 8,
            timeout: 8 * SECOND,
            ..Self::default()
        }
    }
}

impl FaultSettings {
    /// No faults.
    pub(crate) fn none() -> Self {
        let weights = [0; FAULTS];
        Self { weights, gap: 0, longest: SECOND, trigger: 0, relentless: false, outage: 0 }
    }
}
