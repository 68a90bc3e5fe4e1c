//! One node, from start to stop: its ports, its engines, its disks and its connections.

mod config;
mod engines;
mod lobby;
mod logins;
mod lost_files;
mod own_address;
mod ports;
mod secrets;
mod settle;
#[cfg(not(madsim))]
#[doc(hidden)]
pub mod standalone;
mod start;
mod users;

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use driftless_core::cluster::{Cluster, ClusterConfig};
use driftless_core::rng::Seed;
use driftless_recording::{Entry, MembershipStart, Recorder};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::disk::{Disks, Found, Keeping, note_on_files_of_redis};
use crate::error::NodeError;
use crate::gossip::Gossip;
use crate::inbox::{Inbox, Note};
use crate::link::Discovered;
use crate::link::{Addresses, Links};
use crate::local_client::LocalClients;
use crate::net::{self, BoundPort, Datagrams};
use crate::recording::Recording;
use crate::runtime_settings::RuntimeSettings;
use crate::saves::Saver;
use crate::settings::Settings;
use crate::status::NodeStatus;
use crate::tls::Tls;

pub use config::placement;
pub(crate) use config::{engine as engine_config, first_ring};
pub use engines::Recovered;
pub use lobby::Waited;
pub use settle::{Settled, settle};
pub use start::Stage;

/// How long gossip may take to announce that this node leaves.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs a node until `stop` is ready or an error ends it, and reports each stage of the start.
/// `waited` has its ports, if it has waited in [`settle()`].
pub async fn run(
    waited: Option<Waited>,
    mut settings: Settings,
    mut disks: impl Disks,
    stop: impl Future<Output = io::Result<()>>,
    mut report: impl FnMut(Stage, &Settings, &Recovered),
) -> Result<(), NodeError> {
    let mut stop = pin!(stop);
    reserve_files(&settings);
    let tls = Tls::new(&settings)?;
    net::spawn(tls.clone().reload_on_change());
    check_effects(&settings)?;
    let found = disks.peek()?;
    // A founder of a cluster that has grown must not found it again, even if its log is lost.
    settings.membership.joined |= !disks.addresses().is_empty();
    // Nor must several founders. A sole one finds its log damaged, and refuses.
    let has_cofounders = settings.shared.total_nodes > 1;
    settings.membership.joined |= disks.was_founded() && has_cofounders && !settings.accept_loss;
    secrets::check(&settings)?;
    let (ports, guests) = Waited::take_ports(waited, &settings).await?;
    let (publish, addresses) = watch::channel(Addresses::default());
    let (fatal, mut failed) = mpsc::channel(4);
    let node = Node::new(settings, found, tls, addresses.clone(), fatal);
    if disks.was_founded() && !node.settings.accept_loss {
        node.links.recall_past();
    }
    let mut users = users::Users::recall(&node, &disks);
    let lobby = node.open_lobby(&ports, guests)?;

    // Nodes compare their settings before they serve. A node that does not fit into the cluster
    // ends here and leaves the data directory as it was.
    node.accept_nodes(ports.nodes)?;
    let discovery = node.discover_peers(disks.addresses().into_values(), found);
    let Some(discovered) = unless_stopped(&mut stop, discovery).await? else { return Ok(()) };
    let (cluster, silent) = discovered?;
    if disks.changes_engines() {
        node.links.check_new_settings();
    }
    check(&mut failed)?;

    disks.claim()?;
    users.begin_record();
    node.retain(&mut disks);
    let recording = Recording::start(&node.settings)?;
    let saver = node.saver();
    let seed = config::seed()?;
    let (shutdown, mut requested) = mpsc::channel(1);
    let recovery = node.start_engines(ports.clients, &mut disks, seed, &recording, &shutdown);
    let Some(started) = unless_stopped(&mut stop, recovery).await? else { return Ok(()) };
    let (engines, recovered) = started?;
    node.log_start(&recovered);
    node.links.check_rings()?;
    check(&mut failed)?;
    node.remember(&mut disks);
    let saving = saver.map(|saver| net::run_on_thread("backups".to_owned(), saver.run()));
    saving.transpose().map_err(NodeError::system("starting a thread"))?;

    let recorder = recording.of_membership();
    let gossip = node.start_gossip((cluster, seed), recorder, ports.gossip, publish, silent);
    let settling = async {
        tokio::select! {
            biased;
            Some(error) = failed.recv() => Err(error),
            settled = users.settle() => settled,
        }
    };
    let Some(settled) = unless_stopped(&mut stop, settling).await? else { return Ok(()) };
    settled?;
    let _open = node.open_listeners(lobby, ports.listeners, ports.sentinel, gossip.seeds.clone());
    let mut report = |stage| report(stage, &node.settings, &recovered);
    report(Stage::Open);
    let local = LocalClients::new(node.inboxes.clone());

    let now = tokio::select! {
        biased;
        signal = stop => signal.map(|()| false).map_err(NodeError::system("waiting for a signal")),
        Some(now) = requested.recv() => Ok(now),
        Some(error) = failed.recv() => Err(error),
        error = users.follow() => Err(error),
        never = start::follow(&node.status, &local, report) => match never {},
        never = node.follow_members(&mut disks, addresses) => match never {},
    };
    if matches!(now, Err(NodeError::FoundedApart { .. })) {
        // While engines run, they may still found a cluster with the old secret.
        node.stop_engines(engines, true).await;
        return now.map(drop).map_err(|it| secrets::follow_founder(it, &node.links, &mut disks));
    }
    let now = now?;
    node.status.begin_stop();
    node.stop_engines(engines, now).await;
    gossip.leave().await;
    check(&mut failed)
}

