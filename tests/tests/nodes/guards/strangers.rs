//! Two clusters with the same name and settings.

use std::net::TcpListener;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::get;
use driftless_tests::ring;

use crate::guards::await_log;

#[test]
fn gossip_does_not_mix_two_clusters() {
    let (mut own, mut other) = (Cluster::start(2, &[]), Cluster::start(2, &[]));
    let stranger = other.join(&[]);
    ring::settled(&own, 1);
    ring::settled(&other, 1);
    // A peer that is silent at the start gets gossip, whatever answers at its address later.
    other.kill(stranger);
    own.kill(0);
    let peers = format!("{},{}", own.nodes_address(1), other.nodes_address(stranger));
    own.set_arguments(0, &["--node-num", "1", "--total-nodes", "2", "--peers", &peers]);
    own.restart(0);
    ring::settled(&own, 1);
    (0..2).for_each(|at| other.kill(at));
    // A peer that never replies draws the start out, so the other cluster calls meanwhile.
    let mute = TcpListener::bind(other.nodes_address(0)).unwrap();
    other.restart(stranger);
    await_log(&other, stranger, "dropped gossip that is not labelled as this cluster's");
    drop(mute);
    (0..2).for_each(|at| other.restart(at));
    for cluster in [&own, &other] {
        for at in cluster.running() {
            until("each node knows exactly its own cluster", || {
                let status = get(cluster.http_address(at), "/status").json();
                let is_whole = status["nodes"].as_array()?.len() == cluster.len();
                (is_whole && status["problems"].as_array()?.is_empty()).then_some(())
            });
        }
    }
}
