//! Linearizable reads: when a leader may answer one.
//!
//! A read adds nothing to the log. The leader answers it from its store, once five things hold:
//!
//! 1. **It still led when the read arrived.** Either its lease held then, or a majority has since
//!    confirmed a round of messages (as in `ReadIndex`). `raft::lease` says why each is a proof.
//! 2. **The store has every earlier write of the read's keys.** That includes the entries that a
//!    new leader has inherited. Writes of other keys hold up no read: see [`Replica::needed_by`].
//! 3. **None of its keys is overdue**: past its deadline by the log clock, but not yet by the
//!    applied stamp. Otherwise the read waits for a new entry: see
//!    [`expiry`](crate::replica::memory::expiry).
//! 4. **No earlier read of its client still needs this leader**: see
//!    [`read_order`](super::read_order).
//! 5. **The earlier writes of its client are committed**: see [`Manner::AfterWrites`].
//!
//! Usually all five hold on arrival, and [`Replica::accept_read`] answers at once. Otherwise the
//! read waits in [`Reads`]. It reads the store at its [`Position`] in the log, so it sees no write
//! that its client has sent later. It keeps that answer until [`Replica::serve_reads`] may send it.
//! A leader that is deposed first passes the read on, by [`Replica::give_back`].

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::command::spec::flag;
use crate::command::{self, LongCommand, LongResult, Scope, Spec};
use crate::context::{Context, Origin, Request};
use crate::entry::Forwarded;
use crate::ids::{Index, Keyspace};
use crate::message::{Fate, Manner};
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::forwarding::{OVERTAKEN, Outbox};
use crate::replica::read::changes::anyone_tells;
use crate::replica::read::read_order::{LatestReads, PASSED};
use crate::replica::write::step_down;
use crate::reply_budget::ReplyBudget;
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::session::Holding;
use crate::time::WallTime;

/// The expected size of the first reads, in bytes.
const FIRST_FIND: usize = 4 << 10;

/// A position in the log: before operation `place` of the entry at `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) index: Index,
    pub(crate) place: u32,
}

impl Position {
    /// The position after a whole entry.
    pub(crate) fn after(index: Index) -> Self {
        Self { index, place: u32::MAX }
    }
}

/// The rounds of messages by which a leader without a lease confirms reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rounds {
    /// Counts the reads that have needed a round.
    pub asked: u64,
    /// The round that the last of them needs.
    pub asked_round: u64,
    /// The newest round that counts as confirmed in this term.
    pub confirmed: u64,
}

/// A read that cannot be answered yet.
#[derive(Debug)]
pub(crate) struct WaitingRead {
    pub(in crate::replica) origin: Origin,
    pub(in crate::replica) spec: &'static Spec,
    pub(in crate::replica) keyspace: Keyspace,
    pub(in crate::replica) proto: Proto,
    /// [`Args::put`].
    pub(in crate::replica) args: Vec<u8>,
    /// The position at which it reads the store. It never falls from one waiting read to the next.
    position: Position,
    /// The log clock when it arrived. Writes that its client has sent since are no earlier,
    /// so the read never has to wait for the time to pass them.
    arrived: WallTime,
    /// The first entry that may hold such a write.
    next_entry: Index,
    /// See [`Request::forwarded`].
    forwarded: Option<Forwarded>,
    /// Its id and attempt, while it is only the copy of a read that is open in the outbox.
    in_outbox: Option<(u64, u64)>,
    state: State,
    /// The round to confirm before it is answered; 0 if the lease held, or once it is confirmed.
    pub(in crate::replica) round: u64,
    manner: Manner,
    /// The entry to commit before it is answered; 0 if there is none, or once it is committed.
    pub(in crate::replica) follows: Index,
}

/// The place of a read that begins to wait. [`WaitingRead`] describes the fields.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    position: Position,
    arrived: WallTime,
    next_entry: Index,
    follows: Index,
}

