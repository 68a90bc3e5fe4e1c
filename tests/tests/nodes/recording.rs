//! Real nodes record their inputs, and the simulator replays them.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use driftless_recording::{Blocks, Entry, Input, first_line, frame};
use driftless_tests::cargo::build;
use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::load::Load;
use redis::{Commands as _, Connection, Value, cmd};

/// Each is sent to each node. One fails, on purpose.
const COMMANDS: &[&str] = &[
    "SET {k}text value PX 50",
    "INCR {k}number",
    "LPUSH {k}number wrong",
    "HSET {k}hash field value",
    "ZADD {k}zset 1 one 2 two",
    "XADD {k}stream * field value",
    "MSET a 1 b 2 c 3 d 4",
    "MULTI",
    "RPUSH {k}list element",
    "SPOP {k}big",
    "EXEC",
    "BLPOP {k}nothing 0.01",
    "EVAL return(redis.call('incrby',KEYS[1],math.random(9))) 1 {k}number",
    "SMEMBERS {k}big",
    "SUNIONSTORE {k}copy {k}big {k}big",
    "FT.CREATE hashes SCHEMA field TAG",
    "FT.SEARCH hashes @field:{value}",
    "FT.DROPINDEX hashes",
    "KEYRANGE - +",
    "SCAN 0",
    "RANDOMKEY",
    "PUBLISH news hello",
    "CONFIG SET slowlog-log-slower-than 0",
    "CONFIG SET maxmemory 900mb",
    "SLOWLOG GET",
    "CLIENT LIST",
    "INFO",
    "SELECT 1",
    "SADD eventual member",
    "INCR counter",
    "SELECT 0",
];

/// A new folder for recordings.
pub(crate) fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("recordings").join(name);
    let _ = fs::remove_dir_all(&folder);
    folder
}

fn send(connection: &mut Connection, line: &str) -> redis::RedisResult<Value> {
    let words: Vec<_> = line.split(' ').collect();
    cmd(words[0]).arg(&words[1..]).query(connection)
}

fn open(cluster: &Cluster, at: usize) -> Connection {
    let connection = until("the node takes a connection", || connect(&cluster.url(at)).ok());
    connection.set_read_timeout(Some(TIMEOUT)).unwrap();
    connection
}

fn many_commands(cluster: &Cluster, at: usize) {
    until("a sample is taken", || {
        (get(cluster.http_address(at), "/keys/largest").status == 200).then_some(())
    });
    let mut connection = open(cluster, at);
    for line in COMMANDS {
        // Leaders may change under the load.
        let reply = send(&mut connection, line).map(drop);
        let code = reply.as_ref().map_or_else(|error| error.code(), |()| Some("OK"));
        assert!(code.is_some_and(|code| code != "ERR"), "{line}: {reply:?}");
    }
    get(cluster.http_address(at), "/get/a");
}

/// The exit code of `driftless-sim replay`, and all that it prints.
pub(crate) fn replay(path: &Path, flags: &[&str]) -> (i32, String) {
    static SIMULATOR: OnceLock<PathBuf> = OnceLock::new();
    let mut command = Command::new(SIMULATOR.get_or_init(|| build("driftless-sim")));
    let output = command.arg("replay").arg(path).args(flags).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), said)
}

fn blocks_of(file: &Path) -> Vec<Vec<u8>> {
    let bytes = fs::read(file).unwrap();
    let mut blocks = Blocks::open(bytes.as_slice()).unwrap();
    let mut block = Vec::new();
    std::iter::from_fn(|| blocks.read(&mut block).unwrap().then(|| block.clone())).collect()
}

