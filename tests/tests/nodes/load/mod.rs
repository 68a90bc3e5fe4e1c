//! `driftless cli --load` with damaged backups, the files of Redis, and files as people save them.
//! Each RDB file in `files/` was written by the server in its name, and `dump.rdb` by Redis 8.8.
//! Those that begin with `made-` were put together from the description of their format.

mod aliases;
mod atomic;
mod cutover;
mod follow;
mod gentle;
mod hosted;
mod indexes;
pub(crate) mod json;
mod large;
mod later;
pub(crate) mod relay;
mod s3;
mod whole;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use driftless::reply::put_command;
use driftless_tests::cluster::{Cluster, binary, until};

/// One node, and a folder for files.
struct Node(Cluster);

impl Node {
    fn start() -> Self {
        let node = Self(Cluster::start(1, &[]));
        until("the node serves", || node.cli(&["flushall"]).1.then_some(()));
        node
    }

    /// Starts the node again, with these flags.
    fn restart(&mut self, flags: &[&str]) {
        self.0.kill(0);
        self.0.set_arguments(0, flags);
        self.0.restart(0);
        until("the node serves", || self.cli(&["dbsize"]).1.then_some(()));
    }

    /// All output of the client, and whether it succeeded.
    fn cli(&self, arguments: &[&str]) -> (String, bool) {
        self.cli_reading(Stdio::null(), arguments)
    }

    fn cli_reading(&self, input: Stdio, arguments: &[&str]) -> (String, bool) {
        let (said, code) = self.run(input, arguments);
        (said, code == Some(0))
    }

    /// All output of the client, and its exit code.
    fn run(&self, input: Stdio, arguments: &[&str]) -> (String, Option<i32>) {
        let mut client = Command::new(binary());
        client.stdin(input);
        client.args(["cli", "-p", &self.0.address(0).port().to_string()]).args(arguments);
        let output = client.output().expect("the client starts and ends");
        let said = [output.stdout, output.stderr].concat();
        (String::from_utf8_lossy(&said).into_owned(), output.status.code())
    }

    fn ask(&self, line: &str) -> String {
        let said = self.cli(&line.split(' ').collect::<Vec<_>>()).0;
        said.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn load(&self, path: &Path, succeeds: bool, says: &str) {
        let (said, well) = self.cli(&["--load", &path.to_string_lossy()]);
        assert!(well == succeeds && said.contains(says), "{}: {said}", path.display());
    }

    /// Loads a file without these indexes.
    fn load_without(&self, path: &Path, indexes: &str) {
        let (said, well) = self.cli(&["--load", &path.to_string_lossy(), "--skip-index", indexes]);
        assert!(well && said.contains("leaves out"), "{}: {said}", path.display());
    }

    /// Loads all of a file but what the client names.
    fn load_in_part(&self, path: &Path, says: &str) {
        let (said, code) = self.run(Stdio::null(), &["--load", &path.to_string_lossy()]);
        assert!(code == Some(3) && said.contains(says), "{}: {said}", path.display());
    }

    fn write(&self, name: &str, bytes: &[u8]) -> PathBuf {
        let path = self.0.log_path(0).with_file_name(name);
        fs::write(&path, bytes).expect("the folder of the test takes files");
        path
    }
}

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/nodes/load/files").join(name)
}

fn arrays(lines: &[&str]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for line in lines {
        put_command(&mut bytes, &line.split(' ').collect::<Vec<_>>());
    }
    bytes
}

#[test]
fn a_damaged_backup_changes_no_key() {
    let source = Node::start();
    let target = Node::start();
    source.load(&file("redis-6.2.rdb"), true, "Keys: 10.");
    source.ask("acl setuser ann on >secret ~* +get");
    source.ask("config set notify-keyspace-events KA");
    let path = source.write("backup", b"");
    assert!(source.cli(&["--save", &path.to_string_lossy()]).1);
    let backup = fs::read(&path).expect("it is saved");
    for step in 0..100 {
        let at = step * backup.len() / 100;
        let mut changed = backup.clone();
        changed[at] ^= 1 << (step % 8);
        for damaged in [&backup[..at.max(1)], &changed] {
            target.load(&target.write("damaged", damaged), false, "no key was changed");
        }
    }
    assert_eq!(target.ask("dbsize"), "0");
    target.load(&path, true, "Keys: 10.");
    assert_eq!(target.ask("--user ann -a secret get text"), "hello");
    let setting = "config get notify-keyspace-events";
    assert_eq!(target.ask(setting), source.ask(setting));
}

