//! Finds out whether the cluster has evicted keys during a load or a restore. Each leader counts
//! its own.

use std::io;
use std::time::Duration;

use crate::app::connect::http::Access;
use crate::app::connect::info::Info;
use crate::app::connect::resp::Connection;
use crate::app::connect::server::Server;

/// Time limit for a node, whose address may be out of this machine's reach.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The count of each node at the beginning, if it could be asked.
#[derive(Debug)]
pub(crate) struct Evictions<'a> {
    access: Access<'a>,
    before: Vec<((String, u16), Option<Count>)>,
}

/// What the nodes have evicted meanwhile.
#[derive(Debug)]
pub(crate) struct Evicted {
    pub(crate) count: u64,
    /// Whether each node has told its part.
    pub(crate) is_certain: bool,
}

impl Evicted {
    pub(crate) const DOUBT: &str = "A node that could not be asked may have evicted keys.";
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
    pub(crate) fn begin(server: &'a Server, memory: &Info) -> Self {
        let access = server.access(TIMEOUT);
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

    /// The keys that were evicted since then.
    pub(crate) fn finish(self) -> Evicted {
        let mut evicted = Evicted { count: 0, is_certain: true };
        for (node, before) in self.before {
            if let Some(count) = before.and_then(|before| before.since(self.access, &node)) {
                evicted.count += count;
            } else {
                eprintln!("Warning: cannot tell whether {}:{} has evicted keys", node.0, node.1);
                evicted.is_certain = false;
            }
        }
        evicted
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

/// The addresses of the other nodes that are up. Redis has none.
fn others(connection: &mut Connection) -> io::Result<Vec<(String, u16)>> {
    connection.ask(&["HELLO", "3"])?;
    let masters = connection.ask(&["SENTINEL", "MASTERS"])?.to_json();
    let name = masters[0]["name"].as_str().unwrap_or_default();
    let nodes = connection.ask(&["SENTINEL", "SENTINELS", name])?.to_json();
    let address = |node: &serde_json::Value| {
        Some((node["ip"].as_str()?.to_owned(), node["port"].as_str()?.parse().ok()?))
    };
    let is_up = |node: &&serde_json::Value| {
        node["flags"].as_str().is_none_or(|flags| !flags.contains("s_down"))
    };
    Ok(nodes.as_array().into_iter().flatten().filter(is_up).filter_map(address).collect())
}
