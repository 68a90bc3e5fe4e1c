//! Hashes. The commands that only concern the deadlines of fields are with the other deadlines.

use super::args::{ARITY, Args, Parsed, SYNTAX, float, integer, require};
use super::deadlines::{UNITS, fields};
use super::strings::sum_of_floats;
use super::value::Hash;
use super::{Bytes, Clock, Commands, Expected, Field, Keys, Outcome, Shape};

pub(super) const COMMANDS: Commands = &[
    ("hdel", delete),
    ("hexists", |args, keys| Ok(Expected::flag(value(args, keys)?.is_some()))),
    ("hget", |args, keys| Ok(Expected::maybe(value(args, keys)?))),
    ("hgetall", |args, keys| Ok(Expected::unordered(rows(args, keys, 0..2)?, Shape::Map))),
    ("hgetdel", get_and_delete),
    ("hgetex", get_and_expire),
    ("hincrby", add),
    ("hincrbyfloat", add_float),
    ("hkeys", |args, keys| Ok(Expected::unordered(rows(args, keys, 0..1)?, Shape::Array))),
    ("hlen", |mut args, keys| Ok(Expected::count(keys.get::<Hash>(args.word()?)?.len()))),
    ("hmget", get_many),
    ("hmset", |args, keys| set(args, keys).map(|_| Expected::OK)),
    ("hrandfield", random),
    ("hset", set),
    ("hsetex", set_and_expire),
    ("hsetnx", |args, keys| {
        if value(args, keys)?.is_some() { Ok(Expected::flag(false)) } else { set(args, keys) }
    }),
    ("hstrlen", |args, keys| Ok(Expected::count(value(args, keys)?.unwrap_or_default().len()))),
    ("hvals", |args, keys| Ok(Expected::unordered(rows(args, keys, 1..2)?, Shape::Array))),
];

/// The value of `key field`.
fn value(mut args: Args<'_>, keys: &Keys<'_>) -> Parsed<Option<Bytes>> {
    Ok(keys.get::<Hash>(args.word()?)?.remove(args.word()?).map(|field| field.value))
}

/// Some columns of each field: its name, and its value.
fn rows(
    mut args: Args<'_>,
    keys: &Keys<'_>,
    columns: std::ops::Range<usize>,
) -> Parsed<Vec<Vec<Expected>>> {
    let row = |(name, field): (Bytes, Field)| {
        [name, field.value].map(Expected::Bulk)[columns.clone()].to_vec()
    };
    Ok(keys.get::<Hash>(args.word()?)?.into_iter().map(row).collect())
}

fn get_many(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let hash: Hash = keys.get(args.word()?)?;
    Ok(Expected::array(
        args.rest().iter().map(|name| Expected::maybe(hash.get(name).map(|it| &it.value))),
    ))
}

fn set(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let pairs = args.pairs(ARITY)?;
    let mut hash: Hash = keys.get(name)?;
    let before = hash.len();
    for [field, value] in pairs.iter().cloned() {
        hash.insert(field, Field { value, deadline: None });
    }
    let added = hash.len() - before;
    keys.update(name, hash);
    Ok(Expected::count(added))
}

fn delete(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let mut hash: Hash = keys.get(name)?;
    let removed = args.rest().iter().filter_map(|field| hash.remove(field)).count();
    keys.update(name, hash);
    Ok(Expected::count(removed))
}

/// Changes the value of `key field`, and keeps its deadline.
fn change(mut args: Args<'_>, value: Bytes, keys: &mut Keys<'_>) -> Parsed<()> {
    let name = args.word()?;
    let field = args.word()?;
    let mut hash: Hash = keys.get(name)?;
    let deadline = hash.get(field).and_then(|old| old.deadline);
    hash.insert(field.to_vec(), Field { value, deadline });
    keys.update(name, hash);
    Ok(())
}

fn add(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let number = Args::new(&args.rest()[2..]).integer()?;
    let old = value(args, keys)?.map_or(Some(0), |old| integer(&old));
    let sum = old.ok_or("ERR hash value is not an integer")?.checked_add(number);
    let sum = sum.ok_or("ERR increment or decrement would overflow")?;
    change(args, sum.to_string().into(), keys).map(|()| Expected::Integer(sum))
}

fn add_float(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let number = &args.rest()[2..];
    require(Args::new(number).float()?.is_finite(), "ERR value is NaN or Infinity")?;
    let old = value(args, keys)?.unwrap_or_else(|| "0".into());
    float(&old).ok_or("ERR hash value is not a float")?;
    let Some(sum) = sum_of_floats(&old, &number[0])? else { return Ok(keys.unsure()) };
    change(args, sum.clone(), keys).map(|()| Expected::Bulk(sum))
}

