//! BLPOP and its relatives: the client waits for an element of a key, or until its timeout.
//!
//! The engine asks the leader of the keys, which answers once there is an element. Then the engine
//! sends the command as an ordinary write, on behalf of the client. If another client was faster,
//! the write finds nothing, and the engine asks again. It also asks again after a loss of messages
//! or a change of leader (see `questions`).
//!
//! XREAD and XREADGROUP wait in the same way, but run once before the first question. If the
//! keys lie in several partitions, the engine asks each, and sends the command to the coordinator.
//!
//! **Invariant: no element is taken for a client that has got a timeout.** So a timeout waits for
//! the reply of a write that has begun. If the client disconnects meanwhile, the engine puts the
//! element back.
//!
//! **Invariant: a client gets nil only if its keys had nothing for it after its timeout.** A silent
//! leader proves nothing, so the engine then reads their lengths, and tries once more unless all
//! are 0. Without a leader, the client gets the error of that read.

mod wait;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::command::{self, Scope, put_back, timeout};
use crate::context::{Context, writes};
use crate::engine::clients::parked::Parts;
use crate::engine::clients::parked::across;
use crate::engine::clients::parked::questions::{Place, Questions};
use crate::engine::clients::route::router::{Router, homes_of};
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::event::Event;
use crate::ids::{ClientId, PartitionId};
use crate::message::{Query, Question, Rank};
use crate::resp::{ArgsBuffer, Reply, Value, decode};
use crate::session::Parked;
use crate::time::{Instant, Span};
use wait::{Homes, State, Wait};

/// Clients of one engine that may wait at a time.
const MAX: usize = 65_536;
/// The least time that a leader on another node gets to offer an element that is there already.
/// Redis rounds timeouts up by as much.
const FIRST_LOOK: Span = Span::millis(100);
/// The same for a leader on this node.
const FIRST_LOOK_HERE: Span = Span::millis(1);
/// Time between two tries while the leader is replaced.
const RETRY_AFTER: Span = Span::millis(20);

/// The commands that wait for an element.
#[derive(Debug, Default)]
pub(in crate::engine) struct Blocked {
    waits: BTreeMap<u64, Wait>,
    clients: BTreeMap<ClientId, u64>,
    timers: BTreeSet<(Instant, u64)>,
    /// The number of the latest one.
    last: u64,
    pub(in crate::engine) questions: Questions,
}

impl Blocked {
    pub(super) fn len(&self) -> usize {
        self.clients.len()
    }

    /// Whether a command is on its way to take an element, or to put it back.
    pub(in crate::engine) fn is_taking(&self) -> bool {
        self.waits.values().any(|wait| matches!(wait.state, State::Running | State::Looking { .. }))
    }

    /// When a turn is needed even if nothing arrives.
    pub(in crate::engine) fn wake(&self) -> Option<Instant> {
        let timer = self.timers.first().map(|(at, _)| *at);
        timer.into_iter().chain(self.questions.wake()).min()
    }

    /// Changes the state of a command and its timer.
    fn set(&mut self, number: u64, state: State, timer: Option<Instant>) {
        let Some(wait) = self.waits.get_mut(&number) else { return };
        let before = core::mem::replace(&mut wait.timer, timer);
        wait.state = state;
        self.timers.extend(timer.map(|at| (at, number)));
        if let Some(before) = before.filter(|_| before != timer) {
            self.timers.remove(&(before, number));
        }
    }

    /// A leader has queued a command.
    pub(in crate::engine::clients) fn note_rank(&mut self, number: u64, rank: Rank) {
        let Some(Wait { ranks, .. }) = self.waits.get_mut(&number) else { return };
        match ranks.iter_mut().find(|known| known.partition == rank.partition) {
            Some(known) => *known = rank.max(*known),
            None => ranks.push(rank),
        }
    }

    /// A leader has seen an element for a command.
    pub(in crate::engine::clients) fn take(
        &mut self,
        partition: PartitionId,
        reply: Place,
        number: u64,
    ) {
        if self.questions.reply(partition, reply, number) {
            // This time has passed, and lets the commands run in the order of their offers.
            self.set(number, State::Ready, Some(Instant(reply.place)));
        }
    }

    /// Ends the wait of a client, perhaps with an error. Returns whether the client waited.
    pub(in crate::engine) fn end(&mut self, client: ClientId, error: bool, now: Instant) -> bool {
        let Some(number) = self.clients.get(&client).copied() else { return false };
        let wait = self.waits.get_mut(&number).expect("its client waits");
        wait.until = Some(now);
        wait.unblocked = error;
        wait.may_end = true;
        if wait.state == State::Asked {
            self.set(number, State::Asked, Some(now));
        }
        true
    }

