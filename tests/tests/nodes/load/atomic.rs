//! A load gives a key its whole value with its TTL, or leaves the key alone.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Write as _, pipe};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::spawn;

use driftless::backup::{Format, Writer};
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use redis::{Commands as _, Connection, cmd};

use super::Node;
use super::relay::relay;

/// With this request limit, a value above 512 KB is large.
const SMALL: &str = "--max-result-bytes=1048576";
/// The same, but a key can be its own draft for up to 2 MB.
const EVENTUAL: [&str; 2] = ["--max-result-bytes=4194304", "--eventual=0"];
const UNKNOWN: &[u8] = b"-UNKNOWN The outcome of the command is lost: it may be applied\r\n";

const LATER: i64 = 4_000_000_000_000;
const FORMER: State = (1, LATER + 1);
const MISSING: State = (0, -2);

/// The size and the deadline of a key.
type State = (i64, i64);

/// The name of each key, the command for its size, and its state after a load. The large ones
/// exceed the limit of a RENAME across partitions. One has a colocated prefix and fits no hash tag.
const KEYS: [(&str, &str, State); 5] = [
    ("app:hash", "HLEN", (2, LATER)),
    ("app:word", "STRLEN", (4, LATER)),
    ("rq:se}t", "SCARD", (12, LATER)),
    ("app:text", "STRLEN", (1_200_000, -1)),
    ("app:ended", "STRLEN", MISSING),
];

fn start(flags: &[&str]) -> Node {
    let node = Node(Cluster::start_steady(1, flags));
    until("the node serves", || node.cli(&["flushall"]).1.then_some(()));
    node
}

fn client(node: &Node) -> Connection {
    connect(&node.0.url(0)).unwrap()
}

/// Writes a backup of [`KEYS`] into the folder of a node.
fn backup(node: &Node, name: &str) -> PathBuf {
    let source = Node::start();
    let source = &mut client(&source);
    let text = "x".repeat(1_200_000);
    let members: Vec<_> = (0..12).map(|at| format!("{at}{}", &text[..100_000])).collect();
    let mut fill = redis::pipe();
    fill.hset_multiple("app:hash", &[("a", 1), ("b", 2)]).sadd("rq:se}t", members);
    fill.set("app:word", "word").set("app:text", &text).set("app:ended", &text);
    fill.exec(source).unwrap();
    let path = node.write(name, b"");
    let mut writer = Writer::create(&path, Format::of_name(&path), 0).unwrap();
    for (key, _, state) in KEYS {
        let payload: Vec<u8> = cmd("DUMP").arg(key).query(source).unwrap();
        let expires_at = if state == MISSING { Some(1_000) } else { state.1.try_into().ok() };
        writer.key(0, key.as_bytes(), &payload, expires_at).unwrap();
    }
    writer.finish().unwrap();
    path
}

/// Gives each key the state [`FORMER`].
fn reset(client: &mut Connection) {
    let mut all = redis::pipe();
    for (key, size, _) in KEYS {
        all.del(key);
        match size {
            "HLEN" => all.hset(key, "former", 1),
            "SCARD" => all.sadd(key, "former"),
            _ => all.set(key, "f"),
        };
        all.pexpire_at(key, FORMER.1);
    }
    all.exec(client).unwrap();
}

fn states(client: &mut Connection) -> [State; 5] {
    KEYS.map(|(key, size, _)| {
        redis::pipe().atomic().cmd(size).arg(key).pexpire_time(key).query(client).unwrap()
    })
}

/// The TTL of each key that the backup does not name.
fn drafts(client: &mut Connection) -> Vec<i64> {
    let mut names: Vec<String> = client.keys("*").unwrap();
    names.retain(|name| KEYS.iter().all(|(key, ..)| key != name));
    names.iter().map(|name| client.ttl(name).unwrap()).collect()
}

fn load_at(port: u16, file: &Path, flags: &[&str]) -> Output {
    let mut load = Command::new(binary());
    load.args(["cli", "-p", &port.to_string(), "--load"]).arg(file).args(flags).output().unwrap()
}

#[track_caller]
fn assert_loaded(node: &Node, output: &Output) {
    assert!(output.status.success(), "{output:?}");
    assert_eq!(states(&mut client(node)), KEYS.map(|(.., state)| state));
    assert_eq!(drafts(&mut client(node)), [0; 0]);
}

