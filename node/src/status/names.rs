//! The names that operators give to nodes. Gossip carries them.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use driftless_core::NodeId;

use super::{NodeStatus, lock};

/// Where clients reach a member, besides its [`ListenerPorts`](super::DoorPorts).
#[derive(Debug)]
pub(super) struct Host {
    name: String,
    sentinel_port: Option<u16>,
}

impl Host {
    pub(super) fn of(about: &[u8], address: SocketAddr) -> Self {
        let sentinel_port = word(about, "sentinel=").and_then(|port| port.parse().ok());
        Self { name: announced_host(about, address), sentinel_port }
    }
}

impl NodeStatus {
    /// The Sentinel ports of the members that have one.
    pub(crate) fn sentinel_ports(&self) -> Vec<(NodeId, u16)> {
        lock(&self.hosts).iter().filter_map(|(node, it)| Some((*node, it.sentinel_port?))).collect()
    }

    /// The host at which clients reach a member.
    pub(crate) fn host(&self, node: NodeId) -> String {
        lock(&self.hosts).get(&node).map_or_default(|host| host.name.clone())
    }

    /// The names of the nodes that have one. If a name may mean another node too, it ends with the
    /// number of its node.
    pub(crate) fn names(&self) -> BTreeMap<NodeId, String> {
        let members = lock(&self.members);
        let named = || members.iter().filter_map(|(node, it)| Some((*node, it.name.as_deref()?)));
        let mut holders: BTreeMap<&str, u32> = BTreeMap::new();
        named().for_each(|(_, name)| *holders.entry(name).or_default() += 1);
        let unique = |(node, name): (NodeId, &str)| {
            let number = name.strip_prefix("node-").and_then(|number| number.parse::<u32>().ok());
            let is_clear = holders[name] == 1 && number.is_none_or(|number| number == node.0);
            (node, if is_clear { name.to_owned() } else { format!("{name}@{}", node.0) })
        };
        named().map(unique).collect()
    }
}

/// The name in the words that a node announces.
pub(super) fn announced(about: &[u8]) -> Option<String> {
    word(about, "name=")
}

/// The host name in those words, or else the IP address of the node.
pub(crate) fn announced_host(about: &[u8], address: SocketAddr) -> String {
    word(about, "host=").unwrap_or_else(|| address.ip().to_string())
}

/// Whether those words say that the node knows the zone of its machine.
pub(super) fn announces_zone(about: &[u8]) -> bool {
    word(about, "zoned=").is_some()
}

pub(super) fn word(about: &[u8], prefix: &str) -> Option<String> {
    let mut words = str::from_utf8(about).ok()?.split_whitespace();
    words.find_map(|word| word.strip_prefix(prefix)).map(str::to_owned)
}
