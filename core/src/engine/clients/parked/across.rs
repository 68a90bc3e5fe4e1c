//! The commands and transactions whose keys lie in several partitions. A read asks the partitions
//! itself. Any other travels as EXEC to the coordinator, and is sent again and answered like a
//! write.
//!
//! **Invariant: such a transaction leaves after the replies to all earlier commands of its client,
//! and later commands wait for its own.** So the commands of a connection keep their order.
//! Only [pipelined](super::pipelined) scripts leave together.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::command::Merge;
use crate::command::{self, Collected, EXEC, Pass, ReadAcross, Scope, Spec, each_reply, is_flush};
use crate::context::Context;
use crate::engine::clients::admit::copies::{Copies, TooLarge, Way};
use crate::engine::clients::admit::eventual::FLUSHALL;
use crate::engine::clients::parked::blocking::{is_temporary, put_nothing};
use crate::engine::clients::parked::exec::take_applied;
use crate::engine::clients::parked::pipelined::{Pipelined, Script};
use crate::engine::clients::reshard::Resharding;
use crate::engine::clients::route::router::{Router, homes_of, partition_of};
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::{Args, ArgsBuffer, Proto};
use crate::session::{Client, Parked};
use crate::time::{Instant, Span};

/// A read goes to the coordinator after this many conflicts.
const MOST_CONFLICTS: u32 = 2;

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
    /// A FLUSHALL that goes on in the eventual partitions.
    flush: Option<StoredCommand>,
    pipelined: Pipelined,
    /// Whether it is a script that the one before it has left behind.
    is_left_over: bool,
}

/// Whether a client may use keys of several partitions at once.
pub(in crate::engine::clients) fn is_offered(client: Option<&Client>) -> bool {
    client.is_some_and(|client| !client.connection.in_cluster_mode)
}

