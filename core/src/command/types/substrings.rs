//! Parts of strings: APPEND, GETRANGE, LCS, SETRANGE, STRLEN.

use alloc::vec;
use alloc::vec::Vec;

use crate::command::eventual::Merging;
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::spec::access::{ACCESS, INSERT, RO, RW, UPDATE};
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::{integer, length};
use crate::command::types::strings::{steps_of, string};
use crate::resp::{Args, Reply};
use crate::store::{Text, Value, WrongType};
use crate::time::WallTime;

/// The largest table of LCS, in cells of 4 bytes: 64 MB.
const MAX_CELLS: usize = 1 << 24;
/// The longest string, as in Redis.
pub(in crate::command) const LONGEST: usize = 512 << 20;

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    string("append", 3, Run::Write(append), WRITE | DENYOOM | FAST)
        .merges(Merging::Rewrite)
        .keys(&[KeySpec::one(1, RW | INSERT)])
        .docs(
            "string",
            "2.0.0",
            "Appends to the value of a key. Creates the key if it does not exist.",
            "O(1)",
        )
        .arguments(&[KEY, Argument::string("value")]),
    string("getrange", 4, Run::Read(getrange), READONLY)
        .keys(TAKE)
        .docs(
            "string",
            "2.4.0",
            "Returns a part of the value of a key.",
            "O(N) where N is the length of what is returned.",
        )
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("end")]),
    string("lcs", -3, Run::Read(lcs), READONLY)
        .keys(&[KeySpec::several(1, 2, RO | ACCESS)])
        .docs(
            "string",
            "7.0.0",
            "Returns the longest common subsequence of two strings.",
            "O(N*M) where N and M are the lengths of the strings.",
        )
        .arguments(&[
            Argument::key("key1", 0),
            Argument::key("key2", 0),
            Argument::word("len", "LEN").optional(),
            Argument::word("idx", "IDX").optional(),
            Argument::integer("min-match-len").after("MINMATCHLEN").optional(),
            Argument::word("withmatchlen", "WITHMATCHLEN").optional(),
        ]),
    string("setrange", 4, Run::Write(setrange), WRITE | DENYOOM)
        .amplifying()
        .merges(Merging::Rewrite)
        .keys(&[KeySpec::one(1, RW | UPDATE)])
        .docs(
            "string",
            "2.2.0",
            "Overwrites a part of the value of a key from an offset on.",
            "O(N) where N is the length of the part.",
        )
        .arguments(&[KEY, Argument::integer("offset"), Argument::string("value")]),
    string("strlen", 2, Run::Read(strlen), READONLY | FAST)
        .keys(&[KeySpec::one(1, RO)])
        .docs("string", "2.2.0", "Returns the length of the value of a key.", "O(1)")
        .arguments(&[KEY]),
    string("substr", 4, Run::Read(getrange), READONLY)
        .keys(TAKE)
        .docs(
            "string",
            "1.0.0",
            "Returns a part of the value of a key.",
            "O(N) where N is the length of what is returned.",
        )
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("end")])
        .replaced("2.0.0", "`GETRANGE`"),
];

/// APPEND key value.
fn append<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let value = args.at(2);
    let mut keys = apply.keys()?;
    let old = length_and_deadline(&keys, name)?;
    let start = old.map_or(0, |(length, _)| length);
    if start + value.len() > LONGEST {
        return Err(texts::TOO_LONG.into());
    }
    claim_splice(&keys, start, start + value.len(), value)?;
    match old {
        Some((_, deadline)) => keys.splice(name, start, value, deadline),
        None => keys.set(name, value, None),
    }
    reply.integer(length(start + value.len()));
    Ok(())
}

/// Claims the bytes to write `part` up to `end` into a string of `len` bytes: the zeros before
/// the part. An eventual keyspace records the whole new string.
fn claim_splice(keys: &Keys<'_>, len: usize, end: usize, part: &[u8]) -> Done<'static> {
    let zeros = (end - part.len()).saturating_sub(len);
    keys.budget.claim(if keys.notes.is_some() { len.max(end) } else { zeros })
}

/// The length of the string of a key, and its deadline.
fn length_and_deadline(
    keys: &Keys<'_>,
    name: &[u8],
) -> Result<Option<(usize, Option<WallTime>)>, WrongType> {
    let Some(old) = keys.get(name) else { return Ok(None) };
    Ok(Some((old.text()?.len(), old.expires_at)))
}

/// GETRANGE key start end, and SUBSTR. Both ends are included.
fn getrange<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let start = integer(args.at(2))?;
    let end = integer(args.at(3))?;
    let bytes = view.look_text(args.at(1))?.unwrap_or(Text::Whole(&[]));
    let (start, end) = range(bytes.len(), start, end);
    view.afford((end - start) / 64)?;
    match bytes {
        Text::Whole(bytes) => reply.bulk(&bytes[start..end]),
        Text::Blocks(_) => reply.bulk_chunks(end - start, bytes.range(start, end)),
    }
    Ok(())
}

/// The range of bytes from `start` to `end`, both included. Numbers below zero count from the end.
fn range(len: usize, start: i64, end: i64) -> (usize, usize) {
    let len = length(len);
    if start < 0 && end < 0 && start > end {
        return (0, 0);
    }
    let place = |at: i64| if at < 0 { (len + at).max(0) } else { at };
    let start = place(start);
    let end = place(end).min(len - 1);
    match (usize::try_from(start), usize::try_from(end)) {
        (Ok(start), Ok(end)) if start <= end => (start, end + 1),
        _ => (0, 0),
    }
}

