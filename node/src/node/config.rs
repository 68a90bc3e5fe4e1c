//! The configuration of the core, made from the settings of the node.

use std::collections::BTreeMap;
use std::io;

use driftless_core::cluster::ClusterConfig;
use driftless_core::config::{ClientSettings, EngineConfig, Limits, Server};
use driftless_core::placement::{Colocation, Placement, Site};
use driftless_core::ring::{self, Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::{EngineId, NodeId, Span};

use crate::bounds::Bounds;
use crate::error::NodeError;
use crate::link::resolve_once;
use crate::settings::{Own, Settings, Shared};
use crate::status::{Announced, ListenerPorts, Schedule, TlsUse};
use crate::system::clock;
use crate::{disk, gossip, net};

/// Each subscriber gets a copy of a smaller message: that costs little more than a reference.
const SHARES_FROM: usize = 1 << 10;

/// The configuration of an engine, as far as its files depend on it.
pub(crate) fn engine(settings: &Settings, server: &Server, engine: EngineId) -> EngineConfig {
    EngineConfig {
        engine,
        engines: settings.shared.engines,
        secret: settings.hash_secret(),
        limits: Limits { shares_entries: true, ..Bounds::of(settings).limits() },
        timing: settings.timing.clone(),
        fsync: settings.own.fsync,
        server: server.clone(),
        accept_loss: settings.accept_loss,
        ..EngineConfig::new(settings.shared.cluster_id(), settings.node)
    }
}

/// The same for an engine that serves clients. Its start adds the budget.
pub(super) fn serving(settings: &Settings, server: &Server, id: EngineId) -> EngineConfig {
    EngineConfig {
        shares_from: Some(SHARES_FROM),
        clients: Some(clients(&settings.own)),
        shortest_lease: Some(Span::millis(settings.own.shortest_lease_ms)),
        ordered_keyspaces: settings.own.ordered_keyspaces,
        ..engine(settings, server, id)
    }
}

fn clients(own: &Own) -> ClientSettings {
    ClientSettings {
        memory_bytes: own.maxmemory_clients.0,
        timeout_s: own.client_timeout.into(),
        ordered_pipelines: own.ordered_pipelines,
        slow_from_us: own.slowlog_log_slower_than.0.into(),
        slow_entries: own.slowlog_max_len.into(),
        spike_from_ms: own.latency_monitor_threshold.into(),
        master_name: own.sentinel_master_name.clone(),
        sentinel_port: own.sentinel_port,
        cluster_pubsub: own.cluster_pubsub,
        cluster_stale_reads: own.cluster_stale_reads,
        force_maint_notifications: own.force_maint_notifications,
        cluster_wide_clients: own.cluster_wide_clients,
        withhold_moving: own.withhold_moving,
    }
}

/// The facts about this process that clients can ask for.
pub(super) fn server(settings: &Settings, seed: Seed) -> Server {
    let run_id = data_encoding::HEXLOWER.encode(&seed.0[..20]);
    let directory = std::path::absolute(&settings.own.data_dir).unwrap_or_default();
    let mut shown = settings.in_redis_words();
    // Without I/O threads, the engines count as such.
    shown.retain(|(name, _)| *name != "io-threads" || settings.own.io_threads > 0);
    shown.push(("dir", directory.display().to_string()));
    Server {
        port: settings.clients_at.port(),
        http_port: settings.http_port(),
        process: std::process::id(),
        run_id,
        system: format!("{} {}", std::env::consts::OS, std::env::consts::ARCH),
        password: settings.own.password.clone().map(String::into_bytes),
        settings: shown,
    }
}

/// The configuration of gossip, with the addresses of all peers whose names resolve.
pub(super) async fn cluster(settings: &Settings) -> ClusterConfig {
    let mut seeds = Vec::new();
    let asked: Vec<_> = settings
        .own
        .peers
        .iter()
        .map(|peer| {
            let name = peer.clone();
            (peer, net::spawn(async move { resolve_once(&name).await }))
        })
        .collect();
    for (peer, asked) in asked {
        if let Ok(Some(address)) = asked.await {
            seeds.push(address);
        } else {
            tracing::warn!(peer, "cannot resolve the name of a peer yet");
        }
    }
    ClusterConfig {
        cluster: settings.shared.cluster_id(),
        node: settings.node,
        address: settings.advertised,
        fingerprint: settings.shared.fingerprint() ^ settings.membership.origin,
        about: about(settings),
        seeds,
        incarnation: clock::wall().0,
        timing: settings.gossip.clone(),
    }
}

/// What this node announces. Its HTTP port is for other nodes too, so that is never mapped.
fn about(settings: &Settings) -> Vec<u8> {
    let ListenerPorts { clients, cluster, lines, http, grpc } = listener_ports(settings);
    let inner = [clients, cluster, lines, grpc, settings.own.sentinel_port];
    let [clients, cluster, lines, grpc, sentinel] =
        inner.map(|it| settings.own.advertise_ports.outer(it));
    let name = settings.own.node_id.as_deref();
    let host = settings.own.advertise_name.as_deref();
    let about = gossip::about(ListenerPorts { clients, cluster, lines, http, grpc }, name, host);
    let about = gossip::with_sentinel_port(about, sentinel);
    let about = gossip::with_machine_zone(about, settings.machine_zone());
    let tls = &settings.tls;
    let tls = TlsUse { listeners: tls.listeners, clients: tls.clients, nodes: tls.nodes };
    let words = Announced::words(tls, schedule(settings));
    words.iter().fold(about, |all, word| gossip::with_word(all, word))
}

fn schedule(settings: &Settings) -> Schedule {
    if settings.own.backup_dir.is_some() && settings.own.backup_every_s > 0 {
        Schedule::On
    } else if settings.own.allow_no_backups {
        Schedule::Waived
    } else {
        Schedule::Off
    }
}

/// The ports at which this node listens.
fn listener_ports(settings: &Settings) -> ListenerPorts {
    let mixed = if settings.own.mixed_port { settings.clients_at.port() } else { 0 };
    ListenerPorts {
        clients: settings.clients_at.port(),
        cluster: settings.cluster_at.map_or(0, |at| at.port()),
        lines: settings.lines_at.map_or(mixed, |at| at.port()),
        http: settings.http_port(),
        grpc: settings.grpc_at.map_or(0, |at| at.port()),
    }
}

/// The placement at the founding. Nodes with the same settings compute the same one.
pub fn placement(shared: &Shared) -> Placement {
    let mut zones: BTreeMap<&str, u32> = BTreeMap::new();
    let sites: Vec<Site> = (1..=shared.total_nodes)
        .map(|node| {
            let next = zones.len() as u32;
            let zone = shared
                .zones
                .get(node as usize - 1)
                .map_or(0, |name| *zones.entry(name).or_insert(next));
            Site { node: NodeId(node), weight: 100, zone }
        })
        .collect();
    Placement::first(&sites, shared.partitions, shared.replication_factor as usize)
        .with_whole(shared.whole_keyspaces.0)
        .with_first_node_leading()
}

/// The ring that an engine follows until it has a later one.
pub(crate) fn first_ring(settings: &Settings, placement: &Placement) -> Ring {
    let Shared { total_nodes, replication_factor, ref zones, grace_s, .. } = settings.shared;
    let founder = |node: u32| Member {
        zone: zones.get(node as usize - 1).cloned().unwrap_or_default(),
        ..Member::new(NodeId(node))
    };
    // The default factor grows with the cluster.
    let factor = (replication_factor != total_nodes.min(3)).then_some(replication_factor as usize);
    let kept = ring::Settings { factor, grace_s, ..ring::Settings::default() };
    let first = Ring::found(placement, (1..=total_nodes).map(founder).collect(), kept);
    let first = first.with_eventual(settings.shared.eventual.0);
    // Migrated nodes found their ring around the replicas that they have.
    let is_migrated = settings.own.data_dir.join(disk::FORMAT_1_FOLDER).exists();
    let first = if is_migrated {
        first
    } else {
        first.with_third_replica().with_colocation(Colocation::QUEUES_0_4)
    };
    if settings.membership.joined { first.for_newcomer() } else { first }
}

/// This node, as the ring should show it. Gossip decides whether a `machine-zone` stays.
pub(super) fn member(settings: &Settings) -> Member {
    let own = &settings.own;
    let zone = settings.machine_zone().unwrap_or(&own.zone).to_owned();
    Member { node: settings.node, zone, weight: own.weight, role: own.role }
}

/// A random seed for this run.
pub(super) fn seed() -> Result<Seed, NodeError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| {
        NodeError::system("random numbers")(io::Error::other(error.to_string()))
    })?;
    Ok(Seed(bytes))
}

/// The seed of an engine: each draws from a stream of its own.
pub(super) fn engine_seed(seed: Seed, engine: EngineId) -> Seed {
    let mut bytes = seed.0;
    bytes[31] ^= engine.0.wrapping_add(1);
    Seed(bytes)
}
