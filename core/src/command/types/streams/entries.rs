//! The entries of a stream: adding, removing and listing them.

use alloc::vec::Vec;

use crate::command::edition::Edition;
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::spec::access::{DELETE, RO, RW};
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, EDIT, KEY, KeySpec, ONLY_KEY, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::{integer, length};
use crate::command::types::streams::references::POLICY;
use crate::command::types::streams::trim::Trim;
use crate::command::types::streams::{COUNT, ID, TIMED, ids, is, put_entries, put_id, row};
use crate::resp::{Args, Reply};
use crate::store::{Stream, StreamId};

const REMOVE: &[KeySpec] = &[KeySpec::one(1, RW | DELETE)];

const STRATEGIES: &[Argument] =
    &[Argument::word("maxlen", "MAXLEN"), Argument::word("minid", "MINID")];
const SIGNS: &[Argument] = &[Argument::word("equal", "="), Argument::word("approximately", "~")];
const TRIM: Argument = Argument::block(
    "trim",
    &[
        Argument::one_of("strategy", STRATEGIES),
        Argument::one_of("operator", SIGNS).optional(),
        Argument::string("threshold"),
        Argument::integer("count").after("LIMIT").optional(),
    ],
);
const START: Argument = Argument::string("start");
const END: Argument = Argument::string("end");

const EACH_RETURNED: &str = "O(log(N)+M) where M is the number of returned entries.";
const EACH_REMOVED: &str = "O(log(N)+M) where M is the number of removed entries.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("xadd", -5, Run::Write(xadd), WRITE | DENYOOM | FAST)
        .revised()
        .keys(EDIT)
        .tips(TIMED)
        .docs("stream", "5.0.0", "Adds an entry to a stream, and returns its id.", EACH_REMOVED)
        .arguments(&[
            KEY,
            Argument::word("nomkstream", "NOMKSTREAM").optional(),
            POLICY,
            TRIM.optional(),
            Argument::one_of("id-selector", &[Argument::word("auto-id", "*"), ID]),
            Argument::block("data", &[Argument::string("field"), Argument::string("value")])
                .multiple(),
        ]),
    row("xdel", -3, Run::Write(xdel), WRITE | FAST)
        .keys(REMOVE)
        .docs("stream", "5.0.0", "Removes entries from a stream.", "O(log(N)) for each id.")
        .arguments(&[KEY, ID.multiple()]),
    row("xlen", 2, Run::Read(xlen), READONLY | FAST)
        .keys(&[KeySpec::one(1, RO)])
        .docs("stream", "5.0.0", "Returns the number of entries of a stream.", "O(log(N))")
        .arguments(ONLY_KEY),
    row("xrange", -4, Run::Read(xrange), READONLY)
        .keys(TAKE)
        .docs("stream", "5.0.0", "Returns the entries in a range of ids.", EACH_RETURNED)
        .arguments(&[KEY, START, END, COUNT]),
    row("xrevrange", -4, Run::Read(xrevrange), READONLY)
        .keys(TAKE)
        .docs(
            "stream",
            "5.0.0",
            "Returns the entries in a range of ids, the last one first.",
            EACH_RETURNED,
        )
        .arguments(&[KEY, END, START, COUNT]),
    row("xsetid", -3, Run::Write(xsetid), WRITE | DENYOOM | FAST)
        .keys(EDIT)
        .docs("stream", "5.0.0", "Sets the last id and the counters of a stream.", "O(log(N))")
        .arguments(&[
            KEY,
            Argument::string("last-id"),
            Argument::integer("entries-added").after("ENTRIESADDED").optional(),
            Argument::string("max-deleted-id").after("MAXDELETEDID").optional(),
        ]),
    row("xtrim", -4, Run::Write(xtrim), WRITE)
        .revised()
        .keys(REMOVE)
        .tips(TIMED)
        .docs("stream", "5.0.0", "Removes the oldest entries of a stream.", EACH_REMOVED)
        .arguments(&[KEY, TRIM, POLICY]),
];

