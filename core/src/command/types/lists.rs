//! Lists.

mod search;

use core::ops::Range;

use crate::command::eventual::{Merging, Reason};
use crate::command::first_of::FirstOf;
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::spec::access::{ACCESS, DELETE, INSERT, RO, RW};
use crate::command::spec::category::LIST;
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, EDIT, KEY, KeySpec, ONLY_KEY, Places, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::{integer, length, natural};
use crate::resp::{Args, Reply};
use crate::store::{Edit, EventClass, Items, Type};

/// A command on lists.
const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    let row = Spec::new(name, arity, run, flags).categories(LIST);
    if row.has(WRITE) { row.merges(Merging::Refused(Reason::Orders)) } else { row }
}

/// One key, to which elements are added.
const FILL: &[KeySpec] = &[KeySpec::one(1, RW | INSERT)];
/// One key, whose elements are removed: with a reply that has them, or without.
const DRAIN: &[KeySpec] = &[KeySpec::one(1, RW | ACCESS | DELETE)];
const REMOVE: &[KeySpec] = &[KeySpec::one(1, RW | DELETE)];
/// The key of a list to take an element from, and that of a list to add it to.
pub(in crate::command) const MOVE: &[KeySpec] =
    &[KeySpec::one(1, RW | ACCESS | DELETE), KeySpec::one(2, RW | INSERT)];

const PUSH: &[Argument] = &[KEY, Argument::string("element").multiple()];
const POP: &[Argument] = &[KEY, Argument::integer("count").optional()];
const RANGE: &[Argument] = &[KEY, Argument::integer("start"), Argument::integer("stop")];
pub(in crate::command) const ENDS: &[Argument] =
    &[Argument::word("left", "LEFT"), Argument::word("right", "RIGHT")];
