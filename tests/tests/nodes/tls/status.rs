//! What `status` says of nodes with TLS: certificates that expire, settings that differ, and the
//! limit of clients.

use std::time::Duration;

use driftless::reply::Reply;
use driftless::system::clock;
use driftless_tests::cluster::until;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use rustix::process::Signal;

use super::{Authority, Pair, Place, arguments, config, connect, redis, start};
use crate::connections::limit::{PROBLEM, tool};
use crate::restore::expect;

/// A certificate for a node that expires after some days.
fn lasting(authority: &Authority, days: u64) -> Pair {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let end = Duration::from_secs(clock::wall().0 / 1_000 + days * 86_400);
    params.not_after = date_time_ymd(1970, 1, 1) + end;
    let cert = params.signed_by(&key, &authority.issuer).unwrap();
    Pair { cert: cert.pem(), key: key.serialize_pem() }
}

#[test]
fn a_certificate_is_noted_in_its_last_two_weeks() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let cluster = start(2, &arguments(&place, &authority, &lasting(&authority, 13)), &[]);
    let ca = place.0.join("ca.pem").display().to_string();
    let status = || tool(cluster.address(0), &["status", "--tls", "--cacert", &ca]);
    until("it is noted, and no problem", || {
        let (code, said) = status();
        said.find("a certificate in tls-cert of node 2 expires at 2").filter(|_| code == 0)
    });
    arguments(&place, &authority, &lasting(&authority, 15));
    (0..2).for_each(|at| cluster.signal(at, Signal::HUP));
    until("the notes go", || Some(status()).filter(|it| it.0 == 0 && !it.1.contains("expires")));
}

#[test]
fn a_node_with_other_tls_settings_is_noted_and_still_reports() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let flags = arguments(&place, &authority, &authority.node());
    let mut cluster = start(2, &flags, &["--password=right"]);
    let ca = place.0.join("ca.pem").display().to_string();
    let secure = cluster.address(0);
    let plain = cluster.address(1);
    let status = || tool(secure, &["status", "--tls", "--cacert", &ca, "--password=right"]);
    let (_, said) = until("there is no problem", || Some(status()).filter(|it| it.0 == 0));
    assert!(!said.contains("differ"), "{said}");

    let other = Place::new();
    let mut flags = arguments(&other, &authority, &authority.node());
    other.write("ca.pem", &(Authority::new("former").pem + &authority.pem));
    flags.retain(|flag| flag != "--tls-doors");
    let peer = format!("--peers={}", cluster.nodes_address(0));
    let more = [peer.as_str(), "--password=right", "--tls-node-names=localhost"];
    cluster.kill(1);
    cluster.set_arguments(1, &flags.iter().map(String::as_str).chain(more).collect::<Vec<_>>());
    cluster.restart(1);
    let parts = [
        "nodes differ in tls-doors: on at node 1; off at node 2",
        "nodes differ in tls-ca: 1 authority (",
        ") at node 1; 2 authorities (",
        "nodes differ in tls-node-names: any name at node 1; localhost at node 2",
        "no problems",
    ];
    let has_all = |(code, said): (i32, String)| {
        (code == 0 && parts.iter().all(|part| said.contains(part))).then_some(())
    };
    until("the node with TLS notes it", || has_all(status()));
    until("so does the other one", || has_all(tool(plain, &["status", "--password=right"])));
}

#[test]
fn a_full_node_refuses_clients_but_not_tools() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let flags = arguments(&place, &authority, &authority.node());
    let cluster = start(1, &flags, &["--max-clients=2", "--engines=1", "--password=right"]);
    let address = cluster.address(0);
    let ca = place.0.join("ca.pem").display().to_string();
    let status = || tool(address, &["status", "--tls", "--cacert", &ca, "--password=right"]);
    until("there is no problem", || (status().0 == 0).then_some(()));

    let config = config(&authority, None, "");
    let login = ["AUTH", "right"];
    let ok = Reply::Simple("OK".to_owned());
    let mut clients = Vec::new();
    for _ in 0..2 {
        let mut client = connect(address, &config).unwrap();
        assert_eq!(redis(&mut client, &login), ok);
        clients.push(client);
    }
    let mut surplus = connect(address, &config).unwrap();
    let refusal = Reply::Error("ERR max number of clients reached".to_owned());
    assert_eq!(redis(&mut surplus, &login), refusal);
    expect(status(), 1, &[PROBLEM]);
    let health: Vec<_> = ["health", "--password=right"]
        .into_iter()
        .chain(flags.iter().map(String::as_str))
        .collect();
    expect(tool(address, &health), 0, &[]);

    clients.clear();
    until("there is room", || (status().0 == 0).then_some(()));
    assert_eq!(redis(&mut connect(address, &config).unwrap(), &login), ok);
}
