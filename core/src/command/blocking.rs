//! Commands that take an element from the first key that has one, and wait while there is none:
//! BLPOP and its relatives.
//!
//! The functions here never wait. The engine of the client waits, and runs the command once the
//! leader has seen an element (see `engine::blocking`). In a transaction they run at once.

use alloc::vec::Vec;
use core::time::Duration;

use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run};
use crate::command::spec::access::{ACCESS, DELETE, RW};
use crate::command::spec::category::{LIST, SORTEDSET};
use crate::command::spec::flag::{BLOCKING, DENYOOM, FAST, NOSCRIPT, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Places, Spec};
use crate::command::types::lists::{self, ENDS, End, MOVE};
use crate::command::types::numbers::{natural, parse_float};
use crate::command::types::sorted_sets::pop::{self, MIN_OR_MAX};
use crate::resp::{Args, Reply, Value};
use crate::store::{Edit, Type};
use crate::time::Span;

const POP: u32 = RW | ACCESS | DELETE;
/// All arguments but the timeout are keys.
const ALL_BUT_LAST: &[KeySpec] =
    &[KeySpec::new(Places::Range { first: 1, last: -2, step: 1 }, POP)];
/// The keys are behind the timeout and their count.
const COUNTED: &[KeySpec] = &[KeySpec::new(Places::Counted(2), POP)];

const TIMEOUT: Argument = Argument::double("timeout");
const KEYS_AND_TIMEOUT: &[Argument] = &[KEY.multiple(), TIMEOUT];
const COUNT: Argument = Argument::integer("count").after("COUNT").optional();

const EACH_KEY: &str = "O(N) where N is the number of keys.";
const EACH_POPPED: &str = "O(N+M) where N is the number of keys and M that of returned elements.";
const POP_TIME: &str = "O(N+log(M)) where N is the number of keys and M the size of the set.";

/// The longest timeout.
const MAX_MILLIS: u64 = i64::MAX as u64 / 1_000_000;

const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, WRITE | BLOCKING | flags).returning()
}

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    row("blmove", 6, Run::Write(blmove), DENYOOM | NOSCRIPT)
        .merges(Merging::Refused(Reason::Orders))
        .categories(LIST)
        .keys(MOVE)
        .docs(
            "list",
            "6.2.0",
            "Moves an element from an end of a list to an end of another list, and returns it. Waits for an element.",
            "O(1)",
        )
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of("wherefrom", ENDS),
            Argument::one_of("whereto", ENDS),
            TIMEOUT,
        ]),
    row("blmpop", -5, Run::Write(blmpop), 0)
        .merges(Merging::Refused(Reason::Orders))
        .categories(LIST)
        .keys(COUNTED)
        .docs(
            "list",
            "7.0.0",
            "Removes and returns elements from an end of the first list that has any. Waits for an element.",
            EACH_POPPED,
        )
        .arguments(&[
            TIMEOUT,
            Argument::integer("numkeys"),
            KEY.multiple(),
            Argument::one_of("where", ENDS),
            COUNT,
        ]),
    row("blpop", -3, Run::Write(blpop), NOSCRIPT)
        .merges(Merging::Refused(Reason::Orders))
        .categories(LIST)
        .keys(ALL_BUT_LAST)
        .docs(
            "list",
            "2.0.0",
            "Removes and returns the first element of the first list that has any. Waits for an element.",
            EACH_KEY,
        )
        .arguments(KEYS_AND_TIMEOUT),
    row("brpop", -3, Run::Write(brpop), NOSCRIPT)
        .merges(Merging::Refused(Reason::Orders))
        .categories(LIST)
        .keys(ALL_BUT_LAST)
        .docs(
            "list",
            "2.0.0",
            "Removes and returns the last element of the first list that has any. Waits for an element.",
            EACH_KEY,
        )
        .arguments(KEYS_AND_TIMEOUT),
    row("brpoplpush", 4, Run::Write(brpoplpush), DENYOOM | NOSCRIPT)
        .merges(Merging::Refused(Reason::Orders))
        .categories(LIST)
        .keys(MOVE)
        .docs(
            "list",
            "2.2.0",
            "Moves the last element of a list to the start of another list, and returns it. Waits for an element.",
            "O(1)",
        )
        .arguments(&[Argument::key("source", 0), Argument::key("destination", 1), TIMEOUT])
        .replaced("6.2.0", "`BLMOVE` with the `RIGHT` and `LEFT` arguments"),
    row("bzmpop", -5, Run::Write(bzmpop), 0)
        .merges(Merging::Refused(Reason::Takes))
        .categories(SORTEDSET)
        .keys(COUNTED)
        .docs(
            "sorted-set",
            "7.0.0",
            "Removes and returns the members with the lowest or highest scores, from the first key that has any. Waits for a member.",
            POP_TIME,
        )
        .arguments(&[
            TIMEOUT,
            Argument::integer("numkeys"),
            KEY.multiple(),
            Argument::one_of("where", MIN_OR_MAX),
            COUNT,
        ]),
    row("bzpopmax", -3, Run::Write(bzpopmax), FAST | NOSCRIPT)
        .merges(Merging::Refused(Reason::Takes))
        .categories(SORTEDSET)
        .keys(ALL_BUT_LAST)
        .docs(
            "sorted-set",
            "5.0.0",
            "Removes and returns the member with the highest score, from the first key that has any. Waits for a member.",
            POP_TIME,
        )
        .arguments(KEYS_AND_TIMEOUT),
    row("bzpopmin", -3, Run::Write(bzpopmin), FAST | NOSCRIPT)
        .merges(Merging::Refused(Reason::Takes))
        .categories(SORTEDSET)
        .keys(ALL_BUT_LAST)
        .docs(
            "sorted-set",
            "5.0.0",
            "Removes and returns the member with the lowest score, from the first key that has any. Waits for a member.",
            POP_TIME,
        )
        .arguments(KEYS_AND_TIMEOUT),
];

