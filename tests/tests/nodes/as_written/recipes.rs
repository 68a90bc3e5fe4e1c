//! The start commands of `docs/recipes.md`, and what users then do.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::sync::atomic::{AtomicU8, Ordering};

use driftless_tests::cargo::root;
use driftless_tests::cluster::{free_port, until};
use driftless_tests::http::Kept;
use driftless_tests::info::connect;
use driftless_tests::launched::ports_in_a_row;
use driftless_tests::running::Running;
use serde_json::{Value, json};

use crate::as_written::{Folder, assert_has, run, say};

/// The nodes of a recipe. They have a loopback address of their own, because they find each other
/// at default ports. Free ports replace those of their command lines.
pub(crate) struct Nodes {
    host: Ipv4Addr,
    ports: BTreeMap<u16, u16>,
    lines: Vec<String>,
    processes: Vec<Running>,
    pub(crate) folder: Folder,
    variables: &'static [(&'static str, &'static str)],
}

impl Nodes {
    /// Starts a recipe, with a short grace period.
    fn start(heading: &str) -> Self {
        Self::start_lines(lines_of(heading), &[("DRIFTLESS_GRACE_S", "2s")])
    }

    pub(crate) fn start_lines(lines: Vec<String>, variables: &'static [(&str, &str)]) -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(1);
        let [.., high, low] = std::process::id().to_be_bytes();
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let mut nodes = Self {
            host: Ipv4Addr::new(127, high, low, 100 + number),
            ports: BTreeMap::new(),
            lines,
            variables,
            processes: Vec::new(),
            folder: Folder::new(&format!("recipe{number}")),
        };
        nodes.processes = (0..nodes.lines.len()).map(|at| nodes.spawn(at)).collect();
        nodes
    }

    fn spawn(&mut self, at: usize) -> Running {
        let line = self.lines[at].clone();
        let words: Vec<_> = line.split(' ').map(|word| self.on_free_port(word)).collect();
        let mut command = self.folder.command(&words.join(" "));
        command.env("DRIFTLESS_BIND", self.host.to_string()).envs(self.variables.iter().copied());
        command.env("DRIFTLESS_PORT", self.at(6_379 + at as u16).port().to_string());
        if !line.contains("--gateway") {
            command.env("DRIFTLESS_HTTP_PORT", self.at(8_001 + at as u16).port().to_string());
        }
        let log = File::create(self.folder.0.join(format!("{at}.log"))).unwrap();
        Running::start(command.stdout(Stdio::null()).stderr(log))
    }

    fn on_free_port(&mut self, word: &str) -> String {
        match (word.strip_prefix("localhost:").map(str::parse), word.parse()) {
            (Some(Ok(port)), _) => self.at(port).to_string(),
            (_, Ok(port @ 1_024..)) => self.at(port).port().to_string(),
            _ => word.to_owned(),
        }
    }

    /// The address that stands for a port of the manual.
    pub(crate) fn at(&mut self, port: u16) -> SocketAddr {
        (self.host, *self.ports.entry(port).or_insert_with(free_port)).into()
    }

    pub(crate) fn kill(&mut self, at: usize) {
        self.processes[at].kill().unwrap();
        self.processes[at].wait().unwrap();
    }

    /// Starts the nodes below another heading.
    fn add(&mut self, heading: &str) {
        for line in lines_of(heading) {
            self.lines.push(line);
            let process = self.spawn(self.processes.len());
            self.processes.push(process);
        }
    }

    /// Waits until the cluster has this many nodes, and no problem.
    fn await_healthy(&mut self, count: usize) {
        self.until(8_001, "GET /status", |all| {
            all["problems"] == json!([]) && all["nodes"][count - 1].is_object()
        });
    }

    /// Types lines at a prompt that is given the first three servers.
    fn prompt(&mut self, lines: &str) -> String {
        let servers = [7_001, 7_002, 7_003].map(|port| self.at(port).to_string()).join(",");
        run(&mut self.folder.command(&format!("cli --servers {servers}")), lines.as_bytes())
    }

    fn restart(&mut self, at: usize) {
        self.processes[at] = self.spawn(at);
    }

    /// Repeats a request until it succeeds, and its reply is as wanted.
    pub(crate) fn until(
        &mut self,
        port: u16,
        request: &str,
        wanted: impl Fn(&Value) -> bool,
    ) -> Value {
        let words: Vec<_> = request.splitn(3, ' ').chain([""]).collect();
        let address = self.at(port);
        let json = [("content-type", "application/json")];
        until(request, || {
            let reply =
                Kept::connect(address).ok()?.ask(words[0], words[1], &json, words[2].as_bytes());
            Some(reply.ok().filter(|reply| reply.status == 200)?.json()).filter(&wanted)
        })
    }