/// The id that XADD asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wanted {
    /// `*`.
    Now,
    /// `millis-*`.
    Within(u64),
    Exact(StreamId),
}

impl Wanted {
    fn parse(text: &[u8]) -> Result<Self, &'static str> {
        if text == b"*" {
            return Ok(Self::Now);
        }
        match ids::parts(text)? {
            (millis, Some(b"*")) => Ok(Self::Within(millis)),
            _ => ids::exact(text).map(Self::Exact),
        }
    }

    /// The id of the entry that follows `last`.
    fn after(self, last: StreamId, keys: &Keys<'_>) -> Result<StreamId, &'static str> {
        let next = last
            .next()
            .ok_or("ERR The stream has exhausted the last possible ID, unable to add more items")?;
        let id = match self {
            Self::Now => next.max(StreamId::new(keys.now().shifted(-keys.store.skew()).0, 0)),
            Self::Within(millis) if millis == next.millis => next,
            Self::Within(millis) => StreamId::new(millis, 0),
            Self::Exact(id) => id,
        };
        if id < next {
            return Err(
                "ERR The ID specified in XADD is equal or smaller than the target stream top item",
            );
        }
        Ok(id)
    }
}

/// The arguments of XADD.
#[derive(Clone, Copy, Debug)]
struct Addition {
    trim: Trim,
    creates: bool,
    wanted: Wanted,
    /// The position of the id.
    at: usize,
}

impl Addition {
    fn parse(args: &Args<'_>, edition: Edition) -> Result<Self, Stop<'static>> {
        let mut trim = Trim::default();
        let mut creates = true;
        let mut has_producer = false;
        let mut at = 2;
        while let Some(option) = args.get(at).filter(|word| *word != b"*") {
            if let Some(next) = trim.take(args, at, edition)? {
                at = next;
            } else if is(option, "NOMKSTREAM") {
                creates = false;
                at += 1;
            } else if edition == Edition::Current && (is(option, "IDMP") || is(option, "IDMPAUTO"))
            {
                has_producer = true;
                at = at + 2 + usize::from(is(option, "IDMP"));
            } else {
                break;
            }
        }
        let wanted = args.get(at).map(Wanted::parse).transpose()?;
        trim.check(false)?;
        let words = args.len().saturating_sub(at + 1);
        match wanted.filter(|_| words > 0 && words.is_multiple_of(2)).ok_or(Stop::Arity)? {
            Wanted::Exact(StreamId::MIN) => {
                Err("ERR The ID specified in XADD must be greater than 0-0".into())
            }
            // Redis propagates the producer with the chosen id, which rules out a duplicate.
            Wanted::Now | Wanted::Within(_) if has_producer => {
                Err("ERR IDMP and IDMPAUTO are not supported with auto-generated IDs".into())
            }
            wanted => Ok(Self { trim, creates, wanted, at }),
        }
    }
}

/// XADD key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [MAXLEN | MINID [= | ~] threshold
/// [LIMIT count]] * | id field value ....
fn xadd<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let Addition { trim, creates, wanted, at } = Addition::parse(args, apply.edition())?;
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let stream = keys.stream(name)?;
    if stream.is_none() && !creates {
        reply.null();
        return Ok(());
    }
    let id = wanted.after(stream.map_or(StreamId::MIN, |it| it.head().last_id), &keys)?;
    let removal = trim.plan(stream, Some(id), &keys)?;
    keys.edit_stream(name, |stream| {
        stream.add(id, (at + 1..args.len()).step_by(2).map(|at| [args.at(at), args.at(at + 1)]));
        removal.apply(stream);
    });
    keys.note_stream("xadd", name);
    if removal.count() > 0 {
        keys.note_stream("xtrim", name);
    }
    put_id(id, reply);
    Ok(())
}

