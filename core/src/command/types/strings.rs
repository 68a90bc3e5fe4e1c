//! Strings as a whole: SET, GET and their relatives.

use alloc::vec::Vec;

use crate::command::eventual::{Merging, Reason};
use crate::command::expiry::{DEADLINES, End, Unit, end_of};
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::scope::{Merge, Scope};
use crate::command::spec::access::{ACCESS, DELETE, INSERT, OW, RO, RW, UPDATE};
use crate::command::spec::category::STRING;
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{ADD, Argument, CHANGE, KEY, KeySpec, Places, REPLACE, Spec, TAKE};
use crate::command::texts;
use crate::command::types::comparisons::{COMPARISONS, Test};
use crate::command::types::numbers::natural;
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{EventClass, Prefetch, TOGETHER, Text, Value, WrongType};
use crate::time::WallTime;

/// Copying this many bytes costs about as much as visiting an item.
pub(in crate::command) const STEP_BYTES: usize = 64;

/// A command on strings.
pub(in crate::command) const fn string(
    name: &'static str,
    arity: i8,
    run: Run,
    flags: u32,
) -> Spec {
    Spec::new(name, arity, run, flags).categories(STRING)
}

const NX: Argument = Argument::word("nx", "NX");
const XX: Argument = Argument::word("xx", "XX");
/// The deadline of a value that is set.
pub(in crate::command) const EXPIRATION: Argument = Argument::one_of(
    "expiration",
    &[DEADLINES[0], DEADLINES[1], DEADLINES[2], DEADLINES[3], Argument::word("keepttl", "KEEPTTL")],
)
.optional();

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    string("get", 2, Run::Read(get), READONLY | FAST)
        .keys(TAKE)
        .docs("string", "1.0.0", "Returns the value of a key.", "O(1)")
        .arguments(&[KEY]),
    string("getdel", 2, Run::Write(getdel), WRITE | FAST)
        .returning()
        .merges(Merging::Refused(Reason::Takes))
        .keys(&[KeySpec::one(1, RW | ACCESS | DELETE)])
        .docs("string", "6.2.0", "Returns the value of a key and deletes the key.", "O(1)")
        .arguments(&[KEY]),
    string("getset", 3, Run::Write(getset), WRITE | DENYOOM | FAST)
        .returning()
        .merges(Merging::Rewrite)
        .event("set")
        .keys(CHANGE)
        .docs("string", "1.0.0", "Sets a key to a value and returns the old value.", "O(1)")
        .arguments(&[KEY, Argument::string("value")])
        .replaced("6.2.0", "`SET` with the `GET` argument"),
    string("getttl", 2, Run::Read(getttl), READONLY | FAST)
        .keys(&[KeySpec::one(1, RO | ACCESS)])
        .docs(
            "string",
            "0.1.0",
            "Returns the value of a key and its time to live in milliseconds, or -1.",
            "O(1)",
        )
        .arguments(&[KEY]),
    string("mget", -2, Run::Read(mget), READONLY | FAST)
        .scope(Scope::SplitRead(Merge::ByKey))
        .keys(&[KeySpec::rest(1, 1, RO | ACCESS)])
        .tips(&["request_policy:multi_shard"])
        .docs(
            "string",
            "1.0.0",
            "Returns the values of several keys.",
            "O(N) where N is the number of keys.",
        )
        .arguments(&[KEY.multiple()]),
    string("mset", -3, Run::Write(mset), WRITE | DENYOOM)
        .merges(Merging::Assign)
        .scope(Scope::SplitWrite(Merge::AllOk))
        .event("set")
        .keys(&[KeySpec::rest(1, 2, OW | UPDATE)])
        .tips(&["request_policy:multi_shard", "response_policy:all_succeeded"])
        .docs(
            "string",
            "1.0.1",
            "Sets several keys to their values.",
            "O(N) where N is the number of keys.",
        )
        .arguments(&[Argument::block("data", &[KEY, Argument::string("value")]).multiple()]),
    string("msetex", -4, Run::Write(msetex), WRITE | DENYOOM)
        .level(Level::FURTHER_COMMANDS)
        .merges(Merging::Varies(|args| {
            SetOptions::of_msetex(args).map_or(Merging::Assign, |(options, _)| options.merging())
        }))
        .event("set")
        .keys(&[KeySpec::new(Places::CountedPairs(1), OW | UPDATE)])
        .tips(&["request_policy:multi_shard", "response_policy:all_succeeded"])
        .docs(
            "string",
            "8.4.0",
            "Sets several keys to their values with one deadline, if the conditions are met.",
            "O(N) where N is the number of keys.",
        )
        .arguments(&[
            Argument::integer("numkeys"),
            Argument::block("data", &[KEY, Argument::string("value")]).multiple(),
            Argument::one_of("condition", &[NX, XX]).optional(),
            EXPIRATION,
        ]),
    string("msetnx", -3, Run::Write(msetnx), WRITE | DENYOOM)
        .merges(Merging::Refused(Reason::Claims))
        .event("set")
        .keys(&[KeySpec::rest(1, 2, OW | INSERT)])
        .docs(
            "string",
            "1.0.1",
            "Sets several keys to their values if none of them exists.",
            "O(N) where N is the number of keys.",
        )
        .arguments(&[Argument::block("data", &[KEY, Argument::string("value")]).multiple()]),
    string("psetex", 4, Run::Write(psetex), WRITE | DENYOOM)
        .merges(Merging::Assign)
        .event("set")
        .keys(REPLACE)
        .docs(
            "string",
            "2.6.0",
            "Sets a key to a value, with a time to live in milliseconds.",
            "O(1)",
        )
        .arguments(&[KEY, Argument::integer("milliseconds"), Argument::string("value")])
        .replaced("2.6.12", "`SET` with the `PX` argument"),
    string("set", -3, Run::Write(set), WRITE | DENYOOM)
        // Only its comparisons need the level.
        .level(Level::FURTHER_COMMANDS)
        .merges(Merging::Varies(merging_of_set))
        .keys(&[KeySpec::one(1, RW | ACCESS | UPDATE)
            .varies(|args| {
                let get = args.iter().skip(3).any(|option| option.eq_ignore_ascii_case(b"get"));
                let compares = Test::of_set(args).is_some();
                UPDATE
                    | if get {
                        RW | ACCESS
                    } else if compares {
                        RW
                    } else {
                        OW
                    }
            })
            .notes("RW and ACCESS due to the optional `GET` argument")])
        .docs("string", "1.0.0", "Sets a key to a value if the conditions are met.", "O(1)")
        .arguments(&[
            KEY,
            Argument::string("value"),
            Argument::one_of(
                "condition",
                &[NX, XX, COMPARISONS[0], COMPARISONS[1], COMPARISONS[2], COMPARISONS[3]],
            )
            .optional(),
            Argument::word("get", "GET").optional(),
            EXPIRATION,
        ]),
    string("setex", 4, Run::Write(setex), WRITE | DENYOOM)
        .merges(Merging::Assign)
        .event("set")
        .keys(REPLACE)
        .docs("string", "2.0.0", "Sets a key to a value, with a time to live in seconds.", "O(1)")
        .arguments(&[KEY, Argument::integer("seconds"), Argument::string("value")])
        .replaced("2.6.12", "`SET` with the `EX` argument"),
    string("setnx", 3, Run::Write(setnx), WRITE | DENYOOM | FAST)
        .merges(Merging::Refused(Reason::Claims))
        .event("set")
        .keys(ADD)
        .docs("string", "1.0.0", "Sets a key to a value if the key does not exist.", "O(1)")
        .arguments(&[KEY, Argument::string("value")])
        .replaced("2.6.12", "`SET` with the `NX` argument"),
];

