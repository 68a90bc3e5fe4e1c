//! Compares the changes that a replica keeps for watchers with the effects of a write in the model.
//!
//! A watcher sees a key only as a whole command has left it, and it sees each key's last change.
//! `WatchGuarantees` checks that the replies to CHANGES are those of the replicas.

use driftless_core::store::ChangeKind::{Cleared, Edited, Expired, Expiry, Removed, Set};
use driftless_core::store::{Change, Store, Version};

use super::log::{Cause, Log};
use super::observers::{differences, key_at, show_key, show_value};
use super::state::{Effect, State};
use super::stored::is_followed;
use crate::check::model::database::indexes::is_definition;
use crate::check::model::database::{Database, Place, Value};
use crate::check::observe::Moment;
use crate::check::watch_guarantees::show;
use crate::coverage::excuse::Excuse;

/// Judges the write of a step, unless the replica has forgotten its changes.
pub(super) fn check(log: &Log, step: usize, version: u64, store: &Store) -> Result<(), String> {
    let later = store.changes().since(Version(version - 1));
    let later = later.filter(|_| !log.steps[step].1.is_unsure);
    let (Some(later), Some(Cause::Writes(effects))) = (later, log.causes.get(&step)) else {
        return Ok(());
    };
    let Some((first, last)) = effects.first().zip(effects.last()) else { return Ok(()) };
    let changes: Vec<_> = later.take_while(|it| it.version.0 == version).collect();
    let wrong = |what: String| {
        let commands: Vec<_> = effects.iter().map(|it| it.request.to_string()).collect();
        Err(format!("watchers see {what}; the write is `{}`", commands.join("; ")))
    };
    // The write set of a transaction across partitions may work on copies of other keys.
    let is_own = |place: &Place| {
        let home = log.partitioning.map(|all| all.home_of(key_at(place)));
        is_followed(place) && !is_definition(place) && home == Some(log.id)
    };
    for change in changes.iter().filter(|it| it.kind != Cleared && is_own(&place_of(it))) {
        // A write first removes what has expired, so its keys may show as it has found them.
        let is_overdue = !matches!(change.kind, Set | Expiry);
        let explains = |it: &Effect| {
            let times = it.request.keys().iter().filter(|it| *it == change.key.name).count();
            // HSETEX sets its fields even if their deadline has passed, and then deletes them.
            let name = it.request.spec.name;
            let is_twice = name.contains("mset") && times > 1 || name == "hsetex" && is_overdue;
            shows(change, &it.after) || is_overdue && shows(change, &it.before) || is_twice
        };
        if !effects.iter().any(explains) {
            return wrong(format!("{}, which no command has left", show(change)));
        }
    }
    for place in differences(&first.before, &last.after).filter(|it| is_own(it)) {
        let mut own = changes.iter().filter(|it| it.key.keyspace.0 == place.0);
        let latest = own.rfind(|it| it.kind == Cleared || it.key.name == place.1);
        let is_gone = last.after.get(place).is_none();
        let ends_key =
            |it: &Change<'_>| it.kind == Cleared || ends_with_expired_fields(it, log, step, store);
        if !latest.is_some_and(|it| shows(it, &last.after) || is_gone && ends_key(it)) {
            let value = show_value(&last.after, place);
            return wrong(format!("no last change of {} to `{value}`", show_key(place)));
        }
    }
    Ok(())
}

/// Whether an edit has left a hash only its expired fields. As in Redis, their removal ends it.
/// So the replica must still have the hash, or have told watchers of a later change.
fn ends_with_expired_fields(edit: &Change<'_>, log: &Log, step: usize, store: &Store) -> bool {
    let place = place_of(edit);
    let expires_field = |[(_, before), (_, after)]: &[(Moment, State); 2]| {
        let Some(Value::Hash(fields)) = before.database.get(&place).map(|it| &it.value) else {
            return false;
        };
        fields.values().any(|field| field.deadline.is_some_and(|at| at <= after.now))
    };
    let follows = |it: Change<'_>| {
        it.key == edit.key || it.kind == Cleared && it.key.keyspace == edit.key.keyspace
    };
    let mut later = store.changes().since(edit.version).into_iter().flatten();
    let has_key = |[_, (_, after)]: &&[(Moment, State); 2]| after.database.get(&place).is_some();
    let mut since_creation = log.steps[..step].array_windows().rev().take_while(has_key);
    let is_left = edit.kind == Edited
        && since_creation.any(expires_field)
        && (store.get(edit.key).is_some() || later.any(follows));
    Excuse::ExpiredFieldsLeft.count_if(is_left)
}

fn place_of(change: &Change<'_>) -> Place {
    (change.key.keyspace.0, change.key.name.to_vec())
}

/// Whether a change describes its key in a state. A long value may be left out.
fn shows(change: &Change<'_>, state: &Database) -> bool {
    let Some(item) = state.get(&place_of(change)) else {
        return matches!(change.kind, Removed | Expired);
    };
    let has = |right: &[u8]| change.value.is_none_or(|it| it.to_vec() == right);
    let has_value = match (change.kind, &item.value) {
        (Set, Value::String(right)) => has(right),
        (Edited, value) => has(value.type_name().as_bytes()),
        (kind, _) => kind == Expiry,
    };
    has_value && change.expires_at.map(|at| at.0.cast_signed()) == item.deadline
}
