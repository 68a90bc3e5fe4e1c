//! `driftless follow` and `compare`, with a mock primary.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::thread::spawn;

use driftless_tests::cluster::{TIMEOUT, binary, until};
use driftless_tests::running::Running;
use rustix::process::Signal;
use serde_json::Value;

use super::{Node, arrays, file};

/// Replies to the handshake, and leaves the rest of each link to the test.
pub(super) struct Primary {
    pub(super) address: String,
    links: Receiver<(String, TcpStream)>,
    facts: Arc<Mutex<Facts>>,
}

#[derive(Default)]
struct Facts {
    /// The text of INFO. `#` stands for the number of the connection.
    info: String,
    /// The port of the primary, if it plays a Sentinel.
    monitored: String,
    /// The reply to FT.INFO for its only index, `accounts`.
    index: Option<Vec<u8>>,
    /// The reply to the transaction that reads a key.
    copy: Vec<u8>,
}

impl Primary {
    pub(super) fn start() -> Self {
        let (listener, address) = listen();
        let (tell, links) = channel();
        let facts = Arc::<Mutex<Facts>>::default();
        let shared = Arc::clone(&facts);
        spawn(move || {
            for (number, mut link) in listener.incoming().flatten().enumerate() {
                let mut bytes = [0; 1024];
                while let Ok(count @ 1..) = link.read(&mut bytes) {
                    let text = String::from_utf8_lossy(&bytes[..count]);
                    let lines = text.lines().filter(|line| !line.starts_with('*'));
                    let words: Vec<_> = lines.skip(1).step_by(2).collect();
                    let Facts { info, monitored, index, copy } =
                        &*shared.lock().expect("no thread panics");
                    let info = info.replace('#', &number.to_string());
                    let _ = link.write_all(&match words[..] {
                        ["AUTH", ..] => b"-WRONGPASS invalid username-password pair\r\n".to_vec(),
                        ["INFO", _] => format!("${}\r\n{info}\r\n", info.len()).into_bytes(),
                        ["SENTINEL", "MASTERS"] => [b"*1\r\n", &*arrays(&["name main"])].concat(),
                        ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main"] => {
                            arrays(&[&format!("127.0.0.1 {monitored}")])
                        }
                        ["FT._LIST"] if index.is_some() => arrays(&["books"]),
                        ["FT.INFO", "books"] => index.clone().expect("it was listed"),
                        ["SELECT", _, "MULTI", ..] => [b"+OK\r\n".repeat(5), copy.clone()].concat(),
                        ["PSYNC", ..] => {
                            let _ = tell.send((words.join(" "), link));
                            break;
                        }
                        _ => b"+OK\r\n".to_vec(),
                    });
                }
            }
        });
        Self { address, links, facts }
    }

    /// Sets the lines of INFO.
    pub(super) fn tells(&self, lines: &[&str]) {
        self.facts.lock().expect("no thread panics").info = lines.join("\r\n");
    }

    pub(super) fn has_index(&self, info: Vec<u8>) {
        self.facts.lock().expect("no thread panics").index = Some(info);
    }

    /// Lets a key without a TTL have this payload at an offset of the stream.
    pub(super) fn has_at(&self, offset: usize, payload: &[u8]) {
        let info = format!("master_replid:one\r\nmaster_repl_offset:{offset}\r\n");
        let bulk =
            |bytes: &[u8]| [format!("${}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat();
        let copy = [b"*3\r\n:-1\r\n".to_vec(), bulk(payload), bulk(info.as_bytes())].concat();
        self.facts.lock().expect("no thread panics").copy = copy;
    }

    pub(super) fn monitors(&self, primary: &Self) {
        let port = primary.address.trim_start_matches("127.0.0.1:");
        port.clone_into(&mut self.facts.lock().expect("no thread panics").monitored);
    }

    /// Waits for a request, and replies.
    pub(super) fn serve(&self, request: &str, reply: &[&[u8]]) -> TcpStream {
        let (found, mut link) = self.links.recv_timeout(TIMEOUT).expect("the follower connects");
        assert_eq!(found, request);
        link.write_all(&reply.concat()).expect("the follower reads");
        link
    }
}

pub(super) fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it has an address").to_string();
    (listener, address)
}

/// A full synchronization at offset 0. Some hosted services add words to the reply.
pub(super) fn snapshot(name: &str) -> Vec<u8> {
    let rdb = fs::read(file(name)).expect("it is there");
    [format!("\n+FULLRESYNC one 0 more\r\n\n${}\r\n", rdb.len()).into_bytes(), rdb].concat()
}

/// A running tool, and the file with its output.
pub(super) struct Tool(Running, PathBuf);

impl Tool {
    pub(super) fn start(node: &Node, arguments: &[&str]) -> Self {
        Self::at(node, &node.0.address(0).port().to_string(), arguments)
    }

