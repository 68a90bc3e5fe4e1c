//! The status of this node and of the cluster, as its listeners report it. The owners of the facts
//! copy them here from time to time, so a reader never delays an engine.

mod announced;
mod apart;
mod backups;
mod catch_up;
mod crossings;
mod diverged_histories;
mod drift;
mod early_clients;
mod eventual;
mod feeds;
mod footprints;
mod health;
pub(crate) mod history;
pub(crate) mod indexes;
mod listener_ports;
mod loading;
mod machine_zone;
mod names;
pub mod overview;
mod page_clients;
mod progress;
mod recent_errors;
mod recent_events;
mod replication;
mod start;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use driftless_core::cluster::Cluster;
use driftless_core::command::CommandId;
use driftless_core::engine::{AcrossCounts, Counts, Kind, Vitals};
use driftless_core::headroom::{Occupancy, Resource};
use driftless_core::ids::KEYSPACES;
use driftless_core::latency::Histogram;
use driftless_core::placement::Partitioning;
use driftless_core::ring::{Ring, State};
use driftless_core::{
    Engine, EngineId, Keyspace, Liveness, NodeId, PartitionId, Role, Span, store,
};
use tokio::sync::{Notify, watch};

pub(crate) use announced::{Announced, Schedule, TlsUse};
pub(crate) use backups::{BackupFile, Backups};
pub(crate) use backups::{BackupListing, ListedBackup};
pub(crate) use diverged_histories::HistoryFacts;
pub(crate) use driftless_core::engine::{Health, Obstacle};
pub(crate) use early_clients::{EarlyClient, EarlyClients};
pub(crate) use eventual::{
    EventualPartitionFacts, eventual_counts, eventual_partitions, eventual_replicas,
};
pub(crate) use footprints::Footprint;
pub(crate) use health::named;
pub(crate) use listener_ports::ListenerPorts;
pub(crate) use loading::{Loading, Reading};
pub(crate) use names::announced_host;
pub(crate) use page_clients::PageClient;
pub(crate) use progress::Progress;
pub(crate) use recent_errors::AgedError;

use crate::log_end::LogEnd;
use crate::system::clock;

/// Greatest age of an engine's facts while the engine takes turns.
pub(crate) const UPDATE_EVERY: Span = Span::millis(200);

/// The keyspace of HTTP, gRPC and lines.
pub(crate) const KEYSPACE_OF_LISTENERS: Keyspace = Keyspace(0);

/// The status of a node.
#[derive(Debug)]
pub(crate) struct NodeStatus {
    /// This node.
    pub node: NodeId,
    /// The backups that it writes.
    pub backups: Backups,
    pub(crate) apart: apart::FoundedApart,
    pub(crate) catch_up: catch_up::CatchUp,
    pub(crate) crossings: crossings::Crossings,
    pub(crate) drift: drift::Drift,
    pub(crate) footprints: footprints::Footprints,
    pub(crate) loading: Loading,
    pub(crate) indexes: indexes::Indexes,
    pub(crate) recent_errors: recent_errors::RecentErrors,
    pub(crate) machine_zone: machine_zone::MachineZone,
    pub(crate) start: start::Start,
    pub(crate) early_clients: EarlyClients,
    pub(crate) page_clients: page_clients::PageClients,
    /// Tells that an engine has got other users.
    pub(crate) users_changed: Notify,
    /// As in INFO. It is set when the engines start.
    pub(crate) run_id: OnceLock<String>,
    /// By engine.
    pub(crate) log_ends: Vec<Arc<LogEnd>>,
    /// By engine: the idle cores, while it is saturated and has no I/O threads.
    pub(crate) spare_cores: Vec<AtomicU64>,
    ring: Mutex<Arc<Ring>>,
    engines: Vec<Mutex<EngineFacts>>,
    vitals: Vec<Mutex<Vitals>>,
    /// See [`Engine::commands_by_partition`].
    commands: Mutex<BTreeMap<EngineId, Vec<(PartitionId, u64)>>>,
    across: Mutex<BTreeMap<EngineId, AcrossCounts>>,
    members: Mutex<BTreeMap<NodeId, MemberFacts>>,
    hosts: Mutex<BTreeMap<NodeId, names::Host>>,
    events: recent_events::RecentEvents,
    changes: watch::Sender<()>,
    /// The last change of each partition, recorded only while there are watchers.
    changed: Mutex<BTreeMap<PartitionId, u64>>,
    stopping: AtomicBool,
}

