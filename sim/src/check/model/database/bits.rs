//! Strings as bitmaps. The first bit is the highest one of the first byte.

use std::ops::Range;

use super::args::{Args, Parsed, SYNTAX, integer, offsets, require};
use super::{Bytes, Commands, Expected, Keys, Outcome};

pub(super) const COMMANDS: Commands = &[
    ("bitcount", count),
    ("bitfield", |args, keys| fields(args, keys, true)),
    ("bitfield_ro", |args, keys| fields(args, keys, false)),
    ("bitop", combine),
    ("bitpos", position),
    ("getbit", get),
    ("setbit", set),
];

const BAD_OFFSET: &str = "ERR bit offset is not an integer or out of range";

fn bit(bytes: &[u8], at: usize) -> bool {
    bytes.get(at / 8).is_some_and(|byte| byte & 128 >> (at % 8) != 0)
}

fn put_bit(bytes: &mut Bytes, at: usize, is_set: bool) {
    bytes.resize(bytes.len().max(at / 8 + 1), 0);
    if bit(bytes, at) != is_set {
        bytes[at / 8] ^= 128 >> (at % 8);
    }
}

/// An offset in units of `width` bits.
fn offset(text: &[u8], width: usize) -> Parsed<usize> {
    let at = integer(text).and_then(|at| usize::try_from(at).ok()?.checked_mul(width));
    at.filter(|at| *at < 1 << 32).ok_or(BAD_OFFSET)
}

fn get(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let at = offset(args.word()?, 1)?;
    Ok(Expected::flag(bit(&keys.get::<Bytes>(name)?, at)))
}

fn set(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let at = offset(args.word()?, 1)?;
    let is_set = args.either("1", "0").map_err(|_| "ERR bit is not an integer or out of range")?;
    let mut bytes: Bytes = keys.get(name)?;
    let old = bit(&bytes, at);
    put_bit(&mut bytes, at, is_set);
    keys.update(name, bytes);
    Ok(Expected::flag(old))
}

/// The bits from `start` to `stop`, which count bytes or bits.
fn bits_in(bytes: &[u8], (start, stop): (i64, i64), in_bytes: bool) -> Range<usize> {
    let unit = if in_bytes { 8 } else { 1 };
    let range = offsets(start, stop, bytes.len() * 8 / unit);
    range.start * unit..range.end * unit
}

fn count(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    require(matches!(args.len(), 0 | 2 | 3), SYNTAX)?;
    let ends = if args.is_empty() { (0, -1) } else { (args.integer()?, args.integer()?) };
    let in_bytes = args.is_empty() || args.either("BYTE", "BIT")?;
    let bytes = keys.get::<Bytes>(name)?;
    let is_reversed = ends.1 < ends.0 && ends.0 < 0;
    let set = bits_in(&bytes, ends, in_bytes).filter(|at| bit(&bytes, *at) && !is_reversed);
    Ok(Expected::count(set.count()))
}

fn position(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let wanted = args.integer()?;
    require(matches!(wanted, 0 | 1), "ERR The bit argument must be 1 or 0.")?;
    require(args.len() <= 3, SYNTAX)?;
    let start = if args.is_empty() { 0 } else { args.integer()? };
    let stop = (!args.is_empty()).then(|| args.integer());
    let in_bytes = args.is_empty() || args.either("BYTE", "BIT")?;
    let stop = stop.transpose()?;
    let Some(bytes) = keys.find::<Bytes>(name)? else { return Ok(Expected::Integer(-wanted)) };
    let mut range = bits_in(&bytes, (start, stop.unwrap_or(-1)), in_bytes);
    // Without an end, zeros follow the string.
    range.end += usize::from(stop.is_none() && !range.is_empty());
    let found = range.find(|at| i64::from(bit(&bytes, *at)) == wanted);
    Ok(found.map_or(Expected::Integer(-1), Expected::count))
}

