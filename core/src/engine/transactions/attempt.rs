//! One attempt at a batch: sends its rounds until they are answered, and notices who fails.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use crate::command::{Batch, Host, Next, UNAVAILABLE};
use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::engine::transactions::local::LocalDrafts;
use crate::engine::transactions::send;
use crate::ids::{BatchId, EngineId, NodeId, PartitionId};
use crate::message::{Order, Report};
use crate::replica::transactions::submissions::timeout_with;
use crate::rope::Payload;
use crate::store::LockSet;
use crate::time::{Instant, Span, WallTime};

/// A batch begins no further transactions once it has had its locks for this long.
const LONG_BATCH: Span = Span::millis(50);

/// The engine that is likely to lead a participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Seat {
    engine: EngineId,
    node: Option<NodeId>,
}

impl Seat {
    fn of(id: PartitionId, context: &Context<'_>) -> Self {
        let node = context.ring.has(id).then(|| context.ring.row(id).nodes().next()).flatten();
        Self { engine: id.engine(context.config.engines), node }
    }
}

/// A batch under one number.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) id: BatchId,
    pub(super) batch: Batch,
    /// The Unix time of its youngest locks.
    pub(super) locked_at: WallTime,
    /// When its first round began, and when that was answered.
    locking_since: Option<Instant>,
    locked_since: Option<Instant>,
    local: LocalDrafts,
    /// The participants that owe results, and when each was last heard.
    awaited: BTreeMap<PartitionId, Instant>,
    /// In a serial batch: the engine whose participants have got the round.
    asked: Option<Seat>,
    /// When the round began or was last known to run, and when it is sent again.
    begun: Instant,
    resend_at: Instant,
    /// The time that the bytes of the round may take.
    way: Span,
    failed: BTreeSet<PartitionId>,
    /// The error with which a draft has ended.
    error: Option<String>,
    /// Whether a pipeline has lost commands whose calls were made.
    is_shortened: bool,
}

impl Attempt {
    pub(super) fn new(id: BatchId, batch: Batch) -> Self {
        Self {
            id,
            batch,
            locked_at: WallTime(0),
            locking_since: None,
            locked_since: None,
            local: LocalDrafts::default(),
            awaited: BTreeMap::new(),
            asked: None,
            begun: Instant(0),
            resend_at: Instant(0),
            way: Span(0),
            failed: BTreeSet::new(),
            error: None,
            is_shortened: false,
        }
    }

    /// Whether it has asked for locks.
    pub(super) fn has_begun(&self) -> bool {
        self.locking_since.is_some()
    }

    pub(super) fn take(&mut self, from: PartitionId, report: Report<'_>, now: Instant) {
        let Some(heard_at) = self.awaited.get_mut(&from) else { return };
        match report {
            Report::Results { batch, number, locked_at, results } if batch == self.id => {
                self.locked_at = self.locked_at.max(locked_at);
                let taken = self.batch.take((from, Some(number)), &results.to_bytes());
                self.failed.extend(taken.err().map(|_| from));
                if !self.batch.sites()[&from].is_awaited() {
                    self.awaited.remove(&from);
                    if let Some(since) = self.locking_since.filter(|_| number == 0) {
                        self.batch.note_lock_gap(now.since(since));
                    }
                }
            }
            Report::Awaited { batch, locks } if batch == self.id => {
                self.is_shortened |= self.batch.yield_to_waiters(from, LockSet(locks));
            }
            Report::Working { batch, runs } if batch == self.id => {
                *heard_at = now;
                self.begun = if runs { now } else { self.begun };
            }
            Report::Failed { batch, error } if batch == self.id => self.error = Some(error.into()),
            Report::Refused { batch, .. } if batch == self.id => _ = self.failed.insert(from),
            _ => {}
        }
    }

