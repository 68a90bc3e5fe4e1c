//! Sets.

use super::args::{Args, NOT_POSITIVE, Parsed, SYNTAX, require};
use super::value::Set;
use super::{Bytes, Commands, Expected, Keys, Order, Outcome, Shape};

pub(super) const COMMANDS: Commands = &[
    ("sadd", |args, keys| change(args, keys, |set, member| set.insert(member.clone()))),
    ("scard", |mut args, keys| Ok(Expected::count(keys.get::<Set>(args.word()?)?.len()))),
    ("sdiff", |args, keys| combine(args.rest(), keys, DIFFERENCE).map(members)),
    ("sdiffstore", |args, keys| store(args, keys, DIFFERENCE)),
    ("sinter", |args, keys| combine(args.rest(), keys, INTERSECTION).map(members)),
    ("sintercard", count_common),
    ("sinterstore", |args, keys| store(args, keys, INTERSECTION)),
    ("sismember", |mut args, keys| {
        Ok(Expected::flag(keys.get::<Set>(args.word()?)?.contains(args.word()?)))
    }),
    ("smembers", |mut args, keys| keys.get(args.word()?).map(members)),
    ("smismember", |mut args, keys| {
        let set: Set = keys.get(args.word()?)?;
        Ok(Expected::array(args.rest().iter().map(|member| Expected::flag(set.contains(member)))))
    }),
    ("smove", move_member),
    ("spop", pop),
    ("srandmember", random),
    ("srem", |args, keys| change(args, keys, Set::remove)),
    ("sunion", |args, keys| combine(args.rest(), keys, UNION).map(members)),
    ("sunionstore", |args, keys| store(args, keys, UNION)),
];

type Operation = fn(&Set, &Set) -> Set;
const DIFFERENCE: Operation = |one, other| one - other;
const INTERSECTION: Operation = |one, other| one & other;
const UNION: Operation = |one, other| one | other;

fn members(set: Set) -> Expected {
    Expected::unordered(Expected::singles(set), Shape::Set)
}

/// Counts the members for which `edit` changes the set.
fn change(mut args: Args<'_>, keys: &mut Keys<'_>, edit: fn(&mut Set, &Bytes) -> bool) -> Outcome {
    let name = args.word()?;
    let mut set: Set = keys.get(name)?;
    let changed = args.rest().iter().filter(|member| edit(&mut set, member)).count();
    keys.update(name, set);
    Ok(Expected::count(changed))
}

fn combine(names: &[Bytes], keys: &Keys<'_>, operation: Operation) -> Parsed<Set> {
    let first = keys.get(&names[0])?;
    names[1..].iter().try_fold(first, |result, name| Ok(operation(&result, &keys.get(name)?)))
}

fn store(mut args: Args<'_>, keys: &mut Keys<'_>, operation: Operation) -> Outcome {
    let target = args.word()?;
    let result = combine(args.rest(), keys, operation)?;
    let reply = Expected::count(result.len());
    keys.replace(target, result);
    Ok(reply)
}

fn count_common(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let count = args.at_least(1, "ERR numkeys should be greater than 0")?;
    let names = args.words(count).map_err(|_| "ERR Number of keys can't be greater")?;
    let limit = limit_of_count(args)?;
    Ok(Expected::count(combine(names, keys, INTERSECTION)?.len().min(limit)))
}

/// `[LIMIT limit]` of SINTERCARD and ZINTERCARD.
pub(super) fn limit_of_count(mut args: Args<'_>) -> Parsed<usize> {
    let mut limit = 0;
    while args.take("LIMIT") {
        limit = args.at_least(0, "ERR LIMIT can't be negative")?;
    }
    args.end().map(|()| if limit == 0 { usize::MAX } else { limit })
}

fn move_member(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let source = args.word()?;
    let target = args.word()?;
    let member = args.word()?;
    let Some(mut from) = keys.find::<Set>(source)? else { return Ok(Expected::flag(false)) };
    let mut to = keys.get::<Set>(target)?;
    let moves = from.remove(member);
    if moves && source != target {
        to.insert(member.to_vec());
        keys.update(source, from);
        keys.update(target, to);
    }
    Ok(Expected::flag(moves))
}

fn pop(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    require(args.len() <= 1, SYNTAX)?;
    let count = (!args.is_empty()).then(|| args.at_least(0, NOT_POSITIVE)).transpose()?;
    let set: Set = keys.get(name)?;
    let wanted = count.unwrap_or(1).min(set.len());
    let rest = match wanted {
        0 => Some(set.clone()),
        _ if wanted == set.len() => Some(Set::new()),
        _ => (keys.witness)(name),
    };
    keys.is_unsure |= rest.is_none();
    let mut popped = &set - &rest.unwrap_or_default();
    if popped.len() != wanted && !keys.is_unsure {
        // The choice is not allowed, so the model makes its own.
        popped = set.iter().take(wanted).cloned().collect();
    }
    keys.update(name, &set - &popped);
    let all = Expected::Rows(Expected::singles(&popped), Order::Different(wanted), Shape::Set);
    Ok(if count.is_some() { all } else { Expected::any_of(popped) })
}

fn random(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    require(args.len() <= 1, SYNTAX)?;
    if args.is_empty() {
        return keys.get::<Set>(name).map(Expected::any_of);
    }
    let count = args.integer()?;
    Ok(Expected::sample(Expected::singles(keys.get::<Set>(name)?), count, Shape::Array))
}
