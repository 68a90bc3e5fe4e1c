//! Sets.

use alloc::vec::Vec;

use crate::command::choice;
use crate::command::cost::Growth;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run, View};
use crate::command::scan::{SCAN_ITEMS, scan_items};
use crate::command::spec::access::{ACCESS, DELETE, INSERT, RO, RW};
use crate::command::spec::category::SET;
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, ONLY_KEY, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::{integer, length, natural};
use crate::resp::{Args, Reply};
use crate::store::{Edit, EventClass, Item, Items, Type};

/// A command on sets.
pub(in crate::command) const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags).categories(SET)
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("sadd", -3, Run::Write(sadd), WRITE | DENYOOM | FAST)
        .merges(Merging::Assign)
        .keys(&[KeySpec::one(1, RW | INSERT)])
        .docs(
            "set",
            "1.0.0",
            "Adds members to a set. Creates the set if the key does not exist.",
            "O(1) for each member.",
        )
        .arguments(&[KEY, Argument::string("member").multiple()]),
    row("scard", 2, Run::Read(scard), READONLY | FAST)
        .keys(&[KeySpec::one(1, RO)])
        .docs("set", "1.0.0", "Returns the number of members of a set.", "O(1)")
        .arguments(ONLY_KEY),
    row("sismember", 3, Run::Read(sismember), READONLY | FAST)
        .keys(&[KeySpec::one(1, RO)])
        .docs("set", "1.0.0", "Returns whether a set has a member.", "O(1)")
        .arguments(&[KEY, Argument::string("member")]),
    row("smembers", 2, Run::Read(smembers), READONLY)
        .keys(TAKE)
        .tips(&["nondeterministic_output_order"])
        .docs("set", "1.0.0", "Returns all members of a set.", "O(N) where N is their number.")
        .arguments(ONLY_KEY),
    row("smismember", -3, Run::Read(smismember), READONLY | FAST)
        .keys(TAKE)
        .docs(
            "set",
            "6.2.0",
            "Returns which of some values are members of a set.",
            "O(N) where N is the number of values.",
        )
        .arguments(&[KEY, Argument::string("member").multiple()]),
    row("smove", 4, Run::Write(smove), WRITE | FAST).growing(Growth::Arguments)
        .merges(Merging::Assign)
        .keys(&[KeySpec::one(1, RW | ACCESS | DELETE), KeySpec::one(2, RW | INSERT)])
        .docs("set", "1.0.0", "Moves a member from one set to another.", "O(1)")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::string("member"),
        ]),
    row("spop", -2, Run::Write(spop), WRITE | FAST).returning()
        .merges(Merging::Refused(Reason::Takes))
        .keys(&[KeySpec::one(1, RW | ACCESS | DELETE)])
        .tips(&["nondeterministic_output"])
        .docs(
            "set",
            "1.0.0",
            "Removes random members from a set, and returns them. Deletes the key with the last one.",
            "O(N) where N is the number of returned members.",
        )
        .arguments(&[KEY, Argument::integer("count").optional()]),
    row("srandmember", -2, Run::Read(srandmember), READONLY)
        .random()
        .keys(TAKE)
        .tips(&["nondeterministic_output"])
        .docs(
            "set",
            "1.0.0",
            "Returns random members of a set. With a negative count, they may repeat.",
            "O(N) where N is the number of returned members.",
        )
        .arguments(&[KEY, Argument::integer("count").optional()]),
    row("srem", -3, Run::Write(srem), WRITE | FAST)
        .merges(Merging::Assign)
        .keys(&[KeySpec::one(1, RW | DELETE)])
        .docs(
            "set",
            "1.0.0",
            "Removes members from a set. Deletes the key with the last one.",
            "O(1) for each member.",
        )
        .arguments(&[KEY, Argument::string("member").multiple()]),
    row("sscan", -3, Run::Read(sscan), READONLY)
        .keys(TAKE)
        .tips(&["nondeterministic_output"])
        .docs(
            "set",
            "2.8.0",
            "Visits some members of a set, from a cursor on.",
            "O(1) for each call, O(N) for all N members.",
        )
        .arguments(SCAN_ITEMS),
];

/// SADD key member [member ...].
fn sadd<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let added = apply.keys()?.edit(args.at(1), Type::Set, |set| {
        let added = args.iter().skip(2).filter(|member| add(set, member));
        added.count()
    })?;
    reply.integer(length(added));
    Ok(())
}

/// Adds a member. Returns whether it is new.
fn add(set: &mut Edit<'_>, member: &[u8]) -> bool {
    let mut new = false;
    set.put_if(member, |old| {
        new = old.is_none();
        new
    });
    new
}

/// SCARD key.
fn scard<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let set = view.look_items(args.at(1), Type::Set)?;
    reply.integer(length(set.map_or(0, Items::len)));
    Ok(())
}

/// SISMEMBER key member.
fn sismember<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let set = view.look_items(args.at(1), Type::Set)?;
    reply.integer(set.is_some_and(|set| set.find(args.at(2)).is_some()).into());
    Ok(())
}

