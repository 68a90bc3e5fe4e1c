//! The names that operators give to nodes. Gossip carries them.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use driftless_core::NodeId;

use super::{NodeStatus, lock};

impl NodeStatus {
    /// The host at which clients reach a member.
    pub(crate) fn host(&self, node: NodeId) -> String {
        lock(&self.hosts).get(&node).cloned().unwrap_or_default()
    }

    /// The names of the nodes that have one. If a name may mean another node too, it ends with the
    /// number of its node.
    pub fn names(&self) -> BTreeMap<NodeId, String> {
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

fn word(about: &[u8], prefix: &str) -> Option<String> {
    let mut words = str::from_utf8(about).ok()?.split_whitespace();
    words.find_map(|word| word.strip_prefix(prefix)).map(str::to_owned)
}
