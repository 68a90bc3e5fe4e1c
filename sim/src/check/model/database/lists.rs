//! Lists. A command that would wait answers null at once, as it does in a transaction.

use super::args::{ARITY, Args, NO_KEY, NOT_POSITIVE, Parsed, SYNTAX, positions, require};
use super::value::List;
use super::{Bytes, Commands, Expected, Keys, Outcome};

pub(super) const COMMANDS: Commands = &[
    ("blmove", |args, keys| move_between(args, keys, None)),
    ("blmpop", |mut args, keys| {
        let mut timeout = Args::new(args.words(1)?);
        args.pops("LEFT", "RIGHT").and_then(|_| timeout.timeout())?;
        pop_many(args, keys)
    }),
    ("blpop", |args, keys| pop_first(args, keys, LEFT)),
    ("brpop", |args, keys| pop_first(args, keys, RIGHT)),
    ("brpoplpush", |args, keys| move_between(args, keys, Some((RIGHT, LEFT)))),
    ("lindex", element),
    ("linsert", insert),
    ("llen", |mut args, keys| Ok(Expected::count(keys.get::<List>(args.word()?)?.len()))),
    ("lmove", |args, keys| move_between(args, keys, None)),
    ("lmpop", pop_many),
    ("lpop", |args, keys| pop(args, keys, LEFT)),
    ("lpos", find),
    ("lpush", |args, keys| push(args, keys, LEFT, true)),
    ("lpushx", |args, keys| push(args, keys, LEFT, false)),
    ("lrange", |args, keys| Ok(Expected::strings(range(args, keys)?))),
    ("lrem", remove),
    ("lset", set),
    ("ltrim", |mut args, keys| {
        let rest = range(args, keys)?;
        keys.update(args.word()?, rest);
        Ok(Expected::OK)
    }),
    ("rpop", |args, keys| pop(args, keys, RIGHT)),
    ("rpoplpush", |args, keys| move_between(args, keys, Some((RIGHT, LEFT)))),
    ("rpush", |args, keys| push(args, keys, RIGHT, true)),
    ("rpushx", |args, keys| push(args, keys, RIGHT, false)),
];

/// An end of a list: whether it is the left one.
type End = bool;
const LEFT: End = true;
const RIGHT: End = false;

/// Adds elements one by one. Returns the new length.
fn give(name: &[u8], elements: &[Bytes], end: End, keys: &mut Keys<'_>) -> Parsed<usize> {
    let mut list: List = keys.get(name)?;
    for element in elements {
        list.insert(if end == LEFT { 0 } else { list.len() }, element.clone());
    }
    let len = list.len();
    keys.update(name, list);
    Ok(len)
}

/// Removes up to `count` elements one by one.
fn take(name: &[u8], count: usize, end: End, keys: &mut Keys<'_>) -> Parsed<List> {
    let mut list: List = keys.get(name)?;
    let taken = (0..count.min(list.len()))
        .map(|_| list.remove(if end == LEFT { 0 } else { list.len() - 1 }))
        .collect();
    keys.update(name, list);
    Ok(taken)
}

fn push(mut args: Args<'_>, keys: &mut Keys<'_>, end: End, creates: bool) -> Outcome {
    let name = args.word()?;
    let elements = if creates || keys.has(name) { args.rest() } else { &[] };
    give(name, elements, end, keys).map(Expected::count)
}

fn pop(mut args: Args<'_>, keys: &mut Keys<'_>, end: End) -> Outcome {
    let name = args.word()?;
    require(args.len() <= 1, ARITY)?;
    if args.is_empty() {
        return Ok(Expected::maybe(take(name, 1, end, keys)?.pop()));
    }
    let count = args.at_least(0, NOT_POSITIVE)?;
    if keys.has(name) {
        take(name, count, end, keys).map(Expected::strings)
    } else {
        Ok(Expected::Null)
    }
}

fn pop_first(mut args: Args<'_>, keys: &mut Keys<'_>, end: End) -> Outcome {
    args.last_timeout()?;
    let Some(name) = args.rest().iter().find(|name| keys.has(name)) else {
        return Ok(Expected::Null);
    };
    Ok(Expected::strings([name, &take(name, 1, end, keys)?[0]]))
}

