//! The cluster that clients see: its addresses, its Pub/Sub, and a node that leaves it.

use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, free_port, until};

use crate::connections::client::Client;

#[test]
fn all_nodes_send_clients_to_the_advertised_ports() {
    let own = free_port();
    let mut cluster = Cluster::start(1, &[]);
    let other = cluster.join(&["--sentinel-port", &own.to_string()]);
    let plain = cluster.address(0);
    let sharded = cluster.cluster_address(0);
    let sentinel = free_port();
    cluster.kill(0);
    cluster.set_variable(0, "DRIFTLESS_SENTINEL_PORT", &sentinel.to_string());
    let gossip = format!("1:{}", cluster.nodes_address(0).port());
    for (map, cause) in [(gossip.as_str(), "must keep their numbers"), ("7", "not a pair")] {
        cluster.set_variable(0, "DRIFTLESS_ADVERTISE_PORTS", map);
        cluster.refusal(0);
        assert!(cluster.log(0).contains(cause));
    }
    let map = format!("1:{},2:{},3:{sentinel}", plain.port(), sharded.port());
    cluster.set_variable(0, "DRIFTLESS_ADVERTISE_PORTS", &map);
    cluster.set_variable(0, "DRIFTLESS_ADVERTISE_NAME", "127.0.0.9");
    cluster.restart(0);
    for (address, command, shown) in [
        (sharded, "CLUSTER NODES", "127.0.0.9:2@"),
        (cluster.cluster_address(other), "CLUSTER SLOTS", "127.0.0.9 2 "),
        (cluster.address(other), "SENTINEL SENTINELS mymaster", "127.0.0.9 port 1 "),
        ((plain.ip(), own).into(), "SENTINEL SENTINELS mymaster", "127.0.0.9 port 3 "),
    ] {
        until(shown, || Client::connect(address).ask(command).find(shown));
    }
}

#[test]
fn with_its_own_scope_a_cluster_port_tells_only_of_its_node() {
    let flags = ["--partitions=6", "--engines=2"];
    let cluster = Cluster::start_steady(3, &flags);
    let mut plain = Client::connect(cluster.address(0));
    assert_eq!(plain.ask("CONFIG SET notify-keyspace-events E$"), "OK");
    let mut listeners = [0, 1, 2].map(|at| Client::connect(cluster.cluster_address(at)));
    for listener in &mut listeners {
        listener.ask("SUBSCRIBE __keyevent@0__:set");
        listener.ask("SUBSCRIBE {k}end");
    }
    let mut sharded = Client::connect(cluster.cluster_address(0));
    assert_eq!(sharded.ask("PUBSUB NUMSUB {k}end"), "[{k}end 1]");
    assert_eq!(plain.ask("PUBSUB NUMSUB {k}end"), "[{k}end 3]");
    assert_eq!(plain.ask("SET k v"), "OK");
    assert_eq!(plain.ask("PUBLISH {k}end m"), "3");
    let mut first = listeners.map(|mut listener| listener.read());
    first.sort();
    let end = "[message {k}end m]";
    assert_eq!(first, ["[message __keyevent@0__:set k]", end, end]);
}

#[test]
fn a_drained_node_with_several_engines_waits_for_no_absent_client() {
    let mut cluster = Cluster::start(1, &["--partitions=2", "--engines=2"]);
    let other = cluster.join(&[]);
    let mut client = Client::connect(cluster.address(other));
    until("the node is drained", || client.ask("RING DRAIN 2").parse::<u64>().ok());
    until("clients forget it", || {
        let nodes = Client::connect(cluster.cluster_address(0)).ask("CLUSTER NODES");
        (!nodes.contains(&format!("{}@", cluster.cluster_address(other)))).then_some(())
    });
    let begun = Instant::now();
    assert_eq!(cluster.stop(other), Some(0));
    assert!(begun.elapsed() < Duration::from_secs(8), "it has used up its time for clients");
}
