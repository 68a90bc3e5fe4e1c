//! BACKUP: a client reads all keys of the cluster as they were at one moment.
//!
//! * `run`: the engine of the client takes the moment, and fetches the pages.
//! * `part`: its questions to one partition.
//! * `incoming`: the pages on their way from there.
//! * `partitions::shadows`: the replies of the partitions.

mod incoming;
mod part;
mod run;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::hint::cold_path;

use crate::command::Spec;
use crate::command::access::Users;
use crate::command::connection::BackupCommand;
use crate::command::connection::sync::RdbRequest;
use crate::context::Context;
use crate::engine::Engine;
use crate::engine::clients::Asked;
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, KEYSPACES, PartitionId};
use crate::message::{BackupReply, Ticket};
use crate::resp::{Args, Proto, Reply};
use crate::ring::Ring;
use crate::session::Parked;
use crate::time::{Instant, Span};

use run::{Extent, Run};

/// How long a client may wait between two pages, in multiples of the request timeout.
const STALL: u64 = 12;

const RUNS: &str = "ERR this connection has a backup already: read it to its end";
const NOT_EVENTUAL: &str = "ERR the cluster has no eventual keyspace";
const NONE: &str = "ERR this connection has no backup: send BACKUP BEGIN first";

/// The backups of the clients of one engine.
#[derive(Debug, Default)]
pub(super) struct Backups {
    readers: BTreeMap<ClientId, Reader>,
    /// When one of them needs a turn.
    due: Option<Instant>,
}

/// A client with a backup.
#[derive(Debug)]
struct Reader {
    state: State,
    /// Its command that has no reply yet.
    command: Option<(BackupCommand, Ticket, Proto)>,
    /// When it last waited for a reply.
    heard_at: Instant,
    /// What it has asked for.
    extent: Extent,
    /// This engine's copy of the users, for a backup without the partition that keeps them.
    users: Users,
}

#[derive(Debug)]
enum State {
    /// There is no backup, or it waits for earlier commands of the client.
    Idle,
    Running(Run),
    /// The client has not heard of this cause yet.
    Failed(String),
}

impl Engine {
    /// Whether a client that is being closed has asked for an RDB file by SYNC, and may have it.
    pub(crate) fn owes_rdb_file(&self, client: ClientId) -> bool {
        let client = self.shared.sessions.client(client);
        client.is_some_and(|client| client.connection.rdb == RdbRequest::Granted)
    }
}

impl Backups {
    /// When a turn is needed even if nothing arrives.
    pub(super) fn wake(&self) -> Option<Instant> {
        self.due
    }

    /// Whether a client is between two pages, where it has a time limit of its own.
    pub(super) fn is_read_by(&self, client: ClientId) -> bool {
        self.readers.get(&client).is_some_and(|reader| matches!(reader.state, State::Running(_)))
    }

    /// BACKUP BEGIN and BACKUP NEXT. Later commands of the client wait for the reply.
    pub(super) fn request(
        &mut self,
        command: BackupCommand,
        asked: &Asked<'_>,
        users: &Users,
        context: &mut Context<'_>,
    ) {
        let Asked { ticket, proto, .. } = *asked;
        let now = context.now.mono;
        let state = self.readers.get(&ticket.client).map(|reader| &reader.state);
        let extent = extent_of(&asked.args);
        match (command, state) {
            (BackupCommand::Begin, Some(State::Running(_))) => {
                return context.reply(ticket, proto, |reply| reply.error(RUNS));
            }
            (BackupCommand::Begin, _)
                if extent == Extent::Eventual && context.ring.eventual_keyspaces().is_empty() =>
            {
                return context.reply(ticket, proto, |reply| reply.error(NOT_EVENTUAL));
            }
            (BackupCommand::Begin, _) => {
                let state = State::Idle;
                let users = users.clone();
                let reader = Reader { state, command: None, heard_at: now, extent, users };
                self.readers.insert(ticket.client, reader);
            }
            (BackupCommand::Next, _) => {}
        }
        let Some(reader) = self.readers.get_mut(&ticket.client) else {
            return context.reply(ticket, proto, |reply| reply.error(NONE));
        };
        reader.command = Some((command, ticket, proto));
        context.sessions.park(ticket, Parked::Backup);
    }

    /// All earlier commands of a client are answered, so a new backup would have its writes.
    pub(super) fn start(&mut self, client: ClientId, context: &mut Context<'_>) {
        let reader = self.readers.get_mut(&client).expect("it was parked here");
        if matches!(reader.state, State::Idle) {
            reader.state = State::Running(Run::begin(reader.extent, context));
        }
        self.due = Some(context.now.mono);
    }

    pub(super) fn client_gone(
        &mut self,
        client: ClientId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if let Some(mut reader) = self.readers.remove(&client) {
            reader.change_to(State::Idle, partitions, context);
        }
    }

