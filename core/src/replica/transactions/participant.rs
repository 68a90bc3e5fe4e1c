//! A leader's part in transactions across partitions: it locks keys, runs rounds in a draft, and
//! logs its write set. Nothing here has to survive, because the store has the locks.
//!
//! **Invariant: [`Participant::locks`] covers the keys that are locked at the end of the log.** So
//! the leader can hold back exactly the commands that its replicas would refuse.
//!
//! **Invariant: whatever has waited for one batch enters the log before the locks of the next**,
//! as far as the [backlog](crate::replica::write::backlog) has room.
//!
//! This is the participant of two-phase commit. [`Participant::take`] only notes the orders of the
//! coordinator. The end of a turn carries them out in three steps: [`unlock`] logs the write set of
//! the last batch, [`lock`] logs the locks of the next, and [`serve`] runs a round on applied
//! locks.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::bytes::Reader;
use crate::command::{self, Draft, Queued, Step, WriteSet};
use crate::context::{Context, Origin, Request};
use crate::entry::{self, Kind};
use crate::ids::{BatchId, Index, NodeId, PartitionId, Term};
use crate::message::{Fate, Finding, Order, Query, Question, Report};
use crate::replica::base::Base;
use crate::replica::snapshot::backup::Holds;
use crate::replica::sparing::awaited_disk;
use crate::replica::transactions::drafting::Drafting;
use crate::replica::transactions::submissions::Submissions;
use crate::replica::{Outbox, Replica};
use crate::resp::Proto;
use crate::ring::Level;
use crate::rope::{Bytes, Rope};
use crate::store::LockSet;
use crate::time::{Instant, Span};

/// Time between two reminders of the coordinator.
const REMIND_EVERY: Span = Span::millis(100);
/// Locks are stuck once the coordinator has not answered the reminders for this long.
const STUCK_AFTER: Span = Span::millis(1_000);

/// The state of one leader.
#[derive(Debug, Default)]
pub(crate) struct Participant {
    locked: Option<Locked>,
    /// The next round, until its locks are applied.
    round: Option<Round>,
    /// The last batch for which this leader has proposed locks.
    proposed: BatchId,
    /// Whether this turn has shown that fewer keys are locked than it seemed.
    has_fewer_locks: bool,
    /// Whether there are locks or a round. Other turns pay one comparison.
    pub(in crate::replica) is_active: bool,
}

/// The locks at the end of the log.
#[derive(Debug)]
struct Locked {
    /// `None` until a new leader has applied its inherited entries. Any key may be locked then.
    batch: Option<BatchId>,
    keys: Vec<u8>,
    /// When they began, or when the coordinator last said that their batch runs.
    since: Instant,
    remind_at: Instant,
    drafting: Option<Drafting>,
    /// The write set, until it is proposed.
    write_set: Option<Bytes>,
}

/// An [`Order::Round`] that owns its bytes.
#[derive(Debug)]
struct Round {
    asker: Asker,
    batch: BatchId,
    number: u32,
    locks: Vec<u8>,
    calls: Bytes,
}

/// The engine that gets the reports.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct Asker {
    node: NodeId,
    query: Query<'static>,
}

impl Asker {
    const QUESTION: Question<'static> = Question::Transaction(Order::Probe);

    pub(in crate::replica) fn new(node: NodeId, query: &Query<'_>) -> Self {
        Self { node, query: Query { question: Self::QUESTION, ..*query } }
    }

    /// This engine itself.
    fn own(partition: PartitionId, context: &Context<'_>) -> Self {
        let engine = context.config.engine;
        let boot = context.boot;
        let query = Query { partition, engine, boot, question: Self::QUESTION };
        Self { node: context.config.node, query }
    }

    fn tell(&self, report: Report<'_>, context: &mut Context<'_>) {
        context.reply_to_query(self.node, &self.query.reply(Finding::Transaction(report)));
    }
}

impl Locked {
    fn new(batch: Option<BatchId>, keys: Vec<u8>, since: Instant) -> Self {
        let remind_at = since.plus(REMIND_EVERY);
        Self { batch, keys, since, remind_at, drafting: None, write_set: None }
    }
}