    fn at(node: &Node, port: &str, arguments: &[&str]) -> Self {
        let paths = (0..100).map(|it| node.0.log_path(0).with_extension(format!("tool{it}")));
        let mut created = paths.filter_map(|path| Some((fs::File::create_new(&path).ok()?, path)));
        let (output, path) = created.next().expect("the folder takes files");
        let mut tool = Command::new(binary());
        tool.args(arguments).args(["-p", port]);
        tool.stderr(output.try_clone().expect("it is open")).stdout(output);
        Self(Running::start(&mut tool), path)
    }

    /// Waits for a text.
    pub(super) fn says(&self, text: &str) {
        until(text, || fs::read_to_string(&self.1).ok().filter(|said| said.contains(text)));
    }

    /// The most memory that it has used so far.
    #[cfg(target_os = "linux")]
    pub(super) fn peak_bytes(&self) -> usize {
        let status = fs::read_to_string(format!("/proc/{}/status", self.0.id())).expect("it runs");
        let peak = status.split_whitespace().skip_while(|it| *it != "VmHWM:").nth(1);
        1_024 * peak.and_then(|it| it.parse::<usize>().ok()).expect("Linux shows the peak")
    }

    pub(super) fn ends(mut self, succeeds: bool, says: &str) {
        let status = self.0.await_end();
        let said = fs::read_to_string(&self.1).expect("it is text");
        assert!(status.success() == succeeds && said.contains(says), "{said}");
    }
}

pub(super) fn wait_for(node: &Node, question: &str, reply: &str) {
    until(question, || (node.ask(question) == reply).then_some(()));
}

#[test]
fn a_follower_resumes_where_it_was_and_lets_no_key_expire_before_the_cutover() {
    let primary = Primary::start();
    let node = Node::start();
    let follow = ["follow", &primary.address];
    let first = arrays(&["SELECT 3", "SET kept 1 PXAT 1000", "SET ends 1 PXAT 1000", "INCR n"]);
    let second = arrays(&["MULTI", "INCR n", "PERSIST kept", "RPUSH l a b c", "RPOP l 2", "EXEC"]);
    let follower = Tool::start(&node, &follow);
    let link = primary.serve("PSYNC ? -1", &[&snapshot("valkey-9.1.rdb"), &first]);
    wait_for(&node, "-n 3 get n", "1");
    drop(link);
    let behind_first = format!("PSYNC one {}", first.len() + 1);
    let _link = primary.serve(&behind_first, &[b"+CONTINUE\r\n", &second[..second.len() - 3]]);
    let successor = Tool::start(&node, &follow);
    let _link = primary.serve(&behind_first, &[b"+CONTINUE two\r\n", &second]);
    follower.ends(false, "another follower has taken over");
    wait_for(&node, "-n 3 lrange l 0 -1", "a");
    drop(successor);
    let follower = Tool::start(&node, &follow);
    let request = format!("PSYNC two {}", first.len() + second.len() + 1);
    let _link = primary.serve(&request, &[b"+CONTINUE\r\n"]);
    Tool::start(&node, &["follow", "--finish"]).ends(true, "");
    follower.ends(true, "");
    assert_eq!(node.ask("-n 3 mget n kept ends three"), "2 1 3");
    assert_eq!(node.ask("pexpiretime text"), "4000000000000");
    assert_eq!(node.ask("hpexpiretime hash fields 2 a b"), "4000000000001 -1");
}

/// Each transaction costs a few round trips, so their number decides the speed between regions.
#[test]
fn a_follower_that_lags_applies_megabytes_in_each_transaction() {
    let primary = Primary::start();
    let node = Node::start();
    let _follower = Tool::start(&node, &["follow", &primary.address]);
    let mut link = primary.serve("PSYNC ? -1", &[&snapshot("redis-6.2.rdb")]);
    link.write_all(&arrays(&["SET first 1"])).expect("the follower reads");
    wait_for(&node, "get first", "1");
    let transactions = || {
        let checkpoint: Value = serde_json::from_str(&node.ask("get driftless:follow")).unwrap();
        checkpoint["stamp"][1].as_u64().unwrap()
    };
    let before = transactions();
    // The stream waits in the spool while the node is paused.
    node.0.signal(0, Signal::STOP);
    let value = "v".repeat(100_000);
    for key in 0..320 {
        link.write_all(&arrays(&[&format!("SET {key} {value}")])).expect("the follower reads");
    }
    node.0.signal(0, Signal::CONT);
    wait_for(&node, "strlen 319", "100000");
    let count = transactions() - before;
    assert!(count < 32, "32 MB take {count} transactions");
}