    /// Puts back the elements that were taken for a disconnected client.
    fn put_back(&mut self, number: u64, taken: Value<'_>, now: Instant) {
        let wait = self.waits.get_mut(&number).expect("its answer has come");
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let words = put_back(&wait.command.args(&mut buffer), taken);
        if wait.puts_back || words.is_empty() {
            self.remove(number);
            return;
        }
        let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let mut encoded = Vec::new();
        buffer.compose(&mut bytes, &words).put(&mut encoded);
        wait.command.replace(encoded);
        wait.puts_back = true;
        self.set(number, State::Ready, Some(now));
    }

    /// A command has found nothing, so the leader is asked. XREAD may have found the last ids.
    fn ask_next(&mut self, number: u64, last_ids: Option<&[u8]>, now: Instant) {
        let wait = self.waits.get_mut(&number).expect("its answer has come");
        wait.runs_first = false;
        wait.may_end = wait.may_end || wait.is_last_try;
        if let Some(last_ids) = last_ids {
            let mut buffer = ArgsBuffer::default();
            let later = command::later_try(&wait.command.args(&mut buffer), last_ids);
            wait.command.replace(later);
        }
        self.set(number, State::Unasked, Some(now));
    }

    /// Forgets a command.
    fn remove(&mut self, number: u64) -> Option<Wait> {
        let wait = self.waits.remove(&number)?;
        if let Some(at) = wait.timer {
            self.timers.remove(&(at, number));
        }
        if self.clients.get(&wait.command.ticket.client) == Some(&number) {
            self.clients.remove(&wait.command.ticket.client);
        }
        Some(wait)
    }

