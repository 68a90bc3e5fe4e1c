//! The reasons for which a command is refused before it runs, and their errors.

use alloc::vec::Vec;

use crate::command::access::Denied;
use crate::command::connection::{Refusals, put_denied};
use crate::command::spec::flag::ADMIN;
use crate::command::{Counting, Scope, Spec, Unmergeable, Unresolved};
use crate::config::EngineConfig;
use crate::context::Context;
use crate::engine::clients::admit::Offered;
use crate::engine::clients::admit::catching_up::BEHIND;
use crate::engine::clients::admit::copies::TooLarge;
use crate::engine::clients::admit::founding::{Missing, awaits_founding};
use crate::engine::clients::admit::full::FullNode;
use crate::engine::clients::admit::raising::Obstacle;
use crate::ids::ClientId;
use crate::resp::{Args, Reply};
use crate::session::{Kind, NO_HEADROOM};

/// Why a command is not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) enum Bar {
    /// Its client has to log in first.
    NoLogin,
    /// The same, with the HTTP port, whose probes tell why a login may fail.
    NoLoginYet(u16),
    /// The users are not known yet.
    Loading,
    /// Nor can they be, because the cluster is not founded.
    NoFounding(Missing),
    /// The users are known, but it needs the founded ring.
    Unfounded(Missing),
    /// The engine may have missed a change of the users, and cannot catch up.
    Behind,
    /// It writes while a search index loads.
    IndexLoad,
    /// Its user lacks the right.
    Denied(Denied),
    /// An eventual keyspace refuses it.
    Unmergeable(Unmergeable),
    /// It would grow the keys of a node that is full.
    Full(FullNode),
    /// A node lacks the memory for its copies.
    TooLarge(TooLarge),
    /// Its reply may be large, and this node stays nearly out of memory.
    NoMemory,
    /// It needs a level that the cluster does not reach.
    Level(Obstacle),
    /// Its client has subscribed in RESP2.
    Subscribed,
    /// It writes during a read-only migration.
    ReadOnly,
    /// It writes during an open migration, and the ring has not recorded that in time.
    Unrecorded,
}

impl Offered<'_> {
    /// Whether it may have an effect beyond its own connection.
    #[cold]
    pub(in crate::engine) fn may_change_data(&self) -> bool {
        !self.only_replies() && (self.spec.scope != Scope::Connection || self.spec.has(ADMIN))
    }
}

impl Bar {
    /// `driftless status` and `health` learn the HTTP port from INFO, which needs a login. So the
    /// error names that port until a leader has confirmed the users.
    #[cold]
    pub(in crate::engine) fn for_probe(
        self,
        command: &Offered<'_>,
        knows_users: bool,
        config: &EngineConfig,
    ) -> Self {
        let is_probe =
            command.counting == Counting::Uncounted && matches!(command.spec.name, "info" | "ping");
        match (self, config.server.http_port) {
            (Self::NoLogin, port @ 1..) if is_probe && !knows_users => Self::NoLoginYet(port),
            _ => self,
        }
    }

    /// Replies with the error.
    pub(in crate::engine) fn put(self, spec: &Spec, user: &[u8], reply: &mut Reply<'_>) {
        match self {
            Self::NoLogin => reply.error("NOAUTH Authentication required."),
            Self::NoLoginYet(port) => reply.error_format(format_args!(
                "NOAUTH Authentication required. No leader has confirmed the users: see the probes \
                 at HTTP port {port}"
            )),
            Self::Loading => {
                reply.error("LOADING the users of the cluster are not known yet: try again later");
            }
            Self::Behind => reply.error(BEHIND),
            Self::IndexLoad => {
                reply.error("LOADING The search indexes are being built again: try again later");
            }
            Self::NoFounding(missing) => missing.put("LOADING", reply),
            Self::Unfounded(missing) => missing.put("TRYAGAIN", reply),
            Self::ReadOnly => reply.error(
                "READONLY You can't write during a migration: it ends with `driftless follow --finish`",
            ),
            Self::Unrecorded => {
                reply.error("TRYAGAIN The ring cannot record a write during the migration");
            }
            Self::Denied(denied) => put_denied(spec, denied, user, reply),
            Self::Unmergeable(refusal) => refusal.put(reply),
            Self::Full(node) => node.put(reply),
            Self::TooLarge(node) => node.put(reply),
            Self::NoMemory => reply.error(NO_HEADROOM),
            Self::Level(obstacle) => obstacle.put(reply),
            Self::Subscribed => reply.error_format(format_args!(
                "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / \
                 RESET are allowed in this context",
                spec.name
            )),
        }
    }
}

/// Refuses a command. Its transaction fails with it.
#[cold]
pub(in crate::engine::clients) fn refuse(
    command: Offered<'_>,
    bar: Bar,
    refusals: &mut Refusals,
    context: &mut Context<'_>,
) {
    let Offered { client, spec, args, counting, .. } = command;
    let kind = command.kind();
    let bar = match bar {
        Bar::Loading if awaits_founding(context) => Bar::NoFounding(Missing::of(context)),
        bar => bar,
    };
    let connection =
        &mut context.sessions.client_mut(client).expect("it has just asked").connection;
    // Libraries send this command unasked, and expect an error from servers that lack it.
    let seems_unknown = matches!(bar, Bar::Denied(_)) && spec.name == "client|maint_notifications";
    let replies = connection.begin_refused(spec, context.now);
    let proto = connection.proto;
    // Listeners check a login in this way, for which a user needs no right.
    let checks_login = counting == Counting::Uncounted && spec.name == "echo";
    if let (Bar::Denied(denied), false) = (bar, seems_unknown || checks_login) {
        refusals.note_command(spec, args, denied, connection, context.now);
    }
    connection.fail_transaction();
    let aborted = connection.transaction.take_if(|own| own.open && spec.scope == Scope::Exec);
    connection.end_caching();
    let user = connection.user().to_vec();
    let ticket = context.sessions.begin(client, !replies, kind, None);
    context.sessions.set_counting(ticket, counting);
    if command.count(context) {
        context.sessions.tally.reject(spec.id);
    }
    context.reply(ticket, proto, |reply| {
        if seems_unknown {
            reply.error_bytes(&[b"ERR unknown subcommand '", args.at(1), b"'. Try CLIENT HELP."]);
        } else if aborted.is_some() {
            let mut text = Vec::new();
            bar.put(spec, &user, &mut Reply::new(&mut text, proto));
            let text = text.trim_ascii_end();
            reply.error_bytes(&[b"EXECABORT Transaction discarded because of: ", &text[1..]]);
        } else {
            bar.put(spec, &user, reply);
        }
    });
}

/// Answers a command that does not exist, or has too few or too many arguments.
#[cold]
pub(in crate::engine::clients) fn refuse_unresolved(
    client: ClientId,
    args: &Args<'_>,
    unresolved: &Unresolved,
    context: &mut Context<'_>,
) {
    let state = context.sessions.client_mut(client).expect("it was just looked at");
    let replies = state.connection.begin_unknown(context.now);
    state.connection.fail_transaction();
    let proto = state.connection.proto;
    let ticket = context.sessions.begin(client, !replies, Kind::Other, None);
    if let Unresolved::Arity(spec) = unresolved {
        context.sessions.tally.reject(spec.id);
    }
    context.reply(ticket, proto, |reply| unresolved.put(args, reply));
}
