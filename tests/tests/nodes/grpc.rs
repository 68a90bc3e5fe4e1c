//! The listener for gRPC, with a client generated from the same description.

use driftless::proto::cluster_client::ClusterClient;
use driftless::proto::kv_client::KvClient;
use driftless::proto::operation::Operation as Ask;
use driftless::proto::outcome::Outcome as Reply;
use driftless::proto::ring_client::RingClient;
use driftless::proto::value::Value;
use driftless::proto::{
    self, BatchRequest, CallRequest, Condition, DeleteRequest, ExpireRequest, GetRequest,
    GetResponse, Operation, RingNodeRequest, RingSetRequest, ScanRequest, SetRequest,
    StatusRequest, Values,
};
use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT};
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request};

/// Runs a test on a runtime of its own.
fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be built").block_on(test);
}

async fn connect(cluster: &Cluster, at: usize) -> Channel {
    let address = format!("http://{}", cluster.grpc_address(at));
    let endpoint = Channel::from_shared(address).expect("it is an address");
    endpoint.connect().await.expect("the port is open")
}

fn set(key: &str, value: &str) -> SetRequest {
    SetRequest { key: key.into(), value: value.into(), ..SetRequest::default() }
}

async fn get(client: &mut KvClient<Channel>, key: &str) -> GetResponse {
    let asked = client.get(GetRequest { key: key.into() }).await;
    asked.expect("the node answers").into_inner()
}

#[test]
fn grpc_serves_the_same_keys_as_the_other_listeners() {
    let cluster = Cluster::start(3, SEVERAL);
    run(async {
        let mut one = KvClient::new(connect(&cluster, 0).await);
        let mut two = KvClient::new(connect(&cluster, 1).await);
        assert!(one.set(set("a", "1")).await.expect("it is set").into_inner().done);
        let found = get(&mut two, "a").await;
        assert_eq!((found.value.as_deref(), found.ttl_ms), (Some(&b"1"[..]), None));
        assert_eq!(get(&mut one, "b").await, GetResponse { value: None, ttl_ms: None });

        let absent = Condition::Absent.into();
        let held = SetRequest { condition: absent, ..set("a", "2") };
        assert!(!two.set(held).await.expect("the node answers").into_inner().done, "it is there");
        let expire = ExpireRequest { key: b"a".into(), ttl_ms: Some(60_000) };
        assert!(one.expire(expire).await.expect("the node answers").into_inner().found);
        let left = get(&mut two, "a").await.ttl_ms.expect("it ends");
        assert!((50_000..=60_000).contains(&left), "{left}");
        let persist = ExpireRequest { key: b"a".into(), ttl_ms: None };
        assert!(two.expire(persist).await.expect("the node answers").into_inner().found);
        assert_eq!(get(&mut one, "a").await.ttl_ms, None);

        let client = redis::Client::open(cluster.url(2)).expect("the address is well formed");
        let mut redis = client.get_connection().expect("the node takes connections");
        let value: String = redis::cmd("GET").arg("a").query(&mut redis).expect("it is there");
        assert_eq!(value, "1");

        let keys = vec![b"a".to_vec(), b"b".to_vec()];
        let deleted = one.delete(DeleteRequest { keys }).await.expect("the node answers");
        assert_eq!(deleted.into_inner().deleted, 1);
        batches_and_scans(&mut one).await;
        requests_of_one_connection_do_not_wait_for_each_other(&cluster).await;
        the_cluster_is_described(&cluster).await;
    });
}

async fn batches_and_scans(client: &mut KvClient<Channel>) {
    let mut operations: Vec<_> =
        (0..50).map(|number| Ask::Set(set(&format!("scan:{number:02}"), "x"))).collect();
    let wrong = SetRequest { ttl_ms: Some(0), ..set("no", "x") };
    operations.push(Ask::Set(wrong));
    operations.push(Ask::Get(GetRequest { key: b"scan:07".into() }));
    let operations: Vec<_> =
        operations.into_iter().map(|ask| Operation { operation: Some(ask) }).collect();
    let asked = client.batch(BatchRequest { operations }).await.expect("the node answers");
    let outcomes: Vec<_> =
        asked.into_inner().outcomes.into_iter().filter_map(|outcome| outcome.outcome).collect();
    assert_eq!(outcomes.len(), 52);
    let [.., Reply::Failure(failure), Reply::Get(found)] = outcomes.as_slice() else {
        panic!("{outcomes:?}");
    };
    assert_eq!(failure.code, i32::from(Code::InvalidArgument), "{failure:?}");
    assert_eq!(found.value.as_deref(), Some(&b"x"[..]));

    let scan = ScanRequest { prefix: b"scan:".into(), page: 7, cursor: 0 };
    let mut pages = client.scan(scan).await.expect("the node answers").into_inner();
    let mut found = Vec::new();
    let mut count = 0;
    let mut last = 1;
    while let Some(page) = pages.message().await.expect("pages go on") {
        found.extend(page.keys);
        count += 1;
        last = page.cursor;
    }
    found.sort_unstable();
    found.dedup();
    assert!(found.len() == 50 && count > 3 && last == 0, "{} in {count} pages", found.len());
}

