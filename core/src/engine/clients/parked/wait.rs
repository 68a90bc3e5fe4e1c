//! WAIT and WAITAOF: the client waits until enough replicas have its writes, or until its timeout.
//! The engine asks the leader of each partition that the client has written, again and again.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::parse_integer;
use crate::context::Context;
use crate::dots::Dot;
use crate::engine::clients::Asked;
use crate::engine::clients::parked::blocking::put_unblocked;
use crate::engine::clients::parked::former_writers::FormerWriters;
use crate::engine::partitions::Partitions;
use crate::eventual::Departure;
use crate::ids::{ClientId, Index, Keyspace, NodeId, PartitionId, Term};
use crate::message::{self, Eventual, Message, Query, Question, Ticket};
use crate::peers::Peers;
use crate::resp::Proto;
use crate::session::Parked;
use crate::time::{Instant, Span, WallTime};

/// How long a leader may wait for more replicas before it answers.
const HOLD: Span = Span::millis(200);
const MIN_HOLD: Span = Span::millis(1);
/// After this time a reply is lost, and the engine asks again.
const LOST_AFTER: Span = Span::millis(400);

/// Decades, which still fit the clock.
const MAX_TIMEOUT_MS: u64 = 1 << 40;
/// Counts leave out the first copy, so this one says that not even that is confirmed.
const NO_COPY: i64 = -1;

const NO_AOF: &str = "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.";
const NOT_ON_ALL: &str = "PARTIAL The write is applied on a majority, but";

/// A client that waits for replicas.
#[derive(Debug)]
struct Wait {
    ticket: Ticket,
    /// For WAITAOF: whether the node says that it has an append-only file.
    aof: Option<bool>,
    proto: Proto,
    wanted: i64,
    written: Vec<Written>,
    /// The number of other replicas with the writes that former writers have run.
    of_former: i64,
    /// `None`: no timeout.
    until: Option<Instant>,
    /// Whether earlier commands of its client may have no reply yet.
    is_behind: bool,
}

/// A partition that the client has written.
#[derive(Clone, Copy, Debug)]
struct Written {
    partition: PartitionId,
    /// The number of other replicas with the writes.
    reached: i64,
    ask_at: Instant,
    /// Whether the last question was refused.
    is_refused: bool,
}

impl Written {
    fn new(partition: PartitionId, now: Instant) -> Self {
        Self { partition, reached: NO_COPY, ask_at: now, is_refused: false }
    }
}

/// Clients that wait for replicas.
#[derive(Debug, Default)]
pub(in crate::engine) struct Waits {
    counting: Vec<Wait>,
    /// Those for writes of level `all` that have no reply yet.
    unanswered: Vec<Wait>,
    former: FormerWriters,
    /// When one of them needs a turn.
    due: Option<Instant>,
}

impl Waits {
    pub(super) fn len(&self) -> usize {
        self.counting.len()
    }

    /// When a turn is needed even if nothing arrives.
    pub(in crate::engine) fn wake(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.counting.retain(|wait| wait.ticket.client != client);
        self.unanswered.retain(|wait| wait.ticket.client != client);
    }

    /// The writes may be in any of the new partitions now.
    pub(in crate::engine) fn switch(&mut self, context: &Context<'_>) {
        let part = |partition| Written::new(partition, context.now.mono);
        for wait in self.counting.iter_mut().chain(&mut self.unanswered) {
            let before = wait.written.len();
            wait.written.retain(|written| context.ring.is_eventual(written.partition));
            if wait.written.len() < before {
                wait.written.extend(context.partitioning.each_partition().map(part));
            }
            self.due = Some(context.now.mono);
        }
    }

    /// Another replica runs the writes of this node to an eventual partition from now on. Tells all
    /// engines.
    #[cold]
    pub(in crate::engine) fn announce_lost_writer(
        &mut self,
        id: PartitionId,
        departure: Departure,
        context: &mut Context<'_>,
    ) {
        let last = match departure {
            Departure::After(last) => Some(last),
            Departure::Unknown => None,
        };
        let message =
            Message::Eventual(id, last.map_or(Eventual::WriterLost, Eventual::WriterLeft));
        for engine in (0..context.config.engines).filter(|it| *it != context.config.engine.0) {
            message::send(&mut context.out.handoffs, engine.into(), &message);
        }
        match last {
            Some(last) => self.add_former_writer(id, last, context),
            None => self.lose_writer(id, context),
        }
    }