/// An event of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecentEvent {
    /// Counts all events of this run.
    pub number: u64,
    /// Time of the event, in milliseconds since 1970.
    pub at: u64,
    /// The event in a few words.
    pub what: String,
}

/// The facts about an engine.
#[derive(Clone, Debug, Default)]
pub(crate) struct EngineFacts {
    /// All its partitions, in order. Those without a replica on this node have only a leader.
    pub partitions: Vec<PartitionFacts>,
    /// The counters of those partitions.
    pub progress: Progress,
    /// All its eventual partitions, in order.
    pub eventual: Vec<EventualPartitionFacts>,
    /// The partitions whose replicas here are damaged or still empty, that of the ring included.
    pub damaged: Vec<PartitionId>,
    /// The replicas whose partitions have two histories.
    pub histories: Vec<HistoryFacts>,
    /// Whether it takes commands on eventual keys.
    pub serves_eventual: bool,
    /// Whether it knows the users.
    pub knows_users: bool,
    /// Entries that each follower lacks of the partitions led here.
    pub behind: BTreeMap<NodeId, u64>,
    /// Connected clients.
    pub clients: usize,
    /// Bytes of log on disk.
    pub log_bytes: u64,
    /// The limits of the node, and what counts towards them.
    pub headroom: Option<Occupancy>,
    /// What the node has run out of.
    pub full: Option<Resource>,
    /// Counters since the start.
    pub counts: Counts,
    /// Errors in replies to clients, by their first word.
    pub errors: Vec<(String, u64)>,
    /// Clients refused because of the limit.
    pub refused_clients: u64,
    /// Calls of each command, by its id.
    pub calls: Vec<u64>,
    /// Duration of commands, by [`Kind`].
    pub latency: [Histogram; Kind::COUNT],
    /// Duration of disk syncs.
    pub syncs: Histogram,
}

/// The facts about a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartitionFacts {
    /// Its id.
    pub partition: PartitionId,
    /// Its leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// The replica on this node, if there is one.
    pub replica: Option<ReplicaFacts>,
}

/// The facts about a replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaFacts {
    /// Its role.
    pub role: Role,
    /// Its term.
    pub term: u64,
    /// Whether its leader can commit and answer writes, as far as the replica knows. It stays true
    /// while such a leader hands over to another.
    pub commits: bool,
    /// Index of the last entry that it knows to be committed.
    pub commit: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the last entry in its log.
    pub last: u64,
    /// The version of the last change of a key.
    pub last_change: u64,
    /// Its keys.
    pub keys: u64,
    /// Its keys, by [`store::Type`].
    pub keys_by_type: [u64; store::Type::ALL.len()],
    /// Keys with a deadline.
    pub expiring: u64,
    /// Bytes of keys, values and tables.
    pub memory: u64,
    /// Whether damage has destroyed data that the replica had acknowledged.
    pub damaged: bool,
}

/// Numbers of keys.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KeyCounts {
    /// All keys.
    pub all: u64,
    /// Keys by [`store::Type`].
    pub by_type: [u64; store::Type::ALL.len()],
    /// Keys with a deadline.
    pub expiring: u64,
}

/// The facts about a member of the cluster.
#[derive(Clone, Debug)]
pub(crate) struct MemberFacts {
    /// Address of its engines and of its gossip.
    pub address: SocketAddr,
    /// The verdict of gossip.
    pub liveness: Liveness,
    /// The ports of its listeners.
    pub ports: ListenerPorts,
    /// The name that its operator has given it.
    pub name: Option<String>,
    /// When gossip last considered it alive, in seconds since 1970.
    pub seen: u64,
}

