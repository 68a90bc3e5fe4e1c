//! Data that a release has stored opens whole: every key, deadline and user. The samples are in
//! `tests/releases/`.

mod client;
mod contents;
mod fifth;
mod fourth;
mod interfaces;
mod second;
mod seventh;
mod sixth;
mod third;
mod too_old;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use driftless_tests::cargo::root;
use driftless_tests::cluster::{Cluster, SEVERAL, binary, until};
use driftless_tests::info::connect;
use driftless_tests::launched::ports_in_a_row;
use redis::{Commands as _, Connection, RedisResult, cmd};

use crate::catalog::play;

const KEYS: &str = include_str!("../../../releases/0.1.0/keys.txt");
const FIRST_KEYS: &str = include_str!("../../../releases/0c079ce/keys.txt");
/// The reply of `ACL LIST`, without the hashes of passwords.
const USERS: [&str; 2] = [
    "user alice on # ~app:* resetchannels -@all +@read +set",
    "user default on settingspass ~* &* +@all",
];
const KEYSPACES: u8 = 16;
/// The level and the format of a sample that has risen by itself.
const RISEN: (u64, u32) = (16, 20);
/// The same after `ring upgrade`.
const NEWEST: (u64, u32) = (17, 21);
const FIRST_NODES: [&str; 3] = ["data/node1", "data/node2", "data/node3"];

#[test]
fn the_snapshots_of_one_node_open() {
    check_directories("0.1.0/one-node", &["one"], &[]);
}

#[test]
fn the_log_of_a_killed_node_opens() {
    check_directories("0.1.0/killed-node", &["one"], &[]);
}

#[test]
fn the_snapshots_of_three_nodes_open() {
    let nodes = ["data/cluster/node1", "data/cluster/node2", "data/cluster/node3"];
    check_directories("0.1.0/three-nodes", &nodes, &["--partitions", "4"]);
}

#[test]
fn aliases_alterations_and_points_wait_for_the_upgrade_of_the_ring() {
    const LATER: [&str; 6] = [
        "FT.CREATE places SCHEMA at GEO",
        "FT.CREATE logs ON JSON SCHEMA $.a[?(@.b=~$.c)].d AS d TAG",
        "FT.ALTER books SCHEMA ADD n NUMERIC",
        "FT.ALIASADD a books",
        "FT.ALIASUPDATE a places",
        "FT.ALIASDEL a",
    ];
    let unpacked = Unpacked::new("0.1.0/one-node", &["one"]);
    let cluster = open(&unpacked, (1, 1), &[], |cluster, at| check_node(cluster, at, KEYS));
    let client = &mut connect(&cluster.url(0)).expect("the node takes connections");
    play(client, "FT.CREATE books SCHEMA t TAG -> OK");
    for line in LATER {
        play(client, &format!("{line} -> ERR this command needs `driftless ring upgrade` first"));
    }
    cmd("RING").arg("UPGRADE").exec(client).expect("its one node is of this release");
    for line in LATER {
        play(client, &format!("{line} -> OK"));
    }
}

#[test]
fn the_backups_load() {
    for (backup, expected) in [("0.1.0/backup.resp", KEYS), ("0c079ce/backup.resp", FIRST_KEYS)] {
        let cluster = Cluster::start(1, SEVERAL);
        assert_eq!(keys(&cluster, 0), "");
        load(&cluster, &sample(backup));
        assert_eq!(keys(&cluster, 0), expected);
    }
}

#[test]
fn one_node_of_format_1_is_migrated() {
    check_migration(&Unpacked::new("0c079ce/one-node", &["one"]), 1, FIRST_KEYS);
}

#[test]
fn three_nodes_of_format_1_are_migrated() {
    let unpacked = Unpacked::new("0c079ce/three-nodes-snapshots", &FIRST_NODES);
    check_migration(&unpacked, 3, &format!("0 after-snapshot: string \"1\"\n{FIRST_KEYS}"));
}

