//! Commands that a partition may hand back, and those that follow them: see [`Guard`].
//!
//! **Invariant: while a command may be handed back, each later one of its client for that partition
//! carries its guard, or waits.** A command that may park waits too, since the coordinator would
//! wait behind it.
//!
//! **Invariant: while a script may leave its partition, later commands for other partitions wait.**
//! No guard reaches them there, and the script may yet use their keys.

use alloc::vec::Vec;

use crate::command::spec::flag::BLOCKING;
use crate::command::{self, Collected, EXEC, EXEC_RO, Guard, Retry, Scope, Spec};
use crate::context::{Context, writes};
use crate::engine::clients::admit::{Offered, Verdict, wait_if};
use crate::engine::clients::multi;
use crate::engine::clients::route::router::partition_of;
use crate::engine::clients::scripts::Scripts;
use crate::engine::clients::{Asked, Clients, WATCH};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::{Args, ArgsBuffer};
use crate::ring::{Ack, Ring};
use crate::session::{Client, Kept, Route, Words};
use crate::time::Span;

/// Guarded commands draw guards onto the next ones. So without further scripts, a client pauses
/// once after this time.
const LONGEST_CHAIN: Span = Span::millis(100);
/// A longer command waits, instead of being kept.
const MOST_BYTES: usize = 16 << 10;
/// The commands without keys that neither park nor change the user.
const HARMLESS: [&str; 6] = ["discard", "echo", "multi", "ping", "select", "unwatch"];

/// The guards of one engine.
#[derive(Debug, Default)]
pub(in crate::engine::clients) struct Guards {
    /// Above all generations that are known to be broken.
    generation: u64,
}

impl Guards {
    /// The guard for the next command of a client, if the cluster has guards.
    pub(in crate::engine::clients) fn next(
        &self,
        (id, route): (ClientId, Route),
        has_script: bool,
        context: &mut Context<'_>,
    ) -> Option<Guard> {
        let client = context.sessions.client_mut(id).filter(|_| may_be_needed(context.ring))?;
        let own = &mut client.keeping;
        own.generation = if own.is_open() { own.generation } else { self.generation };
        own.script_at = if has_script { context.now.mono } else { own.script_at };
        let follows = own.is_open_in(route.partition);
        let name = (context.config.node, context.config.engine, id);
        let mut guard = Guard::new(name, own.generation, follows);
        guard.awaits_locks = route.awaits_locks;
        Some(guard)
    }
}

/// Whether a script may need a guard.
pub(in crate::engine::clients) fn may_be_needed(ring: &Ring) -> bool {
    ring.partitioning().partitions() > 1
}

/// How a command goes on while its client has guarded ones.
enum Way {
    Usual,
    /// In a transaction of its own, which has room for the guard.
    Wrapped(PartitionId),
    Wait,
}

/// A command waits if it could overtake one that is handed back.
#[inline(always)]
pub(in crate::engine::clients) fn check(
    command: &Offered<'_>,
    scripts: &Scripts,
    context: &Context<'_>,
) -> Verdict {
    wait_if(command.is_guarded && matches!(way_of(command, scripts, context), Way::Wait))
}

#[inline(never)]
fn way_of(command: &Offered<'_>, scripts: &Scripts, context: &Context<'_>) -> Way {
    let Offered { spec, args, keyspace, .. } = *command;
    let client = context.sessions.client(command.client).expect("it has just asked");
    let usual_if = |may| if may { Way::Usual } else { Way::Wait };
    let is_fresh = context.now.mono.since(client.keeping.script_at) < LONGEST_CHAIN;
    let is_free = |home| !client.keeping.may_leave_for(home);
    let home = match spec.scope {
        Scope::Connection => return usual_if(HARMLESS.contains(&spec.name)),
        _ if command.eventual.is_some() => {
            return usual_if(spec.is_plain && command.home.is_some_and(is_free));
        }
        _ if spec.runs_script() => {
            return usual_if(scripts.home_of_write(command, context).is_some_and(is_free));
        }
        Scope::Exec => {
            let own = client.connection.transaction.as_deref();
            return usual_if(own.is_some_and(|it| {
                (is_fresh || it.has_script)
                    && it.others.is_empty()
                    && it.partition.is_some_and(is_free)
                    && !multi::crosses(it, client, scripts, context)
            }));
        }
        Scope::Publish => Some(context.partitioning.partition_of(args.at(1))),
        _ if spec.has(BLOCKING) || spec.id == WATCH || !command::may_join(spec) => None,
        _ => partition_of(spec, args, keyspace, context.partitioning).ok().flatten(),
    };
    match home.filter(|home| is_free(*home)) {
        Some(home) if !client.keeping.is_open_in(home) => Way::Usual,
        Some(home) if is_fresh && may_wrap(command, client, context) => Way::Wrapped(home),
        _ => Way::Wait,
    }
}