/// A load may be interrupted after any command, so this also shows what it then leaves.
#[test]
fn after_each_command_a_key_has_its_former_value_or_the_whole_new_one() {
    for (flags, name, has_drafts) in [
        ([SMALL, "--partitions=16"], "backup.resp", true),
        ([SMALL, "--partitions=1"], "backup.rdb", true),
        (EVENTUAL, "backup.resp", false),
    ] {
        let node = start(&flags);
        let mut observer = client(&node);
        reset(&mut observer);
        let seen = Arc::new(Mutex::new((observer, BTreeSet::new(), Vec::new())));
        let shared = Arc::clone(&seen);
        let port = relay(node.0.address(0), move |_, reply| {
            let (observer, all_states, ttls) = &mut *shared.lock().unwrap();
            all_states.extend(states(observer).into_iter().enumerate());
            ttls.extend(drafts(observer));
            Some(reply)
        });
        assert_loaded(&node, &load_at(port, &backup(&node, name), &[]));
        let (_, all_states, ttls) = &*seen.lock().unwrap();
        let allowed = (0..).zip(KEYS).flat_map(|(at, (.., state))| [(at, FORMER), (at, state)]);
        assert_eq!(*all_states, allowed.collect::<BTreeSet<_>>(), "{flags:?}");
        assert_eq!(!ttls.is_empty(), has_drafts, "{flags:?}");
        assert!(ttls.iter().all(|ttl| *ttl != -1 && *ttl <= 600), "{ttls:?}");
    }
}

#[test]
fn a_pipe_that_ends_within_a_value_leaves_the_former_one() {
    let node = start(&[SMALL]);
    for name in ["backup.resp", "backup.rdb"] {
        reset(&mut client(&node));
        let bytes = fs::read(backup(&node, name)).unwrap();
        let (input, mut output) = pipe().unwrap();
        // The set is whole, and most of the text has come.
        spawn(move || output.write_all(&bytes[..2_300_000]));
        let (said, is_loaded) = node.cli_reading(input.into(), &["--load", "-"]);
        assert!(!is_loaded, "{said}");
        let expected = [KEYS[0].2, KEYS[1].2, KEYS[2].2, FORMER, FORMER];
        assert_eq!(states(&mut client(&node)), expected, "{name}");
        assert_eq!(drafts(&mut client(&node)), [0; 0]);
    }
}

/// Loads a file, and replaces the reply to one write, or closes its connection. Returns `None` if
/// the load has fewer writes.
fn load_and_lose(
    node: &Node,
    file: &Path,
    lost: usize,
    reply: Option<&'static [u8]>,
) -> Option<Output> {
    reset(&mut client(node));
    let writes = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&writes);
    let port = relay(node.0.address(0), move |name, true_reply| {
        let is_write = name == b"EXEC" || name == b"SET" && true_reply == b"+OK\r\n";
        let is_lost = is_write && counted.fetch_add(1, Ordering::SeqCst) == lost;
        if is_lost { reply.map(<[u8]>::to_vec) } else { Some(true_reply) }
    });
    let output = load_at(port, file, &[]);
    (writes.load(Ordering::SeqCst) > lost).then_some(output)
}

#[test]
fn a_load_survives_the_lost_outcome_of_any_write() {
    for flags in [[SMALL, "--partitions=1"], EVENTUAL] {
        let node = start(&flags);
        let file = backup(&node, "backup.resp");
        let outputs = (0..).map_while(|lost| load_and_lose(&node, &file, lost, Some(UNKNOWN)));
        let loads = outputs.map(|output| assert_loaded(&node, &output)).count();
        assert!(loads >= KEYS.len(), "{loads} writes with {flags:?}");
        assert_loaded(&node, &load_and_lose(&node, &file, 2, None).unwrap());
    }
}

/// A late copy of the first part would delete the others.
#[test]
fn an_eventual_value_of_several_transactions_is_deleted_after_a_lost_outcome() {
    let node = start(&["--max-result-bytes=2097152", "--eventual=0"]);
    let file = backup(&node, "backup.resp");
    let output = load_and_lose(&node, &file, 2, Some(UNKNOWN)).unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("\"rq:se}t\": UNKNOWN"), "{said}");
    assert_eq!(states(&mut client(&node)), [KEYS[0].2, KEYS[1].2, MISSING, KEYS[3].2, MISSING]);
    assert_loaded(&node, &load_at(node.0.address(0).port(), &file, &[]));
}

#[test]
fn a_load_needs_no_right_to_drafts_or_transactions() {
    let node = start(&[SMALL]);
    let file = backup(&node, "backup.resp");
    for rules in ["~app:* ~rq:* +@all", "~* +@all -rename", "~* +@all -@transaction"] {
        reset(&mut client(&node));
        assert_eq!(node.ask(&format!("acl setuser ann reset on >a {rules}")), "OK");
        assert_loaded(&node, &load_at(node.0.address(0).port(), &file, &["--user=ann", "-a", "a"]));
    }
}