    /// Begins to wait for an element.
    pub(in crate::engine::clients) fn begin(
        &mut self,
        asked: &Asked<'_>,
        router: &Router,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, ticket, proto, keyspace, .. } = *asked;
        if writes(spec)
            && let Err(refusal) = command::check(spec, args)
        {
            return context.reply(ticket, proto, |reply| refusal.put(reply));
        }
        let (homes, span) = match (Homes::of(asked, context), timeout(spec, args)) {
            (Ok(homes), Ok(span)) => (homes, span),
            (Err(text), _) | (_, Err(text)) => {
                return context.reply(ticket, proto, |reply| reply.error(text));
            }
        };
        if router.redirect_queued(homes.awaited[0], asked, context) {
            return;
        }
        if self.len() >= MAX {
            return context.reply(ticket, proto, |reply| {
                reply.error_format(format_args!("ERR {MAX} clients wait for an element already"));
            });
        }
        context.sessions.note_blocked(ticket, args);
        context.sessions.park(ticket, Parked::Element);
        if writes(spec) {
            let client = context.sessions.client_mut(ticket.client).expect("it has just asked");
            homes_of(spec, args, keyspace, context.partitioning)
                .for_each(|id| client.written.add(id));
        }
        let now = context.now.mono;
        let runs_first = spec.may_wait_for_entries();
        self.last += 1;
        let number = self.last;
        let since = None;
        let until = span.map(|span| now.plus(span));
        let wait = Wait {
            command: StoredCommand::with_encoded(asked, command::first_try(spec, args)),
            homes,
            since,
            ranks: Vec::new(),
            until,
            unblocked: false,
            may_end: false,
            is_last_try: false,
            puts_back: false,
            runs_first,
            state: State::Behind,
            timer: None,
        };
        self.waits.insert(number, wait);
        self.clients.insert(ticket.client, number);
    }

    /// All earlier commands of a client are answered, so its pushes have arrived.
    pub(super) fn start(&mut self, client: ClientId, now: Instant) {
        self.set(self.clients[&client], State::Unasked, Some(now));
    }

    /// A client has disconnected. An element that was taken for it is put back later.
    pub(super) fn client_gone(
        &mut self,
        client: ClientId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let number = self.clients.remove(&client).expect("it was parked here");
        if self.waits[&number].state != State::Running {
            self.withdraw(number, partitions, context);
            self.remove(number);
        }
    }

    /// Lets all commands wait at the new partitions.
    pub(in crate::engine) fn switch(&mut self, context: &Context<'_>) {
        self.questions.clear();
        let asked = self.waits.iter().filter(|(_, wait)| wait.state == State::Asked);
        for number in asked.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.set(number, State::Unasked, Some(context.now.mono));
        }
    }

    /// New leaders know none of the questions.
    pub(in crate::engine::clients) fn leaders_changed(&mut self, router: &Router) {
        self.questions.leaders_changed(|partition| router.leader(partition));
    }

    /// Handles the waiting commands whose timers are due.
    pub(in crate::engine::clients) fn go_on(
        &mut self,
        parts @ Parts { router, .. }: Parts<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        if self.questions.has_losses() {
            for number in self.questions.begin_again(|partition| router.leader(partition)) {
                self.ask(number, router, partitions, context);
            }
        }
        while let Some(&(at, number)) = self.timers.first().filter(|(at, _)| *at <= now) {
            self.timers.remove(&(at, number));
            self.step(number, parts, partitions, context);
        }
        self.questions.compare(partitions, context);
    }

    fn step(
        &mut self,
        number: u64,
        parts: Parts<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Parts { router, users, resharding } = parts;
        let now = context.now.mono;
        let wait = self.waits.get_mut(&number).expect("its timer was set");
        context.sessions.begin_now(wait.command.ticket, now);
        let has_moved = wait.puts_back || !context.partitioning.has(wait.homes.awaited[0]);
        if has_moved && wait.state != State::Running {
            let mut buffer = ArgsBuffer::default();
            match Homes::of(&wait.command.asked(&mut buffer), context) {
                Ok(homes) => wait.homes = homes,
                Err(text) => return self.reply(number, |reply| reply.error(text), context),
            }
        }
        if wait.state == State::Ready
            && let Some(error) = users.recheck(&wait.command, context)
        {
            self.withdraw(number, partitions, context);
            return self.reply(number, |reply| reply.raw(&error), context);
        }
        if wait.since.is_none() && !wait.runs_first && !wait.unblocked {
            let mut leaders = wait.homes.awaited.iter().map(|id| router.leader(*id));
            let is_here = leaders.all(|leader| leader == Some(context.config.node));
            let earliest = now.plus(if is_here { FIRST_LOOK_HERE } else { FIRST_LOOK });
            wait.until = wait.until.map(|until| until.max(earliest));
        }
        let over = wait.until.is_some_and(|until| until <= now);
        match wait.state {
            State::Ready if resharding.is_paused(now) => {
                self.set(number, State::Ready, Some(now.plus(RETRY_AFTER)));
            }
            State::Unasked
                if wait.runs_first && (wait.since.is_none() || !over || !wait.may_end) =>
            {
                wait.since.get_or_insert(now);
                self.set(number, State::Ready, Some(now));
            }
            State::Unasked | State::Asked if over && !wait.may_end => {
                self.look_once_more(number, parts, partitions, context);
            }
            State::Unasked | State::Asked => {
                if over {
                    let write = if wait.unblocked { put_unblocked } else { put_nothing };
                    self.withdraw(number, partitions, context);
                    return self.reply(number, write, context);
                }
                wait.since.get_or_insert(now);
                let until = wait.until;
                self.ask(number, router, partitions, context);
                self.set(number, State::Asked, until);
            }
            State::Ready => {
                wait.is_last_try = over;
                wait.run(number, router, partitions, context);
                self.withdraw(number, partitions, context);
                self.set(number, State::Running, None);
            }
            State::Behind | State::Running | State::Looking { .. } => {}
        }
    }

    /// The time of a command is over.
    fn look_once_more(
        &mut self,
        number: u64,
        Parts { router, resharding, .. }: Parts<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        self.withdraw(number, partitions, context);
        if resharding.is_paused(now) {
            return self.set(number, State::Unasked, Some(now.plus(RETRY_AFTER)));
        }
        let state = self.waits[&number].look(number, router, partitions, context);
        self.set(number, state, None);
    }

    /// Asks the leader for an element.
    fn ask(
        &mut self,
        number: u64,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Self { waits, questions, .. } = self;
        let wait = waits.get(&number).expect("its client waits");
        for &id in &wait.homes.awaited {
            let place = questions.open(id, router.leader(id), number, context.now.mono);
            send((id, place), number, wait, wait.command.encoded(), partitions, context);
        }
    }

    /// Withdraws the question of a command, if the leader was asked.
    fn withdraw(&mut self, number: u64, partitions: &mut Partitions, context: &mut Context<'_>) {
        let wait = self.waits.get(&number).expect("its client has waited");
        for &id in &wait.homes.awaited {
            if let Some(place) = self.questions.withdraw(id, number) {
                send((id, place), number, wait, b"", partitions, context);
            }
        }
    }

    /// Answers the client of a command.
    fn reply(
        &mut self,
        number: u64,
        write: impl FnOnce(&mut Reply<'_>),
        context: &mut Context<'_>,
    ) {
        let Some(wait) = self.remove(number) else { return };
        let StoredCommand { ticket, proto, .. } = wait.command;
        if context.sessions.is_open(ticket) {
            context.sessions.resume(ticket, Parked::Element);
        }
        context.reply(ticket, proto, write);
    }

    /// Takes the reply to a command that was sent on behalf of a client.
    pub(in crate::engine::clients) fn take_popped(
        &mut self,
        number: u64,
        response: &[u8],
        context: &mut Context<'_>,
    ) {
        let Some(wait) = self.waits.get(&number) else { return };
        let now = context.now.mono;
        let ticket = wait.command.ticket;
        let gone = !context.sessions.is_open(ticket);
        let response = if wait.homes.is_across { across::only_reply(response) } else { response };
        let decoded = decode(response).ok().flatten().map(|(value, _)| value);
        let is_refused = matches!(decoded, Some(Value::Error(text)) if is_temporary(text));
        match decoded {
            _ if is_refused && !gone && wait.has_timed_out(context) => {
                self.reply(number, |reply| reply.raw(response), context);
            }
            _ if let State::Looking { left, found } = wait.state => {
                // A key of another type has nothing for the client. Other errors prove nothing.
                let is_empty = response == b":0\r\n" || response.starts_with(b"-WRONGTYPE");
                match (left - 1, found || !is_empty) {
                    (0, true) => self.set(number, State::Ready, Some(now)),
                    (0, false) if wait.unblocked => {
                        self.reply(number, put_unblocked, context);
                    }
                    (0, false) => self.reply(number, put_nothing, context),
                    (left, found) => self.set(number, State::Looking { left, found }, None),
                }
            }
            None => {
                // The outcome is lost.
                if gone && !wait.moves() {
                    context
                        .out
                        .events
                        .push(Event::ElementLost { partition: wait.homes.awaited[0] });
                }
                self.remove(number);
                if !gone {
                    context.sessions.resume(ticket, Parked::Element);
                }
                context.sessions.lose(ticket, context.out);
            }
            Some(Value::Null) if !gone => self.ask_next(number, None, now),
            Some(Value::Simple(ids)) if !gone => self.ask_next(number, Some(ids), now),
            Some(_) if is_refused && !gone => {
                self.set(number, State::Unasked, Some(now.plus(RETRY_AFTER)));
            }
            Some(_) if !gone => {
                self.reply(number, |reply| reply.raw(response), context);
            }
            Some(_) if is_refused && wait.puts_back => {
                self.set(number, State::Ready, Some(now.plus(RETRY_AFTER)));
            }
            Some(value) => self.put_back(number, value, now),
        }
    }
}

