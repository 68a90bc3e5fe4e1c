//! A cluster that has lost most of its disks.

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::get;
use driftless_tests::ring;
use redis::Commands as _;

use crate::guards::await_log;

const KEYS: usize = 100;

pub(super) fn connect(cluster: &Cluster, at: usize) -> redis::Connection {
    redis::Client::open(cluster.url(at)).unwrap().get_connection().unwrap()
}

pub(super) fn problems(cluster: &Cluster, at: usize) -> String {
    get(cluster.http_address(at), "/status").json()["problems"].to_string()
}

fn await_keys(cluster: &Cluster, at: usize, wanted: usize) {
    let count = || redis::cmd("DBSIZE").query::<usize>(&mut connect(cluster, at)).ok();
    assert_eq!(until("the cluster serves", count), wanted);
}

/// Restarts the nodes one by one, with these flags beside those of a founder.
pub(super) fn restart_with(cluster: &mut Cluster, flags: &[&str]) {
    let peers: Vec<_> = (0..3).map(|at| cluster.nodes_address(at).to_string()).collect();
    for at in 0..3 {
        let number = (at + 1).to_string();
        let peers = peers.join(",");
        let founder = ["--node-num", &number, "--total-nodes", "3", "--peers", &peers];
        cluster.set_arguments(at, &[&founder, flags].concat());
        if cluster.running().contains(&at) {
            cluster.kill(at);
        }
        cluster.restart(at);
    }
}

#[test]
fn status_names_a_node_without_replicas_that_an_accepted_loss_waits_for() {
    let mut cluster = Cluster::start(3, &["--patience-ms", "500"]);
    ring::settled(&cluster, 1);
    let spare = cluster.join(&[]);
    ring::settled(&cluster, 2);
    cluster.kill(spare);
    (0..2).for_each(|at| cluster.kill(at));
    (0..2).for_each(|at| cluster.wipe(at));
    restart_with(&mut cluster, &["--accept-loss"]);
    let wanted = "waits for every node: start node 4 too";
    until(wanted, || problems(&cluster, 2).contains(wanted).then_some(()));
}

#[test]
fn status_names_the_way_out_and_the_last_copy_goes_on() {
    let mut cluster = Cluster::start(3, &["--patience-ms", "500", "--partitions", "16"]);
    ring::settled(&cluster, 1);
    let mut client = connect(&cluster, 2);
    redis::cmd("CLIENT").arg("ACK").arg("ALL").exec(&mut client).unwrap();
    for key in 0..KEYS {
        until("it is written", || client.set::<_, _, ()>(key, key).ok());
    }
    (0..2).for_each(|at| cluster.kill(at));
    (0..2).for_each(|at| cluster.wipe(at));
    until("the last node leads nothing", || {
        let health = get(cluster.http_address(2), "/health/ready").json();
        (health["partitions_without_leader"].as_array()?.len() >= 16).then_some(())
    });
    let says = |cluster: &Cluster, text| {
        until(text, || Some(problems(cluster, 2)).filter(|said| said.contains(text)))
    };
    says(&cluster, "gone for good, start empty nodes with their numbers, and restart all nodes");
    (0..2).for_each(|at| cluster.restart(at));
    let said = says(&cluster, "16 partitions have lost most of their copies");
    assert!(said.contains("--accept-loss") && said.contains("driftless export"), "{said}");
    until("clients learn the way out", || {
        let error = connect(&cluster, 2).get::<_, usize>(1).unwrap_err();
        error.to_string().contains("--accept-loss").then_some(())
    });

    // One node begins with an empty directory and the flag at once.
    cluster.kill(0);
    cluster.wipe(0);
    restart_with(&mut cluster, &["--accept-loss"]);
    await_keys(&cluster, 0, KEYS);
    await_log(&cluster, 2, "later writes may be lost");
    until("it is written", || connect(&cluster, 0).set::<_, _, ()>("new", 1).ok());
    until("all replicas are repaired", || (problems(&cluster, 0) == "[]").then_some(()));

    // The two nodes that were empty are a majority now, also without the flag.
    restart_with(&mut cluster, &[]);
    cluster.kill(2);
    await_keys(&cluster, 1, KEYS + 1);
}
