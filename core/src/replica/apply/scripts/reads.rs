//! Scripts that only read. Most end in their first turn. The others begin anew, one by one.
//!
//! **Invariant: a script whose reply has no room holds nothing while it waits for that.** It drops
//! its result, waits in the [read queue](crate::context::read_queue), and runs again. Writes
//! wait only for that run, and for its permit if the result is large.

use alloc::vec::Vec;
use core::cell::Cell;
use core::hint::cold_path;

use super::Scripts;
use crate::command::{self, CommandId, NOT_BUSY, Outcome, Queued, Reading, ScriptRead, UNKILLABLE};
use crate::context::read_queue::{awaits_headroom, headroom_for_reply, push_script};
use crate::context::{Context, Request};
use crate::message::Manner;
use crate::replica::Replica;
use crate::replica::read::reads::WaitingRead;
use crate::resp::{ArgsBuffer, Bounded, Reply};
use crate::session::NO_HEADROOM;
use crate::time::{Instant, LogClock};

const KILLS: [CommandId; 2] = [CommandId::named("script|kill"), CommandId::named("function|kill")];

/// A read whose script needs more than a turn, or more room for its reply.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueuedRead {
    number: u64,
    /// The bytes that the [read queue](crate::context::read_queue) has reserved for that reply.
    headroom: Option<usize>,
}

impl Scripts {
    /// Lets later scripts see a later time than a read has seen, whether they read or write.
    fn pass_time(&mut self, read: &ScriptRead, log_clock: &mut LogClock, now: Instant) {
        if let Some(seen) = read.time_seen() {
            self.earliest = self.earliest.max(seen.next());
            log_clock.catch_up(seen.next().stamp(), now);
        }
    }
}

impl Replica {
    /// Lets the script of a read take the steps of one turn. Most need no more.
    pub(in crate::replica) fn try_script(
        &mut self,
        &Request { spec, keyspace, args, .. }: &Request<'_>,
        reading: Reading<'_>,
        reply: &mut Bounded<'_>,
        context: &mut Context<'_>,
    ) -> Outcome {
        if !self.admits_script(false, context) {
            return Outcome::Long;
        }
        let mut run = ScriptRead::new(reading, self.scripts.earliest);
        let command = &Queued { spec, keyspace, args };
        self.eviction.ask_for_accesses(context);
        let limits = &context.config.limits;
        let outcome = run.resume(command, limits, &self.base.store, context.interpreter, reply);
        self.eviction.note_scripts(context);
        self.scripts.pass_time(&run, &mut self.base.log_clock, context.now.mono);
        reading.found.set(run.found.get());
        outcome
    }

    /// Queues a read whose script needs more. It begins anew. Returns its number.
    pub(in crate::replica) fn run_script_later(&mut self, context: &mut Context<'_>) -> u64 {
        let number = self.long_commands.begin(context);
        self.scripts.reads.push_back(QueuedRead { number, headroom: None });
        number
    }

    /// The reply to a script has room for `bytes` now, so the script runs again. `None`: it gets no
    /// room.
    pub(crate) fn on_script_headroom(&mut self, number: u64, bytes: Option<usize>) {
        // The replica may have returned its reads since.
        let Some(read) = self.reads.numbered(number) else { return };
        if bytes.is_some() {
            return self.scripts.reads.push_back(QueuedRead { number, headroom: bytes });
        }
        let mut refusal = Vec::new();
        Reply::new(&mut refusal, read.proto).error(NO_HEADROOM);
        self.reads.end_script(number, Some(refusal), command::Found::default());
    }

    /// Gives the oldest read that runs a script the steps of this turn.
    #[inline]
    pub(in crate::replica) fn resume_script_read(&mut self, context: &mut Context<'_>) {
        let Some(&queued) = self.scripts.reads.front() else { return };
        cold_path();
        if !self.may_resume_script_read(context) {
            return;
        }
        let run = self.scripts.running.take();
        self.scripts.running = self.advance_script_read(queued, run, context);
        if self.scripts.running.is_some() {
            return;
        }
        self.note_heap(0, context);
        self.scripts.reads.pop_front();
        if context.sessions.headroom.is_limited() {
            self.scripts.held_up = self.base.raft.commit();
        }
    }