#[test]
fn an_interrupted_migration_is_completed_or_begun_anew() {
    let unpacked = Unpacked::new("0c079ce/three-nodes", &FIRST_NODES);
    let rename = |node: &str, from: &str, to: &str| {
        let node = unpacked.0.join(node);
        fs::create_dir_all(node.join("migration")).expect("the folder can be written to");
        fs::rename(node.join(from), node.join(to)).expect("the migration has left this file");
    };
    // An earlier attempt was not committed. This one is, before the wrong setting is noticed.
    fs::create_dir_all(unpacked.0.join("node2/migration/engine-0")).expect("it is new");
    fs::write(unpacked.0.join("node2/migration/engine-0/segment-7.log"), "torn").expect("so is it");
    let serve = ["serve", "--data-dir", "node1", "--total-nodes", "3", "--cluster", "other"];
    let (said, code) = run(&unpacked.0, &serve);
    assert!(code == 1 && said.contains("has migrated nodes 1, 2, 3"), "{said}");

    // Takes each node back to another step of the switch.
    for node in ["node1", "node2", "node3"] {
        rename(node, "engine-0", "migration/engine-0");
    }
    rename("node2", "format-1/engine-0", "engine-0");
    rename("node3", "format-1/engine-0", "engine-0");
    rename("node3", "node.toml", "migration/node.toml");
    rename("node3", "format-1/node.toml", "node.toml");
    let origin = unpacked.0.join("node3/migration/origin");
    fs::write(&origin, "0 segment-1.log 8\n").expect("the draft exists");
    let (said, _) = run(&unpacked.0, &["serve", "--data-dir", "node3", "--total-nodes", "3"]);
    assert!(said.contains("its old node has run again"), "{said}");
    fs::write(&origin, "0 segment-1.log 75608\n").expect("the draft exists");
    check_migration(&unpacked, 3, FIRST_KEYS);
}

#[test]
fn a_migration_without_all_directories_names_the_commands() {
    let unpacked = Unpacked::new("0c079ce/three-nodes", &FIRST_NODES[..2]);
    let before = files(&unpacked.0);
    for total in ["1", "3"] {
        let (said, code) =
            run(&unpacked.0, &["serve", "--data-dir", "node1", "--total-nodes", total]);
        assert!(code == 1 && said.contains("`driftless export "), "{said}");
    }
    assert!(files(&unpacked.0) == before, "no file has changed");
}

#[test]
fn cluster_start_finds_and_migrates_the_first_cluster() {
    let unpacked = Unpacked::new("0c079ce/three-nodes", &[]);
    // The stored ports are the usual ones, which may be in use.
    let file = unpacked.0.join("data/cluster.toml");
    let first = ports_in_a_row(3);
    let mut text = fs::read_to_string(&file).expect("the archive has this file");
    for at in 0..3 {
        let port = first + at;
        let moves =
            [(6379, port), (16379, port + 10_000), (7379, 0), (7001, 0), (8001, 0), (50051, 0)];
        for (usual, free) in moves {
            text = text.replace(&format!("port = {}\n", usual + at), &format!("port={free}\n"));
        }
    }
    fs::write(&file, text).expect("the file can be written");
    let (said, _) =
        run(&unpacked.0, &["cluster", "start", "--data-dir", "data/new", "--nodes", "0"]);
    assert!(said.contains("founds an empty cluster in data/new, but data holds"), "{said}");

    let (said, code) = run(&unpacked.0, &["cluster", "start", "--detach"]);
    let found = (code == 0).then(|| keys_at(&format!("redis://127.0.0.1:{first}")));
    let (stopped, _) = run(&unpacked.0, &["cluster", "stop"]);
    assert_eq!(found.as_deref(), Some(FIRST_KEYS), "{said}");
    assert!(stopped.contains("node 3 is stopped"), "{stopped}");
}

#[test]
fn the_directories_of_each_format_are_exported() {
    for (archive, folder, expected) in [
        ("0c079ce/one-node", "one", FIRST_KEYS),
        ("0c079ce/three-nodes", "data", FIRST_KEYS),
        ("0.1.0/killed-node", "one", KEYS),
        ("0.1.0/three-nodes", "data/cluster", KEYS),
    ] {
        let unpacked = Unpacked::new(archive, &[]);
        let (said, cluster) = export(&unpacked.0, &[folder], 0);
        assert!(said.contains("no acknowledged write is missing"), "{archive}: {said}");
        assert_eq!(keys(&cluster, 0), expected, "{archive}");
        check_users(&mut connect(&cluster.url(0)).expect("the node takes connections"));
    }
}

