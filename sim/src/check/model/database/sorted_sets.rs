//! Sorted sets: single members, pops, and operations on several sets.

use super::args::{Args, NOT_FLOAT, NOT_POSITIVE, Parsed, SYNTAX, float, require};
use super::hashes::count_of_random;
use super::sets::limit_of_count;
use super::value::{Set, SortedSet};
use super::{Bytes, Commands, Expected, Keys, Order, Outcome, Shape};

pub(super) const COMMANDS: Commands = &[
    ("bzmpop", |mut args, keys| {
        let mut timeout = Args::new(args.words(1)?);
        args.pops("MIN", "MAX").and_then(|_| timeout.timeout())?;
        pop_many(args, keys)
    }),
    ("bzpopmax", |args, keys| pop_first(args, keys, false)),
    ("bzpopmin", |args, keys| pop_first(args, keys, true)),
    ("zadd", add),
    ("zcard", |mut args, keys| Ok(Expected::count(keys.get::<SortedSet>(args.word()?)?.len()))),
    ("zdiff", |args, keys| show(args, keys, Operation::Difference)),
    ("zdiffstore", |args, keys| store(args, keys, Operation::Difference)),
    ("zincrby", |args, keys| {
        let (name, rest) = args.rest().split_at(1);
        add(Args::new(&[name, &["INCR".into()], rest].concat()), keys)
    }),
    ("zinter", |args, keys| show(args, keys, Operation::Intersection)),
    ("zintercard", count_common),
    ("zinterstore", |args, keys| store(args, keys, Operation::Intersection)),
    ("zmpop", pop_many),
    ("zmscore", |mut args, keys| {
        let set = keys.get(args.word()?)?;
        Ok(Expected::array(args.rest().iter().map(|member| score(&set, member))))
    }),
    ("zpopmax", |args, keys| pop(args, keys, false)),
    ("zpopmin", |args, keys| pop(args, keys, true)),
    ("zrandmember", random),
    ("zrank", |args, keys| rank(args, keys, true)),
    ("zrem", remove),
    ("zrevrank", |args, keys| rank(args, keys, false)),
    ("zscore", |mut args, keys| Ok(score(&keys.get(args.word()?)?, args.word()?))),
    ("zunion", |args, keys| show(args, keys, Operation::Union)),
    ("zunionstore", |args, keys| store(args, keys, Operation::Union)),
];

/// Members with their scores, in some order.
pub(super) type Ranked = Vec<(Bytes, f64)>;

/// The members by score, and then by name.
pub(super) fn ranked(set: SortedSet, rises: bool) -> Ranked {
    let mut all = Vec::from_iter(set);
    all.sort_by(|one, other| one.1.total_cmp(&other.1));
    if !rises {
        all.reverse();
    }
    all
}

fn rows(members: Ranked, with_scores: bool) -> (Vec<Vec<Expected>>, Shape) {
    let row = |(name, score)| {
        [Expected::Bulk(name)]
            .into_iter()
            .chain(with_scores.then_some(Expected::Double(score)))
            .collect()
    };
    (members.into_iter().map(row).collect(), if with_scores { Shape::Pairs } else { Shape::Array })
}

pub(super) fn listed(members: Ranked, with_scores: bool) -> Expected {
    let (rows, shape) = rows(members, with_scores);
    Expected::Rows(rows, Order::Fixed, shape)
}

fn score(set: &SortedSet, member: &[u8]) -> Expected {
    set.get(member).copied().map_or(Expected::Null, Expected::Double)
}

