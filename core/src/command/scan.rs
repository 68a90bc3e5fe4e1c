//! Walks over keys: SCAN, KEYS, RANDOMKEY.

use alloc::vec::Vec;

use crate::command::cursor::{Cursor, is_short};
use crate::command::edition::Edition;
use crate::command::glob;
use crate::command::keys::{WALK, generic};
use crate::command::run::{Done, Outcome, Reading, Run, Stop, View};
use crate::command::scope::{Merge, Scope};
use crate::command::spec::category::DANGEROUS;
use crate::command::spec::flag::READONLY;
use crate::command::spec::{Argument, KEY, Spec};
use crate::command::texts;
use crate::command::types::numbers::integer;
use crate::ids::{Key, Keyspace};
use crate::resp::{Args, Proto, Reply, put_decimal};
use crate::store::{Content, Field, Grain, Store, Type, Value};

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    generic("keys", 2, Run::Read(keys), READONLY)
        .scope(Scope::EveryRead(Merge::Concat))
        .categories(DANGEROUS)
        .tips(&["request_policy:all_shards", "nondeterministic_output_order"])
        .docs("generic", "1.0.0", "Returns all keys whose names match a pattern.", WALK)
        .arguments(&[Argument::pattern("pattern")]),
    generic("randomkey", 1, Run::Read(randomkey), READONLY)
        .random()
        .scope(Scope::RandomKey)
        .tips(&["request_policy:all_shards", "response_policy:special", "nondeterministic_output"])
        .docs("generic", "1.0.0", "Returns the name of a random key.", "O(1)"),
    generic("scan", -2, Run::Read(scan_store), READONLY)
        .scope(Scope::Scan)
        .tips(&["nondeterministic_output", "request_policy:special", "response_policy:special"])
        .docs(
            "generic",
            "2.8.0",
            "Walks over the names of the keys in steps.",
            "O(1) for every call, O(N) for the whole walk.",
        )
        .arguments(&[
            Argument::integer("cursor"),
            Argument::pattern("pattern").after("MATCH").optional(),
            Argument::integer("count").after("COUNT").optional(),
            Argument::string("type").after("TYPE").optional(),
        ]),
];

/// The arguments of SSCAN and ZSCAN.
pub(super) const SCAN_ITEMS: &[Argument] = &[
    KEY,
    Argument::integer("cursor"),
    Argument::pattern("pattern").after("MATCH").optional(),
    Argument::integer("count").after("COUNT").optional(),
];

/// The low bits of a long cursor name a place within a partition, the others the partition. SCAN
/// takes such cursors, and nodes send them to each other.
pub const PLACE_BITS: u32 = 48;

/// Keys that a SCAN without COUNT visits.
const SCAN_COUNT: usize = 10;
/// Comparisons of bytes with a pattern that count as the visit of one item.
const COMPARISONS_OF_AN_ITEM: usize = 128;

/// The options of SCAN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScanOptions<'a> {
    /// Names must match this glob.
    pub pattern: Option<&'a [u8]>,
    /// About how many keys to visit.
    pub count: usize,
    /// Values must have the type of this name.
    pub kind: Option<&'a [u8]>,
}

impl<'a> ScanOptions<'a> {
    /// Reads the options behind the cursor. `Err` is the error to reply with.
    pub fn parse(args: &Args<'a>) -> Result<Self, &'static str> {
        let mut filter = Filter { pattern: None, count: SCAN_COUNT };
        let mut kind = None;
        filter.parse(args, 2, |option, value| {
            if !option.eq_ignore_ascii_case(b"TYPE") {
                return Err(refusal_of(option));
            }
            kind = Some(value.ok_or(texts::SYNTAX)?);
            Ok(2)
        })?;
        let Filter { pattern, count } = filter;
        Ok(Self { pattern, count, kind })
    }

    pub(super) fn wants(&self, name: &[u8], value: Value<'_>) -> bool {
        let kind = value.content.value_type().name().as_bytes();
        self.kind.is_none_or(|wanted| wanted.eq_ignore_ascii_case(kind))
            && self.pattern.is_none_or(|glob| glob::matches(glob, name, false))
    }
}

/// MATCH and COUNT, as SCAN and CHANGES take them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Filter<'a> {
    /// Names must match this glob.
    pub(super) pattern: Option<&'a [u8]>,
    /// About how many keys to visit, or changes to return.
    pub(super) count: usize,
}

impl<'a> Filter<'a> {
    /// Reads the options from position `at` on. `other` takes an option of another name, and its
    /// value if there is one. It returns how many arguments they are. `Err` is the error to reply
    /// with.
    pub(super) fn parse(
        &mut self,
        args: &Args<'a>,
        mut at: usize,
        mut other: impl FnMut(&'a [u8], Option<&'a [u8]>) -> Result<usize, &'static str>,
    ) -> Result<(), &'static str> {
        while let Some(option) = args.get(at) {
            let value = args.get(at + 1);
            let mut taken = 2;
            if option.eq_ignore_ascii_case(b"MATCH") {
                self.pattern = Some(value.ok_or(texts::SYNTAX)?);
            } else if option.eq_ignore_ascii_case(b"COUNT") {
                let count = integer(value.ok_or(texts::SYNTAX)?)?;
                self.count = usize::try_from(count).unwrap_or(0);
                if self.count == 0 {
                    return Err(texts::SYNTAX);
                }
            } else {
                taken = other(option, value)?;
            }
            at += taken;
        }
        Ok(())
    }
}