/// Replies with a string.
#[inline]
pub(in crate::command) fn put_text(text: Text<'_>, reply: &mut Reply<'_>) {
    match text {
        Text::Whole(bytes) => reply.bulk(bytes),
        Text::Blocks(_) => reply.bulk_chunks(text.len(), text.chunks()),
    }
}

/// Copying a string costs about as much as visiting this many items.
#[inline]
pub(in crate::command) fn steps_of(text: Text<'_>) -> usize {
    text.len() / STEP_BYTES
}

/// Replies to a write with a string, before the write changes anything.
pub(in crate::command) fn return_text(
    keys: &Keys<'_>,
    text: Text<'_>,
    reply: &mut Reply<'_>,
) -> Done<'static> {
    keys.afford(steps_of(text))?;
    keys.budget.claim(text.len())?;
    put_text(text, reply);
    Ok(())
}

/// Replies with the value of a key, or null.
fn put_value(keys: &Keys<'_>, name: &[u8], reply: &mut Reply<'_>) -> Result<(), Stop<'static>> {
    match keys.get(name) {
        Some(value) => {
            let text = value.text()?;
            return_text(keys, text, reply)?;
        }
        None => reply.null(),
    }
    Ok(())
}

/// GET key.
fn get<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    match view.look_text(args.at(1))? {
        Some(text) => {
            view.afford(steps_of(text))?;
            put_text(text, reply);
        }
        None => reply.null(),
    }
    Ok(())
}

/// GETDEL key.
fn getdel<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    put_value(&keys, args.at(1), reply)?;
    keys.remove(args.at(1));
    Ok(())
}

/// GETSET key value.
fn getset<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    put_value(&keys, args.at(1), reply)?;
    keys.set(args.at(1), args.at(2), None);
    Ok(())
}

