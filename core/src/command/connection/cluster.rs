//! CLUSTER: the nodes that lead the slots, for clients that send commands to leaders.
//!
//! A node with slots is a master. Every other node is a replica of one master, because some clients
//! remember only the nodes that are listed with slots.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Write as _;

use crate::command::connection::{Caller, container, help};
use crate::command::run::Run;
use crate::command::spec::category::CONNECTION;
use crate::command::spec::flag::{ADMIN, FAST, LOADING, STALE};
use crate::command::spec::{Argument, Spec};
use crate::ids::{ClusterId, NodeId};
use crate::placement::{SLOTS, slot_of};
use crate::resp::{Args, Reply};

/// The addresses of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeAddress {
    /// The node.
    pub node: NodeId,
    /// Its name or IP address.
    pub host: String,
    /// Its port for clients that follow `MOVED`; 0 without one.
    pub port: u16,
    /// Its port for clients whose commands it forwards.
    pub clients: u16,
    /// Its port between nodes.
    pub node_port: u16,
}

/// The facts that CLUSTER shows.
#[derive(Clone, Debug)]
pub struct ClusterFacts {
    /// The cluster.
    pub cluster: ClusterId,
    /// This node.
    pub own: NodeId,
    /// The epoch of the ring. The highest term would fall when a partition leaves this node.
    pub epoch: u64,
    /// Whether each slot has a leader, as far as this node knows.
    pub whole: bool,
    /// All nodes that can be reached, this one first.
    pub nodes: Vec<NodeFacts>,
    /// All slots, in order: the first and the last slot of a range, and its leader, one of `nodes`.
    pub slots: Vec<(u16, u16, NodeId)>,
}

/// The facts that CLUSTER shows about a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// Its addresses.
    pub address: NodeAddress,
    /// Whether this node hears it.
    pub alive: bool,
}

impl ClusterFacts {
    /// The one of the sorted `masters` that a node is a replica of, unless it is among them. Any
    /// one would do, since a node forwards the reads that it cannot answer.
    pub(crate) fn master_among(masters: &[NodeId], node: NodeId) -> Option<NodeId> {
        debug_assert!(masters.is_sorted(), "all nodes have to choose the same one");
        let at = (node.0 as usize).checked_rem(masters.len())?;
        masters.binary_search(&node).is_err().then(|| masters[at])
    }

    /// By master: that node, and then its replicas.
    fn shards(&self) -> BTreeMap<NodeId, Vec<&NodeFacts>> {
        let masters: BTreeSet<NodeId> = self.slots.iter().map(|(.., master)| *master).collect();
        let (masters, mut shards) = (Vec::from_iter(masters), BTreeMap::<_, Vec<_>>::new());
        for node in &self.nodes {
            let id = node.address.node;
            shards.entry(Self::master_among(&masters, id).unwrap_or(id)).or_default().push(node);
        }
        for (master, nodes) in &mut shards {
            nodes.sort_unstable_by_key(|it| (it.address.node != *master, it.address.node));
        }
        shards
    }

    /// The line of CLUSTER NODES for a node in the shard of `master`.
    fn line(&self, node: &NodeFacts, master: NodeId) -> String {
        let NodeAddress { node: id, ref host, port, node_port, .. } = node.address;
        let myself = if id == self.own { "myself," } else { "" };
        let (role, of) =
            if id == master { ("master", "-".into()) } else { ("slave", self.name(master)) };
        let (fail, link) =
            if self.is_up(node) { ("", "connected") } else { (",fail", "disconnected") };
        let name = self.name(id);
        let epoch = self.epoch;
        let mut line = format!(
            "{name} {host}:{port}@{node_port} {myself}{role}{fail} {of} 0 0 {epoch} {link}"
        );
        for (first, last) in self.slots_of(id) {
            let range =
                if first == last { format!(" {first}") } else { format!(" {first}-{last}") };
            line.push_str(&range);
        }
        line
    }

    /// Forty hexadecimal digits that stand for a node. They never change.
    fn name(&self, node: NodeId) -> String {
        format!("{:016x}{:024x}", self.cluster.0, node.0)
    }

    fn slots_of(&self, node: NodeId) -> impl Iterator<Item = (u16, u16)> {
        let led = self.slots.iter().filter(move |(.., leader)| *leader == node);
        led.map(|&(first, last, _)| (first, last))
    }

    fn is_up(&self, node: &NodeFacts) -> bool {
        node.alive || node.address.node == self.own
    }
}

/// A command of the group `cluster`.
const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, LOADING | STALE | flags)
}

