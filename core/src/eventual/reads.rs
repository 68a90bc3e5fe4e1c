//! Reads of an eventual replica. They see its view at once, and keys end by the wall clock here.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::{self, Found, LongCommand, LongResult, Outcome, Reading, Scope};
use crate::context::read_queue::{awaits_room, room_for_reply};
use crate::context::{Context, Origin, Request, command_apart, scan};
use crate::ids::PartitionId;
use crate::resp::Bounded;
use crate::store::Store;

/// Answers a read, or returns it if it takes longer than a turn may.
pub(super) fn read(
    id: PartitionId,
    view: &Store,
    request: &Request<'_>,
    context: &mut Context<'_>,
) -> Option<Box<LongCommand>> {
    let Request { origin, spec, keyspace, proto, ref args, .. } = *request;
    let (found, now) = (Cell::new(Found::default()), context.now.wall);
    let (steps, bug) = (context.config.limits.steps, context.config.bug);
    let chance = context.chance.bits();
    let reading = Reading { log: now, clock: now, chance, found: &found, steps, bug };
    let mut bytes = core::mem::take(context.scratch);
    bytes.clear();
    let most = context.config.limits.result_bytes;
    let reply = &mut Bounded::new(&mut bytes, proto, room_for_reply(request, 0, context));
    let outcome = if spec.scope == Scope::Scan {
        scan(id, view, keyspace, args, reading, context.ring.partitioning_of(id), reply)
    } else {
        command::read_within(&request.command(), view, (reading, 0), reply)
    };
    assert_ne!(outcome, Outcome::Overdue, "there is only one clock");
    let waits =
        outcome == Outcome::Long || (reply.is_spent() && awaits_room(request, reply, context));
    if !waits {
        context.answer_read(id, origin, &bytes, found.get());
    }
    *context.scratch = bytes;
    let long = || {
        Box::new(LongCommand::read_within(&request.command(), (proto, most), (reading, 0), view))
    };
    waits.then(long)
}

/// The reads of a partition that run outside of turns. They may outlast its replica.
#[derive(Debug, Default)]
pub(super) struct LongReads {
    running: Vec<(u64, Origin)>,
    /// The number of the latest one.
    last: u64,
}

impl LongReads {
    /// Lets another thread run a read and prepare its answer.
    pub(super) fn begin(
        &mut self,
        partition: PartitionId,
        (command, origin): (Box<LongCommand>, Origin),
        context: &mut Context<'_>,
    ) {
        self.last += 1;
        let number = self.last;
        self.running.push((number, origin));
        context.counts.long += 1;
        command_apart(command, origin, (partition, number), context);
    }

    /// Answers a read that has run.
    pub(super) fn end(&mut self, number: u64, result: LongResult, context: &mut Context<'_>) {
        let at = self.running.iter().position(|(running, _)| *running == number);
        let (_, origin) = self.running.remove(at.expect("each read ends once"));
        context.count_lookups(origin, (result.found.hits, result.found.misses));
        context.answer_long(origin, result.reply.expect("there is only one clock"));
    }

    pub(super) fn origins(&self) -> impl Iterator<Item = Origin> {
        self.running.iter().map(|(_, origin)| *origin)
    }
}