pub(super) fn add(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let known = ["NX", "XX", "GT", "LT", "CH", "INCR"];
    let options: Vec<_> =
        std::iter::from_fn(|| known.into_iter().find(|it| args.take(it))).collect();
    let [only_new, only_old, only_higher, only_lower, counts_changes, adds] =
        known.map(|option| options.contains(&option));
    let pairs = args.pairs(SYNTAX)?;
    require(!(only_new && only_old), "ERR XX and NX options at the same time")?;
    let conditions = [only_new, only_higher, only_lower].into_iter().filter(|it| *it).count();
    require(conditions <= 1, "ERR GT, LT, and/or NX options at the same time")?;
    require(!adds || pairs.len() == 1, "ERR INCR option supports a single")?;
    let scores = pairs.iter().map(|[score, _]| float(score)).collect::<Option<Vec<_>>>();
    let scores = scores.ok_or(NOT_FLOAT)?;
    let mut set = keys.get::<SortedSet>(name)?;
    let mut count = 0;
    let mut last = Expected::Null;
    for ([_, member], score) in pairs.iter().zip(scores) {
        let old = set.get(member).copied();
        if if old.is_some() { only_new } else { only_old } {
            continue;
        }
        // The sum turns -0 into 0.
        let new = score + old.filter(|_| adds).unwrap_or(0.0);
        require(!new.is_nan(), "ERR resulting score is not a number (NaN)")?;
        if old.is_none_or(|old| !(only_higher && new <= old || only_lower && new >= old)) {
            count += usize::from(old.is_none() || counts_changes && old != Some(new));
            set.insert(member.clone(), new);
            last = Expected::Double(new);
        }
    }
    keys.update(name, set);
    Ok(if adds { last } else { Expected::count(count) })
}

fn remove(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let mut set: SortedSet = keys.get(name)?;
    let removed = args.rest().iter().filter_map(|member| set.remove(member)).count();
    keys.update(name, set);
    Ok(Expected::count(removed))
}

fn rank(mut args: Args<'_>, keys: &mut Keys<'_>, rises: bool) -> Outcome {
    let name = args.word()?;
    let member = args.word()?;
    require(args.len() <= 1, super::args::ARITY)?;
    let with_score = args.take("WITHSCORE");
    let all = ranked(args.end().and_then(|()| keys.get(name))?, rises);
    Ok(match all.iter().position(|(name, _)| name == member) {
        Some(at) if with_score => {
            Expected::array([Expected::count(at), Expected::Double(all[at].1)])
        }
        rank => rank.map_or(Expected::Null, Expected::count),
    })
}

fn random(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    if args.is_empty() {
        return Ok(Expected::any_of(keys.get::<SortedSet>(name)?.keys()));
    }
    let (count, with_scores) = count_of_random(&mut args, "WITHSCORES")?;
    let (rows, shape) = rows(ranked(keys.get(name)?, true), with_scores);
    Ok(Expected::sample(rows, count, shape))
}

/// Removes the lowest or the highest members.
fn take(
    name: &[u8],
    count: usize,
    lowest: bool,
    keys: &mut Keys<'_>,
) -> Parsed<Vec<Vec<Expected>>> {
    let mut all = ranked(keys.get(name)?, lowest);
    let rest = all.split_off(count.min(all.len()));
    keys.update(name, SortedSet::from_iter(rest));
    Ok(rows(all, true).0)
}

fn pop(mut args: Args<'_>, keys: &mut Keys<'_>, lowest: bool) -> Outcome {
    let name = args.word()?;
    require(args.len() <= 1, SYNTAX)?;
    let (count, shape) = if args.is_empty() {
        (1, Shape::Array)
    } else {
        (args.at_least(0, NOT_POSITIVE)?, Shape::Pairs)
    };
    Ok(Expected::Rows(take(name, count, lowest, keys)?, Order::Fixed, shape))
}

fn pop_first(mut args: Args<'_>, keys: &mut Keys<'_>, lowest: bool) -> Outcome {
    args.last_timeout()?;
    let Some(name) = args.rest().iter().find(|name| keys.has(name)) else {
        return Ok(Expected::Null);
    };
    Ok(Expected::array(
        [Expected::bulk(name)].into_iter().chain(take(name, 1, lowest, keys)?.concat()),
    ))
}