/// CLUSTER REPLICAS, by one of its names.
const fn replicas_row(name: &'static str, since: &'static str) -> Spec {
    const NODE: &[Argument] = &[Argument::string("node-id")];
    row(name, 3, Run::Reply(replicas), ADMIN)
        .docs(
            "cluster",
            since,
            "Lists the replicas of a master.",
            "O(N) where N is the number of nodes.",
        )
        .arguments(NODE)
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    Spec::new("asking", 1, Run::Reply(|_, _, reply| reply.ok()), FAST).categories(CONNECTION).docs(
        "cluster",
        "3.0.0",
        "Allows the next command in a slot that is being imported.",
        "O(1)",
    ),
    container("cluster").docs(
        "cluster",
        "3.0.0",
        "A container for commands on the cluster.",
        "Depends on subcommand.",
    ),
    Spec::new(
        "cluster|countkeysinslot",
        3,
        Run::Reply(|_, caller, reply| told(caller, reply, |_, reply| reply.error(NOT_COUNTED))),
        STALE,
    )
    .docs("cluster", "3.0.0", "Not supported: keys are not counted by slot.", "O(1)")
    .arguments(&[Argument::integer("slot")]),
    help("cluster|help", "cluster", "5.0.0"),
    row("cluster|info", 2, Run::Reply(|_, caller, reply| info(caller, reply)), 0)
        .tips(&["nondeterministic_output"])
        .docs("cluster", "3.0.0", "Describes the state of the cluster.", "O(1)"),
    row(
        "cluster|keyslot",
        3,
        Run::Reply(|args, _, reply| reply.integer(i64::from(slot_of(args.at(2))))),
        0,
    )
    .docs(
        "cluster",
        "3.0.0",
        "Returns the slot of a key.",
        "O(N) where N is the length of the key.",
    )
    .arguments(&[Argument::string("key")]),
    row("cluster|myid", 2, Run::Reply(|_, caller, reply| told(caller, reply, my_id)), 0).docs(
        "cluster",
        "3.0.0",
        "Returns the id of the node.",
        "O(1)",
    ),
    row("cluster|myshardid", 2, Run::Reply(|_, caller, reply| told(caller, reply, shard_id)), 0)
        .docs(
            "cluster",
            "7.2.0",
            "Returns the id of the shard, which is that of its master.",
            "O(1)",
        ),
    row("cluster|nodes", 2, Run::Reply(|_, caller, reply| told(caller, reply, nodes)), 0)
        .tips(&["nondeterministic_output"])
        .docs(
            "cluster",
            "3.0.0",
            "Describes the nodes of the cluster.",
            "O(N) where N is the number of nodes.",
        ),
    replicas_row("cluster|replicas", "5.0.0"),
    row("cluster|shards", 2, Run::Reply(|_, caller, reply| told(caller, reply, shards)), 0)
        .tips(&["nondeterministic_output"])
        .docs(
            "cluster",
            "7.0.0",
            "Returns which nodes hold which slots.",
            "O(N) where N is the number of nodes.",
        ),
    replicas_row("cluster|slaves", "3.0.0").replaced("5.0.0", "`CLUSTER REPLICAS`"),
    row("cluster|slots", 2, Run::Reply(slots), 0)
        .tips(&["nondeterministic_output"])
        .docs(
            "cluster",
            "3.0.0",
            "Returns which nodes hold which slots.",
            "O(N) where N is the number of nodes.",
        )
        .replaced("7.0.0", "`CLUSTER SHARDS`"),
    row("readonly", 1, Run::Reply(|_, caller, reply| read_only(true, caller, reply)), FAST)
        .categories(CONNECTION)
        .docs("cluster", "3.0.0", "Allows reads from replicas.", "O(1)"),
    row("readwrite", 1, Run::Reply(|_, caller, reply| read_only(false, caller, reply)), FAST)
        .categories(CONNECTION)
        .docs("cluster", "3.0.0", "Forbids reads from replicas.", "O(1)"),
];

const NOT_COUNTED: &str = "ERR keys are not counted by slot: partitions are not moved by clients";

