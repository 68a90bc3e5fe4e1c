//! Members and their scores: ZADD, ZSCORE, ZRANK and their relatives.

use alloc::vec::Vec;

use crate::command::choice;
use crate::command::eventual::Merging;
use crate::command::run::{Apply, Done, Run, Stop, View};
use crate::command::scan::{SCAN_ITEMS, scan_items};
use crate::command::spec::access::{DELETE, RO, RW};
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, CHANGE, EDIT, KEY, KeySpec, ONLY_KEY, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::{integer, length};
use crate::command::types::sorted_sets::score::{ScoreText, parse_score, put_score};
use crate::command::types::sorted_sets::{Form, MEMBER, WITHSCORES, row};
use crate::resp::{Args, Reply};
use crate::store::{Edit, Items, Score, Type, score_of};

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("zadd", -4, Run::Write(zadd), WRITE | DENYOOM | FAST)
        .merges(Merging::Varies(merging_of_zadd))
        .keys(EDIT)
        .docs(
            "sorted-set",
            "1.2.0",
            "Adds members to a sorted set, or changes their scores. Creates the set if the key does not exist.",
            "O(log(N)) for each member, where N is the size of the set.",
        )
        .arguments(&[
            KEY,
            Argument::one_of(
                "condition",
                &[Argument::word("nx", "NX"), Argument::word("xx", "XX")],
            )
            .optional(),
            Argument::one_of(
                "comparison",
                &[Argument::word("gt", "GT"), Argument::word("lt", "LT")],
            )
            .optional(),
            Argument::word("change", "CH").optional(),
            Argument::word("increment", "INCR").optional(),
            Argument::block("data", &[Argument::double("score"), MEMBER]).multiple(),
        ]),
    row("zcard", 2, Run::Read(zcard), READONLY | FAST)
        .keys(&[KeySpec::one(1, RO)])
        .docs("sorted-set", "1.2.0", "Returns the number of members of a sorted set.", "O(1)")
        .arguments(ONLY_KEY),
    row("zincrby", 4, Run::Write(zincrby), WRITE | DENYOOM | FAST)
        .merges(Merging::Add)
        .event("zincr")
        .keys(CHANGE)
        .docs(
            "sorted-set",
            "1.2.0",
            "Adds a number to the score of a member, 0 if there is none.",
            "O(log(N)) where N is the size of the set.",
        )
        .arguments(&[KEY, Argument::integer("increment"), MEMBER]),
    row("zmscore", -3, Run::Read(zmscore), READONLY | FAST)
        .keys(TAKE)
        .docs(
            "sorted-set",
            "6.2.0",
            "Returns the scores of several members.",
            "O(N) where N is their number.",
        )
        .arguments(&[KEY, MEMBER.multiple()]),
    row("zrandmember", -2, Run::Read(zrandmember), READONLY)
        .random()
        .keys(TAKE)
        .tips(&["nondeterministic_output"])
        .docs(
            "sorted-set",
            "6.2.0",
            "Returns random members of a sorted set.",
            "O(N) where N is the number of returned members.",
        )
        .arguments(&[
            KEY,
            Argument::block("options", &[Argument::integer("count"), WITHSCORES]).optional(),
        ]),
    row("zrank", -3, Run::Read(zrank), READONLY | FAST)
        .keys(TAKE)
        .docs(
            "sorted-set",
            "2.0.0",
            "Returns the rank of a member. The lowest score has rank 0.",
            "O(log(N)) where N is the size of the set.",
        )
        .arguments(RANK),
    row("zrem", -3, Run::Write(zrem), WRITE | FAST)
        .merges(Merging::Assign)
        .keys(&[KeySpec::one(1, RW | DELETE)])
        .docs(
            "sorted-set",
            "1.2.0",
            "Removes members from a sorted set. Deletes the key with the last one.",
            "O(log(N)) for each member, where N is the size of the set.",
        )
        .arguments(&[KEY, MEMBER.multiple()]),
    row("zrevrank", -3, Run::Read(zrevrank), READONLY | FAST)
        .keys(TAKE)
        .docs(
            "sorted-set",
            "2.0.0",
            "Returns the rank of a member. The highest score has rank 0.",
            "O(log(N)) where N is the size of the set.",
        )
        .arguments(RANK),
    row("zscan", -3, Run::Read(zscan), READONLY)
        .keys(TAKE)
        .tips(&["nondeterministic_output"])
        .docs(
            "sorted-set",
            "2.8.0",
            "Visits some members of a sorted set and their scores, from a cursor on.",
            "O(1) for each call, O(N) for all N members.",
        )
        .arguments(SCAN_ITEMS),
    row("zscore", 3, Run::Read(zscore), READONLY | FAST)
        .keys(TAKE)
        .docs("sorted-set", "1.2.0", "Returns the score of a member.", "O(1)")
        .arguments(&[KEY, MEMBER]),
];

const RANK: &[Argument] = &[KEY, MEMBER, Argument::word("withscore", "WITHSCORE").optional()];

