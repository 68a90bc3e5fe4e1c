//! Reads of an eventual replica. They see its view at once, and keys end by the wall clock here.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::{self, Found, LongCommand, LongResult, Outcome, Reading, Scope};
use crate::context::read_queue::{awaits_headroom, headroom_for_reply};
use crate::context::{Context, Origin, Request, command_apart, scan};
use crate::ids::PartitionId;
use crate::resp::Bounded;
use crate::store::Store;
use crate::time::Instant;

/// Answers a read, or returns it if it takes longer than a turn may.
pub(super) fn read(
    id: PartitionId,
    view: &Store,
    request: &Request<'_>,
    context: &mut Context<'_>,
) -> Option<Box<LongCommand>> {
    let Request { origin, spec, keyspace, proto, ref args, .. } = *request;
    let found = Cell::new(Found::default());
    let now = context.now.wall;
    let steps = context.config.limits.steps;
    let seed = context.rng.bits();
    let reading = Reading { log: now, clock: now, seed, found: &found, steps };
    let mut bytes = core::mem::take(context.scratch);
    bytes.clear();
    let max = context.config.limits.result_bytes;
    let reply = &mut Bounded::new(&mut bytes, proto, headroom_for_reply(request, 0, context));
    let outcome = if spec.scope == Scope::Scan {
        scan(id, view, keyspace, args, reading, context, reply)
    } else if request.command().undeclared_items(view) > steps {
        Outcome::Long
    } else {
        command::read_within(&request.command(), view, (reading, 0), reply)
    };
    assert_ne!(outcome, Outcome::Overdue, "there is only one clock");
    let waits =
        outcome == Outcome::Long || (reply.is_spent() && awaits_headroom(request, reply, context));
    if !waits {
        context.reply_to_read(id, origin, &bytes, found.get());
    }
    *context.scratch = bytes;
    let long =
        || Box::new(LongCommand::read_within(&request.command(), (proto, max), (reading, 0), view));
    waits.then(long)
}

/// A SORT as a read, if it takes longer than a turn may. It stores nothing in this keyspace.
#[inline]
pub(super) fn long_sort<'a>(
    request: &Request<'a>,
    view: &Store,
    context: &Context<'_>,
) -> Option<Request<'a>> {
    let spec = command::sort_as_read(request.spec, &request.args)?;
    let is_long = request.command().undeclared_items(view) > context.config.limits.steps;
    is_long.then_some(Request { spec, ..*request })
}

/// Whether a long read borrows the tables of a view. Nothing changes the view meanwhile.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Loan {
    #[default]
    None,
    Since(Instant),
    /// The next borrower waits until then. Otherwise a stream of them would starve forwarded
    /// writes, sweeps and comparisons.
    Rests(Instant),
}

impl Loan {
    pub(super) fn is_out(self) -> bool {
        matches!(self, Self::Since(_))
    }

    /// Whether a command has to wait for the end of the rest.
    #[inline]
    pub(super) fn holds(self, request: &Request<'_>, context: &Context<'_>) -> bool {
        matches!(self, Self::Rests(until) if context.now.mono < until)
            && request.command().borrows()
    }

    /// The view rests for as long as it was lent, within a limit.
    pub(super) fn end(&mut self, context: &Context<'_>) {
        let (Self::Since(since), now) = (*self, context.now.mono) else {
            unreachable!("each loan ends once")
        };
        *self = Self::Rests(now.plus(now.since(since).min(context.config.timing.resend_every)));
    }
}

/// The reads of a partition that run outside of turns. They may outlast its replica.
#[derive(Debug, Default)]
pub(super) struct LongReads {
    running: Vec<(u64, Origin)>,
    /// The number of the latest one.
    last: u64,
    /// The number of the latest one that has borrowed the view.
    borrower: Option<u64>,
}

impl LongReads {
    /// Lets another thread run a read and prepare its reply.
    pub(super) fn begin(
        &mut self,
        partition: PartitionId,
        (command, origin): (Box<LongCommand>, Origin),
        context: &mut Context<'_>,
    ) {
        self.last += 1;
        let number = self.last;
        self.running.push((number, origin));
        if command.borrows() {
            self.borrower = Some(number);
        }
        context.counts.long += 1;
        command_apart(command, origin, (partition, number), context);
    }

    /// Answers a read that has run.
    pub(super) fn end(&mut self, number: u64, result: LongResult, context: &mut Context<'_>) {
        let at = self.running.iter().position(|(running, _)| *running == number);
        let (_, origin) = self.running.remove(at.expect("each read ends once"));
        context.count_lookups(origin, (result.found.hits, result.found.misses));
        context.reply_to_long(origin, result.reply.expect("there is only one clock"));
    }

    pub(super) fn is_borrower(&self, number: u64) -> bool {
        self.borrower == Some(number)
    }

    pub(super) fn origins(&self) -> impl Iterator<Item = Origin> {
        self.running.iter().map(|(_, origin)| *origin)
    }
}
