//! Submits the commands and transactions whose keys lie in several partitions to the coordinator.
//! Each travels as EXEC to partition 0, so it is sent again and answered like any write.
//!
//! **Invariant: such a transaction leaves after the replies to all earlier commands of its client,
//! and later commands wait for its own.** So the commands of a connection keep their order.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::command::{self, Collected, CommandId, Scope};
use crate::context::Context;
use crate::engine::clients::Asked;
use crate::engine::clients::parked::blocking::{is_temporary, put_nothing};
use crate::engine::clients::parked::exec::take_applied;
use crate::engine::clients::router::{Router, homes_of};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::{ArgsBuffer, Proto};
use crate::ring::{Level, Ring};
use crate::session::{Client, Parked};
use crate::time::{Instant, Span};

const EXEC: CommandId = CommandId::named("exec");

/// The time before the first retry of a refused transaction. It doubles up to the longest.
const FIRST_PAUSE: Span = Span::millis(5);
const LONGEST_PAUSE: Span = Span::millis(80);

/// The open transactions of one engine's clients.
#[derive(Debug, Default)]
pub(in crate::engine) struct Submitter {
    open: BTreeMap<ClientId, Submission>,
    /// Those that wait only for their time to be sent.
    unsent: BTreeMap<ClientId, Instant>,
}

#[derive(Debug)]
struct Submission {
    ticket: Ticket,
    proto: Proto,
    /// The arguments of EXEC.
    words: Vec<u8>,
    /// Whether its client has sent one command without MULTI.
    is_single: bool,
    /// The first partition when it watched its keys. Their versions mean nothing in later ones.
    watched_under: Option<PartitionId>,
    /// When it was first sent, and the time before its next retry.
    since: Option<Instant>,
    pause: Span,
    /// The earliest time to send it.
    send_at: Instant,
}

/// Whether a client may use keys of several partitions at once.
pub(in crate::engine::clients) fn is_offered(client: Option<&Client>, ring: &Ring) -> bool {
    let is_plain = client.is_some_and(|client| !client.connection.in_cluster_mode);
    is_plain && ring.level() >= Level::RELEASE_0_3 && !ring.is_fixed()
}

/// Whether a command outside of MULTI needs the coordinator.
#[inline]
pub(in crate::engine::clients) fn crosses(asked: &Asked<'_>, context: &Context<'_>) -> bool {
    let Asked { spec, ref args, keyspace, ticket, agreed, .. } = *asked;
    let is_atomic = match spec.scope {
        Scope::Read | Scope::Write => true,
        Scope::SplitRead(_) | Scope::SplitWrite(_) => context.ring.has_atomic_multi_key(),
        _ => false,
    };
    if !is_atomic || context.partitioning.partitions() == 1 || agreed.eventual.is_some() {
        return false;
    }
    let mut homes = homes_of(spec, args, keyspace, context.partitioning);
    homes.next().is_some_and(|first| homes.any(|home| home != first))
        && command::may_cross(spec, args)
        && is_offered(context.sessions.client(ticket.client), context.ring)
}

/// The partitions that some commands may use. A script may use any.
pub(in crate::engine::clients) fn participants(
    commands: &Collected,
    context: &Context<'_>,
) -> BTreeSet<PartitionId> {
    let mut all = BTreeSet::new();
    commands.each(|spec, keyspace, args| {
        if spec.runs_script() {
            all.extend(context.partitioning.each_partition());
        } else {
            all.extend(homes_of(spec, args, keyspace, context.partitioning));
        }
    });
    all
}

/// The reply to the only command of a transaction, or else its error.
pub(super) fn only_reply(answer: &[u8]) -> &[u8] {
    answer.strip_prefix(b"*1\r\n").unwrap_or(answer)
}

/// Sends the arguments of EXEC to the coordinator.
pub(super) fn send(
    (ticket, proto): (Ticket, Proto),
    words: &[u8],
    router: &Router,
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) {
    let mut buffer = ArgsBuffer::default();
    let (args, agreed) = (buffer.decode(words).expect("it was encoded here"), Agreed::default());
    let (spec, keyspace) = (EXEC.spec(), Keyspace(0));
    let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
    router.ask(PartitionId::RING, &asked, 0, &args, partitions, context);
}

