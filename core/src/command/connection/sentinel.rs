//! SENTINEL: each node answers like a Sentinel, so that such clients find a node that runs.
//!
//! To these clients, one node is the master, and all others are both its replicas and further
//! Sentinels. The replies are advice: every node serves every command.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::command::connection::{Caller, NodeAddress, NodeFacts, container, help};
use crate::command::run::Run;
use crate::command::spec::category::CONNECTION;
use crate::command::spec::flag::{LOADING, NOSCRIPT, STALE};
use crate::command::spec::{Argument, Spec};
use crate::ids::NodeId;
use crate::resp::{Args, Reply};

/// Whether Sentinel clients take the messages of a channel for news of the cluster.
pub(crate) fn is_of_sentinel(channel: &[u8]) -> bool {
    match channel {
        // node-redis subscribes without the sign.
        b"switch-master" => true,
        [b'+' | b'-', event @ ..] => EVENTS.iter().any(|it| it.as_bytes() == event),
        _ => false,
    }
}

/// The events of Sentinel that concern the roles and addresses of nodes, without their signs.
const EVENTS: [&str; 16] = [
    "convert-to-slave",
    "elected-leader",
    "failover-end",
    "failover-end-for-timeout",
    "fix-slave-config",
    "odown",
    "promoted-slave",
    "reboot",
    "replica-reconf-done",
    "reset-master",
    "role-change",
    "sdown",
    "sentinel",
    "slave",
    "slave-reconf-done",
    "switch-master",
];

impl Caller<'_, '_> {
    /// Whether the client has connected to the Sentinel port.
    pub(super) fn is_at_sentinel_port(&self) -> bool {
        let port = self.connection.local.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        port.is_some_and(|port: u16| {
            port != 0 && port == self.facts.settings.clients().sentinel_port
        })
    }

    /// The mode of the server, as HELLO names it.
    pub(super) fn mode(&self) -> &'static str {
        if self.connection.in_cluster_mode {
            "cluster"
        } else if self.is_at_sentinel_port() {
            "sentinel"
        } else {
            "standalone"
        }
    }
}

/// The facts that SENTINEL shows.
#[derive(Clone, Debug)]
pub struct SentinelFacts {
    /// All nodes with a known address, this one first.
    pub nodes: Vec<NodeFacts>,
    /// The one of them that clients should use.
    pub master: NodeId,
    /// Whether this node is cut off, so that clients should ask another one.
    pub is_cut_off: bool,
}

/// A subcommand of SENTINEL. Ordinary users need them to connect, so they are not for operators.
const fn row(name: &'static str, arity: i8, run: Run, summary: &'static str) -> Spec {
    let arguments: &[Argument] = if arity == 3 { NAME } else { &[] };
    Spec::new(name, arity, run, NOSCRIPT | LOADING | STALE)
        .categories(CONNECTION)
        .docs("cluster", "2.8.4", summary, "O(N) where N is the number of nodes.")
        .arguments(arguments)
}

const NAME: &[Argument] = &[Argument::string("master-name")];

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("sentinel").categories(CONNECTION).docs(
        "cluster",
        "2.8.4",
        "A container for the commands of Sentinel clients.",
        "Depends on subcommand.",
    ),
    row("sentinel|ckquorum", 3, Run::Reply(check_quorum), "Checks whether a failover can succeed."),
    row(
        "sentinel|get-master-addr-by-name",
        3,
        Run::Reply(master_address),
        "Returns the address of the node that clients should use.",
    ),
    row(
        "sentinel|get-primary-addr-by-name",
        3,
        Run::Reply(master_address),
        "Returns the same address, under the name that Valkey uses.",
    ),
    help("sentinel|help", "cluster", "6.2.0").categories(CONNECTION),
    row("sentinel|master", 3, Run::Reply(master), "Describes the node that clients should use."),
    row("sentinel|masters", 2, Run::Reply(masters), "Describes that node, in a list."),
    row("sentinel|myid", 2, Run::Reply(my_id), "Returns the identifier of this node."),
    row("sentinel|primaries", 2, Run::Reply(masters), "Describes the master, in a list."),
    row("sentinel|primary", 3, Run::Reply(master), "Describes the master."),
    row("sentinel|replicas", 3, Run::Reply(replicas), "Describes all nodes but the master."),
    row("sentinel|sentinels", 3, Run::Reply(sentinels), "Describes all nodes but this one."),
    row("sentinel|slaves", 3, Run::Reply(replicas), "Describes all nodes but the master.")
        .replaced("5.0.0", "`SENTINEL REPLICAS`"),
];

const NO_SUCH_MASTER: &str = "ERR No such master with that name";

/// The cluster as a Sentinel would see it.
struct Monitored<'a> {
    name: &'a str,
    facts: &'a SentinelFacts,
    master: &'a NodeAddress,
}

