//! Checks that need more of a machine than a compiler, so `cargo test` cannot make them.

use std::fs;
use std::net::{Ipv6Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use driftless_tests::cargo::root;
use driftless_tests::cluster::{binary, free_port, until};
use driftless_tests::http::is_ready;

use crate::Failure;

/// A folder, and the nodes that use it. Both go with this value.
struct Place {
    folder: PathBuf,
    nodes: Vec<Child>,
}

impl Place {
    fn new() -> Result<Self, Failure> {
        let folder = std::env::temp_dir().join(format!("driftless-machine-{}", std::process::id()));
        fs::create_dir_all(&folder)?;
        Ok(Self { folder, nodes: Vec::new() })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Nodes with addresses of IPv6 get ready.
pub(crate) fn ipv6() -> Result<(), Failure> {
    TcpListener::bind((Ipv6Addr::LOCALHOST, 0))
        .map_err(|error| format!("this machine has no address ::1: enable IPv6: {error}"))?;
    let mut place = Place::new()?;
    let ports = [(); 2].map(|()| (free_port(), free_port()));
    let peers = ports.map(|(nodes, _)| format!("[::1]:{nodes}")).join(",");
    for (number, (nodes, http)) in (1..).zip(ports) {
        let arguments = format!(
            "serve --bind ::1 --total-nodes 2 --node-num {number} --peers {peers} --port {} \
             --gossip-port {nodes} --http-port {http} --cluster-port 0 --lines-port 0 --grpc-port 0",
            free_port()
        );
        let mut serve = Command::new(binary());
        serve
            .args(arguments.split(' '))
            .arg("--data-dir")
            .arg(place.folder.join(format!("{number}")));
        place.nodes.push(serve.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
    }
    for (node, (_, http)) in place.nodes.iter_mut().zip(ports) {
        let address = SocketAddr::from((Ipv6Addr::LOCALHOST, http));
        until("the node is ready", || {
            assert!(matches!(node.try_wait(), Ok(None)), "the node has ended");
            is_ready(address).then_some(())
        });
    }
    println!("two nodes at ::1 are ready");
    Ok(())
}

/// The certificates of the manual pass a strict check, as Python makes it from version 3.13 on.
pub(crate) fn certificates() -> Result<(), Failure> {
    issue_certificates(&Place::new()?.folder)?;
    println!("the certificates of the manual pass a strict check");
    Ok(())
}

/// Runs the manual's commands for an authority and a certificate in a folder, and checks the files.
pub(crate) fn issue_certificates(folder: &Path) -> Result<(), Failure> {
    let found = Command::new("openssl").arg("version").output();
    found.map_err(|error| format!("cannot run openssl: install it: {error}"))?;
    let manual = fs::read_to_string(root().join("docs/security.md"))?;
    let lines = manual.lines().skip_while(|line| !line.starts_with("openssl req -x509"));
    let script: Vec<_> = lines.take_while(|line| !line.starts_with("driftless")).collect();
    if !script.first().is_some_and(|line| line.contains("keyUsage=critical,keyCertSign")) {
        return Err(format!("the manual makes no authority with a key usage: {script:?}").into());
    }
    let check = "openssl verify -x509_strict -purpose sslserver -CAfile ca.pem node.pem";
    fs::create_dir_all(folder)?;
    let mut shell = Command::new("sh");
    shell.current_dir(folder).arg("-ec").arg(format!("{}\n{check}", script.join("\n")));
    let output = shell.output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    Ok(())
}