/// Whether a command waits if its keys have nothing for it.
#[inline]
pub(in crate::engine::clients) fn blocks(Asked { spec, args, .. }: &Asked<'_>) -> bool {
    spec.scope == Scope::Write && spec.waits_for_element() || spec.wait_for_entries(args).is_some()
}

/// The reply after a timeout.
pub(in crate::engine::clients) fn put_nothing(reply: &mut Reply<'_>) {
    reply.null_array();
}

/// The reply after CLIENT UNBLOCK with ERROR.
pub(super) fn put_unblocked(reply: &mut Reply<'_>) {
    reply.error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
}

/// Whether an error says that nothing was done because a leader was missing or lost.
pub(super) fn is_temporary(error: &[u8]) -> bool {
    error.starts_with(b"CLUSTERDOWN") || error.starts_with(b"TRYAGAIN")
}

/// Sends a question to the leader. Without `args`, it takes an earlier one back.
fn send(
    (partition, Place { series, place }): (PartitionId, Place),
    number: u64,
    wait: &Wait,
    args: &[u8],
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) {
    let keyspace = wait.command.keyspace;
    let waited = wait.since.map_or(Span(0), |since| context.now.mono.since(since));
    let rank = wait.rank_for(partition, context);
    let question = Question::Elements { series, place, number, waited, rank, keyspace, args };
    let engine = context.config.engine;
    let boot = context.boot;
    partitions.ask(&Query { partition, engine, boot, question }, context);
}
