//! Finds the nodes of a cluster, and copies their files.

use std::io::{self, Read};
use std::net::IpAddr;

use driftless::disk::live::{Listed, Listing};
use driftless::offline::{Copies, Remote, Sources};
use driftless::overview::{FlushFacts, NodeOverview, Report};
use driftless_core::NodeId;
use driftless_core::ring::Ring;

use super::goal::Goal;
use super::spool::Spool;
use crate::app::Failure;
use crate::app::cli::progress::{Progress, Unit};
use crate::app::contact::{Contact, Reached, run_id};
use crate::app::http::Access;
use crate::app::server::Server;

/// The members of a cluster.
pub(super) struct Nodes<'a> {
    access: Access<'a>,
    report: Report,
    /// The address for Redis clients that the user has given.
    given: (&'a str, u16),
}

/// The HTTP port of one node.
struct Files<'a> {
    access: Access<'a>,
    host: &'a str,
    port: u16,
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
        if let Some(own) = report.details.iter_mut().find(|it| it.node == report.overview.seen_from)
        {
            own.http_port = Some(http_port);
        }
        for node in &report.unheard_nodes {
            warn_left_out(*node, &format!("{host}:{port} has not heard of it since its start"));
        }
        let mut nodes = Self { access, report, given: (host, *port) };
        let mut members = std::mem::take(&mut nodes.report.overview.nodes);
        for hidden in members.extract_if(.., |it| nodes.is_hidden(it)) {
            let (node, host, port) = (hidden.node, nodes.host_of(&hidden), hidden.port);
            eprintln!("Warning: node {node} is left out: {host}:{port} is another server here");
        }
        nodes.report.overview.nodes = members;
        Ok(nodes)
    }

    /// Whether another server has the loopback address of a node, as on this side of a tunnel.
    fn is_hidden(&self, node: &NodeOverview) -> bool {
        let differs = || {
            let expected = run_id(&self.report, node.node)?;
            let mut found =
                self.access.probe(self.host_of(node), node.port.try_into().ok()?).ok()?;
            Some(found.info("server").ok()?.get("run_id")? != expected)
        };
        let is_given = node.node == self.report.overview.seen_from;
        !is_given && is_loopback(&node.host) && differs() == Some(true)
    }

    pub(super) fn is_eventual(&self, keyspace: u8) -> bool {
        self.report.overview.eventual.as_ref().is_some_and(|it| it.keyspaces.contains(&keyspace))
    }

    /// The latest flushes that the nodes have received, oldest first.
    pub(super) fn flushes(&self) -> &[FlushFacts] {
        &self.report.flushes
    }

    /// A flush across partitions is acknowledged before their logs have it. A read of all
    /// partitions waits for that. If it fails, the files will show what is missing.
    pub(super) fn await_flush(&self) {
        _ = self.access.connect(self.given.0, self.given.1).and_then(|mut it| it.ask(&["DBSIZE"]));
    }

    /// The addresses for Redis clients, the given one first.
    pub(super) fn redis_addresses(&self) -> Vec<(&str, u16)> {
        let nodes = self.report.overview.nodes.iter();
        let others = nodes.filter(|it| it.node != self.report.overview.seen_from);
        let others = others.filter_map(|it| Some((self.host_of(it), it.port.try_into().ok()?)));
        [self.given].into_iter().chain(others).collect()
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
            let progress = Progress::new("reading the logs", Unit::Bytes(None), "their end");
            let opened = goal.open(&copies, &mut |text| progress.say(text));
            if opened.is_ok() || !copies.stop_sparing() {
                return Ok(opened?);
            }
        }
    }

    /// Other replicas can stand in for a node, so its failure is only a warning. Even a node that
    /// counts as dead is asked: it may only be cut off from the given one.
    fn copy(&self, node: &NodeOverview, copies: &mut Copies, spool: &Spool) -> Result<(), Failure> {
        let details = self.report.details.iter().find(|it| it.node == node.node);
        let copied = match details.and_then(|it| it.http_port) {
            None => Err(io::Error::other("it has no HTTP port")),
            Some(port) => {
                let (access, host) = (self.access, self.host_of(node));
                copies.add(NodeId(node.node), &mut Files { access, host, port, progress: None })
            }
        };
        let Err(error) = copied else { return Ok(()) };
        match error.kind() {
            io::ErrorKind::PermissionDenied => Err(format!("node {}: {error}", node.node).into()),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Err(spool.failed(&error).into())
            }
            _ => {
                warn_left_out(node.node, &error.to_string());
                Ok(())
            }
        }
    }

    /// A node with a loopback address runs on the machine of the given one.
    fn host_of<'s>(&'s self, node: &'s NodeOverview) -> &'s str {
        let is_beside = is_loopback(&node.host) && !is_loopback(self.given.0);
        let is_given = node.node == self.report.overview.seen_from;
        if is_given || is_beside && self.given.0 != "localhost" { self.given.0 } else { &node.host }
    }
}

fn warn_left_out(node: u32, why: &str) {
    eprintln!("Warning: the files of node {node} are left out: {why}");
}

fn is_loopback(host: &str) -> bool {
    host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

impl Remote for Files<'_> {
    fn list(&mut self) -> io::Result<Listing> {
        Ok(serde_json::from_reader(self.access.get(self.host, self.port, "/files")?)?)
    }

    fn open(&mut self, file: &Listed) -> io::Result<Option<Box<dyn Read + '_>>> {
        let path = format!("/files/{}", file.route());
        match self.access.get(self.host, self.port, &path) {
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