/// Takes a step of the start, unless a signal to stop comes first. The node has promised nothing
/// yet, so it may end at any point.
pub async fn unless_stopped<T>(
    stop: impl Future<Output = io::Result<()>>,
    step: impl Future<Output = T>,
) -> Result<Option<T>, NodeError> {
    tokio::select! {
        biased;
        signal = stop => {
            signal.map_err(NodeError::system("waiting for a signal"))?;
            tracing::info!("stops before it has served");
            Ok(None)
        }
        done = step => Ok(Some(done)),
    }
}

fn check_effects(settings: &Settings) -> Result<(), NodeError> {
    for warning in settings.check_effects()? {
        tracing::warn!("{warning}");
    }
    Ok(())
}

fn reserve_files(settings: &Settings) {
    let clients = settings.own.max_clients;
    let files = net::reserve_files(settings.shared.engines);
    if let Some(files) = files.filter(|files| *files < u64::from(clients)) {
        let advice = "max-clients is higher than the limit of open files: raise `ulimit -n`";
        tracing::warn!(files, clients, "{advice}");
    }
}

/// Returns the error that has ended the node, if there is one.
fn check(failed: &mut mpsc::Receiver<NodeError>) -> Result<(), NodeError> {
    failed.try_recv().map_or(Ok(()), Err)
}

/// The parts that the tasks of a node share.
#[derive(Clone)]
struct Node {
    settings: Settings,
    inboxes: Vec<Arc<Inbox>>,
    links: Arc<Links>,
    tls: Arc<Tls>,
    status: Arc<NodeStatus>,
    runtime_settings: Arc<RuntimeSettings>,
    /// Takes an error that ends the node.
    fatal: mpsc::Sender<NodeError>,
}

impl Node {
    fn new(
        settings: Settings,
        found: Found,
        tls: Arc<Tls>,
        addresses: watch::Receiver<Addresses>,
        fatal: mpsc::Sender<NodeError>,
    ) -> Self {
        let engines = settings.shared.engines;
        let inboxes: Vec<_> = (0..engines).map(|_| Inbox::new()).collect();
        let placement = placement(&settings.shared);
        let ring = first_ring(&settings, &placement);
        let status = Arc::new(NodeStatus::new(settings.node, ring, engines));
        if let Some(zone) = settings.machine_zone() {
            status.machine_zone.set(zone);
        }
        let links = Links::new(
            &settings,
            found,
            inboxes.clone(),
            addresses,
            fatal.clone(),
            tls.clone(),
            status.clone(),
        );
        links.traffic.allow_compression(settings.own.compress_links);
        let runtime_settings = Arc::new(RuntimeSettings::new(&settings));
        runtime_settings.memory.limit_clients(settings.own.maxmemory_clients.0);
        if let Some(token) = &settings.own.accepted_metrics_token {
            runtime_settings.accepted_metrics_token.get_or_init(|| token.clone());
        }
        Self { settings, inboxes, links, tls, status, runtime_settings, fatal }
    }

    fn accept_nodes(&self, port: BoundPort) -> Result<(), NodeError> {
        let listener = port.listen().map_err(NodeError::system("listening to nodes"))?;
        net::spawn(self.links.clone().accept(listener));
        Ok(())
    }

    /// Asks all peers for their settings. Returns the configuration of gossip, and the peers that
    /// did not answer.
    async fn discover_peers(
        &self,
        kept: impl Iterator<Item = SocketAddr>,
        directory: Found,
    ) -> Result<(ClusterConfig, Vec<SocketAddr>), NodeError> {
        let mut cluster = config::cluster(&self.settings).await;
        match self.settings.check_reachable_from(&cluster.seeds) {
            Err(error) if directory.used => tracing::warn!("{error}"),
            checked => checked?,
        }
        cluster.seeds.extend(kept);
        let Discovered { silent, found, too_old } = self.links.discover(&cluster.seeds).await;
        if let Some(address) = too_old.filter(|_| !directory.has_risen) {
            return Err(NodeError::TooOld { address });
        }
        self.links.listen_for_members().await;
        // A peer may be given by the address of any of its listeners. Its reply names the right
        // one.
        cluster.seeds = silent.iter().copied().chain(found).collect();
        Ok((cluster, silent))
    }

    /// Tells the disks which removed files to keep.
    fn retain(&self, disks: &mut impl Disks) {
        let [period, after_flush] =
            [self.settings.own.retention_s, self.settings.own.flush_retention_s]
                .map(|seconds| Duration::from_secs(seconds.into()));
        disks.retain_for(period, self.runtime_settings.capacities.disk(u64::MAX));
        let retention = disks.retain_after_flush(after_flush);
        self.runtime_settings.retention.set(retention).expect("no engine or listener has started");
    }