/// Replies with facts about the cluster, if the client is in cluster mode.
fn told(
    caller: &Caller<'_, '_>,
    reply: &mut Reply<'_>,
    put: impl FnOnce(&ClusterFacts, &mut Reply<'_>),
) {
    match &caller.facts.cluster {
        Some(facts) => put(facts, reply),
        None => reply.error("ERR This instance has cluster support disabled"),
    }
}

/// READONLY and READWRITE.
fn read_only(on: bool, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    caller.connection.read_only = on;
    reply.ok();
}

/// CLUSTER MYID.
fn my_id(facts: &ClusterFacts, reply: &mut Reply<'_>) {
    reply.bulk(facts.name(facts.own).as_bytes());
}

/// CLUSTER MYSHARDID.
fn shard_id(facts: &ClusterFacts, reply: &mut Reply<'_>) {
    let mut shards = facts.shards().into_iter();
    let own = shards.find(|(_, nodes)| nodes.iter().any(|it| it.address.node == facts.own));
    reply.bulk(facts.name(own.map_or(facts.own, |(master, _)| master)).as_bytes());
}

/// CLUSTER REPLICAS node-id.
fn replicas(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    told(caller, reply, |facts, reply| {
        let mut ids = facts.nodes.iter().map(|it| it.address.node);
        let Some(master) = ids.find(|id| facts.name(*id).as_bytes() == args.at(2)) else {
            return reply.error_bytes(&[b"ERR Unknown node ", args.at(2)]);
        };
        // Redis refuses a node that is a replica. But any node may become one at any time here.
        let shard = facts.shards().remove(&master).unwrap_or_default();
        let replicas = shard.iter().skip(1);
        reply.array(replicas.len());
        replicas.for_each(|node| reply.bulk(facts.line(node, master).as_bytes()));
    });
}

/// CLUSTER SLOTS: an array of ranges. Each has its first and last slot, and the address, port and
/// name of its master and of each running replica.
fn slots(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    // node-redis can lose a node for good if `SMIGRATED` names a replica. It reads the slots on a
    // connection that may lack notices. So it sees replicas only if they would answer its reads.
    let connection = &caller.connection;
    let hides_replicas = connection.library_name.starts_with(b"node-redis")
        && (connection.wants_notices() || connection.withheld.stale_reads);
    told(caller, reply, |facts, reply| put_slots(facts, !hides_replicas, reply));
}

fn put_slots(facts: &ClusterFacts, has_replicas: bool, reply: &mut Reply<'_>) {
    // A minority cannot tell whether the others have failed, and its clients will need them.
    let is_minority =
        2 * facts.nodes.iter().filter(|node| facts.is_up(node)).count() <= facts.nodes.len();
    let shards = facts.shards();
    reply.array(facts.slots.len());
    for &(first, last, master) in &facts.slots {
        let nodes = shards[&master].iter();
        let nodes = nodes.filter(|it| {
            it.address.node == master || has_replicas && (facts.is_up(it) || is_minority)
        });
        reply.array(2 + nodes.clone().count());
        reply.integer(i64::from(first));
        reply.integer(i64::from(last));
        for NodeFacts { address, .. } in nodes {
            reply.array(4);
            reply.bulk(address.host.as_bytes());
            reply.integer(i64::from(address.port));
            reply.bulk(facts.name(address.node).as_bytes());
            reply.map(0);
        }
    }
}

/// CLUSTER SHARDS: an array of maps, each with the slots of a master and the nodes of its shard.
fn shards(facts: &ClusterFacts, reply: &mut Reply<'_>) {
    let shards = facts.shards();
    reply.array(shards.len());
    for (master, nodes) in shards {
        let ranges: Vec<_> = facts.slots_of(master).collect();
        reply.map(2);
        reply.bulk(b"slots");
        reply.array(2 * ranges.len());
        for (first, last) in ranges {
            reply.integer(i64::from(first));
            reply.integer(i64::from(last));
        }
        reply.bulk(b"nodes");
        reply.array(nodes.len());
        for node in nodes {
            let NodeAddress { node: id, ref host, port, .. } = node.address;
            reply.map(7);
            for (key, text) in [("id", facts.name(id).as_str()), ("ip", host), ("endpoint", host)] {
                reply.bulk(key.as_bytes());
                reply.bulk(text.as_bytes());
            }
            reply.bulk(b"port");
            reply.integer(i64::from(port));
            reply.bulk(b"role");
            reply.bulk(if id == master { b"master" } else { b"replica" });
            reply.bulk(b"replication-offset");
            reply.integer(0);
            reply.bulk(b"health");
            reply.bulk(if facts.is_up(node) { b"online" } else { b"failed" });
        }
    }
}

/// CLUSTER NODES: a line a node, as in the file of nodes that Redis writes. This node comes first.
fn nodes(facts: &ClusterFacts, reply: &mut Reply<'_>) {
    let masters: Vec<NodeId> = facts.shards().into_keys().collect();
    let line = |node: &NodeFacts| {
        let id = node.address.node;
        facts.line(node, ClusterFacts::master_among(&masters, id).unwrap_or(id)) + "\n"
    };
    reply.verbatim(&facts.nodes.iter().map(line).collect::<String>());
}

/// CLUSTER INFO.
fn info(caller: &Caller<'_, '_>, reply: &mut Reply<'_>) {
    told(caller, reply, |facts, reply| put_info(facts, caller.facts.failed_slots, reply));
}

fn put_info(facts: &ClusterFacts, failed_slots: u64, reply: &mut Reply<'_>) {
    let state = if facts.whole { "ok" } else { "fail" };
    let leading =
        facts.nodes.iter().filter(|node| facts.slots_of(node.address.node).next().is_some());
    let rows = [
        ("cluster_slots_assigned", u64::from(SLOTS)),
        ("cluster_slots_ok", u64::from(SLOTS) - failed_slots),
        ("cluster_slots_pfail", 0),
        ("cluster_slots_fail", failed_slots),
        ("cluster_known_nodes", facts.nodes.len() as u64),
        ("cluster_size", leading.count() as u64),
        ("cluster_current_epoch", facts.epoch),
        ("cluster_my_epoch", facts.epoch),
    ];
    let mut text = format!("cluster_enabled:1\r\ncluster_state:{state}\r\n");
    for (name, value) in rows {
        write!(text, "{name}:{value}\r\n").expect("writing to memory does not fail");
    }
    reply.verbatim(&text);
}
