//! Commands that take longer than a turn may. Another thread runs them on a copy of their keys,
//! which shares large values. See [`LongCommand`].
//!
//! **Invariant: a replica applies nothing between the start of such a write and its end.** So the
//! keys of the write do not change meanwhile, and all replicas have the same result. Reads of other
//! keys go on, and so do heartbeats and the log.
//!
//! Nor does it apply anything while a read or a draft borrows a whole keyspace, or while a long
//! call of a script or transaction is away.
//!
//! Long replies are not copied within a turn either. The other thread also encodes them for the
//! node that forwarded the command, and that node decodes them on another thread.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::{self, Detour, LongCall, LongCommand, LongResult, LongWriteSet, Reading};
use crate::context::{Context, Done, Origin, Request, command_apart};
use crate::entry::Forwarded;
use crate::ids::{PartitionId, Term};
use crate::message::Fate;
use crate::outputs::Work;
use crate::peers::LargeCall;
use crate::replica::apply::Place;
use crate::replica::apply::large_replies::Receivers;
use crate::replica::read::reads::Found;
use crate::replica::write::step_down;
use crate::replica::{Outbox, Replica, Waiter};
use crate::store::Version;
use crate::time::Instant;

/// The commands of a replica that run outside of turns.
#[derive(Debug, Default)]
pub(in crate::replica) struct LongCommands {
    /// The write that runs outside of turns.
    running: Option<Running>,
    /// The number of the command that borrows a keyspace.
    borrower: Option<u64>,
    /// The number of the long call that is away.
    call: Option<u64>,
    /// The number of the last command that began.
    number: u64,
    /// When to tell other nodes that their commands still run.
    report_at: Option<Instant>,
}

impl LongCommands {
    /// Whether a write runs.
    pub(in crate::replica) fn has_write(&self) -> bool {
        self.running.is_some()
    }

    /// Whether nothing may be applied.
    pub(in crate::replica) fn holds_store(&self) -> bool {
        self.holds_scripts() || self.borrower.is_some()
    }

    /// Whether a long call is away.
    pub(super) fn has_call(&self) -> bool {
        self.call.is_some()
    }

    /// Whether no script may go on.
    pub(in crate::replica) fn holds_scripts(&self) -> bool {
        self.has_write() || self.has_call()
    }

    /// The work with this number borrows keyspaces.
    pub(in crate::replica) fn begin_loan(&mut self, number: u64) {
        assert!(!self.holds_store(), "one command at a time borrows the keys");
        self.borrower = Some(number);
    }

    /// The work with this number is done. Returns whether it has borrowed keyspaces.
    pub(in crate::replica) fn end_loan(&mut self, number: u64) -> bool {
        self.borrower.take_if(|borrower| *borrower == number).is_some()
    }

    /// Lets another thread run the call at which a script or transaction has paused, if any.
    /// `script` is its number, unless it needs no permit.
    pub(super) fn call_apart(
        &mut self,
        partition: PartitionId,
        script: Option<u64>,
        detour: &mut Detour,
        context: &mut Context<'_>,
    ) {
        let Some(mut call) = detour.depart() else { return };
        assert!(!self.holds_scripts(), "one call at a time is away");
        let number = self.begin(context);
        self.call = Some(number);
        let bytes = call.largest_reply();
        let work = Work::new(move || {
            call.run();
            Done::Call { partition, number, call: Some(call) }
        });
        let is_large = bytes > context.large_item();
        let Some(script) = script.filter(|_| is_large) else {
            return context.out.work.push(work);
        };
        let call = LargeCall { partition, script, work };
        let headrooms = &mut context.peers.headrooms;
        let node = context.config.node;
        headrooms.large_calls.add(call, bytes, [node; 2], &mut headrooms.permits, context.now.mono);
    }

    /// Holds a script until it has its turn for a reply of `bytes`, here and at the node of its
    /// client.
    pub(super) fn await_permit(
        &mut self,
        partition: PartitionId,
        script: u64,
        bytes: usize,
        origin: Origin,
        context: &mut Context<'_>,
    ) {
        assert!(!self.holds_scripts(), "one call at a time is away");
        let number = self.begin(context);
        self.call = Some(number);
        let work = Work::new(move || Done::Call { partition, number, call: None });
        let here = context.config.node;
        let receiver = if let Origin::Peer { node, .. } = origin { node } else { here };
        let call = LargeCall { partition, script, work };
        let headrooms = &mut context.peers.headrooms;
        headrooms.large_calls.add(
            call,
            bytes,
            [here, receiver],
            &mut headrooms.permits,
            context.now.mono,
        );
    }

    /// A command begins that takes longer than a turn may. Returns its number.
    pub(in crate::replica) fn begin(&mut self, context: &mut Context<'_>) -> u64 {
        context.counts.long += 1;
        self.plan_report(context);
        self.number += 1;
        self.number
    }

    /// Gives up the write that runs, and returns its waiter.
    pub(super) fn abandon_write(&mut self) -> Option<Waiter> {
        self.running.take().map(|running| running.waiter)
    }

    /// Gives the next commands numbers above `number`.
    pub(in crate::replica) fn number_from(&mut self, number: u64) {
        self.number = number;
    }

    /// A command will take long, so its node must hear that it is not lost.
    pub(in crate::replica) fn plan_report(&mut self, context: &Context<'_>) {
        self.report_at.get_or_insert(context.now.mono.plus(context.config.timing.resend_every));
    }

    /// When the next report is due.
    pub(in crate::replica) fn deadline(&self) -> Option<Instant> {
        self.report_at
    }
}

