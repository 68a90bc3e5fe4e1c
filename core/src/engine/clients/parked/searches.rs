//! Drives the commands on search indexes, round by round. [`Inquiry`] says what each round asks.
//!
//! A step is an ordinary read, and partitions keep no state between rounds. So a command survives a
//! failover.
//!
//! **Invariant: all rounds of a reply ask one partitioning.** A command rests while a resharding
//! switches, and then begins again.
//!
//! **Invariant: the hits of all partitions held at one moment.** The round that ranks them is a
//! pass with [`Horizons`]. If the index keeps changing, the query runs at the coordinator instead.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::access::Denied;
use crate::command::connection::{Refusals, put_denied};
use crate::command::{
    FT_CURSOR, Horizons, Inquiry, Merge, Question, Reach, SEARCH_REPLACED, SEARCH_STEPS_AN_ITEM,
    SearchNext as Next, StepLimit, dated_replies,
};
use crate::context::Context;
use crate::engine::clients::parked::cursors::Cursors;
use crate::engine::clients::route::router::{Router, refuses_copies};
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::engine::reshard::Resharding;
use crate::engine::users::Users;
use crate::ids::{ClientId, PartitionId};
use crate::message::{Agreed, Manner};
use crate::resp::{ArgsBuffer, Reply};
use crate::ring::Level;
use crate::session::{LOST, PARTIAL, Parked};
use crate::store::INDEXED_KEYSPACE;
use crate::time::{Instant, Span};

/// The time before a command asks again for an index that is being built, or for its turn among
/// slow queries. It doubles.
const FIRST_PAUSE: Span = Span::millis(1);
const LONGEST_PAUSE: Span = Span::millis(64);
/// A query goes to the coordinator after this many rankings with a conflict.
const MAX_CONFLICTS: u32 = 4;
/// The rounds that begin in one turn. Each step here may take a part of a turn.
const ROUNDS_A_TURN: usize = 4;

/// A client that has closed its socket looks like one that has only finished sending.
const ABANDONED: &[u8] = b"-ERR The query is slow, and its client has closed its side\r\n";
const MALFORMED: &[u8] = b"-ERR a partition has sent a malformed reply to a search\r\n";

/// The open commands of one engine's clients.
#[derive(Debug, Default)]
pub(in crate::engine) struct Searches {
    open: BTreeMap<ClientId, Search>,
    /// Those that wait only for the time of their next round.
    unsent: BTreeSet<(Instant, ClientId)>,
    horizons: Horizons,
    pub(in crate::engine::clients) cursors: Cursors,
}

#[derive(Debug)]
struct Search {
    command: StoredCommand,
    inquiry: Inquiry,
    /// Whether its user may not use every index.
    is_restricted: bool,
    /// Whether a round is on its way.
    is_asking: bool,
    /// The partitions that it asks, if their replies are dated.
    dated: Vec<PartitionId>,
    /// The horizons when it began.
    horizons: Horizons,
    conflicts: u32,
    /// Whether its client has closed its side behind further commands.
    waits_no_longer: bool,
    /// Whether DD may have deleted keys.
    has_deleted: bool,
    /// When it first had to pause, the length of its last pause, and the end of that.
    paused_since: Option<Instant>,
    pause: Span,
    not_before: Instant,
}

