//! A script as a read: `EVAL_RO`, `FCALL_RO`, and the trial of any other script.

use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::long_call::Detour;
use crate::command::run::{Found, Outcome, Reading};
use crate::command::scripts::calls::Access;
use crate::command::scripts::clock::{Clock, Micros};
use crate::command::scripts::interpreter::Interpreter;
use crate::command::scripts::report::ScriptReport;
use crate::command::scripts::script::{KILLED, Progress, Script};
use crate::command::scripts::steps_of_turn;
use crate::command::transaction::Queued;
use crate::config::Limits;
use crate::resp::{Bounded, Reply};
use crate::store::Store;
use crate::time::WallTime;

/// A read that runs a script. The store must not change between its turns.
#[derive(Debug)]
pub(crate) struct ScriptRead {
    /// `None` before its first turn.
    script: Option<Script>,
    /// See [`Reading`].
    log: WallTime,
    clock: WallTime,
    seed: u64,
    /// The earliest time that it may get from TIME.
    earliest: Micros,
    /// The keys that it has looked up.
    pub(crate) found: Cell<Found>,
}

impl ScriptRead {
    pub(crate) fn new(Reading { log, clock, seed, .. }: Reading<'_>, earliest: Micros) -> Self {
        Self { script: None, log, clock, seed, earliest, found: Cell::default() }
    }

    /// Bytes of its Lua heap.
    pub(crate) fn heap(&self) -> u64 {
        self.script.as_ref().map_or(0, Script::heap)
    }

    /// Estimates the size of its reply once it has returned, even if that reply had no room.
    pub(crate) fn result_bytes(&self) -> usize {
        self.script.as_ref().map_or(0, |script| script.result_bytes)
    }

    /// Goes on for as long as a turn may. [`Outcome::Long`]: it needs another turn.
    pub(crate) fn resume(
        &mut self,
        command: &Queued<'_>,
        limits: &Limits,
        store: &Store,
        interpreter: &mut Interpreter,
        reply: &mut Bounded<'_>,
    ) -> Outcome {
        let Self { log, clock, seed, earliest, .. } = *self;
        let script = match &mut self.script {
            Some(script) => script,
            none => match Script::begin(
                command,
                (seed, Clock::new(earliest)),
                // The room for its reply may be smaller now, but that is no reason to fail.
                limits.result_bytes,
                store,
                interpreter,
            ) {
                Ok(script) => none.insert(script),
                Err(complaint) => {
                    reply.error_bytes(&[&complaint]);
                    return Outcome::Done;
                }
            },
        };
        let reading = Reading { log, clock, seed, found: &self.found, steps: 0 };
        let access = &mut Access::Read { store, reading };
        let steps = &mut steps_of_turn(limits.write_steps);
        script.detour().begin_turn(limits.steps, limits.write_steps);
        let mut report = ScriptReport::default();
        let outcome = reply.bounded(|reply| match script.resume(steps, access, reply) {
            Progress::Paused => Outcome::Long,
            Progress::Overdue => Outcome::Overdue,
            Progress::HandedBack(retry) => {
                retry.put(reply);
                Outcome::Done
            }
            // It runs again once its reply has room, and makes its calls again.
            _ if reply.is_full() && reply.max() < limits.result_bytes => Outcome::Done,
            Progress::Ended | Progress::Aborted => {
                script.report_calls(interpreter);
                script.report(&mut report, &mut Vec::new());
                Outcome::Done
            }
        });
        report.put(reply);
        outcome
    }

    /// The way of its long calls, once it has had a turn.
    pub(crate) fn detour(&mut self) -> Option<&mut Detour> {
        self.script.as_mut().map(Script::detour)
    }

    /// The time that it has got from TIME, if any.
    pub(crate) fn time_seen(&self) -> Option<Micros> {
        self.script.as_ref()?.time_seen()
    }

    /// Replies with the error for SCRIPT KILL.
    pub(crate) fn put_killed(&self, reply: &mut Reply<'_>) {
        match &self.script {
            Some(script) => script.put_killed(reply),
            None => reply.error(KILLED),
        }
    }
}
