//! A node inside the test, on the directory and the ports of a stopped one. The test can hold up
//! its disk for as long as it likes.

use std::io;
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;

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
    /// Whether it is on, and whether it has held anything up.
    state: Mutex<(bool, bool)>,
    released: Condvar,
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
        let thread = std::thread::spawn(move || {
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

impl Drop for Braked {
    fn drop(&mut self) {
        self.reads.release();
        self.syncs.release();
        let (stop, thread) = self.running.take().expect("it is dropped once");
        let _ = stop.send(());
        assert!(
            thread.join().is_ok() || std::thread::panicking(),
            "the node ends without an error"
        );
    }
}

impl Brake {
    pub(crate) fn apply(&self) {
        *self.state.lock().unwrap() = (true, false);
    }

    pub(crate) fn release(&self) {
        self.state.lock().unwrap().0 = false;
        self.released.notify_all();
    }

    pub(crate) fn await_caller(&self) {
        until("the disk is held up", || self.state.lock().unwrap().1.then_some(()));
    }

    fn pass(&self) {
        let mut state = self.state.lock().unwrap();
        state.1 = true;
        drop(self.released.wait_while(state, |(is_on, _)| *is_on));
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
        Ok(Box::new(move || {
            brake.pass();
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
