//! Commands that take longer than a turn may. Another thread runs them on a copy of their keys,
//! which shares large values. See [`LongCommand`].
//!
//! **Invariant: a replica applies nothing between the start of such a write and its end.** So the
//! keys of the write do not change meanwhile, and all replicas have the same result. Reads of other
//! keys go on, and so do heartbeats and the log.
//!
//! Long answers are not copied within a turn either. The other thread also encodes them for the
//! node that forwarded the command, and that node decodes them on another thread.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::{LongCommand, LongResult};
use crate::context::{Context, Done, Origin};
use crate::entry::Forwarded;
use crate::ids::Term;
use crate::message::Fate;
use crate::outputs::Work;
use crate::replica::apply::Place;
use crate::replica::{Outbox, Replica, Waiter};

/// A write that runs outside of turns.
#[derive(Debug)]
pub(super) struct Running {
    number: u64,
    pub(super) waiter: Waiter,
    forwarded: Option<Forwarded>,
    /// Where its entry goes on.
    next: Place,
}

impl Replica {
    /// Lets another thread run a command and prepare the answer. Returns the number of its result.
    pub(super) fn run_apart(
        &mut self,
        command: Box<LongCommand>,
        origin: Origin,
        context: &mut Context<'_>,
    ) -> u64 {
        self.apart += 1;
        let (partition, number) = (self.id, self.apart);
        context.out.work.push(Work::new(move || {
            let mut result = command.run();
            result.reply = result.reply.map(|reply| origin.prepare(partition, reply));
            Done::Command { partition, number, result: Box::new(result) }
        }));
        context.counts.long += 1;
        let next = context.now.mono.plus(context.config.timing.resend_every);
        self.report_at.get_or_insert(next);
        number
    }

    /// Lets another thread run a write. The log goes on at `next` after that.
    pub(super) fn write_apart(
        &mut self,
        command: Box<LongCommand>,
        waiter: Waiter,
        forwarded: Option<Forwarded>,
        next: Place,
        context: &mut Context<'_>,
    ) {
        assert!(self.running.is_none(), "nothing is applied while a write runs");
        let number = self.run_apart(command, Origin::None, context);
        self.running = Some(Running { number, waiter, forwarded, next });
    }

    /// A command has run outside of turns.
    pub(crate) fn on_done(
        &mut self,
        number: u64,
        result: Box<LongResult>,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        let Some(running) = self.running.take_if(|running| running.number == number) else {
            return self.on_read_done(number, *result, context);
        };
        let (answer, batch) = result.rejoin(&mut self.store);
        (self.parts, self.place) = (batch, Some(running.next));
        self.answer_write(running.waiter, running.forwarded, &answer, outbox, context);
    }

    /// Tells other nodes now and then that their commands run, so that they do not send them again.
    pub(super) fn report_running(&mut self, context: &mut Context<'_>) {
        if self.report_at.is_none_or(|at| at > context.now.mono) {
            return;
        }
        cold_path();
        let write = self.running.as_ref().map(|running| running.waiter.origin);
        let mut running: Vec<Origin> = self.running_reads().chain(write).collect();
        self.report_at = (!running.is_empty())
            .then(|| context.now.mono.plus(context.config.timing.resend_every));
        running.retain(|origin| matches!(origin, Origin::Peer { .. }));
        for origin in running {
            context.not_taken(self.id, origin, Fate::Running, Term(0), None);
        }
    }
}