    /// The earlier writes to an eventual partition end with this dot.
    pub(in crate::engine) fn add_former_writer(
        &mut self,
        id: PartitionId,
        last: Dot,
        context: &mut Context<'_>,
    ) {
        if !self.former.add(id, last, context) {
            return self.lose_writer(id, context);
        }
        let now = context.now.mono;
        for wait in self.counting.iter_mut().filter(|wait| !wait.is_for_all()) {
            if let Some(written) = wait.written.iter_mut().find(|it| it.partition == id) {
                written.ask_at = now;
                wait.of_former = NO_COPY;
                self.due = Some(now);
            }
        }
    }

    /// Takes a [`message::Finding::Holds`].
    pub(in crate::engine::clients) fn note_holder(
        &mut self,
        id: PartitionId,
        last: Dot,
        node: NodeId,
        context: &Context<'_>,
    ) {
        self.former.note_holder(id, last, node, context);
        self.due = Some(context.now.mono);
    }

    /// No replica can count the copies of earlier writes to an eventual partition any more.
    pub(in crate::engine) fn lose_writer(&mut self, id: PartitionId, context: &mut Context<'_>) {
        for (_, client) in context.sessions.iter_mut() {
            client.has_lost_writer |= client.written.has(id);
        }
        let counts = |wait: &mut Wait| wait.written.iter().any(|written| written.partition == id);
        for wait in self.counting.extract_if(.., counts) {
            wait.end_with_count(context);
        }
    }

    /// Answers a ticket once all voters of some partitions have the write behind it.
    pub(in crate::engine::clients) fn await_all(
        &mut self,
        ticket: Ticket,
        written: &BTreeSet<PartitionId>,
        context: &Context<'_>,
    ) {
        let part = |&partition| Written::new(partition, context.now.mono);
        self.unanswered.push(Wait {
            ticket,
            aof: None,
            proto: Proto::Resp2,
            wanted: Question::ALL_VOTERS,
            written: written.iter().map(part).collect(),
            of_former: i64::MAX,
            until: None,
            is_behind: false,
        });
    }

    /// A script may reach any partition. If it is of level `all`, it waits for all of them.
    pub(in crate::engine::clients) fn await_everywhere(
        &mut self,
        write: Ticket,
        context: &Context<'_>,
    ) {
        let before = Ticket { sequence: write.sequence.wrapping_sub(1), ..write };
        if let Some(at) = self.unanswered.iter().position(|wait| wait.ticket == before) {
            self.unanswered.remove(at);
            self.await_all(before, &context.partitioning.each_partition().collect(), context);
        }
    }

    /// Begins to count voters for the writes that were answered in this turn.
    pub(in crate::engine) fn notice_replies(&mut self, context: &mut Context<'_>) {
        if self.unanswered.is_empty() {
            return;
        }
        cold_path();
        for wait in core::mem::take(&mut self.unanswered) {
            match context.sessions.next_has_run(wait.ticket) {
                None => self.unanswered.push(wait),
                Some(true) if !wait.written.is_empty() => {
                    let until = Some(context.now.mono.plus(context.config.timing.request_timeout));
                    self.counting.push(Wait { until, ..wait });
                    self.due = Some(context.now.mono);
                }
                Some(_) => wait.end(0, context),
            }
        }
    }

