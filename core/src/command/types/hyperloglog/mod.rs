//! Estimates of the number of different elements: PFADD, PFCOUNT and PFMERGE.
//!
//! The value is a string with the bytes that Redis documents, so it can travel between both.
//! Redis's PFCOUNT stores its result in that string. Here it is a read, and the store keeps the
//! result aside.

mod estimate;
mod sketch;
mod sparse;

use alloc::vec;
use alloc::vec::Vec;

use crate::command::cost::Growth;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::spec::access::{ACCESS, INSERT, RO, RW};
use crate::command::spec::category::HYPERLOGLOG;
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Spec};
use crate::command::types::hyperloglog::estimate::{REGISTERS, estimate, register_of};
use crate::command::types::hyperloglog::sketch::Sketch;
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::Value;

const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags).categories(HYPERLOGLOG).level(Level::FURTHER_COMMANDS)
}

const EACH_KEY: &str = "O(N) where N is the number of keys.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("pfadd", -2, Run::Write(pfadd), WRITE | DENYOOM | FAST)
        .merges(Merging::Refused(Reason::Accumulates))
        .keys(&[KeySpec::one(1, RW | INSERT)])
        .docs(
            "hyperloglog",
            "2.8.9",
            "Adds elements to a HyperLogLog. Creates it if the key does not exist.",
            "O(1) for each element.",
        )
        .arguments(&[KEY, Argument::string("element").optional().multiple()]),
    row("pfcount", -2, Run::Read(pfcount), READONLY)
        .keys(&[KeySpec::rest(1, 1, RO | ACCESS)])
        .docs(
            "hyperloglog",
            "2.8.9",
            "Estimates the number of different elements that were added to some keys.",
            EACH_KEY,
        )
        .arguments(&[KEY.multiple()]),
    row("pfmerge", -2, Run::Write(pfmerge), WRITE | DENYOOM)
        .growing(Growth::Claimed)
        .rereading()
        .merges(Merging::Refused(Reason::Copies))
        .event("pfadd")
        .keys(&[KeySpec::one(1, RW | ACCESS | INSERT), KeySpec::rest(2, 1, RO | ACCESS)])
        .docs("hyperloglog", "2.8.9", "Adds the elements of other keys to a HyperLogLog.", EACH_KEY)
        .arguments(&[
            Argument::key("destkey", 0),
            Argument::key("sourcekey", 1).optional().multiple(),
        ]),
];

/// To read all registers of a key takes as long as to visit this many items.
const MERGE_STEPS: usize = 32;
/// To find one register of a sparse value does.
const RAISE_STEPS: usize = 4;

/// The value of a key, if it exists.
fn sketch_of(value: Option<Value<'_>>) -> Result<Option<Sketch<'_>>, Stop<'static>> {
    value.map(|value| Ok(Sketch::parse(value.text()?)?)).transpose()
}

/// PFADD key [element ...].
fn pfadd<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let old = sketch_of(keys.get(args.at(1)))?;
    keys.afford(args.len() * RAISE_STEPS)?;
    let mut changed = old.is_none();
    let mut sketch = old.unwrap_or_default();
    for (register, rank) in args.iter().skip(2).map(register_of) {
        changed |= sketch.raise(register, rank)?;
    }
    if changed {
        store(&sketch.into_changed_bytes(), args.at(1), &mut keys)?;
    }
    reply.integer(changed.into());
    Ok(())
}

/// PFCOUNT key [key ...].
fn pfcount<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    view.afford(args.len() * MERGE_STEPS)?;
    if args.len() == 2 {
        return count_one(args.at(1), view, reply);
    }
    let mut ranks = vec![0; REGISTERS];
    for name in args.iter().skip(1) {
        if let Some(sketch) = sketch_of(view.look(name)?)? {
            sketch.merge_into(&mut ranks)?;
        }
    }
    reply.integer(estimate(&ranks));
    Ok(())
}

/// The count of one key is often read more often than it changes.
fn count_one(name: &[u8], view: &View<'_>, reply: &mut Reply<'_>) -> Done<'static> {
    let sketch = sketch_of(view.look(name)?)?.unwrap_or_default();
    if let Some(count) = sketch.cached() {
        reply.count(count);
        return Ok(());
    }
    let count = || sketch.ranks().map(|ranks| estimate(&ranks));
    reply.integer(view.store.memoized(sketch.bytes(), count)?);
    Ok(())
}

/// PFMERGE destkey [sourcekey ...].
fn pfmerge<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    keys.afford(args.len() * MERGE_STEPS)?;
    let mut ranks = vec![0; REGISTERS];
    let mut is_dense = false;
    for name in args.iter().skip(1) {
        if let Some(sketch) = sketch_of(keys.get(name))? {
            sketch.merge_into(&mut ranks)?;
            is_dense |= sketch.is_dense();
        }
    }
    let mut merged = sketch_of(keys.get(args.at(1)))?.unwrap_or_default();
    if is_dense {
        merged.set_dense(&ranks);
    } else {
        let raised: Vec<_> = ranks.into_iter().enumerate().filter(|(_, rank)| *rank > 0).collect();
        keys.afford(raised.len() * RAISE_STEPS)?;
        for (register, rank) in raised {
            merged.raise(register, rank)?;
        }
    }
    store(&merged.into_changed_bytes(), args.at(1), &mut keys)?;
    reply.ok();
    Ok(())
}

/// Sets a key, which keeps its deadline. It claims the bytes by which its value grows.
fn store(bytes: &[u8], name: &[u8], keys: &mut Keys<'_>) -> Done<'static> {
    let old = keys.get(name);
    let (len, deadline) = old.map_or((0, None), |old| (old.content.bytes(), old.expires_at));
    keys.budget.claim(bytes.len().saturating_sub(len))?;
    keys.set(name, bytes, deadline);
    Ok(())
}