/// SETRANGE key offset value.
fn setrange<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let part = args.at(3);
    let offset = usize::try_from(integer(args.at(2))?).map_err(|_| texts::OFFSET)?;
    let mut keys = apply.keys()?;
    let old = length_and_deadline(&keys, name)?;
    if !part.is_empty() && offset.saturating_add(part.len()) > LONGEST {
        return Err(texts::TOO_LONG.into());
    }
    let (len, deadline) = old.unwrap_or((0, None));
    if part.is_empty() {
        reply.integer(length(len));
        return Ok(());
    }
    claim_splice(&keys, len, offset + part.len(), part)?;
    if old.is_none() {
        keys.create(name);
    }
    keys.splice(name, offset, part, deadline);
    reply.integer(length(len.max(offset + part.len())));
    Ok(())
}

/// STRLEN key.
fn strlen<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.integer(length(view.look_text(args.at(1))?.map_or(0, Text::len)));
    Ok(())
}

/// The options of LCS.
#[derive(Clone, Copy, Debug, Default)]
struct LcsOptions {
    /// Reply with the length alone.
    length: bool,
    /// Reply with the ranges that match.
    ranges: bool,
    /// Leave out shorter ranges.
    min: usize,
    /// Reply with the length of each range.
    range_lengths: bool,
}

impl LcsOptions {
    fn parse(args: &Args<'_>) -> Result<Self, &'static str> {
        let mut options = Self::default();
        let mut at = 3;
        while let Some(option) = args.get(at) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            if is(b"LEN") {
                options.length = true;
            } else if is(b"IDX") {
                options.ranges = true;
            } else if is(b"WITHMATCHLEN") {
                options.range_lengths = true;
            } else if is(b"MINMATCHLEN") && at + 1 < args.len() {
                at += 1;
                options.min = usize::try_from(integer(args.at(at))?).unwrap_or(0);
            } else {
                return Err(texts::SYNTAX);
            }
            at += 1;
        }
        if options.length && options.ranges {
            return Err("ERR If you want both the length and indexes, please just use IDX.");
        }
        Ok(options)
    }
}

/// LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN].
fn lcs<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let text = |at| match view.look(args.at(at))?.map(Value::text) {
        None => Ok(Text::Whole(&[])),
        Some(Ok(text)) => view.afford(steps_of(text)).map(|()| text),
        Some(Err(WrongType)) => {
            Err(Stop::Error("ERR The specified keys must contain string values"))
        }
    };
    let one = text(1)?;
    let other = text(2)?;
    let options = LcsOptions::parse(args)?;
    if (one.len() + 1).saturating_mul(other.len() + 1) > MAX_CELLS {
        return Err("ERR Insufficient memory, transient memory for LCS exceeds 64 MB".into());
    }
    view.afford(one.len() * other.len() / 16)?;
    let one = one.to_vec();
    let other = other.to_vec();
    let table = Table::new(&one, &other);
    if options.length {
        reply.integer(length(table.at(one.len(), other.len()) as usize));
    } else if options.ranges {
        table.put_ranges(&options, reply);
    } else {
        let mut common: Vec<u8> = table.matches().map(|(at, _)| one[at]).collect();
        common.reverse();
        reply.bulk(&common);
    }
    Ok(())
}

/// For each pair of prefixes, the length of their longest common subsequence.
struct Table<'a> {
    one: &'a [u8],
    other: &'a [u8],
    cells: Vec<u32>,
}

impl<'a> Table<'a> {
    fn new(one: &'a [u8], other: &'a [u8]) -> Self {
        let width = other.len() + 1;
        let mut cells = vec![0_u32; (one.len() + 1) * width];
        for (row, letter) in (1..).zip(one) {
            let (above, own) = cells[(row - 1) * width..].split_at_mut(width);
            for (at, same) in other.iter().map(|other| other == letter).enumerate() {
                own[at + 1] = if same { above[at] + 1 } else { above[at + 1].max(own[at]) };
            }
        }
        Self { one, other, cells }
    }

    fn at(&self, one: usize, other: usize) -> u32 {
        self.cells[one * (self.other.len() + 1) + other]
    }

    /// The places of the letters of the subsequence in both strings, the last letter first.
    fn matches(&self) -> impl Iterator<Item = (usize, usize)> {
        let mut one = self.one.len();
        let mut other = self.other.len();
        core::iter::from_fn(move || {
            while one > 0 && other > 0 {
                if self.one[one - 1] == self.other[other - 1] {
                    one -= 1;
                    other -= 1;
                    return Some((one, other));
                }
                if self.at(one - 1, other) > self.at(one, other - 1) {
                    one -= 1;
                } else {
                    other -= 1;
                }
            }
            None
        })
    }

    /// Replies with the ranges that match in both strings, the last range first.
    fn put_ranges(&self, options: &LcsOptions, reply: &mut Reply<'_>) {
        // Each range: where it begins in both strings, and its length.
        let mut ranges: Vec<(usize, usize, usize)> = Vec::new();
        for (one, other) in self.matches() {
            match ranges.last_mut() {
                Some((first, second, length)) if (*first, *second) == (one + 1, other + 1) => {
                    *first = one;
                    *second = other;
                    *length += 1;
                }
                _ => ranges.push((one, other, 1)),
            }
        }
        ranges.retain(|(.., length)| *length >= options.min);
        reply.map(2);
        reply.bulk(b"matches");
        reply.array(ranges.len());
        for (one, other, long) in ranges {
            reply.array(2 + usize::from(options.range_lengths));
            for start in [one, other] {
                reply.array(2);
                reply.integer(length(start));
                reply.integer(length(start + long - 1));
            }
            if options.range_lengths {
                reply.integer(length(long));
            }
        }
        reply.bulk(b"len");
        reply.integer(length(self.at(self.one.len(), self.other.len()) as usize));
    }
}