/// How far a waiting read is.
#[derive(Debug)]
enum State {
    /// It has not read the store.
    Waits,
    /// It runs outside of turns, under this number.
    Runs(u64),
    /// This is its reply, with its hits and misses.
    Found(Vec<u8>, command::Found),
    /// The same, as [`Context::reply_to_long`] takes it.
    Ran(Vec<u8>, command::Found),
}

/// The result of a read in the store.
pub(in crate::replica) enum Found {
    /// This reply, with its hits and misses.
    ForwardReply(Vec<u8>, command::Found),
    /// Nothing, until the applied stamp has reached the deadline of an overdue key, or a script,
    /// lock or loan has ended.
    MustWait,
    /// Nothing yet: the command takes longer than a turn may.
    Long(Box<LongCommand>),
    /// Nothing yet: its script takes longer than a turn may.
    Script,
}

impl WaitingRead {
    pub(in crate::replica) fn memory(&self) -> usize {
        size_of::<Self>() + self.args.capacity()
    }

    /// Whether it runs outside of turns under this number.
    fn runs_as(&self, number: u64) -> bool {
        matches!(self.state, State::Runs(run) if run == number)
    }

    fn found_bytes(&self) -> usize {
        match &self.state {
            State::Found(bytes, _) | State::Ran(bytes, _) => bytes.len(),
            State::Waits | State::Runs(_) => 0,
        }
    }

    /// Whether it has not read the store yet, or still awaits a round or a commit.
    pub(in crate::replica) fn needs_leader(&self) -> bool {
        self.round > 0 || self.follows > Index(0) || matches!(self.state, State::Waits)
    }

    /// Whether it needs the leader, or an earlier read of its client does. Call it for all reads in
    /// their order.
    fn is_unfinished(&self, earlier: &mut LatestReads) -> bool {
        if self.needs_leader() {
            earlier.add(self.origin, self.spec);
        }
        self.needs_leader() || earlier.has_any(self.origin, self.spec)
    }

    fn new(request: &Request<'_>, arrival: Arrival, state: State, round: u64) -> Self {
        let args = request.args.encoded();
        let Request { origin, spec, keyspace, proto, forwarded, manner, .. } = *request;
        let Arrival { position, arrived, next_entry, follows } = arrival;
        Self {
            origin,
            spec,
            keyspace,
            proto,
            args,
            position,
            arrived,
            next_entry,
            forwarded,
            in_outbox: None,
            state,
            round,
            manner,
            follows,
        }
    }
}

/// The reads of a replica that are not answered yet.
#[derive(Debug)]
pub(crate) struct Reads {
    waiting: Vec<WaitingRead>,
    /// Whether any of them may have to look at the store.
    may_look: bool,
    /// Those that still need this replica to lead. Later reads of their clients wait for them.
    unfinished: LatestReads,
    /// Bytes in the replies of waiting reads.
    pub(in crate::replica) found_bytes: usize,
    /// The expected size of the next reads.
    pub(super) finds: ReplyBudget,
    /// The round that this turn's reads share; 0 if none was begun.
    turn_round: u64,
    /// Counts the reads and queries that have needed a round, and names the round of the last.
    pub(in crate::replica) asked: u64,
    pub(super) asked_round: u64,
}

impl Default for Reads {
    fn default() -> Self {
        let finds = ReplyBudget::new(FIRST_FIND, 1);
        let unfinished = LatestReads::default();
        Self {
            waiting: Vec::new(),
            may_look: false,
            unfinished,
            found_bytes: 0,
            finds,
            turn_round: 0,
            asked: 0,
            asked_round: 0,
        }
    }
}

