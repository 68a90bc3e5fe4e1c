//! Deadlines of the fields of hashes: HEXPIRE, HTTL and their relatives.

use alloc::vec::Vec;
use core::ops::Range;

use crate::command::cost::Growth;
use crate::command::edition::Edition;
use crate::command::eventual::Merging;
use crate::command::expiry::{CONDITION, Conditions, Unit};
use crate::command::run::{Apply, Done, Run, Stop, View};
use crate::command::spec::flag::{FAST, READONLY, WRITE};
use crate::command::spec::{Argument, EDIT, KEY, Spec, TAKE};
use crate::command::texts;
use crate::command::types::hashes::{find, hash, look};
use crate::command::types::numbers::{integer, natural, parse_integer};
use crate::resp::{Args, Reply};
use crate::store::{Field, Type};
use crate::time::WallTime;

/// A command of the HEXPIRE family.
const fn expire_row(name: &'static str, run: Run) -> Spec {
    hash(name, -6, run, WRITE | FAST)
        .growing(Growth::Arguments)
        .merges(Merging::Deadline)
        .event("hexpire")
        .keys(EDIT)
        .revised()
}

/// A command of the HTTL family.
const fn ttl_row(name: &'static str, run: Run) -> Spec {
    hash(name, -5, run, READONLY | FAST).keys(TAKE).arguments(&[KEY, FIELDS])
}

pub(in crate::command) const FIELDS: Argument = Argument::block(
    "fields",
    &[Argument::integer("numfields"), Argument::string("field").multiple()],
)
.after("FIELDS");

pub(in crate::command) const EACH: &str = "O(N) where N is the number of fields in the command.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    expire_row(
        "hexpire",
        Run::Write(|args, apply, reply| expire(args, Unit::Seconds, apply, reply)),
    )
    .docs("hash", "7.4.0", "Sets the deadlines of fields, in seconds from now.", EACH)
    .arguments(&[KEY, Argument::integer("seconds"), CONDITION, FIELDS]),
    expire_row(
        "hexpireat",
        Run::Write(|args, apply, reply| expire(args, Unit::AtSeconds, apply, reply)),
    )
    .docs("hash", "7.4.0", "Sets the deadlines of fields to a Unix time.", EACH)
    .arguments(&[KEY, Argument::unix_time("unix-time-seconds"), CONDITION, FIELDS]),
    ttl_row("hexpiretime", Run::Read(hexpiretime)).docs(
        "hash",
        "7.4.0",
        "Returns the deadlines of fields as Unix times.",
        EACH,
    ),
    hash("hpersist", -5, Run::Write(hpersist), WRITE | FAST)
        .merges(Merging::Deadline)
        .keys(EDIT)
        .docs("hash", "7.4.0", "Removes the deadlines of fields.", EACH)
        .arguments(&[KEY, FIELDS]),
    expire_row(
        "hpexpire",
        Run::Write(|args, apply, reply| expire(args, Unit::Millis, apply, reply)),
    )
    .docs("hash", "7.4.0", "Sets the deadlines of fields, in milliseconds from now.", EACH)
    .arguments(&[KEY, Argument::integer("milliseconds"), CONDITION, FIELDS]),
    expire_row(
        "hpexpireat",
        Run::Write(|args, apply, reply| expire(args, Unit::AtMillis, apply, reply)),
    )
    .docs("hash", "7.4.0", "Sets the deadlines of fields to a Unix time in milliseconds.", EACH)
    .arguments(&[KEY, Argument::unix_time("unix-time-milliseconds"), CONDITION, FIELDS]),
    ttl_row("hpexpiretime", Run::Read(hpexpiretime)).docs(
        "hash",
        "7.4.0",
        "Returns the deadlines of fields as Unix times in milliseconds.",
        EACH,
    ),
    ttl_row("hpttl", Run::Read(hpttl)).tips(&["nondeterministic_output"]).docs(
        "hash",
        "7.4.0",
        "Returns the times to live of fields in milliseconds.",
        EACH,
    ),
    ttl_row("httl", Run::Read(httl)).tips(&["nondeterministic_output"]).docs(
        "hash",
        "7.4.0",
        "Returns the times to live of fields in seconds.",
        EACH,
    ),
];

/// The latest deadline of a field, as in Redis.
pub(in crate::command) const LATEST: WallTime = WallTime((1 << 46) - 1);

/// The reply for a field that does not exist.
const NO_FIELD: i64 = -2;
/// The reply for a field without a deadline.
const NO_DEADLINE: i64 = -1;

/// Reads `FIELDS numfields field [field ...]` from position `at` on. `no_count` is the error for a
/// wrong number.
pub(in crate::command) fn fields<'a>(
    args: &Args<'a>,
    at: usize,
    no_count: &'static str,
) -> Result<impl Iterator<Item = &'a [u8]> + use<'a>, &'static str> {
    if !args.at(at).eq_ignore_ascii_case(b"FIELDS") {
        return Err(texts::NO_FIELDS);
    }
    let count = parse_integer(args.at(at + 1)).filter(|count| *count > 0).ok_or(no_count)?;
    let names = args.iter().skip(at + 2);
    if usize::try_from(count) == Ok(args.len() - at - 2) {
        Ok(names)
    } else {
        Err(texts::NUMFIELDS)
    }
}

