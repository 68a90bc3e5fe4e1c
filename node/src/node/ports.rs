//! The ports of a node.

use std::io;
use std::net::SocketAddr;

use crate::error::NodeError;
use crate::net::{self, BoundPort, Datagrams};
use crate::protocols::{ListenerKind, Listeners};
use crate::settings::Settings;

/// All ports of a node, bound.
pub(super) struct Ports {
    /// For Redis clients: one port for each engine that accepts them itself.
    pub(super) clients: Vec<Option<BoundPort>>,
    pub(super) listeners: Listeners,
    pub(super) sentinel: Option<BoundPort>,
    pub(super) nodes: BoundPort,
    pub(super) gossip: Datagrams,
}

impl Ports {
    /// Binds the ports that the settings name.
    pub(super) async fn bind(settings: &Settings) -> Result<Self, NodeError> {
        let clients_at = settings.clients_at;
        let nodes_at = settings.nodes_at;
        let sentinel_at = settings.sentinel_at()?;
        // One listener accepts all TLS or mixed connections and distributes them over the engines.
        let has_listener = settings.tls.listeners || settings.own.mixed_port;
        let count = if has_listener { 1 } else { settings.shared.engines };
        let mut clients =
            net::bind_ports(clients_at, count).await.map_err(refused("port", clients_at))?;
        let nodes = bind_one("gossip-port", nodes_at).await?;
        let gossip = Datagrams::bind(nodes_at).await.map_err(refused("gossip-port", nodes_at))?;
        let redis = if has_listener { clients.pop().flatten() } else { None };
        clients.resize_with(settings.shared.engines as usize, || None);
        let listeners = Listeners {
            redis,
            cluster: bind_listener("cluster-port", settings.cluster_at).await?,
            lines: bind_listener("lines-port", settings.lines_at).await?,
            http: bind_listener("http-port", settings.http_at).await?,
            grpc: bind_listener("grpc-port", settings.grpc_at).await?,
            passed: None,
        };
        let sentinel = bind_listener("sentinel-port", sentinel_at).await?;
        Ok(Self { clients, listeners, sentinel, nodes, gossip })
    }

    /// The same ports, without the gossip that has piled up while the node waited.
    pub(super) async fn without_datagrams(self, settings: &Settings) -> Result<Self, NodeError> {
        let Self { clients, listeners, sentinel, nodes, gossip } = self;
        drop(gossip);
        let at = settings.nodes_at;
        let gossip = Datagrams::bind(at).await.map_err(refused("gossip-port", at))?;
        Ok(Self { clients, listeners, sentinel, nodes, gossip })
    }

    /// A second handle of each port for clients.
    pub(super) fn for_lobby(&self) -> Result<Vec<(ListenerKind, BoundPort)>, NodeError> {
        let Listeners { redis, cluster, lines, http, grpc, .. } = &self.listeners;
        let listeners = [
            (ListenerKind::Redis, redis),
            (ListenerKind::Cluster, cluster),
            (ListenerKind::Sentinel, &self.sentinel),
            (ListenerKind::Lines, lines),
            (ListenerKind::Http, http),
            (ListenerKind::Grpc, grpc),
        ];
        let all = self.clients.iter().map(|port| (ListenerKind::Redis, port)).chain(listeners);
        let shared = all.filter_map(|(listener, port)| Some((listener, port.as_ref()?.share())));
        let shared: io::Result<_> = shared.map(|(listener, port)| Ok((listener, port?))).collect();
        shared.map_err(NodeError::system("listening to clients"))
    }
}

async fn bind_listener(
    name: &'static str,
    at: Option<SocketAddr>,
) -> Result<Option<BoundPort>, NodeError> {
    match at {
        Some(at) => net::bind_listener(at).await.map(Some).map_err(refused(name, at)),
        None => Ok(None),
    }
}

async fn bind_one(name: &'static str, at: SocketAddr) -> Result<BoundPort, NodeError> {
    let bound = net::bind_ports(at, 1).await.map_err(refused(name, at))?;
    Ok(bound.into_iter().flatten().next().expect("one port was requested"))
}

/// The error for an address that cannot be bound. `name` is the setting that chose the port.
fn refused(name: &'static str, address: SocketAddr) -> impl Fn(io::Error) -> NodeError {
    move |error| {
        let problem = match error.kind() {
            // The cause may be a listener or an outgoing connection.
            io::ErrorKind::AddrInUse => {
                "the port is in use: stop the process that uses it, or choose another port; \
                 --first-port moves all of them"
                    .into()
            }
            io::ErrorKind::AddrNotAvailable => {
                format!("{error}: start again once the network is up, or bind another address")
            }
            _ => error.to_string(),
        };
        NodeError::Listen { name, address, problem }
    }
}
