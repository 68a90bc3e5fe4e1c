//! The reads that reply with a fact about each match: its type, its length, its names.
//!
//! With a legacy path, each has its own reply to a missing key, to a missing value and to one of
//! another kind. Those are the replies of Redis, however little they have in common.

use driftless_json::{Document, Kind, Matches, Number, Steps, Value, position};

use crate::command::connection::{container, help};
use crate::command::run::{Done, Stop, View};
use crate::command::spec::access::RO;
use crate::command::spec::{Argument, KEY, KeySpec, Spec};
use crate::command::types::json::fault::{NO_KEY, type_name, wrong_kind};
use crate::command::types::json::target::Target;
use crate::command::types::json::work::{Read, string_len};
use crate::command::types::json::{GROUP, KEY_AND_PATH, PATH, SINCE, TYPE, VALUE, reading};
use crate::command::types::numbers::integer;
use crate::command::types::sorted_sets::ScoreText;
use crate::resp::{Args, MAX_DEPTH, Proto, Reply};

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    reading("json.arrindex", -4, arrindex, "Returns the first index of a value in arrays.")
        .arguments(&[
            KEY,
            PATH,
            VALUE,
            Argument::block(
                "range",
                &[Argument::integer("start"), Argument::integer("stop").optional()],
            )
            .optional(),
        ]),
    reading("json.arrlen", -2, arrlen, "Returns the lengths of arrays.").arguments(KEY_AND_PATH),
    container("json.debug").level(TYPE.level).docs(GROUP, SINCE, "Inspects documents.", ""),
    help("json.debug|help", GROUP, SINCE).level(TYPE.level),
    reading("json.debug|memory", -3, memory, "Returns the sizes of values in bytes.")
        .keys(&[KeySpec::one(2, RO)])
        .arguments(KEY_AND_PATH),
    reading("json.objkeys", -2, objkeys, "Returns the names in objects.").arguments(KEY_AND_PATH),
    reading("json.objlen", -2, objlen, "Returns the sizes of objects.").arguments(KEY_AND_PATH),
    reading("json.resp", -2, resp, "Returns values as nested replies.").arguments(KEY_AND_PATH),
    reading("json.strlen", -2, strlen, "Returns the lengths of strings.").arguments(KEY_AND_PATH),
    reading("json.type", -2, type_of, "Returns the types of values.").arguments(KEY_AND_PATH),
];

/// The levels of a value in JSON.RESP. Nodes read each other's replies only to a certain depth, and
/// a transaction adds some levels.
const RESP_LEVELS: usize = 24;
const TOO_DEEP: &str = "ERR JSON.RESP returns at most 24 levels: use JSON.GET";
const _: () = assert!(RESP_LEVELS + 4 <= MAX_DEPTH);

type Put = Done<'static>;

/// The replies of a command that finds nothing to report. `None` stands for null.
struct Otherwise<'a> {
    /// The key is missing.
    no_key: Option<Stop<'a>>,
    /// A legacy path has no match.
    no_match: Option<Stop<'a>>,
    /// Whether a match of another kind is `WRONGTYPE` with a legacy path, and not `ERR`.
    is_wrong_type: bool,
}

impl<'a> Otherwise<'a> {
    /// The replies that most commands give.
    fn usual(target: &Target<'a>) -> Self {
        let no_key = (!target.is_legacy()).then_some(NO_KEY.into());
        Self { no_key, no_match: Some(target.absent()), is_wrong_type: true }
    }
}

/// Lets `put` reply for each match that has the wanted kind, or for the first of a legacy path.
fn report<'a>(
    matches: Option<&Matches<'_>>,
    target: &Target<'a>,
    wanted: Option<Kind>,
    otherwise: &Otherwise<'a>,
    reply: &mut Reply<'_>,
    mut put: impl FnMut(Value<'_>, &mut Reply<'_>) -> Put,
) -> Done<'a> {
    let lacked = |value: Value<'_>| wanted.filter(|kind| value.kind() != *kind);
    let Some(matches) = matches else { return otherwise.no_key.map_or_else(|| null(reply), Err) };
    if !target.is_legacy() {
        reply.array(matches.len());
        return matches.values().try_for_each(|value| match lacked(value) {
            None => put(value, reply),
            Some(_) => null(reply),
        });
    }
    let Some(first) = matches.first() else {
        return otherwise.no_match.map_or_else(|| null(reply), Err);
    };
    match lacked(first) {
        None => put(first, reply),
        Some(kind) if otherwise.is_wrong_type => Err(wrong_kind(kind, first)),
        Some(kind) => Err(target.lacks(kind)),
    }
}

fn null(reply: &mut Reply<'_>) -> Done<'static> {
    reply.null();
    Ok(())
}

/// Runs a command whose arguments are a key and an optional path.
fn ask<'a>(
    args: &Args<'a>,
    view: &View<'_>,
    wanted: Option<Kind>,
    otherwise: fn(&Target<'a>) -> Otherwise<'a>,
    put: fn(Value<'_>, &mut Steps, &mut Reply<'_>) -> Put,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    Read::run(args, view, reply, |read, reply| {
        let target = &Target::last(args, 2, view.edition)?;
        let matches = read.select(args.at(1), &target.path)?;
        report(matches.as_ref(), target, wanted, &otherwise(target), reply, |value, reply| {
            put(value, &mut read.steps, reply)
        })
    })
}

/// JSON.STRLEN key [path].
fn strlen<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let put = |string: Value<'_>, steps: &mut Steps, reply: &mut Reply<'_>| {
        reply.count(string_len(string, steps)? as u64);
        Ok(())
    };
    ask(args, view, Some(Kind::String), Otherwise::usual, put, reply)
}

