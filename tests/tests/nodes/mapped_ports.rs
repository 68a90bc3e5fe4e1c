//! Subcommands that reach a node through forwarded ports, as with `docker run -p` or a tunnel.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::thread::spawn;

use driftless::calendar;
use driftless::system::clock;
use driftless_tests::cluster::{Cluster, binary, free_port, until};
use driftless_tests::info::connect;
use redis::Commands as _;

/// Forwards a new port to `target`. In replies, the port `named` becomes `here`, which stands for
/// whatever has that number on the user's machine.
fn forward(target: SocketAddr, named: SocketAddr, here: u16) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let ports = [named.port(), here].map(|port| format!(":{port}").into_bytes());
    spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(target).unwrap();
            let ports = ports.clone();
            let [mut from, mut to] = [&client, &server].map(|it| it.try_clone().unwrap());
            spawn(move || io::copy(&mut from, &mut to));
            spawn(move || relay(server, client, &ports));
        }
    });
    port
}

fn relay(mut from: TcpStream, mut to: TcpStream, [old, new]: &[Vec<u8>; 2]) -> io::Result<()> {
    let mut bytes = vec![0; 1 << 16];
    while let count @ 1.. = from.read(&mut bytes)? {
        for at in 0..count {
            if bytes[at..count].starts_with(old) {
                bytes[at..][..old.len()].copy_from_slice(new);
            }
        }
        to.write_all(&bytes[..count])?;
    }
    to.shutdown(Shutdown::Both)
}

fn run(line: &str) -> String {
    let output = Command::new(binary()).args(line.split(' ')).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[track_caller]
fn check(line: &str, parts: &[&str]) {
    let said = run(line);
    assert!(parts.iter().all(|part| said.contains(part)), "{line}: {said}");
}

/// Sets a key and deletes it. Returns the command that brings it back.
fn lose_a_key(cluster: &Cluster) -> String {
    let next_millisecond = || {
        let now = clock::wall();
        until("time passes", || Some(clock::wall()).filter(|later| *later > now))
    };
    let mut client = connect(&cluster.url(0)).unwrap();
    client.set::<_, _, ()>("lost", 1).unwrap();
    let time = next_millisecond();
    next_millisecond();
    client.del::<_, ()>("lost").unwrap();
    format!("restore --yes --until {}", calendar::show(time))
}

#[test]
fn a_port_that_is_not_forwarded_is_named_and_can_be_given() {
    let cluster = Cluster::start_steady(1, &["--retention-s=1h"]);
    let closed = free_port();
    let restore = lose_a_key(&cluster);
    let inner = cluster.http_address(0);
    let [port, http] = [cluster.address(0), inner].map(|it| forward(it, inner, closed));
    let missing = format!("HTTP port {closed}");
    check(&format!("health --port {port}"), &[&missing]);
    for (command, success) in [("status", "1 node, 1 partition"), (&restore, "restored")] {
        check(&format!("{command} -p {port}"), &[&missing, "--http-port"]);
        check(&format!("{command} -p {port} --http-port {http}"), &[success]);
    }
    assert_eq!(connect(&cluster.url(0)).unwrap().get("lost"), Ok(1));
}

#[test]
fn a_mixed_port_needs_no_second_one() {
    let mut cluster = Cluster::start(1, &["--mixed-port"]);
    cluster.kill(0);
    cluster.close_http(0);
    cluster.restart(0);
    let port = forward(cluster.address(0), cluster.address(0), free_port());
    for port in [port, cluster.cluster_address(0).port()] {
        check(&format!("status -p {port}"), &["1 node, 1 partition"]);
    }
}

#[test]
fn a_local_cluster_is_not_taken_for_the_forwarded_one() {
    let [far, near] = [3, 1].map(|nodes| Cluster::start_steady(nodes, &["--retention-s=1h"]));
    let restore = lose_a_key(&far);
    let port = forward(far.address(0), far.http_address(0), near.http_address(0).port());
    for command in ["status", &restore] {
        check(&format!("{command} -p {port}"), &["belongs to another node"]);
    }
    let http = forward(far.http_address(0), far.address(2), near.address(0).port());
    // On a busy machine, node 3 may be too late to tell its identity.
    until("node 3 is left out", || {
        let said = run(&format!("{restore} -p {port} --http-port {http}"));
        said.contains("node 3 is left out").then_some(())
    });
    assert_eq!(connect(&far.url(0)).unwrap().get("lost"), Ok(1));

    let closed = free_port();
    let follower = forward(far.cluster_address(1), far.cluster_address(0), closed);
    check(&format!("cli -c -p {follower} get lost"), &[&format!("127.0.0.1:{closed}")]);
}
