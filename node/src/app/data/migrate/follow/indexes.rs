//! Gives the target the search indexes and aliases of the source.
//!
//! These commands cannot be part of a transaction, so each step can be repeated. An index that
//! cannot be copied in full stops the follower, unless the operator skips it. The checkpoint then
//! remembers it, for a restart and for the cutover.

use std::collections::BTreeSet;
use std::{io, slice};

use driftless::indexes::{Change, ELSEWHERE, Index, UNDECODED, UNNAMED, position_behind, shown};

use super::target::Target;
use crate::app::connect::resp::Connection;
use crate::app::data::indexes::{self, Listing, Skips, named};
use crate::app::data::migrate::is_transient;
use crate::app::data::migrate::shard::Shard;

/// The warnings so far. Each shard and each scan would repeat them.
#[derive(Debug, Default)]
pub(super) struct Warnings(BTreeSet<String>);

impl Warnings {
    const MAX_KEPT: usize = 1_000;

    pub(super) fn show(&mut self, text: String) {
        if !self.0.contains(&text) {
            eprintln!("Warning: {text}");
        }
        if self.0.len() < Self::MAX_KEPT {
            self.0.insert(text);
        }
    }
}

/// Applies a command of a shard's stream, which has selected a keyspace. The checkpoint has the
/// shard at the place `at`, and stands right before the command.
pub(super) fn apply(
    change: &Change,
    (at, shard): (usize, &Shard),
    keyspace: u64,
    target: &mut Target,
) -> io::Result<()> {
    match change {
        Change::Create(index) if index.is_unnamed() => match listed(shard) {
            Some(wanted) => mirror(Listing::Shown(wanted), target),
            None => put(index, target),
        },
        Change::Create(index) if keyspace != 0 => {
            put(&Index::left_out(&index.name, ELSEWHERE), target)
        }
        Change::Create(index) => put(index, target),
        Change::Extend { name, .. } if is_lost(name, target) => Ok(()),
        Change::Extend { name, fields } => {
            let present = target.retry(indexes::list)?.into_known();
            let old = position_behind(&present, name).map(|found| &present[found]);
            old.map_or(Ok(()), |old| change_to(&old.with_fields(fields), target))
        }
        Change::Spoil(index) => {
            change_to(&Index { name: own_name(&index.name, target)?, ..index.clone() }, target)
        }
        Change::Drop { name, deletes_keys } => drop_index(name, *deletes_keys, (at, shard), target),
        Change::Alias { alias, index: Some(name) } => move_alias(alias, name, target),
        Change::Alias { alias, index: None } => remove_alias(alias, target),
        Change::LeftOut(warning) => {
            target.warnings.show(warning.clone());
            Ok(())
        }
    }
}

/// Fails if an index is left out, and the operator has not agreed to that, now or at an earlier
/// start.
pub(super) fn check(wanted: &[Index], target: &Target) -> io::Result<()> {
    let earlier = target.checkpoint().lost_indexes.names.iter().filter(|name| *name != UNNAMED);
    let skips = Skips { names: earlier.chain(&target.skips.names).cloned().collect() };
    let is_new = |index: &&Index| !(index.is_unnamed() && is_lost(&index.name, target));
    skips.check(&wanted.iter().filter(is_new).cloned().collect::<Vec<_>>())
}

/// The same for all that a shard lists. So a scan need not copy all keys to find that out.
pub(super) fn check_shard(shard: &Shard, target: &Target) -> io::Result<()> {
    let listing = shard.contact().and_then(|mut it| indexes::list_of_source(&mut it.connection));
    check(&listing.map_err(|error| shard.blame(&error))?.into_known(), target)
}

/// Creates or replaces indexes. One whose aliases are known keeps no others.
pub(super) fn put_all(wanted: &[Index], target: &mut Target) -> io::Result<()> {
    check(wanted, target)?;
    wanted.iter().try_for_each(|index| put(index, target))?;
    let is_known = |index: &Index| index.definition.is_ok() && index.aliases.is_some();
    if !wanted.iter().any(is_known) {
        return Ok(());
    }
    for copy in target.retry(indexes::list)?.into_known() {
        let Some(index) = named(wanted, &copy.name).filter(|it| is_known(it)) else { continue };
        let mut surplus = copy.known_aliases().filter(|alias| !index.has_alias(alias));
        surplus.try_for_each(|alias| remove_alias(alias, target))?;
    }
    Ok(())
}

/// Drops all indexes with other names. So one that is left out can be made by hand.
pub(super) fn keep_only(wanted: &[Index], target: &mut Target) -> io::Result<()> {
    if wanted.iter().any(Index::is_unnamed) {
        return Ok(());
    }
    let names: BTreeSet<_> = wanted.iter().map(|index| shown(&index.name)).collect();
    target.note_indexes(|lost| lost.names.retain(|name| names.contains(name)))?;
    let mut present = target.retry(indexes::list)?.into_known();
    present.retain(|index| named(wanted, &index.name).is_none());
    present.iter().try_for_each(|index| remove(&index.name, false, target))
}