impl Reads {
    pub(in crate::replica) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(in crate::replica) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether the reply to one more read is likely to fit into a budget, in bytes. Reads that
    /// run outside of turns do not count: they may take seconds, and must not keep others out.
    pub(in crate::replica) fn fits(&self, budget: usize) -> bool {
        let fits_beside = |open| self.finds.fits(open, self.found_bytes, budget);
        if fits_beside(self.len()) {
            return true;
        }
        fits_beside(0) && fits_beside(self.len() - self.running().count())
    }

    /// What the reads hold.
    pub(in crate::replica) fn holding(&self) -> Holding {
        let commands = self.waiting.iter().map(WaitingRead::memory).sum();
        Holding { commands, replies: self.found_bytes, ..Holding::default() }
    }

    /// Keeps the reply of a read that has to wait.
    fn keep(
        &mut self,
        mut bytes: Vec<u8>,
        found: command::Found,
        context: &mut Context<'_>,
    ) -> State {
        bytes.shrink_to(FIRST_FIND + bytes.len());
        self.found_bytes += bytes.len();
        context.sessions.headroom.take(bytes.len());
        State::Found(bytes, found)
    }

    /// Makes an error the reply of the reads that wait for a position after `reachable`.
    pub(in crate::replica) fn fail_beyond(
        &mut self,
        reachable: Position,
        error: &str,
        context: &mut Context<'_>,
    ) {
        let mut reads = core::mem::take(&mut self.waiting);
        for read in &mut reads {
            if matches!(read.state, State::Waits) && read.position > reachable {
                let mut bytes = Vec::new();
                Reply::new(&mut bytes, read.proto).error(error);
                read.state = self.keep(bytes, command::Found::default(), context);
            }
        }
        self.waiting = reads;
    }

    /// Whether any read still needs this replica to lead.
    pub(in crate::replica) fn needs_leader(&self) -> bool {
        self.waiting.iter().any(WaitingRead::needs_leader)
    }

    /// Whether the client of a command has an earlier read that needs this replica to lead.
    pub(in crate::replica) fn has_unfinished(&self, origin: Origin) -> bool {
        let Some(own) = origin.ticket() else { return false };
        let is_earlier = |read: &&WaitingRead| {
            read.origin.client() == origin.client()
                && read.origin.ticket().is_some_and(|it| it.sequence < own.sequence)
        };
        self.waiting.iter().filter(is_earlier).any(WaitingRead::needs_leader)
    }

    /// Returns whether a new read waits at `place`, and needs this replica to lead. It then stays
    /// open in the outbox, with this id and attempt.
    pub(in crate::replica) fn leave_open(&mut self, place: usize, name: (u64, u64)) -> bool {
        let Some(read) = self.waiting.get_mut(place) else { return false };
        read.in_outbox = self.unfinished.has_any(read.origin, read.spec).then_some(name);
        read.in_outbox.is_some()
    }

    /// Later reads need a round of their own. A round proves nothing for a read that arrives after
    /// its messages have left.
    pub(in crate::replica) fn end_turn(&mut self) {
        self.turn_round = 0;
    }

    /// Takes all reads out, because the replica ends.
    pub(in crate::replica) fn take_waiting(&mut self) -> Vec<WaitingRead> {
        core::mem::take(&mut self.waiting)
    }

    /// The batch moves from the index `before` to `after`.
    pub(in crate::replica) fn move_reads(&mut self, before: Index, after: Index) {
        let indexes =
            self.waiting.iter_mut().flat_map(|it| [&mut it.position.index, &mut it.follows]);
        indexes.filter(|index| **index == before).for_each(|index| *index = after);
    }

    /// A read that ran outside of turns has its reply.
    pub(in crate::replica) fn on_done(
        &mut self,
        number: u64,
        result: LongResult,
        context: &mut Context<'_>,
    ) {
        // The replica may have lost its leadership since, and returned its reads.
        let read = self.waiting.iter_mut().find(|read| read.runs_as(number));
        let Some(read) = read else { return };
        self.found_bytes += result.reply.as_ref().map_or(0, Vec::len);
        context.sessions.headroom.take(result.reply.as_ref().map_or(0, Vec::len));
        read.state = result.reply.map_or(State::Waits, |reply| State::Ran(reply, result.found));
        self.may_look = true;
    }

