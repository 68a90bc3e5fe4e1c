//! The coordinator of transactions across partitions, beside the leader of partition 0. It runs one
//! batch at a time, so nothing deadlocks. `core/TRANSACTIONS.md` has the protocol.
//!
//! **Invariant: a participant hears the outcome of a batch only once it is final.** The outcome is
//! the write set in the store of a settled leader, or an abort if that has none and the batch does
//! not run. Commits, aborts and recovery all take this one path.

mod attempt;
mod local;
mod pace;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::command::{
    Batch, Execution, Host, Micros, Next, Publication, Step, UNAVAILABLE, WriteSet, steps_of_turn,
};
use crate::config::Size;
use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::ids::{BatchId, PartitionId, Term};
use crate::message::{Order, Query, Question, Report};
use crate::replica::Replica;
use crate::replica::transactions::submissions;
use crate::rope::{Payload, Rope};
use crate::time::{Instant, Span, Stamp, WallTime};
use attempt::Attempt;
use pace::Pace;

const RING: PartitionId = PartitionId::RING;

/// A batch takes no further transactions once it has this many, or this many bytes.
const BATCH_LEN: Size = Size::new(1_024, 3);
const BATCH_BYTES: Size = Size::new(1 << 20, 256);
/// The same for dependent ones, each of which may take rounds of its own.
const BATCH_DEPENDENT: Size = Size::new(128, 1);
/// The rounds that may end without a message in one turn.
const LOCAL_ROUNDS: Size = Size::new(512, 2);

/// A participant that has answered late counts as slow for this many times the request timeout.
const SLOW_FOR: u64 = 2;

/// The times of batches rise, unless a clock was set back by more than this.
const CLOCK_STEP_MS: i64 = 10_000;

/// The part of one engine.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    coordinator: Option<Coordinator>,
    /// The participants here that have waited too long for an outcome.
    overdue: Vec<(PartitionId, BatchId)>,
    /// When a turn is needed even if nothing arrives.
    pub(super) due: Option<Instant>,
}

/// The state of one term. None of it has to survive.
#[derive(Debug, Default)]
struct Coordinator {
    /// The last number that a batch has got, and the highest that a participant has named.
    last: BatchId,
    heard: BatchId,
    running: Option<Attempt>,
    pace: Pace,
    /// The messages of scripts, until their decision is committed.
    published: Vec<Publication>,
    /// The participants that have failed. Their transactions fail too, until they answer a probe.
    suspects: BTreeSet<PartitionId>,
    /// When participants have answered an attempt that had given them up. They are slow, not gone.
    replied_late: BTreeMap<PartitionId, Instant>,
    /// The last write set that each participant has got, and until when it may be on its way.
    sent: BTreeMap<PartitionId, (BatchId, Instant)>,
    /// By participant, the batch up to which its write set can be dropped.
    finished: BTreeMap<PartitionId, BatchId>,
    /// The same as of the last heartbeat. Each drop costs a commit, for which the next batch waits.
    /// So the replies to all probes share one, and a later batch often makes it needless.
    droppable: BTreeMap<PartitionId, BatchId>,
    /// The times of the last batch and of the last script.
    batch_time: WallTime,
    script_time: Micros,
}

impl Transactions {
    /// Takes the report of a participant.
    pub(super) fn take(&mut self, from: PartitionId, report: Report<'_>, now: Instant) {
        match (report, &mut self.coordinator) {
            (Report::Overdue { batch }, _) => self.overdue.push((from, batch)),
            (_, Some(coordinator)) => coordinator.take(from, report, now),
            (_, None) => return,
        }
        self.due = Some(now);
    }

