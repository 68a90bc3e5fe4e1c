//! Transactions: a session collects their commands, and EXEC sends them as one write.
//!
//! WATCH is a read whose reply the engine takes: the keys with their versions. EXEC carries them,
//! and they are compared when it is applied.
//!
//! Some commands of a transaction use no keys, such as PING and SELECT. They run once the others
//! are applied, each with a place of its own in the order of replies. The replies leave one behind
//! the other, so together they are the array that EXEC returns. All commands run that way if their
//! keys lie in several eventual partitions.
//!
//! **Invariant: such a command begins only while no earlier one is parked.** It does not pass the
//! checks again: some of them wait for all open commands, and so would wait for its own EXEC.

use crate::command::connection::{
    CLIENT_REPLY, Connection, MAX_BYTES, TOO_LONG, Transaction, put_denied,
};
use crate::command::spec::flag::{NO_AUTH, NO_MULTI};
use crate::command::{
    self, Collected, EXEC_RO, Guard, Merge, Retry, SWAPDB, Scope, Spec, home_of_swap, max_replies,
    may_cross, may_join, may_join_from_0_8, replies_too_long,
};
use crate::context::Context;
use crate::engine::clients::admit::eventual::{FLUSHALL, level_of};
use crate::engine::clients::parked::across;
use crate::engine::clients::parked::blocking::put_nothing;
use crate::engine::clients::parked::exec::join_others;
use crate::engine::clients::parked::login::Looked;
use crate::engine::clients::route::router::{CROSS_SLOT, homes_of, partition_of};
use crate::engine::clients::scripts::{Scripts, may_leave, would_run_in_part};
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::eventual::uses_keys;
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::ring::{Level, Ring};
use crate::session::{Client, Parked, Route, Words};

const ARITY: &str = "ERR wrong number of arguments for 'exec' command";
const ABORTED_BY_ARITY: &str =
    "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command";
const BOTH_KINDS: &str =
    "CROSSSLOT A transaction cannot use both a consensus keyspace and an eventual one";
const ABORTED: &str = "EXECABORT Transaction discarded because of previous errors.";
const ABORTED_BY_RIGHTS: &str = "EXECABORT Transaction discarded because of: NOPERM the rules of the \
                                 user have changed, and no longer allow all of its commands";
const ABORTED_BY_LOGIN: &str = "EXECABORT Transaction discarded because of: NOPERM it logs in as a \
                                user who may not run all of its later commands";

/// Bytes that the reply to a long read counts while it runs.
const LONG_BYTES: usize = 128 << 10;
/// Long reads that a transaction may begin under any limit. Their replies may well be short.
const MIN_LONG: usize = 8;