    fn ask(&mut self, port: u16, request: &str) -> Value {
        self.until(port, request, |_| true)
    }

    /// Waits until exactly these nodes hold the eventual keys, each key at two of them.
    fn await_holders(&mut self, port: u16, holders: &[&str]) {
        self.until(port, "GET /ring/status", |ring| {
            let rows = ring["eventual"]["partitions"].as_array().into_iter().flatten();
            let copies = rows.clone().filter_map(|row| row["replicas"].as_array()).flatten();
            let names: BTreeSet<_> = copies.clone().filter_map(Value::as_str).collect();
            names.iter().eq(holders)
                && copies.count() == 2 * 16
                && rows.clone().all(|row| row["moving_to"].is_null())
        });
    }

    fn put_keys(&mut self, port: u16) {
        for number in 0..KEYS {
            self.ask(port, &format!("POST /put {}", json!({"key": key(number), "value": number})));
        }
    }

    fn await_keys(&mut self, port: u16) {
        for number in 0..KEYS {
            self.until(port, &format!("GET /get/{}", key(number)), |got| got["value"] == number);
        }
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // The nodes end before their folder is removed.
        self.processes.clear();
    }
}

/// The first block of commands below a heading.
pub(crate) fn lines_of(heading: &str) -> Vec<String> {
    let page = fs::read_to_string(root().join("docs/recipes.md")).unwrap();
    let (_, section) = page.split_once(&format!("## {heading}\n")).expect("it is a recipe");
    let block = section.split("```").nth(1).expect("a recipe has commands").lines();
    block.filter_map(|it| Some(it.strip_prefix("driftless ")?.into())).collect()
}

const KEYS: u32 = 30;

fn key(number: u32) -> String {
    format!("user:{number}")
}

/// Waits until a node has a role, and returns its status.
fn await_role(address: SocketAddr, role: &str) -> Value {
    until(role, || say(address, "STATUS").filter(|status| status["role"] == role))
}

#[test]
fn the_always_writable_store_takes_writes_at_its_last_node() {
    let mut nodes = Nodes::start("An always-writable store");
    let members = nodes.until(8_001, "GET /membership", |all| all["node-3"].is_object());
    assert!(members["node-3"]["addr"].is_string() && members["node-3"]["timestamp"].is_u64());
    nodes.await_healthy(3);
    nodes.kill(1);
    nodes.kill(2);
    nodes.put_keys(8_001);
    nodes.await_keys(8_001);
}

#[test]
fn the_primary_leads_whenever_it_is_up() {
    let mut nodes = Nodes::start("A primary with two secondaries");
    let [first, second, third] = [6_379, 6_380, 6_381].map(|port| nodes.at(port));
    assert_eq!(await_role(first, "primary")["node_id"], "node1");
    let set = r#"SET user:1 {"name":"Alice","age":30}"#;
    until("the primary takes a write", || say(first, set).filter(|it| it["status"] == "OK"));
    let refusal = "Not primary: this key is served by node1";
    until(refusal, || say(second, "GET user:1").filter(|it| it["message"] == refusal));
    let mut redis = connect(&format!("redis://{second}/")).unwrap();
    assert_eq!(redis::cmd("EXISTS").arg("user:1").query(&mut redis), Ok(1));

    nodes.kill(0);
    let read = |at| say(at, "GET user:1").filter(|it| it["value"]["age"] == 30);
    until("a secondary takes over", || read(second).or_else(|| read(third)));
    nodes.restart(0);
    until("the primary leads again", || read(first));
    assert_eq!(say(third, "SHUTDOWN").unwrap()["status"], "OK");
    assert!(until("the node ends", || nodes.processes[2].try_wait().unwrap()).success());
}

#[test]
fn one_command_starts_a_primary_with_two_secondaries() {
    /// Stops the cluster, also after a failure.
    struct Started(Folder);
    impl Drop for Started {
        fn drop(&mut self) {
            run(&mut self.0.command("cluster --action stop"), b"");
        }
    }
    let started = Started(Folder::new("action"));
    let port = ports_in_a_row(3);
    let act = |words: &str| run(&mut started.0.command(&format!("cluster --action {words}")), b"");
    assert_has(&act(&format!("start --detach --first-port {port}")), "cluster of 3 nodes");
    await_role((Ipv4Addr::LOCALHOST, port).into(), "primary");
    assert_eq!(act("status").matches(" up ").count(), 3);
}

