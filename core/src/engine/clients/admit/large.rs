//! A large command waits for its turn at every node that will hold it.
//!
//! The node of the client asks, before the command is in any log or on any link. So one check
//! covers forwarding, replication, scripts, transactions and eventual batches.

use alloc::collections::BTreeSet;

use crate::budget::allowance::Class;
use crate::budget::permits::{Purpose, Step};
use crate::command::connection::Connection;
use crate::command::spec::flag::DENYOOM;
use crate::command::{self, Scope, Spec};
use crate::context::{Context, Shortage};
use crate::engine::clients::admit::copies::{Copies, TooLarge, Way};
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict, wait_if};
use crate::ids::{Keyspace, NodeId, PartitionId};
use crate::resp::Args;

/// The last check: a command that passes it runs.
#[inline(always)]
pub(super) fn check(command: &Offered<'_>, context: &mut Context<'_>) -> Verdict {
    wait_if(context.shortages.has(Shortage::Permit))?;
    if command.args.extent() <= context.large_item() && command.spec.scope != Scope::Exec {
        return Ok(());
    }
    take_permit(command, context)
}

#[inline(never)]
fn take_permit(command: &Offered<'_>, context: &mut Context<'_>) -> Verdict {
    let client = context.sessions.client(command.client).expect("it has just asked");
    let transaction = client.connection.transaction.as_ref().filter(|it| it.open);
    let transaction = transaction.filter(|_| command.spec.scope == Scope::Exec);
    let bytes = command.args.extent() + transaction.map_or(0, |it| it.bytes());
    // The share of a lone engine is that of its node.
    let only_rests = command.queues && context.config.engines == 1;
    if bytes <= context.large_item() || only_rests {
        return Ok(());
    }
    // With its permit, it could keep out the large replies that it has to follow.
    wait_if(client.has_running())?;
    if let Some(node) = too_large(command, bytes, &client.connection, context) {
        return Err(Stop::Refuse(Bar::TooLarge(node)));
    }
    let next = Purpose::NextCommand(command.client);
    let running = Purpose::Command(command.client, client.next_number());
    let mut permits = core::mem::take(&mut context.peers.headrooms.permits);
    let steps = || steps_of(command, &client.connection, context);
    let is_granted = permits.want(next, bytes, steps, context.now.mono);
    if is_granted {
        permits.begin(next, running, bytes);
    }
    context.peers.headrooms.permits = permits;
    if is_granted { Ok(()) } else { Err(Stop::Wait) }
}

/// A node that would hold the command, and lacks the memory for its copies. The coordinator of a
/// transaction across partitions is judged later, once it is sure that the command goes there.
fn too_large(
    command: &Offered<'_>,
    bytes: usize,
    connection: &Connection,
    context: &Context<'_>,
) -> Option<TooLarge> {
    let Offered { spec, args, keyspace, .. } = *command;
    let transaction = connection.transaction.as_ref().filter(|_| spec.scope == Scope::Exec);
    // Reads and deletes have to work on a full node.
    let may_grow = spec.has(DENYOOM) || spec.runs_script() || transaction.is_some();
    if command.queues || !may_grow {
        return None;
    }
    // A waiting command is offered often, so its arguments are read only if any node is short.
    Copies { way: Way::Echoed, has_script: true, bytes }.exceed(context.ring.nodes(), context)?;
    let mut has_script = false;
    let mut is_echoed = false;
    let mut note = |spec: &Spec, keyspace: Keyspace, args: &Args<'_>| {
        let mut keys = command::keys_of(spec, args, keyspace);
        has_script |= spec.runs_script();
        is_echoed |= keys.any(|key| key.name.len() > context.large_item());
        is_echoed |= matches!(spec.name, "set" | "getset") && spec.may_return_values(args);
    };
    match transaction {
        Some(transaction) => transaction.collected.each(&mut note),
        None => note(spec, keyspace, args),
    }
    let way = if is_echoed {
        Way::Echoed
    } else if transaction.is_some() || command.eventual.is_some() {
        Way::Collected
    } else if has_script {
        Way::Plain
    } else {
        return None;
    };
    let nodes = steps_of(command, connection, context).into_iter().map(|step| step.node);
    Copies { way, has_script, bytes }.exceed(nodes, context)
}

fn steps_of(
    command: &Offered<'_>,
    connection: &Connection,
    context: &Context<'_>,
) -> BTreeSet<Step> {
    let me = context.config.node;
    if command.queues {
        return [Step { class: Class::Rest, node: me }].into();
    }
    let partitions = partitions_of(command, connection, context);
    let rows = partitions.into_iter().filter(|id| context.ring.has(*id));
    let nodes = rows.flat_map(|id| context.ring.row(id).nodes());
    nodes.chain([me]).map(|node: NodeId| Step { class: Class::Command, node }).collect()
}

/// The partitions that get a command, or a part of it.
fn partitions_of(
    command: &Offered<'_>,
    connection: &Connection,
    context: &Context<'_>,
) -> BTreeSet<PartitionId> {
    let Offered { spec, args, keyspace, .. } = *command;
    let mut homes = BTreeSet::new();
    let mut add = |spec: &Spec, keyspace: Keyspace, args: &Args<'_>| {
        let keys = command::keys_of(spec, args, keyspace);
        homes.extend(keys.map(|key| context.ring.partitioning_for(key.keyspace).home_of(key)));
    };
    match (spec.scope, &connection.transaction) {
        (Scope::Connection | Scope::Wait, _) => return homes,
        (Scope::Publish, _) => return [context.partitioning.partition_of(args.at(1))].into(),
        (Scope::Exec, Some(transaction)) => transaction.collected.each(&mut add),
        _ => add(spec, keyspace, args),
    }
    if homes.is_empty() {
        homes.insert(context.partitioning.first());
    } else if homes.len() > 1 && command.eventual.is_none() {
        // It may go to the coordinator, which logs it too.
        homes.insert(PartitionId::RING);
    }
    homes
}
