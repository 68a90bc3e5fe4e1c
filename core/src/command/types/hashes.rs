//! Hashes.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::command::choice;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::scan::scan_items;
use crate::command::spec::access::{DELETE, INSERT, RO, RW};
use crate::command::spec::category::HASH;
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, CHANGE, EDIT, KEY, KeySpec, ONLY_KEY, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::{add_decimals, integer, length, parse_float, parse_integer};
use crate::resp::{Args, Proto, Reply};
use crate::store::{Edit, Field, Items, Type};
use crate::time::WallTime;

/// A command on hashes.
pub(in crate::command) const fn hash(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags).categories(HASH)
}

/// One key, of which a command reads only the existence of a field, or a length.
const LOOK: &[KeySpec] = &[KeySpec::one(1, RO)];
const FIELD: Argument = Argument::string("field");
const FIELDS: &[Argument] = &[KEY, FIELD.multiple()];
const FIELD_AND_VALUE: Argument = Argument::string("value");
const PAIRS: &[Argument] =
    &[KEY, Argument::block("field_value", &[FIELD, FIELD_AND_VALUE]).multiple()];
const WHOLE: &str = "O(N) where N is the number of fields of the hash.";
const EACH: &str = "O(N) where N is the number of fields in the command.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    hash("hdel", -3, Run::Write(hdel), WRITE | FAST)
        .merges(Merging::Assign)
        .keys(&[KeySpec::one(1, RW | DELETE)])
        .docs(
            "hash",
            "2.0.0",
            "Removes fields from a hash. Deletes the key with the last one.",
            EACH,
        )
        .arguments(FIELDS),
    hash("hexists", 3, Run::Read(hexists), READONLY | FAST)
        .keys(LOOK)
        .docs("hash", "2.0.0", "Returns whether a hash has a field.", "O(1)")
        .arguments(&[KEY, FIELD]),
    hash("hget", 3, Run::Read(hget), READONLY | FAST)
        .keys(TAKE)
        .docs("hash", "2.0.0", "Returns the value of a field.", "O(1)")
        .arguments(&[KEY, FIELD]),
    hash("hgetall", 2, Run::Read(hgetall), READONLY)
        .keys(TAKE)
        .tips(&["nondeterministic_output_order"])
        .docs("hash", "2.0.0", "Returns all fields of a hash and their values.", WHOLE)
        .arguments(ONLY_KEY),
    hash("hincrby", 4, Run::Write(hincrby), WRITE | DENYOOM | FAST)
        .merges(Merging::Add)
        .keys(CHANGE)
        .docs(
            "hash",
            "2.0.0",
            "Adds a number to the integer value of a field, 0 if there is none.",
            "O(1)",
        )
        .arguments(&[KEY, FIELD, Argument::integer("increment")]),
    hash("hincrbyfloat", 4, Run::Write(hincrbyfloat), WRITE | DENYOOM | FAST)
        .merges(Merging::Rewrite)
        .keys(CHANGE)
        .docs(
            "hash",
            "2.6.0",
            "Adds a number to the floating point value of a field, 0 if there is none.",
            "O(1)",
        )
        .arguments(&[KEY, FIELD, Argument::double("increment")]),
    hash("hkeys", 2, Run::Read(hkeys), READONLY)
        .keys(TAKE)
        .tips(&["nondeterministic_output_order"])
        .docs("hash", "2.0.0", "Returns the names of all fields of a hash.", WHOLE)
        .arguments(ONLY_KEY),
    hash("hlen", 2, Run::Read(hlen), READONLY | FAST)
        .keys(LOOK)
        .docs("hash", "2.0.0", "Returns the number of fields of a hash.", "O(1)")
        .arguments(ONLY_KEY),
    hash("hmget", -3, Run::Read(hmget), READONLY | FAST)
        .keys(TAKE)
        .docs("hash", "2.0.0", "Returns the values of several fields.", EACH)
        .arguments(FIELDS),
    hash("hmset", -4, Run::Write(hmset), WRITE | DENYOOM | FAST)
        .merges(Merging::Assign)
        .event("hset")
        .keys(EDIT)
        .docs("hash", "2.0.0", "Sets the values of several fields.", EACH)
        .replaced("4.0.0", "`HSET` with multiple field-value pairs")
        .arguments(PAIRS),
    hash("hrandfield", -2, Run::Read(hrandfield), READONLY)
        .random()
        .keys(TAKE)
        .tips(&["nondeterministic_output"])
        .docs(
            "hash",
            "6.2.0",
            "Returns random fields of a hash.",
            "O(N) where N is the number of fields returned.",
        )
        .arguments(&[
            KEY,
            Argument::block(
                "options",
                &[
                    Argument::integer("count"),
                    Argument::word("withvalues", "WITHVALUES").optional(),
                ],
            )
            .optional(),
        ]),
    hash("hscan", -3, Run::Read(hscan), READONLY)
        .keys(TAKE)
        .tips(&["nondeterministic_output"])
        .docs(
            "hash",
            "2.8.0",
            "Visits some fields of a hash, from a cursor on.",
            "O(1) for each call, O(N) for all N fields.",
        )
        .arguments(&[
            KEY,
            Argument::integer("cursor"),
            Argument::pattern("pattern").after("MATCH").optional(),
            Argument::integer("count").after("COUNT").optional(),
            Argument::word("novalues", "NOVALUES").optional(),
        ]),
    hash("hset", -4, Run::Write(hset), WRITE | DENYOOM | FAST)
        .merges(Merging::Assign)
        .keys(EDIT)
        .docs(
            "hash",
            "2.0.0",
            "Sets fields to values. Creates the hash if the key does not exist.",
            "O(1) for each field.",
        )
        .arguments(PAIRS),
    hash("hsetnx", 4, Run::Write(hsetnx), WRITE | DENYOOM | FAST)
        .merges(Merging::Refused(Reason::Claims))
        .event("hset")
        .keys(&[KeySpec::one(1, RW | INSERT)])
        .docs("hash", "2.0.0", "Sets the value of a field that does not exist.", "O(1)")
        .arguments(&[KEY, FIELD, FIELD_AND_VALUE]),
    hash("hstrlen", 3, Run::Read(hstrlen), READONLY | FAST)
        .keys(LOOK)
        .docs("hash", "3.2.0", "Returns the length of the value of a field.", "O(1)")
        .arguments(&[KEY, FIELD]),
    hash("hvals", 2, Run::Read(hvals), READONLY)
        .keys(TAKE)
        .tips(&["nondeterministic_output_order"])
        .docs("hash", "2.0.0", "Returns the values of all fields of a hash.", WHOLE)
        .arguments(ONLY_KEY),
];