const EACH_PUSHED: &str = "O(1) for each element.";
const EACH_POPPED: &str = "O(N) where N is the number of returned elements.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("lindex", 3, Run::Read(lindex), READONLY)
        .keys(TAKE)
        .docs("list", "1.0.0", "Returns the element at an index of a list.", "O(log(N))")
        .arguments(&[KEY, Argument::integer("index")]),
    row("linsert", 5, Run::Write(linsert), WRITE | DENYOOM)
        .rereading()
        .keys(FILL)
        .docs(
            "list",
            "2.2.0",
            "Inserts an element before or after another element of a list.",
            "O(N) where N is the number of elements up to the other one.",
        )
        .arguments(&[
            KEY,
            Argument::one_of(
                "where",
                &[Argument::word("before", "BEFORE"), Argument::word("after", "AFTER")],
            ),
            Argument::string("pivot"),
            Argument::string("element"),
        ]),
    row("llen", 2, Run::Read(llen), READONLY | FAST)
        .keys(&[KeySpec::one(1, RO)])
        .docs("list", "1.0.0", "Returns the number of elements of a list.", "O(1)")
        .arguments(ONLY_KEY),
    row("lmove", 5, Run::Write(lmove), WRITE | DENYOOM)
        .returning()
        .keys(MOVE)
        .docs(
            "list",
            "6.2.0",
            "Moves an element from an end of a list to an end of another list, and returns it.",
            "O(1)",
        )
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of("wherefrom", ENDS),
            Argument::one_of("whereto", ENDS),
        ]),
    row("lmpop", -4, Run::Write(lmpop), WRITE)
        .returning()
        .keys(&[KeySpec::new(Places::Counted(1), RW | ACCESS | DELETE)])
        .docs(
            "list",
            "7.0.0",
            "Removes and returns elements from an end of the first list that exists.",
            "O(N+M) where N is the number of keys and M that of returned elements.",
        )
        .arguments(&[
            Argument::integer("numkeys"),
            KEY.multiple(),
            Argument::one_of("where", ENDS),
            Argument::integer("count").after("COUNT").optional(),
        ]),
    row("lpop", -2, Run::Write(lpop), WRITE | FAST)
        .returning()
        .keys(DRAIN)
        .docs("list", "1.0.0", "Removes and returns the first elements of a list.", EACH_POPPED)
        .arguments(POP),
    row("lpos", -3, Run::Read(search::lpos), READONLY)
        .keys(TAKE)
        .docs(
            "list",
            "6.0.6",
            "Returns the indexes of equal elements of a list.",
            "O(N) where N is the number of compared elements.",
        )
        .arguments(&[
            KEY,
            Argument::string("element"),
            Argument::integer("rank").after("RANK").optional(),
            Argument::integer("num-matches").after("COUNT").optional(),
            Argument::integer("len").after("MAXLEN").optional(),
        ]),
    row("lpush", -3, Run::Write(lpush), WRITE | DENYOOM | FAST)
        .keys(FILL)
        .docs(
            "list",
            "1.0.0",
            "Adds elements at the start of a list. Creates the list if the key does not exist.",
            EACH_PUSHED,
        )
        .arguments(PUSH),
    row("lpushx", -3, Run::Write(lpushx), WRITE | DENYOOM | FAST)
        .event("lpush")
        .keys(FILL)
        .docs("list", "2.2.0", "Adds elements at the start of a list that exists.", EACH_PUSHED)
        .arguments(PUSH),
    row("lrange", 4, Run::Read(lrange), READONLY)
        .keys(TAKE)
        .docs("list", "1.0.0", "Returns a range of elements of a list.", EACH_POPPED)
        .arguments(RANGE),
    row("lrem", 4, Run::Write(search::lrem), WRITE)
        .rereading()
        .keys(REMOVE)
        .docs(
            "list",
            "1.0.0",
            "Removes equal elements of a list. Deletes the key with the last one.",
            "O(N+M) where N is the number of compared elements and M that of removed ones.",
        )
        .arguments(&[KEY, Argument::integer("count"), Argument::string("element")]),
    row("lset", 4, Run::Write(lset), WRITE | DENYOOM)
        .keys(EDIT)
        .docs("list", "1.0.0", "Replaces the element at an index of a list.", "O(log(N))")
        .arguments(&[KEY, Argument::integer("index"), Argument::string("element")]),
    row("ltrim", 4, Run::Write(ltrim), WRITE)
        .keys(REMOVE)
        .docs(
            "list",
            "1.0.0",
            "Removes all elements of a list but a range. Deletes the key if none is left.",
            "O(N) where N is the number of removed elements.",
        )
        .arguments(RANGE),
    row("rpop", -2, Run::Write(rpop), WRITE | FAST)
        .returning()
        .keys(DRAIN)
        .docs("list", "1.0.0", "Removes and returns the last elements of a list.", EACH_POPPED)
        .arguments(POP),
    row("rpoplpush", 3, Run::Write(rpoplpush), WRITE | DENYOOM)
        .returning()
        .keys(MOVE)
        .docs(
            "list",
            "1.2.0",
            "Moves the last element of a list to the start of another list, and returns it.",
            "O(1)",
        )
        .arguments(&[Argument::key("source", 0), Argument::key("destination", 1)])
        .replaced("6.2.0", "`LMOVE` with the `RIGHT` and `LEFT` arguments"),
    row("rpush", -3, Run::Write(rpush), WRITE | DENYOOM | FAST)
        .keys(FILL)
        .docs(
            "list",
            "1.0.0",
            "Adds elements at the end of a list. Creates the list if the key does not exist.",
            EACH_PUSHED,
        )
        .arguments(PUSH),
    row("rpushx", -3, Run::Write(rpushx), WRITE | DENYOOM | FAST)
        .event("rpush")
        .keys(FILL)
        .docs("list", "2.2.0", "Adds elements at the end of a list that exists.", EACH_PUSHED)
        .arguments(PUSH),
];

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum End {
    Left,
    Right,
}

impl End {
    pub(in crate::command) fn parse(word: &[u8]) -> Result<Self, &'static str> {
        if word.eq_ignore_ascii_case(b"LEFT") {
            Ok(Self::Left)
        } else if word.eq_ignore_ascii_case(b"RIGHT") {
            Ok(Self::Right)
        } else {
            Err(texts::SYNTAX)
        }
    }

    fn push(self, element: &[u8], list: &mut Edit<'_>) {
        match self {
            Self::Left => list.insert_at(0, element),
            Self::Right => list.push(element),
        }
    }

    /// The event of adding an element here.
    fn pushed(self) -> &'static str {
        if self == Self::Left { "lpush" } else { "rpush" }
    }

    /// The event of removing elements here.
    pub(in crate::command) fn popped(self) -> &'static str {
        if self == Self::Left { "lpop" } else { "rpop" }
    }

    /// Claims the bytes to return up to `count` elements from here.
    pub(in crate::command) fn claim(
        self,
        count: usize,
        list: Items<'_>,
        keys: &Keys<'_>,
    ) -> Done<'static> {
        keys.budget.claim_each(|| list.range(self.ranks(count, list.len())))
    }

    /// The ranks of up to `count` elements here.
    fn ranks(self, count: usize, len: usize) -> Range<usize> {
        match self {
            Self::Left => 0..count.min(len),
            Self::Right => len.saturating_sub(count)..len,
        }
    }

    /// Removes elements and replies with them: with an array if there is a count.
    pub(in crate::command) fn pop(
        self,
        count: Option<usize>,
        list: &mut Edit<'_>,
        reply: &mut Reply<'_>,
    ) {
        let ranks = self.ranks(count.unwrap_or(1), list.items().len());
        if count.is_some() {
            reply.array(ranks.len());
        }
        let elements = list.items().range(ranks.clone());
        match self {
            Self::Left => elements.for_each(|element| reply.bulk(element)),
            Self::Right => elements.rev().for_each(|element| reply.bulk(element)),
        }
        list.remove_at(ranks);
    }
}