impl NodeStatus {
    /// The status at the start of a node.
    pub(crate) fn new(node: NodeId, ring: Ring, engines: u8) -> Self {
        Self {
            node,
            backups: Backups::default(),
            apart: apart::FoundedApart::default(),
            catch_up: catch_up::CatchUp::new(engines),
            crossings: crossings::Crossings::default(),
            drift: drift::Drift::default(),
            footprints: footprints::Footprints::default(),
            loading: Loading::new(engines),
            recent_errors: recent_errors::RecentErrors::default(),
            machine_zone: machine_zone::MachineZone::default(),
            start: start::Start::default(),
            early_clients: EarlyClients::default(),
            page_clients: page_clients::PageClients::default(),
            users_changed: Notify::new(),
            run_id: OnceLock::new(),
            spare_cores: (0..engines).map(|_| AtomicU64::new(0)).collect(),
            log_ends: (0..engines).map(|_| Arc::default()).collect(),
            ring: Mutex::new(Arc::new(ring)),
            engines: (0..engines).map(|_| Mutex::default()).collect(),
            vitals: (0..engines).map(|_| Mutex::default()).collect(),
            commands: Mutex::default(),
            across: Mutex::default(),
            indexes: indexes::Indexes::default(),
            members: Mutex::default(),
            hosts: Mutex::default(),
            events: recent_events::RecentEvents::default(),
            changes: watch::Sender::new(()),
            changed: Mutex::default(),
            stopping: AtomicBool::new(false),
        }
    }

    /// Notes that the node is about to stop, so that load balancers choose another one.
    pub(crate) fn begin_stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// The newest ring that an engine of this node follows.
    pub(crate) fn ring(&self) -> Arc<Ring> {
        lock(&self.ring).clone()
    }

    /// The partitions that serve the keys, by that ring.
    pub(crate) fn partitioning(&self) -> Partitioning {
        *lock(&self.ring).partitioning()
    }

    /// Takes the ring of an engine, if it is newer.
    pub(crate) fn update_ring(&self, ring: &Arc<Ring>) {
        let mut known = lock(&self.ring);
        if ring.epoch() > known.epoch() {
            let from = known.stored_level().0;
            let to = ring.stored_level().0;
            if known.epoch().0 > 0 && to > from {
                let adds = ring.stored_level().feature();
                tracing::warn!(from, to, adds, "the feature level has risen, and never falls");
            }
            *known = ring.clone();
            self.changes.send_replace(());
        }
    }

    /// Whether this node has a whole replica of a partition, and keeps it.
    pub(crate) fn keeps(&self, partition: PartitionId) -> bool {
        lock(&self.ring).keeps(self.node, partition)
    }

    /// Whether a node was removed and has not returned.
    pub(crate) fn is_gone(&self, node: NodeId) -> bool {
        let removed = matches!(self.ring().member(node), Some((_, State::Out)));
        removed && lock(&self.members).get(&node).is_none_or(|it| it.liveness != Liveness::Alive)
    }

    /// The reads and writes that each replica here has taken as a leader.
    pub(crate) fn commands_by_partition(&self) -> BTreeMap<PartitionId, u64> {
        lock(&self.commands).values().flatten().copied().collect()
    }

    /// A counter of transactions across partitions, summed over all engines.
    pub(crate) fn across(&self, count: fn(&AcrossCounts) -> u64) -> u64 {
        lock(&self.across).values().map(count).sum()
    }

    /// Copies the facts about an engine.
    pub(crate) fn update_engine(&self, id: EngineId, engine: &Engine, syncs: Histogram) {
        lock(&self.commands).insert(id, engine.commands_by_partition().collect());
        lock(&self.across).insert(id, engine.across_counts());
        self.crossings.update(id, engine);
        self.catch_up.update(id, engine);
        self.indexes.update(id, engine);
        let partitions: Vec<_> = engine
            .known_partitions()
            .map(|partition| facts_of(engine, partition, self.node))
            .collect();
        let eventual = engine
            .eventual_partitions()
            .map(|partition| EventualPartitionFacts::of(engine, partition, self.node))
            .collect();
        let is_damaged = |id: &PartitionId| engine.view(*id).is_some_and(|view| view.damaged);
        let mut facts = lock(&self.engines[usize::from(id.0)]);
        *facts = EngineFacts {
            progress: facts.progress.advanced(&facts.partitions, &partitions),
            partitions,
            eventual,
            damaged: engine.partitions().filter(is_damaged).collect(),
            histories: engine.partitions().filter_map(|id| HistoryFacts::of(engine, id)).collect(),
            serves_eventual: engine.serves_eventual(),
            knows_users: engine.knows_users(),
            behind: behind(engine),
            clients: engine.clients(),
            log_bytes: engine.log_bytes(),
            headroom: engine.headroom(),
            full: engine.full(),
            counts: engine.counts(),
            errors: engine.errors().to_vec(),
            refused_clients: engine.measured().refused_clients,
            calls: engine.calls().to_vec(),
            latency: *engine.latency(),
            syncs,
        };
        *lock(&self.vitals[usize::from(id.0)]) = engine.vitals();
    }

