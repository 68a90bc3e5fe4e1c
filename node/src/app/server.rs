//! One server, and how to log in there.

use std::io;
use std::time::Duration;

use super::http::Access;
use super::login::Login;
use super::resp::Connection;
use super::secure::Secure;

/// A node of a cluster, or the source of a migration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Server {
    pub(super) host: String,
    /// The port for Redis clients.
    pub(super) port: u16,
    pub(super) login: Login,
    pub(super) secure: Secure,
}

impl Server {
    /// Connects without a login. `patience` is the time limit for each answer.
    pub(super) fn open(&self, patience: Duration) -> io::Result<Connection> {
        Connection::open_secure(&self.secure, &self.host, self.port, patience)
    }

    /// Connects and logs in.
    pub(super) fn connect_within(&self, patience: Duration) -> io::Result<Connection> {
        self.access(patience).connect(&self.host, self.port)
    }

    /// The same login and TLS, for other ports and nodes.
    pub(super) fn access(&self, patience: Duration) -> Access<'_> {
        Access { secure: &self.secure, login: &self.login, patience }
    }

    pub(super) fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}