impl Searches {
    /// Parks a command. It begins after the earlier replies of its client.
    pub(in crate::engine::clients) fn begin(
        &mut self,
        asked: &Asked<'_>,
        users: &Users,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, ticket, proto, .. } = *asked;
        if spec.id == FT_CURSOR {
            return self.cursors.begin(asked, users, context);
        }
        let is_eventual = context.ring.eventual_keyspaces().has(asked.keyspace);
        let may_have_index = asked.keyspace == INDEXED_KEYSPACE && !is_eventual;
        if !may_have_index {
            return context.reply_bytes(ticket, &Inquiry::without_index(spec.id, args, proto));
        }
        if refuses_copies(asked, context.partitioning.partitions() as usize, context) {
            return;
        }
        if let Some(error) = self.cursors.refusal(asked, users, context) {
            return context.reply_bytes(ticket, error);
        }
        let is_restricted = !may_use(asked, Reach::ANY, false, users, context);
        let inquiry = match inquiry_of(asked, is_restricted, context) {
            Ok(inquiry) => inquiry,
            Err(error) => return context.reply_bytes(ticket, &error),
        };
        let command = StoredCommand::new(asked);
        context.sessions.headroom.take(command.memory());
        context.sessions.park(ticket, Parked::Search);
        let search = Search {
            command,
            inquiry,
            is_restricted,
            is_asking: false,
            dated: Vec::new(),
            horizons: Horizons::default(),
            conflicts: 0,
            waits_no_longer: false,
            has_deleted: false,
            paused_since: None,
            pause: FIRST_PAUSE,
            not_before: Instant(0),
        };
        self.open.insert(ticket.client, search);
    }

    /// The next round of a client can begin, after its pause.
    pub(super) fn start(&mut self, client: ClientId, now: Instant) {
        self.unsent.insert((self.open[&client].not_before.max(now), client));
    }

    /// When a turn is needed even if nothing arrives.
    #[inline]
    pub(in crate::engine) fn wake(&self, is_paused: bool) -> Option<Instant> {
        self.next_round(is_paused).into_iter().chain(self.cursors.wake()).min()
    }

    #[inline]
    fn next_round(&self, is_paused: bool) -> Option<Instant> {
        self.unsent.first().filter(|_| !is_paused).map(|(at, _)| *at)
    }

    /// Begins the rounds of this turn.
    #[inline]
    pub(in crate::engine) fn go_on(
        &mut self,
        router: &Router,
        resharding: &Resharding,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        self.cursors.expire(now);
        for _ in 0..ROUNDS_A_TURN.min(self.unsent.len()) {
            if self.next_round(resharding.is_paused(now)).is_none_or(|at| at > now) {
                break;
            }
            let (_, client) = self.unsent.pop_first().expect("it was just seen");
            self.open.get_mut(&client).expect("an unsent one is open").ask(
                (router, &self.horizons),
                partitions,
                context,
            );
        }
    }

    /// Takes the replies to a round. Returns a change that the partitions can apply now, or
    /// a query for the coordinator.
    pub(super) fn take(
        &mut self,
        client: ClientId,
        replies: &[u8],
        users: &Users,
        refusals: &mut Refusals,
        context: &mut Context<'_>,
    ) -> Option<StoredCommand> {
        let mut search = self.open.remove(&client).expect("it was parked here");
        let ticket = search.command.ticket;
        let reply = match search.take(replies, (users, &mut self.horizons), context) {
            Next::Round if search.conflicts == MAX_CONFLICTS => return Some(search.command),
            Next::Round => None,
            Next::Slow | Next::Busy if search.is_abandoned(context) => {
                Some(search.failure(ABANDONED.to_vec()))
            }
            Next::Slow => {
                // A query that has its turn goes before those that wait for theirs.
                search.pause = FIRST_PAUSE;
                None
            }
            Next::Busy => {
                search.rest(context.now.mono);
                None
            }
            Next::Building(building) => search.pause(context, |reply| building.put(reply)),
            Next::Replaced => search.pause(context, |reply| reply.error(SEARCH_REPLACED)),
            Next::Denied => Some(search.failure(search.deny(refusals, context))),
            Next::Drop => return Some(search.command),
            Next::Reply(reply) => Some(reply),
            Next::Failed(error) => Some(search.failure(error)),
        };
        if let Some(reply) = reply {
            let mut buffer = ArgsBuffer::default();
            self.cursors.deliver(&search.command.asked(&mut buffer), &reply, users, context);
        } else {
            context.sessions.headroom.take(search.inquiry.memory());
            context.sessions.park(ticket, Parked::Search);
            self.open.insert(client, search);
        }
        None
    }

    pub(in crate::engine) fn client_waits_no_longer(&mut self, client: ClientId) {
        if let Some(search) = self.open.get_mut(&client) {
            search.waits_no_longer = true;
        }
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.open.remove(&client);
        self.unsent.retain(|(_, other)| *other != client);
    }

    /// The number of commands that have no round on its way.
    pub(in crate::engine) fn resting(&self) -> usize {
        self.open.values().filter(|search| !search.is_asking).count()
    }

    pub(super) fn memory(&self) -> usize {
        let of_one = |search: &Search| search.command.memory() + search.inquiry.memory();
        self.open.values().map(of_one).sum::<usize>() + self.cursors.memory()
    }
}

impl Search {
    /// Sends the questions of the next round.
    fn ask(
        &mut self,
        (router, horizons): (&Router, &Horizons),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        assert!(!self.is_asking, "a round begins after the last one has ended");
        self.is_asking = true;
        if self.inquiry.partitioning() != context.partitioning {
            self.restart(context);
        }
        self.has_deleted |= self.inquiry.is_deleting();
        let StoredCommand { ticket, keyspace, proto, .. } = self.command;
        let mut buffer = ArgsBuffer::default();
        let quick = StepLimit::quick(&context.config.limits, context.partitioning);
        let questions = self.inquiry.questions(&self.command.args(&mut buffer), quick);
        // Only the coordinator of this level can run a query.
        let is_dated = self.inquiry.is_ranking()
            && context.ring.has_atomic_multi_key()
            && context.ring.level() >= Level::RELEASE_0_8;
        self.dated = questions.iter().filter(|_| is_dated).map(|it| it.partition).collect();
        if is_dated && !self.inquiry.is_amid_round() {
            self.horizons.clone_from(horizons);
        }
        let manner = if is_dated { Manner::Dated } else { Manner::Usual };
        let gather =
            context.sessions.split(ticket, Merge::Concat, proto, questions.len(), Vec::new());
        gather.expect("its client is connected").keep_apart(context.config.limits.result_bytes);
        for (part, Question { partition, spec, args }) in (0..).zip(questions) {
            let args = buffer.decode(&args).expect("it was encoded here");
            let agreed = Agreed { manner, ..Agreed::default() };
            let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
            router.ask(partition, &asked, part, &args, partitions, context);
        }
    }

