//! Ranges of members: ZRANGE, ZCOUNT, ZREMRANGEBYSCORE and their relatives.

use core::ops::Range;

use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run, View};
use crate::command::spec::access::{ACCESS, DELETE, OW, RO, RW, UPDATE};
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::{integer, length};
use crate::command::types::sorted_sets::bounds::{Bounds, By};
use crate::command::types::sorted_sets::{Form, WITHSCORES, row};
use crate::resp::{Args, Reply};
use crate::store::{Items, Type, score_of};

const LIMIT: Argument =
    Argument::block("limit", &[Argument::integer("offset"), Argument::integer("count")])
        .after("LIMIT")
        .optional();
const BY: Argument = Argument::one_of(
    "sortby",
    &[Argument::word("byscore", "BYSCORE"), Argument::word("bylex", "BYLEX")],
)
.optional();
const REV: Argument = Argument::word("rev", "REV").optional();
const CUT: &[KeySpec] = &[KeySpec::one(1, RW | DELETE)];
const COUNT_TIME: &str = "O(log(N)) where N is the size of the set.";
const RANGE_TIME: &str =
    "O(log(N)+M) where N is the size of the set, and M the number of members in the range.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("zcount", 4, Run::Read(zcount), READONLY | FAST)
        .keys(TAKE)
        .docs("sorted-set", "2.0.0", "Counts the members within a range of scores.", COUNT_TIME)
        .arguments(&[KEY, Argument::double("min"), Argument::double("max")]),
    row("zlexcount", 4, Run::Read(zlexcount), READONLY | FAST)
        .keys(TAKE)
        .docs("sorted-set", "2.8.9", "Counts the members within a range of names.", COUNT_TIME)
        .arguments(&[KEY, Argument::string("min"), Argument::string("max")]),
    row("zrange", -4, Run::Read(zrange), READONLY)
        .keys(TAKE)
        .docs("sorted-set", "1.2.0", "Returns the members within a range.", RANGE_TIME)
        .arguments(&[
            KEY,
            Argument::string("start"),
            Argument::string("stop"),
            BY,
            REV,
            LIMIT,
            WITHSCORES,
        ]),
    row("zrangebylex", -4, Run::Read(zrangebylex), READONLY)
        .keys(TAKE)
        .docs("sorted-set", "2.8.9", "Returns the members within a range of names.", RANGE_TIME)
        .replaced("6.2.0", "`ZRANGE` with the `BYLEX` argument")
        .arguments(&[KEY, Argument::string("min"), Argument::string("max"), LIMIT]),
    row("zrangebyscore", -4, Run::Read(zrangebyscore), READONLY)
        .keys(TAKE)
        .docs("sorted-set", "1.0.5", "Returns the members within a range of scores.", RANGE_TIME)
        .replaced("6.2.0", "`ZRANGE` with the `BYSCORE` argument")
        .arguments(&[KEY, Argument::double("min"), Argument::double("max"), WITHSCORES, LIMIT]),
    row("zrangestore", -5, Run::Write(zrangestore), WRITE | DENYOOM)
        .revised()
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .keys(&[KeySpec::one(1, OW | UPDATE), KeySpec::one(2, RO | ACCESS)])
        .docs("sorted-set", "6.2.0", "Stores the members within a range in a key.", RANGE_TIME)
        .arguments(&[
            Argument::key("dst", 0),
            Argument::key("src", 1),
            Argument::string("min"),
            Argument::string("max"),
            BY,
            REV,
            LIMIT,
        ]),
    row("zremrangebylex", 4, Run::Write(zremrangebylex), WRITE)
        .revised()
        .merges(Merging::Assign)
        .keys(CUT)
        .docs("sorted-set", "2.8.9", "Removes the members within a range of names.", RANGE_TIME)
        .arguments(&[KEY, Argument::string("min"), Argument::string("max")]),
    row("zremrangebyrank", 4, Run::Write(zremrangebyrank), WRITE)
        .merges(Merging::Assign)
        .keys(CUT)
        .docs("sorted-set", "2.0.0", "Removes the members within a range of ranks.", RANGE_TIME)
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("stop")]),
    row("zremrangebyscore", 4, Run::Write(zremrangebyscore), WRITE)
        .merges(Merging::Assign)
        .keys(CUT)
        .docs("sorted-set", "1.2.0", "Removes the members within a range of scores.", RANGE_TIME)
        .arguments(&[KEY, Argument::double("min"), Argument::double("max")]),
    row("zrevrange", -4, Run::Read(zrevrange), READONLY)
        .keys(TAKE)
        .docs(
            "sorted-set",
            "1.2.0",
            "Returns the members within a range of ranks. The highest score has rank 0.",
            RANGE_TIME,
        )
        .replaced("6.2.0", "`ZRANGE` with the `REV` argument")
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("stop"), WITHSCORES]),
    row("zrevrangebylex", -4, Run::Read(zrevrangebylex), READONLY)
        .keys(TAKE)
        .docs(
            "sorted-set",
            "2.8.9",
            "Returns the members within a range of names, the last first.",
            RANGE_TIME,
        )
        .replaced("6.2.0", "`ZRANGE` with the `REV` and `BYLEX` arguments")
        .arguments(&[KEY, Argument::string("max"), Argument::string("min"), LIMIT]),
    row("zrevrangebyscore", -4, Run::Read(zrevrangebyscore), READONLY)
        .keys(TAKE)
        .docs(
            "sorted-set",
            "2.2.0",
            "Returns the members within a range of scores, the highest first.",
            RANGE_TIME,
        )
        .replaced("6.2.0", "`ZRANGE` with the `REV` and `BYSCORE` arguments")
        .arguments(&[KEY, Argument::double("max"), Argument::double("min"), WITHSCORES, LIMIT]),
];

