//! Three nodes with two copies of each key, started by variables or by questions. Any one of them
//! may be down.

use std::fs::{self, File};
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use driftless::proto::SetRequest;
use driftless_sim::testing::by_volume;
use driftless_tests::cluster::{binary, free_port, until};
use driftless_tests::http::{Kept, Response};
use driftless_tests::running::Running;
use futures_util::future::join_all;

use crate::eventual::{await_equal_digests, grpc, run};

const MISMATCH: &str = "[anti-entropy] MISMATCH";

#[test]
fn a_store_that_variables_describe_survives_any_one_node() {
    survive_any_one_node(Store::start(Setup::Variables), by_volume(100, 1_000));
}

#[test]
fn a_store_that_is_started_interactively_survives_any_one_node() {
    survive_any_one_node(Store::start(Setup::Interactive), 100);
}

#[test]
fn interactive_founders_that_began_apart_form_one_cluster() {
    begin_apart(Store::new(Setup::Interactive));
}

#[test]
fn hasty_founders_that_began_apart_agree_on_one_secret() {
    let mut store = Store::new(Setup::Interactive);
    store.founding = Some("auto");
    let store = begin_apart(store);
    assert!((0..3).any(|at| store.log(at).contains("starts again")));
}

/// Runs each node alone, then all together.
fn begin_apart(mut store: Store) -> Store {
    for at in 0..3 {
        store.spawn(at);
        until("the node runs alone", || store.get(at, "/health/live"));
        store.end(at);
    }
    (0..3).for_each(|at| store.spawn(at));
    store.await_healthy();
    store.write(1, 0..20);
    store.await_equal_digests();
    store
}

fn survive_any_one_node(mut store: Store, keys: u32) {
    store.write(0, 0..keys);
    store.await_equal_digests();

    store.kill(2);
    store.read(0, 0..keys);
    store.read(1, 0..keys);
    store.write(0, keys..keys * 3 / 2);
    store.write(1, keys * 3 / 2..keys * 2);

    store.spawn(2);
    until("the node logs a repair", || store.log(2).contains(MISMATCH).then_some(()));
    store.await_equal_digests();

    store.kill(0);
    store.read(1, 0..keys * 2);
    store.read(2, 0..keys * 2);
}

/// How the nodes get their number and the replication factor.
#[derive(Clone, Copy, Debug)]
enum Setup {
    Variables,
    Interactive,
}

/// The three nodes. Dropping it stops them.
struct Store {
    setup: Setup,
    /// The value of `--founding`, unless it is the default.
    founding: Option<&'static str>,
    directory: PathBuf,
    nodes: [Node; 3],
}

struct Node {
    process: Option<Running>,
    redis: u16,
    gossip: u16,
    grpc: u16,
    http: u16,
}

impl Store {
    fn new(setup: Setup) -> Self {
        let name = format!("driftless-store-{}-{}", std::process::id(), free_port());
        let directory = std::env::temp_dir().join(name);
        fs::create_dir_all(&directory).expect("the system has a directory for temporary files");
        let nodes = std::array::from_fn(|_| {
            let [redis, gossip, grpc, http] = std::array::from_fn(|_| free_port());
            Node { process: None, redis, gossip, grpc, http }
        });
        Self { setup, founding: None, directory, nodes }
    }

    fn start(setup: Setup) -> Self {
        let mut store = Self::new(setup);
        (0..3).for_each(|at| store.spawn(at));
        store.await_healthy();
        store
    }

    fn await_healthy(&self) {
        for at in 0..3 {
            until("the node is healthy", || self.get(at, "/health").filter(|it| it.status == 200));
        }
    }