    /// Stores the settings that a later start may leave out, and recalls earlier backups.
    fn remember(&self, disks: &mut impl Disks) {
        if disks.had_backups() {
            self.status.drift.note_backups();
        }
        if let Err(error) = disks.remember(Keeping::of(&self.settings.own)) {
            tracing::warn!(%error, "cannot store retention-s and backup-keep for the next start");
        }
    }

    /// Stores what the node learns of its cluster: the addresses, and that it has backups.
    async fn keep_news(
        &self,
        disks: &mut impl Disks,
        addresses: watch::Receiver<Addresses>,
    ) -> Infallible {
        if !disks.had_backups() {
            tokio::select! {
                biased;
                () = self.status.drift.await_backups() => (),
                never = self.keep_addresses(disks, addresses.clone()) => match never {},
            }
            if let Err(error) = disks.note_backups() {
                tracing::warn!(%error, "cannot store that the cluster has scheduled backups");
            }
        }
        self.keep_addresses(disks, addresses).await
    }

    /// Stores the addresses of the other nodes once the cluster has grown. The settings may name
    /// only founders, and those may be gone at the next start.
    async fn keep_addresses(
        &self,
        disks: &mut impl Disks,
        mut addresses: watch::Receiver<Addresses>,
    ) -> Infallible {
        let mut kept = disks.addresses();
        while addresses.changed().await.is_ok() {
            let mut known = kept.clone();
            known.extend(addresses.borrow_and_update().iter());
            known.retain(|node, _| !self.status.is_gone(*node));
            let last = known.keys().copied().fold(self.settings.node, Ord::max);
            if known != kept && last.0 > self.settings.shared.total_nodes {
                match disks.keep_addresses(&known) {
                    Ok(()) => kept = known,
                    Err(error) => tracing::warn!(%error, "cannot store the addresses of nodes"),
                }
            }
        }
        std::future::pending().await
    }

    /// The task that writes backups, if the node has a folder for them.
    fn saver(&self) -> Option<Saver> {
        let folder = self.settings.own.backup_dir.as_ref()?;
        Some(Saver::new(folder, &self.settings, self.inboxes.clone(), self.status.clone()))
    }

    /// Writes the first line of the log.
    fn log_start(&self, recovered: &Recovered) {
        let settings = &self.settings;
        tracing::info!(
            version = driftless_core::VERSION,
            node = settings.node.0,
            of = recovered.ring.last_node.max(settings.node.0),
            clients = %settings.clients_at,
            nodes = %settings.nodes_at,
            data = %settings.own.data_dir.display(),
            keys = recovered.keys,
            entries = recovered.entries,
            seconds = recovered.took.as_secs_f64(),
            "driftless starts"
        );
        self.runtime_settings.capacities.log();
        if let Some(note) = note_on_files_of_redis(&settings.own.data_dir) {
            tracing::warn!("{note}");
        }
    }

    /// Starts gossip and the connections to other nodes.
    fn start_gossip(
        &self,
        (mut config, seed): (ClusterConfig, Seed),
        mut recorder: Recorder,
        socket: Datagrams,
        addresses: watch::Sender<Addresses>,
        silent: Vec<SocketAddr>,
    ) -> RunningGossip {
        // Gossip without labels cannot tell two clusters apart.
        config.seeds.retain(|address| !self.links.is_foreign(*address));
        let (tell, found) = mpsc::channel(8);
        recorder.start(|| {
            Entry::Membership(Box::new(MembershipStart { config: config.clone(), seed }))
        });
        let gossip = Gossip {
            cluster: Cluster::new(config, seed),
            socket,
            engines: self.inboxes.clone(),
            addresses,
            links: self.links.clone(),
            node: self.settings.node,
            address: self.settings.advertised,
            status: self.status.clone(),
            found,
        };
        let (leave, left) = oneshot::channel();
        let task = net::spawn(gossip.run(left, recorder));
        self.links.serve();
        self.links.keep_probing(silent, tell.clone());
        self.links.keep_looking_up(&self.settings.own.peers, tell.clone());
        RunningGossip { task, leave, seeds: tell }
    }

    /// Stops all engines. Unless `now` is set, they transfer their leaderships first.
    async fn stop_engines(&self, engines: Vec<oneshot::Receiver<()>>, now: bool) {
        tracing::info!("stops: transfers its leaderships and flushes its log");
        for inbox in &self.inboxes {
            inbox.push(Note::Retire { now });
        }
        for engine in engines {
            let _ = engine.await;
        }
    }
}

/// The task of gossip, and the way to end it.
struct RunningGossip {
    task: JoinHandle<()>,
    leave: oneshot::Sender<()>,
    /// Takes addresses at which a member may be.
    seeds: mpsc::Sender<SocketAddr>,
}

impl RunningGossip {
    /// Announces to the cluster that this node leaves.
    async fn leave(self) {
        let _ = self.leave.send(());
        let _ = tokio::time::timeout(LEAVE_TIMEOUT, self.task).await;
    }
}
