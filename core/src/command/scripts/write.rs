//! An operation of the log that may change any key: a script, a long SWAPDB, or a transaction with
//! a command that does not name its keys.
//!
//! A script changes the store in place, with a journal of the old values. If it needs more than the
//! steps of a turn, the operation stays unfinished, and the replica applies it again in its next
//! turn. It goes on where it was. If a script is handed back, the whole operation is undone.
//!
//! **Invariant: between turns, an unfinished operation is within a script or a long call, and the
//! journal of the store is open.**

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::budget::Budget;
use crate::command::guard::Guard;
use crate::command::long::keys_of;
use crate::command::long_call::Detour;
use crate::command::operation::command_of;
use crate::command::run::{Applying, Refusal, Run, Stop};
use crate::command::scope::Scope;
use crate::command::scripts::calls::Access;
use crate::command::scripts::clock::{Clock, Micros};
use crate::command::scripts::envelope::{Envelope, Retry};
use crate::command::scripts::interpreter::Interpreter;
use crate::command::scripts::publish::{Publication, ReturnedMessages};
use crate::command::scripts::report::ScriptReport;
use crate::command::scripts::script::{Progress, Script};
use crate::command::scripts::twin::Originals;
use crate::command::scripts::{STEPS_AN_ITEM, has_script, steps_of_turn};
use crate::command::transaction::{Queued, Transaction, max_replies, replies_too_long};
use crate::resp::{ArgsBuffer, Bound, Bounded, Reply};
use crate::ring::Level;
use crate::store::{Rollback, Store};
use crate::time::Stamp;

/// A leader that has not heard of the level of the cluster yet gives an operation no bound.
const MAX_BUDGET: usize = 512 << 20;
const APPLIED: &str = "the operation was read when it was applied";

/// What the scripts of an operation leave to the leader.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// The keys that they may have changed. Clients may wait for them.
    pub(crate) changed: Vec<Vec<u8>>,
    pub(crate) published: Vec<Publication>,
    pub(crate) originals: Option<Box<Originals>>,
}

/// The progress of an operation for which [`crate::command::apply`] has returned
/// [`crate::command::Applied::Script`].
#[derive(Debug, Default)]
pub(crate) struct ScriptWrite {
    /// `None` before its first turn.
    budget: Option<Budget>,
    /// The script that goes on in the next turn, and its messages.
    paused: Option<(Box<Script>, Vec<Publication>)>,
    /// In a transaction: the commands that have ended, and their replies.
    place: usize,
    replies: Vec<u8>,
    returned: ReturnedMessages,
    report: ScriptReport,
    /// What those replies have left of the bound, if the transaction has no script.
    bound: Option<Bound>,
    /// Runs the commands outside of scripts.
    detour: Detour,
    effects: Effects,
}

/// All that an operation uses in one turn.
struct Turn<'a> {
    applying: Applying<'a>,
    /// The stamp of its entry.
    stamp: Stamp,
    guard: Option<Guard>,
    /// The steps that are left.
    steps: u64,
    /// The items that a call may visit.
    call_steps: usize,
    /// The result limit from which that of a heap follows. Only a write with a quota has one.
    result_bytes: usize,
    store: &'a mut Store,
    interpreter: &'a mut Interpreter,
}