impl Clients {
    /// Adds a command to the transaction of its client, or refuses it.
    pub(super) fn queue(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, ticket, proto, .. } = *asked;
        let keyspace = connection(ticket, context).transaction.as_ref().map(|own| own.keyspace);
        let keyspace = keyspace.unwrap_or(asked.keyspace);
        let is_offered = across::is_offered(context.sessions.client(ticket.client));
        let home = home_of((spec, args), keyspace, is_offered, context.ring);
        if let Ok(Home::Consensus(home)) = home
            && self.router.redirect_queued(home, asked, context)
        {
            return connection(ticket, context).fail_transaction();
        }
        let spec = spec.running(args, context.ring.level());
        let transaction = connection(ticket, context).transaction.as_mut();
        let transaction = transaction.expect("the command belongs to it");
        let before = transaction.memory();
        let added = home.and_then(|home| home.join(keyspace, is_offered, transaction));
        let added =
            added.and_then(|()| transaction.add(spec, args, !matches!(home, Ok(Home::Anywhere))));
        transaction.failed |= added.is_err();
        let has_failed = transaction.failed;
        let grown = transaction.memory() - before;
        context.sessions.headroom.take(grown);
        if !has_failed && matches!(spec.name, "auth" | "hello") {
            return self.try_queued_login(asked, &Looked::NotYet, partitions, context);
        }
        if !has_failed {
            self.spread_queued(asked, partitions, context);
        }
        context.reply(ticket, proto, |reply| match added {
            Ok(()) => reply.simple("QUEUED"),
            Err(text) => reply.error(text),
        });
    }

    /// WATCH: asks the leader for the versions of the keys.
    pub(super) fn watch(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, ticket, proto, .. } = *asked;
        let home = partition_of(spec, args, asked.keyspace, context.partitioning);
        let is_offered = across::is_offered(context.sessions.client(ticket.client));
        let transaction = connection(ticket, context).transaction.as_ref();
        let known = transaction.and_then(|transaction| transaction.partition);
        let bytes = transaction.map_or(0, |transaction| transaction.bytes());
        let error = match home {
            _ if transaction.is_some_and(|transaction| transaction.open) => {
                "ERR WATCH inside MULTI is not allowed"
            }
            _ if bytes + args.bytes_len() > MAX_BYTES => TOO_LONG,
            Ok(Some(home)) if known.is_none_or(|known| known == home) => {
                context.sessions.park(ticket, Parked::Watch);
                return self.router.ask(home, asked, 0, args, partitions, context);
            }
            _ if is_offered => {
                context.sessions.park(ticket, Parked::Watch);
                return self.router.ask_split(asked, Merge::Concat, partitions, context);
            }
            Ok(_) => CROSS_SLOT,
            Err(text) => text,
        };
        context.reply(ticket, proto, |reply| reply.error(error));
    }

    /// EXEC: sends the commands that were collected.
    pub(super) fn exec(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { ref args, ticket, proto, .. } = *asked;
        let own = &mut connection(ticket, context).transaction;
        let Some(mut transaction) = own.take_if(|transaction| transaction.open) else {
            let text = if args.len() > 1 { ARITY } else { "ERR EXEC without MULTI" };
            return context.reply(ticket, proto, |reply| reply.error(text));
        };
        if args.len() > 1 || transaction.failed {
            let text = if args.len() > 1 { ABORTED_BY_ARITY } else { ABORTED };
            return context.reply(ticket, proto, |reply| reply.error(text));
        }
        if transaction.has_new_rights && !self.still_allows(&transaction, ticket, context) {
            return context.reply(ticket, proto, |reply| reply.error(ABORTED_BY_RIGHTS));
        }
        if transaction.outdated {
            return context.reply(ticket, proto, put_nothing);
        }
        if transaction.spread {
            transaction.spread_out();
        }
        if transaction.has_logins() && !self.logins_allow(&transaction, ticket, context) {
            return context.reply(ticket, proto, |reply| reply.error(ABORTED_BY_LOGIN));
        }
        let first = transaction.has_script.then(|| context.partitioning.first());
        let Some(home) = transaction.partition.or(first) else {
            join_others(ticket, &mut transaction, b"*0\r\n", context);
            return self.run_rest(ticket.client, partitions, context);
        };
        let client = context.sessions.client(ticket.client).expect("it has just asked");
        let is_across = crosses(&transaction, client, &self.scripts, context);
        let commands = core::mem::take(&mut transaction.collected);
        let has_script = transaction.has_script || transaction.has_query && is_across;
        if !transaction.others.is_empty() {
            transaction.open = false;
            connection(ticket, context).transaction = Some(transaction);
        }
        let route = (!is_across).then_some(Route::to(home));
        self.send_transaction(asked, (commands, has_script), route, partitions, context);
    }

    /// Sends the commands of an EXEC to their partition, or else to the coordinator.
    fn send_transaction(
        &mut self,
        asked: &Asked<'_>,
        (mut commands, has_script): (Collected, bool),
        route: Option<Route>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let ticket = asked.ticket;
        let id = asked.ticket.client;
        if has_script && would_run_in_part(&commands, route.map(|it| it.partition), id, context) {
            return end_unapplied(asked, |reply| reply.error(command::EXEC_OOM), context);
        }
        let Some(route) = route else {
            if has_script {
                self.parked.waits.await_everywhere(ticket, context);
                self.add_envelopes(&mut commands, id, (None, None), context);
            }
            return self.parked.submitter.submit(asked, commands, context);
        };
        let has_others =
            connection(ticket, context).transaction.as_ref().is_some_and(|it| it.awaits_reply());
        if has_others {
            context.sessions.park(ticket, Parked::Exec);
        }
        let needs_guard = has_script && may_leave(id, context) && commands.may_be_undone();
        let guard = needs_guard.then(|| Guard::new(route.awaits_locks));
        if needs_guard {
            asked.keep(Words::Transaction(commands.clone()), route, context.sessions);
        }
        if has_script {
            self.add_envelopes(&mut commands, id, (Some(route.partition), guard), context);
        }
        let write = commands.finish_as(asked.spec, guard);
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(&write).expect("it was encoded here");
        self.router.ask(route.partition, &Asked { args, ..*asked }, 0, &args, partitions, context);
    }

    /// Sends a transaction again that was handed back.
    pub(super) fn resend_transaction(
        &mut self,
        asked: &Asked<'_>,
        commands: Collected,
        (route, retry): (Route, Retry),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let mut has_script = false;
        commands.each(|spec, keyspace, args| {
            has_script |= spec.runs_script();
            if spec.runs_script() && retry == Retry::Across {
                self.scripts.learned.note_roaming((spec, keyspace, args), context);
            }
        });
        let route = Route { awaits_locks: route.awaits_locks || retry == Retry::Locked, ..route };
        let route = if retry == Retry::Across {
            None
        } else if context.partitioning.has(route.partition) {
            Some(route)
        } else if commands.watched() > 0 {
            // The versions of keys mean nothing in the new partitions.
            return end_unapplied(asked, put_nothing, context);
        } else {
            let mut homes = across::participants(&commands, context).into_iter();
            match (homes.next(), homes.next()) {
                (Some(home), None) => Some(Route::to(home)),
                _ if across::is_offered(context.sessions.client(asked.ticket.client)) => None,
                _ => {
                    return end_unapplied(asked, |reply| reply.error(command::SEALED), context);
                }
            }
        };
        self.send_transaction(asked, (commands, has_script), route, partitions, context);
    }

    /// Whether the user of a client may still run all queued commands. Notes those that it may not.
    #[cold]
    fn still_allows(
        &mut self,
        transaction: &Transaction,
        ticket: Ticket,
        context: &mut Context<'_>,
    ) -> bool {
        let now = context.now;
        let connection = &*connection(ticket, context);
        let default = self.users.accounts.default_account();
        let user = &connection.account.as_ref().unwrap_or(default).user;
        let mut allows = true;
        transaction.each(|spec, args| {
            if let Err(denied) = user.check(spec, args) {
                self.refusals.note_within("multi", spec, args, denied, connection, now);
                allows = false;
            }
        });
        allows
    }

    /// The same for one command that an EXEC has left. An earlier one may have changed the user or
    /// its rights. Replies with the error if not.
    fn allows_now(
        &mut self,
        spec: &'static Spec,
        args: &Args<'_>,
        ticket: Ticket,
        context: &mut Context<'_>,
    ) -> bool {
        let now = context.now;
        let default = self.users.accounts.default_account();
        let connection = &*connection(ticket, context);
        let user = &connection.account.as_ref().unwrap_or(default).user;
        let is_free = spec.has(NO_AUTH) || connection.is_of_node;
        let Some(denied) = user.check(spec, args).err().filter(|_| !is_free) else { return true };
        self.refusals.note_within("multi", spec, args, denied, connection, now);
        let name = connection.user().to_vec();
        let proto = connection.proto;
        context.reply(ticket, proto, |reply| put_denied(spec, denied, &name, reply));
        false
    }

    /// Begins the commands that an EXEC has left, in their order, up to one that parks.
    pub(super) fn run_rest(
        &mut self,
        id: ClientId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let max = max_replies(context.config.limits.result_bytes);
        let max_long = (max / LONG_BYTES).max(MIN_LONG);
        let long = context.counts.long;
        while let Some((other, ticket)) = context.sessions.next_in_exec(id) {
            let running = context.counts.long.saturating_sub(long) as usize;
            let is_full = client(ticket, context).joined.is_full() || running > max_long;
            if is_full && may_be_left_out(other.spec) {
                context.reply(ticket, Proto::Resp2, |reply| replies_too_long(max, reply));
                continue;
            }
            let mut buffer = ArgsBuffer::default();
            let args = buffer.decode(&other.args).expect("it was encoded here");
            let Connection { keyspace, proto, .. } = *connection(ticket, context);
            if !self.allows_now(other.spec, &args, ticket, context) {
                continue;
            }
            let spec = other.spec;
            let ring = context.ring;
            let eventual = level_of(spec, connection(ticket, context), ring);
            let agreed = Agreed { eventual, ..Agreed::default() };
            self.start(
                &Asked { spec, args, ticket, keyspace, proto, agreed, home: None },
                partitions,
                context,
            );
        }
    }
}