/// The error for an option that a command does not know.
fn refusal_of(option: &[u8]) -> &'static str {
    if option.eq_ignore_ascii_case(b"NOVALUES") { texts::ONLY_HSCAN } else { texts::SYNTAX }
}

/// Reads the cursor of SCAN as Redis does, with the rules of `strtoul`: any number of 64 bits, 0
/// without digits, and -1 is the highest.
pub(crate) fn scan_cursor(text: &[u8]) -> Result<u64, &'static str> {
    let (negative, digits) = match text {
        [] => return Ok(0),
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] | digits => (false, digits),
    };
    let number = core::str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'));
    let number: Option<u64> = number.and_then(|number| number.parse().ok());
    let number = number.ok_or(texts::INVALID_CURSOR)?;
    Ok(if negative { number.wrapping_neg() } else { number })
}

/// The outcome of one step of SCAN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Scanned {
    /// Names were appended, each as a bulk string.
    Names {
        /// The number of names.
        count: usize,
        /// The next cursor; `None` at the end of the store.
        next: Option<u64>,
    },
    /// See [`crate::command::Outcome::Overdue`]. Nothing was appended.
    Overdue,
}

/// One step of SCAN over the keys of one store. Appends the names to `names`, as the elements of an
/// array without its head.
pub fn scan(
    store: &Store,
    keyspace: Keyspace,
    cursor: u64,
    options: &ScanOptions<'_>,
    reading: Reading<'_>,
    names: &mut Vec<u8>,
) -> Scanned {
    // Both versions of the protocol have the same bulk strings.
    let reply = &mut Reply::new(names, Proto::Resp2);
    put_names(store, keyspace, Start::fine(cursor), options, reading, reply)
}

/// Where a step begins in its store, and where it may end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    pub(crate) place: u64,
    pub(crate) grain: Grain,
}

impl Start {
    fn fine(place: u64) -> Self {
        Self { place, grain: Grain::Fine }
    }
}

fn put_names(
    store: &Store,
    keyspace: Keyspace,
    Start { place, grain }: Start,
    options: &ScanOptions<'_>,
    reading: Reading<'_>,
    reply: &mut Reply<'_>,
) -> Scanned {
    let start = reply.bytes_len();
    let mut count = 0;
    let mut overdue = false;
    let next = store.walk_by(grain, keyspace, place, options.count, |name, value| {
        if !options.wants(name, value) {
            return;
        }
        match reading.sees(value) {
            Ok(true) => {
                reply.bulk(name);
                count += 1;
            }
            Ok(false) => {}
            Err(_) => overdue = true,
        }
    });
    if overdue {
        reply.truncate(start);
        return Scanned::Overdue;
    }
    Scanned::Names { count, next }
}

/// SCAN cursor [MATCH pattern] [COUNT count] [TYPE type], in the only partition. With several, a
/// replica uses [`scan`] instead, and names the next partition in the cursor.
fn scan_store<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let cursor = scan_cursor(args.at(1))?;
    let options = ScanOptions::parse(args)?;
    let start = Start::fine(place_in_only_partition(cursor, view.edition));
    let View { store, keyspace, reading, .. } = *view;
    match put_step(store, keyspace, start, &options, reading, |next| next.unwrap_or(0), reply) {
        Outcome::Overdue => Err(Stop::Overdue),
        Outcome::Done | Outcome::Long => Ok(()),
    }
}

/// Where a cursor goes on in the partition that has all keys of its keyspace.
fn place_in_only_partition(cursor: u64, edition: Edition) -> u64 {
    // Such a partition returns bare cursors. A short one is from before a resharding.
    let begins_again = is_short(cursor) && edition == Edition::Current;
    if begins_again { 0 } else { Cursor::of_long(cursor).place }
}

/// Replies with one step of SCAN over a store. `cursor` makes the client's cursor of the next
/// place.
pub(crate) fn put_step(
    store: &Store,
    keyspace: Keyspace,
    start: Start,
    options: &ScanOptions<'_>,
    reading: Reading<'_>,
    cursor: impl FnOnce(Option<u64>) -> u64,
    reply: &mut Reply<'_>,
) -> Outcome {
    let (names, step) =
        reply.aside(|names| put_names(store, keyspace, start, options, reading, names));
    let Scanned::Names { count, next } = step else { return Outcome::Overdue };
    reply.array(2);
    reply.bulk_with(|out| put_decimal(out, cursor(next)));
    reply.array(count);
    reply.raw(&names);
    Outcome::Done
}

