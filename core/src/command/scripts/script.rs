//! One run of a script or a function, from its command to its reply.

use alloc::format;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use driftless_lua::{Inputs, Limit, Limits, Position, Run, Stop, Value};

use crate::command::long_call::Detour;
use crate::command::quota::OOM;
use crate::command::scripts::calls::{Access, Caller, Halt};
use crate::command::scripts::clock::{Clock, Micros};
use crate::command::scripts::envelope::{Envelope, Retry};
use crate::command::scripts::functions::Described;
use crate::command::scripts::heaps::heap_limit;
use crate::command::scripts::interpreter::{Compiled, Interpreter, Source};
use crate::command::scripts::publish::Publication;
use crate::command::scripts::redis_table::Function;
use crate::command::scripts::registration::register;
use crate::command::scripts::report::ScriptReport;
use crate::command::scripts::shebang::Complaint;
use crate::command::scripts::texts::{Sha, Shelf, text_of};
use crate::command::scripts::values::{Allowance, ResultWriter, TooLarge};
use crate::command::spec::Spec;
use crate::command::spec::flag::READONLY;
use crate::command::texts::NOT_INTEGER;
use crate::command::transaction::Queued;
use crate::command::types::numbers::parse_integer;
use crate::resp::{Args, Reply, Size};
use crate::ring::Level;
use crate::store::{Store, Text};

/// Bytes of the memory of a run. Its arguments, its result and each call have the same limit.
pub(super) const MAX_MEMORY: usize = 64 << 20;

pub(crate) const KILLED: &str = "ERR Script killed by user with SCRIPT KILL...";
const NO_SCRIPT: &str = "NOSCRIPT No matching script. Please use EVAL.";
pub(super) const NO_FUNCTION: &str = "ERR Function not found";

/// How far a script has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// It has used up the steps of this turn, or waits for a call.
    Paused,
    /// It has returned or failed by itself, and its reply is written. Its writes stay.
    Ended,
    /// It has passed a limit, and the error is written. Its writes must be undone.
    Aborted,
    /// It has met a key that has ended by the clock, but not yet by the log. Nothing is written.
    Overdue,
    /// It has to be sent again. Nothing is written, and its writes must be undone.
    HandedBack(Retry),
}

/// A script that has begun.
#[derive(Debug)]
pub(super) struct Script {
    run: Run,
    /// The SHA-1 of its text.
    sha: Sha,
    /// The bytes that its result has counted. A reply has about as many, or fewer.
    pub(super) result_bytes: usize,
    /// The name of the function; empty for a script.
    name: Vec<u8>,
    /// For a function, until its library has loaded.
    loading: Option<Loading>,
    caller: Caller,
    max_heap: usize,
    /// The function of a call that waits for other partitions or another thread.
    awaited: Option<Function>,
}

/// The call that follows once a library has loaded.
#[derive(Debug)]
struct Loading {
    /// The function, once it is registered.
    callback: Option<Value>,
    arguments: [Value; 2],
    /// The table `redis` for the call.
    redis: Value,
}

/// How much of a result is written.
#[derive(Clone, Copy, Debug)]
struct Written {
    bytes: usize,
    is_whole: bool,
}