/// Answers an EXEC whose commands do not run, although it was admitted.
fn end_unapplied(asked: &Asked<'_>, put: fn(&mut Reply<'_>), context: &mut Context<'_>) {
    connection(asked.ticket, context).transaction.take_if(|it| it.awaits_reply());
    context.reply(asked.ticket, asked.proto, put);
}

/// Whether a transaction goes to the coordinator: its keys lie apart, or its scripts may leave
/// their partition, and it is likely to be handed back or could not be.
fn crosses(
    transaction: &Transaction,
    client: &Client,
    scripts: &Scripts,
    context: &Context<'_>,
) -> bool {
    let may_leave = context.partitioning.partitions() > 1 && across::is_offered(Some(client));
    let mut crosses = transaction.is_across;
    if transaction.has_script && transaction.eventual.is_none() && may_leave && !crosses {
        crosses = !transaction.collected.may_be_undone();
        transaction.collected.each(|spec, keyspace, args| {
            crosses |= spec.runs_script() && scripts.learned.roams((spec, keyspace, args), context);
        });
    }
    crosses
}

/// Whether a command changes nothing, not even its connection.
fn may_be_left_out(spec: &Spec) -> bool {
    let is_setting = matches!(spec.name, "select" | "readonly" | "readwrite" | "unwatch")
        || spec.name.starts_with("client|") && spec.name != "client|list";
    spec.only_replies() && !is_setting
}