/// The request of ZRANGE and its relatives.
#[derive(Clone, Copy, Debug)]
struct Query<'a> {
    bounds: Bounds<'a>,
    reverse: bool,
    offset: i64,
    /// The most members; all if below zero.
    count: i64,
    with_scores: bool,
}

impl<'a> Query<'a> {
    /// Reads the bounds at position `at`, and the options behind them. `by` and `reverse` are given
    /// if the command has no options for them.
    fn parse(
        args: &Args<'a>,
        at: usize,
        mut by: Option<By>,
        mut reverse: Option<bool>,
    ) -> Result<Self, &'static str> {
        let mut offset = 0;
        let mut count = -1;
        let mut with_scores = false;
        let mut options = at + 2;
        while let Some(option) = args.get(options) {
            // ZRANGESTORE has its bounds at position 3.
            if at == 2 && option.eq_ignore_ascii_case(b"WITHSCORES") {
                with_scores = true;
            } else if option.eq_ignore_ascii_case(b"LIMIT") && options + 2 < args.len() {
                offset = integer(args.at(options + 1))?;
                count = integer(args.at(options + 2))?;
                options += 2;
            } else if option.eq_ignore_ascii_case(b"REV") && reverse.is_none() {
                reverse = Some(true);
            } else if option.eq_ignore_ascii_case(b"BYLEX") && by.is_none() {
                by = Some(By::Name);
            } else if option.eq_ignore_ascii_case(b"BYSCORE") && by.is_none() {
                by = Some(By::Score);
            } else {
                return Err(texts::SYNTAX);
            }
            options += 1;
        }
        let by = by.unwrap_or(By::Rank);
        let reverse = reverse.unwrap_or(false);
        if by == By::Rank && count != -1 {
            return Err(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            );
        }
        if by == By::Name && with_scores {
            return Err("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
        }
        let mut low = args.at(at);
        let mut high = args.at(at + 1);
        if by != By::Rank && reverse {
            (low, high) = (high, low);
        }
        Ok(Self { bounds: Bounds::parse(by, low, high)?, reverse, offset, count, with_scores })
    }

    /// The ranks of the wanted members, among those within the bounds.
    fn ranks(self, set: Items<'_>, Range { start, end }: Range<usize>) -> Range<usize> {
        if let Bounds::Ranks(..) = self.bounds {
            let len = set.len();
            return if self.reverse { len - end..len - start } else { start..end };
        }
        let all = end - start;
        let skipped = usize::try_from(self.offset).unwrap_or(all).min(all);
        let taken = usize::try_from(self.count).unwrap_or(all).min(all - skipped);
        if self.reverse {
            end - skipped - taken..end - skipped
        } else {
            start + skipped..start + skipped + taken
        }
    }

