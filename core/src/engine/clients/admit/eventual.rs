//! Finds the commands of clients that belong to an eventual keyspace, and those that it refuses.

use crate::command::connection::Connection;
use crate::command::{self, CommandId, Scope, Spec, Unmergeable};
use crate::context::Context;
use crate::engine::clients::Asked;
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict};
use crate::eventual::uses_keys;
use crate::ids::Keyspace;
use crate::resp::Args;
use crate::ring::{Ack, Ring};

/// It clears keyspaces of both kinds.
pub(in crate::engine::clients) const FLUSHALL: CommandId = CommandId::named("flushall");

/// The keyspace of a command. Within a transaction, an earlier SELECT has not run yet.
fn keyspace_of(connection: &Connection) -> Keyspace {
    let transaction = connection.transaction.as_ref().filter(|transaction| transaction.open);
    transaction.map_or(connection.keyspace, |transaction| transaction.keyspace)
}

/// If a command needs no consensus partition because its keyspace is eventual: its level.
#[inline(always)]
pub(in crate::engine::clients) fn level_of(
    spec: &Spec,
    connection: &Connection,
    ring: &Ring,
) -> Option<Ack> {
    if ring.eventual_keyspaces().is_empty() {
        return None;
    }
    let keyspace = match (spec.scope, &connection.transaction) {
        (Scope::Exec, Some(it)) if it.partition.is_some() || it.eventual.is_some() => it.eventual?,
        (Scope::Exec, Some(it)) if it.has_script => return None,
        (Scope::Exec | Scope::Wait, _) => keyspace_of(connection),
        _ if uses_keys(spec, ring.level()) && spec.id != FLUSHALL => keyspace_of(connection),
        _ => return None,
    };
    let level = connection.ack.unwrap_or(ring.settings().ack[usize::from(keyspace.0)]);
    ring.eventual_keyspaces().has(keyspace).then_some(level)
}

/// The level of FLUSHALL in eventual partitions: that of its client, or else the highest one of the
/// keyspaces that it clears there.
pub(in crate::engine::clients) fn level_of_flush(asked: &Asked<'_>, context: &Context<'_>) -> Ack {
    let own = context.sessions.client(asked.ticket.client).and_then(|it| it.connection.ack);
    let keyspaces = context.ring.eventual_keyspaces().iter();
    let levels = keyspaces.map(|keyspace| context.ring.settings().ack[usize::from(keyspace.0)]);
    let rank = |level: &Ack| (*level == Ack::All, *level == Ack::Majority, *level != Ack::Local);
    own.or(levels.max_by_key(rank)).unwrap_or(Ack::Local)
}

/// An eventual keyspace refuses the commands that it cannot merge.
#[inline(always)]
pub(in crate::engine::clients) fn check(command: &Offered<'_>, context: &Context<'_>) -> Verdict {
    if context.ring.eventual_keyspaces().is_empty() {
        return Ok(());
    }
    let client = context.sessions.client(command.client).expect("it has just asked");
    match refusal(command.spec, command.args, &client.connection, context.ring) {
        Some(refusal) => Err(Stop::Refuse(Bar::Unmergeable(refusal))),
        None => Ok(()),
    }
}

/// The refusal of a command that touches an eventual keyspace, and cannot be merged.
#[inline]
fn refusal(
    spec: &'static Spec,
    args: &Args<'_>,
    connection: &Connection,
    ring: &Ring,
) -> Option<Unmergeable> {
    let eventual = ring.eventual_keyspaces();
    let keyspace = keyspace_of(connection);
    let copies_into = || {
        command::crosses_keyspaces(spec)
            && command::keyspaces_of(spec, args, keyspace).any(|other| eventual.has(other))
    };
    (eventual.has(keyspace) || copies_into()).then(|| command::refusal_in_eventual(spec, args))?
}