    /// Begins the script of a read, or goes on with its `run`. Returns that unless it has ended.
    fn advance_script_read(
        &mut self,
        QueuedRead { number, headroom }: QueuedRead,
        run: Option<ScriptRead>,
        context: &mut Context<'_>,
    ) -> Option<ScriptRead> {
        let id = self.base.id;
        let begins = run.is_none();
        let mut run = run.unwrap_or_else(|| self.begin_script_read(context));
        self.eviction.ask_for_accesses(context);
        // The replica may have lost its leadership since, and returned its reads.
        let read = self.reads.numbered(number)?;
        let WaitingRead { origin, spec, keyspace, proto, .. } = *read;
        let script = self.scripts.number_for_permit(&read.args, context);
        if let Some(bytes) = headroom.filter(|bytes| begins && *bytes > context.large_item())
            && let Some(script) = script
        {
            self.long_commands.await_permit(id, script, bytes, origin, context);
            return Some(run);
        }

        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(&read.args).expect("it was encoded here");
        let request =
            Request { origin, spec, keyspace, proto, args, forwarded: None, manner: Manner::Usual };
        let limits = &context.config.limits;
        // The result may have grown since the last run. It waits again only if it has doubled.
        let reserved = headroom.map_or(0, |bytes| limits.result_bytes.min(2 * bytes));
        let max = headroom_for_reply(&request, self.reads.found_bytes, context).max(reserved);
        let mut bytes = Vec::new();
        let reply = &mut Bounded::new(&mut bytes, proto, max);
        let store = &self.base.store;
        let outcome = run.resume(&request.command(), limits, store, context.interpreter, reply);
        self.scripts.pass_time(&run, &mut self.base.log_clock, context.now.mono);
        self.eviction.note_scripts(context);

        let found = run.found.get();
        match outcome {
            Outcome::Long => {
                self.note_heap(run.heap(), context);
                let detour = run.detour().expect("it has had a turn");
                self.long_commands.call_apart(id, script, detour, context);
                return Some(run);
            }
            Outcome::Overdue => self.reads.end_script(number, None, found),
            Outcome::Done if reply.is_spent() && awaits_headroom(&request, reply, context) => {
                let cost = run.result_bytes().clamp(max, limits.result_bytes);
                push_script(cost, origin, (id, number), context);
            }
            Outcome::Done if bytes.len() > limits.chunk_bytes => {
                // The heap makes way for the frame.
                drop(run);
                self.reads.end_script_with_long(number, origin.prepare(id, bytes, found), found);
            }
            Outcome::Done => self.reads.end_script(number, Some(bytes), found),
        }
        None
    }

    /// Whether the oldest read that runs a script may take steps in this turn.
    fn may_resume_script_read(&self, context: &mut Context<'_>) -> bool {
        // The read would see a script of the log half done.
        if self.base.store.has_open_journal() {
            return false;
        }
        if self.long_commands.holds_scripts() {
            return false;
        }
        // The entries that the last read has held up come first, so that reads cannot starve them.
        if self.is_behind() && self.base.applied < self.scripts.held_up {
            return false;
        }
        self.admits_script(self.scripts.holds_store(), context)
    }

    /// Begins the script of a read, at the present applied stamp and log clock.
    fn begin_script_read(&mut self, context: &mut Context<'_>) -> ScriptRead {
        self.scripts.number += 1;
        let reading = Reading {
            log: self.base.applied_at(),
            clock: self.base.clock(context),
            seed: context.rng.bits(),
            found: &Cell::default(),
            steps: 0,
        };
        ScriptRead::new(reading, self.scripts.earliest)
    }

    /// Answers a read if it is SCRIPT KILL or FUNCTION KILL. It must not wait, as other reads do.
    pub(in crate::replica) fn kills_scripts(
        &mut self,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        if !KILLS.contains(&request.spec.id) {
            return false;
        }
        let reads = core::mem::take(&mut self.scripts.reads);
        let mut running = self.scripts.running.take();
        if running.is_some() {
            self.note_heap(0, context);
        }
        for QueuedRead { number, .. } in &reads {
            let Some(read) = self.reads.numbered(*number) else { continue };
            let mut bytes = Vec::new();
            let reply = &mut Reply::new(&mut bytes, read.proto);
            match running.take() {
                Some(run) => run.put_killed(reply),
                None => reply.error(command::KILLED),
            }
            self.reads.end_script(*number, Some(bytes), command::Found::default());
        }
        let is_writing = self.scripts.write.is_within_script();
        context.reply_to(self.base.id, request.origin, request.proto, |reply| match reads.len() {
            0 if is_writing => reply.error(UNKILLABLE),
            0 => reply.error(NOT_BUSY),
            _ => reply.ok(),
        });
        true
    }
}
