//! Points to the other nodes of a local cluster when the one that a command asks is down.

use std::io;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::local_cluster::{LocalCluster, LocalNode};
use crate::app::connect::older;
use crate::app::process::arguments::variable;

/// Time limit for a connection to a node on this machine.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Adds a hint to a refused connection, if `driftless cluster status` would find a cluster.
pub(crate) fn with_other_nodes(error: io::Error, host: &str, port: u16) -> io::Error {
    let is_local = matches!(host, "127.0.0.1" | "localhost");
    if !is_local || error.kind() != io::ErrorKind::ConnectionRefused {
        return error;
    }
    let given = variable::<PathBuf>("DATA_DIR");
    let dir = older::folder(given.as_deref().unwrap_or(Path::new(older::USUAL)));
    let Ok(Some(cluster)) = LocalCluster::read(&dir) else { return error };
    let hint = format!("the cluster in {} {}", dir.display(), advice(&cluster, port));
    io::Error::new(error.kind(), format!("{error}; {hint}"))
}

fn advice(cluster: &LocalCluster, port: u16) -> String {
    // A test of its lock could keep a node from starting, while a script polls for it.
    let listens = |node: &&LocalNode| {
        TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, node.port).into(), TIMEOUT).is_ok()
    };
    let flags: Vec<_> =
        cluster.members().filter(listens).map(|node| format!("-p {}", node.port)).collect();
    if flags.is_empty() {
        return "is stopped: start it with `driftless cluster start`".to_owned();
    }
    let asked = cluster.members().find(|node| node.port == port);
    let restart = asked.map(|it| format!(", or run `driftless cluster start {}`", it.node));
    format!("has other nodes: try {}{}", flags.join(" or "), restart.unwrap_or_default())
}
