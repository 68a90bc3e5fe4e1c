//! The servers of the prompt and the connections to them. It begins with those of the command
//! line, and finds the other members of their cluster.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::time::Duration;

use driftless::local_client::Login;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::app::connect::secure::{Link, Secure};

/// The servers, each known by its place in the list.
pub(super) struct Pool {
    /// The given servers come first, and never leave.
    servers: Vec<Server>,
    given: usize,
    secure: Secure,
    login: Option<Login>,
    timeout: Duration,
}

/// A server of the pool.
#[derive(Default)]
pub(super) struct Server {
    /// Its host and port.
    pub(super) address: String,
    /// Why the prompt does not connect to a server that it has found.
    pub(super) obstacle: Option<&'static str>,
    /// Its node number, once that is known.
    node: Option<u64>,
    connection: Option<BufReader<Link>>,
}

/// The reply to SERVERS.
#[derive(Deserialize)]
struct Membership {
    servers: Vec<Member>,
    sharded: Option<bool>,
    server_id: u64,
    /// A second port on which this server takes lines.
    mixed_port: Option<u16>,
}

#[derive(Deserialize)]
struct Member {
    id: u64,
    host: String,
    port: u16,
    alive: bool,
}

impl Pool {
    /// `timeout` is the time limit for a connection, and for each reply.
    pub(super) fn new(
        addresses: &[String],
        secure: Secure,
        login: Option<Login>,
        timeout: Duration,
    ) -> Self {
        assert!(!addresses.is_empty(), "the prompt needs a server to begin with");
        let server = |address: &String| Server { address: address.clone(), ..Server::default() };
        let servers = addresses.iter().map(server).collect();
        Self { servers, given: addresses.len(), secure, login, timeout }
    }

    pub(super) fn server(&self, at: usize) -> &Server {
        &self.servers[at]
    }

    /// The places of all servers, in the order of their numbers.
    pub(super) fn places(&self) -> Vec<usize> {
        let mut places: Vec<_> = (0..self.servers.len()).collect();
        places.sort_by_cached_key(|at| self.number(*at));
        places
    }

    /// The number that the user sees: that of the node. Servers of separate clusters may share
    /// one, and are then counted from 1.
    pub(super) fn number(&self, at: usize) -> u64 {
        let of = |at: usize| self.servers[at].node.unwrap_or(at as u64 + 1);
        let numbers: BTreeSet<_> = (0..self.servers.len()).map(of).collect();
        if numbers.len() == self.servers.len() { of(at) } else { at as u64 + 1 }
    }

    /// The server that is asked first where a key is.
    pub(super) fn first_for(&self, key: &str) -> usize {
        key.bytes().map(usize::from).sum::<usize>() % self.given
    }

    /// The server to try when this one has failed.
    pub(super) fn next_after(&self, at: usize) -> usize {
        (at + 1..self.servers.len()).find(|at| self.servers[*at].obstacle.is_none()).unwrap_or(0)
    }

    /// Asks the server `at` for the server of a key, and returns the place of that one. If it
    /// cannot be reached, `at` will forward the request.
    pub(super) fn locate(&mut self, at: usize, key: &str) -> io::Result<usize> {
        let located = self.exchange(at, &json!({"command": "LOCATE", "key": key}))?;
        let node = located["server_id"].as_u64().filter(|_| located["port"].is_u64());
        let Some(node) = node.filter(|node| self.servers[at].node != Some(*node)) else {
            return Ok(at);
        };
        if self.place_of(node).is_none() {
            self.learn_from(at);
        }
        let place = self.place_of(node).filter(|place| self.servers[*place].obstacle.is_none());
        let Some(place) = place else { return Ok(at) };
        // A broken connection must show before a write is sent, whose outcome would be unknown.
        if self.exchange(place, &ping()).is_ok() {
            return Ok(place);
        }
        if place >= self.given {
            self.servers[place].obstacle = Some("cannot be reached");
        }
        Ok(at)
    }

    /// Updates the list, which changes places. Returns whether the keys are sharded, if a server
    /// tells.
    pub(super) fn refresh(&mut self) -> Option<bool> {
        let Membership { servers: members, sharded, .. } =
            (0..self.servers.len()).find_map(|at| {
                self.servers[at].obstacle.is_none().then(|| self.learn_from(at)).flatten()
            })?;
        let mut found = self.servers.split_off(self.given);
        found.retain(|server| {
            members.iter().any(|it| server.node == Some(it.id) && self.place_of(it.id).is_none())
        });
        self.servers.append(&mut found);
        sharded
    }

