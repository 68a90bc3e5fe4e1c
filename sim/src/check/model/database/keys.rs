//! Commands on keys of any type, and on whole keyspaces.

use super::args::{Args, NO_KEY, Parsed, SYNTAX, integer, require};
use super::deadlines::INVALID;
use super::scans::is_match;
use super::{Bytes, Commands, Database, Expected, Keys, Outcome, Place, Shape, Value, payload};

pub(super) const COMMANDS: Commands = &[
    ("copy", copy),
    ("dbsize", |_, keys| Ok(Expected::count(keys.all().count()))),
    ("debug|object", |mut args, keys| {
        keys.item(args.word()?).map(|_| Expected::Status("Value at:")).ok_or(NO_KEY)
    }),
    ("del", delete),
    ("dump", |args, keys| about(args, keys, |value| Expected::Dump(value.clone()))),
    ("exists", count),
    ("flushall", |args, keys| flush(args, keys, None)),
    ("flushdb", |args, keys| flush(args, keys, Some(keys.keyspace))),
    ("keys", matching),
    ("memory|usage", memory),
    ("move", move_key),
    ("object|encoding", |args, keys| about(args, keys, encoding)),
    // The policy of eviction decides which of these two has a reply.
    ("object|freq", |args, keys| about(args, keys, |_| usage_or_error())),
    ("object|idletime", |args, keys| about(args, keys, |_| usage_or_error())),
    ("object|refcount", |args, keys| about(args, keys, |_| Expected::Integer(1))),
    ("randomkey", |_, keys| Ok(Expected::any_of(keys.all().map(|(name, _)| name)))),
    ("rename", |args, keys| rename(args, keys, true).map(|_| Expected::OK)),
    ("renamenx", |args, keys| rename(args, keys, false)),
    ("restore", restore),
    ("swapdb", swap),
    ("touch", count),
    ("type", |mut args, keys| {
        Ok(Expected::Status(keys.item(args.word()?).map_or("none", |item| item.value.type_name())))
    }),
    ("unlink", delete),
];

const SAME: &str = "ERR source and destination objects are the same";

fn delete(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    Ok(Expected::count(args.rest().iter().filter(|name| keys.remove(name)).count()))
}

fn count(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    Ok(Expected::count(args.rest().iter().filter(|name| keys.has(name)).count()))
}

fn matching(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let pattern = args.word()?;
    let names = keys.all().map(|(name, _)| name).filter(|name| is_match(pattern, name));
    Ok(Expected::unordered(Expected::singles(names), Shape::Array))
}

fn keyspace(args: &mut Args<'_>) -> Parsed<u8> {
    let number = integer(args.word()?).and_then(|number| i32::try_from(number).ok());
    let number = u8::try_from(number.ok_or("ERR")?).ok();
    number.filter(|number| *number < 16).ok_or("ERR DB index is out of range")
}

/// Copies a key with its deadline. Returns whether it did.
fn copy_to(name: &[u8], target: Place, replaces: bool, keys: &mut Keys<'_>) -> bool {
    let item = keys.item(name).filter(|_| replaces || keys.database.get(&target).is_none());
    item.map(|item| keys.database.put(target, Some(item))).is_some()
}

fn copy(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let mut target = keys.place(args.word()?);
    let mut replaces = false;
    while let Some(option) = args.option() {
        match option.as_str() {
            "REPLACE" => replaces = true,
            "DB" => target.0 = keyspace(&mut args)?,
            _ => return Err(SYNTAX),
        }
    }
    require(target != keys.place(name), SAME)?;
    Ok(Expected::flag(copy_to(name, target, replaces, keys)))
}

fn move_key(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let target = keyspace(&mut args)?;
    require(target != keys.keyspace, SAME)?;
    Ok(Expected::flag(copy_to(name, (target, name.to_vec()), false, keys) && keys.remove(name)))
}

fn rename(mut args: Args<'_>, keys: &mut Keys<'_>, replaces: bool) -> Outcome {
    let name = args.word()?;
    let target = args.word()?;
    require(keys.has(name), NO_KEY)?;
    let moves = name != target && copy_to(name, keys.place(target), replaces, keys);
    Ok(Expected::flag(moves && keys.remove(name)))
}

/// Puts each key into the keyspace that `target` gives, if any.
fn rearrange(keys: &mut Keys<'_>, target: impl Fn(u8) -> Option<u8>) -> Expected {
    let mut database = Database::default();
    for ((keyspace, name), item) in keys.database.iter() {
        if let Some(keyspace) = target(*keyspace) {
            database.put((keyspace, name.clone()), Some(item.clone()));
        }
    }
    *keys.database = database;
    Expected::OK
}