#[test]
fn the_sharded_cache_spreads_its_keys_and_replaces_a_dead_node() {
    let mut nodes = Nodes::start("A sharded cache");
    nodes.await_healthy(3);
    nodes.put_keys(8_001);
    let said = nodes
        .prompt("servers\nset a Ann Lee\nexpire a 300\nget a  # soon gone\nkeys\nstats\nexit\n");
    for part in ["Sharding: Enabled", "Value: Ann Lee\n", "TTL: 300 seconds", "Goodbye!"] {
        assert_has(&said, part);
    }
    assert!(!said.contains("Keys (0)") && !said.contains("ERROR"), "{said}");

    nodes.kill(1);
    nodes.await_holders(8_001, &["node-1", "node-3"]);
    nodes.await_keys(8_003);
    nodes.restart(1);
    nodes.await_holders(8_001, &["node-1", "node-2", "node-3"]);
    nodes.await_keys(8_002);
}

#[test]
fn the_prompt_finds_a_fourth_server_of_the_sharded_cache() {
    let mut nodes = Nodes::start_lines(lines_of("A sharded cache"), &[]);
    nodes.await_healthy(3);
    nodes.put_keys(8_001);
    assert_has(&nodes.prompt("hset cart:7 apples 3\nhgetall cart:7\n"), "  apples: 3\n");
    assert_has(&nodes.prompt("rpush jobs a\n"), "not available in an eventual keyspace");

    nodes.add("A fourth server");
    nodes.await_holders(8_001, &["node-1", "node-2", "node-3", "node-4"]);
    until("the fourth server has keys", || nodes.prompt("keys 4\n").find("user:"));
    until("each key is listed once", || {
        (nodes.prompt("keys\n").matches("user:").count() == KEYS as usize).then_some(())
    });
    assert_has(&nodes.prompt("servers\n"), &format!("Server 4: {}", nodes.at(7_004)));
}

#[test]
fn the_sharded_cache_with_consensus_has_lists_and_survives_a_failure() {
    let mut nodes = Nodes::start_lines(lines_of("With lists"), &[]);
    nodes.await_healthy(3);
    assert_has(&nodes.prompt("rpush jobs resize \"send mail\"\n"), "  Result: 2\n");
    nodes.add("A fourth server");
    nodes.await_healthy(4);
    nodes.kill(0);
    let list = "  1) resize\n  2) send mail\n";
    until("the list is read", || nodes.prompt("lrange jobs 0 -1\n").find(list));
}

#[test]
fn stores_behind_gateways_share_the_keys_and_a_dead_one_leaves_the_ring() {
    let mut nodes = Nodes::start("Gateways before stores");
    let stores = ["kvstore-A", "kvstore-B", "kvstore-C"];
    nodes.await_holders(8_000, &stores);
    assert_eq!(nodes.ask(8_001, "GET /health")["node_id"], "gateway-2");
    assert_eq!(nodes.ask(8_082, "GET /health")["node_id"], "kvstore-C");
    nodes.put_keys(8_080);
    let server = |number| nodes.ask(8_000, &format!("GET /nodes/{}", key(number)));
    let servers: BTreeSet<_> =
        (0..KEYS).map(server).map(|it| it["node"]["node_id"].to_string()).collect();
    assert!(servers.iter().map(|name| name.trim_matches('"')).eq(stores), "{servers:?}");
    nodes.ask(8_080, r#"POST /put {"key": "gone", "value": {"price": 999.99}}"#);
    nodes.ask(8_080, "DELETE /delete/gone");
    nodes.until(8_080, "GET /keys", |page| page["count"] == KEYS);
    let gateway = nodes.at(8_000);
    let status = format!("status -h {} -p {}", gateway.ip(), gateway.port());
    assert_has(&run(&mut nodes.folder.command(&status), b""), " kvstore-B ");

    nodes.kill(4);
    nodes.until(8_000, "GET /nodes", |ring| ring["count"] == 5);
    nodes.await_holders(8_000, &["kvstore-A", "kvstore-C"]);
    nodes.await_keys(8_002);
    nodes.restart(4);
    nodes.await_holders(8_000, &stores);
    assert_eq!(nodes.ask(8_000, "GET /nodes")["count"], 6);
    nodes.await_keys(8_081);
}