impl ScriptWrite {
    /// Whether the operation has begun and not ended.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.is_within_script() || self.detour.is_within_call()
    }

    pub(crate) fn is_within_script(&self) -> bool {
        self.paused.is_some()
    }

    /// The way of its present call.
    pub(crate) fn detour(&mut self) -> &mut Detour {
        self.paused.as_mut().map_or(&mut self.detour, |(script, _)| script.detour())
    }

    /// Bytes of the Lua heap of its paused script.
    pub(crate) fn heap(&self) -> u64 {
        self.paused.as_ref().map_or(0, |(script, _)| script.heap())
    }

    /// Says whether the next operation keeps the originals of its keys.
    pub(crate) fn keep(&mut self, originals: Option<Box<Originals>>) {
        assert!(!self.is_unfinished(), "no key has changed yet");
        self.effects.originals = originals;
    }

    /// Begins the operation, or goes on with it. `None`: nothing is answered yet, and the next turn
    /// has to pass the same operation. A call of more than `call_steps` items takes a detour.
    pub(crate) fn resume(
        &mut self,
        op: &[u8],
        (applying, stamp): (Applying<'_>, Stamp),
        call_steps: usize,
        (store, interpreter): (&mut Store, &mut Interpreter),
        buffer: &mut ArgsBuffer,
        reply: &mut Bounded<'_>,
    ) -> Option<Effects> {
        let command = command_of(op).expect(APPLIED);
        let spec = command.spec;
        let keyspace = command.keyspace;
        let args = command.args(buffer);
        let args = args.expect(APPLIED);
        let max = steps_of_turn(applying.steps);
        let budget = self.budget.get_or_insert_with(|| {
            if has_script(spec, &args) {
                Budget::new(command.budget.min(MAX_BUDGET), command.headroom(store))
            } else {
                Budget::of_write(spec, command.budget, command.headroom(store))
            }
        });
        let result_bytes = if budget.has_quota() { command.budget } else { usize::MAX };
        let guard = Guard::of(spec, &args);
        let steps = max;
        store.open_journal(applying.version);
        self.detour.begin_turn(call_steps, applying.steps);
        let turn = &mut Turn {
            applying,
            stamp,
            guard,
            steps,
            call_steps,
            result_bytes,
            store,
            interpreter,
        };
        let done = if spec.scope == Scope::Exec {
            self.run_transaction(&Transaction::parse(&args).expect(APPLIED), turn, reply)
        } else if spec.runs_script() {
            self.run_script(&Queued { spec, keyspace, args }, turn, reply)
        } else {
            self.run_command(&Queued { spec, keyspace, args }, turn, reply);
            Ok(())
        };
        if self.is_unfinished() {
            turn.store.pause_journal();
            // These steps do not count, or the other partitions would never get theirs.
            return None;
        }
        if let Err(retry) = done {
            self.effects.published.clear();
            retry.put(reply);
        } else {
            self.report.put(reply);
        }
        // The leader may have looked for an element while a script had taken it. So undone writes
        // count too.
        self.effects.changed.extend(turn.store.close_journal());
        let budget = self.budget.as_ref().expect("the operation has begun");
        budget.settle(applying.now, applying.version, turn.store);
        let items = 1 + ((max - turn.steps) / STEPS_AN_ITEM) as usize;
        applying.visited.update(|visited| visited.saturating_add(items));
        Some(core::mem::take(self).effects)
    }

    fn run_transaction(
        &mut self,
        transaction: &Transaction<'_>,
        turn: &mut Turn<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<(), Retry> {
        if !self.is_unfinished() && !transaction.is_current(turn.store, turn.applying.now) {
            reply.null_array();
            return Ok(());
        }
        let start = reply.bytes_len();
        let has_script = transaction.has_script();
        if has_script || !transaction.is_single {
            reply.array(transaction.commands.len());
        }
        let mut replies = core::mem::take(&mut self.replies);
        let max = max_replies(reply.max());
        for command in &transaction.commands[self.place..] {
            if !self.is_unfinished() && turn.guard.is_some_and(|guard| guard.is_pipeline) {
                self.budget.as_ref().expect("the operation has begun").renew();
            }
            let is_full = replies.len() > max;
            // Without scripts, the replies share one bound, as in any other transaction.
            let own = &mut if has_script {
                Reply::new(&mut replies, reply.proto()).within(reply.max())
            } else {
                self.bound.unwrap_or(reply.bound()).resume(&mut replies)
            };
            own.set_proto(transaction.protos.at(self.place, reply.proto()));
            if command.spec.runs_script() {
                if !self.is_unfinished() {
                    turn.store.set_savepoint();
                }
                self.run_script(command, turn, own).inspect_err(|_| reply.truncate(start))?;
                self.returned.collect(&command.args, self.place, &mut self.effects.published);
            } else if (is_full || own.is_spent()) && matches!(command.spec.run, Run::Read(_)) {
                own.spend();
                replies_too_long(max, own);
            } else {
                if let Some(originals) = &mut self.effects.originals {
                    originals.add(command, turn.store);
                }
                if has_script {
                    turn.save_keys_of(command);
                }
                let budget = self.budget.as_ref().expect("the operation has begun");
                if matches!(command.spec.run, Run::Write(_)) {
                    budget.set_stores(command.spec.stores_its_claims());
                }
                self.run_command(command, turn, own);
            }
            self.bound = Some(own.bound());
            if self.is_unfinished() {
                self.replies = replies;
                reply.truncate(start);
                return Ok(());
            }
            self.place += 1;
        }
        reply.raw(&replies);
        self.returned.put(reply);
        Ok(())
    }

    /// Runs a command that is no script, or goes on with it.
    fn run_command(&mut self, command: &Queued<'_>, turn: &mut Turn<'_>, reply: &mut Reply<'_>) {
        let applying = turn.applying;
        let found = &Cell::default();
        let budget = self.budget.as_ref().expect("the operation has begun");
        let counted = match command.spec.run {
            Run::Write(_) => self.detour.write(command, turn.store, (applying, budget), reply),
            _ if reply.is_nowhere() => Ok(0),
            _ => self.detour.read(command, turn.store, applying.reading(self.place, found), reply),
        };
        match counted {
            Ok(items) => applying.visited.update(|visited| visited.saturating_add(items)),
            Err(Stop::Long) => {}
            Err(stop) => Refusal { spec: command.spec, stop }.put(reply),
        }
    }

    fn run_script(
        &mut self,
        command: &Queued<'_>,
        turn: &mut Turn<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<(), Retry> {
        let Turn { applying, stamp, result_bytes, call_steps, .. } = *turn;
        let Turn { steps, store, interpreter, .. } = turn;
        let (mut script, mut published) = if let Some((script, published)) = self.paused.take() {
            (*script, published)
        } else {
            let seed = store.seed(applying.version).wrapping_add(self.place as u64);
            let inputs = (seed, Clock::new(Micros::of(stamp)));
            match Script::begin(command, inputs, result_bytes, store, interpreter) {
                Ok(script) => (script, Vec::new()),
                Err(complaint) => {
                    reply.error_bytes(&[&complaint]);
                    return Ok(());
                }
            }
        };
        let budget = self.budget.as_ref().expect("the operation has begun");
        let originals = self.effects.originals.as_deref_mut();
        let access =
            &mut Access::Write { store, applying, budget, published: &mut published, originals };
        script.detour().begin_turn(call_steps, applying.steps);
        let progress = script.resume(steps, access, reply);
        if let Some(originals) = &mut self.effects.originals {
            originals.note_heap(script.heap());
        }
        if progress != Progress::Paused {
            script.report_calls(interpreter);
        }
        match progress {
            Progress::Paused => self.paused = Some((Box::new(script), published)),
            Progress::HandedBack(retry) => {
                turn.hand_back(rollback_of(command));
                return Err(retry);
            }
            Progress::Aborted => store.undo_journal(rollback_of(command)),
            Progress::Ended => {
                script.report(&mut self.report, &mut published);
                self.effects.published.append(&mut published);
            }
            Progress::Overdue => unreachable!("a write knows only the time of the log"),
        }
        Ok(())
    }
}

fn rollback_of(script: &Queued<'_>) -> Rollback {
    let envelope = Envelope::of(&script.args).expect("the script has begun");
    if envelope.level >= Level::RELEASE_0_5 { Rollback::Exact } else { Rollback::Rewrite }
}

impl Turn<'_> {
    /// A command of a transaction is about to run. A later script may hand all of it back.
    fn save_keys_of(&mut self, Queued { spec, keyspace, args }: &Queued<'_>) {
        if self.guard.is_some() && matches!(spec.run, Run::Write(_)) {
            keys_of(spec, args, *keyspace).for_each(|key| _ = self.store.save(key));
        }
    }

    /// Undoes the operation, and stops the later commands of its connection.
    fn hand_back(&mut self, rollback: Rollback) {
        self.store.withdraw_journal(rollback);
        if let Some(guard) = self.guard {
            guard.breach(self.store, self.applying.version);
        }
    }
}
