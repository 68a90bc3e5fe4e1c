//! Intersections, unions and differences of sets.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run, View};
use crate::command::spec::access::{ACCESS, OW, RO, UPDATE};
use crate::command::spec::flag::{DENYOOM, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Places, Spec};
use crate::command::texts;
use crate::command::types::numbers::{length, natural};
use crate::command::types::sets::row;
use crate::resp::{Args, Reply};
use crate::store::{Item, Items, Type};

/// The sets to combine.
const SOURCES: &[KeySpec] = &[KeySpec::rest(1, 1, RO | ACCESS)];
/// The key of the result, and the sets to combine.
const STORED: &[KeySpec] = &[KeySpec::one(1, OW | UPDATE), KeySpec::rest(2, 1, RO | ACCESS)];

const STORE_ARGUMENTS: &[Argument] =
    &[Argument::key("destination", 0), Argument::key("key", 1).multiple()];

const ANY_ORDER: &[&str] = &["nondeterministic_output_order"];

const INTERSECTING: &str =
    "O(N*M) where N is the number of members of the smallest set and M the number of sets.";
const SUBTRACTING: &str =
    "O(N*M) where N is the number of members of the first set and M the number of sets.";
const UNITING: &str = "O(N*log(N)) where N is the number of members of all sets.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("sdiff", -2, Run::Read(sdiff), READONLY)
        .keys(SOURCES)
        .tips(ANY_ORDER)
        .docs(
            "set",
            "1.0.0",
            "Returns the members of the first set that no other set has.",
            SUBTRACTING,
        )
        .arguments(&[KEY.multiple()]),
    row("sdiffstore", -3, Run::Write(sdiffstore), WRITE | DENYOOM)
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .keys(STORED)
        .docs(
            "set",
            "1.0.0",
            "Stores the members of the first set that no other set has.",
            SUBTRACTING,
        )
        .arguments(STORE_ARGUMENTS),
    row("sinter", -2, Run::Read(sinter), READONLY)
        .keys(SOURCES)
        .tips(ANY_ORDER)
        .docs("set", "1.0.0", "Returns the members that all sets have.", INTERSECTING)
        .arguments(&[KEY.multiple()]),
    row("sintercard", -3, Run::Read(sintercard), READONLY)
        .keys(&[KeySpec::new(Places::Counted(1), RO | ACCESS)])
        .docs("set", "7.0.0", "Counts the members that all sets have.", INTERSECTING)
        .arguments(&[
            Argument::integer("numkeys"),
            KEY.multiple(),
            Argument::integer("limit").after("LIMIT").optional(),
        ]),
    row("sinterstore", -3, Run::Write(sinterstore), WRITE | DENYOOM)
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .keys(&[KeySpec::one(1, OW | UPDATE), KeySpec::rest(2, 1, RO | ACCESS)])
        .docs("set", "1.0.0", "Stores the members that all sets have.", INTERSECTING)
        .arguments(STORE_ARGUMENTS),
    row("sunion", -2, Run::Read(sunion), READONLY)
        .keys(SOURCES)
        .tips(ANY_ORDER)
        .docs("set", "1.0.0", "Returns the members that any of the sets has.", UNITING)
        .arguments(&[KEY.multiple()]),
    row("sunionstore", -3, Run::Write(sunionstore), WRITE | DENYOOM)
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .keys(STORED)
        .docs("set", "1.0.0", "Stores the members that any of the sets has.", UNITING)
        .arguments(STORE_ARGUMENTS),
];

/// Combines sets, of which some may be missing, into different members.
type Combine = for<'s> fn(Vec<Option<Items<'s>>>) -> Vec<Item<'s>>;

/// The names of the sets from position `first` on. Behind the first set, a name counts once: its
/// repeats change no result, but would cost time and memory.
fn sources<'a>(args: &Args<'a>, first: usize) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    let mut names = args.iter().skip(first);
    let mut seen = BTreeSet::new();
    names.next().into_iter().chain(names.filter(move |name| seen.insert(*name)))
}

