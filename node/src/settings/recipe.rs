//! Recipes: defaults for a kind of cluster, so that a short command line starts one of its nodes.

use std::net::{IpAddr, Ipv4Addr};

use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::NodeRole;

use super::{EventualKeyspaces, Flags, MAX_NODES, other_nodes};
use crate::error::NodeError;

/// The nodes of a recipe that names no peers.
const LOCAL_NODES: u32 = 3;
/// The longest name of a node, in bytes. Gossip carries it.
const NAME_BYTES: usize = 64;

/// A set of defaults. Flags, variables and the file override each of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipe {
    /// The defaults of the table.
    None,
    /// One of three nodes, of which only the leader answers lines.
    Primary,
    /// One of three nodes, which spread the keys among them, or a further one that joins them.
    Sharded,
    /// A founder that keeps the ring, and leaves the keys to stores.
    Gateway,
    /// A node that joins gateways, and holds keys.
    Store,
}

impl Flags {
    /// Adds the defaults of the recipe that these flags name or imply.
    pub fn with_recipe(self) -> Result<Self, NodeError> {
        let node_id = self.node_id.clone().or_else(|| self.gateway_id.clone());
        let node_num = node_id.as_deref().and_then(last_number);
        let recipe = self.recipe.unwrap_or_else(|| self.implied_recipe());
        let total_nodes = self.peers.is_none().then_some(LOCAL_NODES);
        let mixed_port = Some(true);
        let closed = Some(0);
        let defaults = match recipe {
            Recipe::None => Self::default(),
            Recipe::Primary => Self {
                node_num,
                total_nodes,
                mixed_port,
                followers: Some(super::Followers::Reject),
                rebalance_ms: Some(500),
                ..Self::default()
            },
            Recipe::Sharded => {
                let founders = self.total_nodes.or(total_nodes).or(self.founders());
                let rest = match self.node_num.or(node_num).zip(founders) {
                    Some((node, founders)) if node > founders => self.joining(node, founders),
                    _ => spread(founders),
                };
                Self { total_nodes, node_num, ..rest }
            }
            Recipe::Gateway if self.node_num.or(node_num).is_none() => {
                let problem = "a gateway needs a number: end its name with one, or set node-num";
                return Err(NodeError::setting("gateway-id", problem));
            }
            Recipe::Gateway => {
                let role = Some(NodeRole::Gateway);
                let own = Self { node_num, role, mixed_port, http_port: closed, ..Self::default() };
                let founders = self.clone().or(own.clone()).founders();
                own.or(spread(founders))
            }
            Recipe::Store => {
                let role = Some(NodeRole::Store);
                Self { role, mixed_port, http_port: closed, ..Self::default() }
            }
        };
        let gossip_port = self.raft_port.filter(|_| self.peer_at_raft_port().is_none());
        let peers = self.gateway.clone().or_else(|| defaults.peers.clone());
        let implied = Self { node_id, recipe: Some(recipe), gossip_port, peers, ..defaults };
        let mut flags = self.or(implied);
        // The number of such a node is unknown until its directory is read.
        if let Some(name) = flags.node_id.as_ref().filter(|_| flags.asks_for_number()) {
            check_name(name)?;
            flags.data_dir.get_or_insert_with(|| format!("data/{name}").into());
        }
        Ok(flags)
    }

    /// A peer on this machine that has the `raft-port` of this node. Both cannot listen there.
    pub fn peer_at_raft_port(&self) -> Option<&str> {
        let own = self.advertise.or(self.bind).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let port = self.raft_port.filter(|_| self.gateway_id.is_some())?;
        let address = std::net::SocketAddr::new(own, port);
        let mut peers = self.peers.iter().flatten().map(String::as_str);
        peers.find(|peer| super::address_of(peer) == Some(address))
    }

    /// The defaults of a node beyond the founders. It looks for them on this machine, and takes its
    /// other settings from their ring.
    fn joining(&self, node: u32, founders: u32) -> Self {
        let bind = self.bind.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let peers = bind.is_loopback().then(|| other_nodes(node, founders.min(MAX_NODES), bind));
        Self { peers, ..Self::default() }
    }

    fn implied_recipe(&self) -> Recipe {
        let is_local = |name: &String| (1..=LOCAL_NODES).any(|it| *name == format!("node{it}"));
        let has_cluster = self.peers.is_some() || self.node_num.or(self.total_nodes).is_some();
        if self.gateway_id.is_some() {
            Recipe::Gateway
        } else if self.gateway.is_some() {
            Recipe::Store
        } else if self.node_id.as_ref().is_some_and(is_local) && !has_cluster {
            Recipe::Primary
        } else {
            Recipe::None
        }
    }
}

/// The settings of a cluster in which three nodes hold different keys, and one of them may die. Two
/// copies leave a node to spare, and only an eventual keyspace goes on with one of the two.
fn spread(founders: Option<u32>) -> Flags {
    Flags {
        replication_factor: Some(founders.map_or(2, |founders| founders.min(2))),
        partitions: Some(16),
        eventual: Some(EventualKeyspaces(KeyspaceSet(1))),
        grace_s: Some(30),
        ..Flags::default()
    }
}

/// The number at the end of a name.
fn last_number(name: &str) -> Option<u32> {
    name.rsplit(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

/// Refuses a name that gossip cannot carry, or that no folder should have.
pub(super) fn check_name(name: &str) -> Result<(), NodeError> {
    let is_plain = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    if is_plain && name.len() <= NAME_BYTES && name.starts_with(char::is_alphanumeric) {
        return Ok(());
    }
    let problem = format!(
        "{name:?} is not a name: use up to {NAME_BYTES} letters and digits, with `-`, `_` or `.` \
         between them"
    );
    Err(NodeError::setting("node-id", problem))
}
