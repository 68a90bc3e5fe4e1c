//! The engines of a node. Each runs on a thread of its own, and its disk on two more. If writes
//! wait for syncs, it also has a standby thread. All engines share the I/O threads.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use driftless_core::config::{EngineConfig, Fsync};
use driftless_core::placement::Placement;
use driftless_core::ring::Ring;
use driftless_core::rng::Seed;
use driftless_core::start::Founding;
use driftless_core::store::Store;
use driftless_core::{EngineId, PartitionId, Span};
use driftless_recording::Recorder;
use futures_util::future::{FutureExt as _, try_join_all};
use tokio::sync::{mpsc, oneshot};

use super::lost_files::Repair;
use super::{Node, config};
use crate::backup;
use crate::disk::{AcceptedLoss, Disk, DiskQueue, Disks};
use crate::engine::{EngineParts, IoThreads, RecoveryPlan, drive, recover};
use crate::error::NodeError;
use crate::inbox::{Inbox, Note};
use crate::long_commands::LongCommands;
use crate::net::{self, BlockingCalls, BoundPort};
use crate::passwords::Passwords;
use crate::recording::Recording;
use crate::settings::RingSummary;
use crate::standalone::Host;
use crate::status::Loading;
use crate::system::clock::Clock;

/// The result of reading the disk.
#[derive(Clone, Copy, Debug)]
pub struct Recovered {
    /// Keys in the snapshots of all replicas on this node.
    pub keys: u64,
    /// Later entries of the log. They are applied once a leader confirms that they are committed.
    pub entries: u64,
    /// Duration of the recovery.
    pub took: Duration,
    /// The ring on the disk, or else the first one.
    pub ring: RingSummary,
}

/// Becomes ready with the outcome of a thread.
type Running = oneshot::Receiver<Result<(), NodeError>>;

impl Node {
    /// Starts the engines and waits until all have recovered. Each returned receiver becomes ready
    /// when an engine or an I/O thread ends.
    pub(super) async fn start_engines(
        &self,
        ports: Vec<Option<BoundPort>>,
        disks: &mut impl Disks,
        seed: Seed,
        recording: &Recording,
        shutdown: &mpsc::Sender<bool>,
    ) -> Result<(Vec<oneshot::Receiver<()>>, Recovered), NodeError> {
        let begun = Instant::now();
        backup::spool_in(&self.settings.own.data_dir);
        let passwords = Passwords::start().map_err(NodeError::system("starting a thread"))?;
        let long_commands =
            LongCommands::start().map_err(NodeError::system("starting a thread"))?;
        let placement = Arc::new(config::placement(&self.settings.shared));
        let mut server = config::server(&self.settings, seed);
        if let Some(host) = self.runtime_settings.host.get() {
            let shown = host.shown();
            server.settings.retain(|(name, _)| shown.iter().all(|(other, _)| other != name));
            server.settings.extend(shown);
        }
        self.status.run_id.get_or_init(|| server.run_id.clone());
        self.links.allow_rejoin(self.settings.own.rejoin);
        let mut io_threads = IoThreads::default();
        let mut threads = Vec::new();
        for id in 0..self.settings.own.io_threads {
            let running =
                net::run_on_thread(format!("io-{id}"), io_threads.add(&self.inboxes).map(Ok))
                    .map_err(NodeError::system("starting a thread"))?;
            threads.push(self.watch("I/O thread", running));
        }
        let mut starting = Vec::new();
        let all_keys = Arc::default();
        for (id, port) in (0..).map(EngineId).zip(ports) {
            let engine = StartingEngine {
                node: self.clone(),
                config: config::serving(&self.settings, &server, id),
                placement: placement.clone(),
                seed: config::engine_seed(seed, id),
                port,
                all_keys: Arc::clone(&all_keys),
                disk: disks.open(id)?,
                repair: Repair::new(&self.settings, &self.links, disks),
                recorder: recording.of_engine(id),
                passwords: passwords.clone(),
                long_commands: long_commands.clone(),
                io_threads: io_threads.clone(),
                shutdown: shutdown.clone(),
            };
            let (tell, recovered) = oneshot::channel();
            let running = engine.start(tell).map_err(NodeError::system("starting a thread"))?;
            starting.push((running, recovered));
        }
        let mut keys = 0;
        let mut entries = 0;
        for (running, recovered) in starting {
            let Ok(read) = recovered.await else { return Err(why_it_ended(running).await) };
            keys += read.0;
            entries += read.1;
            threads.push(self.watch("engine", running));
        }
        let ring = RingSummary::of(&self.status.ring());
        let is_blank = ring.epoch == 0 && keys + entries == 0 && !self.settings.membership.joined;
        if is_blank && self.settings.own.founding != Founding::Explicit {
            self.status.start.note_founding();
        }
        Ok((threads, Recovered { keys, entries, took: begun.elapsed(), ring }))
    }