    /// Partition 0 has finished a turn, which may have brought work.
    pub(super) fn notice(&mut self, replica: &Replica, context: &mut Context<'_>) {
        if let Some(Coordinator { last, published, .. }) = &mut self.coordinator
            && last.term == replica.base.raft().term()
            && replica.base.last_taken() == Some(replica.base.applied())
        {
            context.sessions.urgent |= !published.is_empty();
            context.published.append(published);
        }
        let is_running = self.coordinator.as_ref().is_some_and(|it| it.running.is_some());
        let own = &replica.submissions;
        let waits = self.coordinator.as_ref().is_some_and(|it| it.pace.is_waiting());
        let may_begin = !own.is_empty() && !waits;
        let has_work = !own.locked.is_empty() || !is_running && (may_begin || own.has_large_batch);
        if has_work && submissions::is_settled(&replica.base) {
            self.due = Some(context.now.mono);
        }
    }

    /// At each heartbeat: gives up the write sets that are applied. Asks whether the participants
    /// still need the others, and whether the suspects are back.
    pub(super) fn tick(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let Some(coordinator) = self.follow_leader(partitions) else { return };
        let Replica { base, submissions, .. } = leader(partitions);
        submissions.reassure(base, context);
        let remembered = Span(SLOW_FOR * context.config.timing.request_timeout.0);
        coordinator.replied_late.retain(|_, at| context.now.mono.since(*at) < remembered);
        coordinator.suspects.retain(|id| context.partitioning.has(*id));
        coordinator.suspects.iter().for_each(|id| send(*id, Order::Probe, partitions, context));
        let finished = core::mem::take(&mut coordinator.finished);
        let mut has_work = false;
        for (id, batch) in WriteSet::all_kept(&leader(partitions).base.store) {
            // A partition has no locks when it is sealed.
            if context.ring.has_dropped(id) || finished.get(&id) >= Some(&batch) {
                coordinator.droppable.insert(id, batch);
                has_work = true;
            } else {
                send(id, Order::Probe, partitions, context);
            }
        }
        self.due = Instant::earlier(self.due, has_work.then_some(context.now.mono));
    }

    /// Before the partitions finish: does the work that is due.
    #[inline]
    pub(super) fn go_on(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        if self.due.is_some_and(|due| due <= context.now.mono) {
            self.work(partitions, context);
        }
    }

    #[inline(never)]
    fn work(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        for (participant, batch) in core::mem::take(&mut self.overdue) {
            send(RING, Order::Remind { batch, participant }, partitions, context);
        }
        self.due = self.follow_leader(partitions).and_then(|it| it.work(partitions, context));
    }

    /// The coordinator of the present term, if partition 0 is led here.
    fn follow_leader(&mut self, partitions: &Partitions) -> Option<&mut Coordinator> {
        let replica = partitions.replica(RING).filter(|replica| !replica.base.is_corrupt());
        let term = partitions.replica(RING).and_then(|replica| replica.base.raft().leading_term());
        self.coordinator.take_if(|coordinator| Some(coordinator.last.term) != term);
        let (replica, term) = replica.zip(term)?;
        let coordinator = self.coordinator.get_or_insert_with(|| Coordinator::new(term));
        coordinator.running.take_if(|_| !replica.submissions.has_batch);
        Some(coordinator)
    }
}

impl Coordinator {
    fn new(term: Term) -> Self {
        Self { last: BatchId { term, count: 0 }, ..Self::default() }
    }

    fn take(&mut self, from: PartitionId, report: Report<'_>, now: Instant) {
        match report {
            Report::Ready { finished } => {
                self.suspects.remove(&from);
                self.finished.insert(from, finished);
            }
            Report::Refused { last, .. } => self.heard = self.heard.max(last),
            Report::Results { .. } | Report::Working { .. } if self.suspects.contains(&from) => {
                self.replied_late.insert(from, now);
            }
            _ => {}
        }
        if let Some(attempt) = &mut self.running {
            attempt.take(from, report, now);
        }
    }