    /// WAIT numreplicas timeout; WAITAOF numlocal numreplicas timeout. Only leaders know how many
    /// replicas there are now.
    pub(in crate::engine::clients) fn begin(
        &mut self,
        asked: &Asked<'_>,
        has_aof: bool,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ticket, proto, .. } = *asked;
        let aof = (spec.name == "waitaof").then_some(has_aof);
        let (wanted, timeout) = match parse(asked, aof, context.now.wall) {
            Ok(parsed) => parsed,
            Err(text) => return context.reply(ticket, proto, |reply| reply.error(text)),
        };
        let now = context.now.mono;
        let state = context.sessions.client(ticket.client).expect("it has just asked");
        let has_lost_writer = state.has_lost_writer;
        let part = |partition| Written::new(partition, now);
        let written: Vec<Written> = state.written.iter().map(part).collect();
        let until = (timeout > 0).then(|| now.plus(Span::millis(timeout.min(MAX_TIMEOUT_MS))));
        let of_former = NO_COPY;
        let mut wait =
            Wait { ticket, aof, proto, wanted, written, of_former, until, is_behind: true };
        let has_written = !wait.written.is_empty();
        if !has_written {
            wait.count_running(state.connection.keyspace, context);
        }
        if has_lost_writer {
            wait.reply(NO_COPY, context);
        } else if has_written && wanted == NO_COPY {
            // The replies to its writes come first. In a large cluster, few settings are known.
            let is_synced = context.all_sync() && !context.peers.large;
            wait.reply(if is_synced { 0 } else { NO_COPY }, context);
        } else if wait.reached(context) >= wait.wanted {
            wait.reply(wait.reached(context), context);
        } else {
            // Later commands of the client may rely on its writes.
            context.sessions.park(ticket, Parked::Replicas);
            self.counting.push(wait);
            self.due = self.due.into_iter().chain(until).min();
        }
    }

    /// All earlier commands of a client are answered, so the leaders have its writes.
    pub(super) fn start(&mut self, client: ClientId, now: Instant) {
        let wait = self.counting.iter_mut().rfind(|wait| wait.is_parked_for(client));
        wait.expect("it was parked here").is_behind = false;
        self.due = Some(now);
    }

    /// Ends the WAIT of a client, with an error or as its timeout would. Returns whether it waited.
    pub(in crate::engine) fn end(
        &mut self,
        client: ClientId,
        error: bool,
        context: &mut Context<'_>,
    ) -> bool {
        let is_own = |wait: &Wait| wait.is_parked_for(client);
        let Some(at) = self.counting.iter().position(is_own) else { return false };
        let wait = self.counting.remove(at);
        if error {
            context.sessions.resume(wait.ticket, Parked::Replicas);
            context.reply(wait.ticket, wait.proto, put_unblocked);
        } else {
            wait.end_with_count(context);
        }
        true
    }

    /// Takes the reply of a leader.
    pub(in crate::engine::clients) fn take(
        &mut self,
        ticket: Ticket,
        partition: PartitionId,
        reached: i64,
        context: &mut Context<'_>,
    ) {
        let Some(at) = self.counting.iter().position(|wait| wait.asks_with(ticket)) else { return };
        let wait = &mut self.counting[at];
        // Without a writer, an eventual partition gives this reply at once, and would again.
        let is_whole = context.ring.is_eventual(partition)
            && reached >= i64::from(context.ring.row(partition).target.len() as u32) - 1;
        for written in wait.written.iter_mut().filter(|written| written.partition == partition) {
            written.reached = written.reached.max(reached);
            if !is_whole {
                written.ask_at = context.now.mono;
            }
        }
        self.due = Some(context.now.mono);
        if wait.reached(context) >= wait.wanted {
            self.counting.swap_remove(at).end_with_count(context);
        }
        // The reply has freed a place at the leader.
        let mut all = self.counting.iter_mut().flat_map(|wait| &mut wait.written);
        if let Some(next) = all.find(|it| it.is_refused && it.partition == partition) {
            next.ask_at = context.now.mono;
            next.is_refused = false;
        }
    }

    /// The node that was asked does not lead, or has no room for the question.
    pub(in crate::engine::clients) fn ask_soon(
        &mut self,
        ticket: Ticket,
        partition: PartitionId,
        context: &Context<'_>,
    ) {
        let soon = context.now.mono.plus(context.config.timing.retry_pause());
        let wait = self.counting.iter_mut().filter(|wait| wait.asks_with(ticket));
        for written in wait.flat_map(|it| &mut it.written).filter(|it| it.partition == partition) {
            written.ask_at = written.ask_at.min(soon);
            written.is_refused = true;
            self.due = self.due.into_iter().chain([soon]).min();
        }
    }

    /// Takes the fate of writes of level `local`, as in [`message::Finding::Kept`].
    pub(in crate::engine::clients) fn settle(
        &mut self,
        id: PartitionId,
        asked: (Term, Index),
        kept: Index,
        context: &mut Context<'_>,
    ) {
        for lost in context.sessions.unconfirmed.settle(id, asked, kept) {
            if context.sessions.is_open(lost) {
                let client = context.sessions.client_mut(lost.client).expect("it is connected");
                client.has_lost_writer = true;
                self.end(lost.client, false, context);
            }
        }
        self.due = Some(context.now.mono);
    }

    /// Does what is due.
    pub(in crate::engine) fn go_on(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.count(partitions, context);
        if !context.sessions.unconfirmed.is_empty() {
            self.confirm(partitions, context);
        }
    }

    /// Asks whether the writes of level `local` are committed.
    #[cold]
    fn confirm(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let now = context.now.mono;
        let engine = context.config.engine;
        let boot = context.boot;
        if context.ring.pause().is_some() {
            context.sessions.unconfirmed.hurry(None, now);
        }
        for (partition, term, index) in context.sessions.unconfirmed.take_due(now) {
            if context.ring.has_dropped(partition) {
                self.settle(partition, (term, index), Index(0), context);
            } else {
                let question = Question::Kept { term, index };
                partitions.ask(&Query { partition, engine, boot, question }, context);
            }
        }
    }

    /// Answers clients whose wait is over, and asks leaders for the others.
    fn count(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let now = context.now.mono;
        if self.due.is_none_or(|due| due > now) {
            return;
        }
        cold_path();
        self.due = None;
        for mut wait in core::mem::take(&mut self.counting) {
            let client = context.sessions.client(wait.ticket.client);
            let closing = client.is_none_or(|client| client.closing);
            let is_in_vain =
                if wait.is_for_all() { wait.silent_voter(context).is_some() } else { closing };
            wait.of_former = wait.of_former.max(self.former.reached(wait.ticket.client, context));
            if is_in_vain
                || wait.reached(context) >= wait.wanted
                || wait.until.is_some_and(|until| until <= now)
            {
                wait.end_with_count(context);
                continue;
            }
            if wait.of_former < wait.wanted {
                let next = self.former.ask(wait.ticket.client, partitions, context);
                self.due = self.due.into_iter().chain(next).min();
            }
            // No reply says that a node with a copy has returned.
            let next = wait.ask(partitions, context).or(Some(now.plus(HOLD)));
            self.due = self.due.into_iter().chain(next).chain(wait.until).min();
            self.counting.push(wait);
        }
    }
}

