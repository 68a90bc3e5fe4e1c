//! Many clients at once, each within its limits.

use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::thread;

use driftless::proto::kv_client::KvClient;
use driftless::proto::{GetRequest, SetRequest};
use driftless::reply::Reply;
use driftless_tests::cluster::{Cluster, IO_THREADS, until};
use driftless_tests::http::get;
use tonic::transport::Channel;

use crate::bounds::{BOUND, Client, LARGE, encoded, small_node};

/// Less than one large request, so that such requests take turns.
const TIGHT: &[&str] = &["--maxmemory-clients", "512kb"];

pub(super) fn figure(cluster: &Cluster, name: &str) -> usize {
    let Reply::Bulk(info) = Client::to(cluster.address(0)).call(&["INFO"]) else {
        panic!("INFO is a text")
    };
    let info = String::from_utf8_lossy(&info);
    let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.and_then(|value| value.parse().ok()).expect("INFO has the figure")
}

/// For each port: its address, a write of about `bytes` bytes, and a part of its reply.
fn writes(cluster: &Cluster, bytes: usize) -> [(SocketAddr, Vec<u8>, &'static str); 4] {
    let value = "x".repeat(bytes);
    let body = format!(r#"["SET","k","{value}"]"#);
    let head = "POST /command HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json";
    let http = format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let members = [vec!["SREM", "s"], vec![&value[..1_000]; bytes / 1_000]].concat();
    [
        (cluster.address(0), encoded(&["SET", "k", &value]), "+OK"),
        (cluster.address(0), encoded(&members), ":0"),
        (cluster.http_address(0), http.into(), "200 OK"),
        (cluster.lines_address(0), format!("SET k {}\n", &value[..bytes / 3]).into(), "OK"),
    ]
}

/// Sends all of a request, and then reads the start of its reply.
fn exchange(address: SocketAddr, request: &[u8]) -> String {
    let mut client = Client::to(address);
    let mut reply = [0; 200];
    client.stream.write_all(request).expect("the node takes the whole request");
    let count = client.stream.read(&mut reply).expect("the node replies");
    String::from_utf8_lossy(&reply[..count]).to_uppercase()
}

fn all_memory_returns(cluster: &Cluster) {
    let held = || ["input", "responses"].map(|it| figure(cluster, &format!("driftless_held_{it}")));
    until("all claims have ended", || (held() == [0, 0]).then_some(()));
}

#[test]
fn large_requests_take_turns_at_all_ports() {
    let cluster = small_node(TIGHT);
    assert_eq!(figure(&cluster, "driftless_share_input"), 512 << 10);
    let writes = writes(&cluster, LARGE);
    thread::scope(|scope| {
        for (address, request, wanted) in writes.iter().cycle().take(12) {
            scope.spawn(move || {
                let reply = exchange(*address, request);
                assert!(reply.contains(wanted), "{reply}");
            });
        }
    });
    all_memory_returns(&cluster);
}

#[tokio::test]
async fn large_calls_of_one_grpc_connection_do_not_block_each_other() {
    let cluster = small_node(&["--maxmemory-clients", "4mb"]);
    let endpoint = Channel::from_shared(format!("http://{}", cluster.grpc_address(0))).unwrap();
    let kv = KvClient::new(endpoint.connect().await.unwrap());
    let calls = [(); 5].map(|()| {
        let mut kv = kv.clone();
        tokio::spawn(async move {
            let set = SetRequest { key: b"k".into(), value: vec![7; LARGE], ..<_>::default() };
            kv.set(set).await.unwrap();
            kv.get(GetRequest { key: b"k".into() }).await.unwrap().into_inner().value
        })
    });
    for call in calls {
        assert_eq!(call.await.unwrap().map(|value| value.len()), Some(LARGE));
    }
    all_memory_returns(&cluster);
}

#[test]
fn a_stalled_request_gives_way_to_a_waiting_one() {
    let cluster = small_node(&[]);
    Client::to(cluster.address(0)).run(&["CONFIG", "SET", "maxmemory-clients", "64kb"]);
    let [resp, _, http, _] = writes(&cluster, LARGE);
    for (count, stalls, waits) in [(1, &resp, &http), (2, &http, &resp)] {
        let mut stalled = Client::to(stalls.0);
        stalled.stream.write_all(&stalls.1[..50_000]).unwrap();
        let holds = || figure(&cluster, "driftless_held_input") > 100_000;
        until("the request holds memory", || holds().then_some(()));
        assert_eq!(get(cluster.http_address(0), "/health/live").status, 200);
        assert!(exchange(waits.0, &waits.1).contains(waits.2));
        assert_eq!(stalled.stream.read(&mut [0]).unwrap(), 0);
        until("it is counted", || (figure(&cluster, "evicted_clients") == count).then_some(()));
        all_memory_returns(&cluster);
    }
    until("it is logged", || cluster.log(0).contains("memory: it makes no progress").then_some(()));
}

#[test]
fn clients_that_read_no_responses_are_closed() {
    let cluster = small_node(&["--maxmemory-clients", "2mb"]);
    Client::to(cluster.address(0)).run(&["SET", "k", &"x".repeat(LARGE)]);
    let get = "GET /get/k HTTP/1.1\r\nhost: localhost\r\naccept: application/octet-stream\r\n\r\n";
    let mut clients = [(); 4].map(|()| Client::to(cluster.http_address(0)));
    for client in &mut clients {
        client.stream.write_all(get.repeat(40).as_bytes()).unwrap();
    }
    until("one is closed", || (figure(&cluster, "evicted_clients") > 0).then_some(()));
    drop(clients);
    all_memory_returns(&cluster);
}

#[test]
fn the_error_for_an_oversized_request_can_be_read() {
    for threads in IO_THREADS {
        let cluster = small_node(&[threads]);
        let [resp, _, http, lines] = writes(&cluster, 30 * BOUND);
        for (write, wanted) in [(resp, "INVALID BULK LENGTH"), (http, " 413 "), (lines, "AT MOST")]
        {
            let reply = exchange(write.0, &write.1);
            assert!(reply.contains(wanted), "{reply}");
        }
    }
}
