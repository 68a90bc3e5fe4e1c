//! Disks that fail, are damaged, or are small.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fs, io, thread};

use driftless::disk::{Disk, Disks, Found};
use driftless::settings::{Flags, Settings};
use driftless::{NodeError, node};
use driftless_core::{EngineId, FileContent, FileId};
use driftless_tests::cluster::{Cluster, TIMEOUT, binary, free_port, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use redis::Commands as _;

/// A disk in memory that has room for `HEADROOM` bytes.
#[derive(Clone, Default)]
struct Memory {
    files: Arc<Mutex<BTreeMap<FileId, Vec<u8>>>>,
    /// Whether the first sync panics.
    breaks: bool,
}

/// The log may take a third of it: a segment of 16 MB.
const HEADROOM: u64 = 48 << 20;

impl Memory {
    fn files(&self) -> MutexGuard<'_, BTreeMap<FileId, Vec<u8>>> {
        self.files.lock().expect("no thread panics while it holds the files")
    }
}

impl Disk for Memory {
    fn list(&mut self) -> io::Result<Vec<(FileId, u64)>> {
        Ok(self.files().iter().map(|(file, bytes)| (*file, bytes.len() as u64)).collect())
    }
    fn read(&mut self, file: FileId) -> io::Result<FileContent<'static>> {
        let bytes = self.files().get(&file).cloned();
        Ok(bytes.ok_or(io::ErrorKind::NotFound)?.into())
    }
    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut files = self.files();
        let content = files.entry(file).or_default();
        let from = offset as usize;
        content.resize(content.len().max(from + bytes.len()), 0);
        content[from..from + bytes.len()].copy_from_slice(bytes);
        let used: usize = files.values().map(Vec::len).sum();
        if used as u64 > HEADROOM { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
    fn sync(&mut self, _file: FileId) -> io::Result<()> {
        assert!(!self.breaks, "as planned");
        Ok(())
    }
    fn sync_all(&mut self) -> io::Result<()> {
        Ok(())
    }
    fn cut_unsynced(&mut self) {}
    fn remove(&mut self, file: FileId) -> io::Result<()> {
        self.files().remove(&file);
        Ok(())
    }
    fn headroom(&mut self) -> io::Result<u64> {
        Ok(HEADROOM)
    }
}

impl Disks for Memory {
    fn peek(&mut self) -> Result<Found, NodeError> {
        Ok(Found { instance: 1, used: false, has_risen: false })
    }
    fn claim(&mut self) -> Result<(), NodeError> {
        Ok(())
    }
    fn open(&mut self, _engine: EngineId) -> Result<Box<dyn Disk>, NodeError> {
        Ok(Box::new(self.clone()))
    }
}

/// Settings of a single node with one engine, and its port for Redis clients.
fn alone() -> (Settings, u16) {
    let clients = free_port();
    let flags = Flags {
        node_num: Some(1),
        total_nodes: Some(1),
        engines: Some(1),
        port: Some(clients),
        gossip_port: Some(free_port()),
        cluster_port: Some(0),
        lines_port: Some(0),
        http_port: Some(0),
        grpc_port: Some(0),
        ..Flags::default()
    };
    (Settings::check(&flags).expect("the settings are right"), clients)
}

/// Runs a node with these settings and disks until `stop` is ready.
fn run(
    settings: Settings,
    disks: impl Disks,
    stop: impl Future<Output = io::Result<()>>,
) -> Result<(), NodeError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be built").block_on(async {
        let running = node::run(None, settings, disks, stop, |_, _, _| ());
        tokio::time::timeout(TIMEOUT, running).await.expect("the node does not hang")
    })
}

#[test]
fn a_panic_of_a_disk_thread_ends_the_node() {
    let ended =
        run(alone().0, Memory { breaks: true, ..Memory::default() }, std::future::pending());
    assert!(matches!(ended, Err(NodeError::Disk { engine: 0, .. })), "{ended:?}");
}

#[test]
fn the_log_of_a_node_fits_on_a_small_disk() {
    let (settings, port) = alone();
    let (done, written) = tokio::sync::oneshot::channel();
    let writer = thread::spawn(move || {
        let client = redis::Client::open(format!("redis://127.0.0.1:{port}/"));
        let client = client.expect("that is an address");
        let mut connection = until("the node serves", || client.get_connection().ok());
        for number in 0..100_u8 {
            let value = vec![number; 1 << 20];
            connection.set::<_, _, ()>("key", value).expect("the disk has room");
        }
        done.send(()).expect("the node runs");
    });
    let stop = async { written.await.map_err(io::Error::other) };
    let ended = run(settings, Memory::default(), stop);
    assert!(ended.is_ok(), "{ended:?}");
    writer.join().expect("every write succeeds");
}

#[test]
fn small_writes_replace_zeros_that_readers_and_restarts_leave_out() {
    let mut cluster = Cluster::start(1, &["--engines=1"]);
    let segment = cluster.data_dir(0).join("engine-0/segment-1.log");
    let size = || fs::metadata(&segment).expect("the log is there").len();
    let mut connection = connect(&cluster.url(0)).expect("the node serves");
    // A value that ends with zeros is no padding.
    let value = [0_u8; 1_000];
    let mut sizes = BTreeSet::new();
    for key in 0..300 {
        connection.set::<_, _, ()>(key, &value[..]).expect("the node serves");
        sizes.insert(size());
    }
    assert!(sizes.len() < 30, "the file has grown {} times", sizes.len());

    let listing = get(cluster.http_address(0), "/files").json();
    let mut files = listing["files"].as_array().expect("it lists files").iter();
    let listed = files.find(|file| file["name"] == "segment-1.log").expect("it lists the log");
    let listed = listed["bytes"].as_u64().expect("it has a size") as usize;
    let bytes = fs::read(&segment).expect("the log is there");
    let end = bytes[..listed].iter().rposition(|byte| *byte != 0).expect("it has records");
    assert!(listed > 300 * value.len() && listed - end <= value.len() + 8, "{listed} bytes");

    cluster.kill(0);
    cluster.restart(0);
    let mut connection = connect(&cluster.url(0)).expect("the node serves");
    assert_eq!(connection.get::<_, Vec<u8>>(299).expect("the node serves"), value);
    assert!(!cluster.log(0).contains("incomplete write"), "{}", cluster.log(0));
}

