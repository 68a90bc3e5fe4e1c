//! The long commands of scripts, and of transactions that do not name all their keys.
//!
//! Those run on the store itself, so they cannot leave the turn as a whole. Instead they pause at a
//! long command, which takes a [`Detour`] over another thread. Once it is back, they call it again
//! and get its result.
//!
//! **Invariant: a call has the same effect, reply and count of items on either way.** The store
//! must not change while the call is away.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::budget::Budget;
use crate::command::cost::largest_reply;
use crate::command::keyspaces::{SWAPDB, begin_swap};
use crate::command::long::{keys_of, needs_only_its_keys};
use crate::command::quota::OOM;
use crate::command::run::{Applying, Found, Outcome, Reading, Refusal, Stop};
use crate::command::scan::work_of_scan;
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::transaction::Queued;
use crate::effort;
use crate::ids::Keyspace;
use crate::resp::{Args, ArgsBuffer, Bound, Reply};
use crate::store::{Store, Swap, Version};
use crate::time::WallTime;

/// A read of up to this many items counts none. No call leaves for so few declared items.
const FEW_ITEMS: usize = 64;
const ENCODED: &str = "it was encoded here";

/// The items that a call counts, or why it has no reply. After [`Stop::Long`], a later turn has to
/// repeat it.
pub(super) type Counted = Result<usize, Stop<'static>>;

/// Whether a write that is too long for a turn pauses, instead of leaving with its keys.
pub(super) fn runs_in_place(spec: &Spec, args: &Args<'_>) -> bool {
    spec.runs_script()
        || spec.id == SWAPDB
        || (spec.scope == Scope::Exec && !needs_only_its_keys(spec, args))
}

/// Runs the calls of one script or transaction, each within the turn if it fits.
#[derive(Debug, Default)]
pub(crate) struct Detour {
    /// The items that one call may declare within a turn.
    max: usize,
    /// What is left of this turn for scans and sorts, and for SWAPDB.
    undeclared: usize,
    swapped: usize,
    stage: Stage,
}

/// Where the present call is.
#[derive(Debug, Default)]
enum Stage {
    #[default]
    None,
    Leaving(Box<LongCall>),
    Away,
    Back(Box<LongCall>),
    /// SWAPDB changes all keys, so it stays here and takes several turns.
    Swapping(Box<Swap>),
}

impl Detour {
    /// A turn begins, with these [`Limits`](crate::config::Limits).
    pub(super) fn begin_turn(&mut self, steps: usize, write_steps: usize) {
        self.max = steps.max(FEW_ITEMS);
        self.undeclared = steps;
        self.swapped = write_steps.max(1);
    }

    /// Whether a call has begun and not ended.
    pub(super) fn is_within_call(&self) -> bool {
        !matches!(self.stage, Stage::None)
    }

    /// Takes out the call that another thread has to run.
    pub(crate) fn depart(&mut self) -> Option<Box<LongCall>> {
        match core::mem::replace(&mut self.stage, Stage::Away) {
            Stage::Leaving(call) => return Some(call),
            other => self.stage = other,
        }
        None
    }

    /// Takes that call back, unless it is of a script that has been given up.
    pub(crate) fn arrive(&mut self, call: Box<LongCall>) {
        if matches!(self.stage, Stage::Away) {
            self.stage = Stage::Back(call);
        }
    }

    /// Runs a read, or goes on with it.
    pub(super) fn read(
        &mut self,
        command: &Queued<'_>,
        store: &Store,
        reading: Reading<'_>,
        reply: &mut Reply<'_>,
    ) -> Counted {
        match core::mem::take(&mut self.stage) {
            Stage::None => {}
            Stage::Back(call) => return call.end_read(reading.found, reply),
            _ => unreachable!("nothing goes on while a call is away"),
        }
        if self.admits(command, store) {
            let reading = (Reading { steps: self.max, ..reading }, store.skew());
            let counted = count_read(command, store, reading, reply);
            if counted != Err(Stop::Long) {
                return counted;
            }
        }
        let Reading { log, clock, seed, found, .. } = reading;
        let state = State::Read { log, clock, seed, found: found.clone() };
        self.leave(command, state, store, reply)
    }

