//! The known state of the cluster, and the order in which nodes are tried.

use std::collections::BTreeMap;

use driftless_keys::{Colocation, partition_at};

use crate::proto::StatusResponse;

/// The nodes, and the leader and replicas of each partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Map {
    /// The gRPC address of each node.
    nodes: BTreeMap<u32, KnownNode>,
    /// The nodes of each partition, the leader first.
    partitions: BTreeMap<u32, Vec<u32>>,
    /// The prefixes whose keys share a partition.
    colocation: Colocation,
}

#[derive(Clone, Debug)]
struct KnownNode {
    address: String,
    up: bool,
}

impl Map {
    /// The state of the cluster as a node reports it. While it does not know all replicas, the
    /// addresses of `before` stay. After that, missing nodes have left the cluster.
    pub(crate) fn of(status: &StatusResponse, before: &Self) -> Self {
        let has_port =
            |node: &&crate::proto::Node| (1..=u32::from(u16::MAX)).contains(&node.grpc_port);
        let told = status.nodes.iter().filter(has_port).map(|node| {
            let up = node.state == "alive" || node.state == "suspect";
            (node.node, KnownNode { address: address(&node.host, node.grpc_port), up })
        });
        let mut replicas = status.partitions.iter().flat_map(|partition| &partition.replicas);
        let knows_all = replicas.all(|replica| status.nodes.iter().any(|it| it.node == *replica));
        let mut nodes = if knows_all { BTreeMap::new() } else { before.nodes.clone() };
        nodes.extend(told);
        let partitions = status.partitions.iter().map(|partition| {
            let mut order = partition.replicas.clone();
            // An unknown leader has number 0, which no node has.
            if let Some(at) = order.iter().position(|node| *node == partition.leader) {
                order[..=at].rotate_right(1);
            }
            (partition.partition, order)
        });
        Self { nodes, partitions: partitions.collect(), colocation: Colocation::NONE }
    }

    /// The same, for a cluster that colocates these prefixes.
    pub(crate) fn colocating(self, list: Colocation) -> Self {
        Self { colocation: list, ..self }
    }

    /// Whether the addresses of all replicas are known.
    pub(crate) fn is_whole(&self) -> bool {
        self.partitions.values().flatten().all(|node| self.nodes.contains_key(node))
    }

    /// The partition of a key, if the number of partitions is known.
    pub(crate) fn partition_of(&self, key: &[u8]) -> Option<u32> {
        // The ids are consecutive, and begin above 0.
        let first = self.partitions.keys().next().filter(|first| **first > 0)?;
        let count = u16::try_from(self.partitions.len()).ok()?;
        first.checked_add(partition_at(self.colocation.slot_of(key), count.into()))
    }

    /// All addresses, best first: the leader of the key's partition, its other replicas, and other
    /// nodes. Nodes that are down come last. `turn` rotates equally good nodes.
    pub(crate) fn order(&self, key: Option<&[u8]>, turn: usize) -> Vec<&str> {
        let partition = key.and_then(|key| self.partition_of(key));
        let holders = partition.and_then(|partition| self.partitions.get(&partition));
        let holders = holders.map_or(&[][..], Vec::as_slice);
        let mut others: Vec<u32> =
            self.nodes.keys().copied().filter(|node| !holders.contains(node)).collect();
        let count = others.len().max(1);
        others.rotate_left(turn % count);
        let all = holders.iter().chain(&others).filter_map(|node| self.nodes.get(node));
        let (up, down): (Vec<&KnownNode>, Vec<&KnownNode>) = all.partition(|found| found.up);
        up.into_iter().chain(down).map(|found| found.address.as_str()).collect()
    }
}

fn address(host: &str, port: u32) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::{Node, Partition};

    fn map() -> Map {
        let node = |node: u32, state: &str| Node {
            node,
            host: if node == 3 { "::1".to_owned() } else { "h".to_owned() },
            state: state.to_owned(),
            grpc_port: node,
            ..Node::default()
        };
        let partition =
            |partition, leader| Partition { partition, leader, replicas: vec![1, 2, 3] };
        let status = StatusResponse {
            node: 1,
            replication_factor: 3,
            epoch: 1,
            settled: true,
            nodes: vec![node(1, "alive"), node(2, "dead"), node(3, "suspect"), node(4, "alive")],
            partitions: vec![partition(1, 3), partition(2, 0)],
        };
        Map::of(&status, &Map::default())
    }

    #[test]
    fn the_leader_comes_first_and_dead_nodes_last() {
        let map = map();
        // `foo` has slot 12182 and `bar` slot 5061, of 16384.
        assert_eq!((map.partition_of(b"foo"), map.partition_of(b"{bar}x")), (Some(2), Some(1)));
        assert_eq!(map.order(Some(b"bar"), 0), ["[::1]:3", "h:1", "h:4", "h:2"]);
        assert_eq!(map.order(Some(b"foo"), 0), ["h:1", "[::1]:3", "h:4", "h:2"]);
        assert_eq!(map.order(None, 3), ["h:4", "h:1", "[::1]:3", "h:2"]);
    }

    #[test]
    fn an_empty_map_has_no_addresses() {
        let map = Map::of(&StatusResponse::default(), &Map::default());
        assert_eq!((map.partition_of(b"foo"), map.order(Some(b"foo"), 7)), (None, vec![]));
    }

    #[test]
    fn addresses_of_an_earlier_map_are_kept() {
        let partitions = vec![Partition { partition: 1, leader: 1, replicas: vec![1, 2] }];
        let young = StatusResponse { partitions, ..StatusResponse::default() };
        assert!(!Map::of(&young, &Map::default()).is_whole());
        let later = Map::of(&young, &map());
        assert!(later.is_whole(), "earlier addresses are kept");
        assert_eq!(later.order(None, 0), ["h:1", "[::1]:3", "h:4", "h:2"]);
    }
}
