//! The listener for lines: the examples in `examples/b.txt` and `c.txt`, against a real cluster.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT, until};
use driftless_tests::examples::{examples, matches};
use driftless_tests::info::leader;
use serde_json::{Value, json};

use crate::cluster_mode::counted;

/// A client of the listener.
struct Client {
    reader: BufReader<TcpStream>,
}

impl Client {
    fn new(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).expect("the port is open");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
        Self { reader: BufReader::new(stream) }
    }

    fn line(&mut self, line: &[u8]) -> String {
        let stream = self.reader.get_mut();
        stream.write_all(line).expect("the node listens");
        stream.write_all(b"\n").expect("the node listens");
        self.reply()
    }

    fn reply(&mut self) -> String {
        let mut reply = String::new();
        self.reader.read_line(&mut reply).expect("the node answers in time");
        reply
    }

    fn ask(&mut self, line: &str) -> Value {
        serde_json::from_str(&self.line(line.as_bytes())).expect("an answer is JSON")
    }
}

#[test]
fn the_examples_get_the_documented_replies() {
    let cluster = Cluster::start_steady(3, SEVERAL);
    let mut clients: Vec<_> = (0..3).map(|at| Client::new(cluster.lines_address(at))).collect();
    let files =
        [("b.txt", include_str!("examples/b.txt")), ("c.txt", include_str!("examples/c.txt"))];
    for (file, text) in files {
        let begun = Instant::now();
        for example in examples(text) {
            let mut reply = clients[example.node].ask(example.asked);
            let expected: Value = serde_json::from_str(example.reply).expect("an answer is JSON");
            // A TTL falls with each whole second that the examples have taken.
            if let (Some(left), Some(set)) = (reply["ttl"].as_u64(), expected["ttl"].as_u64())
                && (left..=left + begun.elapsed().as_secs()).contains(&set)
            {
                reply["ttl"] = set.into();
            }
            let line = example.line;
            let asked = example.asked;
            assert!(matches(&reply, &expected), "{file}:{line}: {asked}: {reply}");
        }
    }
    collections_are_json(&cluster, &mut clients[0]);
    servers_keys_and_stats(&cluster, &mut clients);
    all_clients_see_the_same_value(&cluster, &mut clients[0]);
    invalid_lines_are_refused(&cluster);
}

#[test]
fn a_write_with_options_of_redis_never_succeeds_without_them() {
    let cluster = Cluster::start(1, &["--mixed-port"]);
    let mut client = Client::new(cluster.address(0));
    for line in [
        "SET lock a NX EX 30",
        "set lock a px 30000",
        "SET lock 'a b' XX",
        r#"SET lock {"owner": "a"} NX"#,
        "SET lock a GET",
        "SET lock b IFEQ a",
        r#"{"command":"SET","key":"lock","value":"a","nx":true,"ttl":30}"#,
        r#"{"command":"SET","key":"lock","value":"a","EX":30}"#,
        r#"{"command":"EXPIRE","key":"lock","ttl":30,"gt":true}"#,
    ] {
        let reply = client.ask(line);
        assert!(reply["message"].as_str().is_some_and(|it| it.contains("args")), "{reply}");
        assert_eq!(client.ask("GET lock")["status"], "ERROR", "{line}");
    }
    for value in ["nx", "get my ex back", r#""a NX EX 30""#, r#"{"note": "a NX b"}"#] {
        assert_eq!(client.ask(&format!("SET text {value}"))["status"], "OK", "{value}");
        let stored = serde_json::from_str(value).unwrap_or_else(|_| json!(value));
        assert_eq!(client.ask("GET text")["value"], stored);
    }
    let lock = r#"{"command":"SET","key":"lock","value":"a","args":["NX","EX",30]}"#;
    let results = [(); 2].map(|()| client.ask(lock)["result"].clone());
    assert_eq!(results, [json!("OK"), Value::Null]);
}