#[test]
fn an_export_names_the_partitions_that_are_damaged_or_missing() {
    let nodes = ["data/cluster/node1", "data/cluster/node2"];
    let unpacked = Unpacked::new("0.1.0/three-nodes", &nodes);
    for (path, _) in files(&unpacked.0.join("node1")) {
        if path.to_string_lossy().contains("snapshot-2-") {
            fs::write(path, "rubbish").expect("the file can be written");
        }
    }
    let (said, cluster) = export(&unpacked.0, &["node1"], 3);
    assert!(said.contains("partition 2 (slots 4096-8191) is "), "{said}");
    assert!(said.contains("partition 3 (slots 8192-12287) may lack writes"), "{said}");
    let left = keys(&cluster, 0);
    assert!(left.lines().all(|line| KEYS.contains(line)), "{left}");
    assert!((1..KEYS.lines().count()).contains(&left.lines().count()), "{left}");

    let (said, cluster) = export(&unpacked.0, &["node1", "node2"], 3);
    assert!(said.contains("0 are missing or damaged and 1 may lack writes"), "{said}");
    assert_eq!(keys(&cluster, 0), KEYS);
}

#[test]
fn an_export_takes_the_newest_copy_and_merges_eventual_ones() {
    let mut cluster =
        Cluster::start(3, &["--eventual", "1", "--partitions", "2", "--engines", "2"]);
    let write = |cluster: &Cluster, at: usize, keyspace: u8, words: &[&str]| {
        until("the write is taken", || {
            let mut connection = connect(&cluster.url(at)).ok()?;
            cmd("SELECT").arg(keyspace).exec(&mut connection).ok()?;
            cmd(words[0]).arg(&words[1..]).exec(&mut connection).ok()
        });
    };
    write(&cluster, 0, 0, &["SET", "a", "old"]);
    write(&cluster, 0, 1, &["SADD", "s", "all"]);
    let folder = cluster.data_dir(0).parent().expect("it is in a folder").to_owned();
    let (said, code) = run(&folder, &["export", "node1"]);
    assert!(code == 1 && said.contains("its node runs"), "{said}");
    cluster.kill(0);
    write(&cluster, 1, 0, &["SET", "a", "new"]);
    write(&cluster, 1, 1, &["SADD", "s", "two"]);
    (1..3).for_each(|at| cluster.kill(at));
    cluster.restart(0);
    write(&cluster, 0, 1, &["SADD", "s", "one"]);
    cluster.kill(0);

    let (said, loaded) = export(&folder, &["node1", "node2"], 3);
    assert_eq!(keys(&loaded, 0), "0 a: string \"new\"\n1 s: set \"all\", \"one\", \"two\"\n");
    assert!(said.contains("eventual keyspaces) may lack writes"), "{said}");
    assert!(!said.contains("and the users"), "two of three copies are enough:\n{said}");
    let (said, alone) = export(&folder, &["node3"], 3);
    assert!(said.contains("without an intact copy of nodes 1, 2"), "{said}");
    assert!(keys(&alone, 0).starts_with("0 a: string \"new\"\n"));
}

#[test]
fn an_export_refuses_directories_of_different_clusters() {
    for release in ["0c079ce", "0.1.0"] {
        let [one, three] = ["one-node", "three-nodes"]
            .map(|name| Unpacked::new(&format!("{release}/{name}"), &[]));
        let other = if release == "0.1.0" { "data/cluster/node2" } else { "data/node2" };
        let other = three.0.join(other).display().to_string();
        let (said, code) = run(&one.0, &["export", "one", &other, "--output", "backup"]);
        assert!(code == 1 && said.contains("it is of another cluster than"), "{said}");
        assert!(!one.0.join("backup").exists());
    }
}

/// Runs the program in a folder. Returns all that it has said, and its exit code.
fn run(folder: &Path, arguments: &[&str]) -> (String, i32) {
    let output = Command::new(binary()).args(arguments).current_dir(folder).output();
    let output = output.expect("the program starts");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (said, output.status.code().expect("it ends by itself"))
}

fn load(cluster: &Cluster, backup: &Path) {
    let port = cluster.address(0).port().to_string();
    let backup = backup.display().to_string();
    let (said, code) = run(&root(), &["cli", "-p", &port, "--load", &backup]);
    assert_eq!(code, 0, "{said}");
}