/// Whether a command behaves the same in a transaction.
fn may_wrap(
    &Offered { spec, args, keyspace, .. }: &Offered<'_>,
    client: &Client,
    context: &Context<'_>,
) -> bool {
    let ack = client.connection.ack.unwrap_or(context.ring.settings().ack[usize::from(keyspace.0)]);
    command::may_join(spec)
        && command::patterns(spec, args).is_empty()
        && !spec.builds()
        && !spec.name.starts_with("object|")
        && args.bytes_len() <= MOST_BYTES
        && (matches!(ack, Ack::Majority | Ack::Reachable) || !writes(spec))
}

/// Keeps a command that is about to be sent, so that it can be sent again.
pub(in crate::engine::clients) fn keep(
    asked: &Asked<'_>,
    words: Words,
    route: Route,
    context: &mut Context<'_>,
) {
    let Asked { spec, keyspace, proto, agreed, ticket, .. } = *asked;
    context.sessions.keep(ticket, Kept { spec, keyspace, proto, agreed, words, route });
}

/// The words of a command that is no transaction.
pub(in crate::engine::clients) fn words_of(args: &Args<'_>) -> Words {
    Words::Command(args.encoded())
}

impl Clients {
    /// Sends a command under the guard of its client, if it needs that. Returns whether it has.
    #[inline(never)]
    pub(in crate::engine::clients) fn wraps(
        &self,
        (command, asked): (&Offered<'_>, &Asked<'_>),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> bool {
        let Way::Wrapped(home) = way_of(command, &self.scripts, context) else { return false };
        let mut guard = self.guards.next((command.client, Route::to(home)), false, context);
        if let Some(guard) = &mut guard {
            guard.is_single = true;
        }
        keep(asked, words_of(&asked.args), Route::to(home), context);
        let spec: &Spec = if writes(asked.spec) { EXEC.spec() } else { &EXEC_RO };
        let words = Collected::of(asked.keyspace, &asked.args).finish_as(spec, guard);
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(&words).expect("it was encoded here");
        let wrapped = Asked { spec, args, agreed: Agreed::default(), ..*asked };
        self.router.ask(home, &wrapped, 0, &args, partitions, context);
        true
    }

    /// Sends a command again that a partition has handed back.
    #[cold]
    pub(in crate::engine::clients) fn resend(
        &mut self,
        (ticket, kept, retry): (Ticket, Kept, Retry),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let client = context.sessions.client(ticket.client).expect("its command is open");
        let broken = if let Retry::Behind(broken) = retry { broken } else { 0 };
        let broken = broken.max(client.keeping.generation);
        self.guards.generation = self.guards.generation.max(broken + 1);
        let Kept { spec, keyspace, proto, agreed, words, route } = kept;
        debug_assert!(route.may_leave || retry != Retry::Across, "a confined script has left");
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = match &words {
            Words::Command(words) => buffer.decode(words).expect("it was encoded here"),
            Words::Transaction(_) => buffer.compose(&mut bytes, &[b"exec"]),
        };
        let asked = &Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
        match &words {
            Words::Transaction(commands) => {
                self.resend_transaction(
                    asked,
                    commands.clone(),
                    (route, retry),
                    partitions,
                    context,
                );
            }
            _ if spec.runs_script() => {
                self.resend_script(asked, (route, retry), partitions, context);
            }
            Words::Command(_) => self.start(asked, partitions, context),
        }
    }
}
