//! The table `redis` of scripts, and those of its functions that need no keys.

use alloc::vec::Vec;

use driftless_lua::{Library, Run, Value};

use crate::command::connection::VERSION;
use crate::command::scripts::texts::Sha;
use crate::command::scripts::values::wrap_text;
use crate::resp::Proto;

/// A function of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Function {
    Call,
    ProtectedCall,
    CheckRights,
    Register,
    Log,
    SetProtocol,
    Sha,
    ErrorReply,
    StatusReply,
    SetReplication,
    ReplicateCommands,
    Breakpoint,
    Debug,
}

/// The functions with their names. The place of each is its number in Lua.
const FUNCTIONS: [(&str, Function); 13] = [
    ("register_function", Function::Register),
    ("log", Function::Log),
    ("setresp", Function::SetProtocol),
    ("call", Function::Call),
    ("pcall", Function::ProtectedCall),
    ("acl_check_cmd", Function::CheckRights),
    ("sha1hex", Function::Sha),
    ("error_reply", Function::ErrorReply),
    ("status_reply", Function::StatusReply),
    ("set_repl", Function::SetReplication),
    ("replicate_commands", Function::ReplicateCommands),
    ("breakpoint", Function::Breakpoint),
    ("debug", Function::Debug),
];
/// A library has the first functions while it loads. Scripts have all but the very first.
const WHILE_LOADING: usize = 3;

const CONSTANTS: [(&str, f64); 10] = [
    ("LOG_DEBUG", 0.0),
    ("LOG_VERBOSE", 1.0),
    ("LOG_NOTICE", 2.0),
    ("LOG_WARNING", 3.0),
    ("REPL_NONE", 0.0),
    ("REPL_AOF", 1.0),
    ("REPL_SLAVE", 2.0),
    ("REPL_REPLICA", 2.0),
    ("REPL_ALL", 3.0),
    ("REDIS_VERSION_NUM", 0x07_04_02 as f64),
];

/// The globals of all runs.
#[derive(Debug)]
pub(super) struct Globals {
    pub(super) library: Library,
    /// The table `redis` of scripts and functions, and that of a library while it loads.
    pub(super) running: Value,
    pub(super) loading: Value,
}

impl Globals {
    pub(super) fn new() -> Self {
        let mut builder = Library::builder();
        let numbered = (0..).zip(FUNCTIONS).map(|(at, (name, _))| (name, Value::host_function(at)));
        let mut constants = CONSTANTS.map(|(name, number)| (name, Value::from(number))).to_vec();
        constants.push(("REDIS_VERSION", builder.string(VERSION.as_bytes())));
        let running: Vec<_> = numbered.clone().skip(1).chain(constants.clone()).collect();
        let loading: Vec<_> = numbered.take(WHILE_LOADING).chain(constants).collect();
        let running = builder.table(&running).into();
        let loading = builder.strict_table(&loading).into();
        builder.set_global("redis", running);
        Self { library: builder.build(), running, loading }
    }
}

impl Function {
    pub(super) fn numbered(number: u16) -> Self {
        FUNCTIONS[usize::from(number)].1
    }

    /// Answers a call that needs no keys. `proto` is the version that the script speaks.
    pub(super) fn reply(self, run: &mut Run, proto: &mut Proto) {
        let result = match self {
            Self::Log => log(run),
            Self::SetProtocol => protocol(run).map(|wanted| *proto = wanted).map(|()| None),
            Self::Sha => sha(run),
            Self::ErrorReply => Ok(Some(reply_table(run, "err"))),
            Self::StatusReply => Ok(Some(reply_table(run, "ok"))),
            Self::SetReplication => replication(run),
            Self::ReplicateCommands => Ok(Some(Value::TRUE)),
            Self::Breakpoint => Ok(Some(Value::FALSE)),
            Self::Debug => Ok(None),
            Self::Register => {
                Err("ERR redis.register_function can only be called on FUNCTION LOAD command")
            }
            Self::Call | Self::ProtectedCall | Self::CheckRights => {
                Err("ERR a library cannot call commands while it loads")
            }
        };
        match result {
            Ok(result) => run.reply(result.as_slice()),
            Err(text) => raise(run, text.as_bytes()),
        }
    }
}

/// Raises an error in the script, as a table.
pub(super) fn raise(run: &mut Run, text: &[u8]) {
    let error = wrap_text(run, "err", text);
    run.raise(error);
}

type Returned = Result<Option<Value>, &'static str>;

/// The first argument as an integer, as C reads it.
fn first_integer(run: &Run) -> Option<i64> {
    let first = *run.arguments().first()?;
    let parsed = || driftless_lua::parse_number(&run.text(first)?);
    first.as_number().or_else(parsed).map(|number| number as i64)
}

/// `redis.log(level, message, ...)` only checks its arguments: each replica would write the line.
fn log(run: &Run) -> Returned {
    match first_integer(run) {
        _ if run.arguments().len() < 2 => Err("ERR redis.log() requires two arguments or more."),
        None => Err("ERR First argument must be a number (log level)."),
        Some(0..=3) => Ok(None),
        Some(_) => Err("ERR Invalid log level."),
    }
}

/// `redis.setresp(version)`.
fn protocol(run: &Run) -> Result<Proto, &'static str> {
    match first_integer(run) {
        _ if run.arguments().len() != 1 => Err("ERR redis.setresp() requires one argument."),
        Some(2) => Ok(Proto::Resp2),
        Some(3) => Ok(Proto::Resp3),
        _ => Err("ERR RESP version must be 2 or 3."),
    }
}

/// `redis.set_repl(flags)` only checks its argument: all replicas must have the same keys.
fn replication(run: &Run) -> Returned {
    match first_integer(run).unwrap_or(0) {
        _ if run.arguments().len() != 1 => Err("ERR redis.set_repl() requires one argument."),
        0..=3 => Ok(None),
        _ => {
            Err("ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
        }
    }
}

/// `redis.sha1hex(text)`.
fn sha(run: &mut Run) -> Returned {
    let &[value] = run.arguments() else { return Err("ERR wrong number of arguments") };
    let text = run.text(value).unwrap_or_default();
    let sha = Sha::of(&text);
    let steps = 50 + text.len() as u64 / 2;
    run.charge(steps);
    Ok(Some(run.string(&sha.digits())))
}

/// `redis.error_reply(text)` and `redis.status_reply(text)`. An error gets a code if it has none.
fn reply_table(run: &mut Run, field: &str) -> Value {
    let text = if let [value] = run.arguments() { value.as_string() } else { None };
    let Some(mut text) = text.map(|text| run.bytes(text).to_vec()) else {
        return wrap_text(run, "err", b"ERR wrong number or type of arguments");
    };
    run.charge(text.len() as u64 / 16);
    if field == "err" {
        let bare = text.strip_prefix(b"-").unwrap_or(&text);
        let code: &[u8] = if bare.contains(&b' ') { b"" } else { b"ERR " };
        let end = bare.iter().rposition(|byte| !b"\r\n".contains(byte)).map_or(0, |at| at + 1);
        text = [code, &bare[..end]].concat();
    }
    wrap_text(run, field, &text)
}
