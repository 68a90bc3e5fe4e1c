//! Finds out whether the cluster has evicted keys during a load. Each leader counts its own.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use crate::app::cli::{Cli, connect};
use crate::app::resp::Connection;
use crate::app::status::Info;

/// Time limit for another node, whose address may be out of this machine's reach.
const PATIENCE: Duration = Duration::from_secs(3);

/// The count of each node before the load, if it could be asked.
#[derive(Debug, Default)]
pub(super) struct Evictions(BTreeMap<(String, u16), Option<u64>>);

impl Evictions {
    /// Asks all nodes, unless the one with this INFO never evicts.
    pub(super) fn begin(cli: &Cli, info: &Info) -> Self {
        if info.get("maxmemory_policy").is_none_or(|policy| policy == "noeviction") {
            return Self::default();
        }
        let nodes =
            others(cli).unwrap_or_default().into_iter().chain([(cli.host.clone(), cli.port)]);
        Self(nodes.map(|node| (node.clone(), count(cli, &node))).collect())
    }

    /// The number of keys that were evicted since then.
    pub(super) fn finish(self, cli: &Cli) -> u64 {
        let since = |(node, before): ((String, u16), Option<u64>)| {
            before.and_then(|before| count(cli, &node)?.checked_sub(before)).unwrap_or_else(|| {
                eprintln!("Warning: cannot tell whether {}:{} has evicted keys", node.0, node.1);
                0
            })
        };
        self.0.into_iter().map(since).sum()
    }
}

/// The addresses of the other nodes. Redis has none.
fn others(cli: &Cli) -> io::Result<Vec<(String, u16)>> {
    let mut connection = connect(cli)?;
    connection.ask(&["HELLO", "3"])?;
    let masters = connection.ask(&["SENTINEL", "MASTERS"])?.to_json();
    let name = masters[0]["name"].as_str().unwrap_or_default();
    let nodes = connection.ask(&["SENTINEL", "SENTINELS", name])?.to_json();
    let address = |node: &serde_json::Value| {
        Some((node["ip"].as_str()?.to_owned(), node["port"].as_str()?.parse().ok()?))
    };
    Ok(nodes.as_array().into_iter().flatten().filter_map(address).collect())
}

fn count(cli: &Cli, (host, port): &(String, u16)) -> Option<u64> {
    let mut connection = Connection::open_secure(&cli.secure, host, *port, PATIENCE).ok()?;
    cli.login.greet(&mut connection).ok()?;
    connection.info("stats").ok()?.get("evicted_keys")?.parse().ok()
}
