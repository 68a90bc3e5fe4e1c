//! The commands and transactions whose keys lie in several partitions. A read asks the partitions
//! itself. Any other travels as EXEC to the coordinator, and is sent again and answered like a
//! write.
//!
//! **Invariant: such a transaction leaves after the replies to all earlier commands of its client,
//! and later commands wait for its own.** So the commands of a connection keep their order.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::command::Merge;
use crate::command::{
    self, Collected, EXEC, Horizons, Pass, ReadAcross, Scope, each_reply, is_flush,
};
use crate::context::Context;
use crate::engine::clients::admit::catching_up::{BEHIND, CatchingUp};
use crate::engine::clients::admit::copies::{Copies, TooLarge, Way};
use crate::engine::clients::admit::eventual::FLUSHALL;
use crate::engine::clients::parked::Parts;
use crate::engine::clients::parked::blocking::{is_temporary, put_nothing};
use crate::engine::clients::parked::cursors::Cursors;
use crate::engine::clients::parked::exec::take_applied;
use crate::engine::clients::route::router::{Router, homes_of, partition_of};
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::message::{Agreed, Manner, Ticket};
use crate::resp::{ArgsBuffer, Proto, Reply};
use crate::ring::Level;
use crate::session::{Client, Parked, REREAD};
use crate::time::{Instant, Span};

/// A read goes to the coordinator after this many passes with a conflict.
const MAX_CONFLICTS: u32 = 4;

/// The time before the first retry of a refused transaction. It doubles up to the longest.
const FIRST_PAUSE: Span = Span::millis(5);
const LONGEST_PAUSE: Span = Span::millis(80);

/// The open transactions of one engine's clients.
#[derive(Debug, Default)]
pub(in crate::engine) struct Submitter {
    open: BTreeMap<ClientId, Submission>,
    /// Those that wait only for their time to be sent.
    unsent: BTreeMap<ClientId, Instant>,
    horizons: Horizons,
}

#[derive(Debug)]
struct Submission {
    ticket: Ticket,
    proto: Proto,
    /// The arguments of EXEC.
    words: Vec<u8>,
    form: Form,
    /// Whether it is large, and has a script.
    has_script: bool,
    /// The first partition when it watched its keys. Their versions mean nothing in later ones.
    watched_under: Option<PartitionId>,
    /// When it was first sent, and the time before its next retry.
    since: Option<Instant>,
    pause: Span,
    /// The earliest time to send it.
    send_at: Instant,
    /// The attempts that it has left without the coordinator, and the present one.
    attempts: u32,
    read: Option<Box<ReadAcross>>,
    /// Whether a pass has left.
    has_read: bool,
    /// A FLUSHALL that goes on in the eventual partitions.
    flush: Option<StoredCommand>,
    /// A query whose result becomes a cursor.
    paged: Option<StoredCommand>,
}

/// What the client has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Command,
    Transaction,
    /// A unit of a [pipeline](crate::engine::clients::route::pipelines).
    Pipeline,
}

/// Whether a client may use keys of several partitions at once.
pub(in crate::engine::clients) fn is_offered(client: Option<&Client>) -> bool {
    client.is_some_and(|client| !client.connection.in_cluster_mode)
}

/// Whether a command outside of MULTI has to be atomic across partitions.
#[inline]
pub(in crate::engine::clients) fn crosses(asked: &Asked<'_>, context: &Context<'_>) -> bool {
    let Asked { spec, ref args, keyspace, ticket, agreed, .. } = *asked;
    if context.partitioning.partitions() == 1 || agreed.eventual.is_some() {
        return false;
    }
    let is_relaxed = agreed.stale || agreed.manner == Manner::Local;
    let is_atomic = context.ring.has_atomic_multi_key() && !is_relaxed;
    let are_apart = || {
        partition_of(spec, args, keyspace, context.partitioning).is_err()
            && command::may_cross(spec, args)
    };
    let crosses = match spec.scope {
        // Otherwise it could fall between the write sets of any client's transaction.
        Scope::EveryWrite(_) if is_flush(spec) => return true,
        Scope::EveryWrite(_) => spec.uses_texts() && context.ring.level() >= Level::RELEASE_0_8,
        Scope::Read | Scope::Write => are_apart(),
        Scope::SplitRead(_) | Scope::SplitWrite(_) => is_atomic && are_apart(),
        Scope::EveryRead(_) | Scope::RandomKey => {
            is_atomic && command::may_join(spec) && command::may_cross(spec, args)
        }
        _ => false,
    };
    crosses && is_offered(context.sessions.client(ticket.client))
}

/// The partitions that some commands may use.
pub(in crate::engine::clients) fn participants(
    commands: &Collected,
    context: &Context<'_>,
) -> BTreeSet<PartitionId> {
    let mut all = BTreeSet::new();
    commands.each(|spec, keyspace, args| {
        if spec.runs_script() || spec.keys.is_empty() {
            all.extend(context.partitioning.each_partition());
        } else {
            all.extend(homes_of(spec, args, keyspace, context.partitioning));
        }
    });
    all
}

