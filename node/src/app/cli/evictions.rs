//! Finds out whether the cluster has evicted keys during a load or a restore. Each leader counts
//! its own.

use std::io;
use std::time::Duration;

use crate::app::http::Access;
use crate::app::resp::Connection;
use crate::app::server::Server;
use crate::app::status::Info;

/// Time limit for a node, whose address may be out of this machine's reach.
const PATIENCE: Duration = Duration::from_secs(3);

/// The count of each node at the beginning, if it could be asked.
#[derive(Debug)]
pub(crate) struct Evictions<'a> {
    access: Access<'a>,
    before: Vec<((String, u16), Option<Count>)>,
}

/// The keys that one process has evicted.
#[derive(Debug)]
struct Count {
    /// Behind a load balancer, only this connection surely leads to the same process again.
    connection: Connection,
    run_id: Option<String>,
    evicted: u64,
}

impl<'a> Evictions<'a> {
    /// Asks all nodes, unless the given one never evicts. `memory` is that section of its INFO.
    pub(in crate::app) fn begin(server: &'a Server, memory: &Info) -> Self {
        let access = server.access(PATIENCE);
        let mut before = Vec::new();
        if memory.get("maxmemory_policy").is_some_and(|policy| policy != "noeviction") {
            let given = (server.host.clone(), server.port);
            let mut own = Count::at(access, &given);
            let others = own.as_mut().and_then(|it| others(&mut it.connection).ok());
            for node in others.unwrap_or_default() {
                let count = Count::at(access, &node);
                before.push((node, count));
            }
            before.push((given, own));
        }
        Self { access, before }
    }

    /// The number of keys that were evicted since then.
    pub(crate) fn finish(self) -> u64 {
        let since = |(node, before): ((String, u16), Option<Count>)| {
            let evicted = before.and_then(|before| before.since(self.access, &node));
            evicted.unwrap_or_else(|| {
                eprintln!("Warning: cannot tell whether {}:{} has evicted keys", node.0, node.1);
                0
            })
        };
        self.before.into_iter().map(since).sum()
    }
}

impl Count {
    fn at(access: Access<'_>, (host, port): &(String, u16)) -> Option<Self> {
        Self::on(access.connect(host, *port).ok()?)
    }

    fn on(mut connection: Connection) -> Option<Self> {
        let evicted = connection.info("stats").ok()?.get("evicted_keys")?.parse().ok()?;
        let run_id = connection.info_if_any("server").ok()?.remove("run_id");
        Some(Self { connection, run_id, evicted })
    }

    /// The keys that the same process has evicted since this count.
    fn since(self, access: Access<'_>, node: &(String, u16)) -> Option<u64> {
        let now = Self::on(self.connection).or_else(|| Self::at(access, node))?;
        now.evicted.checked_sub(self.evicted).filter(|_| now.run_id == self.run_id)
    }
}

/// The addresses of the other nodes. Redis has none.
fn others(connection: &mut Connection) -> io::Result<Vec<(String, u16)>> {
    connection.ask(&["HELLO", "3"])?;
    let masters = connection.ask(&["SENTINEL", "MASTERS"])?.to_json();
    let name = masters[0]["name"].as_str().unwrap_or_default();
    let nodes = connection.ask(&["SENTINEL", "SENTINELS", name])?.to_json();
    let address = |node: &serde_json::Value| {
        Some((node["ip"].as_str()?.to_owned(), node["port"].as_str()?.parse().ok()?))
    };
    Ok(nodes.as_array().into_iter().flatten().filter_map(address).collect())
}
