//! Clients that send their commands and hang up at once.

use std::net::SocketAddr;

use driftless_tests::cluster::{Cluster, until};

use crate::connections::client::{Client, encode};

const COMMANDS: usize = 300;

fn resp(key: &str) -> Vec<u8> {
    encode(&format!("SET {key} 1"))
}

/// A script without declared keys is first tried as a read.
fn script(key: &str) -> Vec<u8> {
    encode(&format!("EVAL redis.call('set',ARGV[1],1) 0 {key}"))
}

fn line(key: &str) -> Vec<u8> {
    format!("SET {key} 1\n").into_bytes()
}

fn http(key: &str) -> Vec<u8> {
    let body = format!(r#"{{"key":"{key}","value":1}}"#);
    let head = "POST /put HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json";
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
    let cluster = Cluster::start(1, &[]);
    let mut operator = Client::connect(cluster.address(0));
    for (name, address, set) in [
        ("Redis", cluster.address(0), resp as fn(&str) -> Vec<u8>),
        ("scripts", cluster.address(0), script),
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

#[test]
fn a_client_that_is_gone_takes_no_element_and_leaves_no_session() {
    let cluster = Cluster::start(1, &[]);
    let mut operator = Client::connect(cluster.address(0));
    until("the node serves", || (operator.ask("RPUSH jobs a") == "1").then_some(()));
    let commands = [script("k").repeat(COMMANDS), encode("BLPOP jobs 0")].concat();
    send_and_reset(cluster.address(0), &resp("k"), &commands);
    let lines = [line("k").repeat(COMMANDS), b"SET cut half".to_vec()].concat();
    send_and_reset(cluster.lines_address(0), &line("k"), &lines);
    send_and_reset(cluster.http_address(0), b"GET /live HTTP/1.1\r\nhost: localhost\r\n\r\n", b"");
    await_alone(&mut operator);
    assert_eq!([operator.ask("LLEN jobs"), operator.ask("GET cut")], ["1", "nil"]);
}

fn await_alone(operator: &mut Client) {
    until("the others are gone", || {
        (operator.ask("CLIENT LIST").lines().count() == 1).then_some(())
    });
}