    fn spawn(&mut self, at: usize) {
        let others = (0..3).filter(|other| *other != at).map(|other| self.nodes[other].grpc);
        let peers: Vec<_> = others.map(|port| format!("127.0.0.1:{port}")).collect();
        let log = File::create(self.log_path(at)).expect("the directory can be written to");
        let node = &mut self.nodes[at];
        let number = (at + 1).to_string();
        let mut command = Command::new(binary());
        command
            .arg("serve")
            .env_clear()
            .envs(self.founding.map(|mode| ("DRIFTLESS_FOUNDING", mode)))
            .env("GRPC_PORT", node.grpc.to_string())
            .env("GOSSIP_PORT", node.gossip.to_string())
            .env("PEERS", peers.join(","))
            .env("DATA_DIR", self.directory.join(&number))
            // The other ports would follow from the number of the node, and tests run at once.
            .env("DRIFTLESS_PORT", node.redis.to_string())
            .env("DRIFTLESS_HTTP_PORT", node.http.to_string())
            .envs([("DRIFTLESS_LINES_PORT", "0"), ("DRIFTLESS_CLUSTER_PORT", "0")]);
        let replies = match self.setup {
            Setup::Variables => {
                command.env("NODE_NUM", &number);
                command.envs([("REPLICATION_FACTOR", "2"), ("DRIFTLESS_EVENTUAL", "0")]);
                String::new()
            }
            Setup::Interactive => {
                command.args(["--interactive", "--eventual", "0"]);
                format!("{number}\n3\n2\n")
            }
        };
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
        let process = node.process.insert(Running::start(&mut command));
        let mut input = process.stdin.take().expect("it was asked to be piped");
        input.write_all(replies.as_bytes()).expect("the node listens");
    }

    fn end(&mut self, at: usize) {
        self.nodes[at].process.take().expect("only a running node is killed").end();
    }

    /// Kills a node, and waits until both others report it dead.
    fn kill(&mut self, at: usize) {
        self.end(at);
        for other in (0..3).filter(|other| *other != at) {
            until("the node is reported dead", || {
                let members = self.get(other, "/membership")?.json();
                (members[format!("node-{}", at + 1)]["status"] == "dead").then_some(())
            });
        }
    }

    /// Writes keys by gRPC. No write may fail.
    fn write(&self, at: usize, keys: Range<u32>) {
        run(async {
            let client = grpc((Ipv4Addr::LOCALHOST, self.nodes[at].grpc).into()).await;
            let set = async |number: &u32| {
                let key = format!("key{number}").into();
                let value = format!("v{number}").into();
                let request = SetRequest { key, value, ..SetRequest::default() };
                client.clone().set(request).await.expect("the node takes the key");
            };
            for some in keys.collect::<Vec<_>>().chunks(20) {
                join_all(some.iter().map(set)).await;
            }
        });
    }

    /// Reads keys by HTTP. All must be there.
    fn read(&self, at: usize, keys: Range<u32>) {
        let mut connection = Kept::connect(self.http_address(at)).expect("the port is open");
        for number in keys {
            let response = connection.ask("GET", &format!("/get/key{number}"), &[], b"");
            let found = response.expect("the node answers").json();
            assert_eq!(found["value"], format!("v{number}"), "node {}: {found}", at + 1);
        }
    }

    fn await_equal_digests(&self) {
        let url = |node: &Node| format!("redis://127.0.0.1:{}/", node.redis);
        await_equal_digests(&self.nodes.each_ref().map(url), 2);
    }

    fn get(&self, at: usize, path: &str) -> Option<Response> {
        Kept::connect(self.http_address(at)).ok()?.ask("GET", path, &[], b"").ok()
    }

    fn http_address(&self, at: usize) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.nodes[at].http).into()
    }

    /// The log of a node since its last start.
    fn log(&self, at: usize) -> String {
        fs::read_to_string(self.log_path(at)).expect("a node has a log")
    }

    fn log_path(&self, at: usize) -> PathBuf {
        self.directory.join(format!("node{}.log", at + 1))
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            node.process = None;
        }
        if std::thread::panicking() {
            eprintln!("the cluster's files and logs are in {}", self.directory.display());
        } else {
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}
