//! `driftless health` in a founding.

use driftless_tests::cluster::{Cluster, until};

use super::{passes, run};

#[test]
fn each_founder_is_healthy_before_the_next_one_starts() {
    for (nodes, login) in [(3, &[][..]), (5, &["--password", "secret"])] {
        let mut cluster = Cluster::reserved(nodes);
        // No login is checked before the patience is over.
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
