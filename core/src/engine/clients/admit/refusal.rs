//! The reasons for which a command is refused before it runs, and their errors.

use alloc::vec::Vec;

use crate::command::access::Denied;
use crate::command::connection::{Refusals, put_denied};
use crate::command::{Scope, Spec, Unmergeable, Unresolved};
use crate::context::Context;
use crate::engine::clients::Asked;
use crate::engine::clients::admit::full::FullNode;
use crate::ids::ClientId;
use crate::resp::{Args, Reply};
use crate::session::{Client, Kind};

/// Why a command is not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine::clients) enum Bar {
    /// Its client has to log in first.
    NoLogin,
    /// The users are not known yet.
    Loading,
    /// It needs the founded ring.
    Unfounded,
    /// Its user lacks the right.
    Denied(Denied),
    /// An eventual keyspace refuses it.
    Unmergeable(Unmergeable),
    /// It would grow the keys of a node that is full.
    Full(FullNode),
}

impl Bar {
    /// Replies with the error.
    pub(in crate::engine::clients) fn put(self, spec: &Spec, user: &[u8], reply: &mut Reply<'_>) {
        match self {
            Self::NoLogin => reply.error("NOAUTH Authentication required."),
            Self::Loading => {
                reply.error("LOADING the users of the cluster are not known yet: try again later");
            }
            Self::Unfounded => reply.error("TRYAGAIN the cluster is still being founded"),
            Self::Denied(denied) => put_denied(spec, denied, user, reply),
            Self::Unmergeable(refusal) => refusal.put(reply),
            Self::Full(node) => node.put(reply),
        }
    }
}

/// Refuses a command that its client may not run.
pub(in crate::engine::clients) fn refuse(
    asked: &Asked<'_>,
    bar: Bar,
    refusals: &mut Refusals,
    context: &mut Context<'_>,
) {
    let Asked { spec, args, ticket, proto, .. } = *asked;
    // Libraries send this command unasked, and expect an error from servers that lack it.
    if matches!(bar, Bar::Denied(_)) && spec.name == "client|maint_notifications" {
        let text: [&[u8]; 3] = [b"ERR unknown subcommand '", args.at(1), b"'. Try CLIENT HELP."];
        let client = context.sessions.client_mut(ticket.client);
        client.expect("it has just asked").connection.fail_transaction();
        return context.reply(ticket, proto, |reply| reply.error_bytes(&text));
    }
    let connection = context.sessions.client(ticket.client).map(|client| &client.connection);
    let mut user = Vec::new();
    if let (Bar::Denied(denied), Some(connection)) = (bar, connection) {
        user.extend_from_slice(connection.user());
        refusals.note_command(spec, &args, denied, connection, context.now);
    }
    let client = context.sessions.client_mut(ticket.client);
    let aborts = client.is_some_and(|Client { connection, .. }| {
        connection.fail_transaction();
        let own = connection.transaction.take_if(|own| own.open && spec.scope == Scope::Exec);
        own.is_some()
    });
    context.reply(ticket, proto, |reply| {
        if !aborts {
            return bar.put(spec, &user, reply);
        }
        let mut text = Vec::new();
        bar.put(spec, &user, &mut Reply::new(&mut text, proto));
        let text = text.trim_ascii_end();
        reply.error_bytes(&[b"EXECABORT Transaction discarded because of: ", &text[1..]]);
    });
}

/// Answers a command that does not exist, or has too few or too many arguments.
pub(in crate::engine::clients) fn refuse_unresolved(
    client: ClientId,
    args: &Args<'_>,
    unresolved: &Unresolved,
    context: &mut Context<'_>,
) {
    let state = context.sessions.client_mut(client).expect("it was just looked at");
    let answers = state.connection.begin_unknown(context.now);
    state.connection.fail_transaction();
    let proto = state.connection.proto;
    let ticket = context.sessions.begin(client, !answers, Kind::Other, None);
    if let Unresolved::Arity(spec) = unresolved {
        context.sessions.tally.reject(spec.id);
    }
    context.reply(ticket, proto, |reply| unresolved.put(args, reply));
}
