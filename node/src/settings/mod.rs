//! The settings of a node: given as [`Flags`], checked once, and then known to fit together.

mod advice;
mod effect;
mod file;
mod hints;
mod host;
mod layout;
mod membership;
mod port_map;
mod recipe;
mod row;
mod table;
mod tls;
mod units;
mod value;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use driftless_core::cluster::GossipTiming;
use driftless_core::config::Timing;
use driftless_core::ring::{NodeRole, PRIMARY_ZONE, ZONE_BYTES};
use driftless_core::time::Span;
use driftless_core::{ClusterId, Keyspace, NodeId};
use xxhash_rust::xxh3::xxh3_64;

pub use hints::{in_place_of, nearest};
pub use host::{check_host_name, is_host_name};
pub use layout::PortLayout;
pub use membership::{Membership, RingSummary};
pub use port_map::PortMap;
pub use recipe::Recipe;
pub use row::Row;
pub(crate) use table::MAX_NODES;
pub use table::{Flags, Own, ROWS, Shared, find};
pub use tls::{TlsFiles, TlsSettings};
pub use units::parse_duration;
pub(crate) use value::without_return;
pub use value::{Bytes, EventualKeyspaces, Keyspaces, Value};

use crate::error::NodeError;
use crate::log;
use table::{GRPC_PORT, HTTP_PORT, LINES_PORT, NODE_PORT};

/// The settings of a node, checked.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This node.
    pub node: NodeId,
    /// Settings on which all nodes agree.
    pub shared: Shared,
    /// Settings of this node alone.
    pub own: Own,
    /// How this node belongs to its cluster.
    pub membership: Membership,
    /// Whether the node starts without data that damage has destroyed.
    pub accept_loss: bool,
    /// Address for Redis clients.
    pub clients_at: SocketAddr,
    /// Address for clients of Redis Cluster, if there is one.
    pub cluster_at: Option<SocketAddr>,
    /// Address for lines of JSON or text, if there is one.
    pub lines_at: Option<SocketAddr>,
    /// Address for HTTP, if there is one.
    pub http_at: Option<SocketAddr>,
    /// Whether the port for nodes serves HTTP too: the default if both ports are the same.
    pub http_with_nodes: bool,
    /// Address for gRPC, if there is one.
    pub grpc_at: Option<SocketAddr>,
    /// Address on which other nodes are accepted, TCP and UDP.
    pub nodes_at: SocketAddr,
    /// Address at which other nodes reach this one.
    pub advertised: SocketAddr,
    /// Where TLS is used, and its files.
    pub tls: TlsSettings,
    /// Timeouts of the engines.
    pub timing: Timing,
    /// Timeouts of gossip.
    pub gossip: GossipTiming,
}

/// How the listener for lines treats a key that another node leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Followers {
    /// It forwards the command.
    Forward,
    /// It refuses the command and names the leader.
    Reject,
}

/// Whether clients must show a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificates {
    /// They need none.
    Off,
    /// They are refused without one.
    Require,
}

impl Shared {
    /// The id of the cluster, made from its name.
    pub(crate) fn cluster_id(&self) -> ClusterId {
        ClusterId(xxh3_64(self.cluster.as_bytes()))
    }

    /// Key of the hashes in a cluster that release 0.1 has founded.
    pub fn secret(&self) -> u64 {
        xxh3_64(format!("tables of {}", self.cluster).as_bytes())
    }

    /// All these settings in one number, which gossip compares.
    pub fn fingerprint(&self) -> u64 {
        let mut listed = self.listed();
        listed.retain(|(name, _)| *name != "eventual" || !self.eventual.is_empty());
        xxh3_64(format!("{listed:?}").as_bytes())
    }