impl Script {
    /// Finds and compiles the script of a command. `seed` begins its random numbers, and
    /// `result_bytes` limits its heap.
    pub(super) fn begin(
        Queued { spec, keyspace, args }: &Queued<'_>,
        (seed, clock): (u64, Clock),
        result_bytes: usize,
        store: &Store,
        interpreter: &mut Interpreter,
    ) -> Result<Self, Complaint> {
        let envelope = Envelope::of(args)?;
        let is_function = spec.name.starts_with("fcall");
        let (sha, name, Compiled { program, flags }, keys) = if is_function {
            let (sha, name, compiled) = find_function(args.at(1), store, interpreter)?;
            (sha, name, compiled, count_keys(args, "ERR Bad number of keys provided")?)
        } else {
            if spec.name.starts_with("evalsha") && args.at(1).len() != Sha::DIGITS {
                return Err(NO_SCRIPT.into());
            }
            let keys = count_keys(args, NOT_INTEGER)?;
            let (sha, text) = find_script(spec, args, &envelope, store).ok_or(NO_SCRIPT)?;
            (sha, Vec::new(), interpreter.compiled(Source::Script, sha, text)?, keys)
        };
        let only_reads = spec.has(READONLY) && !envelope.is_trial;
        if let Some(flags) = flags.filter(|flags| !flags.forbid_writes()) {
            if only_reads {
                return Err(
                    b"ERR Can not execute a script with write flag using *_ro command.".into()
                );
            }
            if envelope.is_full && !flags.allow_oom() {
                return Err(OOM.into());
            }
        }
        let max_heap = heap_limit(result_bytes);
        let limits = Limits { steps: envelope.steps, memory: max_heap as u64 };
        let inputs = Inputs { limits, seed, clock: 0.0 };
        let (mut run, callback) = if is_function && envelope.level >= Level::RELEASE_0_3 {
            interpreter.loaded((sha, &program), &name, inputs).map(|(run, it)| (run, Some(it)))?
        } else {
            (Run::new(&interpreter.globals().library, &program, inputs), None)
        };
        let user = interpreter.user(envelope.rules);
        let globals = interpreter.globals();
        let arguments = lists(&mut run, args, keys).map_err(|TooLarge| too_large())?;
        if let Some(callback) = callback {
            run.call(callback, &arguments);
        } else if is_function {
            for list in arguments {
                run.keep(list);
            }
            run.set_global("redis", globals.loading);
        } else {
            run.set_global("KEYS", arguments[0]);
            run.set_global("ARGV", arguments[1]);
        }
        let loading = Loading { callback: None, arguments, redis: globals.running };
        let mut caller = Caller::new(envelope, user, *keyspace, (flags, only_reads), (seed, clock));
        caller.fit_heap(max_heap);
        if keys > 0 {
            caller.note_key(args.at(3));
        }
        caller.log.is_monitored = interpreter.calls.is_monitored;
        caller.log.access_secret = interpreter.calls.access_secret;
        let loading = (is_function && callback.is_none()).then_some(loading);
        Ok(Self { run, sha, result_bytes: 0, name, loading, caller, max_heap, awaited: None })
    }

    /// Goes on for about `steps` steps, and takes those that it has used from them.
    pub(super) fn resume(
        &mut self,
        steps: &mut u64,
        access: &mut Access<'_>,
        reply: &mut Reply<'_>,
    ) -> Progress {
        while *steps > 0 {
            let before = self.run.steps();
            let progress = self.advance(*steps, access, reply);
            *steps = steps.saturating_sub(self.run.steps() - before);
            if let Some(progress) = progress {
                return progress;
            }
        }
        Progress::Paused
    }

    pub(super) fn detour(&mut self) -> &mut Detour {
        &mut self.caller.detour
    }

    /// Passes its calls on, once it has ended.
    pub(super) fn report_calls(&mut self, interpreter: &mut Interpreter) {
        interpreter.calls.append(self.caller.log.take());
    }

    /// See [`Caller::report`].
    pub(super) fn report(&self, report: &mut ScriptReport, published: &mut Vec<Publication>) {
        self.caller.report(report, published);
    }

    /// Counts steps for work elsewhere: `steps_for` gets its limit, and returns their number.
    pub(super) fn charge(&mut self, steps_for: impl FnOnce(u64) -> u64) {
        self.run.charge(steps_for(self.caller.max_steps()));
    }

    /// Bytes of its Lua heap.
    pub(super) fn heap(&self) -> u64 {
        self.run.memory()
    }

    /// The time that it has got from TIME, if any.
    pub(super) fn time_seen(&self) -> Option<Micros> {
        self.caller.clock.seen()
    }

    /// Replies with the error for a script that is ended from outside.
    pub(super) fn put_killed(&self, reply: &mut Reply<'_>) {
        self.put_error(KILLED.as_bytes(), self.run.position(), reply);
    }