/// The options of ZADD.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Options {
    /// NX: changes no score.
    only_add: bool,
    /// XX: adds no member.
    only_change: bool,
    /// GT: lowers no score.
    only_raise: bool,
    /// LT: raises no score.
    only_lower: bool,
    /// CH: counts changed scores as well.
    count_changes: bool,
    /// INCR: the score is added to the old one.
    increment: bool,
}

impl Options {
    /// Reads the options from position 2 on. Returns the position behind them.
    fn parse(args: &Args<'_>) -> (Self, usize) {
        let mut options = Self::default();
        let mut at = 2;
        while let Some(word) = args.get(at) {
            let option = match word {
                word if word.eq_ignore_ascii_case(b"NX") => &mut options.only_add,
                word if word.eq_ignore_ascii_case(b"XX") => &mut options.only_change,
                word if word.eq_ignore_ascii_case(b"GT") => &mut options.only_raise,
                word if word.eq_ignore_ascii_case(b"LT") => &mut options.only_lower,
                word if word.eq_ignore_ascii_case(b"CH") => &mut options.count_changes,
                word if word.eq_ignore_ascii_case(b"INCR") => &mut options.increment,
                _ => break,
            };
            *option = true;
            at += 1;
        }
        (options, at)
    }

    /// The same for GEOADD, which has only NX, XX and CH.
    pub(super) fn parse_for_places(args: &Args<'_>) -> Result<(Self, usize), &'static str> {
        let (options, start) = Self::parse(args);
        let Self { only_add, only_change, only_raise, only_lower, increment, .. } = options;
        let is_wrong = only_add && only_change || only_raise || only_lower || increment;
        if is_wrong { Err(texts::SYNTAX) } else { Ok((options, start)) }
    }

    fn check(self, members: usize) -> Result<(), &'static str> {
        if self.only_add && self.only_change {
            return Err("ERR XX and NX options at the same time are not compatible");
        }
        let conditions = [self.only_add, self.only_raise, self.only_lower];
        if conditions.into_iter().filter(|&set| set).count() > 1 {
            return Err("ERR GT, LT, and/or NX options at the same time are not compatible");
        }
        if self.increment && members > 1 {
            return Err("ERR INCR option supports a single increment-element pair");
        }
        Ok(())
    }

    /// Whether [`Options::score`] depends on the old score.
    fn needs_old(self) -> bool {
        self.only_add || self.only_change || self.only_raise || self.only_lower || self.increment
    }

    /// The score that a member gets; `None` if a condition forbids it.
    fn score(self, old: Option<f64>, given: f64) -> Result<Option<f64>, &'static str> {
        let Some(old) = old else { return Ok((!self.only_change).then_some(given)) };
        let new = if self.increment { old + given } else { given };
        if self.only_add {
            return Ok(None);
        }
        if new.is_nan() {
            return Err("ERR resulting score is not a number (NaN)");
        }
        let forbidden = self.only_raise && new <= old || self.only_lower && new >= old;
        Ok((!forbidden).then_some(new))
    }
}

/// The effect of ZADD.
#[derive(Debug, Default)]
struct Changes {
    added: i64,
    changed: i64,
    /// The score of the last member, unless a condition forbade it.
    score: Option<Score>,
}

fn add(
    set: &mut Edit<'_>,
    options: Options,
    members: &[(f64, &[u8])],
) -> Result<Changes, &'static str> {
    let mut done = Changes::default();
    let mut item = set.buffer();
    for &(given, member) in members {
        let old = if options.needs_old() { set.items().get(member) } else { None };
        done.score = options.score(old.map(|it| score_of(it).0.number()), given)?.map(Score::new);
        let Some(new) = done.score else { continue };
        item.clear();
        item.extend_from_slice(&new.0.to_be_bytes());
        item.extend_from_slice(member);
        set.put_if(&item, |old| {
            let old = old.map(|old| score_of(old).0);
            done.added += i64::from(old.is_none());
            done.changed += i64::from(old.is_some_and(|old| old != new));
            old != Some(new)
        });
    }
    set.keep(item);
    Ok(done)
}

fn merging_of_zadd(args: &Args<'_>) -> Merging {
    match Options::parse(args).0 {
        Options { increment: true, .. } => Merging::Add,
        it if it.only_add || it.only_raise || it.only_lower => Merging::Rewrite,
        _ => Merging::Assign,
    }
}

/// ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...].
fn zadd<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let (options, start) = Options::parse(args);
    let count = args.len() - start;
    if count == 0 || !count.is_multiple_of(2) {
        return Err(texts::SYNTAX.into());
    }
    options.check(count / 2)?;
    if count == 2 {
        // The usual command needs no allocation.
        let member = (parse_score(args.at(start))?, args.at(start + 1));
        return add_and_reply(args.at(1), options, &[member], apply, reply);
    }
    let mut members = Vec::with_capacity(count / 2);
    for at in (start..args.len()).step_by(2) {
        members.push((parse_score(args.at(at))?, args.at(at + 1)));
    }
    add_and_reply(args.at(1), options, &members, apply, reply)
}