    /// The first setting that differs: its name, the value here, and the other value.
    pub fn difference(&self, other: &Self) -> Option<(&'static str, String, String)> {
        let pairs = self.listed().into_iter().zip(other.listed());
        // The default of `partitions` follows from `eventual`, which is then the cause.
        pairs
            .filter(|(ours, theirs)| ours != theirs)
            .min_by_key(|((name, _), _)| *name != "eventual")
            .map(|((name, ours), (_, theirs))| (name, ours, theirs))
    }
}

impl Flags {
    /// Directory of this node's files.
    pub fn data_dir(&self) -> PathBuf {
        self.data_dir.clone().unwrap_or_else(|| node_dir(self.node_num.unwrap_or(1)))
    }

    /// Whether the peers choose the number of this node.
    pub fn asks_for_number(&self) -> bool {
        let has_peers = self.peers.as_ref().is_some_and(|peers| !peers.is_empty());
        has_peers && self.node_num.or(self.total_nodes).is_none()
    }

    /// Whether keyspace 0, whose keys spread over all partitions, is eventual.
    fn is_eventual(&self) -> bool {
        self.eventual.is_some_and(|eventual| eventual.0.has(Keyspace(0)))
    }

    /// The number of founders, if these flags were to found a cluster.
    pub fn founders(&self) -> Option<u32> {
        self.total_nodes.or_else(|| count_nodes(self).ok())
    }
}

impl Settings {
    /// Whether the node has other peers than the default ones.
    pub(crate) fn names_peers(&self) -> bool {
        let default = other_nodes(self.node.0, self.shared.total_nodes, self.own.bind);
        !self.own.peers.is_empty() && self.own.peers != default
    }

    /// Fills in defaults and checks that all settings fit together. Creates nothing.
    pub fn check(flags: &Flags) -> Result<Self, NodeError> {
        let settings = Self::check_founded(flags)?;
        let Shared { engines, partitions, .. } = settings.shared;
        if u32::from(engines) > partitions {
            let problem = format!(
                "{engines} engines need as many partitions: raise partitions, now {partitions}"
            );
            return Err(NodeError::setting("engines", problem));
        }
        if !settings.own.bind.is_loopback() {
            let peers = settings.own.peers.iter().filter_map(|peer| address_of(peer));
            settings.check_reachable_from(&peers.collect::<Vec<_>>())?;
        }
        Ok(settings)
    }

    /// The same for an existing cluster, which may have more partitions than at its founding.
    pub fn check_founded(flags: &Flags) -> Result<Self, NodeError> {
        let (shared, mut own) = flags.resolve()?;
        check_shared(&shared)?;
        own.advertise_name.as_deref().map_or(Ok(()), check_host_name)?;
        check_member(flags, &shared, &own)?;
        place_primary(&mut own)?;
        let tls = tls::check(&own)?;
        check_secrets(&own)?;
        check_reach(flags, &shared, &mut own)?;
        log::filter(&own.log_level)?;
        let at = |port: u16| SocketAddr::new(own.bind, port);
        let open = |port: u16| (port > 0).then(|| at(port));
        let http_with_nodes = flags.http_port.is_none() && own.http_port == own.gossip_port;
        let settings = Self {
            node: NodeId(own.node_num),
            membership: Membership::default(),
            // Only a flag of this start sets it: it must not last.
            accept_loss: false,
            clients_at: at(own.port),
            cluster_at: open(own.cluster_port),
            lines_at: open(own.lines_port),
            http_at: open(own.http_port).filter(|_| !http_with_nodes),
            http_with_nodes,
            grpc_at: open(own.grpc_port),
            nodes_at: at(own.gossip_port),
            advertised: SocketAddr::new(own.advertise, own.gossip_port),
            tls,
            timing: check_timing(&own)?,
            gossip: check_gossip(&own)?,
            shared,
            own,
        };
        settings.check_ports(None)?;
        Ok(settings)
    }

    /// The zone that `machine-zone` names for this node, unless zones or a primary are set.
    pub(crate) fn machine_zone(&self) -> Option<&str> {
        let zones = &self.own.machine_zone;
        let place = if zones.len() == 1 { 0 } else { self.node.0 as usize - 1 };
        zones.get(place).filter(|_| !self.has_zones()).map(String::as_str)
    }