    /// Begins a round. Returns when it has to be sent again, unless it is answered already.
    pub(super) fn begin_round(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Option<Instant> {
        if self.has_begun() {
            self.local.serve((self.id, &mut self.batch), partitions, context);
        } else {
            self.batch.ask_for_excerpts(|id| partitions.replica(id).is_none());
        }
        self.batch.address_leaders();
        self.locking_since.get_or_insert(context.now.mono);
        let sites = self.batch.sites().iter().filter(|(_, site)| site.is_awaited());
        self.begun = context.now.mono;
        self.way = context.config.way_of(sites.clone().map(|(_, it)| it.calls.len() as u64).sum());
        self.awaited = sites.map(|(id, _)| (*id, self.begun)).collect();
        self.resend(partitions, context);
        (!self.awaited.is_empty()).then_some(self.resend_at)
    }

    /// When to look again, if a round is on its way and nothing has failed. A silent participant
    /// fails early, so that the others can go on. The `slow` ones would then fail in each attempt.
    pub(super) fn await_round(
        &mut self,
        slow: &BTreeMap<PartitionId, Instant>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Option<Instant> {
        if self.batch.is_serial() && (self.batch.is_too_large() || self.error.is_some()) {
            return None;
        }
        if self.asked != self.next_seat(context) {
            self.begun = context.now.mono;
            self.awaited.values_mut().for_each(|heard_at| *heard_at = self.begun);
            self.resend(partitions, context);
        }
        let now = context.now.mono;
        let timing = &context.config.timing;
        let is_late = |id| now >= self.begun.plus(self.way).plus(timeout_with(id, context));
        let silence = Span(timing.election_timeout.0 + 2 * self.way.0);
        let is_silent = |id, heard_at| now.since(heard_at) >= silence && !slow.contains_key(id);
        let asked = self.awaited.iter().filter(|(id, _)| is_asked(**id, self.asked, context));
        let silent = asked.filter(|(id, at)| is_late(**id) || is_silent(*id, **at));
        self.failed.extend(silent.map(|(id, _)| *id));
        if self.awaited.is_empty() || !self.failed.is_empty() || self.error.is_some() {
            return None;
        }
        if self.resend_at <= now {
            self.resend(partitions, context);
        }
        Some(self.resend_at)
    }

    fn resend(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let pause = Span(context.config.timing.election_timeout.0 / 6);
        self.resend_at = context.now.mono.plus(pause).plus(self.way);
        self.asked = self.next_seat(context);
        for id in self.awaited.keys() {
            if !is_asked(*id, self.asked, context) {
                continue;
            }
            let site = &self.batch.sites()[id];
            let batch = self.id;
            let number = site.round;
            let locks = &site.locks;
            let calls = Payload::Shared(&site.calls);
            send(*id, Order::Round { batch, number, locks, calls }, partitions, context);
        }
    }

    /// The drafts of each engine may return a whole result. So a serial batch asks them in turn.
    fn next_seat(&self, context: &Context<'_>) -> Option<Seat> {
        let seats = self.awaited.keys().map(|id| Seat::of(*id, context));
        if self.batch.is_serial() { seats.min() } else { None }
    }

    /// Goes on after a round has ended, one way or another.
    pub(super) fn advance(&mut self, host: &mut Host<'_>) -> Next {
        if !self.failed.is_empty() {
            self.failed.iter().for_each(|id| self.batch.do_without(*id, UNAVAILABLE));
            host.suspects.append(&mut self.failed);
        } else if let Some(error) = &self.error {
            self.batch.bisect(error);
        } else if !self.is_shortened {
            let since = self.locking_since.map(|_| *self.locked_since.get_or_insert(host.now));
            let age = since.map_or(Span(0), |since| host.now.since(since));
            self.batch.note_age(age);
            if age > LONG_BATCH {
                self.batch.cut_short();
            }
            return self.batch.advance(host);
        }
        Next::Restart
    }
}

fn is_asked(id: PartitionId, asked: Option<Seat>, context: &Context<'_>) -> bool {
    asked.is_none_or(|seat| Seat::of(id, context) == seat)
}
