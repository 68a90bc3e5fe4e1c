//! Taking members from either end: ZPOPMIN, ZPOPMAX, ZMPOP.

use core::ops::Range;

use crate::command::eventual::{Merging, Reason};
use crate::command::first_of::FirstOf;
use crate::command::run::{Apply, Done, Keys, Run};
use crate::command::spec::access::{ACCESS, DELETE, RW};
use crate::command::spec::flag::{FAST, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Places, Spec};
use crate::command::texts;
use crate::command::types::numbers::natural;
use crate::command::types::sorted_sets::score::put_score;
use crate::command::types::sorted_sets::{Form, row};
use crate::resp::{Args, Reply};
use crate::store::{Items, Type, score_of};

const POP: u32 = RW | ACCESS | DELETE;
pub(in crate::command) const MIN_OR_MAX: &[Argument] =
    &[Argument::word("min", "MIN"), Argument::word("max", "MAX")];
const POP_TIME: &str = "O(log(N)) for each removed member, where N is the size of the set.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("zmpop", -4, Run::Write(zmpop), WRITE).returning()
        .merges(Merging::Refused(Reason::Takes))
        .keys(&[KeySpec::new(Places::Counted(1), POP)])
        .docs(
            "sorted-set",
            "7.0.0",
            "Removes and returns the members with the lowest or highest scores, from the first key that has any.",
            POP_TIME,
        )
        .arguments(&[
            Argument::integer("numkeys"),
            KEY.multiple(),
            Argument::one_of("where", MIN_OR_MAX),
            Argument::integer("count").after("COUNT").optional(),
        ]),
    row("zpopmax", -2, Run::Write(zpopmax), WRITE | FAST).returning()
        .merges(Merging::Refused(Reason::Takes))
        .keys(&[KeySpec::one(1, POP)])
        .docs(
            "sorted-set",
            "5.0.0",
            "Removes and returns the members with the highest scores.",
            POP_TIME,
        )
        .arguments(&[KEY, Argument::integer("count").optional()]),
    row("zpopmin", -2, Run::Write(zpopmin), WRITE | FAST).returning()
        .merges(Merging::Refused(Reason::Takes))
        .keys(&[KeySpec::one(1, POP)])
        .docs(
            "sorted-set",
            "5.0.0",
            "Removes and returns the members with the lowest scores.",
            POP_TIME,
        )
        .arguments(&[KEY, Argument::integer("count").optional()]),
];

/// The end of a sorted set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum End {
    Lowest,
    Highest,
}

impl End {
    fn parse(word: &[u8]) -> Result<Self, &'static str> {
        if word.eq_ignore_ascii_case(b"MIN") {
            Ok(Self::Lowest)
        } else if word.eq_ignore_ascii_case(b"MAX") {
            Ok(Self::Highest)
        } else {
            Err(texts::SYNTAX)
        }
    }

    /// The event of removing members here.
    fn popped(self) -> &'static str {
        if self == Self::Lowest { "zpopmin" } else { "zpopmax" }
    }
}

/// Removes up to `count` members from one end, and replies with them.
fn pop<'a>(
    keys: &mut Keys<'_>,
    name: &[u8],
    end: End,
    count: usize,
    form: Form,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    keys.edit_as(end.popped(), name, Type::SortedSet, |set| {
        let items = set.items();
        let ranks = ranks_at(end, count, items.len());
        let members = items.range(ranks.clone()).map(score_of);
        if end == End::Lowest {
            form.put(members, reply);
        } else {
            form.put(members.rev(), reply);
        }
        set.remove_at(ranks);
    })?;
    Ok(())
}

/// The ranks of up to `count` members at one end.
fn ranks_at(end: End, count: usize, len: usize) -> Range<usize> {
    if end == End::Lowest { 0..count.min(len) } else { len.saturating_sub(count)..len }
}

/// Claims the bytes to return up to `count` members from one end.
fn claim(keys: &Keys<'_>, set: Option<Items<'_>>, end: End, count: usize) -> Done<'static> {
    let Some(set) = set else { return Ok(()) };
    keys.budget.claim_each(|| set.range(ranks_at(end, count, set.len())))
}

/// ZPOPMAX key [count].
fn zpopmax<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop_from(End::Highest, args, apply, reply)
}

/// ZPOPMIN key [count].
fn zpopmin<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop_from(End::Lowest, args, apply, reply)
}

fn pop_from<'a>(end: End, args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() > 3 {
        return Err(texts::SYNTAX.into());
    }
    let (count, form) = match args.get(2) {
        None => (1, Form::Flat),
        Some(count) => (natural(count).ok_or(texts::NOT_POSITIVE)?, Form::with_scores(reply)),
    };
    let mut keys = apply.keys()?;
    let set = keys.items(args.at(1), Type::SortedSet)?;
    keys.afford(set.map_or(0, Items::len).min(count))?;
    claim(&keys, set, end, count)?;
    pop(&mut keys, args.at(1), end, count, form, reply)
}

/// ZMPOP numkeys key [key ...] MIN | MAX [COUNT count].
fn zmpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop_from_first(args, 1, || Ok(()), apply, reply)
}

/// Removes members from the first key that has any. The number of keys is argument `first`. `check`
/// reads the arguments before it.
pub(in crate::command) fn pop_from_first<'a>(
    args: &Args<'a>,
    first: usize,
    check: impl FnOnce() -> Result<(), &'static str>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let FirstOf { names, end, count } = FirstOf::parse(args, first, End::parse)?;
    check()?;
    let mut keys = apply.keys()?;
    for name in names.iter() {
        if let Some(set) = keys.items(name, Type::SortedSet)? {
            keys.afford(set.len().min(count))?;
            claim(&keys, Some(set), end, count)?;
            reply.array(2);
            reply.bulk(name);
            return pop(&mut keys, name, end, count, Form::Pairs, reply);
        }
    }
    reply.null_array();
    Ok(())
}

/// Removes the member at one end, and replies with its key, its name and its score.
pub(in crate::command) fn pop_one<'a>(
    keys: &mut Keys<'_>,
    name: &[u8],
    end: End,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    claim(keys, keys.items(name, Type::SortedSet)?, end, 1)?;
    keys.edit_as(end.popped(), name, Type::SortedSet, |set| {
        let rank = if end == End::Lowest { 0 } else { set.items().len() - 1 };
        let (score, member) = score_of(set.items().at(rank).expect("a set has a member"));
        reply.array(3);
        reply.bulk(name);
        reply.bulk(member);
        put_score(score, reply);
        set.remove_at(rank..rank + 1);
    })?;
    Ok(())
}