#[test]
fn a_refused_value_leaves_its_former_one_and_stops_no_other() {
    let node = start(&[SMALL]);
    reset(&mut client(&node));
    assert_eq!(node.ask("acl setuser ann on >a ~* +@all -hset -append"), "OK");
    let file = backup(&node, "backup.resp");
    let output = load_at(node.0.address(0).port(), &file, &["--user=ann", "-a", "a"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("\"app:hash\": NOPERM"), "{said}");
    assert_eq!(states(&mut client(&node)), [FORMER, KEYS[1].2, KEYS[2].2, FORMER, FORMER]);
    assert_eq!(drafts(&mut client(&node)), [0; 0]);
}

/// Another replica, or a crash, may keep any start of a long eventual transaction. Without the
/// right to MULTI, a client sees each of those.
#[test]
fn a_part_of_an_eventual_value_has_a_ttl() {
    let node = start(&EVENTUAL);
    let mut observer = client(&node);
    let pairs: Vec<_> = (0..1_200).map(|at| (at, at)).collect();
    let mut fill = redis::pipe();
    fill.hset_multiple("hash", &pairs).pexpire_at("hash", LATER).zadd_multiple("zset", &pairs);
    fill.sadd("set", Vec::from_iter(0..1_200));
    fill.set("text", "x".repeat(600_000)).pexpire_at("text", LATER);
    fill.exec(&mut observer).unwrap();
    let file = node.write("backup.resp", b"");
    assert!(node.cli(&["--save", &file.to_string_lossy()]).1);
    node.ask("flushall");
    assert_eq!(node.ask("acl setuser ann on >a ~* +@all -@transaction"), "OK");

    let sizes = [("hash", "HLEN"), ("zset", "ZCARD"), ("set", "SCARD"), ("text", "STRLEN")];
    let look = move |client: &mut Connection| -> [State; 4] {
        sizes.map(|(key, size)| {
            redis::pipe().atomic().cmd(size).arg(key).pexpire_time(key).query(client).unwrap()
        })
    };
    let seen = Arc::new(Mutex::new((observer, BTreeSet::new())));
    let shared = Arc::clone(&seen);
    let port = relay(node.0.address(0), move |_, reply| {
        let (observer, all_states) = &mut *shared.lock().unwrap();
        all_states.extend(look(observer).into_iter().enumerate());
        Some(reply)
    });
    let output = load_at(port, &file, &["--user=ann", "-a", "a", "--keys-only"]);
    assert!(output.status.success(), "{output:?}");
    let (observer, all_states) = &mut *seen.lock().unwrap();
    assert_eq!(look(observer), [(1_200, LATER), (1_200, -1), (1_200, -1), (600_000, LATER)]);
    let lasting = all_states.iter().filter(|(_, (_, deadline))| *deadline == -1);
    let lasting: Vec<_> = lasting.map(|(at, (size, _))| (sizes[*at].0, *size)).collect();
    // Only an existing key takes a TTL, so one element comes first.
    assert_eq!(lasting, [("hash", 1), ("zset", 1), ("zset", 1_200), ("set", 1), ("set", 1_200)]);
}

/// Saves what some commands have written, and deletes the keys.
fn saved(node: &Node, lines: &[&str]) -> PathBuf {
    for line in lines {
        assert_eq!(node.ask(line), "OK");
    }
    let file = node.write("backup.resp", b"");
    assert!(node.cli(&["--save", &file.to_string_lossy()]).1);
    node.ask("flushall");
    file
}

#[test]
fn a_load_goes_on_at_another_listed_node() {
    let node = start(&[]);
    let file = saved(&node, &["set a 1", "-n 1 set b 2", "acl setuser ann on >a ~* +@all"]);
    assert_eq!(node.ask("acl deluser ann"), "1");
    let is_down = AtomicBool::new(false);
    let has_lost_ping = Arc::new(AtomicBool::new(false));
    let noted = Arc::clone(&has_lost_ping);
    let first = relay(node.0.address(0), move |name, reply| {
        is_down.fetch_or(name == b"SET", Ordering::SeqCst);
        let is_down = is_down.load(Ordering::SeqCst);
        noted.fetch_or(is_down && name == b"PING", Ordering::SeqCst);
        (!is_down).then_some(reply)
    });
    let second = relay(node.0.address(0), move |_, reply| {
        until("the idle connection is lost", || has_lost_ping.load(Ordering::SeqCst).then_some(()));
        Some(reply)
    });
    let url = format!("redis://127.0.0.1:{first},127.0.0.1:{second}");
    let mut load = Command::new(binary());
    let output = load.args(["cli", "-u", &url, "--load"]).arg(file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!([node.ask("get a"), node.ask("-n 1 get b")], ["1", "2"]);
    assert_eq!(node.ask("acl users"), "ann default");
}

#[test]
fn a_load_that_gives_up_names_the_server_and_counts_what_it_has_written() {
    let node = start(&[]);
    let file = saved(&node, &["mset a 1 b 2 c 3"]);
    let writes = AtomicUsize::new(0);
    let port = relay(node.0.address(0), move |name, reply| {
        match writes.fetch_add(usize::from(name == b"SET"), Ordering::SeqCst) {
            2 if name == b"SET" => None,
            3 if name == b"SELECT" => Some(b"-NOAUTH Authentication required.\r\n".to_vec()),
            _ => Some(reply),
        }
    });
    let output = load_at(port, &file, &[]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains(&format!(":{port}: NOAUTH")) && said.contains("load again"), "{said}");
    // These are SELECT and two keys.
    assert!(output.stdout.starts_with(b"3 commands: 3 done, 0 failed"), "{output:?}");
}

#[test]
fn a_load_leaves_out_the_drafts_in_a_backup() {
    let node = start(&[]);
    node.load(&saved(&node, &["mset a 1 driftless:draft:0{a} 2"]), true, " 0 failed");
    assert_eq!(node.ask("keys *"), "a");
}
