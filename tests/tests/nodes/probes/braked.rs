//! A node inside the test, on the directory and the ports of a stopped one. The test can hold up
//! its disk for as long as it likes.

use std::io;
use std::sync::{Arc, Condvar, Mutex};
use std::thread::{self, JoinHandle};

use driftless::NodeError;
use driftless::disk::{Claim, Disk, Disks, Found, recall};
use driftless::node;
use driftless::settings::{Flags, Settings};
use driftless_core::{EngineId, FileContent, FileId};
use driftless_tests::cluster::{Cluster, until};
use tokio::sync::oneshot;

/// The node. Dropping it stops it.
pub(crate) struct Braked {
    /// Holds up the last engine when it reads its files. It is on at first.
    pub(crate) reads: Arc<Brake>,
    pub(crate) syncs: Arc<Brake>,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

#[derive(Default)]
pub(crate) struct Brake {
    state: Mutex<BrakeState>,
    released: Condvar,
}

#[derive(Default)]
struct BrakeState {
    mode: Mode,
    /// Whether it has held anything up.
    has_held: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Mode {
    #[default]
    Off,
    /// It turns on at the first call from the thread of an engine.
    AwaitsEngine,
    On,
}

impl Braked {
    /// Stops a node of a cluster, and returns once it loads again. With a mixed port, its port for
    /// nodes serves HTTP too.
    pub(crate) fn replace(cluster: &mut Cluster, at: usize, flags: Flags, io_threads: u8) -> Self {
        assert_eq!(cluster.stop(at), Some(0));
        let flags = Flags {
            io_threads: Some(io_threads),
            data_dir: Some(cluster.data_dir(at)),
            port: Some(cluster.address(at).port()),
            gossip_port: Some(cluster.nodes_address(at).port()),
            cluster_port: Some(cluster.cluster_address(at).port()),
            lines_port: Some(cluster.lines_address(at).port()),
            http_port: Some(cluster.http_address(at).port()),
            grpc_port: Some(cluster.grpc_address(at).port()),
            peers: Some(
                (0..cluster.len()).map(|it| cluster.nodes_address(it).to_string()).collect(),
            ),
            ..flags
        };
        let (flags, membership) = recall(&flags).unwrap().expect("the node has run");
        let mut settings = Settings { membership, ..Settings::check_founded(&flags).unwrap() };
        // No flag can ask for this at a free port.
        settings.http_with_nodes = settings.own.mixed_port;
        let reads = Arc::<Brake>::default();
        let syncs = Arc::<Brake>::default();
        reads.apply();
        let disks = BrakedDisks {
            claim: Claim::new(&settings),
            last: EngineId(settings.shared.engines - 1),
            reads: reads.clone(),
            syncs: syncs.clone(),
        };
        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let stopped = async { stopped.await.map_err(io::Error::other) };
            runtime
                .unwrap()
                .block_on(node::run(None, settings, disks, stopped, |_, _, _| ()))
                .unwrap();
        });
        reads.await_caller();
        Self { reads, syncs, running: Some((stop, thread)) }
    }
}

/// Nodes that are caught up, whose disks the test can hold up.
pub(crate) fn braked_cluster(size: usize) -> (Vec<Braked>, Cluster) {
    let mut cluster = Cluster::start(size, &[]);
    let mut nodes = Vec::new();
    for at in 0..size {
        (0..size).for_each(|at| cluster.await_caught_up(at));
        nodes.push(Braked::replace(&mut cluster, at, Flags::default(), 0));
        nodes[at].reads.release();
    }
    (0..size).for_each(|at| cluster.await_caught_up(at));
    (nodes, cluster)
}

impl Drop for Braked {
    fn drop(&mut self) {
        self.reads.release();
        self.syncs.release();
        let (stop, thread) = self.running.take().expect("it is dropped once");
        let _ = stop.send(());
        assert!(thread.join().is_ok() || thread::panicking(), "the node ends without an error");
    }
}

impl Brake {
    pub(crate) fn apply(&self) {
        *self.state.lock().unwrap() = BrakeState { mode: Mode::On, has_held: false };
    }

    /// Applies it once an engine syncs on its own thread. Only a fast disk leads to that, so syncs
    /// are skipped until then.
    pub(crate) fn apply_at_engine(&self) {
        *self.state.lock().unwrap() = BrakeState { mode: Mode::AwaitsEngine, has_held: false };
    }

    pub(crate) fn release(&self) {
        self.state.lock().unwrap().mode = Mode::Off;
        self.released.notify_all();
    }

    pub(crate) fn has_held(&self) -> bool {
        self.state.lock().unwrap().has_held
    }

    pub(crate) fn await_caller(&self) {
        until("the disk is held up", || self.has_held().then_some(()));
    }

    /// Waits while it is on. Returns whether the call is to be made.
    fn pass(&self) -> bool {
        let mut state = self.state.lock().unwrap();
        if state.mode == Mode::AwaitsEngine {
            if !thread::current().name().is_some_and(|name| name.starts_with("engine-")) {
                return false;
            }
            state.mode = Mode::On;
        }
        state.has_held = true;
        drop(self.released.wait_while(state, |state| state.mode == Mode::On));
        true
    }
}

struct BrakedDisks {
    claim: Claim,
    last: EngineId,
    reads: Arc<Brake>,
    syncs: Arc<Brake>,
}

impl Disks for BrakedDisks {
    fn peek(&mut self) -> Result<Found, NodeError> {
        self.claim.peek()
    }

    fn claim(&mut self) -> Result<(), NodeError> {
        self.claim.claim()
    }

    fn open(&mut self, engine: EngineId) -> Result<Box<dyn Disk>, NodeError> {
        let reads = if engine == self.last { self.reads.clone() } else { Arc::default() };
        Ok(Box::new(BrakedDisk {
            disk: self.claim.open(engine)?,
            reads,
            syncs: self.syncs.clone(),
        }))
    }
}

struct BrakedDisk {
    disk: Box<dyn Disk>,
    reads: Arc<Brake>,
    syncs: Arc<Brake>,
}

impl Disk for BrakedDisk {
    fn list(&mut self) -> io::Result<Vec<(FileId, u64)>> {
        self.disk.list()
    }

    fn read(&mut self, file: FileId) -> io::Result<FileContent<'static>> {
        self.reads.pass();
        self.disk.read(file)
    }

    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.write(file, offset, bytes)
    }

    fn sync(&mut self, file: FileId) -> io::Result<()> {
        self.begin_sync(file)?()
    }

    fn begin_sync(&mut self, file: FileId) -> io::Result<Box<dyn FnOnce() -> io::Result<()>>> {
        let sync = self.disk.begin_sync(file)?;
        let brake = self.syncs.clone();
        Ok(Box::new(move || if brake.pass() { sync() } else { Ok(()) }))
    }

    fn second_handle(&self) -> Option<Box<dyn Disk>> {
        let disk = self.disk.second_handle()?;
        Some(Box::new(Self { disk, reads: self.reads.clone(), syncs: self.syncs.clone() }))
    }

    fn sync_all(&mut self) -> io::Result<()> {
        self.disk.sync_all()
    }

    fn cut_unsynced(&mut self) {
        self.disk.cut_unsynced();
    }

    fn remove(&mut self, file: FileId) -> io::Result<()> {
        self.disk.remove(file)
    }
}