/// The row by which a client's EXEC runs: that of a read, if its transaction only reads.
pub(super) fn row_of(exec: &'static Spec, connection: &Connection) -> &'static Spec {
    let is_read = connection.transaction.as_ref().is_some_and(|it| it.is_read());
    if is_read { &EXEC_RO } else { exec }
}

/// Finds the new partition of a client's transaction. Versions of keys mean nothing there.
pub(in crate::engine) fn switch(client: &mut Client, ring: &Ring) {
    if client.parked() == Some(Parked::Watch) {
        client.connection.transaction.get_or_insert_default().outdated = true;
    }
    let is_offered = across::is_offered(Some(client));
    let transaction = client.connection.transaction.as_deref_mut();
    let Some(transaction) = transaction.filter(|it| it.eventual.is_none()) else { return };
    transaction.outdated |= transaction.collected.watched() > 0;
    transaction.partition = None;
    transaction.is_across = false;
    let commands = core::mem::take(&mut transaction.collected);
    commands.each(|spec, keyspace, args| {
        transaction.failed |= match home_of((spec, args), keyspace, is_offered, ring) {
            Ok(Home::Anywhere | Home::Eventual(_)) | Err(_) => true,
            Ok(home) => home.join(keyspace, is_offered, transaction).is_err(),
        };
    });
    transaction.collected = commands;
}

pub(in crate::engine) fn connection<'c>(
    ticket: Ticket,
    context: &'c mut Context<'_>,
) -> &'c mut Connection {
    &mut client(ticket, context).connection
}

pub(super) fn client<'c>(ticket: Ticket, context: &'c mut Context<'_>) -> &'c mut Client {
    context.sessions.client_mut(ticket.client).expect("its command is open")
}

