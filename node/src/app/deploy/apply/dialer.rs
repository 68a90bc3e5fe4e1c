//! Reaches a node through the tunnels of its machine. TLS goes from here to the node.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::Duration;

use super::shell::Shell;
use crate::app::connect::resp::Connection;
use crate::app::connect::secure::Secure;
use crate::app::deploy::init::folder::Folder;
use crate::app::deploy::init::founding;
use crate::app::deploy::init::plan::Plan;
use crate::app::process::Failure;

/// Time limit for one reply. A change may wait for an election.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Time limit for a direct connection, which a firewall may drop.
const DIRECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Dialer {
    secure: Secure,
    port: u16,
    /// By host.
    tunnels: BTreeMap<String, Vec<u16>>,
}

impl Dialer {
    pub(super) fn new<'a>(
        folder: &Folder,
        plan: &Plan,
        shells: impl Iterator<Item = &'a Shell>,
    ) -> Result<Self, Failure> {
        let tunnels = shells.map(|it| (it.host().to_owned(), it.tunnels().to_vec())).collect();
        Ok(Self { secure: founding::secure(folder, plan)?, port: plan.ports().redis, tunnels })
    }

    /// Those whose machines answer.
    pub(super) fn hosts(&self) -> impl Iterator<Item = &str> + Clone {
        self.tunnels.keys().map(String::as_str)
    }

    /// `None`: the password is wrong.
    pub(super) fn log_in(
        &self,
        host: &str,
        user: &str,
        password: &str,
    ) -> io::Result<Option<Connection>> {
        let (mut connection, _) = self.open(host)?;
        match connection.ask(&["AUTH", user, password]) {
            Ok(_) => Ok(Some(connection)),
            Err(error) if error.to_string().starts_with("WRONGPASS") => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Also returns the address that has worked. A machine may forbid tunnels, so the last one is
    /// that of the node itself.
    pub(super) fn open(&self, host: &str) -> io::Result<(Connection, (String, u16))> {
        let secure = Secure { sni: Some(host.to_owned()), ..self.secure.clone() };
        for port in self.tunnels.get(host).into_iter().flatten() {
            match Connection::open_secure(&secure, "127.0.0.1", *port, TIMEOUT) {
                Ok(connection) => return Ok((connection, ("127.0.0.1".to_owned(), *port))),
                Err(error) if error.kind() == ErrorKind::InvalidData => return Err(error),
                Err(_) => (),
            }
        }
        let connection = Connection::open_secure(&secure, host, self.port, DIRECT_TIMEOUT);
        let connection = connection.map_err(|error| {
            let port = self.port;
            let problem = format!(
                "port {port} answers neither through ssh, which needs AllowTcpForwarding, nor \
                 directly ({error})"
            );
            io::Error::new(ErrorKind::ConnectionRefused, problem)
        })?;
        connection.set_timeout(TIMEOUT)?;
        Ok((connection, (host.to_owned(), self.port)))
    }
}
