//! The nodes of a local cluster that an operator has removed from its ring.

use std::time::Duration;

use crate::app::connect::local_cluster::{LocalCluster, LocalNode};
use crate::app::connect::login::Login;
use crate::app::connect::resp::Connection;
use crate::app::inspect::ring;

/// Time limit for a reply.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Marks the removed nodes by the ring of a running node. Returns whether a mark has changed.
pub(crate) fn refresh(cluster: &mut LocalCluster, login: &Login) -> bool {
    let secure = cluster.tls.secure();
    let ask = |node: &LocalNode| {
        let mut connection =
            Connection::open_secure(&secure, "127.0.0.1", node.port, TIMEOUT).ok()?;
        login.greet(&mut connection).ok()?;
        ring::ask(&mut connection, &["nodes"]).ok()
    };
    let members = cluster.nodes.iter().filter(|node| node.is_running()).find_map(ask);
    let mut changed = false;
    for member in members.iter().filter_map(|members| members.as_array()).flatten() {
        if let Some(node) = cluster.nodes.iter_mut().find(|node| member["node"] == node.node) {
            let removed = member["state"] == "out";
            changed |= std::mem::replace(&mut node.removed, removed) != removed;
        }
    }
    changed
}
