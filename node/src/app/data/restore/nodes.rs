//! Finds the nodes of a cluster, copies their files, and leaves the record of an undo with them.

use std::io::{self, Read};
use std::net::IpAddr;

use driftless::disk::live::{Listed, Listing};
use driftless::offline::{Copies, Remote, Sources};
use driftless::status::overview::undo::UndoRecord;
use driftless::status::overview::{FlushFacts, NodeOverview, Report};
use driftless_core::NodeId;
use driftless_core::ring::Ring;
use serde_json::json;

use super::goal::Goal;
use super::spool::Spool;
use crate::app::connect::contact::{Contact, HttpPort, Reached, run_id};
use crate::app::connect::http::{Access, Exchange};
use crate::app::connect::server::Server;
use crate::app::data::progress::{Progress, Unit};
use crate::app::process::Failure;

/// The members of a cluster.
pub(super) struct Nodes<'a> {
    access: Access<'a>,
    report: Report,
    /// The address for Redis clients that the user has given.
    given: (&'a str, u16),
    /// Whether that address gives the files of all nodes. It may then be a load balancer.
    relays: bool,
    /// The nodes whose addresses lead to other servers from this machine.
    hidden: Vec<u32>,
}

/// A way to the HTTP routes of a node.
#[derive(Clone, Copy)]
enum Route<'a> {
    /// Through whichever node answers at this address for Redis clients.
    Relayed { host: &'a str, port: u16, node: u32 },
    /// At its own HTTP port.
    Direct { host: &'a str, port: u16 },
}

/// The files of one node.
struct Files<'a> {
    access: Access<'a>,
    route: Route<'a>,
    progress: Option<Progress>,
}

/// A file on its way.
struct Arriving<'a, R>(R, Option<&'a Progress>);

impl<'a> Nodes<'a> {
    /// Asks one node for the others.
    pub(super) fn discover(access: Access<'a>, contact: &'a Contact) -> Result<Self, Failure> {
        let Server { host, port, .. } = &contact.server;
        let Reached { mut report, http_port, .. } = contact.reach(access)?;
        if report.details.iter().all(|node| node.http_port.is_none()) {
            return Err(format!("{host}:{port} runs a release without this command").into());
        }
        let own = report.details.iter_mut().find(|it| it.node == report.overview.seen_from);
        if let (Some(own), HttpPort::Http(http_port)) = (own, http_port) {
            own.http_port = Some(http_port);
        }
        for node in &report.unheard_nodes {
            warn_left_out(*node, &format!("{host}:{port} has not heard of it since its start"));
        }
        let relays = http_port == HttpPort::Redis;
        let mut nodes = Self { access, report, given: (host, *port), relays, hidden: Vec::new() };
        for member in &nodes.report.overview.nodes {
            if !nodes.is_hidden(member) {
                continue;
            }
            if !relays {
                let node = member.node;
                let host = nodes.host_of(member);
                let port = member.port;
                eprintln!("Warning: node {node} is left out: {host}:{port} is another server here");
            }
            nodes.hidden.push(member.node);
        }
        Ok(nodes)
    }

    /// Whether the given address surely belongs to this node.
    fn is_given(&self, node: &NodeOverview) -> bool {
        !self.relays && node.node == self.report.overview.seen_from
    }

    /// Whether another server has the loopback address of a node, as on this side of a tunnel.
    fn is_hidden(&self, node: &NodeOverview) -> bool {
        let differs = || {
            let expected = run_id(&self.report, node.node)?;
            let mut found =
                self.access.probe(self.host_of(node), node.port.try_into().ok()?).ok()?;
            Some(found.info("server").ok()?.get("run_id")? != expected)
        };
        !self.is_given(node) && is_loopback(&node.host) && differs() == Some(true)
    }

    pub(super) fn is_eventual(&self, keyspace: u8) -> bool {
        self.report.overview.eventual.as_ref().is_some_and(|it| it.keyspaces.contains(&keyspace))
    }

    /// The latest flushes that the nodes have received, oldest first.
    pub(super) fn flushes(&self) -> &[FlushFacts] {
        &self.report.flushes
    }

    /// The latest undos that the nodes have recorded.
    pub(super) fn undos(&self) -> &[UndoRecord] {
        &self.report.undos
    }

    /// Leaves a record at each node that is up. One is enough, because the status asks all nodes.
    pub(super) fn record(&self, record: &UndoRecord) -> io::Result<()> {
        let mut outcome = Err(io::Error::other("no node with an HTTP port is up"));
        let is_up = |node: &&NodeOverview| matches!(node.state.as_str(), "alive" | "suspect");
        for node in self.report.overview.nodes.iter().filter(is_up) {
            let Some(http_port) = self.http_port(node) else { continue };
            for route in self.routes(node, http_port) {
                let opened = route.open(self.access, "/undos");
                let sent = opened.and_then(|(exchange, path)| exchange.post(&path, &json!(record)));
                let has_arrived = sent.is_ok();
                outcome = outcome.or(sent);
                if has_arrived {
                    break;
                }
            }
        }
        outcome
    }