fn flush(mut args: Args<'_>, keys: &mut Keys<'_>, only: Option<u8>) -> Outcome {
    if !args.is_empty() {
        args.either("SYNC", "ASYNC").and_then(|_| args.end())?;
    }
    Ok(rearrange(keys, |own| only.filter(|only| *only != own).map(|_| own)))
}

fn swap(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let one = keyspace(&mut args);
    let other = keyspace(&mut args);
    let (one, other) = one.ok().zip(other.ok()).ok_or("ERR")?;
    let swapped = |own| {
        if own == one {
            other
        } else if own == other {
            one
        } else {
            own
        }
    };
    Ok(rearrange(keys, |own| Some(swapped(own))))
}

fn restore(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let mut life = Args::new(args.words(1)?);
    let bytes = args.word()?;
    let mut replaces = false;
    let mut unit = "PX";
    let mut usage = None;
    while let Some(option) = args.option() {
        match option.as_str() {
            "REPLACE" => replaces = true,
            "ABSTTL" => unit = "PXAT",
            "IDLETIME" | "FREQ" if usage.as_ref().is_none_or(|earlier| *earlier == option) => {
                let max = if option == "FREQ" { 255 } else { i64::MAX };
                require((0..=max).contains(&args.integer()?), "ERR Invalid")?;
                usage = Some(option);
            }
            _ => return Err(SYNTAX),
        }
    }
    require(replaces || !keys.has(name), "BUSYKEY Target key name already exists.")?;
    let life = life.integer()?;
    require(life >= 0, "ERR Invalid TTL value, must be >= 0")?;
    require(payload::is_sealed(bytes), "ERR DUMP payload version or checksum are wrong")?;
    let deadline = (life > 0).then(|| keys.clock.deadline(unit, life)).transpose();
    let dumped = || keys.dumps.get(bytes).filter(|_| keys.clock.skew == 0).cloned();
    let (Some(value), false) = (payload::decode(bytes).or_else(dumped), deadline == Err(INVALID))
    else {
        return Ok(keys.unsure());
    };
    keys.set(name, value, deadline?);
    Ok(Expected::OK)
}

/// Describes the value of a key, if it exists.
fn about(mut args: Args<'_>, keys: &Keys<'_>, describe: fn(&Value) -> Expected) -> Outcome {
    Ok(keys.item(args.word()?).map_or(Expected::Null, |item| describe(&item.value)))
}

fn usage_or_error() -> Expected {
    Expected::OneOf(vec![
        Expected::Between(0, i64::MAX),
        Expected::Error("ERR An LFU maxmemory policy"),
    ])
}

fn memory(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut options = Args::new(&args.rest()[1..]);
    if options.take("SAMPLES") {
        options.at_least(0, "ERR")?;
    }
    options.end().and_then(|()| about(args, keys, |_| Expected::Between(1, 1 << 30)))
}

/// The encoding that Redis would give a new key with this value.
fn encoding(value: &Value) -> Expected {
    let is_short = |element: &Bytes| element.len() <= 64;
    Expected::bulk(match value {
        Value::String(text) if integer(text).is_some() => "int",
        Value::String(text) if text.len() <= 44 => "embstr",
        Value::String(_) => "raw",
        Value::List(list) if list.iter().map(|it| it.len() + 8).sum::<usize>() < 8_000 => {
            "listpack"
        }
        Value::List(_) => return Expected::any_of(["listpack", "quicklist"]),
        Value::Set(set) if set.len() <= 512 && set.iter().all(|it| integer(it).is_some()) => {
            "intset"
        }
        Value::Set(set) if set.len() <= 128 && set.iter().all(is_short) => "listpack",
        Value::Hash(hash)
            if hash.len() <= 512
                && hash.iter().all(|(name, field)| is_short(name) && is_short(&field.value)) =>
        {
            // A field that has ended counts until it is removed.
            let has_deadlines = hash.values().any(|field| field.deadline.is_some());
            let plain = (!has_deadlines).then_some("listpack");
            return Expected::any_of(["listpackex", "hashtable"].into_iter().chain(plain));
        }
        Value::Set(_) | Value::Hash(_) => "hashtable",
        Value::SortedSet(set) if set.len() <= 128 && set.keys().all(is_short) => "listpack",
        Value::SortedSet(_) => "skiplist",
        Value::Stream(_) if value.document_text().is_some() => "raw",
        Value::Stream(_) => "stream",
    })
}