/// Where a queued command runs.
#[derive(Clone, Copy, Debug)]
enum Home {
    /// It uses no keys.
    Anywhere,
    /// A script without keys runs in the consensus partition of the other commands. So does a
    /// command with a wrong count of keys, which only gets its error there.
    Scripted,
    Consensus(PartitionId),
    /// In this consensus partition and others. The error is for clients that may not span them.
    Across(PartitionId, &'static str),
    /// In one eventual partition, or else in several.
    Eventual(Option<PartitionId>),
}

impl Home {
    /// Adds the partition to those of a transaction. `Err` is the error to reply with.
    fn join(
        self,
        keyspace: Keyspace,
        may_span: bool,
        transaction: &mut Transaction,
    ) -> Result<(), &'static str> {
        let known = transaction.partition;
        let is_eventual = transaction.eventual.is_some();
        match self {
            Self::Scripted | Self::Consensus(_) | Self::Across(..) if is_eventual => {
                return Err(BOTH_KINDS);
            }
            Self::Anywhere => {}
            Self::Scripted => transaction.has_script = true,
            Self::Consensus(home) if known.is_none_or(|known| known == home) => {
                transaction.partition = Some(home);
            }
            Self::Consensus(home) | Self::Across(home, _) if may_span => {
                transaction.partition = known.or(Some(home));
                transaction.is_across = true;
            }
            Self::Consensus(_) => return Err(CROSS_SLOT),
            Self::Across(_, error) => return Err(error),
            Self::Eventual(_) if (known.is_some() || transaction.has_script) && !is_eventual => {
                return Err(BOTH_KINDS);
            }
            Self::Eventual(home) => {
                transaction.eventual.get_or_insert(keyspace);
                transaction.partition = known.or(home);
                transaction.spread |= home.is_none() || home != transaction.partition;
            }
        }
        Ok(())
    }
}

/// Where a queued command runs. `Err` is the error to reply with.
fn home_of(
    (spec, args): (&Spec, &Args<'_>),
    keyspace: Keyspace,
    may_span: bool,
    ring: &Ring,
) -> Result<Home, &'static str> {
    if matches!(spec.scope, Scope::Wait | Scope::Changes)
        || spec.has(NO_MULTI)
        || spec.id == CLIENT_REPLY
    {
        return Err("ERR Command not allowed inside a transaction");
    }
    let may_share_moment = may_span && !ring.eventual_keyspaces().has(keyspace);
    // Only the engine of its client can keep a cursor.
    if command::paging_in(spec, args).is_some() {
        return Ok(Home::Anywhere);
    }
    if may_join_from_0_8(spec) && may_share_moment && ring.level() >= Level::RELEASE_0_8 {
        let all = ring.partitioning();
        let is_across = all.partitions() > 1 || spec.is_query();
        let first = all.first();
        return Ok(if is_across {
            Home::Across(first, CROSS_SLOT)
        } else {
            Home::Consensus(first)
        });
    }
    if !may_join(spec) {
        return Ok(Home::Anywhere);
    }
    if spec.id == FLUSHALL && !ring.eventual_keyspaces().is_empty() {
        return Err(BOTH_KINDS);
    }
    let is_eventual = ring.eventual_keyspaces().has(keyspace) && uses_keys(spec, ring.level());
    let partitioning =
        if is_eventual { ring.partitioning_for(keyspace) } else { ring.partitioning() };
    if spec.id == SWAPDB
        && !is_eventual
        && let Some(home) = home_of_swap(args, partitioning)
    {
        return Ok(Home::Consensus(home));
    }
    let home = partition_of(spec, args, keyspace, partitioning);
    if let Err(error) = home
        && !is_eventual
        && may_cross(spec, args)
        && let Some(first) = homes_of(spec, args, keyspace, partitioning).next()
    {
        return Ok(Home::Across(first, error));
    }
    let may_name_keys = spec.runs_script() || !is_eventual && !spec.keys.is_empty();
    if may_name_keys && home == Ok(None) && partitioning.whole(keyspace).is_none() {
        return Ok(Home::Scripted);
    }
    let home = home.and_then(|home| {
        // Without keys, it uses all keys of its keyspace, or of all keyspaces.
        let one = partitioning.partitions() == 1;
        let all = matches!(spec.id, FLUSHALL | SWAPDB) || spec.scope == Scope::Scan;
        home.or(partitioning.whole(keyspace).filter(|_| one || !all)).ok_or(CROSS_SLOT)
    });
    match spec.scope {
        _ if !is_eventual && home.is_err() && may_cross(spec, args) => {
            Ok(Home::Across(partitioning.first(), CROSS_SLOT))
        }
        _ if !is_eventual => home.map(Home::Consensus),
        Scope::Read | Scope::Write if !command::may_span(spec) => {
            home.map(|home| Home::Eventual(Some(home)))
        }
        _ => Ok(Home::Eventual(home.ok())),
    }
}
