//! A script whose keys lie in several partitions. It runs once, at the coordinator, and pauses at
//! each call until the participants have answered. Only its calls enter their logs.

use alloc::vec::Vec;

use crate::command::across::Command;
use crate::command::audience::Audience;
use crate::command::budget::Budget;
use crate::command::quota::Grant;
use crate::command::scripts::calls::{Access, Halt};
use crate::command::scripts::clock::{Clock, Micros};
use crate::command::scripts::functions::Described;
use crate::command::scripts::interpreter::Interpreter;
use crate::command::scripts::publish::Publication;
use crate::command::scripts::report::ScriptReport;
use crate::command::scripts::script::{Progress, Script};
use crate::command::scripts::texts::{Sha, Shelf};
use crate::command::transaction::Queued;
use crate::resp::{Proto, Reply};
use crate::store::Store;
use crate::time::Instant;

/// The steps that a millisecond counts while a script waits for its calls. All other transactions
/// wait too, so the default limit ends that after half a minute. A lower limit allows as long.
const STEPS_A_MILLISECOND: u64 = 8_000;
const MIN_WAIT_MS: u64 = 30_000;

/// Why a script does not go on.
#[derive(Debug)]
pub(in crate::command) enum Yield {
    /// It has used up the steps of this turn.
    Paused,
    /// It waits for [`ScriptAcross::reply`].
    Calls(Command),
    /// It has returned or failed by itself, with this reply. Its writes stay.
    Ended(Vec<u8>),
    /// It has passed a limit, with this error. Its writes must not count.
    Aborted(Vec<u8>),
}

/// The call of a script on its way out, or its result on its way back.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    call: Option<Command>,
    result: Option<Vec<u8>>,
}

impl Exchange {
    /// Gives the result of a call if it has come. Otherwise the script pauses, and calls again.
    pub(super) fn call(&mut self, command: &Queued<'_>, reply: &mut Reply<'_>) -> Result<(), Halt> {
        let Some(result) = self.result.take() else {
            self.call = Some(Command::new(command, reply.proto()));
            return Err(Halt::Awaits);
        };
        reply.raw(&result);
        Ok(())
    }
}

/// A script that has begun.
#[derive(Debug)]
pub(in crate::command) struct ScriptAcross {
    script: Script,
    /// A store with nothing but its text.
    texts: Store,
    /// Bounds its messages and its reply.
    budget: Budget,
    exchange: Exchange,
    /// The time up to which its steps are counted.
    charged_at: Instant,
}

impl ScriptAcross {
    /// `texts` has the keys of [`export_texts`]. `Err` is the reply to the command.
    pub(in crate::command) fn begin(
        command: &Queued<'_>,
        texts: Store,
        (seed, time, now): (u64, Micros, Instant),
        result_bytes: usize,
        interpreter: &mut Interpreter,
    ) -> Result<Self, Vec<u8>> {
        let inputs = (seed, Clock::new(time));
        let begun = Script::begin(command, inputs, result_bytes, &texts, interpreter);
        let script = begun.map_err(|complaint| {
            let mut bytes = Vec::new();
            Reply::new(&mut bytes, Proto::Resp2).error_bytes(&[&complaint]);
            bytes
        })?;
        Ok(Self {
            script,
            texts,
            budget: Budget::new(result_bytes, Grant::ADMITTED),
            exchange: Exchange::default(),
            charged_at: now,
        })
    }

    /// Gives its text back, for the next call of the same script.
    pub(in crate::command) fn into_texts(self) -> Store {
        self.texts
    }

    /// Bytes of its Lua heap and its messages.
    pub(in crate::command) fn heap(&self) -> usize {
        self.script.heap() as usize + self.budget.claimed()
    }

    /// Adds its reads and messages to the report, once it has ended.
    pub(in crate::command) fn report(
        &self,
        report: &mut ScriptReport,
        published: &mut Vec<Publication>,
    ) {
        self.script.report(report, published);
    }

    /// Passes its calls on, once it has ended.
    pub(in crate::command) fn report_calls(&mut self, interpreter: &mut Interpreter) {
        self.script.report_calls(interpreter);
    }

    pub(in crate::command) fn reply(&mut self, result: Vec<u8>, now: Instant) {
        let micros = now.since(core::mem::replace(&mut self.charged_at, now)).0 / 1_000;
        self.script.charge(|max| micros * STEPS_A_MILLISECOND.min(max / MIN_WAIT_MS) / 1_000);
        self.exchange.result = Some(result);
    }

    /// Goes on for about `steps` steps, and takes those that it has used from them.
    pub(in crate::command) fn resume(
        &mut self,
        steps: &mut u64,
        proto: Proto,
        audience: &Audience,
        published: &mut Vec<Publication>,
    ) -> Yield {
        let Self { script, texts, budget, exchange, .. } = self;
        let mut bytes = Vec::new();
        let access = &mut Access::Across { store: texts, budget, exchange, audience, published };
        match script.resume(steps, access, &mut Reply::new(&mut bytes, proto)) {
            Progress::Paused => exchange.call.take().map_or(Yield::Paused, Yield::Calls),
            Progress::Ended => Yield::Ended(bytes),
            Progress::Aborted => Yield::Aborted(bytes),
            Progress::Overdue | Progress::HandedBack(_) => unreachable!("it reads no keys here"),
        }
    }
}

/// Appends the hidden keys in which EVALSHA or FCALL finds the script of a name.
pub(in crate::command) fn export_texts(
    command: &[u8],
    name: &[u8],
    store: &Store,
    out: &mut Vec<u8>,
) {
    if command.starts_with(b"fcall") {
        if let Some(function) = Described::find(name, store) {
            Shelf::Function.export(&name.to_ascii_lowercase(), store, out);
            Shelf::Library.export(&function.library, store, out);
        }
    } else if let Some(Sha(sha)) = Sha::parse(name) {
        Shelf::Loaded.export(&sha, store, out);
        Shelf::Cached.export(&sha, store, out);
    }
}