    /// The read that runs under a number, unless the replica has returned it.
    pub(in crate::replica) fn numbered(&self, number: u64) -> Option<&WaitingRead> {
        self.waiting.iter().find(|read| read.runs_as(number))
    }

    /// The script of a read has ended: with a reply, or at a key that is overdue.
    pub(in crate::replica) fn end_script(
        &mut self,
        number: u64,
        reply: Option<Vec<u8>>,
        found: command::Found,
    ) {
        let state = reply.map_or(State::Waits, |reply| State::Found(reply, found));
        self.end_run(number, state);
    }

    /// The same with a reply that [`Origin::prepare`] has made.
    pub(in crate::replica) fn end_script_with_long(
        &mut self,
        number: u64,
        reply: Vec<u8>,
        found: command::Found,
    ) {
        self.end_run(number, State::Ran(reply, found));
    }

    fn end_run(&mut self, number: u64, state: State) {
        let read = self.waiting.iter_mut().find(|read| read.runs_as(number));
        let read = read.expect("its script has just run");
        read.state = state;
        self.found_bytes += read.found_bytes();
        self.may_look = true;
    }

    /// The reads that run outside of turns.
    pub(in crate::replica) fn running(&self) -> impl Iterator<Item = Origin> {
        let runs = |read: &&WaitingRead| matches!(read.state, State::Runs(_));
        self.waiting.iter().filter(runs).map(|read| read.origin)
    }

    /// Takes out the reads that only a leader can finish, and the later ones of their clients. The
    /// others have seen the store under a confirmed leadership, so their replies stay true.
    fn take_unfinished(&mut self, corrupt: bool) -> Vec<WaitingRead> {
        self.unfinished.clear();
        let mut unfinished = LatestReads::default();
        // No reply from wrong keys may leave.
        let open = |read: &mut WaitingRead| corrupt || read.is_unfinished(&mut unfinished);
        let taken: Vec<WaitingRead> = self.waiting.extract_if(.., open).collect();
        self.found_bytes -= taken.iter().map(WaitingRead::found_bytes).sum::<usize>();
        taken
    }

    /// The round of this turn, which all its reads share.
    pub(in crate::replica) fn round_of_turn(&mut self, base: &mut Base) -> u64 {
        if self.turn_round == 0 {
            self.turn_round = base.raft.begin_round();
        }
        self.asked += 1;
        self.asked_round = self.turn_round;
        self.turn_round
    }

    /// See [`ReplicaView::rounds`](crate::ReplicaView::rounds).
    pub(crate) fn rounds(&self, base: &Base) -> Rounds {
        let Self { asked, asked_round, .. } = *self;
        Rounds { asked, asked_round, confirmed: base.raft.confirmed_round() }
    }
}

impl Base {
    /// The entry that has to be committed before a command is answered, or 0.
    #[inline(always)]
    fn followed_by(&self, request: &Request<'_>) -> Index {
        let last = (request.manner == Manner::AfterWrites).then(|| self.last_write());
        last.filter(|last| *last > self.raft.commit()).unwrap_or(Index(0))
    }

    /// A read waits for `position`. If that is the end of this turn's batch, no later write may
    /// join the batch, because the read would see that write.
    fn close_batch_for(&mut self, position: Position) {
        self.batch.awaited |= position == Position::after(self.batch_index());
    }
}

impl Replica {
    /// Whether the read with this number still runs outside of turns.
    pub(crate) fn runs_read(&self, number: u64) -> bool {
        self.reads.numbered(number).is_some()
    }