    /// Sends a request to a server, and reads its reply.
    pub(super) fn exchange(&mut self, at: usize, request: &Value) -> io::Result<Value> {
        let mut connection = match self.servers[at].connection.take() {
            Some(connection) => connection,
            None => self.connect(at)?,
        };
        let reply = call(&mut connection, request)?;
        self.servers[at].connection = Some(connection);
        Ok(reply)
    }

    fn connect(&mut self, at: usize) -> io::Result<BufReader<Link>> {
        let (host, port) = self.servers[at].host_and_port().ok_or(io::ErrorKind::InvalidInput)?;
        let mut connection = BufReader::new(self.secure.connect(host, port, self.timeout)?);
        let node = call(&mut connection, &ping())?["server_id"].as_u64();
        if at >= self.given && node != self.servers[at].node {
            return Err(io::Error::other("another server has this address"));
        }
        self.servers[at].node = node;
        if let Some(Login { user, password }) = &self.login {
            call(&mut connection, &json!({"command": "AUTH", "user": user, "password": password}))?;
        }
        Ok(connection)
    }

    /// Adds the members that a server knows. All servers keep their places.
    fn learn_from(&mut self, at: usize) -> Option<Membership> {
        let reply = self.exchange(at, &json!({"command": "SERVERS"})).ok()?;
        let membership: Membership = serde_json::from_value(reply).ok()?;
        self.identify(&membership.servers);
        // Behind a tunnel or a port mapping, the addresses of members may mean other servers here.
        let own = membership.servers.iter().find(|member| member.id == membership.server_id);
        let is_direct =
            [own.map(|own| own.port), membership.mixed_port].contains(&self.servers[at].port());
        for member in &membership.servers {
            let place = self.place_of(member.id).unwrap_or_else(|| {
                self.servers.push(Server { node: Some(member.id), ..Server::default() });
                self.servers.len() - 1
            });
            if place >= self.given {
                self.servers[place].address = member.address();
                self.servers[place].obstacle = member.obstacle(is_direct);
            }
        }
        Some(membership)
    }

    /// Finds the node numbers of the given servers, whose hosts may have other names in the
    /// cluster. A server that is down is recognized by its port.
    fn identify(&mut self, members: &[Member]) {
        for at in 0..self.given {
            let server = &mut self.servers[at];
            let same = members.iter().find(|member| member.address() == server.address);
            server.node = server.node.or(same.map(|member| member.id));
            if server.node.is_none() {
                self.servers[at].connection = self.connect(at).ok();
            }
        }
        for at in 0..self.given {
            let server = &self.servers[at];
            let unclaimed = members.iter().filter(|member| self.place_of(member.id).is_none());
            let alike = unclaimed.filter(|member| server.port() == Some(member.port));
            let best = alike.max_by_key(|member| (!member.alive, member.id == at as u64 + 1));
            self.servers[at].node = server.node.or(best.map(|member| member.id));
        }
    }

    fn place_of(&self, node: u64) -> Option<usize> {
        self.servers.iter().position(|server| server.node == Some(node))
    }
}

impl Server {
    pub(super) fn port(&self) -> Option<u16> {
        self.host_and_port().map(|(_, port)| port)
    }

    fn host_and_port(&self) -> Option<(&str, u16)> {
        let (host, port) = self.address.rsplit_once(':')?;
        // IPv6 addresses have brackets before a port.
        Some((host.trim_matches(['[', ']']), port.parse().ok()?))
    }
}

impl Member {
    fn address(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    fn obstacle(&self, is_direct: bool) -> Option<&'static str> {
        match self {
            Self { alive: false, .. } => Some("is down"),
            Self { port: 0, .. } => Some("has no lines-port"),
            _ => (!is_direct).then_some("may have another address here; add it to --servers"),
        }
    }
}

fn ping() -> Value {
    json!({"command": "PING"})
}

fn call(connection: &mut BufReader<Link>, request: &Value) -> io::Result<Value> {
    connection.get_mut().write_all(format!("{request}\n").as_bytes())?;
    connection.get_mut().flush()?;
    let mut line = String::new();
    if connection.read_line(&mut line)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    serde_json::from_str(&line).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