/// A field that has not ended by the time of the log, for a write.
pub(in crate::command) fn find<'h>(
    hash: &'h Edit<'_>,
    name: &[u8],
    now: WallTime,
) -> Option<Field<'h>> {
    hash.items().get(name).map(Field::of).filter(|field| !field.has_ended(now))
}

/// Sets a field to a value and a deadline. `item` is a buffer.
pub(in crate::command) fn put(hash: &mut Edit<'_>, field: Field<'_>, item: &mut Vec<u8>) {
    item.clear();
    field.put(item);
    hash.put(item);
}

/// HDEL key field [field ...].
fn hdel<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let now = keys.now();
    let removed = keys.edit(args.at(1), Type::Hash, |hash| {
        let removed = args.iter().skip(2).filter(|name| {
            let exists = find(hash, name, now).is_some();
            // A field that has ended goes as well, and does not count.
            hash.remove(name);
            exists
        });
        removed.count()
    })?;
    reply.integer(length(removed));
    Ok(())
}

/// HSET key field value [field value ...].
fn hset<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.integer(set(args, apply)?);
    Ok(())
}

/// HMSET key field value [field value ...].
fn hmset<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    set(args, apply)?;
    reply.ok();
    Ok(())
}

/// Sets fields, and forgets their deadlines. Returns how many are new.
#[inline(always)]
fn set<'a>(args: &Args<'a>, apply: Apply<'_>) -> Result<i64, Stop<'a>> {
    if !args.len().is_multiple_of(2) {
        return Err(Stop::Arity);
    }
    let mut keys = apply.keys()?;
    let now = keys.now();
    let added = keys.edit(args.at(1), Type::Hash, |hash| {
        let mut added = 0;
        let mut item = hash.buffer();
        for at in (2..args.len()).step_by(2) {
            let name = args.at(at);
            let value = args.at(at + 1);
            item.clear();
            Field { name, value, expires_at: None }.put(&mut item);
            hash.put_if(&item, |old| {
                // A field that has ended does not count.
                added += i64::from(old.is_none_or(|old| Field::of(old).has_ended(now)));
                true
            });
        }
        hash.keep(item);
        added
    })?;
    Ok(added)
}