    /// Notifies watchers of the partitions that changed in the last turn of an engine.
    pub(crate) fn publish_changes(&self, engine: &Engine) {
        if self.changes.receiver_count() == 0 {
            return;
        }
        let mut changed = false;
        for partition in engine.finished().iter().filter(|id| **id != PartitionId::RING) {
            let Some(view) = engine.view(*partition) else { continue };
            let last = view.store().changes().last().0;
            changed |= lock(&self.changed).insert(*partition, last) != Some(last);
        }
        if changed {
            self.changes.send_replace(());
        }
    }

    /// Is notified whenever a partition of this node may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// The last known change of a partition of this node, recorded only while there are watchers.
    pub(crate) fn last_change(&self, partition: PartitionId) -> u64 {
        lock(&self.changed).get(&partition).copied().unwrap_or(0)
    }

    /// Copies the verdicts of gossip on all nodes, this one included.
    pub(crate) fn update_members(&self, cluster: &Cluster) {
        let now = clock::wall().0 / 1_000;
        let mut members = lock(&self.members);
        for member in cluster.members() {
            let seen = match (member.liveness, members.get(&member.node)) {
                (Liveness::Alive, _) | (_, None) => now,
                (_, Some(before)) => before.seen,
            };
            let ports = ListenerPorts::from_bytes(&member.about);
            let (address, liveness) = (member.address, member.liveness);
            let name = names::announced(&member.about);
            lock(&self.hosts).insert(member.node, names::Host::of(&member.about, address));
            self.drift.hear(member.node, &member.about);
            members.insert(member.node, MemberFacts { address, liveness, ports, name, seen });
        }
    }

    /// All known nodes, this one included, without the removed ones.
    pub(crate) fn members(&self) -> BTreeMap<NodeId, MemberFacts> {
        let mut members = lock(&self.members).clone();
        members.retain(|node, _| !self.is_gone(*node));
        members
    }

    /// Records an event that an operator should see.
    pub(crate) fn record_event(&self, what: String) {
        self.events.record(what);
    }

    /// The events after number `number`, as far as they are kept.
    pub(crate) fn events_after(&self, number: u64) -> Vec<RecentEvent> {
        self.events.after(number)
    }

    /// The facts about each engine.
    pub(crate) fn engines(&self) -> Vec<EngineFacts> {
        self.engines.iter().map(|engine| lock(engine).clone()).collect()
    }

    /// The facts about a partition.
    pub(crate) fn partition(&self, partition: PartitionId) -> Option<PartitionFacts> {
        let engine = partition.engine(self.engines.len() as u8);
        let facts = lock(&self.engines[usize::from(engine.0)]);
        let at = facts.partitions.binary_search_by_key(&partition, |facts| facts.partition).ok()?;
        Some(facts.partitions[at])
    }

    /// Whether the keyspace of the listeners is eventual.
    pub(crate) fn has_eventual_listeners(&self) -> bool {
        lock(&self.ring).eventual_keyspaces().has(KEYSPACE_OF_LISTENERS)
    }

    /// The leader of a key's partition, or the first node of an eventual one. If it is unknown, the
    /// node that the ring prefers.
    pub(crate) fn server_of(&self, key: &[u8]) -> NodeId {
        let ring = self.ring();
        let partition = ring.partitioning_for(KEYSPACE_OF_LISTENERS).partition_of(key);
        let server = if ring.is_eventual(partition) {
            self.first_of(partition)
        } else {
            self.partition(partition).and_then(|facts| facts.leader)
        };
        server.or_else(|| ring.row(partition).nodes().next()).unwrap_or(self.node)
    }

    fn first_of(&self, partition: PartitionId) -> Option<NodeId> {
        let engine = partition.engine(self.engines.len() as u8);
        let facts = lock(&self.engines[usize::from(engine.0)]);
        let at = facts.eventual.binary_search_by_key(&partition, |facts| facts.partition).ok()?;
        facts.eventual[at].first
    }
}

/// Reads of a value in all engines: GET, and the command that listeners use to read the deadline
/// too.
pub(crate) fn gets(engines: &[EngineFacts]) -> u64 {
    calls(engines, CommandId::named("get")) + calls(engines, CommandId::named("getttl"))
}