    /// Ends the node if a thread fails. The returned receiver becomes ready when the thread ends.
    fn watch(&self, name: &'static str, thread: Running) -> oneshot::Receiver<()> {
        let (done, ended) = oneshot::channel();
        let fatal = self.fatal.clone();
        net::spawn(async move {
            let panicked = |_| {
                let problem = io::Error::other("it broke an invariant and stopped");
                Err(NodeError::system(name)(problem))
            };
            if let Err(problem) = thread.await.unwrap_or_else(panicked) {
                let _ = fatal.send(problem).await;
            }
            let _ = done.send(());
        });
        ended
    }
}

/// The error of an engine that ended before it had recovered.
async fn why_it_ended(running: Running) -> NodeError {
    match running.await {
        Ok(Err(error)) => error,
        _ => NodeError::system("recovery")(io::Error::other("an engine ended")),
    }
}

/// The parts with which the thread of an engine starts.
struct StartingEngine {
    node: Node,
    config: EngineConfig,
    placement: Arc<Placement>,
    seed: Seed,
    port: Option<BoundPort>,
    /// Bytes of the keys that all engines have recovered.
    all_keys: Arc<AtomicUsize>,
    disk: Box<dyn Disk>,
    repair: Repair,
    recorder: Recorder,
    passwords: Passwords,
    long_commands: LongCommands,
    io_threads: IoThreads,
    shutdown: mpsc::Sender<bool>,
}

impl StartingEngine {
    /// Starts the thread of the engine, and a standby if the engine may sync by itself.
    fn start(self, recovered: oneshot::Sender<(u64, u64)>) -> io::Result<Running> {
        let [name, standby] =
            ["engine", "standby"].map(|it| format!("{it}-{}", self.config.engine.0));
        if self.node.settings.own.fsync != Fsync::Always {
            return net::run_on_thread(name, self.run(recovered, None));
        }
        let calls = BlockingCalls::default();
        net::run_with_standby([name, standby], calls.clone(), self.run(recovered, Some(calls)))
    }

