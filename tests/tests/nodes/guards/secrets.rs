//! The secret that nodes prove to each other, and the secret of their hashes.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::request;
use driftless_tests::info::connect;
use redis::Commands as _;

use crate::guards::await_log;

const SWITCHED: &str = "nodes must prove the secret";

/// Starts a founder again, with these flags besides those of a founder.
fn restart(cluster: &mut Cluster, at: usize, peers: &[usize], flags: &[&str]) {
    if cluster.running().contains(&at) {
        cluster.kill(at);
    }
    let peers: Vec<_> = peers.iter().map(|at| cluster.nodes_address(*at).to_string()).collect();
    let number = (at + 1).to_string();
    let peers = peers.join(",");
    let founder = ["--node-num", &number, "--total-nodes", "2", "--peers", &peers];
    cluster.set_arguments(at, &[&founder, flags].concat());
    cluster.restart(at);
}

/// Waits until a write succeeds. Of two nodes, it needs both.
pub(super) fn write(cluster: &Cluster, at: usize, password: Option<&str>) {
    let login = password.map_or_default(|password| format!(":{password}@"));
    let url = format!("redis://{login}{}/", cluster.address(at));
    until("a write succeeds", || connect(&url).ok()?.set::<_, _, ()>("key", 1).ok());
}

/// The error of a new node with these flags.
pub(super) fn refusal_of_stranger(cluster: &Cluster, flags: &[&str]) -> String {
    let mut stranger = Cluster::start(1, &[]);
    stranger.kill(0);
    stranger.wipe(0);
    let peer = cluster.nodes_address(0).to_string();
    stranger.set_arguments(0, &[&["--peers", &peer], flags].concat());
    stranger.refusal(0)
}

fn hash_secret(cluster: &Cluster, at: usize) -> String {
    let identity = fs::read_to_string(cluster.data_dir(at).join("node.toml")).unwrap();
    identity.lines().find_map(|line| line.strip_prefix("hash-secret = ")).unwrap().to_owned()
}

#[test]
fn only_a_node_with_the_password_joins() {
    let mut cluster = Cluster::start(2, &["--password", "swordfish"]);
    write(&cluster, 0, Some("swordfish"));
    for flags in [&[][..], &["--password", "herring"]] {
        let said = refusal_of_stranger(&cluster, flags);
        assert!(said.starts_with("driftless: setting password: use that of the node"), "{said}");
    }
    await_log(&cluster, 0, "refused a node without the secret");
    let joined = cluster.join(&["--cluster-secret", "swordfish", "--password", "its own"]);
    write(&cluster, joined, Some("its%20own"));
    assert_eq!(hash_secret(&cluster, joined), hash_secret(&cluster, 0));

    cluster.kill(joined);
    cluster.set_arguments(joined, &["--node-num", "3"]);
    let said = cluster.refusal(joined);
    assert!(said.starts_with("driftless: setting cluster-secret: "), "{said}");
}

#[test]
fn a_cluster_gets_a_secret_and_changes_it_node_by_node() {
    let mut cluster = Cluster::start(2, &[]);
    write(&cluster, 0, None);
    let rounds: [&[&str]; 4] = [
        &["--cluster-secret", "old"],
        &["--cluster-secret", "old", "--accepted-secret", "new"],
        &["--cluster-secret", "new", "--accepted-secret", "old"],
        &["--cluster-secret", "new"],
    ];
    for flags in rounds {
        for at in 0..2 {
            restart(&mut cluster, at, &[1 - at], flags);
            write(&cluster, at, None);
        }
        (0..2).for_each(|at| await_log(&cluster, at, SWITCHED));
    }
    // The switch lasts, also while no other member could tell the node of it.
    cluster.kill(1);
    restart(&mut cluster, 0, &[1], rounds[3]);
    for flags in [&[], rounds[0]] {
        let said = refusal_of_stranger(&cluster, flags);
        assert!(said.contains("use that of the node"), "{said}");
    }
    assert_eq!(cluster.log(0).matches(SWITCHED).count(), 1);
}

#[test]
fn one_round_of_restarts_changes_the_password() {
    // The node with the higher number dials, so the order matters.
    for order in [[0, 1], [1, 0]] {
        // Only the first handshake logs the advice, and it computes slow hashes on both sides.
        let patient = "--connect-timeout-ms=20000";
        let mut cluster = Cluster::start(2, &["--password", "old", patient]);
        write(&cluster, 0, Some("old"));
        restart(&mut cluster, order[0], &[order[1]], &["--password", "new", patient]);
        await_log(&cluster, order[0], "set accepted-secret to the old one");
        let flags = ["--password", "new", "--accepted-secret", "old"];
        for (flags, at) in
            [&flags[..], &flags[..2]].into_iter().flat_map(|it| order.map(|at| (it, at)))
        {
            restart(&mut cluster, at, &[1 - at], flags);
            write(&cluster, at, Some("new"));
            let status = |login| {
                request(
                    cluster.http_address(at),
                    "GET",
                    "/status",
                    &[("authorization", login)],
                    b"",
                )
            };
            until("the other node reports", || {
                status("Bearer new").json()["nodes"][1 - at]["version"].is_string().then_some(())
            });
            assert_eq!(status("Bearer old").status, 401);
        }
        let said = refusal_of_stranger(&cluster, &["--password", "old"]);
        assert!(said.contains("use that of the node"), "{said}");
    }
}

#[test]
fn founders_that_began_apart_agree_on_a_random_secret_of_their_hashes() {
    let mut cluster = Cluster::start(2, &[]);
    let first = hash_secret(&cluster, 0);
    for at in 0..2 {
        cluster.kill(at);
        cluster.wipe(at);
    }
    (0..2).for_each(|at| restart(&mut cluster, at, &[at], &[]));
    assert_ne!(hash_secret(&cluster, 0), hash_secret(&cluster, 1));
    restart(&mut cluster, 1, &[0], &[]);
    write(&cluster, 0, None);
    assert_eq!(hash_secret(&cluster, 0), hash_secret(&cluster, 1));
    assert_ne!(hash_secret(&cluster, 0), first, "the name of the cluster is the same");
}

#[test]
fn the_login_of_a_client_does_not_go_to_other_addresses() {
    // Gossip is slow, so the node goes on asking a member that has ended.
    let mut cluster = Cluster::start(2, &["--password", "swordfish", "--probe-ms", "5000"]);
    let protocol = cluster.http_address(0);
    let login = [("authorization", "Bearer swordfish")];
    let status = || request(protocol, "GET", "/status", &login, b"").json();
    until("the other node reports", || status()["nodes"][1]["version"].is_string().then_some(()));
    let forged = [("driftless-signature", "AAAA")];
    assert_eq!(request(protocol, "GET", "/stats", &forged, b"").status, 401);

    cluster.kill(1);
    let heir = TcpListener::bind(cluster.http_address(1)).unwrap();
    heir.set_nonblocking(true).unwrap();
    let (asked, _) = until("the node asks at that address", || {
        status();
        heir.accept().ok()
    });
    let head: Vec<_> = BufReader::new(asked).lines().map_while(Result::ok).collect();
    assert!(head[0].starts_with("GET /stats?"), "{head:?}");
    assert!(!head.concat().contains("authorization"), "{head:?}");
}