#[test]
fn the_empty_backup_of_the_first_release_loads_with_a_warning() {
    let node = Node::start();
    node.load(&node.write("backup", b""), true, "Warning: the file is empty");
    node.load(Path::new("-"), true, "0 commands");
    node.load(&node.write("dump.rdb", b""), false, "the file is empty");
}

#[test]
fn rdb_files_of_redis_and_valkey_load() {
    let node = Node::start();
    for said in [
        "Skipped keys of the module type vectorset: 1",
        "\": keys of the module type vectorset are not supported",
        "Error: the load is incomplete. Keys that were skipped: ",
    ] {
        node.load_in_part(&file("redis-8.8.rdb"), said);
    }
    for name in ["redis-6.2.rdb", "redis-8.8.rdb", "valkey-9.1.rdb"] {
        node.ask("flushall");
        node.load(&file(name), name != "redis-8.8.rdb", "Keys: 10.");
        for (question, reply) in [
            ("pexpiretime text", "4000000000000"),
            ("get number", "-70000"),
            ("strlen long", "60"),
            ("lrange list 0 -1", "a 2 c"),
            ("smismember numbers 1 2", "1 1"),
            ("scard set", "2"),
            ("hmget hash a b", "1 2"),
            ("zrange zset 0 -1 withscores", "n -inf m 1.5"),
            ("xpending stream g", "1 1-1 1-1 ann 1"),
            ("-n 3 get three", "3"),
        ] {
            assert_eq!(node.ask(question), reply, "{name}: {question}");
        }
    }
    assert_eq!(node.ask("hpexpiretime hash fields 2 a b"), "4000000000001 -1");
    assert_eq!(node.ask("fcall one 0"), "1");
}

#[test]
fn a_skipped_key_is_no_loss_once_it_has_expired() {
    let node = Node::start();
    // A value of an unknown module, without fields.
    let rdb = |at: u64| {
        let value = b"\x07\x01k\x81\0\0\0\0\0\0\x04\0\0\xff\0\0\0\0\0\0\0\0";
        node.write("dump.rdb", &[b"REDIS0009\xfc", &at.to_le_bytes()[..], value].concat())
    };
    node.load(&rdb(1_000), true, "skips \"k\"");
    node.load_in_part(&rdb(4_000_000_000_000), "Keys that were skipped: 1.");
}

#[test]
fn an_aof_loads_with_its_base_and_without_its_cut_tail() {
    let node = Node::start();
    node.write("base.rdb", &fs::read(file("redis-6.2.rdb")).expect("it is there"));
    let commands = arrays(&[
        "SELECT 0",
        "SET renewed 1 PXAT 1000",
        "PEXPIREAT renewed 4000000000000",
        "SET ended 1 PXAT 1000",
        "HPEXPIREAT hash 1000 FIELDS 2 a b",
        "MULTI",
        "HPERSIST hash FIELDS 1 b",
        "EXEC",
        "MULTI",
        "SET half 1",
    ]);
    node.write("incr.aof", &[b"#TS:1\r\n", &commands[..], b"*1\r\n$4\r\nEX"].concat());
    let manifest = b"file base.rdb seq 1 type b\nfile incr.aof seq 1 type i\n";
    node.load_in_part(&node.write("aof.manifest", manifest), "the AOF is cut");
    assert_eq!(node.ask("pexpiretime renewed"), "4000000000000");
    assert_eq!(node.ask("pexpiretime text"), "4000000000000");
    assert_eq!(node.ask("exists ended half"), "0");
    assert_eq!(node.ask("hgetall hash"), "b 2");
}