/// JSON.ARRLEN key [path].
fn arrlen<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let otherwise = |it: &Target<'a>| Otherwise { is_wrong_type: false, ..Otherwise::usual(it) };
    ask(args, view, Some(Kind::Array), otherwise, put_count, reply)
}

/// JSON.OBJLEN key [path].
fn objlen<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let otherwise = |target: &Target<'a>| Otherwise {
        no_key: (!target.is_legacy()).then_some(target.lacks(Kind::Object)),
        no_match: None,
        is_wrong_type: true,
    };
    ask(args, view, Some(Kind::Object), otherwise, put_count, reply)
}

fn put_count(value: Value<'_>, steps: &mut Steps, reply: &mut Reply<'_>) -> Put {
    reply.count(value.count(steps)? as u64);
    Ok(())
}

/// JSON.OBJKEYS key [path].
fn objkeys<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let otherwise = |target: &Target<'a>| Otherwise {
        no_match: None,
        is_wrong_type: false,
        ..Otherwise::usual(target)
    };
    ask(args, view, Some(Kind::Object), otherwise, put_names, reply)
}

fn put_names(object: Value<'_>, steps: &mut Steps, reply: &mut Reply<'_>) -> Put {
    reply.array(object.count(steps)?);
    let mut members = object.children();
    while let Some(member) = members.next(steps)? {
        reply.bulk(&member.name());
    }
    Ok(())
}

/// JSON.RESP key [path].
fn resp<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let otherwise = |target: &Target<'a>| Otherwise { no_key: None, ..Otherwise::usual(target) };
    let put = |value: Value<'_>, steps: &mut Steps, reply: &mut Reply<'_>| {
        put_value(value, RESP_LEVELS, steps, reply)
    };
    ask(args, view, None, otherwise, put, reply)
}

/// An array or an object becomes a list that begins with its bracket.
fn put_value(value: Value<'_>, levels: usize, steps: &mut Steps, reply: &mut Reply<'_>) -> Put {
    match value.kind() {
        Kind::Null => reply.null(),
        Kind::Boolean => reply.simple(if value.is_true() { "true" } else { "false" }),
        Kind::Number => {
            steps.spend(Number::STEPS)?;
            put_number(value.number(), reply);
        }
        Kind::String => {
            steps.take(value.size())?;
            reply.bulk(&value.string().unwrap_or_default());
        }
        kind @ (Kind::Array | Kind::Object) => {
            let levels = levels.checked_sub(1).ok_or(TOO_DEEP)?;
            let has_names = kind == Kind::Object;
            reply.array(1 + value.count(steps)? * if has_names { 2 } else { 1 });
            reply.simple(if has_names { "{" } else { "[" });
            let mut children = value.children();
            while let Some(child) = children.next(steps)? {
                if has_names {
                    reply.bulk(&child.name());
                }
                put_value(child, levels, steps, reply)?;
            }
        }
    }
    Ok(())
}

/// Replies with an integer, a double or null.
pub(super) fn put_number(number: Option<Number>, reply: &mut Reply<'_>) {
    match number {
        None => reply.null(),
        Some(Number::Integer(integer)) => reply.integer(integer),
        // A score has no negative zero, but a document has.
        Some(Number::Float(zero @ 0.0)) if zero.is_sign_negative() => reply.double("-0"),
        Some(Number::Float(float)) => reply.double(ScoreText::of(float).as_str()),
    }
}

/// JSON.TYPE key [path]. In RESP3, one more list is around the reply.
fn type_of<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let otherwise =
        |_: &Target<'a>| Otherwise { no_key: None, no_match: None, is_wrong_type: false };
    let put = |value: Value<'_>, _: &mut Steps, reply: &mut Reply<'_>| {
        reply.bulk(type_name(value).as_bytes());
        Ok(())
    };
    let start = reply.bytes_len();
    if reply.proto() == Proto::Resp3 {
        reply.array(1);
    }
    ask(args, view, None, otherwise, put, reply).inspect_err(|_| reply.truncate(start))
}

/// JSON.DEBUG MEMORY key [path]. The size of a value is that of its text.
fn memory<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Read::run(args, view, reply, |read, reply| {
        let target = &Target::last(args, 3, view.edition)?;
        let matches = read.select(args.at(2), &target.path)?;
        if matches.is_none() && target.is_legacy() {
            reply.count(0);
            return Ok(());
        }
        let matches = matches.unwrap_or_default();
        report(Some(&matches), target, None, &Otherwise::usual(target), reply, |value, reply| {
            reply.count(value.size() as u64);
            Ok(())
        })
    })
}

/// JSON.ARRINDEX key path value [start [stop]]. The search ends before `stop`, unless that is 0.
fn arrindex<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() > 6 {
        return Err(Stop::Arity);
    }
    Read::run(args, view, reply, |read, reply| {
        let target = &Target::parse(args.at(2), view.edition)?;
        let sought = Document::parse(args.at(3))?;
        let start = args.get(4).map_or(Ok(0), integer)?;
        let stop = args.get(5).map_or(Ok(0), integer)?;
        let matches = read.select(args.at(1), &target.path)?;
        let otherwise = &Otherwise { no_key: Some(target.absent()), ..Otherwise::usual(target) };
        let steps = &mut read.steps;
        report(matches.as_ref(), target, Some(Kind::Array), otherwise, reply, |array, reply| {
            let len = array.count(steps)?;
            let start = position(start, len).unwrap_or(0);
            let stop = if stop == 0 { len } else { position(stop, len).unwrap_or(0) };
            let mut elements = array.children();
            elements.skip(start, steps)?;
            for index in start..stop {
                let Some(element) = elements.next(steps)? else { break };
                if element.equals(sought.value(), steps)? {
                    reply.count(index as u64);
                    return Ok(());
                }
            }
            reply.integer(-1);
            Ok(())
        })
    })
}