/// HSETNX key field value.
fn hsetnx<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(2);
    let value = args.at(3);
    let mut keys = apply.keys()?;
    let now = keys.now();
    let sets = keys.edit(args.at(1), Type::Hash, |hash| {
        let sets = find(hash, name, now).is_none();
        if sets {
            put(hash, Field { name, value, expires_at: None }, &mut Vec::new());
        }
        sets
    })?;
    reply.integer(sets.into());
    Ok(())
}

/// HINCRBY key field increment.
fn hincrby<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let number = integer(args.at(3))?;
    let mut sum = 0;
    change(args, apply.keys()?, |old| {
        let old = parse_integer(old).ok_or(texts::HASH_NOT_INTEGER)?;
        sum = old.checked_add(number).ok_or(texts::OVERFLOW)?;
        Ok(sum.to_string())
    })?;
    reply.integer(sum);
    Ok(())
}

/// HINCRBYFLOAT key field increment.
fn hincrbyfloat<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let summand = args.at(3);
    if parse_float(summand).ok_or(texts::NOT_FLOAT)?.is_infinite() {
        return Err(texts::INFINITE.into());
    }
    let sum = change(args, apply.keys()?, |old| {
        parse_float(old).ok_or(texts::HASH_NOT_FLOAT)?;
        add_decimals(old, summand)
    })?;
    reply.bulk(sum.as_bytes());
    Ok(())
}

/// Changes the number in a field, 0 if there is none. The field keeps its deadline.
fn change(
    args: &Args<'_>,
    mut keys: Keys<'_>,
    sum: impl FnOnce(&[u8]) -> Result<String, &'static str>,
) -> Result<String, Stop<'static>> {
    let name = args.at(2);
    let now = keys.now();
    let sum = keys.edit(args.at(1), Type::Hash, |hash| {
        let old = find(hash, name, now);
        let expires_at = old.and_then(|old| old.expires_at);
        let sum = sum(old.map_or(&b"0"[..], |old| old.value))?;
        put(hash, Field { name, value: sum.as_bytes(), expires_at }, &mut Vec::new());
        Ok::<_, &'static str>(sum)
    })??;
    Ok(sum)
}

/// A field by the time of the log, for a read.
pub(in crate::command) fn look<'s>(
    view: &View<'_>,
    hash: Option<Items<'s>>,
    name: &[u8],
) -> Result<Option<Field<'s>>, Stop<'static>> {
    let Some(item) = hash.and_then(|hash| hash.get(name)) else { return Ok(None) };
    let field = Field::of(item);
    Ok(view.reading.sees_until(field.expires_at)?.then_some(field))
}

/// The field that argument 2 names.
fn look_one<'s>(args: &Args<'_>, view: &View<'s>) -> Result<Option<Field<'s>>, Stop<'static>> {
    look(view, view.look_items(args.at(1), Type::Hash)?, args.at(2))
}

/// HEXISTS key field.
fn hexists<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.integer(look_one(args, view)?.is_some().into());
    Ok(())
}

/// HGET key field.
fn hget<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_value(look_one(args, view)?, reply);
    Ok(())
}

/// HSTRLEN key field.
fn hstrlen<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.integer(length(look_one(args, view)?.map_or(0, |field| field.value.len())));
    Ok(())
}

/// HMGET key field [field ...].
fn hmget<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let hash = view.look_items(args.at(1), Type::Hash)?;
    let fields = args.iter().skip(2).map(|name| look(view, hash, name));
    let fields = fields.collect::<Result<Vec<_>, _>>()?;
    reply.array(fields.len());
    for field in fields {
        put_value(field, reply);
    }
    Ok(())
}

pub(in crate::command) fn put_value(field: Option<Field<'_>>, reply: &mut Reply<'_>) {
    match field {
        Some(field) => reply.bulk(field.value),
        None => reply.null(),
    }
}

/// All fields of a hash that have not ended by the time of the log.
struct Whole<'s> {
    items: Option<Items<'s>>,
    now: WallTime,
    len: usize,
}

