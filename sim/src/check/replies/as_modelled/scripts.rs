//! The model of [generated scripts](crate::generate::body): their replies, and which writes stay.

use driftless_core::command::spec::flag;

use super::request::{Request, Work};
use super::state::{Site, State};
use crate::check::model::database::{Bytes, Expected, Value};
use crate::coverage::excuse::Excuse;
use crate::generate::body::{Body, Calling, Ending, Shebang};
use crate::generate::script;

/// The start of the error at the step limit. The limit follows.
pub(super) const TOO_MANY_STEPS: &str = "ERR the script took more than ";
/// The errors for a key of another partition, and for a pattern of SORT that may name one.
const ASTRAY: [&str; 2] = ["CROSSSLOT", "ERR"];
const NOT_ALLOWED: &str = "ERR This Redis command is not allowed from script";

/// Carries out EVAL or one of its relatives.
pub(super) fn run(state: &mut State, request: &Request, site: Site<'_>) -> Expected {
    let Some((body, calls)) = script::parse(request.args()) else {
        state.doubt(Excuse::ScriptUnknown, site);
        return Expected::Any;
    };
    let (has_text, missing) = match request.spec.name.trim_end_matches("_ro") {
        "evalsha" => (state.texts.has(body), "NOSCRIPT"),
        "fcall" => (state.texts.library, "ERR Function not found"),
        _ => (Some(true), ""),
    };
    match has_text {
        None => state.doubt(Excuse::ScriptUnknown, site),
        Some(false) => return Expected::Error(missing),
        Some(true) => {}
    }
    if request.spec.has(flag::READONLY) && body.shebang == Shebang::MayWrite {
        return Expected::Error("ERR Can not execute a script with write flag");
    }
    let mut is_full = request.limits.is_some_and(|limits| limits.is_full);
    // No log tells whether the coordinator has had room.
    if site.across.is_some() && std::mem::take(&mut is_full) {
        state.doubt(Excuse::ScriptNearLimit, site);
    }
    if is_full && body.shebang == Shebang::MayWrite && site.version.is_some() {
        return Expected::Error("OOM");
    }
    let lacks_headroom = &mut (is_full && body.shebang == Shebang::Missing);
    let before = state.database.clone();
    let effects = state.effects.len();
    let size_before = size(state, request);
    let mut is_aborted = false;
    let replies: Result<Vec<_>, _> = calls
        .into_iter()
        .map(|words| {
            let error = abort((request, body), words, site);
            let may_leave = request.limits.is_some_and(|limits| limits.may_leave);
            let is_locked = error.is_none() && meets_lock(state, (request, body), words, site);
            state.is_handed_back |= is_locked || error.is_some() && may_leave;
            let error = error.or(is_locked.then_some("TRYAGAIN"));
            is_aborted = error.is_some();
            error.map_or_else(|| call(state, (request, body), words, lacks_headroom, site), Err)
        })
        .collect();
    // The model does not count steps.
    let max_steps = 100 * size_before.max(size(state, request)) as u64;
    if request.limits.is_some_and(|limits| max_steps > limits.steps) {
        state.doubt(Excuse::ScriptNearLimit, site);
    }
    let scripted = |reply| Expected::Scripted(Box::new(reply));
    match (replies, body.ending()) {
        (Err(error), _) if !is_aborted => Expected::Error(error),
        (Ok(all), Ending::AllReplies) => scripted(Expected::array(all)),
        (Ok(mut all), Ending::LastReply) => all.pop().map_or(Expected::Null, scripted),
        (Ok(_), Ending::With(reply)) => reply(),
        (replies @ Err(_), _) | (replies, Ending::Never) => {
            state.database = before;
            state.effects.truncate(effects);
            Expected::Error(replies.err().unwrap_or(TOO_MANY_STEPS))
        }
    }
}

/// The error of a command that aborts its script, however it is called.
fn abort(
    (script, body): (&Request, &Body),
    words: &[Bytes],
    site: Site<'_>,
) -> Option<&'static str> {
    let call = script.call(words).filter(|_| script.limits.is_some_and(|it| it.aborts_astray))?;
    refusal(&call, only_reads(script, body), site).filter(|error| ASTRAY.contains(error))
}