    /// Runs a write, or goes on with it. The journal of the store is open.
    pub(super) fn write(
        &mut self,
        command: &Queued<'_>,
        store: &mut Store,
        (applying, budget): (Applying<'_>, &Budget),
        reply: &mut Reply<'_>,
    ) -> Counted {
        let Applying { now, version, .. } = applying;
        match core::mem::take(&mut self.stage) {
            Stage::None => {}
            Stage::Back(call) => return call.end_write(command, store, budget, reply),
            Stage::Swapping(swap) => return self.swap(command, swap, store, version, reply),
            _ => unreachable!("nothing goes on while a call is away"),
        }
        let before = budget.clone();
        if self.admits(command, store) {
            let applying = Applying { steps: self.max, visited: &Cell::new(0), ..applying };
            let counted = count_write(command, store, (applying, budget), reply);
            if counted != Err(Stop::Long) {
                return counted;
            }
        }
        if command.spec.id == SWAPDB {
            let swap = begin_swap(&command.args, store, budget)?;
            return self.swap(command, swap.into(), store, version, reply);
        }
        self.leave(command, State::Write { now, version, budget: before }, store, reply)
    }

    /// Whether the rest of the turn suffices for what a command does not declare.
    fn admits(&mut self, command: &Queued<'_>, store: &Store) -> bool {
        let rest = self.undeclared.checked_sub(command.undeclared_items(store));
        rest.inspect(|rest| self.undeclared = *rest).is_some()
    }

    #[cold]
    fn leave(
        &mut self,
        command: &Queued<'_>,
        state: State,
        store: &Store,
        reply: &Reply<'_>,
    ) -> Counted {
        self.stage = Stage::Leaving(LongCall::new(command, state, store, reply.bound()).into());
        Err(Stop::Long)
    }

    #[cold]
    fn swap(
        &mut self,
        command: &Queued<'_>,
        mut swap: Box<Swap>,
        store: &mut Store,
        version: Version,
        reply: &mut Reply<'_>,
    ) -> Counted {
        let _task = effort::begin(|| command.task());
        let before = self.swapped;
        if !swap.advance(store, version, &mut self.swapped) {
            self.stage = Stage::Swapping(swap);
            return Err(Stop::Long);
        }
        reply.ok();
        Ok(before - self.swapped)
    }
}

/// A call with a part of the store, as a [`super::LongCommand`] has it. Any thread can run it.
#[derive(Debug)]
pub(crate) struct LongCall {
    spec: &'static Spec,
    keyspace: Keyspace,
    /// [`Args::put`].
    args: Vec<u8>,
    part: Store,
    state: State,
    bound: Bound,
    /// Its results, once it has run.
    reply: Vec<u8>,
    counted: Option<Counted>,
}

/// What a call sees and counts, besides its keys.
#[derive(Debug)]
enum State {
    Read { log: WallTime, clock: WallTime, seed: u64, found: Cell<Found> },
    Write { now: WallTime, version: Version, budget: Budget },
}

impl LongCall {
    fn new(command: &Queued<'_>, state: State, store: &Store, bound: Bound) -> Self {
        let Queued { spec, keyspace, .. } = *command;
        let args = command.args.encoded();
        let mut part = store.part(keys_of(spec, &command.args, keyspace));
        let (State::Read { clock: now, .. } | State::Write { now, .. }) = state;
        command.borrow_tables(store, now, &mut part);
        Self { spec, keyspace, args, part, state, bound, reply: Vec::new(), counted: None }
    }

    /// About the most bytes of its reply, as far as its keys show that.
    pub(crate) fn largest_reply(&self) -> usize {
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(&self.args).expect(ENCODED);
        if !self.spec.only_replies() && !self.spec.may_return_values(&args) {
            return 0;
        }
        largest_reply(self.spec, self.keyspace, &args, &self.part).min(self.bound.left())
    }

    pub(crate) fn run(&mut self) {
        let Self { spec, keyspace, ref mut part, .. } = *self;
        let mut buffer = ArgsBuffer::default();
        let steps = usize::MAX;
        let command = &Queued { spec, keyspace, args: buffer.decode(&self.args).expect(ENCODED) };
        let reply = &mut self.bound.resume(&mut self.reply);
        let counted = match self.state {
            State::Read { log, clock, seed, ref found } => {
                let reading = Reading { log, clock, seed, found, steps };
                count_read(command, command.source(part), (reading, part.skew()), reply)
            }
            State::Write { now, version, ref budget } => {
                let applying = Applying { now, version, steps, visited: &Cell::new(0) };
                count_write(command, part, (applying, budget), reply)
            }
        };
        assert_ne!(counted, Err(Stop::Long), "it has no limit of steps");
        part.end_loan();
        self.bound = reply.bound();
        self.counted = Some(counted);
    }

    fn end_read(self, lookups: &Cell<Found>, reply: &mut Reply<'_>) -> Counted {
        let State::Read { found, .. } = &self.state else { unreachable!("the same call goes on") };
        lookups.set(found.get());
        self.end(reply)
    }

    fn end_write(
        mut self,
        command: &Queued<'_>,
        store: &mut Store,
        shared: &Budget,
        reply: &mut Reply<'_>,
    ) -> Counted {
        let State::Write { version, budget, .. } = &self.state else {
            unreachable!("the same call goes on")
        };
        shared.follow(budget);
        store.rejoin(&mut self.part, *version, keys_of(self.spec, &command.args, self.keyspace));
        self.end(reply)
    }

    fn end(self, reply: &mut Reply<'_>) -> Counted {
        reply.raw_owned(self.reply);
        if self.bound.is_spent() {
            reply.spend();
        }
        self.counted.expect("it has run")
    }
}

/// A read only tells whether it visits more items than it may. So this allows it twice as many
/// again and again. The count is part of the format of the log.
fn count_read(
    command: &Queued<'_>,
    store: &Store,
    (reading, skew): (Reading<'_>, i64),
    reply: &mut Reply<'_>,
) -> Counted {
    let before = reading.found.get();
    let mut steps = FEW_ITEMS;
    loop {
        match command.read(store, (Reading { steps, ..reading }, skew), reply) {
            Outcome::Done => break,
            Outcome::Overdue => return Err(Stop::Overdue),
            Outcome::Long => reading.found.set(before),
        }
        if steps >= reading.steps {
            return Err(Stop::Long);
        }
        steps = steps.saturating_mul(2);
    }
    let _task = effort::begin(|| command.task());
    let scanned = work_of_scan(command.spec, &command.args, store, command.keyspace);
    Ok((steps - FEW_ITEMS).saturating_add(scanned))
}

/// Replies with all errors but those of the budget, which end a script.
fn count_write(
    command: &Queued<'_>,
    store: &mut Store,
    (applying, budget): (Applying<'_>, &Budget),
    reply: &mut Reply<'_>,
) -> Counted {
    match command.write(store, (applying, budget), None, reply) {
        Ok(()) => {}
        Err(Stop::Long) => return Err(Stop::Long),
        Err(Stop::OverBudget(max)) => return Err(Stop::OverBudget(max)),
        Err(Stop::Error(OOM)) => return Err(OOM.into()),
        Err(stop) => Refusal { spec: command.spec, stop }.put(reply),
    }
    Ok(applying.visited.get())
}
