//! Refuses growing writes while a node that would have to hold them is full. A majority can do
//! [without a full disk](crate::replica::sparing).
//!
//! The node of the client decides, before the write gets a number or leaves for a leader. So a
//! refused write is in no log, and a write on several partitions is refused as a whole.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::command::connection::Connection;
use crate::command::{self, Ceiling, Growth, Scope, Spec};
use crate::context::{Context, Shortage, writes};
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict};
use crate::engine::clients::memory::refuses_read;
use crate::engine::partitions::Partitions;
use crate::headroom::{Lack, Occupancy, Resource};
use crate::ids::{ClientId, Keyspace, NodeId, PartitionId};
use crate::resp::{Args, Reply};
use crate::time::{Instant, Span};

/// A node that has run out of something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) struct FullNode {
    node: NodeId,
    resource: Resource,
    /// Whether it is the only member of its cluster.
    is_alone: bool,
}

impl FullNode {
    /// Replies with the error.
    pub(super) fn put(self, reply: &mut Reply<'_>) {
        let NodeId(node) = self.node;
        match self.resource {
            Resource::Memory if self.is_alone => reply.error(command::OOM),
            // Libraries recognize the text of Redis, so it comes first.
            Resource::Memory => reply.error_format(format_args!(
                "{} The memory of node {node} is full: delete keys, or raise maxmemory there",
                command::OOM
            )),
            Resource::Disk => reply.error_format(format_args!(
                "OOM command not allowed when the disk of node {node} is full: delete keys, or \
                 add space"
            )),
        }
    }
}

/// Judges the commands of one engine's clients that may not fit.
#[derive(Debug, Default)]
pub(in crate::engine) struct HeadroomCheck {
    /// The clients that may have deleted something, and until when reports may not show that.
    deleters: BTreeMap<ClientId, Instant>,
}

impl HeadroomCheck {
    /// A write that may not fit waits if there may be room soon, and is refused otherwise.
    #[inline(always)]
    pub(super) fn check(
        &mut self,
        &Offered { client, spec, args, .. }: &Offered<'_>,
        partitions: &Partitions,
        context: &Context<'_>,
    ) -> Verdict {
        let surely_fits = context.peers.headrooms.surely_fits(args.extent())
            && !context.shortages.has(Shortage::Memory);
        if surely_fits && spec.growth != Growth::Amplified {
            return Ok(());
        }
        match self.judge(client, (spec, args), partitions, context) {
            // A script may only read or delete. So its envelope refuses the calls that need room.
            Err(Stop::Refuse(Bar::Full(_))) if spec.runs_script() => Ok(()),
            verdict => verdict,
        }
    }

    #[cold]
    fn judge(
        &mut self,
        client: ClientId,
        (spec, args): (&Spec, &Args<'_>),
        partitions: &Partitions,
        context: &Context<'_>,
    ) -> Verdict {
        let Some(state) = context.sessions.client(client) else { return Ok(()) };
        if !writes(spec) {
            let refuses = !state.connection.is_of_node && refuses_read(spec, args, context);
            return if refuses { Err(Stop::Refuse(Bar::NoMemory)) } else { Ok(()) };
        }
        let now = context.now.mono;
        let timing = &context.config.timing;
        let holders = holders(spec, args, &state.connection, partitions, context);
        if holders.is_empty() {
            self.deleters.insert(client, now.plus(Span(3 * timing.heartbeat_every.0)));
            return Ok(());
        }
        let has_deleted = self.deleters.get(&client).is_some_and(|until| now < *until);
        let transaction = state.connection.transaction.as_ref().filter(|it| it.open);
        let bytes = (args.bytes_len() + transaction.map_or(0, |it| it.bytes())) as u64;
        let headrooms = &context.peers.headrooms;
        // Reports show no result before it is applied, so those of a pipeline could add up.
        let open = state.pending() as u64 * largest_result(spec, args, context);
        let mut verdict = Ok(());
        for node in holders {
            let too_large =
                headrooms.of(node).and_then(|headroom| headroom.lacks_for(bytes)).map(Lack::Full);
            match headrooms.lack(node, now, timing.request_timeout).or(too_large) {
                Some(Lack::Full(resource)) if !has_deleted => {
                    let is_alone = context.ring.members().len() == 1;
                    return Err(Stop::Refuse(Bar::Full(FullNode { node, resource, is_alone })));
                }
                Some(Lack::Full(_) | Lack::ForNow(_)) => verdict = Err(Stop::Wait),
                None if open > 0
                    && headrooms.of(node).is_some_and(|it| it.lacks_for(open).is_some()) =>
                {
                    verdict = Err(Stop::Wait);
                }
                None => {}
            }
        }
        verdict
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.deleters.remove(&client);
    }
}

/// The bytes that a command is assumed to store beyond those of its arguments.
fn largest_result(spec: &Spec, args: &Args<'_>, context: &Context<'_>) -> u64 {
    let max = context.config.limits.command_bytes as u64;
    match spec.name {
        "setrange" => command::parse_integer(args.at(2)).map_or(0, i64::unsigned_abs).min(max),
        _ if spec.growth == Growth::Amplified => max,
        _ => 0,
    }
}

/// The nodes whose keys a command may grow, unless it may do so below their hard limits. Those of
/// EXEC are the nodes of its commands.
fn holders(
    spec: &Spec,
    args: &Args<'_>,
    connection: &Connection,
    partitions: &Partitions,
    context: &Context<'_>,
) -> BTreeSet<NodeId> {
    let ring = context.ring;
    let headrooms = &context.peers.headrooms;
    let mut nodes = BTreeSet::new();
    // EXEC has the ack level of its connection's keyspace, whichever its commands use.
    let for_all = context.waits_for_all(connection, connection.keyspace);
    let holders_of = |id| context.holders_of(id, for_all);
    let mut add = |spec: &Spec, keyspace: Keyspace, args: &Args<'_>| {
        let Some(ceiling) = spec.ceiling().or(spec.builds().then_some(Ceiling::Full)) else {
            return;
        };
        let is_reached = |node: &NodeId| {
            ceiling == Ceiling::Full || headrooms.of(*node).is_some_and(Occupancy::is_overfull)
        };
        if matches!(spec.scope, Scope::EveryWrite(_)) {
            let all = ring.partitioning().each_partition().flat_map(holders_of);
            nodes.extend(all.filter(is_reached));
        }
        for key in command::keys_of(spec, args, keyspace) {
            let id = ring.partitioning_for(key.keyspace).home_of(key);
            let copy =
                ring.reshard().filter(|_| !ring.is_eventual(id)).map(|it| it.to.home_of(key));
            let stands_in = partitions.eventual(id).and_then(|it| it.replica());
            let rows = [id].into_iter().chain(copy).flat_map(holders_of);
            nodes.extend(rows.chain(stands_in.map(|_| context.config.node)).filter(is_reached));
        }
    };
    match connection.transaction.as_ref().filter(|transaction| transaction.open) {
        Some(transaction) if spec.scope == Scope::Exec => transaction.collected.each(&mut add),
        Some(transaction) => add(spec, transaction.keyspace, args),
        None => add(spec, connection.keyspace, args),
    }
    // Partition 0 logs the writes of a transaction across partitions too.
    if !nodes.is_empty()
        && connection.transaction.as_ref().is_some_and(|it| it.open && it.is_across)
    {
        nodes.extend(holders_of(PartitionId::RING));
    }
    nodes
}