    /// Answers a read, or keeps it until that is possible.
    pub(crate) fn accept_read(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        assert!(self.base.raft.leads(), "only a leader answers linearizable reads");
        self.commands += 1;
        if anyone_tells(request) {
            return self.tell_changes(request, context);
        }
        let has_lease = self.lease.covers_read(&mut self.base, &mut self.reads, context);
        if request.spec.has(flag::PUBSUB) {
            return self.accept_channel_command(request, context);
        }
        if request.spec.keys.is_empty() && self.kills_scripts(request, context) {
            return;
        }
        self.prepare_tracing(request, context);
        if request.spec.runs_script() {
            self.note_skew(context);
        }

        let needed = self.needed_by(request.spec, &request.args);
        let has_needed_writes = needed <= Position::after(self.base.applied);
        let is_next =
            self.reads.is_empty() || !self.reads.unfinished.has_any(request.origin, request.spec);
        let is_next = is_next && self.base.followed_by(request) == Index(0);
        // Even without a lease, the read looks at the store now. Only its reply has to wait.
        match has_needed_writes.then(|| self.look(request, None, context)) {
            Some(Found::ForwardReply(bytes, lookups)) if has_lease && is_next => {
                context.reply_to_read(self.base.id, request.origin, &bytes, lookups);
                *context.scratch = bytes;
            }
            found => self.keep_read(request, needed, found, has_lease, context),
        }
    }

    /// Queues a command of Pub/Sub. It reads no key, so it waits only for the writes of its client.
    #[inline]
    fn accept_channel_command(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        let arrival = Arrival {
            position: Position::after(self.base.applied),
            arrived: self.base.applied_at(),
            next_entry: self.base.batch_index(),
            follows: self.base.followed_by(request),
        };
        let command = WaitingRead::new(request, arrival, State::Waits, 0);
        context.sessions.headroom.take(command.memory());
        self.channels.accept(command);
    }

    /// Keeps a read that waits for a position, a round, or its own end. It has `found` this so far.
    #[inline(never)]
    fn keep_read(
        &mut self,
        request: &Request<'_>,
        mut position: Position,
        found: Option<Found>,
        has_lease: bool,
        context: &mut Context<'_>,
    ) {
        let state = match found {
            None => State::Waits,
            Some(Found::ForwardReply(bytes, lookups)) => self.reads.keep(bytes, lookups, context),
            Some(Found::Long(command)) => {
                State::Runs(self.run_apart(command, request.origin, context))
            }
            Some(Found::Script) => State::Runs(self.run_script_later(context)),
            Some(Found::MustWait) => {
                position = self.propose_for_waiting_read(context);
                State::Waits
            }
        };
        let round = if has_lease { 0 } else { self.reads.round_of_turn(&mut self.base) };

        // Reads look at the store in the order of their arrival, which `look_up` relies on.
        let earlier = if self.reads.may_look { &self.reads.waiting[..] } else { &[] };
        let previous = earlier.iter().rev().find(|read| matches!(read.state, State::Waits));
        position = previous.map_or(position, |read| position.max(read.position));
        self.base.close_batch_for(position);
        self.reads.may_look |= matches!(state, State::Waits);

        let arrived = self.base.clock(context);
        let follows = self.base.followed_by(request);
        let arrival = Arrival { position, arrived, next_entry: self.base.batch_index(), follows };
        context.sessions.headroom.take(request.args.encoded_len());
        let read = WaitingRead::new(request, arrival, state, round);
        if read.needs_leader() {
            self.reads.unfinished.add(read.origin, read.spec);
        }
        self.reads.waiting.push(read);
    }