impl Participant {
    #[inline]
    pub(in crate::replica) fn locks(&self) -> Option<LockSet<'_>> {
        self.locked.as_ref().map(|locked| LockSet(&locked.keys))
    }

    /// Whether a command that entered the log now might be refused there.
    #[inline]
    pub(in crate::replica) fn bars(&self, request: &Request<'_>) -> bool {
        self.locks().is_some_and(|keys| command::meets_locks(request.spec, &request.args, keys))
    }

    /// Whether commands still wait for the locks. After the request timeout, they get their error.
    /// For inherited locks, the request timeout begins once the new leader has applied them.
    pub(in crate::replica) fn is_patient(&self, context: &Context<'_>) -> bool {
        let ages = |locked: &&Locked| locked.batch.is_some();
        let age =
            self.locked.as_ref().filter(ages).map(|locked| context.now.mono.since(locked.since));
        age < Some(context.config.timing.request_timeout)
    }

    /// Whether a command has to wait for the end of the locks.
    pub(in crate::replica) fn delays(&self, request: &Request<'_>, context: &Context<'_>) -> bool {
        // Replicas never refuse a change of scripts, since old logs have those under locks.
        let meets_texts =
            || request.spec.uses_texts() && self.locks().is_some_and(LockSet::covers_all);
        (self.bars(request) || meets_texts()) && self.is_patient(context)
    }

    /// Bytes of the results that it keeps for the coordinator.
    pub(in crate::replica) fn result_bytes(&self) -> usize {
        self.drafting().map_or(0, Drafting::result_bytes)
    }

    fn drafting(&self) -> Option<&Drafting> {
        self.locked.as_ref()?.drafting.as_ref()
    }

    fn batch(&self) -> Option<BatchId> {
        self.locked.as_ref()?.batch
    }

    /// Whether it leads, and has locks of which the coordinator says nothing.
    pub(crate) fn has_stuck_locks(&self, now: Instant) -> bool {
        let locked = self.locked.as_ref().filter(|locked| locked.batch.is_some());
        locked.is_some_and(|locked| now.since(locked.since) >= STUCK_AFTER)
    }

    /// When an active participant needs a turn even if nothing arrives.
    pub(in crate::replica) fn deadline(&self, base: &Base, now: Instant) -> Option<Instant> {
        let Self { locked, round, has_fewer_locks, .. } = self;
        let can_work = match locked {
            Some(locked) => locked.write_set.is_some() && may_unlock(base),
            None => round.is_some() && may_propose(base),
        };
        let at = if *has_fewer_locks || can_work { now } else { locked.as_ref()?.remind_at };
        Some(at.max(Instant(now.0 + 1)))
    }

    /// A term begins, perhaps with the locks of an earlier leader.
    pub(in crate::replica) fn inherit(&mut self, base: &Base, now: Instant) {
        let log = &base.raft.log;
        let mut unapplied =
            (base.applied.0 + 1..=log.last().0).filter_map(|it| log.entry(Index(it)));
        // The entries of earlier leaders may still commit, and take locks that the store lacks now.
        let mut may_be_locked =
            || base.store.has_locks() || unapplied.any(|(_, bytes)| may_lock(bytes));
        let is_active = base.id != PartitionId::RING && may_be_locked();
        let locked = is_active.then(|| Locked::new(None, Vec::new(), now));
        *self = Self { locked, is_active, ..Self::default() };
    }

    /// Takes an order. The leader carries it out at the end of the turn.
    pub(in crate::replica) fn take(
        &mut self,
        base: &Base,
        holds: &Holds,
        submissions: &mut Submissions,
        asker: Asker,
        order: Order<'_>,
        context: &mut Context<'_>,
    ) {
        let can_commit = awaited_disk(&base.raft, context.peers).is_none();
        let may_lock = base.serves() && !holds.is_active() && can_commit;
        match order {
            Order::Round { batch, number, locks, calls } if base.id != PartitionId::RING => {
                // The coordinator has repeated an order, or an old one has come late.
                let is_known = |it: &Round| (it.batch, it.number) >= (batch, number);
                if self.round.as_ref().is_some_and(is_known) {
                    let runs = self.drafting().is_some_and(Drafting::is_running);
                    return asker.tell(Report::Working { batch, runs }, context);
                }
                let locks = locks.to_vec();
                let calls = calls.to_bytes();
                self.round = Some(Round { asker, batch, number, locks, calls });
                self.is_active = true;
            }
            Order::Finish { batch, write_set } => {
                self.round.take_if(|round| round.batch == batch);
                if let Some(locked) = self.locked_by(batch) {
                    locked.write_set.get_or_insert_with(|| write_set.to_bytes());
                }
            }
            Order::Continue { batch } => {
                if let Some(locked) = self.locked_by(batch) {
                    locked.since = context.now.mono;
                }
            }
            Order::Probe if may_lock => {
                let store = &base.store;
                let finished =
                    if store.has_locks() { BatchId::default() } else { store.last_batch() };
                asker.tell(Report::Ready { finished }, context);
            }
            Order::Remind { batch, participant } if base.id == PartitionId::RING => {
                submissions.locked.insert((participant, batch));
            }
            Order::Round { .. } | Order::Probe | Order::Remind { .. } => {}
        }
    }

    /// The locks, if they are those of this batch.
    fn locked_by(&mut self, batch: BatchId) -> Option<&mut Locked> {
        self.locked.as_mut().filter(|locked| locked.batch == Some(batch))
    }

    /// Takes the locks from the store if this leader's own view is outdated.
    fn follow_store(&mut self, base: &Base, has_inherited: bool, now: Instant) {
        let is_outdated = |locked: &mut Locked| match locked.batch {
            // A seal before the locks has made them void.
            Some(batch) => !has_locks_of(base, batch) && base.store.last_batch() >= batch,
            // The store now shows which locks the earlier leaders have left.
            None => has_inherited,
        };
        if let Some(Locked { since, .. }) = self.locked.take_if(is_outdated) {
            let applied = base.store.locks();
            self.locked = applied.map(|it| Locked::new(Some(it.batch), it.keys.0.to_vec(), since));
            // Only now can it ask for their end, so commands wait a whole request timeout for that.
            self.locked.iter_mut().for_each(|locked| locked.since = now);
            self.has_fewer_locks = true;
        }
    }

    /// Drops the next round, if any, and tells the coordinator.
    fn refuse(&mut self, base: &Base, context: &mut Context<'_>) {
        if let Some(Round { asker, batch, .. }) = self.round.take() {
            asker.tell(Report::Refused { batch, last: base.store.last_batch() }, context);
        }
    }
}

