//! Migration from a running Redis, Valkey or Redis Cluster: `driftless follow` and `compare`.

mod activity;
pub(crate) mod checkpoint;
pub(crate) mod compare;
mod contents;
mod evictions;
pub(crate) mod follow;
mod sentinel;
mod shard;
mod source;

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use driftless::reply::is_for_now;

use crate::app::connect::naming::ClusterFlags;
use crate::app::connect::resp::Connection;
use crate::app::connect::server::Server;

/// Time limit for a reply.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The same while another server could be asked instead.
const PROBE: Duration = Duration::from_secs(5);
/// Pause before a connection is opened again.
const RETRY: Duration = Duration::from_millis(500);

/// The node of the target cluster that a migration begins with.
fn choose_target(flags: &ClusterFlags) -> Result<Server, String> {
    let nodes = flags.candidates()?;
    if nodes.current.secure.cert.is_some() && !nodes.current.secure.tls {
        return Err("--cert needs --tls".to_owned());
    }
    nodes.choose().map_err(|problem| format!("target {problem}"))
}

impl Server {
    fn connect(&self) -> io::Result<Connection> {
        self.connect_within(TIMEOUT)
    }

    /// A server that this one has named, with the same login. Certificates rarely list IP
    /// addresses, so a server that is named by one must show the name of this one.
    fn at(&self, host: &str, port: u16) -> Self {
        let mut other = Self { host: host.to_owned(), port, ..self.clone() };
        let is_address = |host: &str| host.parse::<IpAddr>().is_ok();
        if is_address(host) && !is_address(&self.host) {
            other.secure.sni.get_or_insert_with(|| self.host.clone());
        }
        other
    }

    /// Adds the address to an error. `side` is "source" or "target".
    fn blame(&self, side: &str, error: &io::Error) -> io::Error {
        let problem = match error.kind() {
            io::ErrorKind::UnexpectedEof => "the connection was closed".to_owned(),
            io::ErrorKind::WouldBlock => "no reply".to_owned(),
            _ => error.to_string(),
        };
        io::Error::other(format!("{side} {}: {problem}", self.address()))
    }
}

/// Whether another attempt may succeed. Error replies and our own verdicts have the kind `Other`,
/// which the operating system never reports.
pub(crate) fn is_transient(error: &io::Error) -> bool {
    let text = error.to_string();
    error.kind() != io::ErrorKind::Other
        || is_for_now(&text)
        || ["NOMASTERLINK ", "UNKNOWN ", "PARTIAL "].iter().any(|code| text.starts_with(code))
}