/// GETTTL key.
fn getttl<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let Some(value) = view.look(args.at(1))? else {
        reply.null();
        return Ok(());
    };
    let text = value.text()?;
    view.afford(steps_of(text))?;
    reply.array(2);
    put_text(text, reply);
    reply.integer(value.expires_at.map_or(-1, |at| view.reading.left_of(at).cast_signed()));
    Ok(())
}

/// MGET key [key ...].
fn mget<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut values = Vec::with_capacity(args.len() - 1);
    let mut ahead = args.iter().skip(1);
    for name in args.iter().skip(1) {
        if values.len().is_multiple_of(TOGETHER) {
            Prefetch::records(|| view.store.prefetch(view.key(ahead.next()?)));
        }
        values.push(view.peek(name)?.map(Value::text));
    }
    let bytes = values.iter().flatten().flatten().map(|text| text.len()).sum();
    if !reply.takes(bytes) && reply.is_full() {
        return Ok(());
    }
    view.afford(bytes / STEP_BYTES)?;
    reply.array(values.len());
    for value in values {
        view.count_lookup(value.is_some());
        match value {
            Some(Ok(text)) => put_text(text, reply),
            None | Some(Err(WrongType)) => reply.null(),
        }
    }
    Ok(())
}

/// The names and values of MSET and MSETNX.
fn pairs<'a>(
    args: &Args<'a>,
) -> Result<impl Iterator<Item = (&'a [u8], &'a [u8])> + Clone, Stop<'a>> {
    if args.len().is_multiple_of(2) {
        return Err(Stop::Arity);
    }
    let args = *args;
    Ok((1..args.len()).step_by(2).map(move |at| (args.at(at), args.at(at + 1))))
}

/// MSET key value [key value ...].
fn mset<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let pairs = pairs(args)?;
    let mut keys = apply.keys()?;
    for (name, value) in pairs {
        keys.set(name, value, None);
    }
    reply.ok();
    Ok(())
}

/// MSETEX numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | EXAT time |
/// PXAT time | KEEPTTL].
fn msetex<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let (options, end) = SetOptions::of_msetex(args)?;
    let mut pairs = (2..end).step_by(2).map(|at| (args.at(at), args.at(at + 1)));
    let mut keys = apply.keys()?;
    let sets = pairs.clone().all(|(name, _)| options.allows(keys.get(name).is_some()));
    while sets && let Some((name, value)) = pairs.next() {
        let old = keys.get(name).and_then(|old| old.expires_at);
        let deadline = options.deadline(old, &keys);
        match deadline.filter(|_| options.end.is_some()) {
            Some(deadline) => set_after_deadline(name, value, deadline, &mut keys),
            None => keys.set(name, value, deadline),
        }
    }
    reply.integer(sets.into());
    Ok(())
}

/// Like [`Keys::set`], but the event of the deadline comes before that of the value, as in Redis.
fn set_after_deadline(name: &[u8], value: &[u8], deadline: WallTime, keys: &mut Keys<'_>) {
    let key = keys.key(name);
    let version = keys.applying.version;
    keys.touch(key);
    keys.note_creation(key, false);
    keys.note(EventClass::Generic, "expire", key);
    keys.note(EventClass::String, "set", key);
    if deadline > keys.now() {
        keys.store.set(key, value, Some(deadline), version);
    } else {
        keys.note(EventClass::Expired, "expired", key);
        keys.store.remove(key, version);
    }
}

/// MSETNX key value [key value ...].
fn msetnx<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let pairs = pairs(args)?;
    let mut keys = apply.keys()?;
    let taken = pairs.clone().any(|(name, _)| keys.get(name).is_some());
    if !taken {
        for (name, value) in pairs {
            keys.set(name, value, None);
        }
    }
    reply.integer((!taken).into());
    Ok(())
}

/// PSETEX key milliseconds value.
fn psetex<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    set_until(args, Unit::Millis, apply, reply)
}

/// SETEX key seconds value.
fn setex<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    set_until(args, Unit::Seconds, apply, reply)
}

fn set_until<'a>(args: &Args<'a>, unit: Unit, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let end = end_of(unit, args.at(2))?;
    let mut keys = apply.keys()?;
    let deadline = end.deadline(keys.now());
    keys.set(args.at(1), args.at(3), Some(deadline));
    keys.note_deadline(args.at(1), deadline);
    reply.ok();
    Ok(())
}

/// SETNX key value.
fn setnx<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let new = keys.get(args.at(1)).is_none();
    if new {
        keys.set(args.at(1), args.at(2), None);
    }
    reply.integer(new.into());
    Ok(())
}