    /// Runs up to the next call of the host, and answers it.
    fn advance(
        &mut self,
        steps: u64,
        access: &mut Access<'_>,
        reply: &mut Reply<'_>,
    ) -> Option<Progress> {
        if let Some(function) = self.awaited.take() {
            return self.reply_or_halt(function, access, reply);
        }
        let halt = match self.run.resume(steps) {
            Stop::Paused => return Some(Progress::Paused),
            Stop::Host(number) => {
                return self.reply_or_halt(Function::numbered(number), access, reply);
            }
            Stop::Returned => match self.loading.take() {
                Some(Loading { callback: Some(callback), arguments, redis }) => {
                    self.run.set_global("redis", redis);
                    self.run.call(callback, &arguments);
                    return None;
                }
                Some(_) => {
                    reply.error(NO_FUNCTION);
                    return Some(Progress::Ended);
                }
                None => match self.put_result(access, reply) {
                    Ok(()) => return Some(Progress::Ended),
                    Err(halt) => halt,
                },
            },
            Stop::Failed(failure) => {
                self.put_error(&text_of_error(&self.run, failure.value), failure.position, reply);
                return Some(Progress::Ended);
            }
            Stop::Exceeded(Limit::Steps) => Halt::Steps,
            Stop::Exceeded(Limit::Memory) => Halt::Memory,
        };
        Some(self.halt(halt, reply))
    }

    fn reply_or_halt(
        &mut self,
        function: Function,
        access: &mut Access<'_>,
        reply: &mut Reply<'_>,
    ) -> Option<Progress> {
        let halt = self.reply(function, access).err()?;
        self.awaited = matches!(halt, Halt::Awaits).then_some(function);
        Some(self.halt(halt, reply))
    }

    fn reply(&mut self, function: Function, access: &mut Access<'_>) -> Result<(), Halt> {
        let Self { run, caller, name, loading, .. } = self;
        match (function, loading) {
            (Function::Register, Some(loading)) => {
                if let Some(found) = register(run).filter(|found| found.name == *name) {
                    run.keep(found.callback);
                    loading.callback = Some(found.callback);
                }
            }
            (Function::Call, None) => return caller.call(run, false, access),
            (Function::ProtectedCall, None) => return caller.call(run, true, access),
            (Function::CheckRights, None) => return caller.check_rights(run),
            _ => function.reply(run, &mut caller.proto),
        }
        Ok(())
    }

    fn put_result(&mut self, access: &Access<'_>, reply: &mut Reply<'_>) -> Result<(), Halt> {
        let start = reply.bytes_len();
        let max = access.unclaimed().min(MAX_MEMORY);
        let mut written = self.write_result(max, reply);
        if !written.is_whole && max < MAX_MEMORY {
            // Its claim will fail. But its full size decides the error, so the rest is counted.
            written = self.write_result(MAX_MEMORY, &mut Reply::nowhere());
            assert!(!written.is_whole || written.bytes > max, "each reply has the same count");
        }
        self.result_bytes = written.bytes;
        self.run.charge(written.bytes as u64 / 16);
        let claimed =
            if written.is_whole { access.claim(written.bytes) } else { Err(Halt::Memory) };
        claimed.inspect_err(|_| reply.truncate(start))
    }

    /// Writes the result, as far as it counts at most `max` bytes.
    fn write_result(&self, max: usize, reply: &mut Reply<'_>) -> Written {
        let run = &self.run;
        let proto = self.caller.proto;
        let mut writer = ResultWriter { run, proto, left: Allowance(max), reply };
        let is_whole = writer.put(run.results().first().copied().unwrap_or_default(), 0).is_ok();
        Written { bytes: max - writer.left.0, is_whole }
    }