    /// Recovers the engine, reports the keys and entries that were read, and drives the engine to
    /// its end.
    async fn run(
        mut self,
        recovered: oneshot::Sender<(u64, u64)>,
        blocking_calls: Option<BlockingCalls>,
    ) -> Result<(), NodeError> {
        let Node { settings, inboxes, status, runtime_settings, links, .. } = self.node;
        let id = self.config.engine;
        let inbox = inboxes[usize::from(id.0)].clone();
        self.config.limits.volume_bytes = runtime_settings.capacities.disk(u64::MAX);
        let first = config::first_ring(&settings, &self.placement);
        let installed = match runtime_settings.host.get() {
            Some(host) => {
                let max = runtime_settings.capacities.derived();
                let disk = self.disk.as_mut();
                install_first_keys(&**host, (&self.config, &first), disk, max, &status.loading)
                    .map_err(NodeError::system("cannot start"))?
            }
            None => None,
        };
        // The recovery reports a directory that cannot be listed.
        let files = self.disk.list().unwrap_or_default();
        runtime_settings.capacities.note_files(id, files.iter().map(|(_, bytes)| bytes).sum());
        self.config.budget = runtime_settings.capacities.budget().of_engine(inboxes.len());
        let mut loss = AcceptedLoss::read(&settings.own.data_dir, id);
        self.config.salvages = loss.is_pending();
        let mut clock = Clock::new();
        let plan = RecoveryPlan {
            config: self.config,
            me: config::member(&settings),
            first,
            seed: self.seed,
            all_keys: &self.all_keys,
            loading: &status.loading,
            installed,
        };
        let disk = self.disk.as_mut();
        let recorder = &mut self.recorder;
        let refusal =
            |problem| NodeError::Log { path: settings.own.data_dir.clone(), engine: id.0, problem };
        let (engine, outputs) = recover(plan, disk, &mut clock, recorder).map_err(refusal)?;
        let found: Vec<_> = outputs.events.iter().cloned().chain(engine.waiting_losses()).collect();
        if settings.accept_loss {
            loss.accept(&found);
        } else {
            loss.check(&found).map_err(refusal)?;
            self.repair
                .wait(id, engine.ring(), disk, &outputs.events, &status)
                .await
                .map_err(refusal)?;
        }
        status.update_ring(engine.ring());
        links.check_alone(engine.ring())?;
        links.check_member(id, engine.ring())?;
        let log_end = status.log_ends[usize::from(id.0)].clone();
        log_end.begin(engine.padding());
        let budget = engine.accounts().budget();
        let disk = DiskQueue::overlapping(self.disk, settings.own.fsync, log_end, budget);
        start_disk(id, &disk, &inbox).map_err(NodeError::system("starting a thread"))?;
        // The lobby has the clients until all engines have recovered.
        let listener = self.port.map(|port| port.listen_after(status.loading.ended())).transpose();
        let listener = listener.map_err(NodeError::system("listening to clients"))?;
        let _ = recovered.send((engine.keys(), engine.unapplied()));
        let parts = EngineParts {
            id,
            engine,
            outputs,
            clock,
            listener,
            inbox,
            engines: inboxes,
            disk,
            blocking_calls,
            runtime_settings,
            passwords: self.passwords,
            long_commands: self.long_commands,
            status,
            shutdown: self.shutdown,
            links,
            peer_silence: Span(2 * settings.timing.election_timeout.0),
        };
        Box::pin(drive(parts, self.recorder, loss, self.io_threads)).await
    }
}

/// Writes the keys with which the host lets a new node begin. They may take `max` bytes.
fn install_first_keys(
    host: &dyn Host,
    (config, ring): (&EngineConfig, &Ring),
    disk: &mut dyn Disk,
    max: u64,
    loading: &Loading,
) -> io::Result<Option<(PartitionId, Store)>> {
    let progress = |read_bytes, all_bytes| loading.note(config.engine, read_bytes, all_bytes);
    let keys = host.first_keys(config, max, &progress)?;
    keys.map(|keys| keys.install(config, ring, &mut |batch| disk.perform(batch))).transpose()
}

/// Starts the disk workers of an engine. The engine learns of their first error, or of their end.
fn start_disk(id: EngineId, log: &Arc<DiskQueue>, inbox: &Arc<Inbox>) -> io::Result<()> {
    let panicked = |_| Err(io::Error::other("its thread broke an invariant and stopped"));
    let mut workers = Vec::new();
    for (queue, name) in [log].into_iter().chain(log.snapshots()).zip(["disk", "snapshots"]) {
        let queue = queue.clone();
        let inbox = inbox.clone();
        let work = async move { queue.run(|token| inbox.push(Note::Synced(token))).await };
        let running = net::run_on_small_thread(format!("{name}-{}", id.0), work)?;
        workers.push(async move { running.await.unwrap_or_else(panicked) });
    }
    let inbox = inbox.clone();
    net::spawn(async move {
        inbox
            .push(try_join_all(workers).await.map_or_else(Note::DiskFailed, |_| Note::DiskStopped));
    });
    Ok(())
}