/// Whether the store has applied the locks of this batch, and not yet their end.
fn has_locks_of(base: &Base, batch: BatchId) -> bool {
    base.store.locks().is_some_and(|locks| locks.batch == batch)
}

fn may_propose(base: &Base) -> bool {
    base.accepts() && !base.is_proposing()
}

/// Whether this replica takes an order now. A transfer waits for the reads of its leader, and those
/// may wait for the end of the locks. So that leader still takes its write set.
pub(in crate::replica) fn takes(order: &Order<'_>, base: &Base) -> bool {
    base.accepts() || matches!(order, Order::Finish { .. }) && holds_transfer_up(base)
}

fn may_unlock(base: &Base) -> bool {
    (base.accepts() || holds_transfer_up(base)) && !base.is_proposing()
}

/// Whether a leader has work that must end before it sends `TimeoutNow`. After that order, its log
/// must not grow.
fn holds_transfer_up(base: &Base) -> bool {
    let may_append = base.raft.leading().is_some_and(|leading| !leading.has_ordered());
    base.raft.has_duties && may_append && !base.is_corrupt()
}

/// Whether an entry may take locks.
fn may_lock(bytes: &[u8]) -> bool {
    let Some(entry) = entry::decode(bytes).ok().filter(|_| entry::needs_sync(bytes)) else {
        return false;
    };
    let mut reader = Reader::new(entry.body);
    let mut operations = core::iter::from_fn(|| entry::take_operation(&mut reader).ok()?);
    match entry.kind {
        // This is only the end of a large batch, so its operations cannot be read.
        Kind::Rest => true,
        Kind::Batch => operations.any(|it| Step::take(it.bytes).is_ok()),
        Kind::Open | Kind::Config | Kind::Check | Kind::Part => false,
    }
}

