//! Data that a release has stored opens whole: every key, deadline and user. The samples are in
//! `tests/releases/`.
#![cfg(not(madsim))]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use driftless_tests::cargo::root;
use driftless_tests::cluster::{Cluster, SEVERAL, binary, until};
use driftless_tests::info::connect;
use redis::{Commands as _, Connection, RedisResult, cmd};

const KEYS: &str = include_str!("../releases/0.1.0/keys.txt");
/// The answer of `ACL LIST`, without the hashes of passwords.
const USERS: [&str; 2] = [
    "user alice on # ~app:* resetchannels -@all +@read +set",
    "user default on settingspass ~* &* +@all",
];
const KEYSPACES: u8 = 16;

#[test]
fn the_snapshots_of_one_node_open() {
    check_directories("one-node", &["one"], &[]);
}

#[test]
fn the_log_of_a_killed_node_opens() {
    check_directories("killed-node", &["one"], &[]);
}

#[test]
fn the_snapshots_of_three_nodes_open() {
    let nodes = ["data/cluster/node1", "data/cluster/node2", "data/cluster/node3"];
    check_directories("three-nodes", &nodes, &["--partitions", "4"]);
}

#[test]
fn the_backup_loads() {
    let cluster = Cluster::start(1, SEVERAL);
    assert_eq!(keys(&cluster, 0), "");
    let mut load = Command::new(binary());
    load.args(["cli", "-p", &cluster.address(0).port().to_string(), "--load"]);
    let output = load.arg(sample("backup.resp")).output().expect("the program starts");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(keys(&cluster, 0), KEYS);
}

/// Starts a node on each of these directories of an archive, and compares all that they hold. It
/// does so again after a write and a crash, when old and new files lie side by side.
fn check_directories(archive: &str, directories: &[&str], arguments: &[&str]) {
    let unpacked = Unpacked::new(archive, directories);
    let mut cluster = Cluster::start_on(Some(&unpacked.0), directories.len(), arguments);
    check_nodes(&cluster, KEYS);

    let mut connection = connect(&cluster.url(0)).expect("the node takes connections");
    connection.incr::<_, _, ()>("counter", 1).expect("an old key can be changed");
    (0..cluster.len()).for_each(|at| cluster.kill(at));
    (0..cluster.len()).for_each(|at| cluster.restart(at));
    check_nodes(&cluster, &KEYS.replace("\"42\"", "\"43\""));
}

fn check_nodes(cluster: &Cluster, expected: &str) {
    for at in 0..cluster.len() {
        assert_eq!(keys(cluster, at), expected, "at node {}", at + 1);
        let mut connection = connect(&cluster.url(at)).expect("the node takes connections");
        let events = cmd("CONFIG").arg(&["GET", "notify-keyspace-events"]).query(&mut connection);
        let (_, events): (String, String) = events.expect("CONFIG GET is answered");
        assert_eq!(events, "AKE");
        check_users(&mut connection);
        let identity = fs::read_to_string(cluster.data_dir(at).join("node.toml"));
        let identity = identity.expect("a data directory names its node");
        assert!(identity.starts_with("format = 4\n"), "0.1.0 can still open it:\n{identity}");
    }
}

fn check_users(connection: &mut Connection) {
    let users: Vec<String> = cmd("ACL").arg("LIST").query(connection).expect("users are listed");
    let without_hashes = |user: &String| {
        let words = user.split(' ').map(|word| if word.starts_with('#') { "#" } else { word });
        words.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(users.iter().map(without_hashes).collect::<Vec<_>>(), USERS);

    let mut error_of = |words: &[&str]| {
        let answer: RedisResult<()> = cmd(words[0]).arg(&words[1..]).query(connection);
        answer.err().map(|error| error.code().unwrap_or_default().to_owned())
    };
    assert_eq!(error_of(&["AUTH", "alice", "herring"]).as_deref(), Some("WRONGPASS"));
    assert_eq!(error_of(&["AUTH", "alice", "swordfish"]), None);
    assert_eq!(error_of(&["GET", "app:1"]), None);
    assert_eq!(error_of(&["GET", "plain"]).as_deref(), Some("NOPERM"));
}

/// All keys of a cluster in the form of `keys.txt`, read through one node.
fn keys(cluster: &Cluster, at: usize) -> String {
    let read = || -> RedisResult<String> {
        let (mut connection, mut lines) = (connect(&cluster.url(at))?, Vec::new());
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
    root().join("tests/releases/0.1.0").join(name)
}

/// A temporary folder with the data directories of an archive, named as [`Cluster`] expects them.
struct Unpacked(PathBuf);

impl Unpacked {
    fn new(archive: &str, directories: &[&str]) -> Self {
        let name = format!("driftless-release-{}-{archive}", std::process::id());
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