/// The options of SET and MSETEX.
#[derive(Clone, Copy, Debug, Default)]
struct SetOptions<'a> {
    /// Only if the key is missing.
    only_new: bool,
    /// Only if the key exists.
    only_old: bool,
    /// Reply with the old value.
    get: bool,
    /// Keep the old deadline.
    keep_ttl: bool,
    end: Option<End>,
    /// Only if the old value passes a comparison with these bytes.
    comparison: Option<(Test, &'a [u8])>,
}

impl<'a> SetOptions<'a> {
    fn of_set(args: &Args<'a>) -> Result<Self, Stop<'a>> {
        Self::parse(args, 3, true)
    }

    /// Also returns the position behind the last value.
    fn of_msetex(args: &Args<'a>) -> Result<(Self, usize), Stop<'a>> {
        let count = natural(args.at(1)).filter(|count| (1..1 << 31).contains(count));
        let end = 2 + 2 * count.ok_or("ERR invalid numkeys value")?;
        if end > args.len() {
            return Err("ERR wrong number of key-value pairs".into());
        }
        Ok((Self::parse(args, end, false)?, end))
    }

    /// Reads the options from position `at` on. Some need a command with one key.
    fn parse(args: &Args<'a>, mut at: usize, has_one_key: bool) -> Result<Self, Stop<'a>> {
        let mut options = Self::default();
        let mut ends: Option<(Unit, &[u8])> = None;
        while let Some(option) = args.get(at) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            if is(b"NX") && !options.only_old {
                options.only_new = true;
            } else if is(b"XX") && !options.only_new {
                options.only_old = true;
            } else if is(b"GET") && has_one_key {
                options.get = true;
            } else if is(b"KEEPTTL") && ends.is_none() {
                options.keep_ttl = true;
            } else if let Some(unit) = Unit::of_option(option) {
                at += 1;
                let number = args.get(at).ok_or(texts::SYNTAX)?;
                if options.keep_ttl || ends.is_some_and(|(old, _)| old != unit) {
                    return Err(texts::SYNTAX.into());
                }
                ends = Some((unit, number));
            } else {
                let is_free = has_one_key && !options.only_new && !options.only_old;
                let fits = |test: &Test| options.comparison.is_none_or(|(old, _)| old == *test);
                let test = Test::named(option).filter(|test| is_free && fits(test));
                at += 1;
                options.comparison = Some(test.zip(args.get(at)).ok_or(texts::SYNTAX)?);
            }
            at += 1;
        }
        if let Some((unit, number)) = ends {
            options.end = Some(end_of(unit, number)?);
        }
        Ok(options)
    }

    /// Only NX and comparisons depend on other replicas.
    fn merging(&self) -> Merging {
        match self.comparison {
            Some((test, _)) => test.merging(),
            None if self.only_new => Merging::RefusedWith("NX", Reason::Claims),
            None if self.get => Merging::Rewrite,
            None => Merging::Assign,
        }
    }

    /// Whether NX and XX allow to set a key.
    fn allows(&self, exists: bool) -> bool {
        if exists { !self.only_new } else { !self.only_old }
    }

    /// The deadline of a key that is set.
    fn deadline(&self, old: Option<WallTime>, keys: &Keys<'_>) -> Option<WallTime> {
        match self.end {
            Some(end) => Some(end.deadline(keys.now())),
            None if self.keep_ttl => old,
            None => None,
        }
    }
}

#[inline]
fn merging_of_set(args: &Args<'_>) -> Merging {
    let options = (args.len() > 3).then(|| SetOptions::of_set(args).ok()).flatten();
    options.map_or(Merging::Assign, |options| options.merging())
}

/// SET key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET]
/// [EX seconds | PX milliseconds | EXAT time | PXAT time | KEEPTTL].
fn set<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() > 3 {
        return set_if(args, apply, reply);
    }
    let mut keys = apply.keys()?;
    keys.set(args.at(1), args.at(2), None);
    reply.ok();
    Ok(())
}

/// SET with options.
#[inline(never)]
fn set_if<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let value = args.at(2);
    let options = SetOptions::of_set(args)?;
    let mut keys = apply.keys()?;
    let old = keys.get(name);
    let mut refused = !options.allows(old.is_some());
    if !refused && let Some((test, given)) = options.comparison {
        refused = !test.is_passed(old.map(Value::text).transpose()?, given, &keys)?;
    }
    match old {
        Some(old) if options.get => {
            let text = old.text()?;
            return_text(&keys, text, reply)?;
        }
        None if options.get => reply.null(),
        _ if refused => reply.null(),
        _ => reply.ok(),
    }
    if refused {
        return Ok(());
    }
    let deadline = options.deadline(old.and_then(|old| old.expires_at), &keys);
    keys.set(name, value, deadline);
    if let (Some(_), Some(deadline)) = (options.end, deadline) {
        keys.note_deadline(name, deadline);
    }
    Ok(())
}