/// Before the held commands: proposes the write set, if it has come.
pub(in crate::replica) fn unlock(replica: &mut Replica, context: &mut Context<'_>) {
    let may_unlock = may_unlock(&replica.base);
    let Some(Locked { batch: Some(batch), keys, write_set: Some(write_set), .. }) =
        replica.participant.locked.take_if(|locked| locked.write_set.is_some() && may_unlock)
    else {
        return;
    };
    let step = Step::Finish(batch, WriteSet(&[])).followed_by(&write_set.clone().into());
    let index = propose(replica, &step, context);
    replica.touched.note_locks(LockSet(&keys), index);
    replica.blocked.end_offers_across(LockSet(&keys), index);
    note_write_set(replica, &write_set, index, context);
    replica.queries.note_unlock();
}

/// Shows the writes of a write set to the clients that wait for elements, as with any other write.
fn note_write_set(replica: &mut Replica, write_set: &[u8], index: Index, context: &Context<'_>) {
    let claims = replica.blocked.waiting_clients() > 0;
    command::each_command(WriteSet(write_set).calls(), |Queued { spec, keyspace, args }| {
        if claims {
            command::uses(spec, *keyspace, args, |one| {
                replica.blocked.claim_added(&replica.base, one, context);
            });
        }
        command::written(spec, args, |name| match name {
            Some(name) => replica.blocked.note(index, name, false),
            None => replica.blocked.note_all(index),
        });
    });
}

/// After the held commands: proposes the locks of the next batch, if it has come.
pub(in crate::replica) fn lock(
    replica: &mut Replica,
    outbox: &mut Outbox,
    context: &mut Context<'_>,
) {
    let Participant { locked: None, round: Some(round), proposed, .. } = &replica.participant
    else {
        return;
    };
    let batch = round.batch;
    // A later round belongs to a draft that this leader does not have.
    let is_first = round.number == 0 && LockSet(&round.locks).is_valid();
    // Locks take effect only if the partition has seen no later batch, and a batch locks it once.
    let is_new = batch > replica.base.store.last_batch().max(*proposed);
    let is_closed = replica.base.store.is_sealed() || replica.holds.is_active();
    let can_commit = awaited_disk(&replica.base.raft, context.peers).is_none();
    if !is_first || !is_new || is_closed || !can_commit {
        return replica.participant.refuse(&replica.base, context);
    }
    if !may_propose(&replica.base) {
        return;
    }
    let keys = round.locks.clone();

    // None of these may happen under locks, and there may be no other gap for a long time.
    replica.release_held(outbox, context);
    replica.follow_reshard(context);
    if replica.has_held_commands() && replica.base.due_seal(context.ring).is_some() {
        // The seal waits for those commands, and further locks would hold more of them.
        return replica.participant.refuse(&replica.base, context);
    }
    replica.follow_closing(context);
    replica.note_skew(context);
    replica.expire_if_due(context);
    replica.memory.update_retention(&mut replica.base, &replica.participant, context);

    propose(replica, &Step::Lock(batch, LockSet(&keys)).followed_by(&Rope::default()), context);
    replica.participant.proposed = batch;
    replica.participant.locked = Some(Locked::new(Some(batch), keys, context.now.mono));
}

/// Adds an operation to this turn's entry, which all replicas will sync. Returns its index.
fn propose(replica: &mut Replica, step: &Rope, context: &mut Context<'_>) -> Index {
    if !replica.base.batch.has_place() {
        replica.propose_whole(context);
    }
    replica.base.batch.push_shared((Origin::None, Proto::Resp2), None, step);
    replica.settle_shared(context.config);
    // The coordinator relies on these steps, so a crash must not undo them.
    replica.base.batch.synced = true;
    replica.base.batch_index()
}

