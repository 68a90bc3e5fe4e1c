//! Ranges of sorted sets: by rank, by score and by name.

use std::cmp::Ordering;

use super::args::{Args, NOT_INTEGER, Parsed, SYNTAX, float, integer, positions, require};
use super::sorted_sets::{Ranked, listed, ranked};
use super::value::SortedSet;
use super::{Commands, Expected, Keys, Outcome};

pub(super) const COMMANDS: Commands = &[
    ("zcount", |args, keys| count(args, keys, By::Score)),
    ("zlexcount", |args, keys| count(args, keys, By::Name)),
    ("zrange", |args, keys| show(args, keys, None)),
    ("zrangebylex", |args, keys| show(args, keys, Some((By::Name, true)))),
    ("zrangebyscore", |args, keys| show(args, keys, Some((By::Score, true)))),
    ("zrangestore", store),
    ("zremrangebylex", |args, keys| remove(args, keys, By::Name)),
    ("zremrangebyrank", |args, keys| remove(args, keys, By::Rank)),
    ("zremrangebyscore", |args, keys| remove(args, keys, By::Score)),
    ("zrevrange", |args, keys| show(args, keys, Some((By::Rank, false)))),
    ("zrevrangebylex", |args, keys| show(args, keys, Some((By::Name, false)))),
    ("zrevrangebyscore", |args, keys| show(args, keys, Some((By::Score, false)))),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Name,
}

/// An end of a range of scores or names.
enum Bound<'a> {
    Score(f64),
    Name(&'a [u8]),
    /// Each member compares to it in this way.
    Beyond(Ordering),
}

impl<'a> Bound<'a> {
    /// A bound, and whether it belongs to the range.
    fn parse(text: &'a [u8], by: By) -> Parsed<(Self, bool)> {
        let bound = match (by, text) {
            (By::Name, b"-") => Self::Beyond(Ordering::Greater),
            (By::Name, b"+") => Self::Beyond(Ordering::Less),
            (By::Name, [b'(' | b'[', name @ ..]) => Self::Name(name),
            (By::Name, _) => return Err("ERR min or max not valid string range item"),
            (_, b"" | b"(") => Self::Score(0.0),
            (_, [b'(', number @ ..] | number) => {
                Self::Score(float(number).ok_or("ERR min or max is not a float")? + 0.0)
            }
        };
        Ok((bound, !text.starts_with(b"(")))
    }

    fn compare(&self, name: &[u8], score: f64) -> Ordering {
        match self {
            Self::Score(bound) => score.total_cmp(bound),
            Self::Name(bound) => name.cmp(bound),
            Self::Beyond(ordering) => *ordering,
        }
    }
}

/// The members in `key start stop`. `None` for names among different scores: Redis does not specify
/// those.
fn select(mut args: Args<'_>, keys: &Keys<'_>, by: By, rises: bool) -> Parsed<Option<Ranked>> {
    let name = args.word()?;
    let start = args.word()?;
    let stop = args.word()?;
    if by == By::Rank {
        let (start, stop) = integer(start).zip(integer(stop)).ok_or(NOT_INTEGER)?;
        let all = ranked(keys.get(name)?, rises);
        return Ok(Some(all[positions(start, stop, all.len())].to_vec()));
    }
    let (min, max) = if rises { (start, stop) } else { (stop, start) };
    let bounds =
        [(Bound::parse(min, by)?, Ordering::Greater), (Bound::parse(max, by)?, Ordering::Less)];
    let mut all = ranked(keys.get(name)?, rises);
    let is_specified = by == By::Score || all.iter().all(|it| it.1.total_cmp(&all[0].1).is_eq());
    all.retain(|(name, score)| {
        bounds.iter().all(|((bound, is_included), side)| match bound.compare(name, *score) {
            Ordering::Equal => *is_included,
            ordering => ordering == *side,
        })
    });
    Ok(is_specified.then_some(all))
}

/// The same with the options of ZRANGE, and whether they ask for scores. Older commands have a
/// `fixed` kind and direction.
fn query(
    args: Args<'_>,
    keys: &Keys<'_>,
    fixed: Option<(By, bool)>,
    shows: bool,
) -> Parsed<(Option<Ranked>, bool)> {
    let mut options = Args::new(&args.rest()[3..]);
    let (mut by, mut rises) = fixed.unzip();
    let mut with_scores = false;
    let mut limit = None;
    while let Some(option) = options.option() {
        match option.as_str() {
            "WITHSCORES" if shows => with_scores = true,
            "LIMIT" if options.len() >= 2 => limit = Some((options.integer()?, options.integer()?)),
            "REV" if rises.is_none() => rises = Some(false),
            "BYSCORE" if by.is_none() => by = Some(By::Score),
            "BYLEX" if by.is_none() => by = Some(By::Name),
            _ => return Err(SYNTAX),
        }
    }
    let by = by.unwrap_or(By::Rank);
    require(by != By::Rank || limit.is_none_or(|(_, count)| count == -1), SYNTAX)?;
    require(by != By::Name || !with_scores, SYNTAX)?;
    let (skipped, count) = limit.filter(|_| by != By::Rank).unwrap_or((0, -1));
    let [skipped, count] = [skipped, count].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
    let members = select(args, keys, by, rises.unwrap_or(true))?;
    Ok((members.map(|all| all.into_iter().skip(skipped).take(count).collect()), with_scores))
}

fn show(args: Args<'_>, keys: &mut Keys<'_>, fixed: Option<(By, bool)>) -> Outcome {
    let (members, with_scores) = query(args, keys, fixed, true)?;
    Ok(members.map_or(Expected::Any, |members| listed(members, with_scores)))
}

fn store(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let target = args.word()?;
    let (Some(members), _) = query(args, keys, None, false)? else { return Ok(keys.unsure()) };
    let reply = Expected::count(members.len());
    keys.replace(target, SortedSet::from_iter(members));
    Ok(reply)
}

fn count(args: Args<'_>, keys: &mut Keys<'_>, by: By) -> Outcome {
    Ok(select(args, keys, by, true)?
        .map_or(Expected::Any, |members| Expected::count(members.len())))
}

fn remove(mut args: Args<'_>, keys: &mut Keys<'_>, by: By) -> Outcome {
    let Some(gone) = select(args, keys, by, true)? else { return Ok(keys.unsure()) };
    let name = args.word()?;
    let mut set: SortedSet = keys.get(name)?;
    set.retain(|member, _| gone.iter().all(|(name, _)| name != member));
    keys.update(name, set);
    Ok(Expected::count(gone.len()))
}
