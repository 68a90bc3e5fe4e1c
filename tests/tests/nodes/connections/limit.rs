//! A node at its limit of clients: it says so, and stays within reach of probes and of `status`.

use std::net::SocketAddr;
use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::get;

use crate::connections::client::{CLOSED, Client};
use crate::restore::expect;
use crate::ulimit;

const REFUSAL: &str = "ERR max number of clients reached";
pub(crate) const PROBLEM: &str = "node 1 is at its limit of clients";

/// Runs a tool at a Redis port. Returns its exit code, and all that it has printed.
pub(crate) fn tool(address: SocketAddr, words: &[&str]) -> (i32, String) {
    let mut command = Command::new(binary());
    command.arg(words[0]).args(["--port", &address.port().to_string()]).args(&words[1..]);
    let output = command.output().expect("the program starts");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("it ends by itself"), said)
}

/// Connects clients until one is refused.
fn leak(address: SocketAddr) -> Vec<Client> {
    let admitted = |_| {
        let mut client = Client::connect(address);
        (client.ask("PING") != REFUSAL).then_some(client)
    };
    (0..1_000).map_while(admitted).collect()
}

fn await_no_problem(address: SocketAddr, status: &[&str]) {
    until("status finds no problem", || (tool(address, status).0 == 0).then_some(()));
}

#[test]
fn a_node_at_its_limit_is_a_problem_until_it_has_room() {
    let cluster = Cluster::start_steady(2, &["--max-clients=5", "--engines=1"]);
    await_no_problem(cluster.address(1), &["status"]);
    let mut leaked = leak(cluster.address(0));
    assert_eq!(leaked.len(), 5);
    for at in 0..2 {
        expect(tool(cluster.address(at), &["status"]), 1, &[PROBLEM, "raise max-clients"]);
    }
    expect(tool(cluster.address(0), &["health"]), 0, &[]);
    assert_eq!(get(cluster.http_address(0), "/health/ready").status, 200);
    let mut silent = Client::connect(cluster.address(0));
    assert_eq!([silent.read(), silent.read()], [REFUSAL, CLOSED]);

    let metrics = String::from_utf8(get(cluster.http_address(0), "/metrics").body).unwrap();
    for line in ["clients_limit 5\n", "clients_limit_reached 1\n", "clients_refused_total 2\n"] {
        assert!(metrics.contains(line), "{line} is not in {metrics}");
    }
    until("it is logged", || cluster.log(0).find("refused a client, because too many"));

    leaked.pop();
    for at in 0..2 {
        await_no_problem(cluster.address(at), &["status"]);
    }
}

#[test]
fn spare_places_need_the_password_too() {
    let flags = ["--max-clients=4", "--engines=2", "--partitions=2", "--password=right"];
    let cluster = Cluster::start(1, &flags);
    let address = cluster.address(0);
    let status = ["status", "--password=right"];
    await_no_problem(address, &status);
    let mut leaked = Vec::new();
    until("both engines are full", || {
        leaked.extend(leak(address));
        (leaked.len() == 4).then_some(())
    });
    expect(tool(address, &status), 1, &[PROBLEM]);
    expect(tool(address, &["status", "--password=wrong"]), 1, &["WRONGPASS"]);
    expect(tool(address, &["health", "--password=right"]), 0, &[]);
    assert!(Client::connect(address).ask("UNCOUNTED INFO").starts_with("NOAUTH"));

    let cli = |command: &str| {
        let words = ["cli", "--password=right"].into_iter().chain(command.split(' '));
        tool(address, &words.collect::<Vec<_>>())
    };
    expect(cli("GET a"), 1, &[REFUSAL]);
    expect(cli("client list"), 0, &["addr=127.0.0.1:"]);
    expect(cli("config set maxclients 100"), 0, &["OK"]);
    await_no_problem(address, &status);
}

#[test]
fn probes_overtake_the_clients_that_wait_at_a_mixed_port() {
    let cluster = Cluster::start(1, &["--max-clients=2", "--engines=1", "--mixed-port"]);
    let address = cluster.address(0);
    await_no_problem(address, &["status"]);
    let mut clients = Vec::new();
    for _ in 0..2 {
        let mut client = Client::connect(address);
        assert_eq!(client.ask("PING"), "PONG");
        clients.push(client);
    }
    let mut waiting = Client::connect(address);
    waiting.send("PING");
    until("it is logged", || cluster.log(0).find("a client waits, because too many"));
    assert_eq!(get(address, "/health/ready").status, 200);
    expect(tool(address, &["status"]), 1, &[PROBLEM]);
    clients.pop();
    assert_eq!(waiting.read(), "PONG");
}

#[test]
fn status_names_a_node_without_files_for_clients() {
    let program = ulimit::script(binary(), "-n 200", "no-files-for-clients");
    let cluster = Cluster::start_program(&program, 1, &["--engines=1"]);
    let address = cluster.address(0);
    await_no_problem(address, &["status"]);
    let mut leaked = Vec::new();
    // A file that the node closes meanwhile makes room for one more client.
    until("status names the limit", || {
        leaked.extend(leak(address));
        tool(address, &["status"]).1.find("close idle connections, or raise `ulimit -n`")
    });
    expect(tool(address, &["health"]), 0, &[]);
    leaked.clear();
    await_no_problem(address, &["status"]);
}
