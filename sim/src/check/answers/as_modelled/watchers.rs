//! Compares the changes that a replica keeps for watchers with the effects of a write in the model.
//!
//! A watcher sees a key only as some whole command has left it, and it sees the last change of each.
//! `WatchGuarantees` checks that the replies to CHANGES are those of the replicas.

use driftless_core::store::{Change, ChangeKind, Store, Version};

use super::log::{Cause, Log};
use super::observers::{differences, show_key, show_value};
use super::stored::is_followed;
use crate::check::model::database::indexes::is_definition;
use crate::check::model::database::{Database, Place, Value};
use crate::check::watch_guarantees::show;

/// Judges the write of a step, unless the replica has forgotten its changes.
pub(super) fn check(log: &Log, step: usize, version: u64, store: &Store) -> Result<(), String> {
    let later = store.changes().since(Version(version - 1));
    let later = later.filter(|_| !log.steps[step].1.is_unsure);
    let (Some(later), Some(Cause::Writes(effects))) = (later, log.causes.get(&step)) else {
        return Ok(());
    };
    let changes: Vec<_> = later.take_while(|it| it.version.0 == version).collect();
    let wrong = |what: String| {
        let commands: Vec<_> = effects.iter().map(|it| it.request.to_string()).collect();
        Err(format!("watchers see {what}; the write is `{}`", commands.join("; ")))
    };
    for change in changes.iter().filter(|it| is_followed(&place_of(it))) {
        // A write first removes what has expired, so its keys may show as it has found them.
        let is_overdue = change.kind != ChangeKind::Set && change.kind != ChangeKind::Expiry;
        let found = effects.iter().map(|it| &it.before).filter(|_| is_overdue);
        let mut states = effects.iter().map(|it| &it.after).chain(found);
        if !effects.is_empty() && !states.any(|state| shows(change, state)) {
            return wrong(format!("{}, which no command has left", show(change)));
        }
    }
    let Some((first, last)) = effects.first().zip(effects.last()) else { return Ok(()) };
    for place in differences(&first.before, &last.after).filter(|it| !is_definition(it)) {
        let concerns = |it: &&Change<'_>| {
            it.key.keyspace.0 == place.0
                && (it.kind == ChangeKind::Cleared || it.key.name == place.1)
        };
        let is_shown = changes.iter().rfind(concerns).is_some_and(|it| match it.kind {
            ChangeKind::Cleared => last.after.get(place).is_none(),
            _ => shows(it, &last.after),
        });
        if is_followed(place) && !is_shown {
            let value = show_value(&last.after, place);
            return wrong(format!("no last change of {} to `{value}`", show_key(place)));
        }
    }
    Ok(())
}

fn place_of(change: &Change<'_>) -> Place {
    (change.key.keyspace.0, change.key.name.to_vec())
}

/// Whether a change describes its key in a state. A long value may be left out.
fn shows(change: &Change<'_>, state: &Database) -> bool {
    let Some(item) = state.get(&place_of(change)) else {
        return matches!(
            change.kind,
            ChangeKind::Removed | ChangeKind::Expired | ChangeKind::Cleared
        );
    };
    let has = |right: &[u8]| change.value.is_none_or(|it| it.to_vec() == right);
    let has_value = match (change.kind, &item.value) {
        (ChangeKind::Set, Value::String(right)) => has(right),
        (ChangeKind::Edited, value) => has(value.type_name().as_bytes()),
        (kind, _) => kind == ChangeKind::Expiry,
    };
    has_value && change.expires_at.map(|at| at.0.cast_signed()) == item.deadline
}
