//! An import is whole, or says that it is not. Also the other files of Redis.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use driftless_tests::cluster::binary;
use driftless_tests::info::connect;

use super::{Node, arrays, file};

fn save(node: &Node, name: &str) -> std::path::PathBuf {
    let path = node.write(name, b"");
    assert!(node.cli(&["--save", &path.to_string_lossy()]).1);
    node.ask("flushall");
    path
}

/// All that a node sends until it closes the connection.
pub(super) fn exchange(node: &Node, lines: &[&str]) -> Vec<u8> {
    let mut link = TcpStream::connect(node.0.address(0)).unwrap();
    let mut bytes = Vec::new();
    link.write_all(&arrays(lines)).unwrap();
    link.read_to_end(&mut bytes).unwrap();
    bytes
}

#[test]
fn no_form_of_ttl_ends_a_key_while_an_aof_loads() {
    let node = Node::start();
    let aof = arrays(&[
        "MSETEX 1 a EX EXAT 1000",
        "SET b PX",
        "SET b 1 IFEQ PX PXAT 1000",
        "SET c 1",
        "EXPIREAT c 1000",
        "HSETEX h EXAT 1000 FIELDS 2 f 1 g 2",
        "PERSIST a",
        "PERSIST b",
        "PEXPIREAT c 9000000000000 GT",
        "HPERSIST h FIELDS 1 f",
        "SETEX d 5000 1",
    ]);
    node.load(&node.write("x.aof", &aof), true, "0 failed");
    assert_eq!(node.ask("mget a b"), "EX 1");
    assert_eq!(node.ask("pexpiretime c"), "9000000000000");
    assert_eq!(node.ask("hgetall h"), "f 1");
    assert!((4_000..=5_000).contains(&node.ask("ttl d").parse::<i64>().unwrap()));
}

#[test]
fn the_duplicate_of_an_idempotent_producer_adds_no_entry() {
    let node = Node::start();
    let aof = ["XADD s 1-1 IDMP *", "XADD s MAXLEN ~ 9 IDMP p i * a 1", "XCFGSET s IDMP-MAXSIZE 5"];
    node.load(&node.write("x.aof", &arrays(&aof)), true, "0 failed");
    assert_eq!(node.ask("xrange s - +"), "1-1 IDMP *");
}

#[test]
fn an_aof_that_would_fail_changes_no_key() {
    let node = Node::start();
    for (line, says) in [("BF.ADD f x", "BF.ADD"), ("SELECT 16", "16"), ("SET a 1 ODD", "syntax")] {
        node.load(&node.write("x.aof", &arrays(&["SET a 1", line])), false, says);
        assert_eq!(node.ask("dbsize"), "0");
    }
}

#[test]
fn old_rdb_files_load_into_the_chosen_keyspace() {
    let node = Node::start();
    for version in 2..=5_u8 {
        let body = b"\xFE\x00\xFD\x00\x28\x6B\xEE\x09\x01h\x07\x01\x01f\x01\x00v\xFF\xFF";
        let mut rdb = [format!("REDIS000{version}").as_bytes(), body].concat();
        if version == 5 {
            rdb.extend(driftless_core::rdb::checksum(0, &rdb).to_le_bytes());
        }
        let path = node.write("old.rdb", &rdb);
        let (said, well) =
            node.cli(&["-n", &version.to_string(), "--load", path.to_str().unwrap()]);
        assert!(well, "{said}");
        assert_eq!(node.ask(&format!("-n {version} hgetall h")), "f v");
        assert_eq!(node.ask(&format!("-n {version} expiretime h")), "4000000000");
    }
    let (said, well) = node.cli(&["-n", "9", "--load", file("redis-6.2.rdb").to_str().unwrap()]);
    assert!(!well && said.contains("several keyspaces"), "{said}");
    assert_eq!([node.ask("dbsize"), node.ask("-n 9 dbsize")], ["0", "0"]);
}

#[test]
fn sparse_bitmaps_stay_sparse() {
    let node = Node::start();
    for line in
        ["setbit b 9 1", "setbit b 9000001 1", "setbit b 20000000 0", "expireat b 4000000000"]
    {
        node.ask(line);
    }
    let digest = node.ask("digest b");
    for name in ["backup.rdb", "backup.resp"] {
        node.load(&save(&node, name), true, "Keys: 1.");
        assert_eq!([node.ask("digest b"), node.ask("expiretime b")], [&digest, "4000000000"]);
        assert!(node.ask("memory usage b").parse::<u64>().unwrap() < 100_000);
    }
}

#[test]
fn a_load_that_does_not_fit_fails_and_leaves_no_part_of_a_list() {
    let node = Node::start();
    let push = format!("RPUSH list {}", "x".repeat(100_000));
    node.load(&node.write("list", &arrays(&[&*push; 120])), true, "");
    let backup = save(&node, "backup");
    for (policy, says) in [("noeviction", "OOM"), ("allkeys-lru", "evicted")] {
        node.ask(&format!("config set maxmemory 4mb maxmemory-policy {policy}"));
        node.load(&backup, false, says);
        assert_eq!(node.ask("llen list"), "0");
    }
}