/// The rank at an index. An index below zero counts from the end.
fn rank_at(index: i64, len: usize) -> Option<usize> {
    let rank = if index < 0 { index + length(len) } else { index };
    usize::try_from(rank).ok().filter(|&rank| rank < len)
}

/// The ranks from one index to another, both included. An index below zero counts from the end.
fn ranks_between(start: i64, stop: i64, len: usize) -> Range<usize> {
    let place = |index: i64| if index < 0 { index + length(len) } else { index };
    let start = usize::try_from(place(start)).unwrap_or(0).min(len);
    let end = usize::try_from(place(stop).saturating_add(1)).unwrap_or(0);
    start..end.clamp(start, len)
}

/// LINDEX key index.
fn lindex<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let element = match view.look_items(args.at(1), Type::List)? {
        Some(list) => rank_at(integer(args.at(2))?, list.len()).and_then(|rank| list.at(rank)),
        // Redis does not read the index either.
        None => None,
    };
    match element {
        Some(element) => reply.bulk(element),
        None => reply.null(),
    }
    Ok(())
}

/// LINSERT key BEFORE | AFTER pivot element.
fn linsert<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let place = args.at(2);
    let pivot = args.at(3);
    let after = place.eq_ignore_ascii_case(b"AFTER");
    if !after && !place.eq_ignore_ascii_case(b"BEFORE") {
        return Err(texts::SYNTAX.into());
    }
    let mut keys = apply.keys()?;
    let Some(list) = keys.items(name, Type::List)? else {
        reply.integer(0);
        return Ok(());
    };
    let len = list.len();
    keys.afford(len)?;
    let Some(rank) = list.iter().position(|element| element == pivot) else {
        reply.integer(-1);
        return Ok(());
    };
    keys.edit(name, Type::List, |list| list.insert_at(rank + usize::from(after), args.at(4)))?;
    reply.integer(length(len + 1));
    Ok(())
}

/// LLEN key.
fn llen<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let list = view.look_items(args.at(1), Type::List)?;
    reply.integer(length(list.map_or(0, Items::len)));
    Ok(())
}

/// LMOVE source destination LEFT | RIGHT LEFT | RIGHT.
fn lmove<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let from = End::parse(args.at(3))?;
    let to = End::parse(args.at(4))?;
    move_element(args, from, to, apply.keys()?, reply)
}

/// RPOPLPUSH source destination.
fn rpoplpush<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    move_element(args, End::Right, End::Left, apply.keys()?, reply)
}

pub(in crate::command) fn move_element<'a>(
    args: &Args<'a>,
    from: End,
    to: End,
    mut keys: Keys<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let source = args.at(1);
    let destination = args.at(2);
    let Some(list) = keys.items(source, Type::List)? else {
        reply.null();
        return Ok(());
    };
    let rank = if from == End::Left { 0 } else { list.len() - 1 };
    keys.items(destination, Type::List)?;
    from.claim(1, list, &keys)?;
    let element = list.at(rank).expect("a list has an element").to_vec();
    if source == destination {
        keys.note(EventClass::List, to.pushed(), keys.key(destination));
    } else {
        keys.edit_as(to.pushed(), destination, Type::List, |list| to.push(&element, list))?;
    }
    keys.edit_as(from.popped(), source, Type::List, |list| {
        list.remove_at(rank..rank + 1);
        // One edit, so that a list of one element does not lose its deadline.
        if source == destination {
            to.push(&element, list);
        }
    })?;
    reply.bulk(&element);
    Ok(())
}

