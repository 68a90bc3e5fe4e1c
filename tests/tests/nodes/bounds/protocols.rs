//! Requests at the other listeners, and before the login.

use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::SocketAddr;

use driftless::proto::kv_client::KvClient;
use driftless::proto::operation::Operation::Get;
use driftless::proto::outcome::Outcome;
use driftless::proto::{BatchRequest, CallRequest, DeleteRequest, GetRequest, Operation};
use driftless_tests::cluster::Cluster;
use driftless_tests::http::{get, request};
use hyper::http::uri::PathAndQuery;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::bounds::{BOUND, Client, LARGE, REPEATS, encoded, error, serves, small_node};

const JSON: &[(&str, &str)] = &[("content-type", "application/json")];
const PROTO: &str = include_str!("../../../../node/proto/driftless/v1/driftless.proto");

/// A node whose keys take far more bytes as JSON than they have.
fn filled_node() -> Cluster {
    let cluster = small_node(&[]);
    let mut client = Client::to(cluster.address(0));
    let zeros = "\0".repeat(LARGE);
    client.run(&["SET", "large", &zeros]);
    client.run(&["SET", &zeros, "its name is large"]);
    client.run(&[&["RPUSH", "many"], &vec![""; BOUND / 16][..]].concat());
    cluster
}