    /// The position after the last write that may change the keys of the read.
    ///
    /// Writes that are not committed count too. The client of the read may have sent one of them,
    /// and an earlier leader may have acknowledged one that this leader has inherited.
    pub(in crate::replica) fn needed_by(&self, spec: &Spec, args: &Args<'_>) -> Position {
        let last = self.base.raft.log.last();
        let mut needed = self.touched.last_write_of_all();
        // A new leader has not recorded the keys in the entries that it inherited.
        if let Some(leading) = self.base.raft.leading()
            && leading.inherited > self.base.applied
        {
            needed = needed.max(leading.inherited);
        }
        needed = if spec.is_plain {
            needed.max(self.touched.last_write(args.at(1)))
        } else {
            self.needed_by_keys(needed, spec, args)
        };
        if needed <= last || self.base.batch.is_empty() {
            return Position::after(needed.min(last));
        }
        let index = self.base.batch_index();
        // The batch may still take writes, which this read must not see.
        Position { index, place: self.base.batch.len() as u32 }
    }

    /// The last entry that may change any of several keys, if it comes after `needed`.
    #[inline(never)]
    fn needed_by_keys(&self, mut needed: Index, spec: &Spec, args: &Args<'_>) -> Index {
        let last = self.base.last_write();
        // A read that does not name all its keys may depend on any write.
        let names_none = spec.keys.is_empty() && spec.scope != Scope::Exec;
        if names_none || spec.runs_script() || !command::patterns(spec, args).is_empty() {
            needed = last;
        }
        command::reads_any(spec, args, |name| {
            needed = needed.max(name.map_or(last, |name| self.touched.last_write(name)));
            false
        });
        needed
    }

    /// Proposes an entry for a read that must wait. Its stamp lets the overdue keys expire. Returns
    /// the position after it, or after the last entry if this leader may append nothing.
    fn propose_for_waiting_read(&mut self, context: &mut Context<'_>) -> Position {
        // A successor obeys `TimeoutNow` only if its log still ends where that order says.
        let may_append = self.base.raft.leading().is_some_and(|leading| !leading.has_ordered())
            && !self.base.is_corrupt();
        let entry = if may_append { self.push_expiry(context) } else { self.base.raft.log.last() };
        Position::after(entry)
    }

    /// Lets the reads that waited for `position` read the store.
    pub(in crate::replica) fn look_up(&mut self, position: Position, context: &mut Context<'_>) {
        if !self.reads.may_look {
            return;
        }
        let mut reads = core::mem::take(&mut self.reads.waiting);
        let mut buffer = ArgsBuffer::default();
        // Positions never fall, so the first read that has to wait ends the search.
        let mut waiting = reads.iter_mut().filter(|read| matches!(read.state, State::Waits));
        while let Some(read) = waiting.next().filter(|read| read.position <= position) {
            let args = buffer.decode(&read.args).expect("it was encoded here");
            let WaitingRead { origin, spec, keyspace, proto, arrived, forwarded, manner, .. } =
                *read;
            let request = Request { origin, spec, keyspace, proto, args, forwarded, manner };
            read.state = match self.look(&request, Some(arrived), context) {
                Found::ForwardReply(bytes, lookups) => self.reads.keep(bytes, lookups, context),
                Found::Long(command) => State::Runs(self.run_apart(command, origin, context)),
                Found::Script => State::Runs(self.run_script_later(context)),
                Found::MustWait => State::Waits,
            };
        }
        self.reads.may_look = reads.iter().rev().any(|read| matches!(read.state, State::Waits));
        self.reads.waiting = reads;
    }