/// Exports directories, and loads the backup into a new node. Returns the notes of the export.
fn export(folder: &Path, directories: &[&str], code: i32) -> (String, Cluster) {
    let read = || directories.iter().map(|name| files(&folder.join(name))).collect::<Vec<_>>();
    let before = read();
    let (said, ended) = run(folder, &[&["export", "--output", "backup"], directories].concat());
    assert_eq!(ended, code, "{said}");
    assert!(read() == before, "an export changes no file");
    let cluster = Cluster::start(1, &[]);
    keys(&cluster, 0);
    load(&cluster, &folder.join("backup"));
    (said, cluster)
}

/// All files below a folder, with their bytes.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).expect("it is a folder") {
        let path = entry.expect("it can be listed").path();
        match fs::read(&path) {
            Ok(bytes) => _ = found.insert(path, bytes),
            Err(_) => found.append(&mut files(&path)),
        }
    }
    found
}

/// Starts the nodes of a sample, and checks each. All but the `first` come only once those have
/// risen and served all without them. Then all crash, and are checked again.
fn open(
    unpacked: &Unpacked,
    (nodes, first): (usize, usize),
    flags: &[&str],
    check: impl Fn(&Cluster, usize),
) -> Cluster {
    let mut cluster = Cluster::empty(Some(&unpacked.0));
    (0..nodes).for_each(|_| _ = cluster.reserve());
    cluster.set_founders(flags);
    for wave in [0..first, first..nodes] {
        wave.clone().for_each(|at| cluster.spawn(at));
        wave.for_each(|at| check(&cluster, at));
    }
    (0..nodes).for_each(|at| cluster.kill(at));
    (0..nodes).for_each(|at| cluster.restart(at));
    check(&cluster, nodes - 1);
    cluster
}

fn majority_first(nodes: usize) -> (usize, usize) {
    (nodes, nodes / 2 + 1)
}

fn await_format(cluster: &Cluster, at: usize, format: u32) {
    until(&format!("node {} has the format {format}", at + 1), || {
        let identity = fs::read_to_string(cluster.data_dir(at).join("node.toml")).ok()?;
        identity.starts_with(&format!("format = {format}\n")).then_some(())
    });
}

/// Like [`check_directories`], for directories of format 1. Their cluster is founded anew, which
/// takes all nodes.
fn check_migration(unpacked: &Unpacked, nodes: usize, expected: &str) {
    let cluster = open(unpacked, (nodes, nodes), &[], |cluster, at| {
        await_format(cluster, at, NEWEST.1);
        check_node(cluster, at, expected);
        assert!(cluster.data_dir(at).join("format-1/engine-0/segment-1.log").exists());
    });
    check_write(cluster, expected);
}

/// Starts a node on each of these directories of an archive, and compares all that they hold.
fn check_directories(archive: &str, directories: &[&str], arguments: &[&str]) {
    let unpacked = Unpacked::new(archive, directories);
    let cluster = open(&unpacked, majority_first(directories.len()), arguments, |cluster, at| {
        check_node(cluster, at, KEYS);
        await_format(cluster, at, RISEN.1);
        let mut connection = connect(&cluster.url(at)).expect("the node takes connections");
        let events = cmd("CONFIG").arg(&["GET", "notify-keyspace-events"]).query(&mut connection);
        let (_, events): (String, String) = events.expect("CONFIG GET is answered");
        assert_eq!(events, "AKE");
    });
    check_write(cluster, KEYS);
}

/// Compares all again after a write and a crash, when old and new files lie side by side.
fn check_write(mut cluster: Cluster, before: &str) {
    let mut connection = connect(&cluster.url(0)).expect("the node takes connections");
    connection.incr::<_, _, ()>("counter", 1).expect("an old key can be changed");
    (0..cluster.len()).for_each(|at| cluster.kill(at));
    (0..cluster.len()).for_each(|at| cluster.restart(at));
    let after = before.replace("\"42\"", "\"43\"");
    (0..cluster.len()).for_each(|at| check_node(&cluster, at, &after));
}

fn check_node(cluster: &Cluster, at: usize, expected: &str) {
    assert_eq!(keys(cluster, at), expected, "at node {}", at + 1);
    check_users(&mut connect(&cluster.url(at)).expect("the node takes connections"));
}