    /// Takes the reply of a partition.
    pub(super) fn take(
        &mut self,
        partition: PartitionId,
        reply: &BackupReply<'_>,
        context: &Context<'_>,
    ) {
        for reader in self.readers.values_mut() {
            if let State::Running(run) = &mut reader.state
                && run.id == reply.backup
            {
                run.take(partition, reply, context);
                self.due = Some(context.now.mono);
            }
        }
    }

    /// Answers clients, and asks partitions.
    #[inline]
    pub(super) fn go_on(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        if self.due.is_none_or(|due| due > context.now.mono) {
            return;
        }
        cold_path();
        let mut due = None;
        self.readers.retain(|_, reader| {
            due = due.into_iter().chain(reader.go_on(partitions, context)).min();
            reader.command.is_some() || !matches!(reader.state, State::Idle)
        });
        self.due = due;
    }
}

impl Reader {
    /// Returns when it needs the next turn.
    fn go_on(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) -> Option<Instant> {
        let due = self.run(partitions, context).unwrap_or_else(|cause| {
            self.change_to(State::Failed(cause), partitions, context);
            None
        });
        if let (State::Failed(cause), Some(_)) = (&self.state, self.command) {
            let text = format!("TRYAGAIN The backup has failed: {cause}");
            reply(&mut self.command, context, |reply| reply.error(&text));
            self.state = State::Idle;
        }
        due
    }

    /// Answers the client if that is possible, and asks the partitions.
    fn run(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Result<Option<Instant>, String> {
        let State::Running(run) = &mut self.state else { return Ok(None) };
        run.narrow_if_leaderless(partitions, context);
        run.retry_if_disturbed(partitions, context);
        run.advance(context)?;
        let now = context.now.mono;
        let ring = context.ring;
        match self.command.map(|(command, ..)| command) {
            Some(BackupCommand::Begin) if let Some(keys) = run.keys() => {
                let users = (run.extent == Extent::Eventual).then_some(&self.users);
                reply(&mut self.command, context, |reply| put_moment(keys, ring, users, reply));
            }
            Some(BackupCommand::Next) if run.has_page() => {
                reply(&mut self.command, context, |reply| run.put_page(reply));
                run.turn_page(partitions, context);
                run.advance(context)?;
            }
            Some(BackupCommand::Next) if run.is_complete() => {
                reply(&mut self.command, context, put_end);
                self.state = State::Idle;
                return Ok(None);
            }
            Some(_) => {}
            None => {
                let stall = Span(STALL * context.config.timing.request_timeout.0);
                if now.since(self.heard_at) >= stall {
                    return Err("its client has not asked for the next page in time".into());
                }
                return run.ask(partitions, context);
            }
        }
        self.heard_at = now;
        run.ask(partitions, context)
    }

    /// Frees the partitions of its backup, if it has one.
    fn change_to(&mut self, state: State, partitions: &mut Partitions, context: &mut Context<'_>) {
        if let State::Running(run) = core::mem::replace(&mut self.state, state) {
            run.end(partitions, context);
        }
    }
}

/// What BACKUP BEGIN asks for. It has only one option.
fn extent_of(args: &Args<'_>) -> Extent {
    if args.len() > 2 { Extent::Eventual } else { Extent::All }
}

/// Whether the consensus partitions can have no keys of clients.
fn is_all_eventual(ring: &Ring) -> bool {
    ring.eventual_keyspaces().iter().count() == usize::from(KEYSPACES)
}

/// Whether a command is a step of a backup that reads only eventual keys, or has begun already.
pub(super) fn needs_no_leader(spec: &Spec, args: &Args<'_>, ring: &Ring) -> bool {
    match spec.name {
        "backup|begin" => extent_of(args) == Extent::Eventual || is_all_eventual(ring),
        "bgsave" | "save" => is_all_eventual(ring),
        name => name == "backup|next",
    }
}

/// Answers the command of a reader, and lets the next one in.
fn reply(
    command: &mut Option<(BackupCommand, Ticket, Proto)>,
    context: &mut Context<'_>,
    write: impl FnOnce(&mut Reply<'_>),
) {
    let (_, ticket, proto) = command.take().expect("a command waits");
    context.sessions.resume(ticket, Parked::Backup);
    context.reply(ticket, proto, write);
}

/// The reply after the last page.
fn put_end(reply: &mut Reply<'_>) {
    reply.null();
}

/// The reply to BACKUP BEGIN: the number of keys, the settings of the ring, and the users if no
/// page has them.
fn put_moment(keys: u64, ring: &Ring, users: Option<&Users>, reply: &mut Reply<'_>) {
    let settings = ring.chosen_settings();
    reply.array(2 + usize::from(users.is_some()));
    reply.count(keys);
    reply.array(2 * settings.len());
    for (name, value) in settings {
        reply.bulk(name.as_bytes());
        reply.bulk(value.as_bytes());
    }
    let Some(users) = users else { return };
    let stored = || users.iter().filter(|_| users.restricted());
    reply.array(2 * stored().count());
    for account in stored() {
        reply.bulk(&account.name);
        reply.bulk(&account.user.text());
    }
}
