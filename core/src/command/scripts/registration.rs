//! Loads a library: runs its code, which registers its functions.
//!
//! FUNCTION LOAD does that to learn the functions. Each FCALL works on a copy of the state after
//! loading, so no variable of a library outlives a call. Otherwise a replica would lose state when
//! it restarts. Calls of earlier levels run the code again instead, which their steps show.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use driftless_lua::{Inputs, Limits, Program, Run, Stop, Table, Value};

use crate::command::scripts::interpreter::{Source, compile};
use crate::command::scripts::redis_table::{Function, Globals, raise};
use crate::command::scripts::script::{MAX_MEMORY, NO_FUNCTION, text_of_error};
use crate::command::scripts::shebang::{Complaint, Flags, check_name};
use crate::resp::Proto;

/// Steps of the libraries that one command loads, within one turn.
pub(super) const MAX_STEPS: u64 = 1_000_000;
/// Steps that a call of `redis.register_function` counts.
const REGISTER_STEPS: u64 = 100;
/// Bytes of the name and the description of a function.
const MAX_BYTES: usize = 4 << 10;

/// The arguments of `redis.register_function`.
#[derive(Debug, Default)]
pub(super) struct Registration {
    pub(super) name: Vec<u8>,
    pub(super) description: Option<Vec<u8>>,
    pub(super) flags: Flags,
    pub(super) callback: Value,
}

/// The functions that the code of a library registers, and the steps that this takes: at most
/// `steps`.
pub(super) fn functions_of(code: &[u8], steps: u64) -> Result<(Vec<Registration>, u64), Complaint> {
    let (all, run) = load(&compile(Source::Library, code)?.program, &Globals::new(), steps, None)?;
    Ok((all, run.steps()))
}

/// A function, and all that it reaches of its loaded library.
#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) run: Run,
    pub(super) callback: Value,
    /// The memory that the library took. Freed objects may still have their slots.
    pub(super) bytes: u64,
}

impl Loaded {
    pub(super) fn new(
        library: &Program,
        name: &[u8],
        globals: &Globals,
    ) -> Result<Self, Complaint> {
        // Collections take some more steps while the function is kept.
        let (all, mut run) = load(library, globals, 2 * MAX_STEPS, Some(name))?;
        let callback = all.iter().find(|it| it.name == name).ok_or(NO_FUNCTION)?.callback;
        let bytes = run.memory();
        run.set_global("redis", globals.running);
        run.collect_garbage();
        Ok(Self { run, callback, bytes })
    }
}

/// Runs the code of a library. Only the callback of the `kept` function stays valid.
fn load(
    program: &Program,
    globals: &Globals,
    steps: u64,
    kept: Option<&[u8]>,
) -> Result<(Vec<Registration>, Run), Complaint> {
    let limits = Limits { steps, memory: MAX_MEMORY as u64 };
    let mut run = Run::new(&globals.library, program, Inputs { limits, seed: 0, clock: 0.0 });
    run.set_global("redis", globals.loading);
    let mut all = Vec::new();
    let mut names = BTreeSet::new();
    let error = loop {
        match run.resume(MAX_STEPS) {
            Stop::Paused => {}
            Stop::Host(number) if Function::numbered(number) == Function::Register => {
                match register(&mut run) {
                    Some(new) if !names.insert(new.name.to_ascii_lowercase()) => {
                        break b"ERR Function already exists in the library".to_vec();
                    }
                    Some(new) if kept == Some(&new.name[..]) => {
                        run.keep(new.callback);
                        all.push(new);
                    }
                    new => all.extend(new),
                }
            }
            Stop::Host(number) => Function::numbered(number).reply(&mut run, &mut Proto::Resp2),
            Stop::Returned if all.is_empty() => return Err(b"ERR No functions registered".into()),
            Stop::Returned => return Ok((all, run)),
            Stop::Failed(failure) => break text_of_error(&run, failure.value),
            Stop::Exceeded(_) => break b"ERR FUNCTION LOAD timeout".to_vec(),
        }
    };
    Err([b"ERR Error registering functions: ", &error[..]].concat())
}

/// Answers a call of `redis.register_function`. Returns its arguments, unless they are wrong.
pub(super) fn register(run: &mut Run) -> Option<Registration> {
    run.charge(REGISTER_STEPS);
    let registration = parse(run);
    match &registration {
        Ok(_) => run.reply(&[]),
        Err(text) => raise(run, text.as_bytes()),
    }
    registration.ok()
}

fn parse(run: &Run) -> Result<Registration, &'static str> {
    let registration = match *run.arguments() {
        [table] => parse_named(
            run,
            table.as_table().ok_or(
                "ERR calling redis.register_function with a single argument is only applicable to \
                 Lua table (representing named arguments).",
            )?,
        )?,
        [name, callback] => {
            let text = "ERR first argument to redis.register_function must be a string";
            let name = short_text(run, name, text)?;
            if !callback.is_function() {
                return Err("ERR second argument to redis.register_function must be a function");
            }
            Registration { name, callback, ..Registration::default() }
        }
        _ => return Err("ERR wrong number of arguments to redis.register_function"),
    };
    check_name(&registration.name).map(|()| registration)
}

fn parse_named(run: &Run, table: Table) -> Result<Registration, &'static str> {
    let mut name = None;
    let mut found = Registration::default();
    for (key, value) in run.pairs(table) {
        let text = "ERR named argument key given to redis.register_function is not a string";
        match &short_text(run, key, text)?.to_ascii_lowercase()[..] {
            b"function_name" => {
                let text =
                    "ERR function_name argument given to redis.register_function must be a string";
                name = Some(short_text(run, value, text)?);
            }
            b"description" => {
                let text =
                    "ERR description argument given to redis.register_function must be a string";
                found.description = Some(short_text(run, value, text)?);
            }
            b"callback" if value.is_function() => found.callback = value,
            b"callback" => {
                return Err(
                    "ERR callback argument given to redis.register_function must be a function",
                );
            }
            b"flags" => found.flags = parse_flags(run, value)?,
            _ => return Err("ERR unknown argument given to redis.register_function"),
        }
    }
    found.name = name.ok_or("ERR redis.register_function must get a function name argument")?;
    if found.callback.is_nil() {
        return Err("ERR redis.register_function must get a callback argument");
    }
    Ok(found)
}

fn parse_flags(run: &Run, list: Value) -> Result<Flags, &'static str> {
    const UNKNOWN: &str = "ERR unknown flag given";
    let list = list.as_table().ok_or(
        "ERR flags argument to redis.register_function must be a table representing function flags",
    )?;
    // There are five flags, so a longer list only repeats them.
    let mut names = (1..=64).map(|at| run.item(list, at)).take_while(|name| !name.is_nil());
    names.try_fold(Flags::default(), |flags, name| {
        flags.with(&short_text(run, name, UNKNOWN)?.to_ascii_lowercase()).ok_or(UNKNOWN)
    })
}

/// A string or a number as text. `otherwise` is the error for another type.
fn short_text(run: &Run, value: Value, otherwise: &'static str) -> Result<Vec<u8>, &'static str> {
    let text = run.text(value).ok_or(otherwise)?;
    if text.len() > MAX_BYTES {
        return Err("ERR the name or the description of a function has at most 4 KB");
    }
    Ok(text.into_owned())
}