    /// Whether `zone`, `zones` or `primary` is set.
    fn has_zones(&self) -> bool {
        !self.own.zone.is_empty() || !self.shared.zones.is_empty()
    }

    /// Key of the hashes on which replicas agree.
    pub fn hash_secret(&self) -> u64 {
        self.membership.hash_secret.unwrap_or_else(|| self.shared.secret())
    }

    /// The port that serves HTTP, or 0.
    pub(crate) fn http_port(&self) -> u16 {
        match self.http_at {
            Some(at) => at.port(),
            None if self.http_with_nodes => self.nodes_at.port(),
            None if self.own.mixed_port => self.clients_at.port(),
            None => 0,
        }
    }

    /// The address of the Sentinel port, if there is one. Fails if that port has another purpose,
    /// or if the advertised ports do not fit those of this node.
    pub fn sentinel_at(&self) -> Result<Option<SocketAddr>, NodeError> {
        let at = SocketAddr::new(self.own.bind, self.own.sentinel_port);
        self.check_ports(Some(at))?;
        self.check_port_map()?;
        Ok(Some(at).filter(|at| at.port() > 0))
    }

    /// Refuses one port for two purposes.
    fn check_ports(&self, sentinel_at: Option<SocketAddr>) -> Result<(), NodeError> {
        let port = |at: Option<SocketAddr>| at.map_or(0, |at| at.port());
        let ports = [
            ("port", self.clients_at.port()),
            ("gossip-port", self.nodes_at.port()),
            ("cluster-port", port(self.cluster_at)),
            ("lines-port", port(self.lines_at)),
            ("http-port", port(self.http_at)),
            ("grpc-port", port(self.grpc_at)),
            ("sentinel-port", port(sentinel_at)),
        ];
        for (at, (name, port)) in ports.iter().enumerate().filter(|(_, (_, port))| *port > 0) {
            if let Some((other, _)) = ports[..at].iter().find(|(_, taken)| taken == port) {
                let problem = format!("{port} is the value of {other} too: choose another port");
                return Err(NodeError::setting(name, problem));
            }
        }
        Ok(())
    }

    /// Every setting by name, with the value that this node uses.
    pub fn listed(&self) -> Vec<(&'static str, String)> {
        let mut all = self.shared.listed();
        all.extend(self.own.listed());
        all
    }

    /// Every setting as `config check` prints it, one a line.
    pub fn describe(&self) -> String {
        let line = |(name, value): (&str, String)| {
            let value = if value.is_empty() { "(none)" } else { &value };
            format!("{name} = {value}")
        };
        self.listed().into_iter().map(line).collect::<Vec<_>>().join("\n")
    }

    /// Every setting as CONFIG GET shows it: by Redis's name where Redis has the same setting.
    pub(crate) fn in_redis_words(&self) -> Vec<(&'static str, String)> {
        let entry = |(name, value): (&'static str, String)| match find(name).redis {
            Some("loglevel") => ("loglevel", log::level_in_redis_words(&value).to_owned()),
            redis => (redis.unwrap_or(name), value),
        };
        self.listed().into_iter().map(entry).collect()
    }
}

/// The default directory of a node.
pub(crate) fn node_dir(node: u32) -> PathBuf {
    format!("data/node{node}").into()
}

/// Default addresses of the other nodes: all of them on loopback, none elsewhere.
fn other_nodes(node: u32, total: u32, bind: IpAddr) -> Vec<String> {
    let others = (1..=total).filter(|&other| other != node && bind.is_loopback());
    let address = |other| SocketAddr::new(bind, (NODE_PORT + other) as u16).to_string();
    others.map(address).collect()
}

