//! Errors and health while nodes are missing.

use std::net::SocketAddr;

use driftless::proto::CallRequest;
use driftless::proto::kv_client::KvClient;
use driftless_client::{Client, Error};
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::{get, request};
use driftless_tests::ring;
use tonic::transport::Channel;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::guards::await_log;

fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

async fn channel(address: SocketAddr) -> Channel {
    Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
}

/// Waits until HTTP and gRPC both give this verdict.
fn await_health(cluster: &Cluster, at: usize, is_ready: bool) {
    let wanted =
        if is_ready { (200, ServingStatus::Serving) } else { (503, ServingStatus::NotServing) };
    until("both protocols give the verdict", || {
        let grpc = run(async {
            let mut health = HealthClient::new(channel(cluster.grpc_address(at)).await);
            health.check(HealthCheckRequest::default()).await.unwrap().into_inner().status()
        });
        ((get(cluster.http_address(at), "/health/ready").status, grpc) == wanted).then_some(())
    });
}

#[test]
fn with_two_of_five_nodes_dead_the_others_are_ready_and_report_partial_writes() {
    let flags = ["--patience-ms", "500", "--fsync", "never", "--eventual", "0"];
    let mut cluster = Cluster::start(5, &flags);
    ring::settled(&cluster, 1);
    let layout = ring::change(&cluster, &["set", "ack.0", "majority"]);
    let mut doomed = layout.held(3);
    doomed.retain(|partition| layout.held(4).contains(partition));
    (0..5).for_each(|at| await_health(&cluster, at, true));
    (3..5).for_each(|at| cluster.kill(at));
    // A leader that has not noticed its loss yet would take its part, whose fate then stays open.
    until("the node misses all leaders without a majority", || {
        let health = get(cluster.http_address(0), "/health/ready").json();
        let missed = health["partitions_without_leader"].as_array()?;
        doomed.iter().all(|partition| missed.contains(&(*partition).into())).then_some(())
    });
    (0..3).for_each(|at| await_health(&cluster, at, true));

    let pairs = (0..60).flat_map(|number| [format!("key{number}"), "value".to_owned()]);
    let words: Vec<_> = ["MSET".to_owned()].into_iter().chain(pairs).collect();
    let kind = [("content-type", "application/json")];
    let body = serde_json::json!(words);
    let reply =
        request(cluster.http_address(0), "POST", "/command", &kind, body.to_string().as_bytes());
    assert_eq!((reply.status, reply.header("driftless-outcome")), (502, Some("partial")));
    run(async {
        let mut kv = KvClient::new(channel(cluster.grpc_address(0)).await);
        let arguments = words.iter().map(|word| word.clone().into_bytes()).collect();
        let status = kv.call(CallRequest { arguments }).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::Unknown);
        assert_eq!(status.metadata().get("driftless-outcome").unwrap(), "partial");
        let client = Client::connect([cluster.grpc_address(0).to_string()]).await.unwrap();
        let reply = client.call(words.clone()).await;
        assert!(matches!(&reply, Err(Error::Unknown(why)) if why.contains("PARTIAL")), "{reply:?}");
    });
}

#[test]
fn the_error_of_a_script_promises_nothing_about_its_writes() {
    let cluster = Cluster::start(1, &[]);
    await_health(&cluster, 0, true);
    let outcome = |name: &str, text: &str| {
        let kind = [("content-type", "application/json")];
        let body = serde_json::json!([name, text, 1, "k"]).to_string();
        let reply = request(cluster.http_address(0), "POST", "/command", &kind, body.as_bytes());
        reply.header("driftless-outcome").map_or_default(str::to_owned)
    };
    let text = "redis.call('INCR', KEYS[1]) return redis.error_reply('TRYAGAIN later')";
    assert_eq!(outcome("EVAL", text), "unknown");
    assert_eq!(outcome("EVAL_RO", text), "not-done");
    assert_eq!(outcome("EVAL", "no Lua"), "not-done");
}

#[test]
fn a_node_without_replicas_is_not_ready_in_a_total_outage() {
    let mut cluster = Cluster::start(1, &["--probe-ms", "200"]);
    let gateway = cluster.join(&["--role", "gateway", "--probe-ms", "200"]);
    await_health(&cluster, gateway, true);
    cluster.kill(0);
    await_health(&cluster, gateway, false);
    let health = get(cluster.http_address(gateway), "/health/ready").json();
    assert_eq!(health["reason"], "this node waits for node 1");
}

#[test]
fn a_founder_names_the_nodes_that_it_waits_for() {
    let mut cluster = Cluster::start(3, &[]);
    for at in 0..3 {
        cluster.kill(at);
        cluster.wipe(at);
        std::fs::remove_file(cluster.log_path(at)).unwrap();
    }
    cluster.found_at_once();
    cluster.restart(0);
    await_log(&cluster, 0, "node 1 of 3 is ready for other nodes, but waits for nodes 2, 3\n");
    cluster.restart(1);
    await_log(&cluster, 0, "serves no keys yet, and waits for node 3");
    await_health(&cluster, 0, false);
    assert!(!cluster.log(0).contains("is ready: "));
    cluster.restart(2);
    await_log(&cluster, 0, "node 1 of 3 is ready: ");
}

#[test]
fn a_leader_without_an_http_port_is_not_missing() {
    let mut cluster = Cluster::start(3, &["--partitions", "6"]);
    cluster.stop(2);
    cluster.close_http(2);
    cluster.restart(2);
    until("the status has that leader, and no problem", || {
        let report = get(cluster.http_address(0), "/status").json();
        let ring = get(cluster.http_address(0), "/ring/status").json();
        let leads = ring["partitions"].as_array()?.iter().any(|it| it["leader"] == "node-3");
        let is_noted = report["notes"].to_string().contains("node 3 has no HTTP port");
        let led = |at: usize| report["nodes"][at]["partitions_led"].as_u64();
        let is_well = report["problems"].as_array()?.is_empty();
        (leads && is_noted && is_well && led(0)? + led(1)? < 6).then_some(())
    });
}