/// JSON of about `bytes` bytes whose tree would take a hundred times as many.
fn dense_json(bytes: usize) -> String {
    format!("[{}0]", r#"{"":0},"#.repeat(bytes / 7))
}

/// The first line of the reply to some bytes.
fn first_line(address: SocketAddr, bytes: &[u8]) -> String {
    let mut client = Client::to(address);
    // The node may refuse a long request before all of it is sent.
    let _ = client.stream.write_all(bytes);
    let mut line = String::new();
    BufReader::new(client.stream).read_line(&mut line).expect("the node answers");
    line
}

/// The status for a request that declares a body, and never sends it.
fn status_without_body(cluster: &Cluster, path: &str, length: usize) -> String {
    let mut head = format!("POST {path} HTTP/1.1\r\nhost: localhost\r\n");
    _ = write!(head, "content-type: application/json\r\ncontent-length: {length}\r\n\r\n");
    first_line(cluster.http_address(0), head.as_bytes())[9..12].to_owned()
}

/// Each path of the HTTP listener with a method, and whether that has a body.
fn routes(cluster: &Cluster, login: &[(&str, &str)]) -> Vec<(String, String, bool)> {
    let document = request(cluster.http_address(0), "GET", "/openapi.json", login, b"").json();
    let paths = document["paths"].as_object().expect("the document has paths");
    let mut routes = Vec::new();
    for (path, methods) in paths {
        for method in ["get", "post", "delete"].into_iter().filter(|it| methods[it].is_object()) {
            let path = path.replace("{key}", "large").replace("{node}", "9999");
            routes.push((method.to_uppercase(), path, !methods[method]["requestBody"].is_null()));
        }
    }
    assert!(routes.iter().filter(|(.., has_body)| *has_body).count() >= 3, "{routes:?}");
    routes
}

#[test]
fn no_route_of_http_ends_a_node() {
    let cluster = filled_node();
    let http = cluster.http_address(0);
    let post = |path: &str, body: &str| request(http, "POST", path, JSON, body.as_bytes());
    assert_eq!(get(http, "/get/large").json()["detail"], "the answer has more than 1 MB of JSON");
    for (command, detail) in [
        (format!(r#"["MGET"{}]"#, r#","large""#.repeat(REPEATS)), "would have more than 1 MB"),
        (r#"["GET","large"]"#.to_owned(), "has more than 1 MB of JSON: read less at once"),
        (r#"["LRANGE","many",0,-1]"#.to_owned(), "has more than 16384 values: read less at once"),
    ] {
        assert_eq!(post("/command", &command).json()["detail"], format!("the answer {detail}"));
    }
    let numbers = format!(r#"["RPUSH","list"{}]"#, ",0".repeat(BOUND / 3));
    assert_eq!(post("/command", &numbers).json()["detail"], "a request has at most 1 MB");
    for (method, path, has_body) in routes(&cluster, &[]) {
        if !has_body {
            // The stream of the dashboard never ends, so only the status is read.
            let head = format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\n\r\n");
            assert!(first_line(http, head.as_bytes()).starts_with("HTTP/1.1"), "{path}");
            continue;
        }
        assert_eq!(status_without_body(&cluster, &path, BOUND + 1), "413", "{path}");
        let dense = dense_json(BOUND / 5);
        for body in [format!(r#"{{"key":"k","value":{dense}}}"#), "[".repeat(BOUND / 5), dense] {
            assert!(post(&path, &body).status < 500, "{path}");
        }
    }
    serves(&cluster, 0);
}

#[test]
fn no_line_ends_a_node() {
    let cluster = filled_node();
    let ask = |line: &str| first_line(cluster.lines_address(0), format!("{line}\n").as_bytes());
    for line in ["GET large", r#"{"command":"GET","key":"large"}"#, r#"{"command":"KEYS"}"#] {
        assert!(ask(line).contains("more than 1 MB of JSON"), "{line}");
    }
    assert!(ask(r#"{"command":"MGET","keys":["large"]}"#).contains("more than 1 MB of JSON"));
    let dense = dense_json(BOUND / 5);
    let controls = "\x01".repeat(BOUND / 5);
    let words = ["PING", "STATUS", "SHUTDOWN", "AUTH", "SET", "GET", "DELETE"];
    for name in words.into_iter().chain(["STATS", "SERVERS", "KEYS", "EXPIRE", "SADD", "UNKNOWN"]) {
        let json = format!(r#"{{"command":"{name}","key":"k","value":{dense}}}"#);
        for line in [json, format!("{name} k {dense}"), format!("{name} {controls}")] {
            assert!(ask(&line).starts_with(r#"{"status":"#), "{name}");
        }
    }
    assert!(ask(&"x".repeat(BOUND / 4)).contains("a line has at most 262144 bytes"));
    serves(&cluster, 0);
}

/// Sends bytes as a message of gRPC, and ignores the reply.
#[derive(Clone, Copy)]
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = ();
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        prost::bytes::BufMut::put_slice(out, &message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = ();
    type Error = Status;

    fn decode(&mut self, _: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
        Ok(Some(()))
    }
}

/// The paths of all methods of gRPC.
fn methods() -> Vec<String> {
    let mut service = "";
    let mut paths = Vec::new();
    for line in PROTO.lines() {
        match line.trim().split([' ', '(']).collect::<Vec<_>>()[..] {
            ["service", name, ..] => service = name,
            ["rpc", name, ..] => paths.push(format!("/driftless.v1.{service}/{name}")),
            _ => {}
        }
    }
    assert!(paths.len() > 10, "{paths:?}");
    paths
}

async fn code_of(channel: &Channel, path: &str, message: Vec<u8>) -> Code {
    let mut grpc = tonic::client::Grpc::new(channel.clone());
    grpc.ready().await.expect("the node lives");
    let path = PathAndQuery::try_from(path).expect("it is a path");
    let reply = grpc.server_streaming(tonic::Request::new(message), path, Raw).await;
    reply.map_or_else(|status| status.code(), |_| Code::Ok)
}

fn with_channel(cluster: &Cluster, test: impl AsyncFnOnce(Channel)) {
    let address = format!("http://{}", cluster.grpc_address(0));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be built").block_on(async {
        let endpoint = Channel::from_shared(address).expect("it is an address");
        test(endpoint.connect().await.expect("the port is open")).await;
    });
}

#[test]
fn no_method_of_grpc_ends_a_node() {
    let cluster = filled_node();
    with_channel(&cluster, async |channel| {
        for path in methods() {
            assert_eq!(
                code_of(&channel, &path, vec![8; BOUND + 2]).await,
                Code::OutOfRange,
                "{path}"
            );
            // Empty values of the first field, and of the third.
            for dense in [[0x0a, 0], [0x1a, 0]] {
                let code = code_of(&channel, &path, dense.repeat(BOUND / 16)).await;
                assert!(![Code::Unknown, Code::Unavailable].contains(&code), "{path}: {code}");
            }
        }
        let mut client = KvClient::new(channel);
        let keys = vec![Vec::new(); BOUND / 16];
        let refusal = client.delete(DeleteRequest { keys }).await.expect_err("they are too many");
        assert_eq!(refusal.message(), "a request has at most 4096 values");

        let get = Operation { operation: Some(Get(GetRequest { key: "large".into() })) };
        let batch = client.batch(BatchRequest { operations: vec![get; REPEATS] }).await;
        let outcomes = batch.expect("each operation has its outcome").into_inner().outcomes;
        let read = outcomes.iter().filter(|it| matches!(it.outcome, Some(Outcome::Get(_))));
        assert_eq!((read.count(), outcomes.len()), (1, REPEATS));

        let arguments = ["LRANGE", "many", "0", "-1"].map(Vec::from).into();
        let refusal = client.call(CallRequest { arguments }).await.expect_err("they are too many");
        assert!(refusal.message().contains("more than 16384 values"), "{refusal}");
    });
    serves(&cluster, 0);
}

#[test]
fn no_listener_reads_a_long_request_before_the_login() {
    let cluster = small_node(&["--password", "swordfish"]);
    for (start, what) in [("*11\r\n", "multibulk"), ("*2\r\n$4\r\nECHO\r\n$16385\r\n", "bulk")] {
        let mut client = Client::to(cluster.address(0));
        client.send(start.as_bytes());
        let refusal = error(&format!("ERR Protocol error: unauthenticated {what} length"));
        assert_eq!(client.reply().0, refusal);
        assert_eq!(client.stream.read(&mut [0]).ok(), Some(0), "the connection is closed");
    }
    // A client need not wait for the reply to its login.
    let mut client = Client::to(cluster.address(0));
    client.send(
        &[encoded(&["AUTH", "swordfish"]), encoded(&["SET", "k", &"x".repeat(LARGE)])].concat(),
    );
    assert_eq!([client.reply().1, client.reply().1], [b"+OK\r\n".len(); 2]);

    let routes = routes(&cluster, &[("authorization", "Bearer swordfish")]);
    for (_, path, _) in routes.iter().filter(|(.., has_body)| *has_body) {
        assert_eq!(status_without_body(&cluster, path, 100), "401", "{path}");
    }
    let unfinished = first_line(cluster.lines_address(0), &[b'x'; 16 << 10]);
    assert!(unfinished.contains("Authentication required"), "{unfinished}");
    with_channel(&cluster, async |channel| {
        for path in methods() {
            let code = code_of(&channel, &path, vec![0xff; 1000]).await;
            assert_eq!(code, Code::Unauthenticated, "{path} decodes nothing before the login");
        }
        let health = code_of(&channel, "/grpc.health.v1.Health/Check", vec![8; 20_000]).await;
        assert_eq!(health, Code::OutOfRange);
    });
}