    /// Ends the script where it is.
    fn halt(&mut self, halt: Halt, reply: &mut Reply<'_>) -> Progress {
        if matches!(halt, Halt::Retry(_) | Halt::Overdue) {
            // The script runs again, and makes its calls again.
            self.caller.log.take();
        }
        let excess = match halt {
            Halt::Overdue => return Progress::Overdue,
            Halt::Awaits => return Progress::Paused,
            Halt::Retry(retry) => return Progress::HandedBack(retry),
            Halt::Quota => {
                self.put_error(OOM.as_bytes(), self.run.position(), reply);
                return Progress::Aborted;
            }
            Halt::Stray(error) => {
                let text = format!("{error}; nothing was changed");
                self.put_error(text.as_bytes(), self.run.position(), reply);
                return Progress::Aborted;
            }
            Halt::Steps => format!("took more than {} steps", self.caller.max_steps()),
            Halt::Memory => format!("needed more than {}", Size(self.max_heap)),
            Halt::Budget(max) => format!("would store or return more than {}", Size(max)),
        };
        let text = format!("ERR the script {excess}; nothing was changed");
        self.put_error(text.as_bytes(), self.run.position(), reply);
        Progress::Aborted
    }

    fn put_error(&self, text: &[u8], position: Option<Position>, reply: &mut Reply<'_>) {
        let Some(Position { source, line }) = position else { return reply.error_bytes(&[text]) };
        let source = source.as_bytes();
        let line = line.to_string();
        let place = [b", on ", source, b":", line.as_bytes(), b"."].concat();
        let name = if self.name.is_empty() { &self.sha.digits()[..] } else { &self.name };
        reply.error_bytes(&[text, b" script: ", name, &place]);
    }
}

/// The text of an error that a script has raised, with its code.
pub(super) fn text_of_error(run: &Run, error: Value) -> Complaint {
    /// Each replica keeps the reply until the client has it.
    const MAX_BYTES: usize = 64 << 10;
    let mut text = match error.as_table().map(|table| run.text(run.field(table, "err"))) {
        Some(Some(text)) => text.into_owned(),
        Some(None) => b"ERR unknown error".to_vec(),
        None => [b"ERR ", &run.display(error)[..]].concat(),
    };
    text.truncate(MAX_BYTES);
    text
}

fn too_large() -> Complaint {
    format!("ERR the arguments of a script have at most {}", Size(MAX_MEMORY)).into_bytes()
}

/// The number of keys. The last argument is the envelope.
fn count_keys(args: &Args<'_>, no_number: &'static str) -> Result<usize, &'static str> {
    match usize::try_from(parse_integer(args.at(2)).ok_or(no_number)?) {
        Ok(count) if count <= args.len() - 4 => Ok(count),
        Ok(_) => Err("ERR Number of keys can't be greater than number of args"),
        Err(_) => Err("ERR Number of keys can't be negative"),
    }
}

/// The keys and the other arguments of a command, as two tables.
fn lists(run: &mut Run, args: &Args<'_>, keys: usize) -> Result<[Value; 2], TooLarge> {
    let words = || args.iter().take(args.len() - 1).skip(3);
    let mut left = Allowance(MAX_MEMORY);
    words().try_for_each(|word| left.take(word.len()))?;
    let mut words = words();
    Ok([keys, usize::MAX].map(|count| {
        let strings = words.by_ref().take(count).map(|word| run.string(word)).collect();
        run.list(strings).into()
    }))
}

/// The SHA-1 of the script of a command, and its text if the command or the partition has it.
fn find_script<'a>(
    spec: &Spec,
    args: &Args<'a>,
    envelope: &Envelope<'_>,
    store: &'a Store,
) -> Option<(Sha, Text<'a>)> {
    if spec.name.starts_with("evalsha") {
        let sha = Sha::parse(args.at(1))?;
        return Some((sha, text_of(sha, store)?));
    }
    Some((Sha(envelope.sha.try_into().ok()?), Text::Whole(args.at(1))))
}

/// The SHA-1 of a function's library, its registered name, and the library with its flags.
fn find_function(
    name: &[u8],
    store: &Store,
    interpreter: &mut Interpreter,
) -> Result<(Sha, Vec<u8>, Compiled), Complaint> {
    let function = Described::find(name, store).ok_or(NO_FUNCTION)?;
    let code = Shelf::Library.get(&function.library, store).ok_or(NO_FUNCTION)?;
    let Compiled { program, .. } = interpreter.compiled(Source::Library, function.sha, code)?;
    Ok((function.sha, function.name, Compiled { program, flags: Some(function.flags) }))
}