/// A voter of a partition that is known to be silent or down.
pub(in crate::engine::clients) fn silent_voter(
    id: PartitionId,
    context: &Context<'_>,
) -> Option<NodeId> {
    let now = context.now.mono;
    context.ring.row(id).voters().iter().copied().find(|&node| {
        node != context.config.node
            && !context.peers.seems(node, now, Peers::connected)
            && !context.peers.is_unknown(node, now)
    })
}

/// Reads the wanted count and the timeout in milliseconds. `Err` is the text to answer.
fn parse(asked: &Asked<'_>, aof: Option<bool>, now: WallTime) -> Result<(i64, u64), &'static str> {
    let number = |at| parse_integer(asked.args.at(at));
    let last = asked.args.len() - 1;
    let first = number(1).ok_or("ERR value is not an integer or out of range")?;
    let (local, replicas) = match (aof, first) {
        (None, _) => (0, first),
        (Some(_), 0 | 1) => {
            let replicas = number(2).filter(|replicas| *replicas >= 0);
            (first, replicas.ok_or("ERR value is out of range, must be positive")?)
        }
        (Some(_), _) => return Err("ERR value is out of range, value must between 0 and 1"),
    };
    let timeout = number(last).ok_or("ERR timeout is not an integer or out of range")?;
    let timeout = u64::try_from(timeout).map_err(|_| "ERR timeout is negative")?;
    if timeout.saturating_add(now.0) > i64::MAX.cast_unsigned() {
        return Err("ERR timeout is out of range");
    }
    if local == 1 && aof == Some(false) {
        return Err(NO_AOF);
    }
    let wanted = if replicas > 0 { replicas } else { NO_COPY + local };
    Ok((wanted.min(Question::ALL_VOTERS - 1), timeout))
}

impl Wait {
    /// Whether it holds back the reply to a write of level `all`.
    fn is_for_all(&self) -> bool {
        self.wanted == Question::ALL_VOTERS
    }

    /// Whether it is the WAIT of this client.
    fn is_parked_for(&self, client: ClientId) -> bool {
        self.ticket.client == client && !self.is_for_all()
    }

    /// Whether its questions bear this ticket.
    fn asks_with(&self, ticket: Ticket) -> bool {
        Ticket { part: self.ticket.part, ..ticket } == self.ticket
    }

    /// The client has written nothing, so each replica of its keyspace counts while it runs. It
    /// waits for no more than there are.
    fn count_running(&mut self, keyspace: Keyspace, context: &Context<'_>) {
        let ring = context.ring;
        let is_eventual = ring.eventual_keyspaces().has(keyspace);
        let factor = if is_eventual { ring.factor() } else { ring.consensus_factor() };
        let reached = i64::from(factor.saturating_sub(1) as u32);
        let part = |partition| Written { reached, ..Written::new(partition, context.now.mono) };
        self.written = ring.partitioning_for(keyspace).each_partition().map(part).collect();
        self.of_former = reached;
        self.wanted = self.wanted.min(reached);
    }

    /// The number of other replicas that run, and have all writes of the client.
    fn reached(&self, context: &Context<'_>) -> i64 {
        let count = |written: &Written| {
            if self.is_for_all() {
                return written.reached;
            }
            // A node may have died since the reply.
            let row = context.ring.row(written.partition);
            let running = row.nodes().filter(|node| context.counts_for_wait(*node)).count();
            written.reached.min(i64::from(running.saturating_sub(1) as u32))
        };
        self.written.iter().map(count).min().unwrap_or_default().min(self.of_former)
    }

    /// A silent voter of a partition whose leader has not counted enough replicas.
    fn silent_voter(&self, context: &Context<'_>) -> Option<NodeId> {
        let mut missing = self.written.iter().filter(|written| written.reached < self.wanted);
        missing.find_map(|written| silent_voter(written.partition, context))
    }

    /// Asks the leaders that have not counted enough replicas. Returns when to ask again.
    fn ask(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) -> Option<Instant> {
        let now = context.now.mono;
        let part = if self.aof.is_some() { Question::SYNCED_PART } else { self.ticket.part };
        let ticket = Ticket { part, ..self.ticket };
        let wanted = self.wanted;
        // Earlier writes of the client may not have reached their leader yet, or may still be lost.
        // Both `start` and `settle` make the wait due again.
        if self.is_behind
            || !self.is_for_all() && context.sessions.unconfirmed.hurry(Some(self.ticket), now)
        {
            return None;
        }
        // A count below the wanted one comes at the end of the hold, before the timeout.
        let half = |until: Instant| Span(until.since(now).0 / 2).clamp(MIN_HOLD, HOLD);
        let hold = self.until.map_or(HOLD, half);
        let hold = if self.is_for_all() { context.config.timing.request_timeout } else { hold };
        let engine = context.config.engine;
        let boot = context.boot;
        let missing = self.written.iter_mut().filter(|written| written.reached < wanted);
        let mut next = None;
        for written in missing {
            if written.ask_at <= now {
                let question = Question::Replicas { ticket, wanted, hold };
                let partition = written.partition;
                partitions.ask(&Query { partition, engine, boot, question }, context);
                written.ask_at = now.plus(LOST_AFTER);
                written.is_refused = false;
            }
            next = next.into_iter().chain([written.ask_at]).min();
        }
        next
    }

    fn end_with_count(&self, context: &mut Context<'_>) {
        if self.is_for_all() && self.reached(context) < self.wanted {
            // The write is applied, so neither its reply nor a refusal would be true.
            context.sessions.discard_next(self.ticket);
            let silent = self.silent_voter(context);
            return context.reply(self.ticket, self.proto, |reply| match silent {
                Some(NodeId(node)) => {
                    reply.error_format(format_args!("{NOT_ON_ALL} node {node} is not heard"));
                }
                None => reply.error_format(format_args!("{NOT_ON_ALL} a replica is too slow")),
            });
        }
        self.end(self.reached(context), context);
    }

    /// Answers a wait that has begun.
    fn end(&self, reached: i64, context: &mut Context<'_>) {
        if !self.is_for_all() {
            context.sessions.resume(self.ticket, Parked::Replicas);
        }
        self.reply(reached, context);
    }

    fn reply(&self, reached: i64, context: &mut Context<'_>) {
        context.reply(self.ticket, self.proto, |reply| {
            if let Some(has_aof) = self.aof {
                reply.array(2);
                reply.integer(i64::from(has_aof && reached > NO_COPY));
            }
            reply.integer(reached.max(0));
        });
    }
}