/// After entries were applied: follows the store, runs the round, and reminds the coordinator.
pub(in crate::replica) fn serve(replica: &mut Replica, context: &mut Context<'_>) {
    let Some(leading) = replica.base.raft.leading() else {
        replica.participant.refuse(&replica.base, context);
        replica.participant = Participant::default();
        return;
    };
    let is_sound = !replica.base.is_corrupt();
    let has_inherited = replica.base.applied >= leading.inherited;
    replica.participant.has_fewer_locks = false;
    if is_sound {
        replica.participant.follow_store(&replica.base, has_inherited, context.now.mono);
    }
    remind_if_due(replica, context);

    let own = &mut replica.participant;
    if let Some(batch) = own.round.as_ref().map(|round| round.batch) {
        let is_overtaken = Some(batch) < own.batch();
        if is_overtaken || !is_sound {
            own.refuse(&replica.base, context);
        } else if Some(batch) == own.batch() && has_locks_of(&replica.base, batch) {
            // The keys stand still only once their locks are applied.
            run_round(replica, context);
        }
    }
    let own = &mut replica.participant;
    own.is_active = own.locked.is_some() || own.round.is_some() || own.has_fewer_locks;
}

/// A participant cannot end its locks by itself, because the batch may have committed. So it asks
/// for the outcome again and again.
fn remind_if_due(replica: &mut Replica, context: &mut Context<'_>) {
    let now = context.now.mono;
    let id = replica.base.id;
    let due = replica.participant.locked.as_mut().filter(|locked| locked.remind_at <= now);
    let Some(locked) = due else { return };
    locked.remind_at = now.plus(REMIND_EVERY);
    // Otherwise these nodes would take their commands for lost.
    for origin in replica.held.first_of_nodes() {
        context.not_taken(id, origin, Fate::Running, Term(0), None);
    }
    if let Some(batch) = locked.batch {
        Asker::own(id, context).tell(Report::Overdue { batch }, context);
    }
}

/// Runs a round whose locks are applied. It stays while the draft needs another thread.
fn run_round(replica: &mut Replica, context: &mut Context<'_>) {
    let store = &replica.base.store;
    let limits = replica.draft_limits(context);
    let Participant { locked: Some(locked), round: Some(round), .. } = &mut replica.participant
    else {
        unreachable!("the round is of the locked batch");
    };
    let Round { asker, number, .. } = *round;
    let new = || Drafting::new(Draft::new(store, limits));
    let drafting = locked.drafting.get_or_insert_with(new);
    if !drafting.may_run(number) {
        return replica.participant.refuse(&replica.base, context);
    }
    let calls = core::mem::take(&mut round.calls);
    drafting.begin(number, &calls);
    drafting.run(replica.base.id, store, &mut replica.long_commands, context);
    if !drafting.is_running() {
        if let Some(batch) = locked.batch.filter(|_| number == 0) {
            let awaited = replica.blocked.awaited_among(LockSet(&locked.keys));
            if !awaited.is_empty() && context.ring.level() >= Level::RELEASE_0_8 {
                asker.tell(Report::Awaited { batch, locks: &LockSet::encode(&awaited) }, context);
            }
        }
        asker.tell(drafting.report(number, store, context), context);
        replica.participant.round = None;
    }
    replica.eviction.note_calls(&replica.base, &calls, context);
}

impl Replica {
    /// Whether a draft here can stand in for that of the leader.
    pub(crate) fn may_draft(&self, batch: BatchId) -> bool {
        has_locks_of(&self.base, batch) && !self.base.is_corrupt() && !self.scrub.has_dropped_keys()
    }

    /// Another thread has run calls of a draft.
    pub(crate) fn on_draft_done(
        &mut self,
        number: u64,
        draft: Box<Draft>,
        context: &mut Context<'_>,
    ) {
        self.long_commands.end_loan(number);
        if let Some(Locked { drafting: Some(drafting), .. }) = &mut self.participant.locked {
            drafting.take_back(number, draft, &mut context.peers.headrooms.drafted);
        }
    }
}
