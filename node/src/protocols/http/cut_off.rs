//! Tells a node that is cut off from one that is dead. Gossip cannot, because it uses only the port
//! for nodes, which a firewall may close while the ports for clients are open.
//!
//! Any process may listen at the address of a dead node, so the probes carry no login or signature.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use driftless_core::engine::Obstacle;
use driftless_core::{Liveness, NodeId};
use futures_util::future::{join, join_all, join3};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::{cluster, peers};
use crate::protocols::context::Context;
use crate::status::{ListenerPorts, MemberFacts};
use crate::{link, net};

/// The time limit of each probe. A dead machine delays the status by this much.
const TIMEOUT: Duration = Duration::from_millis(500);
/// A node that says this has yet to begin its gossip.
const LOADING: &str = "is loading";

/// A sentence on each member that runs, although gossip does not find it alive.
pub(super) async fn diagnoses(
    context: &Context,
    members: &BTreeMap<NodeId, MemberFacts>,
) -> BTreeMap<NodeId, String> {
    let silent = members
        .iter()
        .filter(|(node, it)| **node != context.node && it.liveness != Liveness::Alive);
    let known = join_all(silent.map(|(node, member)| of_member(context, *node, member)));
    let (known, unheard) = join(known, of_unheard(context, members)).await;
    known.into_iter().flatten().chain(unheard).collect()
}

async fn of_member(
    context: &Context,
    node: NodeId,
    member: &MemberFacts,
) -> Option<(NodeId, String)> {
    let has_tls = peers::has_tls(context, node);
    let probed = Probed::at(context, member.address, member.ports, has_tls).await;
    let is_other = |name: &String| {
        *name != cluster::name(node) && member.name.as_ref().is_none_or(|it| !name.starts_with(it))
    };
    // A suspect is usually just slow.
    let is_slow = member.liveness == Liveness::Suspect && probed.takes_nodes;
    if is_slow || probed.name.as_ref().is_some_and(is_other) {
        return None;
    }
    Some((node, probed.diagnosis(node)?))
}

/// Gossip has no address of the unheard members, but the peers of the settings may lead to them.
async fn of_unheard(
    context: &Context,
    members: &BTreeMap<NodeId, MemberFacts>,
) -> Vec<(NodeId, String)> {
    let ring = context.status.ring();
    let unheard: Vec<_> = ring.nodes().filter(|node| !members.contains_key(node)).collect();
    if unheard.is_empty() {
        return Vec::new();
    }
    let peers = context.settings.own.peers.iter();
    let probed = join_all(peers.map(|peer| probe_peer(context, peer, members))).await;
    let identify = |probed: Probed| {
        let node = *unheard.iter().find(|node| probed.name == Some(cluster::name(**node)))?;
        Some((node, probed.diagnosis(node)?))
    };
    probed.into_iter().flatten().filter_map(identify).collect()
}

/// Probes a peer that gossip does not know, at the HTTP port of this node.
async fn probe_peer(
    context: &Context,
    peer: &str,
    members: &BTreeMap<NodeId, MemberFacts>,
) -> Option<Probed> {
    let address = in_time(link::resolve_once(peer)).await?;
    members.values().all(|member| member.address != address).then_some(())?;
    let ports = ListenerPorts { http: context.settings.http_port(), ..ListenerPorts::default() };
    Some(Probed::at(context, address, ports, context.tls.listeners()).await)
}

/// What the ports of a node show.
#[derive(Debug)]
struct Probed {
    nodes_port: u16,
    /// Whether that port takes TCP connections.
    takes_nodes: bool,
    /// The name that the HTTP port gives.
    name: Option<String>,
    /// What the HTTP port or else the port for clients has said, if one has answered.
    words: Option<String>,
}

impl Probed {
    async fn at(
        context: &Context,
        nodes_at: SocketAddr,
        ports: ListenerPorts,
        has_tls: bool,
    ) -> Self {
        let listener = |port| (port > 0).then(|| SocketAddr::new(nodes_at.ip(), port));
        let health =
            async { peers::probe(context, listener(ports.http)?, has_tls, "/health").await };
        let pong = async { ping(listener(ports.clients)?).await };
        let takes_nodes = async { connect(nodes_at).await.map(drop) };
        let (health, pong, takes_nodes) =
            join3(in_time(health), in_time(pong), in_time(takes_nodes)).await;
        let field = |name| Some(health.as_ref()?[name].as_str()?.to_owned());
        let name = field("node_id");
        let words = name.as_ref().map(|_| field("reason").unwrap_or_default()).or(pong);
        Self { nodes_port: nodes_at.port(), takes_nodes: takes_nodes.is_some(), name, words }
    }

    fn diagnosis(&self, NodeId(node): NodeId) -> Option<String> {
        let words = self.words.as_ref()?;
        let port = self.nodes_port;
        if words.contains(LOADING) || words.ends_with(&Obstacle::Stopping.to_string()) {
            return None;
        }
        let listener = if self.name.is_some() { "HTTP" } else { "client" };
        let cause = if self.takes_nodes {
            "may be closed to UDP, or it has another cluster-secret or password. See its log"
        } else {
            "may be closed. Open it to TCP and UDP between all nodes"
        };
        Some(format!(
            "node {node} answers at its {listener} port, but not to gossip: its port for nodes, \
             {port}, {cause}"
        ))
    }
}

async fn in_time<T>(probe: impl Future<Output = Option<T>>) -> Option<T> {
    timeout(TIMEOUT, probe).await.ok()?
}

async fn connect(address: SocketAddr) -> Option<net::TcpStream> {
    net::may_connect(net::Claimant::Http).then_some(())?;
    net::dial(address).await.ok()
}

/// The reply to `PING`. An error is one too, such as that for a missing login or missing TLS.
async fn ping(address: SocketAddr) -> Option<String> {
    let mut stream = connect(address).await?;
    stream.write_all(b"PING\r\n").await.ok()?;
    stream.flush().await.ok()?;
    let mut reply = [0; 128];
    let length = stream.read(&mut reply).await.ok()?;
    matches!(reply[0], b'+' | b'-').then(|| String::from_utf8_lossy(&reply[..length]).into_owned())
}