/// Whether a command outside of MULTI has to be atomic across partitions.
#[inline]
pub(in crate::engine::clients) fn crosses(asked: &Asked<'_>, context: &Context<'_>) -> bool {
    let Asked { spec, ref args, keyspace, ticket, agreed, .. } = *asked;
    let is_atomic = match spec.scope {
        Scope::Read | Scope::Write => true,
        Scope::SplitRead(_) | Scope::SplitWrite(_) => context.ring.has_atomic_multi_key(),
        Scope::EveryWrite(_) => is_flush(spec),
        _ => false,
    };
    if !is_atomic || context.partitioning.partitions() == 1 || agreed.eventual.is_some() {
        return false;
    }
    if is_flush(spec) {
        // Otherwise it could fall between the pieces of any client's transaction.
        return true;
    }
    partition_of(spec, args, keyspace, context.partitioning).is_err()
        && command::may_cross(spec, args)
        && is_offered(context.sessions.client(ticket.client))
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
        self.open.values().map(|it| it.words.len() + of_read(it) + it.pipelined.memory()).sum()
    }

    /// Whether a script can join the open submission of its client, which awaits no other reply.
    pub(in crate::engine::clients) fn takes_behind(
        &self,
        (id, client): (ClientId, &Client),
        (spec, args): (&Spec, &Args<'_>),
        context: &Context<'_>,
    ) -> bool {
        self.open.get(&id).is_some_and(|Submission { words, pipelined, .. }| {
            pipelined.takes(spec, words.len() + args.encoded_len(), &context.config.limits)
                && client.pending() == 1 + pipelined.len()
        })
    }

    /// Takes the commands of EXEC, or the one command that a client has `asked`.
    pub(in crate::engine::clients) fn submit(
        &mut self,
        asked: &Asked<'_>,
        commands: Collected,
        context: &mut Context<'_>,
    ) {
        let Asked { ticket, proto, .. } = *asked;
        let first = context.partitioning.first();
        context.sessions.crossings.note(&commands, context.partitioning, context.now.mono);
        let writes = crate::context::writes(asked.spec);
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
        let words = commands.submit_under(first);
        context.sessions.room.take(words.len());
        if let Some(open) = self.open.get_mut(&ticket.client) {
            return open.pipelined.push(Script { ticket, words });
        }
        let goes_on = asked.spec.id == FLUSHALL && context.ring.eventual_partitioning().is_some();
        let new = Submission {
            ticket,
            proto,
            is_single: asked.spec.scope != Scope::Exec,
            has_script,
            watched_under,
            words,
            since: None,
            pause: FIRST_PAUSE,
            send_at: context.now.mono,
            attempts: if writes { 0 } else { MOST_CONFLICTS },
            read: None,
            flush: goes_on.then(|| StoredCommand::new(asked)),
            pipelined: Pipelined::behind(asked.spec),
            is_left_over: false,
        };
        self.park(new, context);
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
    pub(in crate::engine) fn wake(&self, is_paused: bool) -> Option<Instant> {
        let due =
            self.unsent.iter().filter(|(client, _)| !is_paused || !self.open[client].can_rest());
        due.map(|(_, at)| *at).min()
    }

    /// The number of commands that a resharding does not have to wait for.
    pub(in crate::engine::clients) fn resting(&self) -> usize {
        self.open.values().filter(|it| it.can_rest()).map(|it| 1 + it.pipelined.len()).sum()
    }

    /// Sends the transactions that are due.
    #[inline]
    pub(in crate::engine) fn go_on(
        &mut self,
        router: &Router,
        resharding: &Resharding,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if self.unsent.is_empty() {
            return;
        }
        let now = context.now.mono;
        self.unsent.retain(|client, at| {
            let submission = self.open.get_mut(client).expect("an unsent one is open");
            let waits = now < *at || (submission.can_rest() && resharding.is_paused(now));
            if !waits {
                submission.send(router, partitions, context);
            }
            waits
        });
    }

    /// Takes the answer of the coordinator, or those to a pass of a read.
    pub(super) fn take(
        &mut self,
        ticket: Ticket,
        answer: &[u8],
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let mut submission = self.open.remove(&ticket.client).expect("it was parked here");
        // A pass of a read ends with any of its parts.
        let ticket = submission.ticket;
        let Some(answer) = submission.take(answer, context) else {
            return self.park(submission, context);
        };
        let Submission { proto, is_single, ref flush, ref mut pipelined, .. } = submission;
        let is_oom = answer.get(1..).is_some_and(|text| text.starts_with(command::OOM.as_bytes()));
        match flush {
            Some(flush) if only_reply(&answer) == b"+OK\r\n" => {
                router.flush_eventual(
                    &flush.asked(&mut ArgsBuffer::default()),
                    partitions,
                    context,
                );
            }
            _ if pipelined.are_sent() => pipelined.reply(ticket, &answer, context),
            _ if is_single => context.reply_bytes(ticket, only_reply(&answer)),
            _ if is_oom => {
                let client = context.sessions.client_mut(ticket.client).expect("it is open");
                client.connection.transaction.take_if(|it| it.awaits_reply());
                context.reply(ticket, proto, |reply| reply.error(command::EXEC_OOM));
            }
            _ => take_applied(ticket, &answer, context),
        }
        if let Some(Script { ticket, words }) = pipelined.pop() {
            let since = None;
            let pause = FIRST_PAUSE;
            let is_left_over = true;
            let next = Submission { ticket, words, since, pause, is_left_over, ..submission };
            self.park(next, context);
        }
    }
}

impl Submission {
    /// Whether it waits for the end of a pause, as it would have if it had not been pipelined.
    fn can_rest(&self) -> bool {
        self.is_left_over && self.since.is_none()
    }

    /// Sends the next pass of its read, or else itself to the coordinator.
    fn send(&mut self, router: &Router, partitions: &mut Partitions, context: &mut Context<'_>) {
        let &Self { ticket, proto, watched_under, .. } = &*self;
        let ring = context.ring;
        let most = context.config.limits.result_bytes;
        let first = context.partitioning.first();
        let mut buffer = ArgsBuffer::default();
        self.since.get_or_insert(context.now.mono);
        self.read.take_if(|read| read.placed_under() != first);
        if watched_under.is_some_and(|it| it != first) {
            return context.reply(ticket, proto, put_nothing);
        } else if self.words.len() > most {
            return context.reply(ticket, proto, |reply| reply.error(command::TOO_LARGE));
        }
        // The coordinator paces larger replies.
        let most = most.min(context.sessions.room.portion());
        if self.read.is_none() && self.attempts > 0 {
            let args = buffer.decode(&self.words).expect("it was encoded here");
            self.read = ReadAcross::new((&args, proto), ring, most).map(Box::new);
            self.attempts = if self.read.is_some() { self.attempts - 1 } else { 0 };
        }
        let Some(read) = &self.read else {
            if let Some(node) = self.too_large(context) {
                return context.reply(ticket, proto, |reply| node.put(reply));
            }
            let words = self.pipelined.join(&self.words, most);
            return send((ticket, proto), &words, router, partitions, context);
        };
        let pass = read.pass();
        let agreed = Agreed::default();
        let (spec, keyspace): (&Spec, _) = (ReadAcross::ROW, read.keyspace);
        let gather = context.sessions.split(ticket, Merge::Concat, proto, pass.len(), Vec::new());
        gather.expect("its client is connected").keep_apart(most);
        for (part, (id, words)) in (0..).zip(pass) {
            let args = buffer.decode(&words).expect("it was encoded here");
            let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
            router.ask(id, &asked, part, &args, partitions, context);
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
    fn take<'a>(&mut self, answer: &'a [u8], context: &mut Context<'_>) -> Option<Cow<'a, [u8]>> {
        let now = context.now.mono;
        let waited = self.since.map_or(Span(0), |since| now.since(since));
        let is_patient = waited < context.config.timing.patience;
        let refusal = each_reply(answer).find(|it| it.strip_prefix(b"-").is_some_and(is_temporary));
        match (self.read.take(), refusal) {
            (_, Some(_)) if self.pipelined.are_sent() => self.pipelined.separate(),
            (_, Some(refusal)) if !is_patient => return Some(refusal.into()),
            (_, Some(_)) => {
                self.send_at = now.plus(self.pause);
                self.pause = Span(2 * self.pause.0).min(LONGEST_PAUSE);
            }
            (None, None) => return Some(answer.into()),
            (Some(mut read), None) => match read.take(answer, waited) {
                Pass::Next => self.read = Some(read),
                Pass::Reply(reply) => return Some(reply.into()),
                Pass::Conflict => {}
                Pass::Unfit => self.attempts = 0,
            },
        }
        None
    }
}