    fn take(
        &mut self,
        replies: &[u8],
        (users, horizons): (&Users, &mut Horizons),
        context: &Context<'_>,
    ) -> Next {
        assert!(core::mem::take(&mut self.is_asking), "only a round has replies");
        if self.inquiry.partitioning() != context.partitioning {
            return Next::Round;
        }
        let (replies, dates): (Vec<_>, Vec<_>) = dated_replies(replies).into_iter().unzip();
        let mut has_conflict = false;
        for ((partition, date), reply) in self.dated.iter().zip(dates).zip(&replies) {
            date.inspect(|date| horizons.note(*partition, *date));
            let is_covered = date.is_some_and(|date| self.horizons.of(*partition).covers(date));
            has_conflict |= !is_covered && Inquiry::has_hits(reply);
        }
        if has_conflict {
            self.conflicts += 1;
            self.inquiry.repeat_round();
            return Next::Round;
        }
        let mut buffer = ArgsBuffer::default();
        let asked = &self.command.asked(&mut buffer);
        let writes = self.inquiry.writes_keys();
        let may_use = |reach: Reach<'_>| may_use(asked, reach, writes, users, context);
        let next = self.inquiry.take(&replies, &asked.args, may_use);
        if let Some(pinned) = self.inquiry.pinned(&asked.args) {
            self.command.replace(pinned);
        }
        next.unwrap_or_else(|Malformed| Next::Failed(MALFORMED.to_vec()))
    }

    /// Whether its client sends no more, as after a timeout.
    fn is_abandoned(&self, context: &Context<'_>) -> bool {
        let client = context.sessions.client(self.command.ticket.client).expect("it is open");
        self.waits_no_longer || client.closing
    }

    fn restart(&mut self, context: &Context<'_>) {
        let mut buffer = ArgsBuffer::default();
        let inquiry = inquiry_of(&self.command.asked(&mut buffer), self.is_restricted, context);
        self.inquiry = inquiry.expect("its arguments were checked");
    }

    /// Begins again after a pause. Returns the error of `give_up` once its request timeout is over.
    fn pause(
        &mut self,
        context: &Context<'_>,
        give_up: impl FnOnce(&mut Reply<'_>),
    ) -> Option<Vec<u8>> {
        let now = context.now.mono;
        if now.since(*self.paused_since.get_or_insert(now)) >= context.config.timing.request_timeout
        {
            let mut error = Vec::new();
            give_up(&mut Reply::new(&mut error, self.command.proto));
            return Some(self.failure(error));
        }
        self.rest(now);
        self.restart(context);
        None
    }

    fn rest(&mut self, now: Instant) {
        self.not_before = now.plus(self.pause);
        self.pause = Span(2 * self.pause.0).min(LONGEST_PAUSE);
    }

    fn deny(&self, refusals: &mut Refusals, context: &Context<'_>) -> Vec<u8> {
        let StoredCommand { spec, ticket, proto, .. } = self.command;
        let connection = &context.sessions.client(ticket.client).expect("it is open").connection;
        let denied = Denied::Key(1);
        let mut buffer = ArgsBuffer::default();
        refusals.note_command(
            spec,
            &self.command.args(&mut buffer),
            denied,
            connection,
            context.now,
        );
        let mut error = Vec::new();
        put_denied(spec, denied, connection.user(), &mut Reply::new(&mut error, proto));
        error
    }

    /// An error may claim that nothing was done, which is wrong once keys are deleted.
    fn failure(&self, error: Vec<u8>) -> Vec<u8> {
        if self.has_deleted && error != LOST {
            [b"-", PARTIAL, &error[1..]].concat()
        } else {
            error
        }
    }
}

fn inquiry_of(
    asked: &Asked<'_>,
    is_restricted: bool,
    context: &Context<'_>,
) -> Result<Inquiry, Vec<u8>> {
    let max = context.config.limits.result_bytes;
    let mut inquiry =
        Inquiry::begin(asked.spec, &asked.args, *context.partitioning, asked.proto, max)?;
    inquiry.merge_within((context.config.limits.steps as u64).saturating_mul(SEARCH_STEPS_AN_ITEM));
    if is_restricted {
        inquiry.identify_first();
    }
    Ok(inquiry)
}

/// Whether the user of a command may run it on an index.
fn may_use(
    asked: &Asked<'_>,
    reach: Reach<'_>,
    writes: bool,
    users: &Users,
    context: &Context<'_>,
) -> bool {
    let client = context.sessions.client(asked.ticket.client).expect("its command is open");
    let account = client.connection.account.as_ref().unwrap_or(users.accounts.default_account());
    client.connection.is_of_node
        || account.user.may_use_index(asked.spec, &asked.args, reach, writes)
}
