//! Chooses the node that Sentinel clients should use, and announces failures and failovers.
//!
//! That node is the leader of the first partition. While there is none, a node names itself: it
//! runs, and its commands wait for the next leader.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::command::connection::{
    Connection, NodeAddress, NodeFacts, SentinelFacts, Settings, is_of_sentinel,
};
use crate::context::Context;
use crate::engine::clients::router::Router;
use crate::ids::{NodeId, Term};
use crate::message::{EventPlace, Published};

/// The state of the cluster that subscribers know.
#[derive(Debug, Default)]
pub(in crate::engine) struct Sentinel {
    master: Option<NodeId>,
    down: BTreeSet<NodeId>,
}

impl Sentinel {
    /// Tells the subscribers of this engine if a node has failed or returned, or another one leads.
    pub(in crate::engine) fn announce(
        &mut self,
        router: &Router,
        settings: &Settings,
        context: &mut Context<'_>,
    ) {
        self.announce_failures(router, settings, context);
        let Some(new) = leader(router, context) else { return };
        let Some(old) = self.master.replace(new.node).filter(|old| *old != new.node) else {
            return;
        };
        // A node that was removed has no address any more.
        let old = router.anywhere(old).unwrap_or(new);
        let name = &settings.clients().master_name;
        let text = format!("{name} {} {} {} {}", old.host, old.clients, new.host, new.clients);
        publish("+switch-master", &text, context);
        // node-redis does not listen to `+switch-master`.
        if old.node != new.node {
            publish("+slave", &describe(old, new, settings), context);
        }
    }

    fn announce_failures(
        &mut self,
        router: &Router,
        settings: &Settings,
        context: &mut Context<'_>,
    ) {
        // Without subscribers, a heartbeat need not visit all nodes of a large cluster.
        if !context.sessions.channels.has_clients() {
            return self.down.clear();
        }
        let Some(master) = self.master.and_then(|node| router.anywhere(node)) else { return };
        let ring = context.ring;
        for address in router.addresses.iter().filter(|it| ring.member(it.node).is_some()) {
            let (channel, is_news) = if runs(address.node, context) {
                ("-sdown", self.down.remove(&address.node))
            } else {
                ("+sdown", self.down.insert(address.node))
            };
            if is_news {
                publish(channel, &describe(address, master, settings), context);
            }
        }
    }
}

/// A node, as the events of Sentinel name it.
fn describe(address: &NodeAddress, master: &NodeAddress, settings: &Settings) -> String {
    let name = &settings.clients().master_name;
    let NodeAddress { node, host, clients: port, .. } = address;
    if *node == master.node {
        format!("master {name} {host} {port}")
    } else {
        format!("slave {host}:{port} {host} {port} @ {name} {} {}", master.host, master.clients)
    }
}

fn publish(channel: &str, message: &str, context: &mut Context<'_>) {
    assert!(is_of_sentinel(channel.as_bytes()), "no client may publish in {channel}");
    let published = Published {
        partition: context.partitioning.first(),
        term: Term(0),
        number: 0,
        shard: false,
        event: EventPlace::default(),
        channel: channel.as_bytes(),
        message: message.as_bytes(),
    };
    context.sessions.deliver(
        &published,
        context.config.limits.result_bytes,
        (context.out, context.extra),
    );
}

/// The facts that SENTINEL shows a client.
pub(super) fn facts(
    router: &Router,
    connection: &Connection,
    context: &Context<'_>,
) -> SentinelFacts {
    let own = context.config.node;
    let advertised = router.anywhere(own).filter(|it| !matches!(&*it.host, "0.0.0.0" | "::"));
    let here = advertised.cloned().unwrap_or_else(|| router.own_address(connection, context));
    let is_other = |it: &&NodeAddress| it.node != own && context.ring.member(it.node).is_some();
    let nodes: Vec<NodeFacts> = core::iter::once(here)
        .chain(router.addresses.iter().filter(is_other).cloned())
        .map(|address| NodeFacts { alive: runs(address.node, context), address })
        .collect();
    let leader = leader(router, context).map(|address| address.node);
    let voters = context.ring.row(context.partitioning.first()).voters();
    let heard = voters.iter().filter(|node| runs(**node, context)).count();
    // Eventual keyspaces need no majority.
    let is_cut_off = 2 * heard <= voters.len() && context.ring.eventual_keyspaces().is_empty();
    SentinelFacts { nodes, master: leader.unwrap_or(own), is_cut_off }
}

/// The leader of the first partition, if it runs.
fn leader<'r>(router: &'r Router, context: &Context<'_>) -> Option<&'r NodeAddress> {
    let first = context.partitioning.first();
    let row = context.ring.row(first);
    // Without a replica here, this node learns the leader only when it forwards a command.
    let preferred = Some(row.target[0]).filter(|_| !row.voters().contains(&context.config.node));
    let mut candidates = preferred.into_iter().chain(router.leader(first));
    router.anywhere(candidates.find(|node| runs(*node, context))?)
}

fn runs(node: NodeId, context: &Context<'_>) -> bool {
    let is_doubted = context.peers.peer(node).is_some_and(|peer| peer.doubted);
    node == context.config.node || context.seems_alive(node) && !is_doubted
}