#[test]
fn files_as_people_save_them_give_the_right_result() {
    let node = Node::start();
    for (name, succeeds, says, question, reply) in [
        ("backup-cut.resp", true, "no header", "dbsize", "2"),
        ("multi-open.txt", false, "line 1: MULTI has no EXEC", "dbsize", "0"),
        ("bom-select.txt", true, "2 done", "-n 3 get a", "1"),
        ("bad-select.txt", false, "SELECT has failed", "dbsize", "0"),
        ("users.acl", true, "0 failed", "--user alice -a swordfish set app:1 1", "OK"),
        ("dump.rdb", true, "Keys: 5.", "hget h f", "v"),
        ("comment.txt", true, "1 done", "get a", "1"),
        ("utf16.txt", true, "2 done", "mget a b", "1 2"),
    ] {
        node.ask("flushall");
        node.load(&file(name), succeeds, says);
        assert_eq!(node.ask(question), reply, "{name}");
    }
    let path = node.write("exec", b"MULTI\nSET c x\nINCR c\nEXEC\n");
    node.load(&path, false, "line 3: ERR value is not an integer");
}

#[test]
fn a_load_takes_no_password_from_the_default_user() {
    let node = Node::start();
    node.ask("config set requirepass secret");
    let path = node.write("users.acl", b"user default on nopass ~* +@all -debug\n");
    let (said, well) = node.cli(&["-a", "secret", "--load", &path.to_string_lossy()]);
    assert!(well, "{said}");
    assert!(node.ask("dbsize").starts_with("NOAUTH"));
    assert_eq!(node.ask("-a secret dbsize"), "0");
}

#[test]
fn the_last_line_of_a_repeated_user_counts() {
    let node = Node::start();
    let file = node.write("users.acl", b"user ann on ~old:* +get\nuser ann on ~new:* +get\n");
    node.load(&file, true, "Warning: line 2 replaces the user \"ann\" of line 1");
    let users = node.ask("acl list");
    assert!(users.contains("~new:*") && !users.contains("~old:*"), "{users}");
}

#[test]
fn an_acl_file_with_a_bad_line_changes_no_user() {
    let node = Node::start();
    let good = "user ann on >a >b ~* (+get ~x) +@read\n";
    for (bad, says) in [
        ("user bob on +nonsense", "line 2, user \"bob\": +nonsense"),
        ("user bob on (+get", "line 2"),
        ("user bob on >secret <secret", "a password"),
        ("user bob #abc", "a password"),
        ("usr bob on", "no user was changed"),
        ("user", "no user was changed"),
    ] {
        node.load(&node.write("users.acl", format!("{good}{bad}\n").as_bytes()), false, says);
        assert_eq!(node.ask("acl users"), "default", "{bad}");
    }
    node.load(&node.write("users.acl", good.as_bytes()), true, "1 done");
}

#[test]
fn a_user_that_only_the_server_refuses_changes_no_user() {
    let node = Node::start();
    node.ask("acl setuser ann on >old ~a:* &news +get (+set ~b:*)");
    node.ask("acl setuser zoe");
    let before = node.ask("acl list");
    let text = format!("user ann off\nuser bob on\nuser zoe{}\n", " on".repeat(1_024));
    node.load(&node.write("users.acl", text.as_bytes()), false, "a user; no user was changed");
    assert_eq!(node.ask("acl list"), before);
}

#[test]
fn an_rdb_file_has_the_lowest_version_that_its_contents_allow() {
    let node = Node::start();
    let path = node.write("dump.rdb", b"");
    let library = "#!lua name=l\nredis.register_function('f', function() end)";
    for (command, header) in [
        (&["setrange", "long", "100000", "x"][..], "REDIS0007"),
        (&["zadd", "z", "1.5", "m"], "REDIS0007"),
        (&["xadd", "s", "1-1", "a", "b"], "REDIS0009"),
        (&["function", "load", library], "REDIS0010"),
        (&["hsetex", "h", "ex", "900", "fields", "1", "a", "b"], "REDIS0011"),
    ] {
        assert!(node.cli(command).1 && node.cli(&["--save", &path.to_string_lossy()]).1);
        assert!(fs::read(&path).unwrap().starts_with(header.as_bytes()), "{command:?}");
        node.load(&path, true, " 0 failed");
    }
}
