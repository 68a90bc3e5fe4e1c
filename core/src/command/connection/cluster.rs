//! CLUSTER: the nodes that lead the slots, for clients that send commands to leaders.
//!
//! For such a client a node is either a master or a replica. Here nearly every node leads some
//! partitions and follows in others. So the answers name leaders alone, as masters of the slots
//! that they lead. A slot without a known leader, or whose leader has no known address, belongs to
//! this node: it forwards commands.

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
    /// The highest term of any partition here.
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
    /// Forty hexadecimal digits that stand for a node. They never change.
    fn name(&self, node: NodeId) -> String {
        format!("{:016x}{:024x}", self.cluster.0, node.0)
    }

    fn address(&self, node: NodeId) -> &NodeAddress {
        let found = self.nodes.iter().find(|facts| facts.address.node == node);
        &found.expect("slots are led by nodes that are listed").address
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
    row(name, 3, Run::Answer(replicas), ADMIN)
        .docs("cluster", since, "Lists the replicas of a node: none, as all are masters.", "O(1)")
        .arguments(NODE)
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    Spec::new("asking", 1, Run::Answer(|_, _, reply| reply.ok()), FAST)
        .categories(CONNECTION)
        .docs(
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
        Run::Answer(|_, caller, reply| told(caller, reply, |_, reply| reply.error(NOT_COUNTED))),
        STALE,
    )
    .docs("cluster", "3.0.0", "Not supported: keys are not counted by slot.", "O(1)")
    .arguments(&[Argument::integer("slot")]),
    help("cluster|help", "cluster", "5.0.0"),
    row("cluster|info", 2, Run::Answer(|_, caller, reply| told(caller, reply, info)), 0)
        .tips(&["nondeterministic_output"])
        .docs("cluster", "3.0.0", "Describes the state of the cluster.", "O(1)"),
    row(
        "cluster|keyslot",
        3,
        Run::Answer(|args, _, reply| reply.integer(i64::from(slot_of(args.at(2))))),
        0,
    )
    .docs(
        "cluster",
        "3.0.0",
        "Returns the slot of a key.",
        "O(N) where N is the length of the key.",
    )
    .arguments(&[Argument::string("key")]),
    row("cluster|myid", 2, Run::Answer(|_, caller, reply| told(caller, reply, my_id)), 0).docs(
        "cluster",
        "3.0.0",
        "Returns the id of the node.",
        "O(1)",
    ),
    row("cluster|myshardid", 2, Run::Answer(|_, caller, reply| told(caller, reply, my_id)), 0)
        .docs(
            "cluster",
            "7.2.0",
            "Returns the id of the node, which is a shard by itself.",
            "O(1)",
        ),
    row("cluster|nodes", 2, Run::Answer(|_, caller, reply| told(caller, reply, nodes)), 0)
        .tips(&["nondeterministic_output"])
        .docs(
            "cluster",
            "3.0.0",
            "Describes the nodes of the cluster.",
            "O(N) where N is the number of nodes.",
        ),
    replicas_row("cluster|replicas", "5.0.0"),
    row("cluster|shards", 2, Run::Answer(|_, caller, reply| told(caller, reply, shards)), 0)
        .tips(&["nondeterministic_output"])
        .docs(
            "cluster",
            "7.0.0",
            "Returns which nodes hold which slots.",
            "O(N) where N is the number of nodes.",
        ),
    replicas_row("cluster|slaves", "3.0.0").replaced("5.0.0", "`CLUSTER REPLICAS`"),
    row("cluster|slots", 2, Run::Answer(|_, caller, reply| told(caller, reply, slots)), 0)
        .tips(&["nondeterministic_output"])
        .docs(
            "cluster",
            "3.0.0",
            "Returns which nodes hold which slots.",
            "O(N) where N is the number of nodes.",
        )
        .replaced("7.0.0", "`CLUSTER SHARDS`"),
    row("readonly", 1, Run::Answer(|_, caller, reply| read_only(true, caller, reply)), FAST)
        .categories(CONNECTION)
        .docs("cluster", "3.0.0", "Allows reads from replicas.", "O(1)"),
    row("readwrite", 1, Run::Answer(|_, caller, reply| read_only(false, caller, reply)), FAST)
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

/// CLUSTER REPLICAS node-id.
fn replicas(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    told(caller, reply, |facts, reply| {
        if facts.nodes.iter().any(|it| facts.name(it.address.node).as_bytes() == args.at(2)) {
            reply.array(0);
        } else {
            reply.error_bytes(&[b"ERR Unknown node ", args.at(2)]);
        }
    });
}

/// CLUSTER SLOTS: an array of ranges. Each has its first and last slot, and the address, port and
/// name of its leader.
fn slots(facts: &ClusterFacts, reply: &mut Reply<'_>) {
    reply.array(facts.slots.len());
    for &(first, last, leader) in &facts.slots {
        let address = facts.address(leader);
        reply.array(3);
        reply.integer(i64::from(first));
        reply.integer(i64::from(last));
        reply.array(4);
        reply.bulk(address.host.as_bytes());
        reply.integer(i64::from(address.port));
        reply.bulk(facts.name(leader).as_bytes());
        reply.map(0);
    }
}

/// CLUSTER SHARDS: an array of maps, one a node: its slots, and itself.
fn shards(facts: &ClusterFacts, reply: &mut Reply<'_>) {
    reply.array(facts.nodes.len());
    for node in &facts.nodes {
        let NodeAddress { node: id, ref host, port, .. } = node.address;
        let ranges: Vec<_> = facts.slots_of(id).collect();
        reply.map(2);
        reply.bulk(b"slots");
        reply.array(2 * ranges.len());
        for (first, last) in ranges {
            reply.integer(i64::from(first));
            reply.integer(i64::from(last));
        }
        reply.bulk(b"nodes");
        reply.array(1);
        reply.map(7);
        for (key, text) in [("id", facts.name(id).as_str()), ("ip", host), ("endpoint", host)] {
            reply.bulk(key.as_bytes());
            reply.bulk(text.as_bytes());
        }
        reply.bulk(b"port");
        reply.integer(i64::from(port));
        reply.bulk(b"role");
        reply.bulk(b"master");
        reply.bulk(b"replication-offset");
        reply.integer(0);
        reply.bulk(b"health");
        reply.bulk(if facts.is_up(node) { b"online" } else { b"failed" });
    }
}

/// CLUSTER NODES: a line a node, as in the file of nodes that Redis writes.
fn nodes(facts: &ClusterFacts, reply: &mut Reply<'_>) {
    let mut text = String::new();
    for node in &facts.nodes {
        let NodeAddress { node: id, ref host, port, node_port, .. } = node.address;
        let flags = match (id == facts.own, facts.is_up(node)) {
            (true, _) => "myself,master",
            (_, true) => "master",
            (_, false) => "master,fail",
        };
        let link = if facts.is_up(node) { "connected" } else { "disconnected" };
        let (name, epoch) = (facts.name(id), facts.epoch);
        let mut line = format!("{name} {host}:{port}@{node_port} {flags} - 0 0 {epoch} {link}");
        for (first, last) in facts.slots_of(id) {
            let range =
                if first == last { format!(" {first}") } else { format!(" {first}-{last}") };
            line.push_str(&range);
        }
        text.push_str(&line);
        text.push('\n');
    }
    reply.verbatim(&text);
}

/// CLUSTER INFO.
fn info(facts: &ClusterFacts, reply: &mut Reply<'_>) {
    let state = if facts.whole { "ok" } else { "fail" };
    let leading =
        facts.nodes.iter().filter(|node| facts.slots_of(node.address.node).next().is_some());
    let rows = [
        ("cluster_slots_assigned", u64::from(SLOTS)),
        ("cluster_slots_ok", u64::from(SLOTS)),
        ("cluster_slots_pfail", 0),
        ("cluster_slots_fail", 0),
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