/// The conditions of HEXPIRE, and the positions of its fields. Redis also takes a condition behind
/// the fields, and Valkey takes several.
fn options<'a>(args: &Args<'a>, edition: Edition) -> Result<(Conditions, Range<usize>), Stop<'a>> {
    let mut conditions = Conditions::default();
    let mut names = None;
    let mut at = 3;
    if edition == Edition::Earlier {
        at += usize::from(conditions.add(args.at(at)));
        return Ok((
            conditions,
            fields(args, at, texts::NUMFIELDS_ZERO).map(|_| at + 2..args.len())?,
        ));
    }
    while let Some(word) = args.get(at) {
        at += 1;
        if conditions.add(word) {
            conditions.checked().map_err(|_| "ERR Multiple condition flags specified")?;
        } else if !word.eq_ignore_ascii_case(b"FIELDS") {
            return Err(Stop::ErrorAt("ERR unknown argument: ", word));
        } else if names.is_some() {
            return Err("ERR FIELDS keyword specified multiple times".into());
        } else if at + 1 >= args.len() {
            return Err("ERR FIELDS requires at least numfields and one field argument".into());
        } else {
            let count = natural(args.at(at)).filter(|it| *it > 0).ok_or(texts::NUMFIELDS_ZERO)?;
            at = names.insert(at + 1..count.saturating_add(at + 1)).end;
        }
    }
    if at > args.len() {
        return Err("ERR wrong number of arguments".into());
    }
    Ok((conditions, names.ok_or("ERR missing FIELDS argument")?))
}

/// HEXPIRE key number [NX | XX | GT | LT] FIELDS numfields field [field ...], and HPEXPIRE,
/// HEXPIREAT, HPEXPIREAT. The reply for each field is 1 if its deadline is set, 0 if the condition
/// forbids it, and 2 if the field is removed because the deadline has passed.
fn expire<'a>(args: &Args<'a>, unit: Unit, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let number = integer(args.at(2))?;
    if number < 0 {
        return Err(texts::NEGATIVE_TIME.into());
    }
    let end = unit.end(number).ok_or(Stop::ExpireTime)?;
    let (conditions, names) = options(args, apply.edition())?;
    let mut keys = apply.keys()?;
    let now = keys.now();
    let deadline = end.deadline(now);
    if deadline > LATEST {
        return Err(Stop::ExpireTime);
    }
    let event = if deadline <= now { "hdel" } else { keys.spec.event };
    let mut item = Vec::new();
    let replies: Vec<_> = keys.edit_as(event, args.at(1), Type::Hash, |hash| {
        let set = |name| match find(hash, name, now) {
            None => NO_FIELD,
            Some(old) if !conditions.allow(old.expires_at, deadline) => 0,
            Some(_) if deadline <= now => {
                hash.remove(name);
                2
            }
            Some(old) => {
                item.clear();
                Field { expires_at: Some(deadline), ..old }.put(&mut item);
                hash.put(&item);
                1
            }
        };
        names.map(|at| args.at(at)).map(set).collect()
    })?;
    put_replies(&replies, reply);
    Ok(())
}

/// HPERSIST key FIELDS numfields field [field ...].
fn hpersist<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let names = fields(args, 2, texts::NUMFIELDS_POSITIVE)?;
    let mut keys = apply.keys()?;
    let now = keys.now();
    let mut item = Vec::new();
    let replies: Vec<_> = keys.edit(args.at(1), Type::Hash, |hash| {
        let persist = |name| match find(hash, name, now) {
            None => NO_FIELD,
            Some(old) if old.expires_at.is_none() => NO_DEADLINE,
            Some(old) => {
                item.clear();
                Field { expires_at: None, ..old }.put(&mut item);
                hash.put(&item);
                1
            }
        };
        names.map(persist).collect()
    })?;
    put_replies(&replies, reply);
    Ok(())
}

/// Replies with a number made of the deadline of each field.
fn put_deadlines<'a>(
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
    number: impl Fn(WallTime) -> u64,
) -> Done<'a> {
    let names = fields(args, 2, texts::NUMFIELDS_POSITIVE)?;
    let hash = view.look_items(args.at(1), Type::Hash)?;
    let response = |name| {
        let deadline = look(view, hash, name)?.map(|field| field.expires_at);
        Ok(match deadline {
            None => NO_FIELD,
            Some(None) => NO_DEADLINE,
            Some(Some(at)) => number(at).cast_signed(),
        })
    };
    let replies = names.map(response).collect::<Result<Vec<_>, Stop<'static>>>()?;
    put_replies(&replies, reply);
    Ok(())
}

fn put_replies(replies: &[i64], reply: &mut Reply<'_>) {
    reply.array(replies.len());
    for response in replies {
        reply.integer(*response);
    }
}

/// HEXPIRETIME key FIELDS numfields field [field ...].
fn hexpiretime<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_deadlines(args, view, reply, |at| view.unix_time_of(at).div_ceil(1000))
}

/// HPEXPIRETIME key FIELDS numfields field [field ...].
fn hpexpiretime<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_deadlines(args, view, reply, |at| view.unix_time_of(at))
}

/// HPTTL key FIELDS numfields field [field ...].
fn hpttl<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_deadlines(args, view, reply, |at| view.reading.left_of(at))
}

/// HTTL key FIELDS numfields field [field ...].
fn httl<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_deadlines(args, view, reply, |at| view.reading.left_of(at).div_ceil(1000))
}
