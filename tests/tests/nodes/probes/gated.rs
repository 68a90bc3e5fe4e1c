//! A node inside the test, on the directory and the ports of a stopped one. The test can hold up
//! its disk for as long as it likes.

use std::io;
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;

use driftless::NodeError;
use driftless::disk::{Claim, Disk, Disks, Found, recall};
use driftless::node::run_with;
use driftless::settings::{ExtraFlags, Extras, Flags, Settings};
use driftless_core::{EngineId, FileContent, FileId};
use driftless_tests::cluster::{Cluster, until};
use tokio::sync::oneshot;

/// The node. Dropping it stops it.
pub(crate) struct Gated {
    /// Holds up the last engine when it reads its files. It is shut at first.
    pub(crate) reads: Arc<Gate>,
    pub(crate) syncs: Arc<Gate>,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

#[derive(Default)]
pub(crate) struct Gate {
    /// Whether it is shut, and whether it has held anything up.
    state: Mutex<(bool, bool)>,
    opened: Condvar,
}

impl Gated {
    /// Stops a node of a cluster, and returns once it loads again. With a mixed port, its port for
    /// nodes serves HTTP too.
    pub(crate) fn replace(cluster: &mut Cluster, at: usize, flags: Flags, io_threads: u8) -> Self {
        assert_eq!(cluster.stop(at), Some(0));
        let flags = Flags {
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
        let mut more = ExtraFlags::default();
        more.io_threads = Some(io_threads);
        let extras = Extras::check(&more).unwrap();
        let (reads, syncs) = (Arc::<Gate>::default(), Arc::<Gate>::default());
        reads.shut();
        let disks = GatedDisks {
            claim: Claim::new(&settings),
            last: EngineId(settings.shared.engines - 1),
            reads: reads.clone(),
            syncs: syncs.clone(),
        };
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let stopped = async { stopped.await.map_err(io::Error::other) };
            runtime
                .unwrap()
                .block_on(run_with(settings, extras, disks, stopped, |_, _, _| ()))
                .unwrap();
        });
        reads.await_caller();
        Self { reads, syncs, running: Some((stop, thread)) }
    }
}

impl Drop for Gated {
    fn drop(&mut self) {
        self.reads.open();
        self.syncs.open();
        let (stop, thread) = self.running.take().expect("it is dropped once");
        let _ = stop.send(());
        assert!(
            thread.join().is_ok() || std::thread::panicking(),
            "the node ends without an error"
        );
    }
}

impl Gate {
    pub(crate) fn shut(&self) {
        *self.state.lock().unwrap() = (true, false);
    }

    pub(crate) fn open(&self) {
        self.state.lock().unwrap().0 = false;
        self.opened.notify_all();
    }

    pub(crate) fn await_caller(&self) {
        until("the disk is held up", || self.state.lock().unwrap().1.then_some(()));
    }

    fn pass(&self) {
        let mut state = self.state.lock().unwrap();
        state.1 = true;
        drop(self.opened.wait_while(state, |(is_shut, _)| *is_shut));
    }
}

struct GatedDisks {
    claim: Claim,
    last: EngineId,
    reads: Arc<Gate>,
    syncs: Arc<Gate>,
}

impl Disks for GatedDisks {
    fn peek(&mut self) -> Result<Found, NodeError> {
        self.claim.peek()
    }

    fn claim(&mut self) -> Result<(), NodeError> {
        self.claim.claim()
    }

    fn open(&mut self, engine: EngineId) -> Result<Box<dyn Disk>, NodeError> {
        let reads = if engine == self.last { self.reads.clone() } else { Arc::default() };
        Ok(Box::new(GatedDisk { disk: self.claim.open(engine)?, reads, syncs: self.syncs.clone() }))
    }
}

struct GatedDisk {
    disk: Box<dyn Disk>,
    reads: Arc<Gate>,
    syncs: Arc<Gate>,
}

impl Disk for GatedDisk {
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
        let (sync, gate) = (self.disk.begin_sync(file)?, self.syncs.clone());
        Ok(Box::new(move || {
            gate.pass();
            sync()
        }))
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