    /// Answers the reads that are ready. Returns those that need a leader to the outbox, if this
    /// replica no longer is one.
    pub(in crate::replica) fn serve_reads(
        &mut self,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        if self.reads.is_empty() {
            return;
        }
        step_down::all(self, outbox, context);
        self.reads.unfinished.clear();
        let waiting = core::mem::take(&mut self.reads.waiting);
        let confirmed = self.base.raft.confirmed_round();
        // A read that has met an overdue key looks again before each later write, which may be its
        // client's. Only after the last one does it need an entry of its own.
        let is_last = self.base.applied == self.base.raft.log.last() && self.base.batch.is_empty();
        for mut read in waiting {
            if read.round <= confirmed {
                read.round = 0;
            }
            if read.follows <= self.base.raft.commit() {
                read.follows = Index(0);
            }
            let is_final = !read.is_unfinished(&mut self.reads.unfinished);
            // The reply of a copy counts only if the outbox hands the read over.
            if let Some(name) = read.in_outbox.take_if(|_| is_final)
                && !outbox.hand_over(self.base.id, name, context)
            {
                self.reads.found_bytes -= read.found_bytes();
                continue;
            }
            match &mut read.state {
                State::Found(found, lookups) if is_final => {
                    self.reads.found_bytes -= found.len();
                    context.reply_to_read(self.base.id, read.origin, found, *lookups);
                }
                State::Ran(found, lookups) if is_final => {
                    self.reads.found_bytes -= found.len();
                    context.count_lookups(read.origin, (lookups.hits, lookups.misses));
                    context.reply_to_long(read.origin, core::mem::take(found));
                }
                State::Waits if is_last && read.position <= Position::after(self.base.applied) => {
                    read.position = self.propose_for_waiting_read(context);
                    self.base.close_batch_for(read.position);
                    self.reads.waiting.push(read);
                }
                State::Found(..) | State::Ran(..) | State::Runs(_) | State::Waits => {
                    self.reads.waiting.push(read);
                }
            }
        }
        // Reads may have asked for another entry in this turn.
        self.propose_batch(context);
    }

    /// Returns the reads and the commands on channels that only a leader can finish.
    pub(in crate::replica) fn return_reads(
        &mut self,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        let mut waiting = self.reads.take_unfinished(self.base.is_corrupt());
        waiting.append(&mut self.channels.take_waiting());
        if !waiting.is_empty() {
            self.give_back(waiting, outbox, context);
        }
    }

    /// Whether a later write of its client may have been applied before a waiting read.
    fn is_overtaken(&self, read: &WaitingRead, context: &Context<'_>) -> bool {
        let reached = self.position();
        let is_ahead = matches!(read.state, State::Waits) && read.position >= reached;
        match read.origin {
            _ if is_ahead || reached.index < read.next_entry => false,
            _ if read.spec.has(flag::PUBSUB) => false,
            Origin::Client(ticket) => context.sessions.writes_after(ticket),
            Origin::Engine(engine, ticket) => {
                context.sessions.handed_writes.has_later(engine, ticket)
            }
            Origin::None | Origin::Peer { .. } => false,
        }
    }

    /// Passes reads on to the next leader, or returns them to the node that forwarded them.
    pub(in crate::replica) fn give_back(
        &mut self,
        waiting: Vec<WaitingRead>,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        let term = self.base.raft.term();
        let leader = self.base.raft.leader();
        let mut buffer = ArgsBuffer::default();
        let sent = outbox.commands().sent_reads();
        // A read that is still open in the outbox is repeated from there.
        for read in waiting.into_iter().filter(|read| read.in_outbox.is_none()) {
            match read.origin {
                Origin::Peer { .. } => {
                    context.not_taken(self.base.id, read.origin, Fate::Overwritten, term, leader);
                }
                Origin::None => {}
                Origin::Client(_) | Origin::Engine(..) => {
                    let args = buffer.decode(&read.args).expect("it was encoded here");
                    let overtaken = read.forwarded.is_some() || self.is_overtaken(&read, context);
                    let WaitingRead { origin, spec, keyspace, proto, manner, .. } = read;
                    // A repeated read must not see a newer state than its place allows.
                    if overtaken || sent.has_later(origin, spec) {
                        let text = if overtaken { OVERTAKEN } else { PASSED };
                        context.reply_to(self.base.id, origin, proto, |reply| reply.error(text));
                        continue;
                    }
                    let forwarded = None;
                    let request =
                        Request { origin, spec, keyspace, proto, args, forwarded, manner };
                    if !self.recalled.add(&request, context) {
                        outbox.push(&request, context);
                    }
                }
            }
        }
    }
}