fn pop_many(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let (names, end, count) = args.pops("LEFT", "RIGHT")?;
    let Some(name) = names.iter().find(|name| keys.has(name)) else { return Ok(Expected::Null) };
    Ok(Expected::array([Expected::bulk(name), Expected::strings(take(name, count, end, keys)?)]))
}

/// `source target [from to] [timeout]`.
fn move_between(mut args: Args<'_>, keys: &mut Keys<'_>, ends: Option<(End, End)>) -> Outcome {
    let source = args.word()?;
    let target = args.word()?;
    let (from, to) = match ends {
        Some(ends) => ends,
        None => (args.either("LEFT", "RIGHT")?, args.either("LEFT", "RIGHT")?),
    };
    if !args.is_empty() {
        args.timeout()?;
    }
    let Some(list) = keys.find::<List>(source)? else { return Ok(Expected::Null) };
    keys.get::<List>(target)?;
    // A list that gives its only element to itself keeps its deadline.
    if source == target && list.len() == 1 {
        return Ok(Expected::bulk(&list[0]));
    }
    let taken = take(source, 1, from, keys)?;
    give(target, &taken, to, keys).map(|_| Expected::bulk(&taken[0]))
}

fn range(mut args: Args<'_>, keys: &Keys<'_>) -> Parsed<List> {
    let name = args.word()?;
    let start = args.integer()?;
    let stop = args.integer()?;
    let list: List = keys.get(name)?;
    Ok(list[positions(start, stop, list.len())].to_vec())
}

fn element(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let Some(list) = keys.find::<List>(args.word()?)? else { return Ok(Expected::Null) };
    let index = args.integer()?;
    Ok(Expected::maybe(list[positions(index, index, list.len())].first()))
}

fn set(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let mut list = keys.find::<List>(name)?.ok_or(NO_KEY)?;
    let index = args.integer()?;
    let at = positions(index, index, list.len()).next().ok_or("ERR index out of range")?;
    list[at] = args.word()?.to_vec();
    keys.update(name, list);
    Ok(Expected::OK)
}

fn insert(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let is_after = args.either("AFTER", "BEFORE")?;
    let pivot = args.word()?;
    let Some(mut list) = keys.find::<List>(name)? else { return Ok(Expected::Integer(0)) };
    let Some(at) = list.iter().position(|it| it == pivot) else { return Ok(Expected::Integer(-1)) };
    list.insert(at + usize::from(is_after), args.word()?.to_vec());
    let reply = Expected::count(list.len());
    keys.update(name, list);
    Ok(reply)
}

/// The positions of an element among the first `max` elements from an end.
fn matches(list: &List, element: &[u8], end: End, max: usize) -> Vec<usize> {
    let all = (0..list.len()).map(|at| if end == LEFT { at } else { list.len() - 1 - at });
    all.take(max).filter(|at| list[*at] == element).collect()
}

/// A count of 0 means all.
fn limit(count: u64) -> usize {
    if count == 0 { usize::MAX } else { count as usize }
}

fn remove(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let count = args.integer()?;
    let element = args.word()?;
    let list: List = keys.get(name)?;
    let mut gone = matches(&list, element, count >= 0, usize::MAX);
    gone.truncate(limit(count.unsigned_abs()));
    let rest = list.into_iter().enumerate().filter(|(at, _)| !gone.contains(at));
    keys.update(name, rest.map(|(_, element)| element).collect::<List>());
    Ok(Expected::count(gone.len()))
}

fn find(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let element = args.word()?;
    let mut rank = 1;
    let mut count = None;
    let mut max = 0;
    while let Some(option) = args.option() {
        match option.as_str() {
            "RANK" => rank = args.integer()?,
            "COUNT" => count = Some(args.at_least(0, "ERR COUNT can't be negative")?),
            "MAXLEN" => max = args.at_least(0, "ERR MAXLEN can't be negative")?,
            _ => return Err(SYNTAX),
        }
        require(rank != 0, "ERR RANK can't be zero")?;
    }
    let all = matches(&keys.get(name)?, element, rank > 0, limit(max as u64));
    let mut found = all.into_iter().skip(rank.unsigned_abs() as usize - 1).map(Expected::count);
    Ok(match count {
        None => found.next().unwrap_or(Expected::Null),
        Some(count) => Expected::array(found.take(limit(count as u64))),
    })
}
