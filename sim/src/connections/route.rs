//! The partitions that a command needs. Only their troubles can explain its errors.

use std::collections::BTreeSet;

use driftless_core::{Keyspace, PartitionId};

use crate::connections::Clients;
use crate::connections::client::Pending;

#[derive(Debug, Default)]
pub(super) struct Route {
    pub(super) consensus: BTreeSet<PartitionId>,
    pub(super) eventual: BTreeSet<PartitionId>,
}

impl Clients<'_> {
    /// The route of the oldest pending command of a client, by any ring since it was sent.
    pub(super) fn route_of(&self, client: usize, pending: &Pending) -> Route {
        let machines = &*self.machines;
        let uses = &pending.uses;
        let ring = machines.rings.newest();
        let mut route = Route::default();
        let first = machines.rings.since(pending.epoch).next();
        let is_eventual = |keyspace: Keyspace| ring.eventual_keyspaces().has(keyspace);
        if !self.knows_keys(client, pending) {
            route.consensus.extend(machines.all_partitions());
            let is_global = pending.sent.spec.is_some_and(|spec| spec.name == "flushall");
            if is_global || uses.keyspaces().any(is_eventual) {
                route.eventual.extend(machines.eventual_partitions());
            }
            return route;
        }
        for key in uses.keys() {
            if is_eventual(key.keyspace) {
                route.eventual.extend(ring.eventual_partitioning().map(|it| it.home_of(key)));
            }
            if first.is_none_or(|it| !it.eventual_keyspaces().has(key.keyspace)) {
                route.consensus.insert(ring.partitioning().home_of(key));
            }
        }
        // A resharding needs all partitions. So may the batch of a transaction across some.
        let is_resharded = ring.reshard().is_some()
            || first.is_none_or(|it| it.partitioning() != ring.partitioning());
        if route.consensus.len() > 1 || is_resharded && !route.consensus.is_empty() {
            route.consensus.extend(machines.all_partitions());
        }
        route
    }

    /// The nodes that have had replicas on its route since then. Some come more than once.
    pub(super) fn nodes_on(&self, route: &Route, pending: &Pending) -> impl Iterator<Item = usize> {
        let rows = self.machines.rings.since(pending.epoch).flat_map(|ring| ring.rows());
        rows.filter(|(id, _)| route.consensus.contains(id) || route.eventual.contains(id))
            .flat_map(|(_, row)| row.nodes())
            .map(|node| node.0 as usize - 1)
    }

    /// Whether that command names all that it uses, and its keyspace is certain.
    pub(super) fn knows_keys(&self, client: usize, pending: &Pending) -> bool {
        pending.uses.is_complete() && self.connections.features.knows_keyspace(client)
    }
}
