//! `driftless health` in a founding.

use driftless_tests::cluster::{Cluster, until};

use super::{passes, run};
use crate::connections::client::Client;

#[test]
fn each_founder_is_healthy_before_the_next_one_starts() {
    for (nodes, login) in [(3, &[][..]), (5, &["--password", "secret"])] {
        let mut cluster = Cluster::reserved(nodes);
        // No login is checked before the timeout is over.
        cluster.set_founders(&[&["--patience-ms=120s"], login].concat());
        for at in 0..nodes {
            cluster.restart(at);
            until("it is healthy", || run(&cluster, at, &[&["health"], login].concat()).ok());
            if at < 2 {
                assert!(!passes(&cluster, at, "/health/ready"));
                assert!(run(&cluster, at, &["health", "--after-catch-up"]).is_err());
            }
        }
    }
}

#[test]
fn a_listed_node_beyond_the_founders_is_healthy_before_the_next_one_starts() {
    let mut cluster = Cluster::reserved(3);
    let peers = [0, 1, 2].map(|at| cluster.nodes_address(at).to_string()).join(",");
    for at in 0..3 {
        let number = format!("--node-num={}", at + 1);
        cluster.set_arguments(at, &[&number, "--total-nodes=1", "--peers", &peers, "--password=a"]);
        cluster.restart(at);
        until("it is healthy without a login", || {
            let health = if at < 2 { &["health"][..] } else { &["health", "--password=a"] };
            run(&cluster, at, health).ok()
        });
    }
}

#[test]
fn a_client_of_the_first_founder_waits_for_the_founding() {
    let mut cluster = Cluster::reserved(3);
    cluster.set_founders(&["--patience-ms=120s"]);
    cluster.restart(0);
    let said = run(&cluster, 0, &["status"]).unwrap_err();
    assert!(said.contains("this node waits for an answer from"), "{said}");
    let mut client = Client::connect(cluster.address(0));
    assert_eq!(client.ask("PING"), "PONG");
    client.send("SET key early");
    (1..3).for_each(|at| cluster.restart(at));
    assert_eq!(client.read(), "OK");
    assert_eq!(client.ask("GET key"), "early");
}

#[test]
fn a_node_that_waits_for_the_operator_is_alive_but_not_healthy() {
    let mut cluster = Cluster::reserved(3);
    cluster.set_founders(&["--founding=explicit"]);
    cluster.spawn(0);
    for command in ["health", "status"] {
        until(command, || {
            run(&cluster, 0, &[command]).err().filter(|it| it.contains("this node "))
        });
    }
    assert!(passes(&cluster, 0, "/health/live") && !passes(&cluster, 0, "/health/ready"));
}

#[test]
fn a_node_that_was_founded_before_is_not_healthy_alone() {
    let mut cluster = Cluster::start(3, &[]);
    (0..3).for_each(|at| cluster.await_caught_up(at));
    (0..3).for_each(|at| cluster.kill(at));
    cluster.restart(0);
    let said = run(&cluster, 0, &["health"]).unwrap_err();
    assert!(said.contains("this node waits for nodes 2, 3"), "{said}");

    // An empty founder learns from that node that this is no first founding.
    cluster.wipe(1);
    cluster.restart(1);
    until("it is not healthy either", || run(&cluster, 1, &["health"]).err());
}