fn check_users(connection: &mut Connection) {
    let users: Vec<String> = cmd("ACL").arg("LIST").query(connection).expect("users are listed");
    let without_hashes = |user: &String| {
        let words = user.split(' ').map(|word| if word.starts_with('#') { "#" } else { word });
        words.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(users.iter().map(without_hashes).collect::<Vec<_>>(), USERS);

    let mut error_of = |words: &[&str]| {
        let reply: RedisResult<()> = cmd(words[0]).arg(&words[1..]).query(connection);
        reply.err().map(|error| error.code().unwrap_or_default().to_owned())
    };
    assert_eq!(error_of(&["AUTH", "alice", "herring"]).as_deref(), Some("WRONGPASS"));
    assert_eq!(error_of(&["AUTH", "alice", "swordfish"]), None);
    assert_eq!(error_of(&["GET", "app:1"]), None);
    assert_eq!(error_of(&["GET", "plain"]).as_deref(), Some("NOPERM"));
}

/// All keys of a cluster in the form of `keys.txt`, read through one node.
fn keys(cluster: &Cluster, at: usize) -> String {
    keys_at(&cluster.url(at))
}

fn keys_at(url: &str) -> String {
    let read = || -> RedisResult<String> {
        let mut connection = connect(url)?;
        let mut lines = Vec::new();
        for keyspace in 0..KEYSPACES {
            cmd("SELECT").arg(keyspace).exec(&mut connection)?;
            for key in connection.keys::<_, BTreeSet<Vec<u8>>>("*")? {
                let deadline = deadline(connection.pexpire_time(&key)?);
                let value = value(&mut connection, &key)?;
                lines.push(format!("{keyspace} {}{deadline}: {value}\n", key.escape_ascii()));
            }
        }
        Ok(lines.concat())
    };
    until("all keys are read", || read().ok())
}

/// The type of a key and its elements.
fn value(connection: &mut Connection, key: &[u8]) -> RedisResult<String> {
    let kind: String = cmd("TYPE").arg(key).query(connection)?;
    let mut elements = Vec::new();
    match kind.as_str() {
        "string" => elements.push(quoted(&connection.get::<_, Vec<u8>>(key)?)),
        "list" => {
            let list: Vec<Vec<u8>> = connection.lrange(key, 0, -1)?;
            elements.extend(list.iter().map(|element| quoted(element)));
        }
        "set" => {
            let set: BTreeSet<Vec<u8>> = connection.smembers(key)?;
            elements.extend(set.iter().map(|member| quoted(member)));
        }
        "zset" => {
            let set: Vec<(Vec<u8>, f64)> = connection.zrange_withscores(key, 0, -1)?;
            elements.extend(set.iter().map(|(name, score)| format!("{}={score}", quoted(name))));
        }
        "hash" => {
            for (field, value) in connection.hgetall::<_, BTreeMap<Vec<u8>, Vec<u8>>>(key)? {
                let (ends,) = connection.hpexpire_time(key, &field)?;
                elements.push(format!("{}={}{}", quoted(&field), quoted(&value), deadline(ends)));
            }
        }
        _ => panic!("no sample has a key of type {kind}"),
    }
    Ok(format!("{kind} {}", elements.join(", ")))
}

fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes.escape_ascii())
}

fn deadline(millis: i64) -> String {
    if millis == -1 { String::new() } else { format!(" until {millis}") }
}

fn sample(name: &str) -> PathBuf {
    root().join("tests/releases").join(name)
}

/// A temporary folder with the data directories of an archive, named as [`Cluster`] expects them.
struct Unpacked(PathBuf);

impl Unpacked {
    fn new(archive: &str, directories: &[&str]) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("driftless-release-{}-{number}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        fs::create_dir(&folder).expect("the system has a directory for temporary files");
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(sample(&format!("{archive}.tar.gz"))).current_dir(&folder);
        assert!(tar.status().expect("`tar` runs").success(), "{archive} unpacks");
        for (at, directory) in directories.iter().enumerate() {
            let renamed =
                fs::rename(folder.join(directory), folder.join(format!("node{}", at + 1)));
            renamed.expect("the archive has this directory");
        }
        Self(folder)
    }
}

impl Drop for Unpacked {
    fn drop(&mut self) {
        // There is no way to report an error here.
        let _ = fs::remove_dir_all(&self.0);
    }
}
