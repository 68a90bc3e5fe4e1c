//! Gives the target the search indexes of the source.
//!
//! These commands cannot be part of a transaction, so each step can be repeated. An index that the
//! target refuses is named, and the keys are followed all the same. The checkpoint remembers it, so
//! that the cutover does not end as a success.

use std::collections::BTreeSet;
use std::io;

use driftless::indexes::{Change, Index, shown};

use super::target::Target;
use crate::app::indexes::{self, Listing, named};
use crate::app::migrate::checkpoint::LostIndexes;
use crate::app::migrate::is_transient;
use crate::app::migrate::shard::Shard;
use crate::app::resp::Connection;

/// The warnings so far. Each shard and each scan would repeat them.
#[derive(Debug, Default)]
pub(super) struct Warnings(BTreeSet<String>);

impl Warnings {
    const MOST_KEPT: usize = 1_000;

    pub(super) fn show(&mut self, text: String) {
        if !self.0.contains(&text) {
            eprintln!("Warning: {text}");
        }
        if self.0.len() < Self::MOST_KEPT {
            self.0.insert(text);
        }
    }
}

/// Applies a command of the stream.
pub(super) fn apply(change: &Change, target: &mut Target) -> io::Result<()> {
    match change {
        Change::Create(index) => put(index, target),
        Change::Extend { name, fields } => {
            let present = target.retry(indexes::list)?.into_known();
            let Some(old) = named(&present, name) else { return Ok(()) };
            let new = old.with_fields(fields);
            if new.definition.is_err() {
                remove(name, false, target)?;
            }
            put(&new, target)
        }
        Change::Drop { name, deletes_keys } => remove(name, *deletes_keys, target),
        Change::LeftOut(warning) => {
            target.warnings.show(warning.clone());
            Ok(())
        }
    }
}

/// Creates or replaces indexes.
pub(super) fn put_all(wanted: &[Index], target: &mut Target) -> io::Result<()> {
    wanted.iter().try_for_each(|index| put(index, target))
}

/// Drops all indexes with other names. So one that is left out can be made by hand.
pub(super) fn keep_only(wanted: &[Index], target: &mut Target) -> io::Result<()> {
    let names: BTreeSet<_> = wanted.iter().map(|index| shown(&index.name)).collect();
    target.note_indexes(|lost| {
        lost.names.retain(|name| names.contains(name));
        lost.has_unnamed = false;
    })?;
    let mut present = target.retry(indexes::list)?.into_known();
    present.retain(|index| named(wanted, &index.name).is_none());
    present.iter().try_for_each(|index| remove(&index.name, false, target))
}

/// Makes the indexes of the target those that the source has listed.
pub(super) fn mirror(listing: Listing, target: &mut Target) -> io::Result<()> {
    match listing {
        Listing::Shown(wanted) => {
            // A follower that was fenced off stops here.
            target.verify()?;
            keep_only(&wanted, target)?;
            put_all(&wanted, target)?;
        }
        Listing::Forbidden(why) => {
            target.warnings.show(format!("leaves out any search indexes: {why}"));
            target.note_indexes(|lost| lost.has_unnamed = true)?;
        }
        Listing::Absent => (),
    }
    Ok(())
}

/// Asks the source for the indexes and definitions that its snapshot does not reveal. If they have
/// changed since, the stream repeats that. Returns whether the source has listed its indexes.
///
/// It always asks, because a record of an unknown module may hide indexes too.
pub(super) fn complete(found: &mut Vec<Index>, shard: &Shard) -> bool {
    let listing = shard.contact().and_then(|mut it| indexes::list(&mut it.connection));
    let Ok(Listing::Shown(listed)) = listing else { return false };
    for index in listed {
        match found.iter_mut().find(|it| it.name == index.name) {
            None => found.push(index),
            Some(known) if known.definition.is_err() => *known = index,
            Some(_) => (),
        }
    }
    true
}

/// A sentence for each index of the source that the target lacks. One of the same name counts as
/// its copy, because it was made by hand.
pub(super) fn losses(target: &mut Target) -> io::Result<Vec<String>> {
    let LostIndexes { mut names, has_unnamed } = target.checkpoint().lost_indexes.clone();
    if !names.is_empty() {
        for index in target.retry(indexes::list)?.into_known() {
            names.remove(&shown(&index.name));
        }
    }
    let named = names.iter().map(|name| format!("the target lacks the index \"{name}\""));
    let unnamed = "the source may have search indexes that it has not named to the follower";
    Ok(named.chain(has_unnamed.then(|| unnamed.to_owned())).collect())
}

fn put(index: &Index, target: &mut Target) -> io::Result<()> {
    let refusal = attempt(target, |connection| indexes::replace(connection, index))?;
    let refused = refusal.err().and_then(|why| Index::left_out(&index.name, &why).warning());
    let Some(warning) = refused.or_else(|| index.warning()) else {
        return target.note_indexes(|lost| _ = lost.names.remove(&shown(&index.name)));
    };
    target.note_indexes(|lost| _ = lost.names.insert(shown(&index.name)))?;
    target.warnings.show(warning);
    Ok(())
}

fn remove(name: &[u8], deletes_keys: bool, target: &mut Target) -> io::Result<()> {
    let outcome = attempt(target, |connection| indexes::remove(connection, name, deletes_keys))?;
    let name = shown(name);
    target.note_indexes(|lost| _ = lost.names.remove(&name))?;
    let warning = match outcome {
        Err(why) => format!("cannot drop the index \"{name}\": {why}"),
        Ok(false) if deletes_keys => {
            format!("the target lacks the index \"{name}\", so keys that it covered may be left")
        }
        Ok(_) => return Ok(()),
    };
    target.warnings.show(warning);
    Ok(())
}

/// Repeats a step until it succeeds. The inner error is a refusal of the target.
fn attempt<T>(
    target: &mut Target,
    mut step: impl FnMut(&mut Connection) -> io::Result<T>,
) -> io::Result<Result<T, String>> {
    target.retry(|connection| match step(connection) {
        Err(error) if is_transient(&error) => Err(error),
        outcome => Ok(outcome.map_err(|error| error.to_string())),
    })
}
