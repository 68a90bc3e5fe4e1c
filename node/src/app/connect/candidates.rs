//! The choice among several addresses of a cluster.
//!
//! **Invariant: before a node is chosen, only a login and INFO are sent.** So no choice repeats a
//! command of the user. A single address is used as it is, without that look.

use std::io;
use std::time::Duration;

use driftless::reply::is_for_now;

use super::hint::with_other_nodes;
use super::http::is_denial;
use super::resp::{Connection, Reply, is_silence};
use super::server::Server;

/// Time limit for each step of a look at a node. It allows for one lost packet of a handshake.
pub(crate) const LOOK: Duration = Duration::from_secs(2);

/// The nodes that a tool may talk to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Candidates {
    /// The node in use, or else the first. Each error is about this one, and may name others too.
    pub(crate) current: Server,
    /// The keyspace in the URL.
    pub(crate) keyspace: Option<u8>,
    listed: Vec<Server>,
}

/// Why a node is not chosen at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    /// It refuses the login for good. The other nodes have the same users.
    Denies,
    /// It loads, or is cut off from its cluster.
    Waits,
    /// It has taken the connection, and does not answer in time.
    Silent,
    /// It takes no connection.
    Closed,
}

/// A look that has failed.
struct Miss {
    obstacle: Obstacle,
    error: io::Error,
}

impl Candidates {
    pub(crate) fn new(listed: Vec<Server>, keyspace: Option<u8>) -> Self {
        let current = listed.first().expect("a cluster has an address").clone();
        Self { current, keyspace, listed }
    }

    /// Whether the next run of a tool may choose another node.
    pub(crate) fn are_several(&self) -> bool {
        self.listed.len() > 1
    }

    /// The current node, and then the others.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = &Server> {
        let others = self.listed.iter().filter(|it| **it != self.current);
        [&self.current].into_iter().chain(others)
    }

    /// Logs in at the first node that serves. If none does, one that answers may serve soon.
    pub(crate) fn connect(&mut self, timeout: Duration) -> io::Result<Connection> {
        match self.search(|it| it)? {
            Some(Ok(connection)) => connection.set_timeout(timeout).map(|()| connection),
            Some(Err(denial)) => Err(denial),
            None => {
                let Server { host, port, .. } = &self.current;
                let connected = self.current.connect_within(timeout);
                connected.map_err(|error| with_other_nodes(error, host, *port))
            }
        }
    }

    /// The same, but it begins like a probe, which a node lets in beyond its limit of clients.
    pub(crate) fn connect_beyond_limit(&mut self, timeout: Duration) -> io::Result<Connection> {
        self.search(Connection::uncounted)?;
        let Server { host, port, .. } = &self.current;
        let opened = self.current.access(timeout).probe(host, *port);
        let mut connection = opened.map_err(|error| with_other_nodes(error, host, *port))?;
        // Without a login, nothing has been sent so far.
        match connection.call(&["PING"])? {
            Reply::Error(text) if text.starts_with("ERR ") => Err(io::Error::other(text)),
            _ => Ok(connection.counted()),
        }
    }

    /// The same choice for a tool that opens its own connections, and works on all keyspaces.
    pub(crate) fn choose(self) -> Result<Server, String> {
        if self.keyspace.is_some_and(|keyspace| keyspace > 0) {
            eprintln!("driftless: ignores the keyspace in the URL, which only `cli` uses");
        }
        self.choose_by(|it| it)
    }

    /// The same for a probe. It stays out of the statistics, and passes the limit of clients.
    pub(crate) fn choose_for_probe(self) -> Result<Server, String> {
        self.choose_by(Connection::uncounted)
    }

    fn choose_by(mut self, prepare: fn(Connection) -> Connection) -> Result<Server, String> {
        match self.search(prepare) {
            Ok(_) => Ok(self.current),
            Err(error) => Err(format!("{}: {error}", self.current.address())),
        }
    }

    /// Makes the best node the current one. Returns its login, if that has ended the search.
    fn search(
        &mut self,
        prepare: fn(Connection) -> Connection,
    ) -> io::Result<Option<io::Result<Connection>>> {
        if self.listed.len() == 1 {
            return Ok(None);
        }
        let all: Vec<_> = self.in_order().cloned().collect();
        let mut misses = Vec::new();
        for server in &all {
            let login = match look(server, prepare) {
                Ok(connection) => Ok(connection),
                Err(Miss { obstacle: Obstacle::Denies, error }) => Err(error),
                Err(miss) => {
                    misses.push(miss);
                    continue;
                }
            };
            for (skipped, miss) in all.iter().zip(misses) {
                eprintln!("driftless: skips {}: {}", skipped.address(), miss.error);
            }
            self.current = server.clone();
            return Ok(Some(login));
        }
        let first = |obstacle| misses.iter().position(|it| it.obstacle == obstacle);
        if let Some(at) = first(Obstacle::Waits).or_else(|| first(Obstacle::Silent)) {
            self.current = all[at].clone();
            return Ok(None);
        }
        let mut texts = vec![misses[0].error.to_string()];
        for (server, miss) in all.iter().zip(&misses).skip(1) {
            texts.push(format!("{}: {}", server.address(), miss.error));
        }
        Err(io::Error::new(misses[0].error.kind(), texts.join("; ")))
    }
}

/// Logs in, and asks whether the node serves.
fn look(server: &Server, prepare: fn(Connection) -> Connection) -> Result<Connection, Miss> {
    let opened = server.open(LOOK).map_err(|error| Miss::of(error).with(Obstacle::Closed));
    let mut connection = prepare(opened?);
    server.login.greet(&mut connection).map_err(Miss::of)?;
    match connection.info("replication").map_err(Miss::of) {
        Ok(info) if info.get("master_link_status").is_some_and(|it| it == "down") => {
            let error = io::Error::other("it is loading, or cut off from its cluster");
            Err(Miss { obstacle: Obstacle::Waits, error })
        }
        // A user need not have the right to INFO, and may log in at the prompt.
        Ok(_) | Err(Miss { obstacle: Obstacle::Denies, .. }) => Ok(connection),
        Err(miss) => Err(miss),
    }
}

impl Miss {
    fn of(error: io::Error) -> Self {
        if is_silence(&error) {
            let error = io::Error::new(io::ErrorKind::TimedOut, "no answer in time");
            return Self { obstacle: Obstacle::Silent, error };
        }
        let text = error.to_string();
        let obstacle = if text.starts_with("ERR max number of clients") {
            Obstacle::Closed
        } else if is_for_now(&text) {
            Obstacle::Waits
        } else if is_denial(&text) || text.starts_with("ERR ") {
            Obstacle::Denies
        } else {
            Obstacle::Closed
        };
        Self { obstacle, error }
    }

    fn with(self, obstacle: Obstacle) -> Self {
        Self { obstacle, ..self }
    }
}