/// LMPOP numkeys key [key ...] LEFT | RIGHT [COUNT count].
fn lmpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop_from_first(args, 1, || Ok(()), apply, reply)
}

/// Removes elements from the first list that exists. The number of keys is argument `first`.
/// `check` reads the arguments before it.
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
        if let Some(list) = keys.items(name, Type::List)? {
            keys.afford(count.min(list.len()))?;
            end.claim(count, list, &keys)?;
            reply.array(2);
            reply.bulk(name);
            let pop = |list: &mut Edit<'_>| end.pop(Some(count), list, reply);
            keys.edit_as(end.popped(), name, Type::List, pop)?;
            return Ok(());
        }
    }
    reply.null_array();
    Ok(())
}

/// LPOP key [count].
fn lpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop(args, End::Left, apply, reply)
}

/// RPOP key [count].
fn rpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    pop(args, End::Right, apply, reply)
}

fn pop<'a>(args: &Args<'a>, end: End, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() > 3 {
        return Err(Stop::Arity);
    }
    let count = match args.get(2) {
        Some(count) => Some(natural(count).ok_or(texts::NOT_POSITIVE)?),
        None => None,
    };
    let mut keys = apply.keys()?;
    match (keys.items(args.at(1), Type::List)?, count) {
        (None, None) => reply.null(),
        (None, Some(_)) => reply.null_array(),
        (Some(_), Some(0)) => reply.array(0),
        (Some(list), _) => {
            keys.afford(count.unwrap_or(1).min(list.len()))?;
            end.claim(count.unwrap_or(1), list, &keys)?;
            keys.edit(args.at(1), Type::List, |list| end.pop(count, list, reply))?;
        }
    }
    Ok(())
}

/// LPUSH key element [element ...].
fn lpush<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    push(args, End::Left, apply.keys()?, reply)
}

/// LPUSHX key element [element ...].
fn lpushx<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    push_more(args, End::Left, apply.keys()?, reply)
}

/// RPUSH key element [element ...].
fn rpush<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    push(args, End::Right, apply.keys()?, reply)
}

/// RPUSHX key element [element ...].
fn rpushx<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    push_more(args, End::Right, apply.keys()?, reply)
}

fn push<'a>(args: &Args<'a>, end: End, mut keys: Keys<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let len = keys.edit(args.at(1), Type::List, |list| {
        args.iter().skip(2).for_each(|element| end.push(element, list));
        list.items().len()
    })?;
    reply.integer(length(len));
    Ok(())
}

fn push_more<'a>(args: &Args<'a>, end: End, keys: Keys<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if keys.items(args.at(1), Type::List)?.is_some() {
        return push(args, end, keys, reply);
    }
    reply.integer(0);
    Ok(())
}

/// LRANGE key start stop.
fn lrange<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let start = integer(args.at(2))?;
    let stop = integer(args.at(3))?;
    let Some(list) = view.look_items(args.at(1), Type::List)? else {
        reply.array(0);
        return Ok(());
    };
    let ranks = ranks_between(start, stop, list.len());
    view.afford(ranks.len())?;
    reply.array(ranks.len());
    list.range(ranks).for_each(|element| reply.bulk(element));
    Ok(())
}

/// LSET key index element.
fn lset<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let list = keys.items(name, Type::List)?.ok_or(texts::NO_SUCH_KEY)?;
    // Redis reads the index after it has found the list.
    let rank = rank_at(integer(args.at(2))?, list.len()).ok_or("ERR index out of range")?;
    keys.edit(name, Type::List, |list| list.replace_at(rank, args.at(3)))?;
    reply.ok();
    Ok(())
}

/// LTRIM key start stop.
fn ltrim<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let start = integer(args.at(2))?;
    let stop = integer(args.at(3))?;
    let mut keys = apply.keys()?;
    if let Some(list) = keys.items(name, Type::List)? {
        let len = list.len();
        let kept = ranks_between(start, stop, len);
        keys.afford(len - kept.len())?;
        if kept.is_empty() || kept.len() == len {
            keys.note(EventClass::List, "ltrim", keys.key(name));
        }
        if kept.is_empty() {
            keys.remove(name);
        } else if kept.len() < len {
            keys.edit(name, Type::List, |list| {
                list.remove_at(kept.end..len);
                list.remove_at(0..kept.start);
            })?;
        }
    }
    reply.ok();
    Ok(())
}