impl Submitter {
    /// The bytes of the open transactions.
    pub(super) fn memory(&self) -> usize {
        self.open.values().map(|submission| submission.words.len()).sum()
    }

    /// Takes the commands of EXEC, or the one command that a client has `asked`.
    pub(in crate::engine::clients) fn submit(
        &mut self,
        asked: &Asked<'_>,
        commands: Collected,
        context: &mut Context<'_>,
    ) {
        let (Asked { ticket, proto, .. }, first) = (*asked, context.partitioning.first());
        let written = participants(&commands, context);
        if crate::context::writes(asked.spec) {
            let client = context.sessions.client_mut(ticket.client).expect("it has just asked");
            for id in written {
                client.written.add(id);
            }
        }
        let is_single = asked.spec.scope != Scope::Exec;
        let watched_under = (commands.watched() > 0).then_some(first);
        let (words, since, pause) = (commands.submit_under(first), None, FIRST_PAUSE);
        context.sessions.park(ticket, Parked::Across);
        context.sessions.room.take(words.len());
        let send_at = context.now.mono;
        let new =
            Submission { ticket, proto, words, is_single, watched_under, since, pause, send_at };
        self.open.insert(ticket.client, new);
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.open.remove(&client);
        self.unsent.remove(&client);
    }

    /// All earlier replies of a client are out, so its transaction can leave.
    pub(super) fn start(&mut self, client: ClientId) {
        self.unsent.insert(client, self.open[&client].send_at);
    }

    /// When a turn is needed even if nothing arrives.
    #[inline]
    pub(in crate::engine) fn wake(&self) -> Option<Instant> {
        self.unsent.values().copied().min()
    }

    /// Sends the transactions that are due.
    #[inline]
    pub(in crate::engine) fn go_on(
        &mut self,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if self.unsent.is_empty() {
            return;
        }
        let now = context.now.mono;
        let most = command::MOST_ACROSS.min(context.config.limits.result_bytes);
        self.unsent.retain(|client, at| {
            let submission = self.open.get_mut(client).expect("an unsent one is open");
            let Submission { ticket, proto, watched_under, .. } = *submission;
            if now < *at {
                return true;
            }
            submission.since.get_or_insert(now);
            if watched_under.is_some_and(|first| first != context.partitioning.first()) {
                context.reply(ticket, proto, put_nothing);
            } else if submission.words.len() > most {
                context.reply(ticket, proto, |reply| reply.error(command::TOO_LARGE));
            } else {
                send((ticket, proto), &submission.words, router, partitions, context);
            }
            false
        });
    }

    /// Takes the answer of the coordinator.
    pub(super) fn take(&mut self, ticket: Ticket, answer: &[u8], context: &mut Context<'_>) {
        let mut submission = self.open.remove(&ticket.client).expect("it was parked here");
        let waited = submission.since.map(|since| context.now.mono.since(since));
        if answer.strip_prefix(b"-").is_some_and(is_temporary)
            && waited < Some(context.config.timing.patience)
        {
            context.sessions.park(ticket, Parked::Across);
            submission.send_at = context.now.mono.plus(submission.pause);
            submission.pause = Span(2 * submission.pause.0).min(LONGEST_PAUSE);
            self.open.insert(ticket.client, submission);
            return;
        }
        let is_oom = answer.get(1..).is_some_and(|text| text.starts_with(command::OOM.as_bytes()));
        if is_oom && !submission.is_single {
            let client = context.sessions.client_mut(ticket.client).expect("its command is open");
            client.connection.transaction = None;
            return context.reply(ticket, submission.proto, |reply| reply.error(command::EXEC_OOM));
        }
        take_applied(
            ticket,
            if submission.is_single { only_reply(answer) } else { answer },
            context,
        );
    }
}