    /// A flush across partitions is acknowledged before their logs have it. A read of all
    /// partitions waits for that. If it fails, the files will show what is missing.
    pub(super) fn await_flush(&self) {
        _ = self.access.connect(self.given.0, self.given.1).and_then(|mut it| it.ask(&["DBSIZE"]));
    }

    /// The addresses for Redis clients, the given one first.
    pub(super) fn redis_addresses(&self) -> Vec<(&str, u16)> {
        let nodes = self.report.overview.nodes.iter();
        let others = nodes.filter(|it| !self.is_given(it) && !self.hidden.contains(&it.node));
        let others = others.filter_map(|it| Some((self.host_of(it), it.port.try_into().ok()?)));
        let mut all = vec![self.given];
        for other in others.filter(|it| *it != self.given) {
            // A load balancer may be all that this machine reaches, so it gets every second try.
            if self.relays && all.len() > 1 {
                all.push(self.given);
            }
            all.push(other);
        }
        all
    }

    /// The present ring, and the consensus partitions as they were.
    pub(super) fn go_back(
        &self,
        spool: &Spool,
        goal: &Goal<'_>,
    ) -> Result<(Ring, Sources), Failure> {
        let mut copies = goal.copies(spool.path().to_owned());
        loop {
            for node in &self.report.overview.nodes {
                self.copy(node, &mut copies, spool)?;
            }
            let progress = Progress::new("reading the logs", Unit::Nothing, "their end");
            let opened = goal.open(&copies, &mut |text| progress.say(text));
            if opened.is_ok() || !copies.stop_sparing() {
                return Ok(opened?);
            }
        }
    }

    /// Other replicas can stand in for a node, so its failure is only a warning. Even a node that
    /// counts as dead is asked: it may only be cut off from the given one.
    fn copy(&self, node: &NodeOverview, copies: &mut Copies, spool: &Spool) -> Result<(), Failure> {
        let Some(http_port) = self.http_port(node) else {
            warn_left_out(node.node, "it has no HTTP port");
            return Ok(());
        };
        let mut failures = Vec::new();
        for route in self.routes(node, http_port) {
            let mut files = Files { access: self.access, route, progress: None };
            let Err(error) = copies.add(NodeId(node.node), &mut files) else { return Ok(()) };
            match error.kind() {
                io::ErrorKind::PermissionDenied => {
                    return Err(format!("node {}: {error}", node.node).into());
                }
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                    return Err(spool.failed(&error).into());
                }
                _ => failures.push(error.to_string()),
            }
        }
        if !failures.is_empty() {
            warn_left_out(node.node, &failures.join("; at its own address: "));
        }
        Ok(())
    }

    fn http_port(&self, node: &NodeOverview) -> Option<u16> {
        self.report.details.iter().find(|it| it.node == node.node)?.http_port
    }

    /// The ways to a node, in the order to try them.
    fn routes<'s>(&'s self, node: &'s NodeOverview, http_port: u16) -> Vec<Route<'s>> {
        let mut routes = Vec::new();
        if self.relays {
            let (host, port) = self.given;
            routes.push(Route::Relayed { host, port, node: node.node });
        }
        if !self.hidden.contains(&node.node) {
            routes.push(Route::Direct { host: self.host_of(node), port: http_port });
        }
        routes
    }

    /// A node with a loopback address runs on the machine of the given one.
    fn host_of<'s>(&'s self, node: &'s NodeOverview) -> &'s str {
        let is_beside = is_loopback(&node.host) && !is_loopback(self.given.0);
        if self.is_given(node) || is_beside && self.given.0 != "localhost" {
            self.given.0
        } else {
            &node.host
        }
    }
}

fn warn_left_out(node: u32, why: &str) {
    eprintln!("Warning: the files of node {node} are left out: {why}");
}

fn is_loopback(host: &str) -> bool {
    host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

impl Route<'_> {
    /// Connects, and returns the path to ask for on that connection.
    fn open(self, access: Access<'_>, path: &str) -> io::Result<(Exchange, String)> {
        Ok(match self {
            Self::Relayed { host, port, node } => {
                (access.at_redis_port(host, port)?, format!("{path}?node={node}"))
            }
            Self::Direct { host, port } => (access.at_http_port(host, port)?, path.to_owned()),
        })
    }
}

impl Files<'_> {
    fn get(&self, path: &str) -> io::Result<impl Read + use<>> {
        let (exchange, path) = self.route.open(self.access, path)?;
        exchange.get(&path)
    }
}

impl Remote for Files<'_> {
    fn list(&mut self) -> io::Result<Listing> {
        Ok(serde_json::from_reader(self.get("/files")?)?)
    }

    fn open(&mut self, file: &Listed) -> io::Result<Option<Box<dyn Read + '_>>> {
        let path = format!("/files/{}", file.route());
        match self.get(&path) {
            Ok(body) => Ok(Some(Box::new(Arriving(body, self.progress.as_ref())))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn expect(&mut self, bytes: u64) {
        self.progress =
            Some(Progress::new("copying a node", Unit::Bytes(Some(bytes)), "its files"));
    }
}

impl<R: Read> Read for Arriving<'_, R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(bytes)?;
        self.1.inspect(|progress| progress.advance(count as u64));
        Ok(count)
    }
}
