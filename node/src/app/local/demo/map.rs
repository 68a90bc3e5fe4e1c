//! Partitions, leaders and replicas, as the nodes report them by HTTP.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use driftless::node::placement;
use driftless::settings::Shared;
use driftless_core::PartitionId;
use driftless_core::placement::Placement;
use serde_json::Value;

use crate::app::connect::http::Access;
use crate::app::connect::login::Login;
use crate::app::connect::secure::Secure;
use crate::app::process::Failure;

/// Time limit for a reply.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Beginning of each metric about committed entries.
const COMMITTED: &str = "driftless_partition_committed_total{partition=\"";

/// The leader of each partition.
pub(super) type Leaders = BTreeMap<u32, u32>;

/// Number of committed entries by partition.
pub(super) type Committed = BTreeMap<u32, u64>;

/// The partition of each key, and its replicas.
pub(super) struct Map(Placement);

impl Map {
    /// The map of a cluster with these settings. All nodes compute the same map.
    pub(super) fn new(shared: &Shared) -> Self {
        Self(placement(shared))
    }

    /// The partition of a key.
    pub(super) fn partition(&self, key: &str) -> u32 {
        self.0.partitioning().partition_of(key.as_bytes()).0
    }

    /// The nodes that hold a partition.
    pub(super) fn replicas(&self, partition: u32) -> Vec<u32> {
        self.0.replicas(PartitionId(partition)).iter().map(|node| node.0).collect()
    }
}

/// Asks nodes, given by number and port, for their leaderships. If two nodes claim a partition, the
/// higher term wins: the other node does not know it yet.
pub(super) fn leaders(nodes: &[(u32, u16)]) -> Result<Leaders, Failure> {
    let mut claims: BTreeMap<u32, (u64, u32)> = BTreeMap::new();
    for &(node, port) in nodes {
        let stats: Value = serde_json::from_str(&get(port, "/stats")?)?;
        for claim in stats["leads"].as_array().ok_or("a node does not report its leaderships")? {
            let number = |name: &str| claim[name].as_u64().ok_or("a partition without a number");
            let partition = number("partition")? as u32;
            let term = number("term")?;
            let best = claims.entry(partition).or_default();
            *best = (*best).max((term, node));
        }
    }
    Ok(claims.into_iter().map(|(partition, (_, node))| (partition, node)).collect())
}

/// Asks a node for the committed entries of each partition.
pub(super) fn committed(port: u16) -> Result<Committed, Failure> {
    let page = get(port, "/metrics?partitions=true")?;
    let numbers = page.lines().filter_map(|line| line.strip_prefix(COMMITTED)?.split_once("\"} "));
    numbers.map(|(partition, count)| Ok((partition.parse()?, count.parse()?))).collect()
}

/// The body of a page.
fn get(port: u16, path: &str) -> Result<String, Failure> {
    let access = Access { secure: &Secure::default(), login: &Login::default(), timeout: TIMEOUT };
    Ok(io::read_to_string(access.get("127.0.0.1", port, path)?)?)
}
