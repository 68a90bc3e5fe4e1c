//! The commands on connections, for clients that a load balancer spreads over the nodes.

use std::collections::BTreeSet;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::get;
use driftless_tests::ring;

use super::client::{CLOSED, Client};

const WIDE: &[&str] = &["--engines=2", "--partitions=2"];

/// Waits until the first node is in contact with all others.
fn connect_operator(cluster: &Cluster) -> Client {
    let mut operator = Client::connect(cluster.address(0));
    until("all nodes answer", || (operator.ask("CLIENT KILL TYPE pubsub") == "0").then_some(()));
    operator
}

#[test]
fn client_ids_differ_between_nodes_and_runs_and_name_no_stranger() {
    let mut cluster = Cluster::start(2, &[WIDE, &["--cluster-wide-clients=false"]].concat());
    let mut ids = BTreeSet::new();
    let mut connect = |cluster: &Cluster, at| {
        let mut client = Client::connect(cluster.address(at));
        let id: u64 = client.ask("CLIENT ID").parse().expect("it is a number");
        assert!(id < 1 << 53 && ids.insert(id), "{id} among {ids:?}");
        (client, id)
    };
    let mut clients: Vec<_> = [0, 0, 0, 0, 1, 1, 1, 1].map(|at| connect(&cluster, at)).into();
    let remote = clients[4].1;
    let refusal = clients[0].0.ask(&format!("CLIENT TRACKING ON REDIRECT {remote}"));
    assert!(refusal.contains("cluster-wide-clients"), "{refusal}");
    assert_eq!(clients[0].0.ask(&format!("CLIENT KILL ID {remote}")), "0");
    cluster.kill(1);
    cluster.restart(1);
    clients.extend([1, 1, 1, 1].map(|at| connect(&cluster, at)));
}

#[test]
fn list_and_kill_cover_all_nodes_and_a_kill_names_the_node_that_is_down() {
    let mut cluster = Cluster::start(3, WIDE);
    let mut operator = connect_operator(&cluster);
    assert_eq!(operator.ask("ACL SETUSER app on >secret +@all"), "OK");
    let log_in = |cluster: &Cluster, at| {
        let mut worker = Client::connect(cluster.address(at));
        assert_eq!(worker.ask("AUTH app secret"), "OK");
        assert_eq!(worker.ask("CLIENT SETNAME worker"), "OK");
        worker
    };
    let workers = [0, 0, 1, 1, 2, 2].map(|at| log_in(&cluster, at));
    assert_eq!(operator.ask("CLIENT LIST").matches(" user=app ").count(), 6);
    let mut in_cluster_mode = Client::connect(cluster.cluster_address(0));
    assert_eq!(in_cluster_mode.ask("CLIENT LIST").matches(" user=app ").count(), 2);
    let counted = get(cluster.http_address(0), "/stats/clients").json();
    let mut rows = counted["names"].as_array().expect("it has rows").iter();
    assert_eq!(rows.find(|row| row["of"]["user"] == "app").expect("they are there")["clients"], 2);
    assert_eq!(operator.ask("CLIENT KILL USER app"), "6");
    for mut worker in workers {
        assert_eq!(worker.read(), CLOSED);
    }

    let mut worker = log_in(&cluster, 1);
    cluster.kill(2);
    assert_eq!(operator.ask("CLIENT LIST").matches(" user=app ").count(), 1);
    let partial = "PARTIAL Reached 1 client, but got no answer from node 3";
    assert_eq!(operator.ask("CLIENT KILL USER app"), partial);
    assert_eq!(worker.read(), CLOSED);
}

#[test]
fn a_target_at_another_node_gets_invalidations_until_the_node_of_its_reader_is_lost() {
    let mut cluster = Cluster::start(3, WIDE);
    let mut reader = connect_operator(&cluster);
    let mut listener = Client::connect(cluster.address(1));
    let id = listener.ask("CLIENT ID");
    listener.ask("SUBSCRIBE __redis__:invalidate");
    assert_eq!(reader.ask(&format!("CLIENT TRACKING ON REDIRECT {id}")), "OK");
    assert_eq!(reader.ask("GET price"), "nil");
    assert_eq!(Client::connect(cluster.address(2)).ask("SET price 1"), "OK");
    assert_eq!(listener.read(), "[message __redis__:invalidate [price]]");
    cluster.kill(0);
    until("the target is closed", || (listener.read() == CLOSED).then_some(()));
}

#[test]
fn a_drained_node_names_another_one_unless_it_withholds_moving() {
    for (flags, is_sent) in [(&["--withhold-moving=false"][..], true), (&[][..], false)] {
        let mut cluster = Cluster::start(1, &[]);
        let at = cluster.join(flags);
        ring::settled(&cluster, 0);
        let epoch = ring::change(&cluster, &["drain", "2"]).epoch();
        until("it knows", || (ring::Layout::at(&cluster, at).epoch() >= epoch).then_some(()));
        let mut client = Client::connect(cluster.address(at));
        for line in ["HELLO 3", "CLIENT MAINT_NOTIFICATIONS ON", "PING"] {
            client.send(line);
        }
        while client.read() != "PONG" {}
        cluster.begin_stop(at);
        let mut words = std::iter::repeat_with(|| client.read()).take_while(|it| it != CLOSED);
        assert_eq!(words.any(|word| word == "MOVING"), is_sent);
    }
}