impl<'s> Whole<'s> {
    fn look(args: &Args<'_>, view: &View<'s>) -> Result<Self, Stop<'static>> {
        let items = view.look_items(args.at(1), Type::Hash)?;
        let now = view.reading.log;
        let clock = view.reading.clock;
        let ended = items.map_or(0, |items| items.len_ended(now));
        if items.is_some_and(|items| items.len_ended(clock) > ended) {
            return Err(Stop::Overdue);
        }
        Ok(Self { items, now, len: items.map_or(0, Items::len) - ended })
    }

    /// The same, to visit all of them.
    fn visit(args: &Args<'_>, view: &View<'s>) -> Result<Self, Stop<'static>> {
        let whole = Self::look(args, view)?;
        view.afford(whole.items.map_or(0, Items::len))?;
        Ok(whole)
    }

    /// Whether a walk finds this many random fields sooner. Fields that have ended have ranks too.
    fn is_walked(&self, number: usize) -> bool {
        self.len < self.items.map_or(0, Items::len) || number >= self.len
    }

    /// The fields to visit for this many random ones.
    fn steps_to_choose(&self, number: usize) -> usize {
        if self.is_walked(number) { self.items.map_or(0, Items::len) } else { number }
    }

    fn iter(&self) -> impl Iterator<Item = Field<'s>> + use<'s> {
        let now = self.now;
        let fields = self.items.into_iter().flat_map(Items::iter).map(Field::of);
        fields.filter(move |field| !field.has_ended(now))
    }
}

/// HLEN key.
fn hlen<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.integer(length(Whole::look(args, view)?.len));
    Ok(())
}

/// HGETALL key.
fn hgetall<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let hash = Whole::visit(args, view)?;
    reply.map(hash.len);
    for field in hash.iter() {
        reply.bulk(field.name);
        reply.bulk(field.value);
    }
    Ok(())
}

/// HKEYS key.
fn hkeys<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let hash = Whole::visit(args, view)?;
    reply.array(hash.len);
    hash.iter().for_each(|field| reply.bulk(field.name));
    Ok(())
}

/// HVALS key.
fn hvals<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let hash = Whole::visit(args, view)?;
    reply.array(hash.len);
    hash.iter().for_each(|field| reply.bulk(field.value));
    Ok(())
}

/// The most fields that one HRANDFIELD returns if they may repeat. Redis has no such limit.
const MAX_REPEATS: i64 = 1 << 20;

/// HRANDFIELD key [count [WITHVALUES]]. Below zero, fields may repeat.
fn hrandfield<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let count = args.get(2).map(integer).transpose()?;
    let is_known = |word: &[u8]| word.eq_ignore_ascii_case(b"WITHVALUES");
    if args.len() > 4 || args.get(3).is_some_and(|word| !is_known(word)) {
        return Err(texts::SYNTAX.into());
    }
    if count.is_some_and(|count| count < -MAX_REPEATS) {
        return Err(texts::OUT_OF_RANGE.into());
    }
    let hash = Whole::look(args, view)?;
    let number = usize::try_from(count.unwrap_or(1).unsigned_abs()).unwrap_or(usize::MAX);
    view.afford(hash.steps_to_choose(number))?;
    let fields = choose(&hash, count.unwrap_or(1), view.reading.seed)?;
    if count.is_none() {
        match fields.first() {
            Some(field) => reply.bulk(field.name),
            None => reply.null(),
        }
        return Ok(());
    }
    let with_values = args.len() == 4;
    let pairs = reply.proto() == Proto::Resp3;
    reply.array(if with_values && !pairs { 2 * fields.len() } else { fields.len() });
    for field in fields {
        if with_values && pairs {
            reply.array(2);
        }
        reply.bulk(field.name);
        if with_values {
            reply.bulk(field.value);
        }
    }
    Ok(())
}

/// `count` different fields, or `-count` that may repeat.
fn choose<'s>(hash: &Whole<'s>, count: i64, seed: u64) -> Result<Vec<Field<'s>>, &'static str> {
    let Some(items) = hash.items.filter(|_| hash.len > 0) else { return Ok(Vec::new()) };
    let number = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    let fields: Vec<_> = if hash.is_walked(number) { hash.iter().collect() } else { Vec::new() };
    let field = |rank: usize| match fields.get(rank) {
        Some(field) => *field,
        None => Field::of(items.at(rank).expect("all ranks are below the length")),
    };
    if count < 0 {
        choice::check_repeats(items, number)?;
        Ok(choice::any(hash.len, number, seed).map(field).collect())
    } else {
        Ok(choice::different(hash.len, number, seed).into_iter().map(field).collect())
    }
}

/// HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES].
fn hscan<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let put = |item: &[u8], reply: &mut Reply<'_>| {
        let field = Field::of(item);
        reply.bulk(field.name);
        reply.bulk(field.value);
        2
    };
    scan_items(args, view, Type::Hash, |item| Field::of(item).name, put, reply)
}