/// The default number of nodes: this one and its peers.
fn count_nodes(flags: &Flags) -> Result<u32, NodeError> {
    let node = flags.node_num.unwrap_or(1);
    let ports = [
        (flags.gossip_port, NODE_PORT),
        (flags.lines_port, LINES_PORT),
        (flags.http_port, HTTP_PORT),
        (flags.grpc_port, GRPC_PORT),
    ];
    let own_ports = ports.map(|(port, usual)| port.map_or(usual + node, u32::from));
    let mixed_port = flags.port.filter(|_| flags.mixed_port == Some(true));
    let own_ip = flags.advertise.or(flags.bind).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    let mut others = 0;
    for peer in flags.peers.iter().flatten() {
        let Some(address) = address_of(peer) else {
            let problem = format!("set the number of nodes: {peer} may stand for several nodes");
            return Err(NodeError::setting("total-nodes", problem));
        };
        let port = address.port();
        let has_port = own_ports.contains(&port.into()) || mixed_port == Some(port);
        others += u32::from(address.ip() != own_ip || !has_port);
    }
    Ok(1 + others)
}

/// The address of a peer, unless that takes a lookup.
fn address_of(peer: &str) -> Option<SocketAddr> {
    peer.replace("localhost:", "127.0.0.1:").parse().ok()
}

/// Checks the settings that all nodes share.
fn check_shared(shared: &Shared) -> Result<(), NodeError> {
    let Shared { cluster, total_nodes, replication_factor, zones, .. } = shared;
    let problem = if cluster.is_empty() || cluster.len() > 100 {
        ("cluster", "a name has 1 to 100 bytes".to_owned())
    } else if replication_factor > total_nodes {
        let problem = format!(
            "{replication_factor} copies do not fit on {total_nodes} nodes: use 1 to {total_nodes}, or raise total-nodes"
        );
        ("replication-factor", problem)
    } else if !zones.is_empty() && zones.len() != *total_nodes as usize {
        ("zones", format!("{} zones for {total_nodes} nodes: name one for each node", zones.len()))
    } else {
        return check_zones("zones", zones);
    };
    Err(NodeError::setting(problem.0, problem.1))
}

/// Refuses a name of a zone that the ring cannot hold.
fn check_zones(setting: &'static str, zones: &[String]) -> Result<(), NodeError> {
    if zones.iter().any(|zone| zone.len() > ZONE_BYTES) {
        return Err(NodeError::setting(setting, format!("a name has at most {ZONE_BYTES} bytes")));
    }
    Ok(())
}

/// Checks the number and the zone of this node.
fn check_member(flags: &Flags, shared: &Shared, own: &Own) -> Result<(), NodeError> {
    let node = own.node_num;
    let total = shared.total_nodes;
    if node > total && flags.peers.is_none() {
        let problem = format!(
            "{node} is more than total-nodes, which is {total}: set peers to join a cluster"
        );
        return Err(NodeError::setting("node-num", problem));
    }
    check_zones("zone", std::slice::from_ref(&own.zone))?;
    check_zones("machine-zone", &own.machine_zone)?;
    own.node_id.as_deref().map_or(Ok(()), recipe::check_name)
}

/// Puts a primary into the zone that leads.
fn place_primary(own: &mut Own) -> Result<(), NodeError> {
    let problem = if !own.primary {
        return Ok(());
    } else if own.role == NodeRole::Gateway {
        "a gateway holds no keys, so it cannot lead them"
    } else if !own.zone.is_empty() {
        "a node in a zone cannot be the primary: use `driftless ring set leaders-zone`"
    } else {
        PRIMARY_ZONE.clone_into(&mut own.zone);
        return Ok(());
    };
    Err(NodeError::setting("primary", problem))
}