/// The rest of ZADD, once its arguments are read.
#[inline]
pub(super) fn add_and_reply(
    name: &[u8],
    options: Options,
    members: &[(f64, &[u8])],
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'static> {
    let edit = |set: &mut Edit<'_>| add(set, options, members);
    let event = if options.increment { "zincr" } else { "zadd" };
    let done = apply.keys()?.edit_as(event, name, Type::SortedSet, edit)??;
    match done.score {
        Some(score) if options.increment => put_score(score, reply),
        None if options.increment => reply.null(),
        _ if options.count_changes => reply.integer(done.added + done.changed),
        _ => reply.integer(done.added),
    }
    Ok(())
}

/// ZCARD key.
fn zcard<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let set = view.look_items(args.at(1), Type::SortedSet)?;
    reply.integer(length(set.map_or(0, Items::len)));
    Ok(())
}

/// ZINCRBY key increment member.
fn zincrby<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let members = [(parse_score(args.at(2))?, args.at(3))];
    let options = Options { increment: true, ..Options::default() };
    let edit = |set: &mut Edit<'_>| add(set, options, &members);
    let done = apply.keys()?.edit(args.at(1), Type::SortedSet, edit)??;
    put_score(done.score.expect("there is no condition"), reply);
    Ok(())
}

/// ZMSCORE key member [member ...].
fn zmscore<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let set = view.look_items(args.at(1), Type::SortedSet)?;
    reply.array(args.len() - 2);
    for member in args.iter().skip(2) {
        put_score_of(set, member, reply);
    }
    Ok(())
}

/// ZSCORE key member.
fn zscore<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_score_of(view.look_items(args.at(1), Type::SortedSet)?, args.at(2), reply);
    Ok(())
}

fn put_score_of(set: Option<Items<'_>>, member: &[u8], reply: &mut Reply<'_>) {
    match set.and_then(|set| set.get(member)) {
        Some(item) => put_score(score_of(item).0, reply),
        None => reply.null(),
    }
}

/// The most members that one ZRANDMEMBER repeats.
const MAX_REPEATS: usize = 1 << 24;

/// ZRANDMEMBER key [count [WITHSCORES]].
fn zrandmember<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let count = args.get(2).map(integer).transpose()?;
    let form = match args.get(3) {
        None => Form::Members,
        Some(word) if word.eq_ignore_ascii_case(b"WITHSCORES") && args.len() == 4 => {
            Form::with_scores(reply)
        }
        Some(_) => return Err(texts::SYNTAX.into()),
    };
    let max = count.map_or(1, |count| usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX));
    let repeats = count.is_none_or(|count| count < 0);
    if repeats && max > MAX_REPEATS {
        return Err(texts::OUT_OF_RANGE.into());
    }
    let Some(set) = view.look_items(args.at(1), Type::SortedSet)? else {
        if count.is_some() {
            reply.array(0);
        } else {
            reply.null();
        }
        return Ok(());
    };
    let len = set.len();
    let seed = view.reading.seed;
    view.afford(if repeats { max } else { max.min(len) })?;
    let at = |rank| score_of(set.range(rank..rank + 1).next().expect("the set has this rank"));
    if count.is_none() {
        choice::any(len, 1, seed).for_each(|rank| reply.bulk(at(rank).1));
    } else if repeats {
        choice::check_repeats(set, max)?;
        form.put(choice::any(len, max, seed).map(at), reply);
    } else {
        form.put(choice::different(len, max, seed).into_iter().map(at), reply);
    }
    Ok(())
}

/// ZRANK key member [WITHSCORE].
fn zrank<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    rank(args, view, reply, |rank, _| rank)
}

/// ZREVRANK key member [WITHSCORE].
fn zrevrank<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    rank(args, view, reply, |rank, len| len - 1 - rank)
}

fn rank<'a>(
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
    direct: impl Fn(usize, usize) -> usize,
) -> Done<'a> {
    let with_score = args.get(3).is_some();
    if args.len() > 4 {
        return Err(Stop::Arity);
    }
    if args.get(3).is_some_and(|word| !word.eq_ignore_ascii_case(b"WITHSCORE")) {
        return Err(texts::SYNTAX.into());
    }
    let set = view.look_items(args.at(1), Type::SortedSet)?;
    let found = set.and_then(|set| Some((set, score_of(set.get(args.at(2))?))));
    match found {
        None if with_score => reply.null_array(),
        None => reply.null(),
        Some((set, (score, member))) => {
            if with_score {
                reply.array(2);
            }
            reply.integer(length(direct(set.rank_of(score.0, member), set.len())));
            if with_score {
                put_score(score, reply);
            }
        }
    }
    Ok(())
}

/// ZREM key member [member ...].
fn zrem<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let removed = apply.keys()?.edit(args.at(1), Type::SortedSet, |set| {
        args.iter().skip(2).filter(|member| set.remove(member)).count()
    })?;
    reply.integer(length(removed));
    Ok(())
}

/// ZSCAN key cursor [MATCH pattern] [COUNT count].
fn zscan<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let put = |item: &[u8], reply: &mut Reply<'_>| {
        let (score, member) = score_of(item);
        reply.bulk(member);
        reply.bulk(ScoreText::new(score).as_str().as_bytes());
        2
    };
    scan_items(args, view, Type::SortedSet, |item| score_of(item).1, put, reply)
}