/// The reply to the only command of a transaction, or else its error.
pub(super) fn only_reply(reply: &[u8]) -> &[u8] {
    reply.strip_prefix(b"*1\r\n").unwrap_or(reply)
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
    let args = buffer.decode(words).expect("it was encoded here");
    let agreed = Agreed::default();
    let spec = EXEC.spec();
    let keyspace = Keyspace(0);
    let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
    router.ask(PartitionId::RING, &asked, 0, &args, partitions, context);
}

impl Submitter {
    /// The bytes of the open transactions.
    pub(super) fn memory(&self) -> usize {
        let of_read = |it: &Submission| it.read.as_ref().map_or(0, |read| read.memory());
        self.open.values().map(|it| it.words.len() + of_read(it)).sum()
    }

    /// Takes the commands of EXEC, or the one command that a client has `asked`.
    pub(in crate::engine::clients) fn submit(
        &mut self,
        asked: &Asked<'_>,
        commands: Collected,
        context: &mut Context<'_>,
    ) {
        let Asked { ticket, proto, spec, .. } = *asked;
        let is_split = matches!(spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
        if !is_split {
            context.sessions.crossings.note(&commands, context.partitioning, context.now.mono);
        }
        let form = if spec.scope == Scope::Exec { Form::Transaction } else { Form::Command };
        let writes = crate::context::writes(spec);
        let mut new = Submission::new((ticket, proto), (commands, form), writes, context);
        if spec.id == FLUSHALL && context.ring.eventual_partitioning().is_some() {
            new.flush = Some(StoredCommand::new(asked));
        }
        new.paged = command::paging_in(spec, &asked.args).map(|_| StoredCommand::new(asked));
        self.park(new, context);
    }

    /// Takes a unit of a pipeline, under the ticket of its first command.
    pub(in crate::engine::clients) fn submit_pipeline(
        &mut self,
        first: (Ticket, Proto),
        commands: Collected,
        writes: bool,
        context: &mut Context<'_>,
    ) {
        self.park(Submission::new(first, (commands, Form::Pipeline), writes, context), context);
    }

    fn park(&mut self, submission: Submission, context: &mut Context<'_>) {
        context.sessions.park(submission.ticket, Parked::Across);
        self.open.insert(submission.ticket.client, submission);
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
        self.unsent.values().min().copied()
    }

    /// Sends the transactions that are due.
    #[inline]
    pub(in crate::engine) fn go_on(
        &mut self,
        router: &Router,
        catching_up: &CatchingUp,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if self.unsent.is_empty() {
            return;
        }
        let now = context.now.mono;
        self.unsent.retain(|client, at| {
            let submission = self.open.get_mut(client).expect("an unsent one is open");
            let waits = now < *at;
            if !waits {
                submission.send((router, &self.horizons), catching_up, partitions, context);
            }
            waits
        });
    }

    /// Takes the reply of the coordinator, or those to a pass of a read. Returns the reply to a
    /// unit of a pipeline.
    pub(super) fn take<'a>(
        &mut self,
        ticket: Ticket,
        response: &'a [u8],
        (Parts { router, users, .. }, cursors): (Parts<'_>, &mut Cursors),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Option<Cow<'a, [u8]>> {
        let mut submission = self.open.remove(&ticket.client).expect("it was parked here");
        // A pass of a read ends with any of its parts.
        let ticket = submission.ticket;
        let Some(response) = submission.take(response, &mut self.horizons, context) else {
            self.park(submission, context);
            return None;
        };
        let Submission { proto, form, ref flush, .. } = submission;
        let is_oom =
            response.get(1..).is_some_and(|text| text.starts_with(command::OOM.as_bytes()));
        match flush {
            Some(flush) if only_reply(&response) == b"+OK\r\n" => {
                router.flush_eventual(
                    &flush.asked(&mut ArgsBuffer::default()),
                    partitions,
                    context,
                );
            }
            _ if let Some(query) = &submission.paged => {
                let mut buffer = ArgsBuffer::default();
                cursors.deliver(&query.asked(&mut buffer), only_reply(&response), users, context);
            }
            _ if form == Form::Pipeline => return Some(response),
            _ if form == Form::Command => context.reply_bytes(ticket, only_reply(&response)),
            _ if is_oom => {
                let client = context.sessions.client_mut(ticket.client).expect("it is open");
                client.connection.transaction.take_if(|it| it.awaits_reply());
                context.reply(ticket, proto, |reply| reply.error(command::EXEC_OOM));
            }
            _ => take_applied(ticket, &response, context),
        }
        None
    }
}

impl Submission {
    fn new(
        (ticket, proto): (Ticket, Proto),
        (commands, form): (Collected, Form),
        writes: bool,
        context: &mut Context<'_>,
    ) -> Self {
        let first = context.partitioning.first();
        if writes {
            let written = participants(&commands, context);
            let client = context.sessions.client_mut(ticket.client).expect("it has just asked");
            for id in written {
                client.written.add(id);
            }
        }
        let watched_under = (commands.watched() > 0).then_some(first);
        let mut has_script = false;
        if commands.bytes_len() > context.large_item() {
            commands.each(|spec, _, _| has_script |= spec.runs_script());
        }
        let words = match form {
            Form::Pipeline => commands.finish_pipeline(),
            Form::Command | Form::Transaction => commands.submit_under(first),
        };
        context.sessions.headroom.take(words.len());
        Self {
            ticket,
            proto,
            form,
            has_script,
            watched_under,
            words,
            since: None,
            pause: FIRST_PAUSE,
            send_at: context.now.mono,
            attempts: if writes { 0 } else { MAX_CONFLICTS },
            read: None,
            has_read: false,
            flush: None,
            paged: None,
        }
    }

    /// Sends the next pass of its read, or else itself to the coordinator.
    fn send(
        &mut self,
        (router, horizons): (&Router, &Horizons),
        catching_up: &CatchingUp,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let &Self { ticket, proto, watched_under, .. } = &*self;
        let ring = context.ring;
        let max = context.config.limits.result_bytes;
        let first = context.partitioning.first();
        let mut buffer = ArgsBuffer::default();
        self.since.get_or_insert(context.now.mono);
        self.read.take_if(|read| read.placed_under() != first);
        if watched_under.is_some_and(|it| it != first) {
            return context.reply(ticket, proto, put_nothing);
        } else if self.words.len() > max {
            return context.reply(ticket, proto, |reply| reply.error(command::TOO_LARGE));
        }
        // The coordinator paces larger replies, but it would have to log them.
        let paced = max.min(context.sessions.headroom.portion());
        if self.read.is_none() && self.attempts > 0 {
            let args = buffer.decode(&self.words).expect("it was encoded here");
            let rng = context.rng.bits();
            self.read =
                ReadAcross::new((&args, proto), (ring, horizons), (paced, rng)).map(Box::new);
            self.attempts = if self.read.is_some() { self.attempts - 1 } else { 0 };
        }
        let Some(read) = &self.read else {
            if let Some(node) = self.too_large(context) {
                return context.reply(ticket, proto, |reply| node.put(reply));
            }
            if catching_up.doubts_coordinator() {
                return context.reply(ticket, proto, |reply| reply.error(BEHIND));
            }
            return send((ticket, proto), &self.words, router, partitions, context);
        };
        let max = if self.form == Form::Command && read.is_plain() { max } else { paced };
        let gather = context.sessions.split(ticket, Merge::Concat, proto, read.len(), Vec::new());
        gather.expect("its client is connected").keep_apart(max);
        let agreed = Agreed { manner: Manner::Dated, ..Agreed::default() };
        let first_number = if core::mem::replace(&mut self.has_read, true) { REREAD } else { 0 };
        for (number, (part, words)) in (first_number..).zip(read.pass()) {
            let args = buffer.decode(words).expect("it was encoded here");
            let (spec, keyspace, proto) = (part.spec, part.keyspace, part.proto);
            let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
            router.ask(part.partition, &asked, number, &args, partitions, context);
        }
    }

    /// A node that may coordinate it, and lacks the memory for all its copies.
    fn too_large(&self, context: &Context<'_>) -> Option<TooLarge> {
        let bytes = self.words.len();
        if bytes <= context.large_item() {
            return None;
        }
        let copies = Copies { way: Way::Across, has_script: self.has_script, bytes };
        copies.exceed(context.ring.row(PartitionId::RING).nodes(), context)
    }

    /// Returns the reply to EXEC, unless it has to be sent again.
    fn take<'a>(
        &mut self,
        response: &'a [u8],
        horizons: &mut Horizons,
        context: &mut Context<'_>,
    ) -> Option<Cow<'a, [u8]>> {
        let now = context.now.mono;
        let waited = self.since.map_or(Span(0), |since| now.since(since));
        let is_patient = waited < context.config.timing.request_timeout;
        let refusal =
            each_reply(response).find(|it| it.strip_prefix(b"-").is_some_and(is_temporary));
        let takes_errors = self.read.as_ref().is_some_and(|read| read.takes_errors());
        match (self.read.take(), refusal.filter(|_| !takes_errors)) {
            (Some(read), _) if read.placed_under() != context.partitioning.first() => {}
            // The commands of a pipeline go on in smaller units.
            (_, Some(refusal)) if !is_patient || self.form == Form::Pipeline => {
                return Some(refusal.into());
            }
            (_, Some(_)) => {
                self.send_at = now.plus(self.pause);
                self.pause = Span(2 * self.pause.0).min(LONGEST_PAUSE);
            }
            (None, None) => return Some(response.into()),
            (Some(mut read), None) => match read.take(response, horizons, waited) {
                Pass::Next => self.read = Some(read),
                Pass::Reply(reply) => return Some(reply.into()),
                Pass::Conflict => {}
                Pass::Unfit if self.form == Form::Command && read.is_plain() => {
                    self.attempts = 0;
                    // The coordinator has the same bound.
                    return each_reply(response).find(|it| Reply::is_too_long(it)).map(Cow::from);
                }
                Pass::Unfit => self.attempts = 0,
            },
        }
        None
    }
}