/// The number of members that a command may visit.
fn steps_of(sets: &[Option<Items<'_>>]) -> usize {
    sets.iter().flatten().map(|set| set.len()).sum()
}

fn difference(sets: Vec<Option<Items<'_>>>) -> Vec<Item<'_>> {
    let mut sets = sets.into_iter();
    let first = sets.next().flatten();
    let others: Vec<_> = sets.flatten().collect();
    let alone = |member: &Item<'_>| others.iter().all(|other| other.find(member).is_none());
    first.into_iter().flat_map(Items::read).filter(alone).collect()
}

fn intersection(sets: Vec<Option<Items<'_>>>) -> Vec<Item<'_>> {
    common(sets).collect()
}

fn union(sets: Vec<Option<Items<'_>>>) -> Vec<Item<'_>> {
    let mut members = concatenation(sets);
    members.sort_unstable();
    members.dedup();
    members
}

/// The members of one set after those of the other, with repeats.
fn concatenation(sets: Vec<Option<Items<'_>>>) -> Vec<Item<'_>> {
    sets.into_iter().flatten().flat_map(Items::read).collect()
}

/// The members that all sets have. Looks for those of the smallest set in the others.
fn common(sets: Vec<Option<Items<'_>>>) -> impl Iterator<Item = Item<'_>> {
    let all: Option<Vec<_>> = sets.into_iter().collect();
    let mut sets = all.unwrap_or_default();
    sets.sort_by_cached_key(|set| set.len());
    let others = sets.split_off(sets.len().min(1));
    let shared = move |member: &Item<'_>| others.iter().all(|other| other.find(member).is_some());
    sets.into_iter().flat_map(Items::read).filter(shared)
}

/// SDIFF key [key ...].
fn sdiff<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    show(difference, args, view, reply)
}

/// SINTER key [key ...].
fn sinter<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    show(intersection, args, view, reply)
}

/// SUNION key [key ...].
fn sunion<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    show(union, args, view, reply)
}

fn show<'a>(combine: Combine, args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let sets = sources(args, 1).map(|name| view.look_items(name, Type::Set));
    let sets = sets.collect::<Result<Vec<_>, _>>()?;
    view.afford(steps_of(&sets))?;
    let members = combine(sets);
    reply.set(members.len());
    for member in &members {
        reply.bulk(member);
    }
    Ok(())
}

/// SDIFFSTORE destination key [key ...].
fn sdiffstore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    store(difference, args, apply, reply)
}

/// SINTERSTORE destination key [key ...].
fn sinterstore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    store(intersection, args, apply, reply)
}

/// SUNIONSTORE destination key [key ...].
fn sunionstore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    // The new set drops repeats, and is filled fastest in the order that sets have already.
    store(concatenation, args, apply, reply)
}

/// The destination may be one of the sets, so it changes only once the result is complete.
fn store<'a>(
    combine: Combine,
    args: &Args<'a>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let mut keys = apply.keys()?;
    let sets = sources(args, 2).map(|name| keys.items(name, Type::Set));
    let sets = sets.collect::<Result<Vec<_>, _>>()?;
    keys.afford(steps_of(&sets))?;
    let members = combine(sets);
    let result = keys.collect(Type::Set, members.into_iter())?;
    keys.replace(args.at(1), &result, reply);
    Ok(())
}

/// SINTERCARD numkeys key [key ...] [LIMIT limit].
fn sintercard<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let count = natural(args.at(1)).filter(|&count| count > 0);
    let count = count.ok_or("ERR numkeys should be greater than 0")?;
    if count > args.len() - 2 {
        return Err("ERR Number of keys can't be greater than number of args".into());
    }
    let mut limit = 0;
    let mut at = 2 + count;
    while let Some(option) = args.get(at) {
        let value = args.get(at + 1).filter(|_| option.eq_ignore_ascii_case(b"LIMIT"));
        limit = natural(value.ok_or(texts::SYNTAX)?).ok_or("ERR LIMIT can't be negative")?;
        at += 2;
    }
    let sets = args.iter().skip(2).take(count).map(|name| view.look_items(name, Type::Set));
    let sets = sets.collect::<Result<Vec<_>, _>>()?;
    view.afford(steps_of(&sets))?;
    let members = common(sets);
    let max = if limit == 0 { usize::MAX } else { limit };
    reply.integer(length(members.take(max).count()));
    Ok(())
}
