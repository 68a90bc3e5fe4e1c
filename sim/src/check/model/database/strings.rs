//! Strings, and the numbers in them.

use xxhash_rust::xxh3::xxh3_64;

use super::args::{ARITY, Args, NOT_FLOAT, NOT_INTEGER, Parsed, SYNTAX};
use super::args::{float, integer, offsets, require};
use super::deadlines::UNITS;
use super::{Bytes, Commands, Expected, Keys, Outcome, Value};

pub(super) const COMMANDS: Commands = &[
    ("append", append),
    ("decr", |mut args, keys| add(args.word()?, -1, keys)),
    ("decrby", |mut args, keys| add(args.word()?, -args.integer()?, keys)),
    ("delex", delete_if),
    ("delifeq", |mut args, keys| {
        let name = args.word()?;
        let is_equal = keys.find::<Bytes>(name)?.as_deref() == Some(args.word()?);
        Ok(Expected::flag(is_equal && keys.remove(name)))
    }),
    ("digest", |mut args, keys| Ok(Expected::maybe(text(args.word()?, keys)?.map(digest)))),
    ("get", |mut args, keys| Ok(Expected::maybe(text(args.word()?, keys)?))),
    ("getdel", get_and_delete),
    ("getex", get_and_expire),
    ("getrange", range),
    ("getset", |args, keys| set(Args::new(&[args.rest(), &["GET".into()]].concat()), keys)),
    ("getttl", get_with_ttl),
    ("incr", |mut args, keys| add(args.word()?, 1, keys)),
    ("incrby", |mut args, keys| add(args.word()?, args.integer()?, keys)),
    ("incrbyfloat", add_float),
    ("lcs", common_subsequence),
    ("mget", get_many),
    ("mset", |args, keys| {
        set_many(args.pairs(ARITY)?, &Options::default(), keys).map(|_| Expected::OK)
    }),
    ("msetex", set_many_with_options),
    ("msetnx", set_if_missing),
    ("psetex", |args, keys| set_expiring(args, keys, "PX")),
    ("set", set),
    ("setex", |args, keys| set_expiring(args, keys, "EX")),
    ("setnx", set_if_missing),
    ("setrange", set_range),
    ("strlen", |mut args, keys| Ok(Expected::count(keys.get::<Bytes>(args.word()?)?.len()))),
    ("substr", range),
];

const COMPARISONS: [&str; 4] = ["IFEQ", "IFNE", "IFDEQ", "IFDNE"];