/// A proxy cuts the link at a transaction, and delivers that before its retry, or during it.
#[test]
fn a_transaction_without_a_reply_is_applied_once() {
    for is_late in [false, true] {
        let primary = Primary::start();
        let node = Node::start();
        let (proxy, address) = listen();
        let port = address.rsplit(':').next().expect("it has a port");
        let _follower = Tool::at(&node, port, &["follow", &primary.address]);
        std::thread::scope(|scope| {
            let relay = || {
                let client = proxy.accept().expect("the follower connects").0;
                let server = TcpStream::connect(node.0.address(0)).expect("the node listens");
                let [mut from, mut to] = [&server, &client].map(|it| it.try_clone().unwrap());
                spawn(move || std::io::copy(&mut from, &mut to));
                (client, server)
            };
            let stream = [snapshot("redis-6.2.rdb"), arrays(&["INCR n"])].concat();
            let link = scope.spawn(move || primary.serve("PSYNC ? -1", &[&stream]));
            let (client, mut old) = relay();
            let held = forward_until(b"INCR", &client, &old);
            client.shutdown(Shutdown::Both).expect("it is open");
            let (client, mut new) = relay();
            let retry = if is_late { forward_until(b"INCR", &client, &new) } else { Vec::new() };
            old.write_all(&held).expect("the node reads");
            wait_for(&node, "get n", "1");
            new.write_all(&retry).expect("the node reads");
            let mut link = link.join().expect("it has served");
            link.write_all(&arrays(&["SET last 1"])).expect("the follower reads");
            forward_until(b"last", &client, &new);
        });
        assert_eq!(node.ask("get n"), "1");
    }
}

/// Returns the first chunk with this word, instead of forwarding it.
fn forward_until(word: &[u8], mut from: &TcpStream, mut to: &TcpStream) -> Vec<u8> {
    let mut bytes = vec![0; 1 << 16];
    loop {
        let count = from.read(&mut bytes).ok().filter(|it| *it > 0).expect("the follower goes on");
        if bytes[..count].windows(word.len()).any(|it| it == word) {
            return bytes[..count].to_vec();
        }
        to.write_all(&bytes[..count]).expect("the node reads");
    }
}

#[test]
fn flushes_and_new_snapshots_replace_the_keys() {
    let primary = Primary::start();
    let node = Node::start();
    let _follower = Tool::start(&node, &["follow", &primary.address]);
    let stream = arrays(&["SET gone 1", "FLUSHDB", "SWAPDB 0 3", "SET stale 1"]);
    let link = primary.serve("PSYNC ? -1", &[&snapshot("redis-6.2.rdb"), &stream]);
    wait_for(&node, "mget stale three", "1 3");
    assert_eq!(node.ask("-n 3 dbsize"), "0");
    drop(link);
    let rdb = fs::read(file("dump.rdb")).expect("it is there");
    let mark = [b'f'; 40];
    let diskless: [&[u8]; 5] = [b"+FULLRESYNC new 7\r\n$EOF:", &mark, b"\r\n", &rdb, &mark];
    let _link = primary.serve(&format!("PSYNC one {}", stream.len() + 1), &diskless);
    wait_for(&node, "hget h f", "v");
    assert_eq!(node.ask("exists stale three"), "0");
}

#[test]
fn obstacles_stop_the_follower_with_their_names() {
    let primary = Primary::start();
    let node = Node::start();
    let follow = ["follow", &primary.address];
    Tool::start(&node, &["follow", &format!("redis://x@{}", follow[1])]).ends(false, "WRONGPASS");
    node.ask("-n 2 set old 1");
    Tool::start(&node, &follow).ends(false, "keyspace 2 has keys");
    let then = |lines: &[&str]| [snapshot("redis-6.2.rdb"), arrays(lines)].concat();
    for (reply, says, keys) in [
        (b"-ERR unknown command\r\n".to_vec(), "PSYNC is refused", "0"),
        (snapshot("redis-8.8.rdb"), "module type vectorset", "0"),
        (then(&["SET a 1", "BF.ADD j 1", "SET b 1"]), "cannot apply BF.ADD \"j\"", "2"),
        (then(&["SELECT 16", "SET a 1"]), "database 16", "1"),
        (then(&[&format!("XADD s {0}-{0} f v", u64::MAX), "XADD s * f v"]), "XADD \"s\": ERR", "1"),
    ] {
        node.ask("flushall");
        let follower = Tool::start(&node, &follow);
        let _link = primary.serve("PSYNC ? -1", &[&reply]);
        follower.ends(false, says);
        assert_eq!(node.ask("exists text a b"), keys, "{says}");
    }
    Tool::start(&node, &follow).ends(false, "cannot apply XADD");
    Tool::start(&node, &["follow", "--finish"]).ends(false, "cannot apply XADD");
}

#[test]
fn compare_names_each_kind_of_difference() {
    let source = Node::start();
    let target = Node::start();
    let compare = ["compare", &source.0.url(0)];
    source.load(&file("valkey-9.1.rdb"), true, "");
    for (change, says) in [
        ("ping", ""),
        ("del text", "\"text\": only the source has it"),
        ("-n 7 set more 1", "keyspace 7, \"more\": only the target has it"),
        ("lmove list list left right", "\"list\": the values differ"),
        ("zincrby zset 1 m", "\"zset\": the values differ"),
        ("xack stream g 1-1", "\"stream\": the values differ"),
        ("pexpireat text 4000000009000", "\"text\": the TTLs differ"),
        ("hpersist hash fields 1 a", "\"hash\": the TTLs differ"),
        ("function flush", "the function libraries differ"),
    ] {
        target.ask("flushall");
        target.load(&file("valkey-9.1.rdb"), true, "");
        target.ask(change);
        Tool::start(&target, &compare).ends(says.is_empty(), says);
    }
}