impl Spec {
    /// Whether the command waits for an element.
    pub(crate) fn waits_for_element(&self) -> bool {
        self.has(WRITE | BLOCKING) && !self.may_wait_for_entries()
    }
}

/// The type of the elements that a command waits for.
pub(crate) fn awaited_kind(spec: &Spec) -> Type {
    match spec.categories {
        LIST => Type::List,
        SORTEDSET => Type::SortedSet,
        _ => Type::Stream,
    }
}

/// The keys from which a command takes an element, in order.
pub(crate) fn awaited_keys<'a>(spec: &Spec, args: &'a Args<'_>) -> impl Iterator<Item = &'a [u8]> {
    let all = spec.may_wait_for_entries();
    spec.keys_in(args)
        .filter(move |(_, keys)| all || keys.access & DELETE != 0)
        .map(|(at, _)| args.at(at))
}

/// How long a command waits; `None` if there is no limit. `Err` is the error to reply with.
pub fn timeout(spec: &Spec, args: &Args<'_>) -> Result<Option<Span>, &'static str> {
    if let Some(millis) = spec.wait_for_entries(args) {
        return Ok((1..=MAX_MILLIS).contains(&millis).then(|| Span::millis(millis)));
    }
    let counted = matches!(spec.keys[0].places, Places::Counted(_));
    parse_timeout(args.at(if counted { 1 } else { args.len() - 1 }))
}

/// Reads a time in seconds. Zero stands for no limit.
fn parse_timeout(text: &[u8]) -> Result<Option<Span>, &'static str> {
    let seconds = parse_float(text).or_else(|| hexadecimal(text));
    let seconds = seconds.ok_or("ERR timeout is not a float or out of range")?;
    if seconds < 0.0 {
        return Err("ERR timeout is negative");
    }
    let time = Duration::try_from_secs_f64(seconds).ok();
    // A shorter time than a millisecond is a limit as well.
    let millis = time.map(|time| time.as_nanos().div_ceil(1_000_000));
    let millis = millis.and_then(|millis| u64::try_from(millis).ok());
    let millis =
        millis.filter(|&millis| millis <= MAX_MILLIS).ok_or("ERR timeout is out of range")?;
    Ok((millis > 0).then_some(Span::millis(millis)))
}