fn combine(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let operation = args.option().unwrap_or_default();
    let target = args.word()?;
    // Whether a bit is set, from that of the first source, and the set and all bits of the others.
    let rule: fn(bool, usize, usize) -> bool = match operation.as_str() {
        "AND" => |first, set, all| first && set == all,
        "OR" => |first, set, _| first || set > 0,
        "XOR" => |first, set, _| first != (set % 2 == 1),
        "NOT" => |first, _, _| !first,
        "DIFF" => |first, set, _| first && set == 0,
        "DIFF1" => |first, set, _| !first && set > 0,
        "ANDOR" => |first, set, _| first && set > 0,
        "ONE" => |first, set, _| usize::from(first) + set == 1,
        _ => return Err(SYNTAX),
    };
    require(operation != "NOT" || args.len() == 1, "ERR BITOP NOT must be called with a single")?;
    require(!["DIFF", "DIFF1", "ANDOR"].contains(&&*operation) || args.len() > 1, "ERR BITOP")?;
    let sources = args.rest().iter().map(|name| keys.get(name)).collect::<Parsed<Vec<Bytes>>>()?;
    let len = sources.iter().map(Vec::len).max().unwrap_or(0);
    let mut result = Bytes::new();
    for at in 0..len * 8 {
        let set = sources[1..].iter().filter(|source| bit(source, at)).count();
        put_bit(&mut result, at, rule(bit(&sources[0], at), set, sources.len() - 1));
    }
    keys.remove(target);
    if len > 0 {
        keys.replace(target, result);
    }
    Ok(Expected::count(len))
}

/// One operation of BITFIELD.
struct Access {
    operation: String,
    is_signed: bool,
    bits: Range<usize>,
    number: i128,
    overflow: String,
}

impl Access {
    fn parse(operation: String, args: &mut Args<'_>, overflow: &str) -> Parsed<Self> {
        const BAD_TYPE: &str = "ERR Invalid bitfield type";
        require(args.len() >= if operation == "GET" { 2 } else { 3 }, SYNTAX)?;
        let (is_signed, width) = match args.word()? {
            [b'i', width @ ..] => (true, integer(width).filter(|it| (1..=64).contains(it))),
            [b'u', width @ ..] => (false, integer(width).filter(|it| (1..=63).contains(it))),
            _ => return Err(BAD_TYPE),
        };
        let width = width.ok_or(BAD_TYPE)?.unsigned_abs() as usize;
        let start = match args.word()? {
            [b'#', number @ ..] => offset(number, width)?,
            number => offset(number, 1)?,
        };
        let number = if operation == "GET" { 0 } else { args.integer()?.into() };
        Ok(Self {
            operation,
            is_signed,
            bits: start..start + width,
            number,
            overflow: overflow.into(),
        })
    }

    fn run(&self, bytes: &mut Bytes) -> Expected {
        let size = 1_i128 << self.bits.len();
        let min = if self.is_signed { -size / 2 } else { 0 };
        let wrap = |number: i128| (number - min).rem_euclid(size) + min;
        let old = wrap(self.bits.clone().fold(0, |sum, at| 2 * sum + i128::from(bit(bytes, at))));
        let wanted = match self.operation.as_str() {
            "GET" => return Expected::Integer(old as i64),
            // Redis takes a negative number for a large one.
            "SET" if !self.is_signed => self.number.rem_euclid(1 << 64),
            "SET" => self.number,
            _ => old + self.number,
        };
        let new = match self.overflow.as_str() {
            "SAT" => wanted.clamp(min, min + size - 1),
            "FAIL" if wrap(wanted) != wanted => return Expected::Null,
            _ => wrap(wanted),
        };
        for (shift, at) in self.bits.clone().rev().enumerate() {
            put_bit(bytes, at, new >> shift & 1 == 1);
        }
        Expected::Integer(if self.operation == "SET" { old } else { new } as i64)
    }
}

fn fields(mut args: Args<'_>, keys: &mut Keys<'_>, may_write: bool) -> Outcome {
    let name = args.word()?;
    let mut accesses = Vec::new();
    let mut overflow = "WRAP".to_owned();
    while let Some(operation) = args.option() {
        match operation.as_str() {
            "GET" | "SET" | "INCRBY" => {
                accesses.push(Access::parse(operation, &mut args, &overflow)?);
            }
            "OVERFLOW" => overflow = args.option().ok_or(SYNTAX)?,
            _ => return Err(SYNTAX),
        }
        require(["WRAP", "SAT", "FAIL"].contains(&&*overflow), "ERR Invalid OVERFLOW type")?;
    }
    let end = accesses.iter().filter(|it| it.operation != "GET").map(|it| it.bits.end).max();
    require(may_write || end.is_none(), "ERR BITFIELD_RO only supports the GET subcommand")?;
    let mut bytes: Bytes = keys.get(name)?;
    bytes.resize(bytes.len().max(end.unwrap_or(0).div_ceil(8)), 0);
    let reply = Expected::array(accesses.iter().map(|access| access.run(&mut bytes)));
    if end.is_some() {
        keys.update(name, bytes);
    }
    Ok(reply)
}