/// Whether a script of the log reaches a locked key.
fn meets_lock(
    state: &State,
    (script, body): (&Request, &Body),
    words: &[Bytes],
    site: Site<'_>,
) -> bool {
    let has_guard = script.limits.is_some_and(|limits| limits.guard.is_some());
    let call =
        script.call(words).filter(|it| refusal(it, only_reads(script, body), site).is_none());
    let locks = state.locks.as_ref().filter(|_| has_guard);
    locks.zip(call).is_some_and(|(locks, call)| locks.refuse(&Work::of(call), &[]))
}

fn only_reads(script: &Request, body: &Body) -> bool {
    script.spec.has(flag::READONLY) || body.shebang == Shebang::NoWrites
}

/// What a script keeps of one command. `Err` ends the script. After its first write, a script may
/// go on even on a full node.
fn call(
    state: &mut State,
    (script, body): (&Request, &Body),
    words: &[Bytes],
    lacks_headroom: &mut bool,
    site: Site<'_>,
) -> Result<Expected, &'static str> {
    const ARITY: &str = "ERR Wrong number of args";
    let reply = match (script.call(words), body.calling()) {
        (None, Calling::Checked) => return Err(ARITY),
        (None, _) => Expected::Error(ARITY),
        (Some(call), Calling::Checked) if call.denial().is_some() => Expected::Null,
        (Some(call), _) => match refusal(&call, only_reads(script, body), site) {
            Some(error) => Expected::Error(error),
            None if call.spec.has(flag::PUBSUB) => receivers(state, &call, site),
            None if *lacks_headroom && call.spec.has(flag::DENYOOM) => Expected::Error("OOM"),
            None => {
                *lacks_headroom &= !call.spec.has(flag::WRITE);
                state.run_one(&call, site, state.skew).in_protocol(false).clone()
            }
        },
    };
    match (body.calling(), reply) {
        (Calling::Raising, Expected::Error(error)) => Err(error),
        (Calling::Raising, reply) if reply.may_be_error() => {
            state.doubt(Excuse::EffectUnspecified, site);
            Ok(reply)
        }
        (Calling::Caught, Expected::Error(error)) => Ok(Expected::Text(vec![error.into()])),
        (Calling::Caught, reply) if reply.may_be_error() => Ok(Expected::Any),
        (_, reply) => Ok(reply),
    }
}

/// The reply to PUBLISH. No log tells which subscribers the coordinator has known of.
fn receivers(state: &State, call: &Request, site: Site<'_>) -> Expected {
    match site.across {
        None => Expected::Integer(
            state.audience.receivers(&call.words[1], call.spec.name == "spublish"),
        ),
        Some(_) => Expected::Between(0, u32::MAX.into()),
    }
}

/// The error of a command that a script may not call.
fn refusal(call: &Request, only_reads: bool, site: Site<'_>) -> Option<&'static str> {
    let Request { spec, .. } = call;
    let is_of_one_replica = ["object|freq", "object|idletime"].contains(&spec.name);
    if is_of_one_replica || spec.has(flag::ADMIN) {
        Some(NOT_ALLOWED)
    } else if call.denial().is_some() {
        Some("ERR ACL failure in script")
    } else if only_reads && (spec.has(flag::WRITE) || spec.has(flag::PUBSUB)) {
        Some("ERR Write commands are not allowed from read-only scripts.")
    } else if spec.has(flag::PUBSUB) {
        None
    } else if spec.keys.is_empty() && spec.has(flag::WRITE) {
        Some(NOT_ALLOWED)
    } else if site.across.is_some() {
        None
    } else if call.homes(site.partitioning).iter().any(|home| *home != site.partition) {
        Some(ASTRAY[0])
    } else {
        call.strays(site.partition, site.partitioning).then_some(ASTRAY[1])
    }
}

/// A bound of the work of a script: its words, and the sizes of the keys among them.
fn size(state: &State, request: &Request) -> usize {
    let size = |word: &Bytes| match state.database.get(&(request.keyspace, word.clone())) {
        // These commands visit all registers.
        _ if word.to_ascii_uppercase().starts_with(b"PF") => 60,
        Some(item) if let Value::String(bytes) = &item.value => 1 + bytes.len(),
        Some(item) if let Some(text) = item.value.document_text() => 1 + text.len(),
        item => 1 + item.map_or(0, |item| item.value.elements()),
    };
    request.words.iter().map(size).sum()
}