/// A whole number such as `0x1F`. Redis reads timeouts with `strtold`, which accepts these.
fn hexadecimal(text: &[u8]) -> Option<f64> {
    let [b'0', b'x' | b'X', digits @ ..] = text else { return None };
    let add = |sum: f64, digit: &u8| Some(16.0 * sum + f64::from(char::from(*digit).to_digit(16)?));
    digits.iter().try_fold(0.0, add).filter(|_| !digits.is_empty())
}

/// The command that undoes one that has taken `taken`. It is empty if nothing is lost.
pub fn put_back(args: &Args<'_>, taken: Value<'_>) -> Vec<Vec<u8>> {
    let name = args.at(0).to_ascii_lowercase();
    // BLMPOP names the end behind its keys.
    let end = args.get(2).and_then(natural).and_then(|keys| args.get(3 + keys));
    let command = match name.as_slice() {
        b"brpop" => "RPUSH",
        b"blmpop" if end.is_some_and(|end| end.eq_ignore_ascii_case(b"RIGHT")) => "RPUSH",
        b"blpop" | b"blmpop" => "LPUSH",
        b"bzpopmin" | b"bzpopmax" | b"bzmpop" => "ZADD",
        _ => return Vec::new(),
    };
    // The key, then all elements, or members with their scores.
    let mut parts = Vec::new();
    flatten(taken, &mut parts);
    if parts.is_empty() {
        return Vec::new();
    }
    // The one that was taken last is put back first; and a score comes before its member.
    parts[1..].reverse();
    parts.insert(0, command.into());
    parts
}

/// Collects all texts in a reply.
fn flatten(value: Value<'_>, parts: &mut Vec<Vec<u8>>) {
    match value {
        Value::Bulk(text) | Value::Double(text) => parts.push(text.to_vec()),
        Value::Array(items) => items.for_each(|item| flatten(item, parts)),
        _ => {}
    }
}

/// BLMOVE source destination LEFT | RIGHT LEFT | RIGHT timeout.
fn blmove<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let from = End::parse(args.at(3))?;
    let to = End::parse(args.at(4))?;
    parse_timeout(args.at(5))?;
    lists::move_element(args, from, to, apply.keys()?, reply)
}

/// BRPOPLPUSH source destination timeout.
fn brpoplpush<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    parse_timeout(args.at(3))?;
    lists::move_element(args, End::Right, End::Left, apply.keys()?, reply)
}

/// BLMPOP timeout numkeys key [key ...] LEFT | RIGHT [COUNT count].
fn blmpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    lists::pop_from_first(args, 2, || parse_timeout(args.at(1)).map(drop), apply, reply)
}

/// BLPOP key [key ...] timeout.
fn blpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop_element(args, End::Left, apply, reply)
}

/// BRPOP key [key ...] timeout.
fn brpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop_element(args, End::Right, apply, reply)
}

fn pop_element<'a>(args: &Args<'a>, end: End, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let last = args.len() - 1;
    parse_timeout(args.at(last))?;
    let mut keys = apply.keys()?;
    for name in args.iter().take(last).skip(1) {
        if let Some(list) = keys.items(name, Type::List)? {
            end.claim(1, list, &keys)?;
            reply.array(2);
            reply.bulk(name);
            let pop = |list: &mut Edit<'_>| end.pop(None, list, reply);
            keys.edit_as(end.popped(), name, Type::List, pop)?;
            return Ok(());
        }
    }
    reply.null_array();
    Ok(())
}

/// BZMPOP timeout numkeys key [key ...] MIN | MAX [COUNT count].
fn bzmpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop::pop_from_first(args, 2, || parse_timeout(args.at(1)).map(drop), apply, reply)
}

/// BZPOPMAX key [key ...] timeout.
fn bzpopmax<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop_member(args, pop::End::Highest, apply, reply)
}

/// BZPOPMIN key [key ...] timeout.
fn bzpopmin<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop_member(args, pop::End::Lowest, apply, reply)
}

fn pop_member<'a>(
    args: &Args<'a>,
    end: pop::End,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let last = args.len() - 1;
    parse_timeout(args.at(last))?;
    let mut keys = apply.keys()?;
    for name in args.iter().take(last).skip(1) {
        if keys.items(name, Type::SortedSet)?.is_some() {
            return pop::pop_one(&mut keys, name, end, reply);
        }
    }
    reply.null_array();
    Ok(())
}