/// A waiting request does not delay later ones.
async fn requests_of_one_connection_do_not_wait_for_each_other(cluster: &Cluster) {
    let channel = connect(cluster, 2).await;
    let many = (0..100).map(|number| {
        let mut client = KvClient::new(channel.clone());
        let key = format!("many:{number}");
        tokio::spawn(async move {
            client.set(set(&key, &key)).await.expect("it is set");
            assert_eq!(get(&mut client, &key).await.value, Some(key.into_bytes()));
        })
    });
    for one in many.collect::<Vec<_>>() {
        one.await.expect("each request gets its own answer");
    }
}

async fn the_cluster_is_described(cluster: &Cluster) {
    let mut client = ClusterClient::new(connect(cluster, 1).await);
    let status = client.status(StatusRequest {}).await.expect("the node answers").into_inner();
    assert_eq!((status.node, status.replication_factor, status.partitions.len()), (2, 3, 16));
    for (at, node) in status.nodes.iter().enumerate() {
        let ports = (node.grpc_port, node.http_port, node.lines_port, node.redis_port);
        let own = [
            cluster.grpc_address(at),
            cluster.http_address(at),
            cluster.lines_address(at),
            cluster.address(at),
        ];
        let [grpc, http, lines, redis] = own.map(|address| u32::from(address.port()));
        assert_eq!(ports, (grpc, http, lines, redis));
    }
    let mut health = tonic_health::pb::health_client::HealthClient::new(connect(cluster, 0).await);
    let service = "driftless.v1.Kv".to_owned();
    let asked = health.check(tonic_health::pb::HealthCheckRequest { service }).await;
    assert_eq!(asked.expect("the node answers").into_inner().status, 1, "it serves");
    services_are_listed(cluster).await;
}

/// Lists the services through one version of the reflection protocol. Each version has its own
/// types.
macro_rules! services {
    ($version:ident, $cluster:expr) => {{
        use tonic_reflection::pb::$version::ServerReflectionRequest;
        use tonic_reflection::pb::$version::server_reflection_client::ServerReflectionClient;
        use tonic_reflection::pb::$version::server_reflection_request::MessageRequest;
        use tonic_reflection::pb::$version::server_reflection_response::MessageResponse;

        let mut client = ServerReflectionClient::new(connect($cluster, 0).await);
        let ask = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(MessageRequest::ListServices(String::new())),
        };
        let asked = client.server_reflection_info(futures_util::stream::iter([ask])).await;
        let mut replies = asked.expect("the node answers").into_inner();
        let reply = replies.message().await.expect("it is answered").expect("once");
        let Some(MessageResponse::ListServicesResponse(list)) = reply.message_response else {
            panic!("{reply:?}");
        };
        list.service.into_iter().map(|service| service.name).collect::<Vec<_>>()
    }};
}

async fn services_are_listed(cluster: &Cluster) {
    for names in [services!(v1, cluster), services!(v1alpha, cluster)] {
        for name in ["driftless.v1.Kv", "driftless.v1.Cluster", "grpc.health.v1.Health"] {
            assert!(names.iter().any(|known| known == name), "{names:?}");
        }
    }
}

