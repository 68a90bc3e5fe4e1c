//! Files that would break the next link between nodes are reported when they are given.

use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use rustix::process::Signal;

use super::{Authority, BOTH, Place, arguments, config, shown, start};

/// Lets a node read its files, and waits for a new line with this text.
fn reload(cluster: &Cluster, at: usize, text: &str, change: impl FnOnce()) {
    let lines = || cluster.log(at).matches(text).count();
    let before = lines();
    change();
    cluster.signal(at, Signal::HUP);
    until(text, || (lines() > before).then_some(()));
}

fn is_healthy(cluster: &Cluster, at: usize, flags: &[String]) -> bool {
    let port = cluster.address(at).port().to_string();
    let output = Command::new(binary()).args(["health", "--port", &port]).args(flags).output();
    output.expect("the program starts").status.success()
}

#[test]
fn a_certificate_for_servers_only_is_refused() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let old = authority.node();
    let new = authority.sign(&BOTH[..1], 4_000);
    let flags = arguments(&place, &authority, &old);
    let mut cluster = start(2, &flags, &[]);
    place.write("cert.pem", &new.cert);
    until("half a renewal harms no health check", || is_healthy(&cluster, 0, &flags).then_some(()));
    reload(&cluster, 0, "clientAuth", || _ = place.write("key.pem", &new.key));
    assert_eq!(shown(cluster.address(0), &config(&authority, None, "")), old.der().0[0]);
    cluster.kill(1);
    let error = cluster.refusal(1);
    assert!(error.contains("setting tls-cert") && error.contains("clientAuth"), "{error}");
}

#[test]
fn an_authority_that_another_node_lacks_is_reported() {
    let here = Place::new();
    let there = Place::new();
    let old = Authority::new("old");
    let new = Authority::new("new");
    let flags = arguments(&here, &old, &old.node());
    let mut cluster = start(1, &flags, &[]);
    let others = arguments(&there, &old, &old.node());
    cluster.join(&others.iter().map(String::as_str).collect::<Vec<_>>());
    until("it has joined", || is_healthy(&cluster, 1, &others).then_some(()));

    let both = format!("{}{}", old.pem, new.pem);
    let renewed = new.node();
    reload(&cluster, 1, "the certificates do not fit", || {
        there.write("ca.pem", &both);
        there.write("cert.pem", &renewed.cert);
        there.write("key.pem", &renewed.key);
    });
    reload(&cluster, 0, "the certificates fit", || _ = here.write("ca.pem", &both));
    reload(&cluster, 1, "the certificates fit", || ());
    reload(&cluster, 1, "the certificates do not fit", || _ = there.write("ca.pem", &new.pem));
}

#[test]
fn a_new_node_says_which_certificate_is_refused() {
    let here = Place::new();
    let there = Place::new();
    let ours = Authority::new("ours");
    let other = Authority::new("other");
    let mut cluster = start(1, &arguments(&here, &ours, &ours.node()), &[]);
    let peer = cluster.nodes_address(0).to_string();
    let both = format!("{}{}", ours.pem, other.pem);
    for (trusted, words) in [
        (&other.pem, "is refused here: it is not signed by an authority in tls-ca"),
        (&both, "that node refuses the certificate from here"),
    ] {
        let flags = arguments(&there, &other, &other.node());
        there.write("ca.pem", trusted);
        let flags: Vec<_> = flags.iter().map(String::as_str).chain(["--peers", &peer]).collect();
        let new = cluster.reserve();
        cluster.set_arguments(new, &flags);
        cluster.spawn(new);
        until(words, || cluster.log(new).contains(words).then_some(()));
        cluster.kill(new);
    }
}