    /// Returns when it has more to do, unless it waits for partition 0.
    fn work(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) -> Option<Instant> {
        partitions.touch(RING);
        let replica = leader(partitions);
        let named = replica.submissions.locked.iter().map(|(_, batch)| *batch);
        self.heard = named.fold(self.heard, BatchId::max);
        if self.heard > self.last {
            submissions::yield_to(self.heard.term, &mut replica.base, context);
            return None;
        }
        if !replica.base.accepts() {
            return Some(context.now.mono.plus(context.config.timing.resend_every));
        }
        if submissions::is_settled(&replica.base) {
            self.announce(partitions, context);
            if self.running.is_none() {
                leader(partitions).submissions.has_large_batch = false;
                self.begin(partitions, context);
            }
            self.drop_write_sets(leader(partitions), context);
        }
        self.run(partitions, context).or(self.pace.wake(context.now.mono))
    }

    /// Tells the participants of all batches that have ended.
    fn announce(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let now = context.now.mono;
        let running = self.running.as_ref().map(|attempt| attempt.id);
        self.sent.retain(|_, (_, until)| now < *until);
        for (id, batch) in core::mem::take(&mut leader(partitions).submissions.locked) {
            assert!(batch <= self.last, "a later leader may have decided a later batch");
            if Some(batch) == running {
                send(id, Order::Continue { batch }, partitions, context);
            } else if self.sent.get(&id).is_none_or(|sent| sent.0 != batch) {
                let write_set = WriteSet::share_kept(&leader(partitions).base.store, id, batch);
                let write_set = Payload::Shared(&write_set);
                self.sent
                    .insert(id, (batch, now.plus(context.config.way_of(write_set.len() as u64))));
                send(id, Order::Finish { batch, write_set }, partitions, context);
            }
        }
    }

    /// Makes a batch of the first transactions, if there are any.
    fn begin(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let replica = leader(partitions);
        submissions::release_others(replica, context);
        if self.pace.waits(replica, context)
            || replica.submissions.is_empty()
            || !submissions::is_settled(&replica.base)
        {
            return;
        }
        let mut all = Vec::new();
        let mut missed = BTreeSet::new();
        let mut bytes = 0;
        let mut dependent = 0;
        replica.submissions.offer(&replica.base, &replica.replies, |request, is_fresh| {
            let seed = context.rng.bits();
            let next = Execution::new(&request.args, request.proto, context.ring, seed);
            let suspects: Vec<_> =
                next.partitions().filter(|id| self.suspects.contains(id)).collect();
            bytes += request.args.encoded_len();
            dependent += usize::from(next.is_dependent);
            all.push(if is_fresh && suspects.is_empty() {
                next
            } else {
                Execution::refused(UNAVAILABLE)
            });
            missed.extend(suspects);
            let limits = &context.config.limits;
            all.len() < BATCH_LEN.within(limits).min(self.pace.len())
                && bytes < BATCH_BYTES.within(limits)
                && dependent < BATCH_DEPENDENT.within(limits)
        });
        for id in missed {
            send(id, Order::Probe, partitions, context);
        }
        let limits = pace::limits(context);
        let is_whole = self.pace.locks_whole();
        self.attempt(Batch::new(all, context.ring, limits, is_whole));
    }

    fn attempt(&mut self, batch: Batch) {
        self.last.count += 1;
        self.running = Some(Attempt::new(self.last, batch));
    }

    /// Takes the running batch one step further. Returns when the next one is due.
    fn run(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) -> Option<Instant> {
        let attempt = self.running.as_mut()?;
        let now = context.now;
        if attempt.batch.is_serial()
            && !attempt.has_begun()
            && let submissions = &mut leader(partitions).submissions
            && let Some(due) = pace::await_permit(&attempt.batch, submissions, context)
        {
            return Some(due);
        }
        if let Some(due) = attempt.await_round(&self.replied_late, partitions, context) {
            return Some(due);
        }
        self.script_time = self.script_time.follow(Micros::of(Stamp::at(unix_time(context))));
        let limits = &context.config.limits;
        let mut steps = steps_of_turn(limits.write_steps);
        let mut rounds = LOCAL_ROUNDS.within(limits);
        let next = loop {
            let mut host = Host {
                interpreter: context.interpreter,
                audience: &context.sessions.channels.audience,
                steps,
                time: &mut self.script_time,
                now: now.mono,
                result_bytes: limits.result_bytes,
                suspects: &mut self.suspects,
            };
            let next = attempt.advance(&mut host);
            steps = host.steps;
            rounds -= 1;
            if !matches!(next, Next::Round) {
                break next;
            }
            let due = attempt.begin_round(partitions, context);
            if due.is_some() || rounds == 0 {
                return due.or(Some(now.mono));
            }
        };
        match next {
            Next::Round | Next::Turn => {}
            Next::Restart => {
                let mut batch = self.end(leader(partitions)).batch;
                context.sessions.tally.across.restarts += 1;
                batch.restart();
                self.attempt(batch);
            }
            Next::Decision(replies, published) => {
                self.published = published;
                self.decide(replies, leader(partitions), context);
                return None;
            }
        }
        Some(now.mono)
    }

