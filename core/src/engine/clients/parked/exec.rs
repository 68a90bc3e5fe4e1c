//! The replies to WATCH and EXEC that the engine takes. Their state is the transaction of their
//! connection.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;

use crate::command::connection::{Connection, Other, Transaction, WRONG_LOGIN};
use crate::command::{self, ReturnedMessages, Scope, max_replies};
use crate::context::Context;
use crate::engine::clients::kind_of;
use crate::engine::clients::multi::{client, connection};
use crate::ids::Key;
use crate::message::Ticket;
use crate::resp::{ArgsBuffer, Proto, Reply, Value, decode};
use crate::session::{Kind, PARTIAL};

/// The reply to WATCH: the keys with their versions, or an error.
pub(super) fn take_watched(ticket: Ticket, response: &[u8], context: &mut Context<'_>) {
    let partitioning = context.partitioning;
    let is_unreachable = client(ticket, context).is_unreachable;
    let connection = connection(ticket, context);
    let Connection { keyspace, proto, .. } = *connection;
    let Ok(Some((Value::Array(mut words), _))) = decode(response) else {
        if is_unreachable {
            // It never sees this error, so its transaction must not run without the watch.
            connection.transaction.get_or_insert_default().outdated = true;
        }
        // No key is watched, even if some partitions have replied.
        let cause = response.get(1..).and_then(|error| error.strip_prefix(PARTIAL));
        let error = cause.map(|cause| [b"-", cause].concat());
        return context.reply_bytes(ticket, error.as_deref().unwrap_or(response));
    };
    let transaction = connection.transaction.get_or_insert_default();
    while let (Some(Value::Bulk(state)), Some(Value::Bulk(name))) = (words.next(), words.next()) {
        let home = partitioning.home_of(Key { keyspace, name });
        transaction.is_across |= *transaction.partition.get_or_insert(home) != home;
        transaction.collected.watch(state, name);
    }
    context.reply(ticket, proto, |reply| reply.simple("OK"));
}

/// The reply to the commands with keys. Those without keys are due now, if EXEC has left any.
pub(in crate::engine::clients) fn take_applied(
    ticket: Ticket,
    reply: &[u8],
    context: &mut Context<'_>,
) {
    match connection(ticket, context).transaction.take_if(|it| it.awaits_reply()) {
        Some(mut transaction) => join_others(ticket, &mut transaction, reply, context),
        None => context.reply_bytes(ticket, reply),
    }
}

/// Gives the commands of a transaction that use no keys their places in the reply to EXEC. `reply`
/// has the replies to the rest, and the messages that its scripts have returned.
pub(in crate::engine::clients) fn join_others(
    ticket: Ticket,
    transaction: &mut Transaction,
    reply: &[u8],
    context: &mut Context<'_>,
) {
    let Ok(Some((Value::Array(mut replies), length))) = decode(reply) else {
        // Nothing was done.
        return context.reply_bytes(ticket, reply);
    };
    // The array, cut where the replies of the other commands belong.
    let mut parts = vec![(ticket, Vec::new())];
    let mut others = core::mem::take(&mut transaction.others).into_iter().peekable();
    let mut rest = VecDeque::new();
    let mut messages = &reply[length..];
    let mut on_keys = 0..replies.len();
    let commands = replies.len() + others.len();
    Reply::new(&mut parts[0].1, Proto::Resp2).array(commands);
    for place in 0..commands {
        let part = &mut parts.last_mut().expect("there is a first one").1;
        match others.next_if(|other| other.place == place || on_keys.is_empty()) {
            // The commands behind it have run as if it failed, so it gets no second try.
            Some(other) if !on_keys.is_empty() && transaction.is_refused_login(&other) => {
                Reply::new(part, Proto::Resp2).error(WRONG_LOGIN);
            }
            Some(other) => {
                let kind = kind_of(other.spec);
                let id = Some(other.spec.id);
                rest.push_back((other, context.sessions.begin_behind(ticket, kind, id)));
                parts.push((context.sessions.begin_behind(ticket, Kind::Other, None), Vec::new()));
            }
            None => {
                let script = on_keys.next().expect("each place has a command");
                // The reply of a script follows its messages.
                while let Some(message) = ReturnedMessages::take(&mut messages, script) {
                    rest.extend(begin_message(ticket, place, message, context));
                    let behind = context.sessions.begin_behind(ticket, Kind::Other, None);
                    parts.push((behind, Vec::new()));
                }
                let part = &mut parts.last_mut().expect("there is a first one").1;
                part.extend_from_slice(replies.next_encoded().unwrap_or_default());
            }
        }
    }
    for (ticket, bytes) in &parts {
        context.reply_bytes(*ticket, bytes);
    }
    let max = max_replies(context.config.limits.result_bytes);
    client(ticket, context).joined.begin(max);
    context.sessions.leave_rest(ticket.client, rest);
}

/// Makes the message of a script a command of its EXEC, whose reply the client does not get.
fn begin_message(
    exec: Ticket,
    place: usize,
    args: &[u8],
    context: &mut Context<'_>,
) -> Option<(Other, Ticket)> {
    let spec = command::resolve(&ArgsBuffer::default().decode(args).ok()?).ok();
    let spec = spec.filter(|spec| spec.scope == Scope::Publish)?;
    let ticket = context.sessions.begin_behind(exec, Kind::Other, None);
    context.sessions.mute(ticket);
    Some((Other { place, spec, args: args.to_vec() }, ticket))
}
