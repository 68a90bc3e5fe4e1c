//! Eventual keyspaces on real processes.

mod backups;
mod cache;
mod clients;
mod failures;
mod gossip_store;
mod operators;
mod spanning;
mod tolerance;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use driftless::proto::kv_client::KvClient;
use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use redis::{Connection, FromRedisValue, RedisResult, cmd};
use tonic::transport::Channel;

/// Starts nodes whose keyspace 0 is eventual, and waits until all replicas are filled.
pub(crate) fn start(nodes: usize, arguments: &[&str]) -> Cluster {
    let cluster = Cluster::start(nodes, &[&["--eventual", "0"], arguments].concat());
    await_healthy(&cluster);
    cluster
}

/// Waits until `GET /status` of all running nodes finds no problem.
fn await_healthy(cluster: &Cluster) {
    for at in cluster.running() {
        until("the cluster has no problem", || {
            let status = get(cluster.http_address(at), "/status").json();
            let knows_all = status["nodes"].as_array()?.len() == cluster.len();
            (knows_all && status["problems"].as_array()?.is_empty()).then_some(())
        });
    }
}

/// A connection to a node. It waits as long as the node may wait for other nodes.
fn open(url: &str) -> Connection {
    let connection = connect(url).expect("the node takes connections");
    connection.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    connection
}

/// Runs a command whose words are separated by spaces.
fn ask<T: FromRedisValue>(connection: &mut Connection, line: &str) -> RedisResult<T> {
    let words: Vec<&str> = line.split(' ').collect();
    cmd(words[0]).arg(&words[1..]).query(connection)
}

/// The reply to a command that must succeed.
fn reply<T: FromRedisValue>(connection: &mut Connection, line: &str) -> T {
    ask(connection, line).unwrap_or_else(|error| panic!("{line}: {error}"))
}

/// The error of a command that must fail, as the node has written it.
fn refusal(connection: &mut Connection, line: &str) -> String {
    let error = ask::<redis::Value>(connection, line).expect_err(line);
    let code = error.code().unwrap_or_else(|| panic!("{line}: {error}"));
    format!("{code} {}", error.detail().unwrap_or_default())
}

/// Waits until INFO at these nodes shows `copies` filled replicas of each eventual partition, with
/// equal digests.
fn await_equal_digests(urls: &[String], copies: usize) {
    until("the digests are equal", || {
        let mut partitions: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for url in urls {
            let info: String = ask(&mut connect(url).ok()?, "INFO eventual").ok()?;
            for line in info.lines().filter(|line| line.starts_with("partition")) {
                let (name, replica) = line.split_once(':').expect("a field has a value");
                partitions.entry(name.to_owned()).or_default().push(replica.to_owned());
            }
        }
        let are_equal = |all: &Vec<String>| {
            all[0].starts_with("state=filled,digest=") && *all == vec![all[0].clone(); copies]
        };
        (!partitions.is_empty() && partitions.values().all(are_equal)).then_some(())
    });
}

fn urls(cluster: &Cluster) -> Vec<String> {
    cluster.running().into_iter().map(|at| cluster.url(at)).collect()
}

async fn grpc(address: SocketAddr) -> KvClient<Channel> {
    let endpoint = Channel::from_shared(format!("http://{address}")).expect("it is an address");
    KvClient::new(endpoint.connect().await.expect("the port is open"))
}

/// Runs a part of a test on a runtime of its own.
fn run<T>(part: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be built").block_on(part)
}
