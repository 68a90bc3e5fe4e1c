//! Finds out whether the cluster has evicted keys during a load or a restore. Each leader counts
//! its own.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use crate::app::http::Access;
use crate::app::server::Server;
use crate::app::status::Info;

/// Time limit for a node, whose address may be out of this machine's reach.
const PATIENCE: Duration = Duration::from_secs(3);

/// The count of each node at the beginning, if it could be asked.
#[derive(Debug)]
pub(crate) struct Evictions<'a> {
    access: Access<'a>,
    before: BTreeMap<(String, u16), Option<u64>>,
}

impl<'a> Evictions<'a> {
    /// Asks all nodes, unless the given one never evicts. `memory` is that section of its INFO.
    pub(in crate::app) fn begin(server: &'a Server, memory: &Info) -> Self {
        let access = server.access(PATIENCE);
        let mut nodes = Vec::new();
        if memory.get("maxmemory_policy").is_some_and(|policy| policy != "noeviction") {
            nodes = others(access, &server.host, server.port).unwrap_or_default();
            nodes.push((server.host.clone(), server.port));
        }
        let before = nodes.into_iter().map(|node| (node.clone(), count(access, &node)));
        Self { access, before: before.collect() }
    }

    /// The number of keys that were evicted since then.
    pub(crate) fn finish(self) -> u64 {
        let since = |(node, before): ((String, u16), Option<u64>)| {
            let evicted = before.and_then(|before| count(self.access, &node)?.checked_sub(before));
            evicted.unwrap_or_else(|| {
                eprintln!("Warning: cannot tell whether {}:{} has evicted keys", node.0, node.1);
                0
            })
        };
        self.before.into_iter().map(since).sum()
    }
}

/// The addresses of the other nodes. Redis has none.
fn others(access: Access<'_>, host: &str, port: u16) -> io::Result<Vec<(String, u16)>> {
    let mut connection = access.connect(host, port)?;
    connection.ask(&["HELLO", "3"])?;
    let masters = connection.ask(&["SENTINEL", "MASTERS"])?.to_json();
    let name = masters[0]["name"].as_str().unwrap_or_default();
    let nodes = connection.ask(&["SENTINEL", "SENTINELS", name])?.to_json();
    let address = |node: &serde_json::Value| {
        Some((node["ip"].as_str()?.to_owned(), node["port"].as_str()?.parse().ok()?))
    };
    Ok(nodes.as_array().into_iter().flatten().filter_map(address).collect())
}

fn count(access: Access<'_>, (host, port): &(String, u16)) -> Option<u64> {
    access.connect(host, *port).ok()?.info("stats").ok()?.get("evicted_keys")?.parse().ok()
}
