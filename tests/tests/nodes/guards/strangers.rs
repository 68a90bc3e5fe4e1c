//! Two clusters with the same name and settings.

use std::fs;
use std::net::{SocketAddr, TcpListener};

use driftless_tests::cluster::{Cluster, free_port, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::Commands as _;

use crate::guards::await_log;

const IGNORES: &str = "ignores a node that its peers do not lead to";
const CHECKS: &str = "checks whether a calling cluster has lost its founders";

/// Stores the name of a cluster in it, unless it has one. Returns the name that it has then.
fn name(cluster: &Cluster, at: usize, name: &str) -> String {
    until("the node serves", || {
        let mut client = connect(&cluster.url(at)).ok()?;
        client.set_nx::<_, _, ()>("name", name).ok()?;
        client.get("name").ok()
    })
}

fn start_named(founders: usize, joiners: usize, text: &str) -> Cluster {
    let mut cluster = Cluster::start(founders, &[]);
    name(&cluster, 0, text);
    for _ in 0..joiners {
        cluster.join(&[]);
    }
    ring::settled(&cluster, 1);
    cluster
}

/// Starts the first founder of a new cluster at an address that another cluster calls.
fn found_at(address: SocketAddr, founders: usize, flags: &[&str]) -> Cluster {
    let mut new = Cluster::reserved(founders);
    new.set_nodes_port(0, address.port());
    new.set_founders(flags);
    new.found_at_once();
    new.restart(0);
    await_log(&new, 0, IGNORES);
    new
}

fn set_peers(cluster: &mut Cluster, at: usize, peers: &[SocketAddr]) {
    let peers: Vec<_> = peers.iter().map(ToString::to_string).collect();
    let number = (at + 1).to_string();
    let total = cluster.len().to_string();
    let peers = peers.join(",");
    cluster.set_arguments(at, &["--node-num", &number, "--total-nodes", &total, "--peers", &peers]);
}

fn hash_secret(cluster: &Cluster, at: usize) -> u64 {
    let text = fs::read_to_string(cluster.data_dir(at).join("node.toml")).unwrap();
    text.lines().find_map(|it| it.strip_prefix("hash-secret = ")?.parse().ok()).unwrap()
}

#[test]
fn a_cluster_neither_captures_nor_stops_a_founder_at_the_address_of_its_dead_node() {
    let mut old = start_named(3, 0, "old");
    // The founder has the number of the dead node, or that of a caller, or other settings.
    let cases: [(_, _, &[&str]); 4] =
        [(0, 3, &[]), (2, 3, &[]), (2, 2, &["--cluster", "new"]), (2, 1, &[])];
    for (dead, founders, flags) in cases {
        old.kill(dead);
        let mut new = found_at(old.nodes_address(dead), founders, flags);
        (1..founders).for_each(|at| new.restart(at));
        assert_eq!(name(&new, 0, "new"), "new");
        drop(new);
        old.restart(dead);
        assert_eq!(name(&old, dead, "none"), "old");
    }
}

#[test]
fn the_calls_of_a_cluster_hold_up_no_founders_whose_peers_all_answer() {
    let mut old = start_named(3, 1, "old");
    for dead in [0, 2] {
        old.kill(dead);
        let mut new = Cluster::reserved(3);
        new.set_nodes_port(0, old.nodes_address(dead).port());
        new.set_founders(&[]);
        new.restart(0);
        await_log(&new, 0, "of a founded cluster calls");
        assert_eq!(get(new.http_address(0), "/health/ready?or-founding").status, 200);
        (1..3).for_each(|at| new.restart(at));
        assert_eq!(name(&new, 0, "new"), "new");
        drop(new);
        old.restart(dead);
        assert_eq!(name(&old, dead, "none"), "old");
    }
}

#[test]
fn a_stranger_among_the_peers_neither_stops_a_member_nor_captures_a_wiped_one() {
    let mut own = start_named(3, 0, "own");
    let other = start_named(3, 1, "other");
    let peers = [own.nodes_address(0), other.nodes_address(2)];
    set_peers(&mut own, 2, &peers);
    for is_wiped in [false, true] {
        own.kill(2);
        if is_wiped {
            own.wipe(2);
        }
        own.restart(2);
        assert_eq!(name(&own, 2, "none"), "own");
    }
    // At another address, nothing shows which of the two clusters is meant.
    own.kill(2);
    own.wipe(2);
    own.set_nodes_port(2, free_port());
    own.spawn(2);
    await_log(&own, 2, "waits, because its peers lead to two clusters");
    drop(other);
    assert_eq!(name(&own, 2, "none"), "own");
}

#[test]
fn a_wiped_seed_returns_to_the_cluster_that_calls_it() {
    let mut cluster = start_named(3, 0, "old");
    let seed = cluster.nodes_address(0);
    set_peers(&mut cluster, 0, &[seed]);
    cluster.kill(0);
    cluster.wipe(0);
    cluster.restart(0);
    assert_eq!(name(&cluster, 0, "new"), "old");
}

#[test]
fn wiped_founders_whose_peers_are_down_found_no_second_cluster() {
    let mut cluster = start_named(1, 2, "old");
    cluster.found_at_once();
    (0..2).for_each(|at| cluster.kill(at));
    cluster.wipe(0);
    let peer = cluster.nodes_address(1).to_string();
    cluster.set_arguments(0, &["--total-nodes", "1", "--peers", &peer]);
    let said = cluster.refusal(0);
    assert!(said.contains("it is node 1 of an older one"), "{said}");

    let mut cluster = start_named(2, 1, "old");
    cluster.found_at_once();
    (0..3).for_each(|at| cluster.kill(at));
    (0..2).for_each(|at| cluster.wipe(at));
    cluster.restart(2);
    cluster.restart(0);
    await_log(&cluster, 0, "starts again, to follow");
}

#[test]
fn founders_that_are_wiped_before_gossip_suspects_them_return_to_the_survivors() {
    wipe_founders("unanimous", "waits");
    wipe_founders("auto", CHECKS);
}

/// `first_words`: what the first founder says before the others start.
fn wipe_founders(founding: &str, first_words: &str) {
    let mut cluster = start_named(3, 2, "old");
    (0..3).for_each(|at| cluster.set_variable(at, "DRIFTLESS_FOUNDING", founding));
    let secret = hash_secret(&cluster, 0);
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.wipe(at));
    fs::remove_file(cluster.log_path(0)).unwrap();
    cluster.restart(0);
    await_log(&cluster, 0, first_words);
    (1..3).for_each(|at| cluster.spawn(at));
    for at in 0..3 {
        until("the founder has the ring of the survivors", || {
            let mut client = connect(&cluster.url(at)).ok()?;
            let nodes = redis::cmd("RING").arg("NODES").query::<Vec<redis::Value>>(&mut client);
            (nodes.ok()?.len() == cluster.len()).then_some(())
        });
        assert_eq!(hash_secret(&cluster, at), secret);
    }
}

