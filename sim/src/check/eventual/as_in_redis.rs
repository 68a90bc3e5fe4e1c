//! **`AsInRedis`**: each command changes the view of its replica as Redis would, and a view always
//! shows what its records say (R8). So the records of a command mean what the command means. The
//! [model of all commands](crate::check::model::database) says what Redis would do.
//!
//! Finds: `TimeFromClockAlone`.

use std::rc::Rc;

use driftless_core::store::Type;
use driftless_core::{Key, NodeId, WallTime};

use super::ledger::Written;
use super::partition::Partition;
use super::shown::{Described, Shown};
use crate::check::as_modelled::Request;
use crate::check::cluster_view::Violations;
use crate::check::model::database::{self, Clock, Database, Expected, Field, Item, Keys, Value};

/// The name in violations.
pub(crate) const NAME: &str = "AsInRedis";

/// Compares the records that a replica holds of a key with what its view shows.
pub(super) fn check_view(
    partition: &Partition,
    (node, now): (NodeId, WallTime),
    key: Key<'_>,
    (records, shown): (Vec<&Written>, &Option<Shown>),
    found: &mut Violations,
) {
    let said = Shown::of_records(records, now);
    if said != *shown {
        let who = partition.who(node);
        let key = key.name.escape_ascii();
        let shown = Described(shown.as_ref());
        let said = Described(said.as_ref());
        found.report(NAME, || format!("{who}: \"{key}\" shows `{shown}` instead of `{said}`"));
    }
}

/// Checks a key before and after a command that ran alone in its turn. Returns the right reply.
pub(super) fn check_command(
    line: &str,
    now: WallTime,
    (before, after): (Option<&Shown>, Option<&Shown>),
    found: &mut Violations,
) -> Option<Expected> {
    let request = request_of(line)?;
    let [name] = request.keys().try_into().ok()?;
    // The caller has looked up the first argument.
    let place = (name == request.args()[0]).then_some((0, name))?;
    let mut database = Database::default();
    database.put(place.clone(), before.map(item_of));
    let reply = run(&request, &mut database, now)?;
    if database.get(&place) != after.map(item_of).as_ref() {
        let wanted = database.get(&place).map_or("nothing".into(), ToString::to_string);
        let before = Described(before);
        let after = Described(after);
        found.report(NAME, || {
            format!("`{request}` turns `{before}` into `{after}` instead of `{wanted}`")
        });
    }
    Some(reply)
}

/// The command in a line, if the model knows it and all its keys. Those are in keyspace 0.
pub(super) fn request_of(line: &str) -> Option<Request> {
    let request = Request::new(0, line.split(' ').map(Vec::from).collect());
    request.filter(|it| it.names_its_keys() && database::knows(it.spec.name))
}

/// Carries out a command at the time of a wall clock. `None`: its effect is not specified.
pub(super) fn run(request: &Request, database: &mut Database, now: WallTime) -> Option<Expected> {
    let mut keys = Keys {
        database,
        keyspace: 0,
        clock: Clock { now: now.0.cast_signed(), is_exact: true, ..Clock::default() },
        witness: &|_| None,
        dumps: &<_>::default(),
        trims_by_size: false,
        is_unsure: false,
    };
    let reply = keys.run(request.spec.name, request.args());
    (!keys.is_unsure).then_some(reply)
}

/// A key as the model has it.
pub(super) fn item_of(key: &Shown) -> Rc<Item> {
    let time = |at: Option<WallTime>| at.map(|at| at.0.cast_signed());
    let score = |text: &[u8]| String::from_utf8_lossy(text).parse().expect("a score is a number");
    let all = key.elements.clone().into_iter();
    let value = match key.kind {
        Type::Set => Value::Set(all.map(|(name, _)| name).collect()),
        Type::SortedSet => {
            Value::SortedSet(all.map(|(name, it)| (name, score(&it.value))).collect())
        }
        Type::Hash => Value::Hash(
            all.map(|(name, it)| (name, Field { value: it.value, deadline: time(it.deadline) }))
                .collect(),
        ),
        _ => Value::String(all.flat_map(|(_, it)| it.value).collect()),
    };
    Rc::new(Item { value, deadline: time(key.deadline) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;
    use crate::check::eventual::shown::Element;

    #[test]
    fn a_command_with_another_effect_is_found() {
        let [old, new] = ["1", "2"].map(|value| Shown {
            elements: [(Vec::new(), Element::lasting(value.into()))].into(),
            ..Shown::new(Type::String)
        });
        let found = &mut <_>::default();
        let right = check_command("INCR k", WallTime(9), (Some(&old), Some(&new)), found);
        assert_eq!(right, Some(Expected::Integer(2)));
        assert_eq!(found.list(), []);
        check_command("INCR k", WallTime(9), (Some(&old), Some(&old)), found);
        assert_eq!(found.list()[0].checker, NAME);
    }

    #[test]
    fn a_view_that_differs_from_its_records_is_found() {
        let mut fixture = Fixture::new(2);
        fixture.set(1, "k", "5");
        fixture.merge_all();
        fixture.increment(2, "k", 2);
        fixture.clean();
        fixture.model(1).is_view_stuck = true;
        fixture.merge(1, 2);
        fixture.violates(NAME);
    }
}