    /// Ends the running attempt. Its participants hear of that once the leader is settled.
    fn end(&mut self, leader: &mut Replica) -> Attempt {
        let attempt = self.running.take().expect("a batch runs");
        leader.submissions.locked.extend(attempt.batch.sites().keys().map(|id| (*id, attempt.id)));
        attempt
    }

    /// Proposes the write sets and the replies in one entry. Its commit is the commit of the batch.
    fn decide(&mut self, replies: Vec<Vec<u8>>, leader: &mut Replica, context: &mut Context<'_>) {
        let Attempt { id: number, batch, locked_at, .. } = self.end(leader);
        assert_eq!(
            number.term,
            leader.base.raft().term(),
            "another leader may have aborted the batch"
        );
        self.pace.note(&batch, &replies, context);
        let writers = || batch.sites().iter().filter(|(_, site)| !site.writes.is_empty());
        let is_later = !(0..CLOCK_STEP_MS).contains(&self.batch_time.ahead_of(locked_at));
        if is_later && writers().next().is_some() {
            self.batch_time = locked_at;
        }
        let time = &self.batch_time.0.to_le_bytes()[..];
        let steps = writers()
            .map(|(id, site)| Step::Keep(number, *id, WriteSet(time)).followed_by(&site.writes));
        submissions::propose(leader, steps, replies, context);
        let counts = &mut context.sessions.tally.across;
        counts.transactions += batch.running() as u64;
        counts.batches += u64::from(batch.running() > 0);
    }

    /// Drops the write sets that are applied. No decision is on its way, so none of them is
    /// replaced.
    fn drop_write_sets(&mut self, leader: &mut Replica, context: &mut Context<'_>) {
        let droppable = core::mem::take(&mut self.droppable);
        if !droppable.is_empty() {
            let kept = WriteSet::all_kept(&leader.base.store).into_iter();
            let applied = kept.filter(|(id, batch)| droppable.get(id) >= Some(batch));
            let steps = applied.map(|(id, batch)| Step::Keep(batch, id, WriteSet(&[])));
            let steps = steps.map(|step| step.followed_by(&Rope::default()));
            submissions::propose(leader, steps, Vec::new(), context);
        }
    }
}

fn leader(partitions: &mut Partitions) -> &mut Replica {
    partitions.replica_mut(RING).expect("the coordinator is beside its leader")
}

/// Sends an order to the leader of a partition. It may get lost.
fn send(
    partition: PartitionId,
    order: Order<'_>,
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) {
    let engine = context.config.engine;
    let boot = context.boot;
    let question = Question::Transaction(order);
    partitions.ask(&Query { partition, engine, boot, question }, context);
}

/// The time on the clock by which participants convert the Unix times of a script.
fn unix_time(Context { now, peers, .. }: &Context<'_>) -> WallTime {
    /// Clocks that seem to lag by no more may only be far away. To follow them would shorten TTLs.
    const TRANSIT_MS: i64 = 200;
    let skew = peers.skew(now.wall, *now, None);
    let is_wrong = !(0..=TRANSIT_MS).contains(&skew);
    now.wall.shifted(if is_wrong { -skew } else { 0 })
}