impl<'a> Monitored<'a> {
    /// The cluster, unless the command asks for another name.
    fn named(args: &Args<'_>, caller: &Caller<'a, '_>) -> Option<Self> {
        let name = caller.facts.settings.clients().master_name.as_str();
        let facts = caller.facts.sentinel.as_ref()?;
        let master = &facts.nodes.iter().find(|it| it.address.node == facts.master)?.address;
        args.get(2).is_none_or(|asked| asked == name.as_bytes()).then_some(Self {
            name,
            facts,
            master,
        })
    }

    fn put_master(&self, reply: &mut Reply<'_>) {
        let nodes = self.facts.nodes.len();
        let is_up = !self.facts.is_cut_off;
        let further = [
            ("role-reported", "master".into()),
            ("num-slaves", (nodes - 1).to_string()),
            ("num-other-sentinels", (nodes - 1).to_string()),
            ("quorum", (nodes / 2 + 1).to_string()),
        ];
        put_node(self.name, self.master, "master", is_up, &further, reply);
    }

    fn all_but(&self, node: NodeId) -> impl Iterator<Item = &NodeFacts> + Clone {
        self.facts.nodes.iter().filter(move |it| it.address.node != node)
    }
}

/// SENTINEL CKQUORUM name.
fn check_quorum(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some(cluster) = Monitored::named(args, caller) else { return reply.error(NO_SUCH_MASTER) };
    let usable = cluster.facts.nodes.iter().filter(|node| node.alive).count();
    if cluster.facts.is_cut_off {
        let text = format!("NOQUORUM {usable} usable Sentinels. They cannot elect a master");
        return reply.error(&text);
    }
    reply.simple(&format!("OK {usable} usable Sentinels. They can elect a master"));
}

/// SENTINEL GET-MASTER-ADDR-BY-NAME name.
fn master_address(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some(cluster) = Monitored::named(args, caller).filter(|it| !it.facts.is_cut_off) else {
        return reply.null_array();
    };
    reply.array(2);
    reply.bulk(cluster.master.host.as_bytes());
    reply.bulk(cluster.master.clients.to_string().as_bytes());
}

/// SENTINEL MASTER name.
fn master(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    match Monitored::named(args, caller) {
        Some(cluster) => cluster.put_master(reply),
        None => reply.error(NO_SUCH_MASTER),
    }
}

/// SENTINEL MASTERS.
fn masters(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let cluster = Monitored::named(args, caller);
    reply.array(cluster.iter().len());
    cluster.inspect(|cluster| cluster.put_master(reply));
}

/// SENTINEL MYID.
fn my_id(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    reply.bulk(id_of(caller.facts.node).as_bytes());
}

/// SENTINEL REPLICAS name.
fn replicas(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some(cluster) = Monitored::named(args, caller) else { return reply.error(NO_SUCH_MASTER) };
    let others = cluster.all_but(cluster.master.node);
    reply.array(others.clone().count());
    for NodeFacts { address, alive } in others {
        let further = [
            ("role-reported", "slave".into()),
            ("master-link-status", if *alive { "ok" } else { "err" }.into()),
            ("master-host", cluster.master.host.clone()),
            ("master-port", cluster.master.clients.to_string()),
        ];
        let name = format!("{}:{}", address.host, address.clients);
        put_node(&name, address, "slave", *alive, &further, reply);
    }
}

/// SENTINEL SENTINELS name. A client at the Sentinel port may accept only such ports.
fn sentinels(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some(cluster) = Monitored::named(args, caller) else { return reply.error(NO_SUCH_MASTER) };
    let others = cluster.all_but(caller.facts.node);
    reply.array(others.clone().count());
    for NodeFacts { address, alive } in others {
        let port = caller.facts.sentinel_ports.iter().find(|(node, _)| *node == address.node);
        let port = port.filter(|_| caller.is_at_sentinel_port());
        let clients = port.map_or(address.clients, |(_, port)| *port);
        let address = NodeAddress { clients, ..address.clone() };
        put_node(&id_of(address.node), &address, "sentinel", *alive, &[], reply);
    }
}

fn put_node(
    name: &str,
    address: &NodeAddress,
    role: &str,
    is_up: bool,
    further: &[(&str, String)],
    reply: &mut Reply<'_>,
) {
    let common = [
        ("name", name.into()),
        ("ip", address.host.clone()),
        ("port", address.clients.to_string()),
        ("runid", id_of(address.node)),
        ("flags", if is_up { role.into() } else { format!("s_down,{role},disconnected") }),
    ];
    reply.map(common.len() + further.len());
    for (field, value) in common.iter().chain(further) {
        reply.bulk(field.as_bytes());
        reply.bulk(value.as_bytes());
    }
}

/// Forty hexadecimal digits, as clients expect them.
fn id_of(node: NodeId) -> String {
    format!("{:040x}", node.0)
}