#[test]
fn a_pause_of_their_pipes_ends_neither_a_backup_nor_a_load() {
    let node = Node::start();
    node.ask("config set timeout 3");
    let mut backup = connect(&node.0.url(0)).unwrap();
    redis::cmd("BACKUP").arg("BEGIN").exec(&mut backup).unwrap();
    let mut load = Command::new(binary());
    load.args(["cli", "-p", &node.0.address(0).port().to_string(), "--pipe"]);
    let load = load.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let load = load.spawn().unwrap();
    load.stdin.as_ref().unwrap().write_all(b"SET first 1\n").unwrap();
    driftless_tests::cluster::until("it loads", || (node.ask("get first") == "1").then_some(()));
    assert_eq!(exchange(&node, &["PING"]), b"+PONG\r\n", "a younger connection times out");
    redis::cmd("BACKUP").arg("NEXT").exec(&mut backup).unwrap();
    load.stdin.as_ref().unwrap().write_all(b"SET last 1\n").unwrap();
    assert!(load.wait_with_output().unwrap().status.success());
}

#[test]
fn sync_sends_an_rdb_file_to_those_who_may_read_everything() {
    let node = Node::start();
    node.load(&file("redis-6.2.rdb"), true, "");
    let sent = exchange(&node, &["REPLCONF capa eof", "REPLCONF rdb-only 1", "SYNC"]);
    let (mark, rest) = sent.strip_prefix(b"+OK\r\n+OK\r\n\n$EOF:").unwrap().split_at(40);
    node.ask("flushall");
    node.load(&node.write("sync.rdb", rest[2..].strip_suffix(mark).unwrap()), true, "Keys: 10.");
    assert_eq!(node.ask("get text"), "hello");
    assert!(node.ask("sync").contains("not supported"));
    node.ask("acl setuser app on nopass ~app:* +@all");
    let sent = exchange(&node, &["AUTH app x", "REPLCONF rdb-only 1", "SYNC", "QUIT"]);
    assert!(sent.starts_with(b"+OK\r\n+OK\r\n-NOPERM"), "{}", sent.escape_ascii());
}

#[test]
fn a_redis_conf_becomes_settings_and_a_list_of_the_rest() {
    let node = Node::start();
    node.write("more.conf", b"port 6400\nmaxmemory-clients 5%\nio-threads 4\n");
    let conf = "\u{feff}# x\r\nbind 127.0.0.1 -::1\r\nport 1\r\nMaxMemory 2GB\r\nsave 60 1\r\n\
                requirepass \"a \\\"b\"\r\ninclude more.conf\r\n";
    let run =
        |words: [&str; 2], path| Command::new(binary()).args(words).arg(path).output().unwrap();
    let toml = run(["config", "translate"], node.write("redis.conf", conf.as_bytes())).stdout;
    assert!(run(["config", "check"], node.write("driftless.toml", &toml)).status.success());
    let toml = String::from_utf8(toml).unwrap();
    let settings = "bind = \"127.0.0.1\"\nio-threads = 3\nmaxmemory = \"2GB\"\nport = 6400\n\
                    password = 'a \"b'\n\n";
    assert!(toml.starts_with(settings), "{toml}");
    assert!(["# bind ::1:", "# save:", "# maxmemory-clients:"].iter().all(|it| toml.contains(it)));
    let hint = run(["serve", "--check"], "redis.conf".into()).stderr;
    assert!(String::from_utf8_lossy(&hint).contains("driftless config translate"));
}

#[test]
fn a_translation_follows_wildcards_and_warns_of_what_it_drops() {
    let place = driftless_tests::cluster::Cluster::empty(None);
    let folder = place.log_path(0).with_file_name("[etc]");
    std::fs::create_dir_all(folder.join("conf.d")).unwrap();
    let files = "tls-cert-file c\ntls-key-file k\ntls-ca-cert-file a\nport 2\n";
    for (name, text) in [
        ("redis.conf", "include conf.d/*.conf\ninclude none/*\nrename-command DEBUG x\n"),
        ("conf.d/1.conf", "port 1\ntls-cluster yes\ncluster-announce-hostname db.example.org\n"),
        ("conf.d/2.conf", files),
        ("conf.d/.3.conf", "timeout 3\n"),
    ] {
        std::fs::write(folder.join(name), text).unwrap();
    }
    let mut translate = Command::new(binary());
    let output = translate.args(["config", "translate"]).arg(folder.join("redis.conf")).output();
    let output = output.unwrap();
    let [toml, said] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    let settings = "tls-nodes = true\nadvertise-name = \"db.example.org\"\nport = 2\n";
    assert!(toml.starts_with(settings) && !toml.contains("timeout"), "{toml}");
    assert!(
        said.contains("leaves out rename-command") && said.contains("none/*: no file"),
        "{said}"
    );
}
