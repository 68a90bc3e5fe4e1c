//! A node that reads its disk.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::iter::repeat_with;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use driftless::proto::SetRequest;
use driftless::proto::kv_client::KvClient;
use driftless::settings::Flags;
use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::http::get;
use tonic::transport::Channel;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use super::braked::Braked;
use super::{AFTER_CATCH_UP, CAUGHT_UP, passes, run};
use crate::connections::client::{CLOSED, Client, encode};

const LOADS: &str = "this node is loading its data: ";

/// A lone node with two engines and the key `old`.
fn lone(arguments: &[&str]) -> Cluster {
    let cluster = Cluster::start(1, &[&["--engines=2", "--partitions=4"], arguments].concat());
    let mut client = Client::connect(cluster.address(0));
    client.ask("AUTH secret");
    until("the node serves", || (client.ask("SET old 1") == "OK").then_some(()));
    cluster
}

/// No command runs out of this timeout.
fn patient() -> Flags {
    Flags { patience_ms: Some(2 * TIMEOUT.as_millis() as u64), ..Flags::default() }
}

fn sent(address: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(bytes).unwrap();
    stream
}

fn first_line(stream: &TcpStream) -> String {
    BufReader::new(stream).lines().next().unwrap().unwrap()
}

fn put(key: &str) -> Vec<u8> {
    let body = format!(r#"{{"key":"{key}","value":1}}"#);
    let head = "POST /put HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json";
    format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into_bytes()
}

fn set_request(key: &str) -> SetRequest {
    SetRequest { key: key.into(), value: b"1".into(), ..SetRequest::default() }
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

async fn channel(address: SocketAddr) -> Channel {
    Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
}

#[test]
fn probes_status_and_info_tell_the_progress_without_waiting_for_the_timeout() {
    let mut cluster = lone(&[]);
    let node = Braked::replace(&mut cluster, 0, patient(), 0);
    assert!(passes(&cluster, 0, "/health/live"));
    for probe in ["/health", "/health/ready?or-founding", AFTER_CATCH_UP, CAUGHT_UP, "/status", "/"]
    {
        let reply = get(cluster.http_address(0), probe);
        assert_eq!(reply.status, 503, "{probe}");
        assert!(String::from_utf8_lossy(&reply.body).contains(LOADS), "{probe}");
    }
    for words in [&["status"][..], &["status", "--json"], &["status", "-a", "any"], &["health"]] {
        let said = run(&cluster, 0, words).unwrap_err();
        assert!(said.contains(LOADS), "{words:?}: {said}");
    }
    for address in [cluster.address(0), cluster.cluster_address(0)] {
        let info = Client::connect(address).ask("INFO");
        for field in ["\nloading:1\r", "\nloading_loaded_perc:", "\nrole:slave\r"] {
            assert!(info.contains(field), "{info}");
        }
        assert!(!info.contains("loading_total_bytes:0"), "{info}");
    }
    runtime().block_on(async {
        let mut health = HealthClient::new(channel(cluster.grpc_address(0)).await);
        let mut changes = health.watch(HealthCheckRequest::default()).await.unwrap().into_inner();
        assert_eq!(changes.message().await.unwrap().unwrap().status(), ServingStatus::NotServing);
        node.reads.release();
        assert_eq!(changes.message().await.unwrap().unwrap().status(), ServingStatus::Serving);
    });
    assert!(Client::connect(cluster.address(0)).ask("INFO").contains("\nloading:0\r"));
}

#[test]
fn commands_get_an_error_after_the_timeout_and_their_connections_work_later() {
    let mut cluster = lone(&[]);
    let node =
        Braked::replace(&mut cluster, 0, Flags { patience_ms: Some(200), ..<_>::default() }, 0);
    // The engine that has recovered must not take any of these.
    let mut clients: Vec<_> = (0..12).map(|_| Client::connect(cluster.address(0))).collect();
    for client in &mut clients {
        client.send_bytes(&[encode("PING"), encode("INCR old"), encode("INCR old")].concat());
    }
    for client in &mut clients {
        for _ in 0..3 {
            assert!(client.read().starts_with(&format!("LOADING {LOADS}")));
        }
    }
    let mut lines = sent(cluster.lines_address(0), b"SET old 2\n");
    assert!(first_line(&lines).contains("Nothing was done, try again: LOADING"));
    assert!(first_line(&sent(cluster.http_address(0), &put("old"))).contains(" 503 "));
    let runtime = runtime();
    let mut kv = KvClient::new(runtime.block_on(channel(cluster.grpc_address(0))));
    let refusal = runtime.block_on(kv.set(set_request("old"))).unwrap_err();
    assert_eq!(refusal.code(), tonic::Code::Unavailable);
    assert_eq!(refusal.metadata().get("driftless-outcome").unwrap(), "not-done");

    node.reads.release();
    for client in &mut clients {
        until("the key is back", || (client.ask("GET old") == "1").then_some(()));
    }
    until("lines work", || {
        lines.write_all(b"SET new 2\n").unwrap();
        first_line(&lines).contains("OK").then_some(())
    });
    until("gRPC works", || runtime.block_on(kv.set(set_request("new"))).ok());
}

#[test]
fn a_write_runs_after_the_loading_unless_its_client_has_closed() {
    let mut cluster = lone(&[]);
    let node = Braked::replace(&mut cluster, 0, patient(), 0);
    let resp = |key: &str| encode(&format!("SET {key} 1"));
    let large = |key: &str| encode(&format!("SET {key} {}", "x".repeat(2 << 20)));
    let line = |key: &str| format!("SET {key} 1\n").into_bytes();
    let listeners = [
        (cluster.address(0), &resp as &dyn Fn(&str) -> Vec<u8>, "+OK"),
        (cluster.address(0), &large, "+OK"),
        (cluster.cluster_address(0), &resp, "+OK"),
        (cluster.lines_address(0), &line, "OK"),
        (cluster.http_address(0), &put, " 20"),
    ];
    let mut waiting = Vec::new();
    for (number, (address, write, done)) in listeners.into_iter().enumerate() {
        sent(address, &write("closed")).shutdown(Shutdown::Both).unwrap();
        let mut stream = sent(address, &write("closed"));
        let mut refusal = String::new();
        stream.shutdown(Shutdown::Write).unwrap();
        stream.read_to_string(&mut refusal).unwrap();
        assert!(refusal.contains("LOADING"), "{refusal}");
        waiting.push((sent(address, &write(&format!("open{number}"))), done));
    }
    let harmless = sent(cluster.address(0), b"PING\r\n");
    harmless.shutdown(Shutdown::Write).unwrap();
    waiting.push((harmless, "+PONG"));
    runtime().block_on(async {
        let channel = channel(cluster.grpc_address(0)).await;
        let mut kv = KvClient::new(channel.clone());
        let mut health = HealthClient::new(channel);
        let given_up =
            tokio::time::timeout(Duration::from_millis(100), kv.set(set_request("closed")));
        given_up.await.expect_err("it waits");
        let (open, ()) = tokio::join!(kv.set(set_request("open")), async {
            // The reset of the first stream has left before the second of these.
            for _ in 0..2 {
                health.check(HealthCheckRequest::default()).await.unwrap();
            }
            node.reads.release();
        });
        open.unwrap();
    });
    for (stream, done) in waiting {
        let reply = first_line(&stream);
        assert!(reply.contains(done), "{reply}");
    }
    let mut client = Client::connect(cluster.address(0));
    assert_eq!([client.ask("EXISTS closed"), client.ask("DBSIZE")], ["0", "7"]);
}

#[test]
fn an_empty_lone_node_stores_a_line_whose_client_has_closed_its_sending_half() {
    let mut cluster = Cluster::reserved(1);
    cluster.set_founders(&["--patience-ms=60s"]);
    let addresses = [cluster.address(0), cluster.lines_address(0)];
    std::thread::scope(|scope| {
        for address in addresses {
            scope.spawn(move || {
                // A pause between two tries would miss the moment in which the node loads.
                let end = Instant::now() + TIMEOUT;
                let tries = repeat_with(|| TcpStream::connect(address));
                let stream = tries.take_while(|_| Instant::now() < end).find_map(Result::ok);
                let mut stream = stream.expect("the port opens");
                stream.write_all(b"SET colour blue\n").unwrap();
                stream.shutdown(Shutdown::Write).unwrap();
                let reply = first_line(&stream);
                assert!(reply.contains("OK"), "{reply}");
            });
        }
        cluster.spawn(0);
    });
    assert_eq!(Client::connect(cluster.address(0)).ask("GET colour"), "blue");
}

#[test]
fn a_write_that_waits_for_the_users_does_not_outlast_its_client() {
    let mut cluster = Cluster::start(3, &["--patience-ms=120s"]);
    (0..3).for_each(|at| cluster.await_caught_up(at));
    (0..3).for_each(|at| cluster.kill(at));
    cluster.restart(0);
    let mut client = Client::connect(cluster.address(0));
    assert_eq!(client.ask("PING"), "PONG");
    client.send_bytes(&[encode("SET closed 1"), encode("EXISTS closed")].concat());
    client.socket().shutdown(Shutdown::Write).unwrap();
    let line = sent(cluster.lines_address(0), b"SET line 1\n");
    let http = sent(cluster.http_address(0), &put("http"));
    let open = sent(cluster.http_address(0), &put("open"));
    line.shutdown(Shutdown::Write).unwrap();
    http.shutdown(Shutdown::Write).unwrap();
    cluster.restart(1);
    assert!(client.read().starts_with("LOADING"));
    assert_eq!(client.read(), "0");
    assert!(first_line(&line).contains("LOADING"));
    assert!(first_line(&http).contains(" 503 "));
    assert!(first_line(&open).contains(" 200 "));
    assert_eq!(Client::connect(cluster.address(0)).ask("EXISTS line http open"), "1");
}

#[test]
fn greetings_are_answered_while_it_loads_and_hold_afterwards() {
    for io_threads in [0, 2] {
        let mut cluster = lone(&["--password=secret"]);
        let flags = Flags { password: Some("secret".to_owned()), ..patient() };
        let node = Braked::replace(&mut cluster, 0, flags, io_threads);
        let mut stranger = Client::connect(cluster.address(0));
        for command in ["INFO", "HELLO 3", "SELECT 1"] {
            assert!(stranger.ask(command).starts_with("NOAUTH"), "{command}");
        }
        stranger.send_bytes(&[encode("AUTH wrong"), encode("INFO")].concat());
        let [mut writer, mut idle] = [(); 2].map(|()| Client::connect(cluster.address(0)));
        assert!(idle.ask("HELLO 2 AUTH default secret SETNAME idle").contains("role replica"));
        for command in
            ["AUTH secret", "CLIENT SETINFO lib-name x", "CLIENT SETINFO a b", "SELECT 2"]
        {
            assert_eq!(writer.ask(command), "OK");
        }
        assert!(writer.ask("INFO persistence").contains("loading:1"));
        writer.send_bytes(&encode("INCR new").repeat(3_000));
        assert!(run(&cluster, 0, &["status", "-a", "secret"]).unwrap_err().contains(LOADS));

        node.reads.release();
        (1..=3_000).for_each(|count| assert_eq!(writer.read(), count.to_string()));
        assert_eq!([idle.ask("CLIENT GETNAME"), idle.ask("GET new")], ["idle", "nil"]);
        assert_eq!([idle.ask("SELECT 2"), idle.ask("GET new")], ["OK", "3000"]);
        assert!(stranger.read().starts_with("WRONGPASS"));
        assert!(stranger.read().starts_with("NOAUTH"));
    }
}

#[test]
fn nothing_runs_behind_a_greeting_that_the_users_forbid() {
    for (rules, error) in [("resetpass >other", "WRONGPASS"), ("-select", "NOPERM")] {
        let mut cluster = lone(&["--password=secret"]);
        let mut client = Client::connect(cluster.address(0));
        assert_eq!(client.ask("AUTH secret"), "OK");
        assert_eq!(client.ask("ACL SETUSER admin on >admin ~* +@all"), "OK");
        assert_eq!(client.ask(&format!("ACL SETUSER default {rules}")), "OK");
        let flags = Flags { password: Some("secret".to_owned()), ..patient() };
        let node = Braked::replace(&mut cluster, 0, flags, 0);
        let mut client = Client::connect(cluster.address(0));
        assert_eq!([client.ask("AUTH secret"), client.ask("SELECT 2")], ["OK", "OK"]);
        client.send("SET new 1");
        node.reads.release();
        assert!(client.read().starts_with(error), "{rules}");
        assert_eq!(client.read(), CLOSED);
        let mut admin = Client::connect(cluster.address(0));
        assert_eq!([admin.ask("AUTH admin admin"), admin.ask("EXISTS new")], ["OK", "0"]);
    }
}

#[test]
fn shared_ports_answer_in_the_protocol_of_their_client() {
    let mut cluster = lone(&[]);
    let flags = Flags { mixed_port: Some(true), ..patient() };
    let node = Braked::replace(&mut cluster, 0, flags, 0);
    for address in [cluster.address(0), cluster.nodes_address(0)] {
        assert_eq!(get(address, "/health/live").status, 200);
        assert_eq!(get(address, "/health/ready").status, 503);
    }
    assert!(Client::connect(cluster.address(0)).ask("INFO").contains("loading:1"));
    let waiting = [
        (sent(cluster.address(0), &encode("SET a 1")), "+OK"),
        (sent(cluster.address(0), b"SET b 1\n"), "{"),
        (sent(cluster.address(0), &put("c")), "HTTP/1.1 20"),
        (sent(cluster.nodes_address(0), &put("d")), "HTTP/1.1 20"),
    ];
    node.reads.release();
    for (stream, start) in waiting {
        assert!(first_line(&stream).starts_with(start), "{start}");
    }
    assert_eq!(Client::connect(cluster.address(0)).ask("EXISTS a b c d"), "4");
    assert_eq!(get(cluster.nodes_address(0), "/health/live").status, 200);
}
