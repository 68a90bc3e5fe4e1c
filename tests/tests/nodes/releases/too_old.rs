//! A node that meets a release before the last one.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use driftless::link::Hello;
use driftless_core::ring::Level;
use driftless_tests::cluster::Cluster;

use crate::releases::{Unpacked, files};

/// Acts as 0.6.0 and earlier releases do: it hangs up on a level that it does not know.
fn old_peer() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || listener.incoming().flatten().for_each(|stream| _ = reply(stream)));
    address
}

fn reply(mut stream: TcpStream) -> std::io::Result<()> {
    let mut bytes = vec![0; 8];
    stream.read_exact(&mut bytes)?;
    let body = usize::from(u16::from_le_bytes([bytes[6], bytes[7]]));
    bytes.resize(8 + body + 4, 0);
    stream.read_exact(&mut bytes[8..])?;
    if Hello::take(&bytes).is_ok_and(|hello| hello.ring.level < Level::LOWEST) {
        stream.write_all(&bytes)?;
    }
    Ok(())
}

#[test]
fn a_node_that_meets_it_ends_and_changes_no_file() {
    let peer = old_peer().to_string();
    let unpacked = Unpacked::new("0.6.0/three-nodes", &["data/node1"]);
    let mut cluster = Cluster::empty(Some(&unpacked.0));
    let member = cluster.reserve();
    cluster.set_arguments(member, &["--node-num", "1", "--total-nodes", "3", "--peers", &peer]);
    let before = files(&cluster.data_dir(member));
    let said = cluster.refusal(member);
    assert!(said.contains(&format!("{peer} runs a release before 0.7.0")), "{said}");
    assert!(files(&cluster.data_dir(member)) == before, "no file has changed");

    let newcomer = cluster.reserve();
    cluster.set_arguments(newcomer, &["--peers", &peer]);
    let said = cluster.refusal(newcomer);
    assert!(said.contains("stop all nodes and then upgrade them"), "{said}");
    assert!(!cluster.data_dir(newcomer).join("node.toml").exists());
}