#[test]
fn a_later_member_of_another_cluster_only_delays_a_founding() {
    let mut old = start_named(3, 1, "old");
    old.kill(0);
    let mut new = found_at(old.nodes_address(0), 3, &[]);
    await_log(&new, 0, CHECKS);
    (1..3).for_each(|at| new.restart(at));
    assert_eq!(name(&new, 0, "new"), "new");
}

#[test]
fn a_caller_whose_gossip_never_settles_holds_a_founding_for_a_limited_time() {
    let mut old = start_named(2, 0, "old");
    old.join(&["--probe-ms", "600000"]);
    ring::settled(&old, 1);
    (0..2).for_each(|at| old.kill(at));
    let mut new = found_at(old.nodes_address(0), 2, &["--probe-ms", "50"]);
    assert!(new.log(0).contains(CHECKS));
    new.restart(1);
    assert_eq!(name(&new, 0, "new"), "new");
}

#[test]
fn a_founder_that_the_others_do_not_list_takes_their_higher_secret() {
    let mut cluster = Cluster::reserved(3);
    for at in 0..3 {
        let own = cluster.nodes_address(at);
        set_peers(&mut cluster, at, &[own]);
        cluster.restart(at);
        cluster.kill(at);
    }
    let mut order = [0, 1, 2];
    order.sort_by_key(|at| hash_secret(&cluster, *at));
    let [unlisted, first, second] = order;
    let theirs = hash_secret(&cluster, first);
    let peers = [first, second].map(|at| cluster.nodes_address(at));
    for at in [first, second, unlisted] {
        set_peers(&mut cluster, at, &peers);
        cluster.restart(at);
    }
    assert_eq!(name(&cluster, first, "one"), name(&cluster, unlisted, "two"));
    assert_eq!(hash_secret(&cluster, unlisted), theirs);
}

#[test]
fn a_founder_that_no_peer_leads_to_gives_way_even_with_the_lower_secret() {
    let mut cluster = Cluster::reserved(2);
    cluster.found_at_once();
    let nowhere = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let secrets = [0, 1].map(|at| {
        set_peers(&mut cluster, at, &[nowhere]);
        cluster.restart(at);
        hash_secret(&cluster, at)
    });
    let lower = usize::from(secrets[1] < secrets[0]);
    let peer = cluster.nodes_address(1 - lower);
    cluster.kill(lower);
    set_peers(&mut cluster, lower, &[peer]);
    cluster.restart(lower);
    assert_eq!(name(&cluster, 0, "one"), name(&cluster, 1, "two"));
    assert!(!cluster.log(1 - lower).contains("starts again"), "its peers lead nowhere");
}

#[test]
fn gossip_does_not_mix_two_clusters() {
    let mut own = Cluster::start(2, &[]);
    let mut other = Cluster::start(2, &[]);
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