#[test]
fn accept_loss_starts_a_single_node_with_a_damaged_log() {
    let data = std::env::temp_dir().join(format!("driftless-damaged-{}", std::process::id()));
    fs::create_dir_all(&data).expect("there is room");
    let mut cluster = Cluster::start_on(Some(&data), 1, &[]);
    let client = redis::Client::open(cluster.url(0)).expect("that is an address");
    let mut connection = client.get_connection().expect("the node serves");
    for key in 0..200 {
        connection.set::<_, _, ()>(key, "x".repeat(1_000)).expect("the node serves");
    }
    assert_eq!(cluster.stop(0), Some(0));
    let directory = data.join("node1");
    let segment = directory.join("engine-0/segment-1.log");
    rewrite(&segment, |bytes| bytes[100_000] ^= 1);
    assert_needs_accept_loss(&directory);

    let mut cluster = Cluster::start_on(Some(&data), 1, &["--accept-loss"]);
    let client = redis::Client::open(cluster.url(0)).expect("that is an address");
    let mut connection = client.get_connection().expect("the node serves");
    let left: usize = redis::cmd("DBSIZE").query(&mut connection).expect("the node serves");
    assert!((50..200).contains(&left), "{left} keys");
    connection.set::<_, _, ()>("new", 1).expect("the node serves");
    assert_eq!(cluster.stop(0), Some(0));

    let cluster = Cluster::start_on(Some(&data), 1, &[]);
    let mut connection = connect(&cluster.url(0)).expect("the node needs the flag only once");
    assert_eq!(redis::cmd("DBSIZE").query(&mut connection), Ok(left + 1));
    drop(cluster);
    fs::remove_dir_all(&data).expect("the directory is there");
}

/// Ways in which a disk loses the end of a segment, whose records end at the given offset.
const LOST_ENDS: [fn(&Path, usize); 3] = [
    |segment, end| rewrite(segment, |bytes| bytes.truncate(end - 3_000)),
    |segment, end| rewrite(segment, |bytes| bytes[end - 3_000..].fill(0)),
    |segment, _| fs::remove_file(segment).expect("the log is there"),
];

fn rewrite(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).expect("the log is there");
    change(&mut bytes);
    fs::write(file, bytes).expect("a file can be written");
}

fn write_and_stop(cluster: &mut Cluster) {
    let mut connection = connect(&cluster.url(0)).expect("the node serves");
    for key in 0..20 {
        connection.set::<_, _, ()>(key, "x".repeat(1_000)).expect("the node serves");
    }
    assert_eq!(cluster.stop(0), Some(0));
}

#[test]
fn a_log_that_has_lost_its_end_is_damaged() {
    for (lose, fsync) in LOST_ENDS.into_iter().zip(["never", "always", "interval"]) {
        let mut cluster = Cluster::start(1, &["--fsync", fsync]);
        write_and_stop(&mut cluster);
        cluster.restart(0);
        write_and_stop(&mut cluster);
        let directory = cluster.data_dir(0);
        let segment = directory.join("engine-0/segment-2.log");
        let bytes = fs::read(&segment).expect("each start begins a segment");
        lose(&segment, bytes.iter().rposition(|byte| *byte != 0).expect("it has records"));

        let mut export = Command::new(binary());
        export.arg("export").arg(&directory).arg("--output").arg(directory.join("rescued"));
        let export = export.output().expect("the program starts");
        let said = String::from_utf8_lossy(&export.stderr);
        assert!(said.contains("segment-2.log is damaged or missing"), "{said}");
        assert!(said.contains("may lack writes, without an intact copy of node 1"), "{said}");
        assert_needs_accept_loss(&directory);
    }
}

#[test]
fn an_engine_that_has_lost_its_folder_is_damaged() {
    for (engines, lost, has_remains) in
        [("2", "engine-1", false), ("1", "engine-0", false), ("1", "engine-0", true)]
    {
        let mut cluster = Cluster::start(1, &["--engines", engines, "--partitions", "2"]);
        write_and_stop(&mut cluster);
        let directory = cluster.data_dir(0);
        fs::remove_dir_all(directory.join(lost)).expect("it exists");
        if has_remains {
            fs::create_dir_all(directory.join(lost).join("retained")).expect("it is gone");
            fs::write(directory.join(lost).join("synced"), "").expect("its folder is there");
        }
        // The first refusal has filled the folder.
        for _ in 0..2 {
            assert_needs_accept_loss(&directory);
        }
    }
}

fn assert_needs_accept_loss(directory: &Path) {
    let mut refused = Command::new(binary());
    refused.args(["serve", "--data-dir"]).arg(directory);
    for port in
        ["--port", "--gossip-port", "--cluster-port", "--lines-port", "--http-port", "--grpc-port"]
    {
        refused.args([port, &free_port().to_string()]);
    }
    let refused = refused.output().expect("the program starts");
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && said.contains("--accept-loss"), "{said}");
    assert!(said.contains(".log is damaged or missing from byte"), "{said}");
}