/// SSCAN, HSCAN and ZSCAN: key cursor [MATCH pattern] [COUNT count]. `name` is what the pattern
/// must match. `put` appends the elements of an item, and returns their number. HSCAN with NOVALUES
/// appends the names alone.
pub(super) fn scan_items<'a>(
    args: &Args<'a>,
    view: &View<'_>,
    kind: Type,
    name: impl Fn(&[u8]) -> &[u8],
    mut put: impl FnMut(&[u8], &mut Reply<'_>) -> usize,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let cursor = scan_cursor(args.at(2))?;
    let Some(items) = view.look_items(args.at(1), kind)? else {
        reply.array(2);
        reply.bulk(b"0");
        reply.array(0);
        return Ok(());
    };
    let mut filter = Filter { pattern: None, count: SCAN_COUNT };
    let mut only_names = false;
    filter.parse(args, 3, |option, _| {
        only_names = kind == Type::Hash && option.eq_ignore_ascii_case(b"NOVALUES");
        if only_names { Ok(1) } else { Err(refusal_of(option)) }
    })?;
    let mut count = 0;
    let mut overdue = false;
    let mut visit = |item: &[u8], elements: &mut Reply<'_>| {
        if filter.pattern.is_some_and(|glob| !glob::matches(glob, name(item), false)) {
            return;
        }
        let ends_at = (kind == Type::Hash).then(|| Field::of(item).expires_at).flatten();
        match view.reading.sees_until(ends_at) {
            Ok(true) if only_names => {
                elements.bulk(name(item));
                count += 1;
            }
            Ok(true) => count += put(item, elements),
            Ok(false) => {}
            Err(_) => overdue = true,
        }
    };
    let (found, next) =
        reply.aside(|found| items.read_step(cursor, filter.count, &mut |item| visit(item, found)));
    if overdue {
        return Err(Stop::Overdue);
    }
    reply.array(2);
    reply.bulk_with(|out| put_decimal(out, next.unwrap_or(0)));
    reply.array(count);
    reply.raw(&found);
    Ok(())
}

/// The cursor and the options of KEYS, SCAN or one of its relatives.
fn step_of<'a>(spec: &Spec, args: &Args<'a>) -> Option<(u64, Filter<'a>)> {
    let mut filter = Filter { pattern: None, count: SCAN_COUNT };
    let mut parse = |at: usize| {
        let skip = |option: &[u8], _| Ok(if option.eq_ignore_ascii_case(b"TYPE") { 2 } else { 1 });
        filter.parse(args, at + 1, skip).and_then(|()| scan_cursor(args.at(at))).ok()
    };
    let cursor = match spec.name {
        "scan" => parse(1).map(|cursor| place_in_only_partition(cursor, spec.edition)),
        "sscan" | "hscan" | "zscan" => parse(2),
        "keys" => {
            filter = Filter { pattern: Some(args.at(1)), count: usize::MAX };
            Some(0)
        }
        _ => None,
    };
    cursor.map(|cursor| (cursor, filter))
}

/// The most keys or items that such a command wants to visit.
pub(super) fn count_of_scan(spec: &Spec, args: &Args<'_>) -> usize {
    step_of(spec, args).map_or(0, |(_, filter)| filter.count)
}

/// The work of KEYS, SCAN or one of its relatives: one for each key or item that it visits, and
/// more for the worst case of its pattern. 0 for other commands, and for malformed ones.
pub(super) fn work_of_scan(
    spec: &Spec,
    args: &Args<'_>,
    store: &Store,
    keyspace: Keyspace,
) -> usize {
    let Some((cursor, filter)) = step_of(spec, args) else { return 0 };
    let pattern = filter.pattern.map_or(0, <[u8]>::len);
    let mut work = 0_usize;
    let mut visit = |name: &[u8]| {
        work = work.saturating_add(1 + pattern.saturating_mul(name.len()) / COMPARISONS_OF_AN_ITEM);
    };
    if spec.keys.is_empty() {
        store.scan(keyspace, cursor, filter.count, &mut |name, _| visit(name));
    } else if let Some(value) = store.get(Key { keyspace, name: args.at(1) })
        && let Content::Items(items) = value.content
        && matches!(items.value_type(), Type::Set | Type::Hash | Type::SortedSet)
    {
        let is_hash = items.value_type() == Type::Hash;
        items.read_step(cursor, filter.count, &mut |item| {
            visit(if is_hash { Field::of(item).name } else { item });
        });
    }
    work
}

/// KEYS pattern.
fn keys<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let options = ScanOptions { pattern: Some(args.at(1)), count: usize::MAX, kind: None };
    let View { store, keyspace, reading, .. } = *view;
    let (names, step) =
        reply.aside(|names| put_names(store, keyspace, Start::fine(0), &options, reading, names));
    let Scanned::Names { count, .. } = step else { return Err(Stop::Overdue) };
    reply.array(count);
    reply.raw(&names);
    Ok(())
}

/// RANDOMKEY.
fn randomkey<'a>(_: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let View { store, keyspace, reading, .. } = *view;
    let name = match view.edition {
        Edition::Earlier => store.random(keyspace, reading.seed, reading.log),
        Edition::Current => store.draw(keyspace, reading.seed, reading.log),
    };
    match name {
        None => reply.null(),
        Some(name) => {
            view.peek(&name)?;
            reply.bulk(&name);
        }
    }
    Ok(())
}