/// Calls of a command in all engines.
pub(crate) fn calls(engines: &[EngineFacts], command: CommandId) -> u64 {
    engines.iter().filter_map(|engine| engine.calls.get(command.at())).sum()
}

/// Sum of one histogram over all engines.
pub(crate) fn times(engines: &[EngineFacts], of: impl Fn(&EngineFacts) -> &Histogram) -> Histogram {
    let mut all = Histogram::default();
    for engine in engines {
        all.add(of(engine));
    }
    all
}

/// The replicas on this node.
pub(crate) fn replicas(
    engines: &[EngineFacts],
) -> impl Iterator<Item = (PartitionId, ReplicaFacts)> {
    let partitions = engines.iter().flat_map(|engine| &engine.partitions);
    partitions.filter_map(|facts| Some((facts.partition, facts.replica?)))
}

/// The replicas on this node that lead.
pub(crate) fn led(engines: &[EngineFacts]) -> impl Iterator<Item = (PartitionId, ReplicaFacts)> {
    replicas(engines).filter(|(_, replica)| replica.role == Role::Leader)
}

/// The keys that this node counts, so that the sum over all nodes has each key once. A leader
/// counts them, or the first node of an eventual partition.
pub(crate) fn counted_keys(engines: &[EngineFacts]) -> KeyCounts {
    let led = led(engines).map(|(_, replica)| replica.key_counts());
    let first = eventual_replicas(engines).filter(|replica| replica.is_first);
    led.chain(first.map(|replica| replica.keys)).fold(KeyCounts::default(), KeyCounts::plus)
}

impl KeyCounts {
    fn of(store: &store::Store) -> Self {
        Self {
            all: keyspaces().map(|keyspace| store.len(keyspace)).sum(),
            by_type: store::Type::ALL.map(|kind| store.len_of(kind)),
            expiring: keyspaces().map(|keyspace| store.len_expiring(keyspace)).sum(),
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            all: self.all + other.all,
            by_type: std::array::from_fn(|kind| self.by_type[kind] + other.by_type[kind]),
            expiring: self.expiring + other.expiring,
        }
    }
}

impl EngineFacts {
    /// Errors in replies to clients.
    pub(crate) fn all_errors(&self) -> u64 {
        self.errors.iter().map(|(_, count)| count).sum()
    }
}

impl ReplicaFacts {
    /// The numbers of its keys.
    pub(crate) fn key_counts(&self) -> KeyCounts {
        KeyCounts { all: self.keys, by_type: self.keys_by_type, expiring: self.expiring }
    }

    /// Entries in its log that are not applied yet.
    pub(crate) fn lag(&self) -> u64 {
        self.last.saturating_sub(self.applied)
    }
}

/// Entries that each follower lacks of the partitions that an engine leads.
fn behind(engine: &Engine) -> BTreeMap<NodeId, u64> {
    let mut behind = BTreeMap::new();
    for view in engine.known_partitions().filter_map(|partition| engine.view(partition)) {
        for (node, matched) in view.matched {
            *behind.entry(*node).or_default() += view.last.0.saturating_sub(matched.0);
        }
    }
    behind
}

fn facts_of(engine: &Engine, partition: PartitionId, node: NodeId) -> PartitionFacts {
    // A new replica begins like a damaged one, but it has lost nothing.
    let votes = engine.ring().row(partition).voters().contains(&node);
    let held = engine.view(partition).map(|view| (view, KeyCounts::of(view.store())));
    let replica = held.map(|(view, keys)| ReplicaFacts {
        role: view.role,
        term: view.term.0,
        commits: view.has_working_leader(),
        commit: view.commit.0,
        applied: view.applied.0,
        last: view.last.0,
        last_change: view.store().changes().last().0,
        keys: keys.all,
        keys_by_type: keys.by_type,
        expiring: keys.expiring,
        memory: view.store().memory() as u64,
        damaged: view.damaged && votes,
    });
    PartitionFacts { partition, leader: engine.leader_of(partition), replica }
}

fn keyspaces() -> impl Iterator<Item = Keyspace> {
    (0..KEYSPACES).map(Keyspace)
}

fn lock<T>(facts: &Mutex<T>) -> MutexGuard<'_, T> {
    facts.lock().unwrap_or_else(PoisonError::into_inner)
}