/// SMEMBERS key.
fn smembers<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let Some(set) = view.look_items(args.at(1), Type::Set)? else {
        reply.set(0);
        return Ok(());
    };
    view.afford(set.len())?;
    reply.set(set.len());
    set.read().for_each(|member| reply.bulk(&member));
    Ok(())
}

/// SMISMEMBER key member [member ...].
fn smismember<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let set = view.look_items(args.at(1), Type::Set)?;
    reply.array(args.len() - 2);
    for member in args.iter().skip(2) {
        reply.integer(set.is_some_and(|set| set.find(member).is_some()).into());
    }
    Ok(())
}

/// SMOVE source destination member.
fn smove<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let from = args.at(1);
    let to = args.at(2);
    let member = args.at(3);
    let mut keys = apply.keys()?;
    let Some(source) = keys.items(from, Type::Set)? else {
        reply.integer(0);
        return Ok(());
    };
    let moves = source.find(member).is_some();
    keys.items(to, Type::Set)?;
    if moves && from != to {
        keys.edit_as("srem", from, Type::Set, |set| set.remove(member))?;
        keys.edit_as("sadd", to, Type::Set, |set| add(set, member))?;
    }
    reply.integer(moves.into());
    Ok(())
}

/// SPOP key [count].
fn spop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let count = match given_count(args)? {
        Some(count) => Some(natural(count).ok_or(texts::NOT_POSITIVE)?),
        None => None,
    };
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let set = keys.items(name, Type::Set)?;
    keys.afford(set.map_or(0, Items::len).min(count.unwrap_or(1)))?;
    let seed = keys.seed();
    let popped = set.map_or_default(|set| choose(set, count.unwrap_or(1), seed));
    keys.budget.claim_each(|| popped.iter().map(Item::as_ref))?;
    match count {
        Some(_) => reply.set(popped.len()),
        None if popped.is_empty() => reply.null(),
        None => {}
    }
    for member in &popped {
        reply.bulk(member);
    }
    if popped.is_empty() {
        return Ok(());
    }
    if set.is_some_and(|set| set.len() == popped.len()) {
        keys.note(EventClass::Set, "spop", keys.key(name));
        keys.remove(name);
        return Ok(());
    }
    let popped: Vec<_> = popped.iter().map(|member| member.to_vec()).collect();
    keys.edit(name, Type::Set, |set| {
        for member in &popped {
            set.remove(member);
        }
    })?;
    Ok(())
}

/// The count behind the key, if there is one.
fn given_count<'a>(args: &Args<'a>) -> Result<Option<&'a [u8]>, &'static str> {
    if args.len() > 3 { Err(texts::SYNTAX) } else { Ok(args.get(2)) }
}

/// `count` different members, or all if there are no more.
fn choose(set: Items<'_>, count: usize, seed: u64) -> Vec<Item<'_>> {
    let len = set.len();
    if count >= len {
        return set.read().collect();
    }
    let ranks = choice::different(len, count, seed);
    ranks.into_iter().filter_map(|rank| set.read_at(rank)).collect()
}

/// SRANDMEMBER key [count].
fn srandmember<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let count = given_count(args)?.map(integer).transpose()?;
    if count == Some(i64::MIN) {
        return Err(texts::NOT_NEGATABLE.into());
    }
    let set = view.look_items(args.at(1), Type::Set)?;
    let seed = view.reading.seed;
    let number = usize::try_from(count.unwrap_or(1).unsigned_abs()).unwrap_or(usize::MAX);
    let all =
        if count.is_some_and(|count| count < 0) { usize::MAX } else { set.map_or(0, Items::len) };
    view.afford(number.min(all))?;
    let chosen: Vec<_> = match set {
        None => Vec::new(),
        Some(set) if count.is_some_and(|count| count < 0) => {
            choice::check_repeats(set, number)?;
            reply.array(number);
            for member in choice::any(set.len(), number, seed).filter_map(|rank| set.read_at(rank))
            {
                if reply.is_full() {
                    break;
                }
                reply.bulk(&member);
            }
            return Ok(());
        }
        Some(set) => choose(set, number, seed),
    };
    match count {
        Some(_) => reply.array(chosen.len()),
        None if chosen.is_empty() => reply.null(),
        None => {}
    }
    for member in &chosen {
        reply.bulk(member);
    }
    Ok(())
}

/// SREM key member [member ...].
fn srem<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let removed = apply.keys()?.edit(args.at(1), Type::Set, |set| {
        let removed = args.iter().skip(2).filter(|member| set.remove(member));
        removed.count()
    })?;
    reply.integer(length(removed));
    Ok(())
}

/// SSCAN key cursor [MATCH pattern] [COUNT count].
fn sscan<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let put = |member: &[u8], reply: &mut Reply<'_>| {
        reply.bulk(member);
        1
    };
    scan_items(args, view, Type::Set, |member| member, put, reply)
}