    /// Replies with the members of a key.
    fn run(self, name: &[u8], view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
        let Some(set) = view.look_items(name, Type::SortedSet)? else {
            reply.array(0);
            return Ok(());
        };
        let form = if self.with_scores { Form::with_scores(reply) } else { Form::Members };
        let ranks = self.ranks(set, self.bounds.ranks(set));
        view.afford(ranks.len())?;
        let members = set.range(ranks).map(score_of);
        if self.reverse {
            form.put(members.rev(), reply);
        } else {
            form.put(members, reply);
        }
        Ok(())
    }
}

/// ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES].
fn zrange<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Query::parse(args, 2, None, None)?.run(args.at(1), view, reply)
}

/// ZRANGEBYLEX key min max [LIMIT offset count].
fn zrangebylex<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Query::parse(args, 2, Some(By::Name), Some(false))?.run(args.at(1), view, reply)
}

/// ZRANGEBYSCORE key min max [WITHSCORES] [LIMIT offset count].
fn zrangebyscore<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Query::parse(args, 2, Some(By::Score), Some(false))?.run(args.at(1), view, reply)
}

/// ZREVRANGE key start stop [WITHSCORES].
fn zrevrange<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Query::parse(args, 2, Some(By::Rank), Some(true))?.run(args.at(1), view, reply)
}

/// ZREVRANGEBYLEX key max min [LIMIT offset count].
fn zrevrangebylex<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Query::parse(args, 2, Some(By::Name), Some(true))?.run(args.at(1), view, reply)
}

/// ZREVRANGEBYSCORE key max min [WITHSCORES] [LIMIT offset count].
fn zrevrangebyscore<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Query::parse(args, 2, Some(By::Score), Some(true))?.run(args.at(1), view, reply)
}

/// ZRANGESTORE dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count].
fn zrangestore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let query = Query::parse(args, 3, None, None)?;
    let edition = apply.edition();
    let mut keys = apply.keys()?;
    let source = keys.items(args.at(2), Type::SortedSet)?;
    let ranks =
        source.map_or(0..0, |set| query.ranks(set, query.bounds.ranks_in_log(set, edition)));
    keys.afford(ranks.len())?;
    let items = source.into_iter().flat_map(|set| set.range(ranks.clone()));
    let result = keys.collect(Type::SortedSet, items)?;
    keys.replace(args.at(1), &result, reply);
    Ok(())
}

/// ZCOUNT key min max.
fn zcount<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    count(By::Score, args, view, reply)
}

/// ZLEXCOUNT key min max.
fn zlexcount<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    count(By::Name, args, view, reply)
}

fn count<'a>(by: By, args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let bounds = Bounds::parse(by, args.at(2), args.at(3))?;
    let set = view.look_items(args.at(1), Type::SortedSet)?;
    reply.integer(length(set.map_or(0, |set| bounds.ranks(set).len())));
    Ok(())
}

/// ZREMRANGEBYLEX key min max.
fn zremrangebylex<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    remove(By::Name, args, apply, reply)
}

/// ZREMRANGEBYRANK key start stop.
fn zremrangebyrank<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    remove(By::Rank, args, apply, reply)
}

/// ZREMRANGEBYSCORE key min max.
fn zremrangebyscore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    remove(By::Score, args, apply, reply)
}

fn remove<'a>(by: By, args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let bounds = Bounds::parse(by, args.at(2), args.at(3))?;
    let edition = apply.edition();
    let mut keys = apply.keys()?;
    let set = keys.items(args.at(1), Type::SortedSet)?;
    keys.afford(set.map_or(0, |set| bounds.ranks_in_log(set, edition).len()))?;
    let removed = keys.edit(args.at(1), Type::SortedSet, |set| {
        let ranks = bounds.ranks_in_log(set.items(), edition);
        set.remove_at(ranks.clone());
        ranks.len()
    })?;
    reply.integer(length(removed));
    Ok(())
}