#[test]
fn any_command_on_keys_runs() {
    let cluster = Cluster::start(1, &[]);
    run(async {
        let mut client = KvClient::new(connect(&cluster, 0).await);
        let mut call = async |words: &[&str]| {
            let arguments = words.iter().map(|word| word.as_bytes().to_vec()).collect();
            let asked = client.call(CallRequest { arguments }).await;
            asked.map(|reply| reply.into_inner().value.and_then(|value| value.value))
        };
        let set = call(&["HSET", "h", "name", "\u{e9}"]).await.expect("it is a command on keys");
        assert_eq!(set, Some(Value::Integer(1)));
        let bulk = |text: &str| proto::Value { value: Some(Value::Bulk(text.into())) };
        let pairs = Values { values: vec![bulk("name"), bulk("\u{e9}")] };
        assert_eq!(call(&["HGETALL", "h"]).await.expect("it is there"), Some(Value::Map(pairs)));
        assert_eq!(call(&["HGET", "h", "age"]).await.expect("the hash is there"), None);
        let others: [&[&str]; 8] = [
            &[],
            &["GET", "h"],
            &["NO", "h"],
            &["SELECT", "1"],
            &["BLPOP", "l", "0"],
            &["SUBSCRIBE", "c"],
            &["WATCH", "h"],
            &["MULTI"],
        ];
        for words in others {
            let refused = call(words).await.expect_err("it does not fit");
            assert_eq!(refused.code(), Code::InvalidArgument, "{words:?}: {refused:?}");
        }
    });
}

#[test]
fn a_password_is_required_if_one_is_set() {
    let cluster = Cluster::start(1, &["--password", "secret"]);
    run(async {
        let mut client = KvClient::new(connect(&cluster, 0).await);
        let mut ask = async |pass: Option<&'static str>| {
            let mut request = Request::new(GetRequest { key: b"a".into() });
            if let Some(pass) = pass {
                request.metadata_mut().insert("authorization", MetadataValue::from_static(pass));
            }
            client.get(request).await.err().map(|status| status.code())
        };
        assert_eq!(ask(None).await, Some(Code::Unauthenticated));
        assert_eq!(ask(Some("Bearer wrong")).await, Some(Code::Unauthenticated));
        assert_eq!(ask(Some("Carrier pigeon")).await, Some(Code::InvalidArgument));
        assert_eq!(ask(Some("Bearer secret")).await, None);
        // "default:secret".
        assert_eq!(ask(Some("Basic ZGVmYXVsdDpzZWNyZXQ=")).await, None);
        assert_eq!(ask(None).await, Some(Code::Unauthenticated), "each request needs the password");
    });
}

#[test]
fn invalid_bytes_end_only_their_connection() {
    use std::io::{Read as _, Write as _};

    let cluster = Cluster::start(1, &[]);
    let mut stream =
        std::net::TcpStream::connect(cluster.grpc_address(0)).expect("the port is open");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    let _ = stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n\x00\xff\xff\xff no frames at all");
    let ended = stream.read_to_end(&mut Vec::new());
    let reset = |error: &std::io::Error| error.kind() == std::io::ErrorKind::ConnectionReset;
    assert!(
        ended.as_ref().is_ok() || ended.as_ref().is_err_and(reset),
        "the connection is closed: {ended:?}"
    );
    run(async {
        let mut client = KvClient::new(connect(&cluster, 0).await);
        let done = client.set(set("a", "1")).await;
        assert!(done.expect("other clients are served").into_inner().done);
    });
}

#[test]
fn a_gateway_serves_keys_and_changes_the_ring() {
    let mut cluster = Cluster::start(1, &[]);
    let gateway = cluster.join(&["--role", "gateway"]);
    let before = driftless_tests::ring::settled(&cluster, 0);
    assert_eq!(before.held(gateway), [] as [u64; 0]);
    run(async {
        let channel = connect(&cluster, gateway).await;
        let arguments = vec![b"INCR".to_vec(), b"k".to_vec()];
        KvClient::new(channel.clone()).call(CallRequest { arguments }).await.expect("it forwards");
        for (level, known) in [("all", true), ("some", false)] {
            let mut write = Request::new(set("k", level));
            write.metadata_mut().insert("ack", MetadataValue::from_static(level));
            assert_eq!(KvClient::new(channel.clone()).set(write).await.is_ok(), known, "{level}");
        }
        let mut ring = RingClient::new(channel);
        let set = RingSetRequest { name: "grace-s".to_owned(), value: "9".to_owned() };
        assert!(ring.set(set).await.expect("it is a setting").get_ref().epoch > before.epoch());
        let refused = ring.drain(RingNodeRequest { node: 1 }).await.expect_err("it has the keys");
        assert!(refused.message().contains("without node 1"), "{refused}");
    });
}
