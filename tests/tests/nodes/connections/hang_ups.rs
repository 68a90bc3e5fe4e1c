//! Clients that send their commands and hang up at once.

use std::net::SocketAddr;

use driftless_tests::cluster::{Cluster, IO_THREADS, until};
use driftless_tests::info::{self, Info};

use crate::connections::client::{Client, encode};

const COMMANDS: usize = 300;

fn resp(key: &str) -> Vec<u8> {
    encode(&format!("SET {key} 1"))
}

/// A script without declared keys is first tried as a read.
fn script(key: &str) -> Vec<u8> {
    encode(&format!("EVAL redis.call('set',ARGV[1],1) 0 {key}"))
}

/// The EXEC of a transaction that only reads is a read, but also ends the transaction.
fn after_transaction(key: &str) -> Vec<u8> {
    [encode("MULTI"), encode("GET k"), encode("EXEC"), resp(key)].concat()
}

fn line(key: &str) -> Vec<u8> {
    format!("SET {key} 1\n").into_bytes()
}

fn http(key: &str) -> Vec<u8> {
    post("/put", &format!(r#"{{"key":"{key}","value":1}}"#))
}

fn post(path: &str, body: &str) -> Vec<u8> {
    let head = format!("POST {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json");
    format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into_bytes()
}

/// Sends bytes behind a request whose reply stays unread, so that the close is a reset.
fn send_and_reset(address: SocketAddr, first: &[u8], bytes: &[u8]) {
    let mut client = Client::connect(address);
    client.send_bytes(first);
    client.socket().peek(&mut [0]).expect("a reply comes");
    client.send_bytes(bytes);
}

#[test]
fn commands_that_have_arrived_run_at_each_port() {
    for threads in IO_THREADS {
        let cluster = Cluster::start(1, &[threads]);
        let mut operator = Client::connect(cluster.address(0));
        for (name, address, set) in [
            ("Redis", cluster.address(0), resp as fn(&str) -> Vec<u8>),
            ("scripts", cluster.address(0), script),
            ("transactions", cluster.address(0), after_transaction),
            ("cluster mode", cluster.cluster_address(0), resp),
            ("lines", cluster.lines_address(0), line),
            ("HTTP", cluster.http_address(0), http),
        ] {
            until("the node serves", || (operator.ask("FLUSHALL") == "OK").then_some(()));
            let [closed, reset] = ["closed", "reset"].map(|way| {
                (0..COMMANDS).flat_map(|number| set(&format!("{way}{number}"))).collect::<Vec<_>>()
            });
            Client::connect(address).send_bytes(&closed);
            send_and_reset(address, &set("reset0"), &reset);
            until(name, || (operator.ask("DBSIZE") == (2 * COMMANDS).to_string()).then_some(()));
            await_alone(&mut operator);
        }
    }
}

#[test]
fn a_client_that_is_gone_takes_no_element_and_leaves_no_session() {
    for threads in IO_THREADS {
        let cluster = Cluster::start(1, &[threads]);
        let mut operator = Client::connect(cluster.address(0));
        until("the node serves", || (operator.ask("RPUSH jobs a") == "1").then_some(()));
        let commands = [script("k").repeat(COMMANDS), encode("BLPOP jobs 0")].concat();
        send_and_reset(cluster.address(0), &resp("k"), &commands);
        let lines = [line("k").repeat(COMMANDS), b"SET cut half".to_vec()].concat();
        send_and_reset(cluster.lines_address(0), &line("k"), &lines);
        send_and_reset(
            cluster.http_address(0),
            b"GET /live HTTP/1.1\r\nhost: localhost\r\n\r\n",
            b"",
        );
        await_alone(&mut operator);
        assert_eq!([operator.ask("LLEN jobs"), operator.ask("GET cut")], ["1", "nil"]);
    }
}

#[test]
fn a_push_does_not_overtake_a_disconnect_on_another_thread() {
    let cluster = Cluster::start(1, &["--io-threads=4", "--fsync=never"]);
    let mut producer = Client::connect(cluster.address(0));
    until("the node serves", || (producer.ask("DEL jobs") == "0").then_some(()));
    for round in 0..100 {
        let mut worker = Client::connect(cluster.address(0));
        worker.send_bytes(&[encode("CLIENT ID"), encode(&format!("BLPOP jobs{round} 0"))].concat());
        let id = worker.read();
        until("it waits", || producer.field_of(&id, "flags").filter(|it| it.contains('b')));
        // Unlike a drop, this also works while another test's child process shares the socket.
        worker.socket().shutdown(std::net::Shutdown::Both).expect("it is open");
        assert_eq!(producer.ask(&format!("RPUSH jobs{round} a")), "1");
    }
    await_alone(&mut producer);
    until("no element is lost", || (producer.ask("DBSIZE") == "100").then_some(()));
}

#[test]
fn the_reads_of_a_client_that_is_gone_are_dropped() {
    const READS: u64 = 2_000;
    let cluster = Cluster::start_steady(3, &["--partitions=1"]);
    let leader = info::leader(&cluster);
    let mut operator = Client::connect(cluster.address(leader));
    assert_eq!(operator.ask("SETRANGE page 1000000 x"), "1000001");
    let commands = [encode("GET page").repeat(READS as usize), resp("last")].concat();
    send_and_reset(cluster.address((leader + 1) % 3), &resp("first"), &commands);
    until("its write has run", || (operator.ask("EXISTS last") == "1").then_some(()));
    let hits = |at| Info::ask(&cluster.url(at)).expect("the node serves").number("keyspace_hits");
    let hits: u64 = (0..3).map(hits).sum();
    assert!(hits < READS / 4, "{hits} of its reads have run");
}

#[test]
fn the_other_ports_drop_such_reads_too() {
    let cluster = Cluster::start(1, &[]);
    let mut operator = Client::connect(cluster.address(0));
    let page = format!("SET page {}", "x".repeat(500_000));
    until("the node serves", || (operator.ask(&page) == "OK").then_some(()));
    let hits = || Info::ask(&cluster.url(0)).expect("the node serves").number("keyspace_hits");
    let lines = cluster.lines_address(0);
    let web = cluster.http_address(0);
    for (address, set, read) in [
        (lines, line as fn(&str) -> Vec<u8>, &b"GET page\n"[..]),
        (lines, line, b"{\"command\":\"MGET\",\"keys\":[\"page\"]}\n"),
        (web, http, b"GET /get/page HTTP/1.1\r\nhost: localhost\r\n\r\n"),
        (web, http, &post("/command", r#"["GET","page"]"#)),
    ] {
        let before = hits();
        send_and_reset(address, &set("first"), &[read.repeat(200), set("last")].concat());
        until("its write has run", || (operator.ask("DEL last") == "1").then_some(()));
        let hits = hits() - before;
        assert!(hits < 50, "{hits} of its reads have run: {}", read.escape_ascii());
    }
}

fn await_alone(operator: &mut Client) {
    until("the others are gone", || {
        (operator.ask("CLIENT LIST").lines().count() == 1).then_some(())
    });
}