fn random(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut options = Args::new(&args.rest()[1..]);
    if options.is_empty() {
        return Ok(Expected::any_of(keys.get::<Hash>(&args.rest()[0])?.keys()));
    }
    let (count, with_values) = count_of_random(&mut options, "WITHVALUES")?;
    let (columns, shape) = if with_values { (2, Shape::Pairs) } else { (1, Shape::Array) };
    Ok(Expected::sample(rows(args, keys, 0..columns)?, count, shape))
}

/// `count [option]` of HRANDFIELD and ZRANDMEMBER.
pub(super) fn count_of_random(args: &mut Args<'_>, option: &str) -> Parsed<(i64, bool)> {
    let count = args.integer()?;
    let has_option = args.take(option);
    args.end()?;
    require(!has_option || count >= -(i64::MAX / 2), "ERR value is out of range")?;
    Ok((count, has_option))
}

/// The arguments of HGETEX and HSETEX.
#[derive(Default)]
struct Options<'a> {
    words: &'a [Bytes],
    /// The option, and the deadline that it sets.
    expiry: Option<(String, Option<i64>)>,
    must_exist: Option<bool>,
}

impl<'a> Options<'a> {
    /// Each field has `width` words.
    fn parse(mut args: Args<'a>, width: usize, clock: Clock) -> Parsed<Self> {
        let mut options = Self::default();
        while let Some(option) = args.option() {
            let is_repeated = match (option.as_str(), width) {
                ("FIELDS", _) => {
                    let count = args.at_least(1, SYNTAX)?.saturating_mul(width);
                    !std::mem::replace(&mut options.words, args.words(count)?).is_empty()
                }
                ("FXX" | "FNX", 2) => options.must_exist.replace(option == "FXX").is_some(),
                ("KEEPTTL", 2) | ("PERSIST", 1) => options.expiry.replace((option, None)).is_some(),
                (unit, _) if UNITS.contains(&unit) => {
                    let deadline = clock.deadline_of_field(unit, args.integer()?)?;
                    options.expiry.replace((option, Some(deadline))).is_some()
                }
                _ => return Err(SYNTAX),
            };
            require(!is_repeated, SYNTAX)?;
        }
        require(!options.words.is_empty(), SYNTAX).map(|()| options)
    }
}

/// Returns the values of fields. If `deadline` is given, each gets it right afterwards.
fn get_and_end(
    name: &[u8],
    names: &[Bytes],
    deadline: impl Fn(&Field) -> Option<i64>,
    keys: &mut Keys<'_>,
) -> Outcome {
    let mut hash = keys.get::<Hash>(name)?;
    let mut values = Vec::new();
    for name in names {
        let old = hash.remove(name);
        values.push(Expected::maybe(old.as_ref().map(|old| &old.value)));
        let new = old.map(|old| Field { deadline: deadline(&old), ..old });
        let lasts = |field: &Field| field.deadline.is_none_or(|at| at > keys.clock.now);
        hash.extend(new.filter(lasts).map(|field| (name.clone(), field)));
    }
    keys.update(name, hash);
    Ok(Expected::array(values))
}

fn get_and_delete(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    keys.get::<Hash>(name)?;
    get_and_end(name, fields(args)?, |_| Some(0), keys)
}

fn get_and_expire(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    keys.get::<Hash>(name)?;
    let Options { words, expiry, .. } = Options::parse(args, 1, keys.clock).map_err(|_| "ERR")?;
    get_and_end(name, words, |old| expiry.as_ref().map_or(old.deadline, |(_, new)| *new), keys)
}

fn set_and_expire(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let Options { words, expiry, must_exist } =
        Options::parse(args, 2, keys.clock).map_err(|_| "ERR")?;
    let mut hash = keys.get::<Hash>(name)?;
    let pairs = words.as_chunks().0;
    if must_exist
        .is_some_and(|must| pairs.iter().any(|[field, _]| hash.contains_key(field) != must))
    {
        return Ok(Expected::flag(false));
    }
    for [field, value] in pairs.iter().cloned() {
        let deadline = match &expiry {
            Some((option, _)) if option == "KEEPTTL" => hash.get(&field).and_then(|it| it.deadline),
            Some((_, deadline)) => *deadline,
            None => None,
        };
        hash.insert(field, Field { value, deadline });
    }
    keys.update(name, hash);
    Ok(Expected::flag(true))
}