/// Whether any engine of these runs has an entry of some kind.
fn has_entry(runs: &[PathBuf], is_wanted: impl Fn(&Entry<'_>) -> bool) -> bool {
    let files = runs.iter().flat_map(|run| run.read_dir().unwrap());
    files.flat_map(|file| blocks_of(&file.unwrap().path())).any(|block| {
        let mut rest = block.as_slice();
        std::iter::from_fn(|| Entry::take(&mut rest).ok()).any(|entry| is_wanted(&entry))
    })
}

#[test]
fn three_nodes_replay_to_the_same_hash_across_a_kill_and_a_restart() {
    let folder = folder("three");
    let shape = "--partitions 4 --engines 2 --eventual 1 --ordered-keyspaces 0 --max-disk 24mb";
    let shape = shape.split(' ').chain(["--record"]);
    let mut cluster = Cluster::start(3, &shape.chain(folder.to_str()).collect::<Vec<_>>());
    let load = Load::start(&[0, 1, 2].map(|at| cluster.url(at)), 3, "load");
    load.progress(20);
    let mut first = open(&cluster, 0);
    let members: Vec<_> = (0..21_000).collect();
    until("a large set is stored", || first.sadd::<_, _, ()>("{k}big", &members).ok());
    until("a user is made", || send(&mut first, "ACL SETUSER alice on >swordfish ~* +@all").ok());
    until("alice logs in", || {
        send(&mut connect(&cluster.url(1)).ok()?, "AUTH alice swordfish").ok()
    });
    (0..3).for_each(|at| many_commands(&cluster, at));
    // Connections go to the engines in turn, so one of these gets a long reply from the other one.
    for mut connection in [0, 0, 1, 1, 2, 2].map(|at| open(&cluster, at)) {
        until("a large set is read", || send(&mut connection, "SMEMBERS {k}big").ok());
    }
    let mut broken = TcpStream::connect(cluster.address(1)).unwrap();
    broken.write_all(b"PING\r\n*1\r\nno bulk\r\n").unwrap();
    broken.read_to_end(&mut Vec::new()).unwrap();
    // Large values fill the log, so that the nodes make snapshots.
    until("node 3 has a snapshot", || {
        (0..4).try_for_each(|key| first.set::<_, _, ()>(key, vec![7u8; 300_000])).ok()?;
        let engines = cluster.data_dir(2).read_dir().ok()?.flatten();
        let mut files = engines.filter_map(|it| it.path().read_dir().ok()).flatten().flatten();
        let is_snapshot = |it: &fs::DirEntry| it.file_name().to_string_lossy().ends_with(".snap");
        files.find(|it| is_snapshot(it) && it.metadata().is_ok_and(|it| it.len() > 300_000))
    });
    cluster.kill(2);
    load.progress(20);
    cluster.restart(2);
    many_commands(&cluster, 2);
    load.progress(20);
    drop(load.stop());
    (0..3).for_each(|at| assert_eq!(cluster.stop(at), Some(0)));

    let runs = ["node1-run1", "node2-run1", "node3-run1", "node3-run2"].map(|it| folder.join(it));
    let is_large =
        |it: &Entry<'_>| matches!(it, Entry::Chunk { bytes, .. } if bytes.len() > 300_000);
    assert!(has_entry(&runs[3..], is_large), "the restart reads the disk");
    assert!(has_entry(&runs, |it| matches!(it, Entry::WorkDone(_))), "long commands");
    assert!(has_entry(&runs, |it| matches!(it, Entry::Passed(_))), "for other engines");
    assert!(has_entry(&runs, |it| matches!(it, Entry::Input(Input::SecretsDone(..)))));
    let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!([&folder, &runs[0]].map(|it| mode(it)), [0o700; 2]);
    assert_eq!(mode(&runs[0].join("engine1.recording")), 0o600);
    assert!(cluster.log(0).contains("the files hold values and passwords"));

    let (code, said) = replay(&folder, &[]);
    assert_eq!(code, 0, "{said}");
    assert_eq!(said.matches("turns replay to the same hash").count(), 4 * 3, "{said}");
    assert_eq!((said.matches("n3 starts").count(), said.matches("n1 starts").count()), (2, 1));
    assert!(said.contains("leads term"), "{said}");
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn a_replay_shows_the_commands_and_names_what_is_wrong_with_a_file() {
    let folder = folder("one");
    let mut cluster = Cluster::start(1, &["--engines", "1", "--record", folder.to_str().unwrap()]);
    let mut connection = open(&cluster, 0);
    until("the node serves", || send(&mut connection, "SET other value").ok());
    send(&mut connection, "SET key first").unwrap();
    send(&mut connection, "AUTH nobody swordfish").unwrap_err();
    assert_eq!(cluster.stop(0), Some(0));
    let page = folder.join("page.html");
    let (code, said) =
        replay(&folder, &["--all", "--state-at", "end", "--html", page.to_str().unwrap()]);
    assert!(fs::read_to_string(&page).unwrap().contains("SET key first"));
    assert_eq!(page.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(code == 0 && said.contains("-> n1 SET key first"), "{said}");
    assert!(said.contains("AUTH (hidden)") && !said.contains("swordfish"), "{said}");
    assert!(said.contains("state of n1: p1 "), "{said}");

    let file = folder.join("node1-run1/engine0.recording");
    let whole = fs::read(&file).unwrap();
    let mut blocks = blocks_of(&file);
    let check = |bytes: &[u8], wanted_code: i32, wanted: &[&str]| {
        fs::write(&file, bytes).unwrap();
        let (code, said) = replay(&folder, &[]);
        assert!(code == wanted_code && wanted.iter().all(|it| said.contains(it)), "{code}: {said}");
    };
    check(&whole[..whole.len() - 1], 0, &["a torn tail of"]);
    let mut damaged = whole.clone();
    damaged[whole.len() - 1] ^= 1;
    check(&damaged, 2, &["engine0.recording: it is damaged: the block at byte"]);
    let older = [b"driftless recording 1 0.1.9\n", &whole[first_line().len()..]].concat();
    check(&older, 2, &["release 0.1.9 has recorded it", "the simulator of that release"]);
    check(b"cluster nodes=3\n", 2, &["engine0.recording: it is no recording"]);
    let mut changed = first_line().into_bytes();
    for (number, block) in (0..).zip(&mut blocks) {
        if let Some(at) = block.windows(5).position(|it| it == b"first") {
            block[at] = b'F';
        }
        changed.extend(frame(number, block).iter().chain(&*block));
    }
    let named = ["FIRST DIFFERENCE", "n1 engine 0, turn ", "disk operations", "SET key First"];
    check(&changed, 1, &named);
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn a_node_refuses_a_directory_that_cannot_hold_recordings() {
    let mut cluster = Cluster::start(1, &[]);
    cluster.kill(0);
    let file = cluster.log_path(0);
    cluster.set_arguments(0, &["--record", file.to_str().unwrap()]);
    let refusal = cluster.refusal(0);
    assert!(refusal.contains("setting record: cannot create a folder in"), "{refusal}");
}

#[test]
fn at_its_limit_a_recording_ends_and_the_node_goes_on() {
    let folder = folder("limit");
    let cluster =
        Cluster::start(1, &["--record", folder.to_str().unwrap(), "--record-bytes", "1mb"]);
    let mut connection = open(&cluster, 0);
    for _ in 0..30 {
        until("a value is set", || connection.set::<_, _, ()>("key", vec![7u8; 100_000]).ok());
    }
    let count = || cluster.log(0).matches("the recording has reached record-bytes").count();
    assert_eq!(until("the node says so", || Some(count()).filter(|it| *it > 0)), 1);
    let files = folder.join("node1-run1").read_dir().unwrap();
    let bytes: u64 = files.map(|file| file.unwrap().metadata().unwrap().len()).sum();
    assert!(bytes <= 1 << 20, "{bytes} bytes");
    let (code, said) = replay(&folder, &[]);
    assert!(code == 0 && said.contains("leads term"), "{said}");
    fs::remove_dir_all(folder).unwrap();
}