/// Makes the indexes of the target those that the source has listed.
pub(super) fn mirror(listing: Listing, target: &mut Target) -> io::Result<()> {
    let Listing::Shown(wanted) = listing else { return Ok(()) };
    // A follower that was fenced off stops here.
    target.verify()?;
    check(&wanted, target)?;
    keep_only(&wanted, target)?;
    put_all(&wanted, target)
}

/// Asks the source for the indexes and definitions that its snapshot does not reveal. If they have
/// changed since, the stream repeats that.
///
/// It always asks, because a record of an unknown module may hide indexes too.
pub(super) fn complete(found: &mut Vec<Index>, shard: &Shard) {
    let Some(listed) = listed(shard) else { return };
    found.retain(|index| !index.is_unnamed());
    for index in listed {
        match found.iter_mut().find(|it| it.name == index.name) {
            None => found.push(index),
            Some(known) if known.definition == Err(UNDECODED.to_owned()) => *known = index,
            Some(_) => (),
        }
    }
}

/// A sentence for each index of the source that the target lacks, unless the cutover skips it. One
/// of the same name counts as its copy, because it was made by hand.
pub(super) fn losses(target: &mut Target) -> io::Result<Vec<String>> {
    let mut names = target.checkpoint().lost_indexes.names.clone();
    names.retain(|name| !target.skips.has(name));
    if !names.is_empty() {
        for index in target.retry(indexes::list)?.into_known() {
            names.remove(&shown(&index.name));
        }
    }
    let sentence = |name: &String| match name.as_str() {
        UNNAMED => {
            "the source may have search indexes that it has not named to the follower".into()
        }
        _ => format!("the target lacks the index \"{name}\""),
    };
    Ok(names.iter().map(sentence).collect())
}

/// The indexes of a shard, if it names them.
fn listed(shard: &Shard) -> Option<Vec<Index>> {
    let listing = shard.contact().and_then(|mut it| indexes::list_of_source(&mut it.connection));
    let Ok(Listing::Shown(listed)) = listing else { return None };
    (!listed.iter().any(Index::is_unnamed)).then_some(listed)
}

fn is_lost(name: &[u8], target: &Target) -> bool {
    target.checkpoint().lost_indexes.names.contains(&shown(name))
}

/// The name of the index that a command of the stream means. It may have used an alias.
fn own_name(name: &[u8], target: &mut Target) -> io::Result<Vec<u8>> {
    let present = target.retry(indexes::list)?.into_known();
    let at = position_behind(&present, name).filter(|_| !is_lost(name, target));
    Ok(at.map_or(name, |at| &present[at].name).to_vec())
}

/// Follows a drop. Redis propagates the name that its client has typed, which may be an alias.
/// Early releases propagate DD too, while later ones send a DEL for each key.
fn drop_index(
    name: &[u8],
    deletes_keys: bool,
    (at, shard): (usize, &Shard),
    target: &mut Target,
) -> io::Result<()> {
    // After a restart, the name may lead to an alias that the dropped index has hidden.
    let noted = target.checkpoint().dropping.get(&at).cloned();
    let own = noted.map_or_else(|| own_name(name, target), Ok)?;
    // Each shard sends the drop, and the stream of another one may be far ahead.
    let may_be_repeated = own != name && target.checkpoint().shards.len() > 1;
    let is_listed = || listed(shard).is_some_and(|all| named(&all, &own).is_some());
    // The list is ahead of the stream, so it cannot show that keys have to go.
    if may_be_repeated && (deletes_keys || is_listed()) {
        let [name, own] = [name, &own].map(shown);
        target.warnings.show(format!(
            "a shard has dropped \"{name}\", which is an alias of \"{own}\" here. It may still have \
             that index, so the index and its keys stay"
        ));
        return Ok(());
    }
    target.note_drop(at, &own)?;
    remove(&own, deletes_keys, target)
}

/// An index that cannot get an alias is left out from now on.
fn move_alias(alias: &[u8], name: &[u8], target: &mut Target) -> io::Result<()> {
    let outcome = attempt(target, |connection| indexes::move_alias(connection, alias, name))?;
    let Err(why) = outcome else { return Ok(()) };
    change_to(&Index::left_out(name, &why), target)?;
    // It must not go on naming its former index.
    remove_alias(alias, target)
}

fn remove_alias(alias: &[u8], target: &mut Target) -> io::Result<()> {
    if let Err(why) = attempt(target, |connection| indexes::remove_alias(connection, alias))? {
        target.warnings.show(format!("cannot remove {why}"));
    }
    Ok(())
}

/// Follows a change of an index. If that is left out from now on, its copy must not stay.
fn change_to(index: &Index, target: &mut Target) -> io::Result<()> {
    if index.definition.is_err() && !is_lost(&index.name, target) {
        check(slice::from_ref(index), target)?;
        remove(&index.name, false, target)?;
    }
    put(index, target)
}

fn put(index: &Index, target: &mut Target) -> io::Result<()> {
    let refusal = attempt(target, |connection| indexes::replace(connection, index))?;
    let index = refusal.map_or_else(|why| Index::left_out(&index.name, &why), |()| index.clone());
    let Some(warning) = index.warning() else {
        return target.note_indexes(|lost| _ = lost.names.remove(&shown(&index.name)));
    };
    check(slice::from_ref(&index), target)?;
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
