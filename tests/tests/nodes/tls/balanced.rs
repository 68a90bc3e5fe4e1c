//! The tools behind a load balancer that forwards only the Redis port.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread::spawn;

use driftless_tests::cluster::until;
use rcgen::{CertificateParams, KeyPair};

use super::{Authority, Pair, Place, arguments, config, http, start};
use crate::connections::limit::tool;
use crate::restore::expect;

/// Sends each connection to the next node.
fn balancer(nodes: Vec<SocketAddr>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    spawn(move || {
        for (client, node) in listener.incoming().flatten().zip(nodes.iter().cycle()) {
            let Ok(server) = TcpStream::connect(node) else { continue };
            for ends in [[&client, &server], [&server, &client]] {
                let [mut from, mut to] = ends.map(|it| it.try_clone().unwrap());
                spawn(move || {
                    let _ = io::copy(&mut from, &mut to);
                    to.shutdown(Shutdown::Write)
                });
            }
        }
    });
    address
}

/// It is valid only for the name of the balancer, so no tool gets to a node by its address.
fn for_localhost(authority: &Authority) -> Pair {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    let cert = params.signed_by(&key, &authority.issuer).unwrap();
    Pair { cert: cert.pem(), key: key.serialize_pem() }
}

#[test]
fn status_and_restore_work_whichever_node_answers() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let flags = arguments(&place, &authority, &for_localhost(&authority));
    // Each node has keys that no other one has.
    let cluster = start(3, &flags, &["--partitions=6", "--replication-factor=1", "--password=pw"]);
    let address = balancer((0..3).map(|at| cluster.address(at)).collect());
    let url = format!("rediss://pw@localhost?ssl_ca_certs={}", place.0.join("ca.pem").display());
    let run = |line: &str| {
        tool(address, &line.replace("URL", &format!("-u {url}")).split(' ').collect::<Vec<_>>())
    };
    until("there is no problem", || (0..3).all(|_| run("status URL").0 == 0).then_some(()));

    let pairs: Vec<_> = (0..40).map(|number| format!("key{number} {number}")).collect();
    expect(run(&format!("cli URL mset {}", pairs.join(" "))), 0, &["OK"]);
    expect(run("cli URL flushall"), 0, &["OK"]);
    let restored = run("restore URL --last-flush --yes");
    assert!(!restored.1.contains("left out"), "{}", restored.1);
    for at in 0..3 {
        let ledger = std::fs::read_to_string(cluster.data_dir(at).join("history.json")).unwrap();
        assert!(ledger.contains("logged_ms"), "each node records the undo: {ledger}");
    }
    expect(restored, 0, &["40 of 40 keys are restored"]);
    expect(run("cli URL dbsize"), 0, &["40"]);
    expect(run("cli URL del key0"), 0, &["1"]);
    expect(run("restore URL --last-flush --yes"), 1, &["this flush was undone at"]);
    expect(run("ring URL status"), 0, &["partitions"]);
}

#[test]
fn the_redis_port_gives_tools_no_other_paths_and_no_files_without_a_login() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let flags = arguments(&place, &authority, &authority.node());
    let cluster = start(2, &flags, &["--password=pw"]);
    let address = cluster.address(0);
    let as_tool = config(&authority, None, "driftless-http");
    let status = |path| http(address, &as_tool, path, "\n");
    until("the node serves", || status("/health/ready").contains(" 200 ").then_some(()));
    for (path, code) in [
        ("/status", " 401 "),
        ("/files?node=1", " 401 "),
        ("/files?node=2", " 401 "),
        ("/metrics", " 404 "),
        ("/", " 404 "),
    ] {
        let reply = status(path);
        assert!(reply.contains(code), "{path}: {reply}");
    }
}