/// The options of XTRIM.
fn trim_of(args: &Args<'_>, edition: Edition) -> Result<Trim, &'static str> {
    let mut trim = Trim::default();
    let mut at = 2;
    while at < args.len() {
        at = trim.take(args, at, edition)?.ok_or(texts::SYNTAX)?;
    }
    trim.check(true).map(|()| trim)
}

/// XTRIM key MAXLEN | MINID [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED].
fn xtrim<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let trim = trim_of(args, apply.edition())?;
    let mut keys = apply.keys()?;
    let removal = trim.plan(keys.stream(name)?, None, &keys)?;
    let removed = removal.count();
    if removed > 0 {
        keys.edit_stream(name, |stream| removal.apply(stream));
        keys.note_stream("xtrim", name);
    }
    reply.integer(length(removed));
    Ok(())
}

/// XDEL key id [id ...].
fn xdel<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let mut removed = 0;
    if keys.stream(name)?.is_some() {
        let ids = args.iter().skip(2).map(ids::exact).collect::<Result<Vec<_>, _>>()?;
        removed = keys.edit_stream(name, |it| ids.into_iter().filter(|id| it.remove(*id)).count());
    }
    if removed > 0 {
        keys.note_stream("xdel", name);
    }
    reply.integer(length(removed));
    Ok(())
}

/// XSETID key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id].
fn xsetid<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let id = ids::exact(args.at(2))?;
    let mut added = None;
    let mut deleted = None;
    for at in (3..args.len()).step_by(2) {
        let option = args.at(at);
        let value = args.get(at + 1).ok_or(texts::SYNTAX)?;
        if is(option, "ENTRIESADDED") {
            let count = u64::try_from(integer(value)?);
            added = Some(count.map_err(|_| "ERR entries_added must be positive")?);
        } else if is(option, "MAXDELETEDID") {
            deleted = Some(ids::exact(value)?);
            if Some(id) < deleted {
                return Err("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id".into());
            }
        } else {
            return Err(texts::SYNTAX.into());
        }
    }
    let mut keys = apply.keys()?;
    let stream = keys.stream(name)?.ok_or(texts::NO_SUCH_KEY)?;
    if id < stream.head().max_deleted_id {
        return Err(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id".into()
        );
    }
    if Some(id) < stream.last_id() {
        return Err(
            "ERR The ID specified in XSETID is smaller than the target stream top item".into()
        );
    }
    if added.is_some_and(|added| added < stream.len() as u64) {
        return Err(
            "ERR The entries_added specified in XSETID is smaller than the target stream length"
                .into(),
        );
    }
    keys.edit_stream(name, |stream| {
        stream.change_head(|head| {
            head.last_id = id;
            head.entries_added = added.unwrap_or(head.entries_added);
            let deleted = deleted.filter(|id| *id != StreamId::MIN);
            head.max_deleted_id = deleted.unwrap_or(head.max_deleted_id);
        });
    });
    keys.note_stream("xsetid", name);
    reply.ok();
    Ok(())
}

/// XLEN key.
fn xlen<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.integer(length(view.look_stream(args.at(1))?.map_or(0, Stream::len)));
    Ok(())
}

/// XRANGE key start end [COUNT count].
fn xrange<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    range(args, false, view, reply)
}

/// XREVRANGE key end start [COUNT count].
fn xrevrange<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    range(args, true, view, reply)
}

fn range<'a>(args: &Args<'a>, reverse: bool, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let [first, last] = if reverse { [3, 2] } else { [2, 3] }.map(|at| args.at(at));
    let first = ids::first(first)?;
    let last = ids::last(last)?;
    let mut count = usize::MAX;
    for at in (4..args.len()).step_by(2) {
        let value = args.get(at + 1).filter(|_| is(args.at(at), "COUNT")).ok_or(texts::SYNTAX)?;
        count = usize::try_from(integer(value)?).unwrap_or(0);
    }
    match view.look_stream(args.at(1))? {
        None => reply.array(0),
        Some(_) if count == 0 => reply.null_array(),
        Some(stream) => {
            let entries = stream.entries(stream.ranks(first, last));
            view.afford(entries.len().min(count))?;
            if reverse {
                put_entries(entries.rev().take(count), reply);
            } else {
                put_entries(entries.take(count), reply);
            }
        }
    }
    Ok(())
}