fn collections_are_json(cluster: &Cluster, client: &mut Client) {
    let redis = redis::Client::open(cluster.url(1)).expect("the address is well formed");
    let mut redis = redis.get_connection().expect("the node takes connections");
    let mut run = |words: &[&str]| {
        redis::cmd(words[0]).arg(&words[1..]).exec(&mut redis).expect("it is done");
    };
    run(&["SADD", "set", "a", "2"]);
    assert_eq!(client.ask("GET set"), json!({"status": "OK", "value": ["a", "2"]}));
    let found = client.ask(r#"{"command":"GET","key":"set"}"#);
    assert_eq!((&found["value"], &found["ttl"]), (&json!(["a", "2"]), &Value::Null));
    run(&["DEL", "set"]);
}

/// Each key is on one server, and all servers know each other.
fn servers_keys_and_stats(cluster: &Cluster, clients: &mut [Client]) {
    for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        let line = json!({"command": "SET", "key": name, "value": name, "ttl": 100});
        assert_eq!(clients[0].ask(&line.to_string())["status"], "success");
    }
    let mut all = Vec::new();
    let mut with_ttl = 0;
    for (at, client) in clients.iter_mut().enumerate() {
        let id = at + 1;
        let servers = client.ask(r#"{"command": "SERVERS"}"#);
        assert_eq!(servers["total_servers"], cluster.len());
        assert_eq!(servers["servers"][at]["id"], id);
        assert_eq!(servers["servers"][at]["port"], cluster.lines_address(at).port());
        let keys = client.ask(r#"{"command": "KEYS"}"#);
        assert_eq!(keys["server_id"], id);
        let keys = keys["keys"].as_array().expect("keys are a list").clone();
        let stats = client.ask(r#"{"command": "STATS"}"#)["stats"].clone();
        assert_eq!(stats["total_keys"], keys.len(), "{stats}");
        with_ttl += stats["keys_with_ttl"].as_u64().expect("it is a number");
        all.extend(keys);
    }
    let mut names: Vec<_> = all.iter().filter_map(Value::as_str).collect();
    names.sort_unstable();
    assert_eq!(names, ["a", "b", "c", "d", "e", "f", "g", "h", "mykey", "n"]);
    assert_eq!(with_ttl, 8);
    let before = clients[0].ask(r#"{"command": "STATS"}"#)["stats"].clone();
    assert!(before["SET"].as_u64() >= Some(8), "{before}");
    clients[0].ask(r#"{"command": "GET", "key": "a"}"#);
    clients[0].ask("GET a");
    let after = clients[0].ask(r#"{"command": "STATS"}"#)["stats"]["GET"].as_u64();
    assert_eq!(after, before["GET"].as_u64().map(|gets| gets + 2), "for both kinds of lines");
}

/// All clients see the same text for a string, and other JSON as it was written.
fn all_clients_see_the_same_value(cluster: &Cluster, client: &mut Client) {
    let server = redis::Client::open(cluster.url(1)).expect("the address is well formed");
    let mut redis = server.get_connection().expect("the node takes connections");
    let mut get = |key: &str| -> String {
        redis::cmd("GET").arg(key).query(&mut redis).expect("it is there")
    };
    client.ask(r#"SET s "Alice""#);
    assert_eq!(get("s"), "Alice");
    client.ask(r#"SET o {"b":1.50,"a":[]}"#);
    assert_eq!(get("o"), r#"{"b":1.50,"a":[]}"#);
    client.ask(r#"{"command": "SET", "key": "c", "value": "123"}"#);
    assert_eq!(get("c"), "123");
    assert_eq!(client.line(b"GET o"), "{\"status\":\"OK\",\"value\":{\"b\":1.50,\"a\":[]}}\n");
}

fn invalid_lines_are_refused(cluster: &Cluster) {
    let mut client = Client::new(cluster.lines_address(0));
    for line in [&b"\xff\xfe"[..], b"{\"command\": 1}", b"{\"", b"GET a b", b"SET"] {
        let reply = client.line(line);
        assert!(reply.to_ascii_lowercase().contains("\"status\":\"error\""), "{reply}");
    }
    // A line without an end is refused before it uses much memory.
    let mut endless = Client::new(cluster.lines_address(0));
    let chunk = vec![b'x'; 1 << 20];
    for _ in 0..16 {
        if endless.reader.get_mut().write_all(&chunk).is_err() {
            break;
        }
    }
    assert!(endless.reply().contains("a line has at most"), "the answer names the limit");
    assert_eq!(endless.reply(), "", "the connection is closed");
    assert_eq!(client.ask("PING")["status"], "OK", "other clients are served");
}

#[test]
fn a_follower_can_reject_commands() {
    let cluster = Cluster::start(3, &["--followers", "reject", "--partitions", "1"]);
    let mut clients: Vec<_> = (0..3).map(|at| Client::new(cluster.lines_address(at))).collect();
    let primary = until("one node says that it is primary", || {
        (0..3).find(|&at| clients[at].ask("STATUS")["role"] == "primary")
    });
    let message = format!("Not primary: this key is served by node{}", primary + 1);
    for (at, client) in clients.iter_mut().enumerate() {
        let expected = if at == primary {
            json!({"status": "OK", "message": "Key 'k' set"})
        } else {
            json!({"status": "ERROR", "message": message})
        };
        // A follower may not know its leader yet.
        let asked = || Some(client.ask("SET k v")).filter(|reply| *reply == expected);
        until("a follower knows its leader", asked);
    }
}

#[test]
fn a_secondary_serves_reads_after_readonly_while_its_data_is_fresh() {
    let mut cluster = Cluster::start_steady(3, &["--followers=reject", "--max-staleness-ms=1500"]);
    let primary = leader(&cluster);
    let [secondary, third] = [1, 2].map(|step| (primary + step) % 3);
    assert_eq!(Client::new(cluster.lines_address(primary)).ask("SET k [1]")["status"], "OK");
    let mut client = Client::new(cluster.lines_address(secondary));
    let refusal = format!("Not primary: this key is served by node{}", primary + 1);
    assert_eq!(client.ask("GET k")["message"], refusal);

    assert_eq!(client.ask("readonly"), json!({"status": "OK", "max_staleness_ms": 1500}));
    until("the secondary has read its own copy", || {
        let has_value = client.ask("GET k")["value"] == json!([1]);
        (has_value && counted(&cluster, secondary, "driftless_stale_reads_total ") > 0)
            .then_some(())
    });
    assert_eq!(client.ask(r#"{"command": "STRLEN", "key": "k"}"#)["status"], "success");
    for write in ["SET k 2", "DELETE k", r#"{"command": "FLUSHDB"}"#] {
        assert_eq!(client.ask(write)["message"], refusal, "{write}");
    }
    assert_eq!(client.ask("READWRITE"), json!({"status": "OK", "max_staleness_ms": 0}));
    assert_eq!(client.ask("GET k")["message"], refusal);

    assert_eq!(client.ask(r#"{"command": "READONLY"}"#)["max_staleness_ms"], 1500);
    cluster.kill(third);
    cluster.kill(primary);
    let alone_since = Instant::now();
    let bound = Duration::from_millis(1_500);
    until("the copy is too old", || (alone_since.elapsed() > bound).then_some(()));
    let stream = client.reader.get_mut();
    stream.set_read_timeout(Some(bound)).unwrap();
    stream.write_all(b"GET k\n").unwrap();
    assert!(client.reader.fill_buf().is_err(), "the read waits for a primary");
}

#[test]
fn a_json_request_needs_no_line_break() {
    let cluster = Cluster::start_steady(1, &[]);
    let mut client = Client::new(cluster.lines_address(0));
    let set = json!({"command": "SET", "key": "k", "value": "}".repeat(100_000)});
    let length = json!({"command": "STRLEN", "key": "k"});
    client.reader.get_mut().write_all(format!("{set}{length:#}").as_bytes()).unwrap();
    assert!(client.reply().contains("Key set successfully"));
    assert!(client.reply().contains(r#""result":100000"#));
    assert_eq!(client.ask("\r\nPING")["message"], "PONG", "a late line break gets no reply");
}

#[test]
fn a_shutdown_by_a_line_needs_the_password() {
    let cluster = Cluster::start(1, &["--password", "secret"]);
    let mut client = Client::new(cluster.lines_address(0));
    assert_eq!(client.ask("GET a")["message"], "Authentication required");
    for line in ["READONLY", r#"{"command": "LLEN", "key": "a"}"#] {
        assert_eq!(client.ask(line)["message"], "Authentication required");
    }
    assert_eq!(client.ask("SHUTDOWN")["message"], "Authentication required");
    assert_eq!(client.ask("AUTH wrong")["message"], "Wrong password");
    assert_eq!(client.ask(r#"{"command": "AUTH", "password": "secret"}"#)["status"], "success");
    assert_eq!(client.ask("SET a 1")["status"], "OK");
    assert_eq!(client.ask("SHUTDOWN")["message"], "Shutting down");
    until("the node is gone", || {
        TcpStream::connect(cluster.lines_address(0))
            .map_or(Some(()), |stream| stream.shutdown(Shutdown::Both).ok().and(None))
    });
}

#[test]
fn a_reply_names_no_server_whose_death_its_node_has_noticed() {
    let mut cluster = crate::eventual::start(3, &["--engines=1"]);
    let server_at = |client: &mut Client| {
        let reply = client.ask(r#"{"command":"SET","key":"k","value":"v"}"#);
        reply["server_id"].as_u64().expect("a node serves") as usize - 1
    };
    let dead = server_at(&mut Client::new(cluster.lines_address(0)));
    let other = (dead + 1) % 3;
    let mut client = Client::new(cluster.lines_address(other));
    let warning = "no heartbeats from a node";
    let node = format!("node={}", dead + 1);
    let warnings = |cluster: &Cluster| {
        cluster.log(other).lines().filter(|it| it.contains(warning) && it.contains(&node)).count()
    };
    let before = warnings(&cluster);
    server_at(&mut client);
    cluster.kill(dead);
    until("the node notices the crash", || (warnings(&cluster) > before).then_some(()));
    assert_ne!(server_at(&mut client), dead);
}