fn check_secrets(own: &Own) -> Result<(), NodeError> {
    let secrets = [
        ("password", &own.password),
        ("cluster-secret", &own.cluster_secret),
        ("accepted-secret", &own.accepted_secret),
        ("metrics-token", &own.metrics_token),
        ("accepted-metrics-token", &own.accepted_metrics_token),
    ];
    for (name, secret) in secrets {
        if secret.as_ref().is_some_and(String::is_empty) {
            return Err(NodeError::setting(name, "it is empty"));
        }
    }
    if own.accepted_secret.is_some() && own.cluster_secret.is_none() && own.password.is_none() {
        let problem = "this node needs a secret of its own: set cluster-secret or password";
        return Err(NodeError::setting("accepted-secret", problem));
    }
    Ok(())
}

/// Checks who can reach this node, and that the nodes can reach each other.
fn check_reach(flags: &Flags, shared: &Shared, own: &mut Own) -> Result<(), NodeError> {
    let is_open = own.password.is_none() && own.tls_clients == ClientCertificates::Off;
    if !own.bind.is_loopback() && is_open && !own.allow_open {
        let problem = format!(
            "other machines can reach {}, and no password is set: set password, tls-clients or allow-open",
            own.bind
        );
        return Err(NodeError::setting("bind", problem));
    }
    if own.advertise.is_unspecified() {
        if shared.total_nodes > 1 || own.node_num > 1 {
            let problem = format!(
                "other nodes cannot reach {}: use an address of this machine",
                own.advertise
            );
            return Err(NodeError::setting("advertise", problem));
        }
        own.advertise = IpAddr::V4(Ipv4Addr::LOCALHOST);
    }
    // A container does not know the family of its address in advance. `::` covers both.
    if own.bind == Ipv4Addr::UNSPECIFIED && own.advertise.is_ipv6() {
        own.bind = Ipv6Addr::UNSPECIFIED.into();
    }
    if flags.peers.is_none() && shared.total_nodes > 1 && !own.bind.is_loopback() {
        return Err(NodeError::setting("peers", "set the address of at least one other node"));
    }
    for peer in &own.peers {
        let port = peer
            .rsplit_once(':')
            .filter(|(host, _)| !host.is_empty())
            .map(|(_, port)| port.parse::<u16>());
        if !matches!(port, Some(Ok(1..))) {
            return Err(NodeError::setting("peers", format!("{peer:?} is not host:port")));
        }
    }
    Ok(())
}

fn check_timing(own: &Own) -> Result<Timing, NodeError> {
    if own.heartbeat_ms * 2 > own.election_timeout_ms {
        let problem = format!(
            "{} ms is more than half of election-timeout-ms, which is {}",
            own.heartbeat_ms, own.election_timeout_ms
        );
        return Err(NodeError::setting("heartbeat-ms", problem));
    }
    if own.lease_ms > own.election_timeout_ms {
        return Err(NodeError::setting("lease-ms", "it is longer than election-timeout-ms"));
    }
    Ok(Timing {
        heartbeat_every: Span::millis(own.heartbeat_ms),
        election_timeout: Span::millis(own.election_timeout_ms),
        election_spread: Span::millis(own.election_spread_ms),
        lease: Span::millis(own.lease_ms),
        drift_ppm: own.drift_ppm,
        resend_every: Span::millis(own.replication_timeout_ms),
        request_timeout: Span::millis(own.patience_ms),
        max_staleness: Span::millis(own.max_staleness_ms),
        disk_stall: Span::millis(own.disk_stall_ms),
        rebalance_after: Span::millis(own.rebalance_ms),
        scrub_every: Span::millis(own.anti_entropy_ms),
        ..Timing::default()
    })
}

fn check_gossip(own: &Own) -> Result<GossipTiming, NodeError> {
    if own.probe_timeout_ms >= own.probe_ms {
        return Err(NodeError::setting("probe-timeout-ms", "it is not shorter than probe-ms"));
    }
    Ok(GossipTiming {
        probe_every: Span::millis(own.probe_ms),
        probe_timeout: Span::millis(own.probe_timeout_ms),
        ..GossipTiming::default()
    })
}

#[cfg(test)]
mod tests;