/// A write that runs outside of turns.
#[derive(Debug)]
struct Running {
    number: u64,
    version: Version,
    waiter: Waiter,
    forwarded: Option<Forwarded>,
    /// Where its entry goes on.
    next: Place,
    /// See [`crate::replica::apply::large_replies`].
    twin: Option<Box<LongCommand>>,
}

impl Replica {
    /// A read takes longer than a turn may, or its reply has no room yet.
    #[cold]
    pub(in crate::replica) fn read_later(
        &mut self,
        request: &Request<'_>,
        reading: Reading<'_>,
        context: &mut Context<'_>,
    ) -> Found {
        let Request { spec, proto, .. } = *request;
        self.eviction.note_accesses(&self.base, request, context);
        if spec.runs_script() {
            return Found::Script;
        }
        let is_busy = context.read_queue.slow_query.is_running();
        if is_busy && command::is_slow_step(spec, &request.args) {
            return Found::ForwardReply(command::SEARCH_LATER.to_vec(), <_>::default());
        }
        let skew =
            if command::shows_moment(spec) { self.noting.skew(&self.base, context) } else { 0 };
        let reply = (proto, context.config.limits.result_bytes);
        let store = &self.base.store;
        let command = LongCommand::read_within(&request.command(), reply, (reading, skew), store);
        Found::Long(Box::new(command))
    }

    /// Lets another thread run a command and prepare the reply. Returns the number of its result.
    pub(in crate::replica) fn run_apart(
        &mut self,
        command: Box<LongCommand>,
        origin: Origin,
        context: &mut Context<'_>,
    ) -> u64 {
        let partition = self.base.id;
        let number = self.long_commands.begin(context);
        if command.borrows() {
            self.long_commands.begin_loan(number);
        }
        command_apart(command, origin, (partition, number), context);
        number
    }

    /// Lets another thread run a write. The log goes on at `next` after that.
    pub(super) fn write_apart(
        &mut self,
        command: LongCommand,
        version: Version,
        Receivers { waiter: &waiter, forwarded: &forwarded }: Receivers<'_>,
        next: Place,
        context: &mut Context<'_>,
    ) {
        assert!(self.long_commands.running.is_none(), "nothing is applied while a write runs");
        let command = Box::new(command.within(context.config.limits.result_bytes));
        let number = self.run_apart(command, Origin::None, context);
        let twin = self.applying.twin.take(version);
        self.long_commands.running =
            Some(Running { number, version, waiter, forwarded, next, twin });
    }

    /// The same for a write set of a transaction across partitions.
    pub(super) fn finish_apart(
        &mut self,
        mut write_set: Box<LongWriteSet>,
        waiter: Waiter,
        next: Place,
        context: &mut Context<'_>,
    ) {
        assert!(self.long_commands.running.is_none(), "nothing is applied while a write runs");
        let partition = self.base.id;
        let number = self.long_commands.begin(context);
        context.out.work.push(Work::new(move || {
            let visited = write_set.run();
            Done::WriteSet { partition, number, write_set, visited }
        }));
        let running = Running {
            number,
            version: Version::default(),
            waiter,
            forwarded: None,
            next,
            twin: None,
        };
        self.long_commands.running = Some(running);
    }

    /// That write set has run.
    pub(crate) fn on_write_set_done(
        &mut self,
        number: u64,
        write_set: LongWriteSet,
        visited: usize,
    ) {
        if let Some(running) = self.long_commands.running.take_if(|it| it.number == number) {
            self.note_work(visited);
            self.applying.resume(write_set.rejoin(&mut self.base.store), running.next);
        }
    }

    /// A long call has run, or a script has its permit.
    pub(crate) fn on_call_done(&mut self, number: u64, call: Option<Box<LongCall>>) {
        if self.long_commands.call.take_if(|away| *away == number).is_some()
            && let Some(call) = call
        {
            self.scripts.take_back(call);
        }
    }

    /// A command has run outside of turns.
    pub(crate) fn on_done(
        &mut self,
        number: u64,
        result: Box<LongResult>,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        let has_borrowed = self.long_commands.end_loan(number);
        let Some(running) = self.long_commands.running.take_if(|running| running.number == number)
        else {
            self.reads.on_done(number, *result, context);
            if has_borrowed {
                // A former leader must not try the read again before it applies anything.
                step_down::all(self, outbox, context);
            }
            return;
        };
        self.note_work(result.visited);
        let (mut reply, batch) = result.rejoin(&mut self.base.store);
        self.applying.resume(batch, running.next);
        let receivers = Receivers { waiter: &running.waiter, forwarded: &running.forwarded };
        self.reply_to_large_write(
            receivers,
            &mut reply,
            (running.version, running.twin),
            outbox,
            context,
        );
    }

    /// Tells other nodes now and then that their commands run, so that they do not send them again.
    pub(in crate::replica) fn report_running(&mut self, context: &mut Context<'_>) {
        if self.long_commands.report_at.is_none_or(|at| at > context.now.mono) {
            return;
        }
        cold_path();
        let write = self.long_commands.running.as_ref().map(|running| running.waiter.origin);
        let mut running: Vec<Origin> = self.reads.running().chain(write).collect();
        running.extend(context.read_queue.twins_of(self.base.id));
        // A node cannot repeat a PUBLISH that waits here for earlier leases, or for subscribers.
        let now = context.now.mono;
        if self.base.raft.lease_age(now).is_none() || self.channels.awaits_subscribers(now) {
            running.extend(self.channels.origins());
        }
        self.long_commands.report_at = (!running.is_empty())
            .then(|| context.now.mono.plus(context.config.timing.resend_every));
        running.retain(|origin| matches!(origin, Origin::Peer { .. }));
        for origin in running {
            context.not_taken(self.base.id, origin, Fate::Running, Term(0), None);
        }
    }
}
