//! Nodes and directories of versions that this one cannot work with.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use driftless::link::{Hello, VERSION};
use driftless_core::ring::Level;
use driftless_tests::cluster::{Cluster, until};

use crate::guards::await_log;

const INCOMPATIBLE: &str = "a node has an incompatible version";

/// Sends the first bytes of a handshake, and returns the whole reply.
fn greet(cluster: &Cluster, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(cluster.nodes_address(0)).unwrap();
    stream.write_all(bytes).unwrap();
    let mut reply = Vec::new();
    stream.read_to_end(&mut reply).unwrap();
    reply
}

/// A handshake of some version of the protocol, with a body that this one need not read.
fn handshake(version: u16) -> Vec<u8> {
    [&b"DRFT"[..], &version.to_le_bytes(), &[3, 0], b"abc", b"csum"].concat()
}

/// The `Hello` of a new node at a level.
fn hello(level: Level) -> Vec<u8> {
    let shared = driftless::settings::Settings::check(&<_>::default()).unwrap().shared;
    let hello = Hello {
        node: driftless_core::NodeId(0),
        engine: None,
        instance: 1,
        address: "127.0.0.1:1".parse().unwrap(),
        heard_at: None,
        uptime_ms: 0,
        serving: false,
        origin: 0,
        hash_secret: None,
        ring: driftless::settings::RingSummary { level, ..<_>::default() },
        admission: <_>::default(),
        shared,
    };
    let mut bytes = Vec::new();
    hello.put(&mut bytes);
    bytes
}

#[test]
fn a_node_names_both_versions_once_for_each_that_it_meets() {
    let mut cluster = Cluster::start(1, &[]);
    await_log(&cluster, 0, "is ready");
    let later = Level(Level::SPOKEN.0 + 1);
    let peers = [
        (handshake(4), "protocol 4".to_owned(), "upgrade that node"),
        (handshake(VERSION + 1), format!("protocol {}", VERSION + 1), "upgrade this node"),
        (hello(later), format!("at level {}", later.0), "upgrade this node"),
    ];
    for (bytes, theirs, advice) in &peers {
        for _ in 0..3 {
            greet(&cluster, bytes);
        }
        let line = until(theirs, || {
            cluster.log(0).lines().find(|line| line.contains(theirs)).map(str::to_owned)
        });
        let ours = format!("release {}: protocol {VERSION}", driftless_core::VERSION);
        assert!([INCOMPATIBLE, &ours, advice].iter().all(|part| line.contains(part)), "{line}");
    }
    // The other side finds the version of this node where every release looks for it.
    assert_eq!(greet(&cluster, &handshake(4))[..6], handshake(VERSION)[..6]);
    assert_eq!(cluster.stop(0), Some(0));
    assert_eq!(cluster.log(0).matches(INCOMPATIBLE).count(), peers.len());

    let identity = cluster.data_dir(0).join("node.toml");
    let text = fs::read_to_string(&identity).unwrap();
    let format = text.lines().find(|line| line.starts_with("format = ")).unwrap();
    fs::write(&identity, text.replace(format, "format = 200")).unwrap();
    let said = cluster.refusal(0);
    let ours = format!("release {} reads formats up to", driftless_core::VERSION);
    assert!(said.contains("its format is 200") && said.contains(&ours), "{said}");
}
