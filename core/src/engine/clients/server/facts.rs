//! The facts that connection commands show.

use alloc::collections::BTreeMap;

use crate::command::ChannelKind;
use crate::command::connection::{Buffered, ClientCounts, Facts, Measured, ReplicaFacts};
use crate::context::Context;
use crate::engine::clients::Clients;
use crate::engine::clients::parked::census::is_here;
use crate::engine::clients::route::router::Router;
use crate::engine::clients::topology::Topology;
use crate::engine::partitions::Partitions;
use crate::ids::{Keyspace, NodeId, PartitionId};
use crate::store::Store;
use crate::time::Span;

impl Clients {
    /// All facts except those of the partitions.
    pub(in crate::engine::clients) fn facts<'f>(&'f self, context: &'f Context<'_>) -> Facts<'f> {
        let config = context.config;
        let server = &context.config.server;
        let paused = context.sessions.paused(context.now.mono);
        Facts {
            run_id: &server.run_id,
            port: server.port,
            http_port: server.http_port,
            process: server.process,
            system: &server.system,
            uptime: context.now.mono.since(self.begun_at),
            password: server.password.as_deref(),
            clients: context.sessions.count() as u64,
            max_clients: self.settings.number("maxclients"),
            blocked_clients: (self.parked.blocked_commands() + paused) as u64,
            subscriptions: ChannelKind::ALL
                .map(|kind| context.sessions.channels.names(kind, context.partitioning)),
            measured: self.measured_since_reset(),
            loading: self.users.refuse_all(context.now.mono)
                || self.checks.index_loads.holds_writes(),
            connections: self.connections,
            commands: context.counts.commands,
            calls: &self.calls,
            times: context.sessions.tally.times(),
            histograms: context.sessions.tally.histograms(),
            is_part: config.engines > 1,
            slow_log: &self.delays.slow_log,
            spikes: &self.delays.spikes,
            errors: context.sessions.tally.errors(),
            commands_per_second: context.sessions.tally.per_second(),
            hits: context.counts.hits,
            misses: context.counts.misses,
            expired: context.counts.expired,
            memory_peak: context.counts.memory_peak,
            evicted: context.counts.evicted,
            logins_failed: context.counts.logins_failed,
            nodes: context.ring.nodes().count() as u32,
            messages: context.counts.messages,
            max_staleness: config.timing.max_staleness,
            log_bytes: context.wal.bytes(),
            saves: self.parked.savers.saves.as_ref(),
            eventual_keyspaces: context.ring.eventual_keyspaces(),
            ..Facts::new(config.node, &self.settings, &self.users.accounts, &self.refusals)
        }
    }

    /// The driver's measurements since the counters began. Only figures that count from the start
    /// of the process are reduced.
    fn measured_since_reset(&self) -> Measured {
        let now = self.measured;
        let before = self.measured_before;
        Measured {
            input_bytes: now.input_bytes - before.input_bytes,
            output_bytes: now.output_bytes - before.output_bytes,
            busy: Span(now.busy.0 - before.busy.0),
            refused_clients: now.refused_clients - before.refused_clients,
            ..now
        }
    }

    fn client_counts(&self, context: &Context<'_>) -> ClientCounts {
        let mut counts = ClientCounts { tracking: self.tracking.counts(context), ..<_>::default() };
        for (_, client) in context.sessions.iter() {
            let Buffered { input, input_free, output_capacity, .. } = client.connection.buffered;
            let transaction = client.connection.transaction.as_ref();
            counts.buffered += (input + input_free + output_capacity) as u64;
            counts.watching += u64::from(transaction.is_some_and(|it| it.collected.watched() > 0));
        }
        counts
    }

    /// Adds the facts of the partitions.
    pub(super) fn add_partitions(
        &self,
        facts: &mut Facts<'_>,
        keyspace: Keyspace,
        partitions: &Partitions,
        context: &Context<'_>,
    ) {
        // By node: the committed entries that it lacks.
        let mut behind: BTreeMap<NodeId, u64> = BTreeMap::new();
        let clients = context.sessions.iter();
        let subscribed = clients.filter(|(_, client)| client.connection.is_subscriber());
        facts.subscribed_clients = subscribed.count() as u64;
        facts.client_counts = self.client_counts(context);
        facts.headroom = context.peers.headrooms.of(context.config.node).copied();
        facts.full = context.peers.headrooms.full;
        for replica in partitions.with_keys(context.partitioning) {
            facts.partitions += 1;
            facts.memory += replica.base.store.memory() as u64;
            facts.term = facts.term.max(replica.base.raft().term().0);
            let commit = replica.base.raft().commit().0;
            facts.log_offset += commit;
            let leads = replica.base.raft().leads();
            if counts_here(replica.base.id, leads, facts, context) {
                count_keys(facts, &replica.base.store);
            }
            let Some(leading) = replica.base.raft().leading() else { continue };
            facts.partitions_led += 1;
            facts.commit_lag += replica.base.raft().log.last().0 - commit;
            for (node, matched) in &leading.matched {
                *behind.entry(*node).or_default() += commit.saturating_sub(matched.0);
            }
        }
        add_eventual(facts, &self.router, partitions, context);
        for node in Topology::new(&self.router, context).replicas(facts.in_cluster_mode, keyspace) {
            let Some(address) = self.router.anywhere(node) else { continue };
            let has_cluster_port = facts.in_cluster_mode && address.port > 0;
            facts.replicas.push(ReplicaFacts {
                host: address.host.clone(),
                port: if has_cluster_port { address.port } else { address.clients },
                alive: true,
                offset: facts.log_offset - behind.get(&node).unwrap_or(&0),
            });
        }
    }
}

/// Adds the facts of the eventual replicas.
fn add_eventual(
    facts: &mut Facts<'_>,
    router: &Router,
    partitions: &Partitions,
    context: &Context<'_>,
) {
    facts.eventual_counts = context.counts.eventual;
    for replica in partitions.iter().filter_map(|it| it.eventual.as_ref()?.replica()) {
        let own = replica.facts();
        facts.memory += replica.crdt().memory() as u64;
        // The census counts a partition whose replica here is not complete yet.
        let leads = router.leads_here(own.partition, context) && is_here(own.partition, context);
        if counts_here(own.partition, leads, facts, context) {
            count_keys(facts, replica.crdt().view());
        }
        facts.eventual.push(own);
    }
}

/// Whether the keys of a replica count. A client in cluster mode adds up the figures of all nodes.
fn counts_here(id: PartitionId, leads: bool, facts: &Facts<'_>, context: &Context<'_>) -> bool {
    if facts.in_cluster_mode { leads } else { is_here(id, context) }
}

fn count_keys(facts: &mut Facts<'_>, store: &Store) {
    for (number, keyspace) in facts.keyspaces.iter_mut().enumerate() {
        keyspace.keys += store.len(Keyspace(number as u8));
        keyspace.expiring += store.len_expiring(Keyspace(number as u8));
    }
}
