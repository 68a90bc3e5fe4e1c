//! One server, and how to log in there.

use std::io;
use std::time::Duration;

use super::http::Access;
use super::login::Login;
use super::resp::Connection;
use super::secure::Secure;

/// A node of a cluster, or the source of a migration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) host: String,
    /// The port for Redis clients.
    pub(crate) port: u16,
    pub(crate) login: Login,
    pub(crate) secure: Secure,
}

impl Server {
    /// Connects without a login. `timeout` is the time limit for each reply.
    pub(crate) fn open(&self, timeout: Duration) -> io::Result<Connection> {
        Connection::open_secure(&self.secure, &self.host, self.port, timeout)
    }

    /// Connects and logs in.
    pub(crate) fn connect_within(&self, timeout: Duration) -> io::Result<Connection> {
        self.access(timeout).connect(&self.host, self.port)
    }

    /// The same login and TLS, for other ports and nodes.
    pub(crate) fn access(&self, timeout: Duration) -> Access<'_> {
        Access { secure: &self.secure, login: &self.login, timeout }
    }

    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}