fn pop_many(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let (names, lowest, count) = args.pops("MIN", "MAX")?;
    let Some(name) = names.iter().find(|name| keys.has(name)) else { return Ok(Expected::Null) };
    let pairs = take(name, count, lowest, keys)?.into_iter().map(Expected::array);
    Ok(Expected::array([Expected::bulk(name), Expected::array(pairs)]))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Difference,
    Intersection,
    Union,
}

/// `numkeys key...`. The members of a plain set have the score 1.
fn sources(args: &mut Args<'_>, keys: &Keys<'_>) -> Parsed<Vec<SortedSet>> {
    let count = usize::try_from(args.integer()?).ok().filter(|count| *count > 0);
    let names = args.words(count.ok_or("ERR at least 1 input key is needed")?)?;
    let plain = |name| Ok(keys.get::<Set>(name)?.into_iter().map(|it| (it, 1.0)).collect());
    names.iter().map(|name| keys.get(name).or_else(|_| plain(name))).collect()
}

/// The result of an operation, and whether WITHSCORES asks for its scores.
fn combine(
    mut args: Args<'_>,
    keys: &Keys<'_>,
    operation: Operation,
    shows: bool,
) -> Parsed<(SortedSet, bool)> {
    let sets = sources(&mut args, keys)?;
    let mut weights = vec![1.0; sets.len()];
    let mut with_scores = false;
    let mut only_counts = false;
    let mut aggregate: fn(f64, f64) -> f64 = |one, other| one + other;
    while let Some(option) = args.option() {
        match option.as_str() {
            "WITHSCORES" if shows => with_scores = true,
            _ if operation == Operation::Difference => return Err(SYNTAX),
            "WEIGHTS" => {
                let given = args.words(sets.len())?.iter().map(|weight| float(weight));
                weights = given.collect::<Option<_>>().ok_or("ERR weight value is not a float")?;
            }
            "AGGREGATE" => {
                only_counts = args.take("COUNT");
                aggregate = if only_counts || args.take("SUM") {
                    |one, other| one + other
                } else if args.either("MIN", "MAX")? {
                    f64::min
                } else {
                    f64::max
                };
            }
            _ => return Err(SYNTAX),
        }
    }
    let mut weighted: Vec<_> = sets.iter().zip(weights).collect();
    // The order of a sum decides its rounding, and what becomes of opposite infinities.
    weighted.sort_by_key(|(set, _)| set.len());
    let number = |score: f64| if score.is_nan() { 0.0 } else { score + 0.0 };
    let mut result = SortedSet::new();
    for (set, weight) in weighted {
        for (member, score) in set {
            let score = number(if only_counts { weight } else { score * weight });
            let new = result.get(member).map_or(score, |old| aggregate(*old, score));
            result.insert(member.clone(), number(new));
        }
    }
    result.retain(|member, _| match operation {
        Operation::Difference => !sets[1..].iter().any(|set| set.contains_key(member)),
        Operation::Intersection => sets.iter().all(|set| set.contains_key(member)),
        Operation::Union => true,
    });
    Ok((result, with_scores))
}

fn show(args: Args<'_>, keys: &mut Keys<'_>, operation: Operation) -> Outcome {
    let (result, with_scores) = combine(args, keys, operation, true)?;
    Ok(listed(ranked(result, true), with_scores))
}

fn store(mut args: Args<'_>, keys: &mut Keys<'_>, operation: Operation) -> Outcome {
    let target = args.word()?;
    let (result, _) = combine(args, keys, operation, false)?;
    let reply = Expected::count(result.len());
    keys.replace(target, result);
    Ok(reply)
}

fn count_common(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let sets = sources(&mut args, keys)?;
    let limit = limit_of_count(args)?;
    let common = sets[0].keys().filter(|member| sets.iter().all(|set| set.contains_key(*member)));
    Ok(Expected::count(common.count().min(limit)))
}