/// The options of SET and its relatives. Each has its argument, or an empty one.
#[derive(Debug, Default)]
struct Options<'a> {
    condition: Option<(String, &'a [u8])>,
    expiry: Option<(String, &'a [u8])>,
    gets: bool,
}

impl<'a> Options<'a> {
    /// All these commands know the units of time. An option may be repeated.
    fn parse(mut args: Args<'a>, known: &[&str]) -> Parsed<Self> {
        let mut options = Self::default();
        while let Some(option) = args.option() {
            let (kind, argument) = match option.as_str() {
                unit if UNITS.contains(&unit) => (&mut options.expiry, args.word()?),
                other if !known.contains(&other) => return Err(SYNTAX),
                "GET" => {
                    options.gets = true;
                    continue;
                }
                "KEEPTTL" | "PERSIST" => (&mut options.expiry, &[][..]),
                "NX" | "XX" => (&mut options.condition, &[][..]),
                _ => (&mut options.condition, args.word()?),
            };
            require(kind.as_ref().is_none_or(|(earlier, _)| *earlier == option), SYNTAX)?;
            *kind = Some((option, argument));
        }
        Ok(options)
    }

    /// The new deadline of a key.
    fn deadline(&self, name: &[u8], keys: &Keys<'_>) -> Parsed<Option<i64>> {
        match self.expiry.as_ref().map(|(option, number)| (option.as_str(), number)) {
            None | Some(("PERSIST", _)) => Ok(None),
            Some(("KEEPTTL", _)) => Ok(keys.deadline(name)),
            Some((unit, number)) => keys.clock.deadline_of_string(unit, number).map(Some),
        }
    }

    /// Whether the condition holds for a key.
    fn allow(&self, name: &[u8], keys: &Keys<'_>) -> Parsed<bool> {
        match self.condition.as_ref().map(|(option, given)| (option.as_str(), given)) {
            None => Ok(true),
            Some(("NX", _)) => Ok(!keys.has(name)),
            Some(("XX", _)) => Ok(keys.has(name)),
            Some((comparison, given)) => compare(comparison, text(name, keys)?, given),
        }
    }
}

fn text(name: &[u8], keys: &Keys<'_>) -> Parsed<Option<Bytes>> {
    keys.find(name)
}

fn digest(value: impl AsRef<[u8]>) -> String {
    format!("{:016x}", xxh3_64(value.as_ref()))
}

fn compare(comparison: &str, value: Option<Bytes>, given: &[u8]) -> Parsed<bool> {
    let is_equal = match value {
        None => false,
        Some(value) if comparison.starts_with("IFD") => {
            require(given.len() == 16, "ERR must be exactly 16 hexadecimal characters")?;
            digest(value).as_bytes().eq_ignore_ascii_case(given)
        }
        Some(value) => value == given,
    };
    Ok(is_equal == comparison.ends_with("EQ"))
}

fn set(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let value = args.word()?;
    let options = Options::parse(args, &[["NX", "XX", "GET", "KEEPTTL"], COMPARISONS].concat())?;
    let deadline = options.deadline(name, keys)?;
    let old = if options.gets { text(name, keys)? } else { None };
    let sets = options.allow(name, keys)?;
    if sets {
        keys.set(name, Value::String(value.to_vec()), deadline);
    }
    Ok(if sets && !options.gets { Expected::OK } else { Expected::maybe(old) })
}

fn set_expiring(mut args: Args<'_>, keys: &mut Keys<'_>, unit: &str) -> Outcome {
    let name = args.word()?;
    let deadline = keys.clock.deadline_of_string(unit, args.word()?)?;
    keys.set(name, Value::String(args.word()?.to_vec()), Some(deadline));
    Ok(Expected::OK)
}

fn set_many(pairs: &[[Bytes; 2]], options: &Options<'_>, keys: &mut Keys<'_>) -> Outcome {
    options.deadline(&[], keys)?;
    let sets = pairs.iter().all(|[name, _]| options.allow(name, keys) == Ok(true));
    for [name, value] in pairs.iter().filter(|_| sets) {
        keys.set(name, Value::String(value.clone()), options.deadline(name, keys)?);
    }
    Ok(Expected::flag(sets))
}

fn set_if_missing(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let options = Options { condition: Some(("NX".into(), &[])), ..Options::default() };
    set_many(args.pairs(ARITY)?, &options, keys)
}

fn set_many_with_options(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let count = args.at_least(1, "ERR invalid numkeys value")?;
    let words = args.words(count.saturating_mul(2)).map_err(|_| "ERR")?;
    set_many(words.as_chunks().0, &Options::parse(args, &["NX", "XX", "KEEPTTL"])?, keys)
}

fn get_many(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let value = |name: &Bytes| Expected::maybe(text(name, keys).unwrap_or_default());
    Ok(Expected::array(args.rest().iter().map(value)))
}

fn get_and_delete(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let old = text(name, keys)?;
    keys.remove(name);
    Ok(Expected::maybe(old))
}

fn get_and_expire(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let options = Options::parse(args, &["PERSIST"])?;
    let Some(value) = text(name, keys)? else { return Ok(Expected::Null) };
    if options.expiry.is_some() {
        keys.set(name, Value::String(value.clone()), options.deadline(name, keys)?);
    }
    Ok(Expected::Bulk(value))
}

fn get_with_ttl(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let Some(value) = text(name, keys)? else { return Ok(Expected::Null) };
    Ok(Expected::array([Expected::Bulk(value), keys.clock.show(keys.deadline(name), "PX", 0)]))
}

fn delete_if(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    require(matches!(args.len(), 0 | 2), ARITY)?;
    if let Some(comparison) = args.option().filter(|_| keys.has(name)) {
        let value = text(name, keys).map_err(|_| "ERR Key should be of string type")?;
        require(COMPARISONS.contains(&comparison.as_str()), "ERR Invalid condition")?;
        if !compare(&comparison, value, args.word()?)? {
            return Ok(Expected::flag(false));
        }
    }
    Ok(Expected::flag(keys.remove(name)))
}

fn append(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let value = [&keys.get::<Bytes>(name)?, args.word()?].concat();
    let reply = Expected::count(value.len());
    keys.update(name, value);
    Ok(reply)
}

fn range(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let start = args.integer()?;
    let stop = args.integer()?;
    let value: Bytes = keys.get(name)?;
    let is_reversed = stop < start && start < 0;
    Ok(Expected::bulk(if is_reversed { &[] } else { &value[offsets(start, stop, value.len())] }))
}

fn set_range(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let start = args.integer()?;
    let part = args.word()?;
    let start = usize::try_from(start).map_err(|_| "ERR offset is out of range")?;
    let mut value = keys.get::<Bytes>(name)?;
    let end = start + part.len();
    if !part.is_empty() {
        require(end <= 512 << 20, "ERR string exceeds maximum allowed size")?;
        value.resize(value.len().max(end), 0);
        value[start..end].copy_from_slice(part);
        keys.update(name, value.clone());
    }
    Ok(Expected::count(value.len()))
}

fn add(name: &[u8], number: i64, keys: &mut Keys<'_>) -> Outcome {
    let old = text(name, keys)?.map_or(Some(0), |old| integer(&old)).ok_or(NOT_INTEGER)?;
    let sum = old.checked_add(number).ok_or("ERR increment or decrement would overflow")?;
    keys.update(name, sum.to_string().into_bytes());
    Ok(Expected::Integer(sum))
}

fn add_float(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let old = text(name, keys)?.unwrap_or_else(|| "0".into());
    let Some(sum) = sum_of_floats(&old, args.word()?)? else { return Ok(keys.unsure()) };
    keys.update(name, sum.clone());
    Ok(Expected::Bulk(sum))
}

/// The sum of two numbers as text. `None` if its last digits depend on the precision.
pub(super) fn sum_of_floats(one: &[u8], other: &[u8]) -> Parsed<Option<Bytes>> {
    let sum = float(one).ok_or(NOT_FLOAT)? + float(other).ok_or(NOT_FLOAT)?;
    require(sum.is_finite(), "ERR increment would produce NaN or Infinity")?;
    let is_short = one.len().max(other.len()) <= 7 && sum.abs() < 1e7;
    if [one, other].iter().any(|text| text.to_ascii_lowercase().contains(&b'e')) {
        // Only plain decimals are added exactly.
        return Ok(is_short.then(|| (sum + 0.0).to_string().into()));
    }
    let digits = format!("{:.6}", sum + 0.0);
    Ok(is_short.then(|| digits.trim_end_matches('0').trim_end_matches('.').into()))
}

/// LCS. Of several longest subsequences, Redis takes the one that this walk finds.
fn common_subsequence(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut string = || keys.get::<Bytes>(args.word()?).map_err(|_| "ERR The specified keys must");
    let one = string()?;
    let other = string()?;
    let mut only_length = false;
    let mut lists = false;
    let mut with_length = false;
    let mut shortest = 0;
    while let Some(option) = args.option() {
        match option.as_str() {
            "LEN" => only_length = true,
            "IDX" => lists = true,
            "WITHMATCHLEN" => with_length = true,
            "MINMATCHLEN" => shortest = args.integer()?.try_into().unwrap_or(0),
            _ => return Err(SYNTAX),
        }
    }
    require(!(only_length && lists), "ERR If you want both the length and indexes")?;
    if one.len() * other.len() > 1 << 20 {
        return Ok(Expected::Any);
    }
    let pairs = common_positions(&one, &other);
    if !lists {
        let common: Bytes = pairs.iter().rev().map(|(at, _)| one[*at]).collect();
        return Ok(if only_length {
            Expected::count(common.len())
        } else {
            Expected::Bulk(common)
        });
    }
    let runs = pairs.chunk_by(|later, earlier| *later == (earlier.0 + 1, earlier.1 + 1));
    let matches = runs.filter(|run| run.len() >= shortest).map(|run| {
        let span = |last: usize| Expected::array([last + 1 - run.len(), last].map(Expected::count));
        let length = with_length.then(|| Expected::count(run.len()));
        Expected::array([span(run[0].0), span(run[0].1)].into_iter().chain(length))
    });
    Ok(Expected::map([
        ("matches", Expected::array(matches)),
        ("len", Expected::count(pairs.len())),
    ]))
}

/// The positions of each byte of that subsequence in both strings, from the last byte on.
fn common_positions(one: &[u8], other: &[u8]) -> Vec<(usize, usize)> {
    let mut longest = vec![vec![0_u16; other.len() + 1]; one.len() + 1];
    for (row, byte) in one.iter().enumerate() {
        for (column, against) in other.iter().enumerate() {
            longest[row + 1][column + 1] = if byte == against {
                longest[row][column] + 1
            } else {
                longest[row][column + 1].max(longest[row + 1][column])
            };
        }
    }
    let mut row = one.len();
    let mut column = other.len();
    let mut pairs = Vec::new();
    while row > 0 && column > 0 {
        if one[row - 1] == other[column - 1] {
            row -= 1;
            column -= 1;
            pairs.push((row, column));
        } else if longest[row - 1][column] > longest[row][column - 1] {
            row -= 1;
        } else {
            column -= 1;
        }
    }
    pairs
}
