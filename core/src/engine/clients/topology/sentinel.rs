//! Tells Sentinel clients of failures and failovers.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use crate::command::connection::{NodeAddress, Settings, is_of_sentinel};
use crate::context::Context;
use crate::engine::clients::route::router::Router;
use crate::engine::clients::topology::Topology;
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
        let master = Topology::new(router, context).sentinel_master();
        let Some(new) = master.and_then(|node| router.anywhere(node)) else { return };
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
            let (channel, is_news) = if Topology::new(router, context).runs(address.node) {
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
    context.sessions.deliver(&published, context.config.limits.result_bytes, context.out);
}
