//! **`AsInRedis`**: each command changes the view of its replica as Redis would, and a view always
//! shows what its records say (R8). So the records of a command mean what the command means. The
//! model follows the command reference, not the code of the core.
//!
//! Finds: `TimeFromClockAlone`.

use driftless_core::store::Type;
use driftless_core::{Key, NodeId, WallTime};

use super::ledger::Written;
use super::partition::Partition;
use super::shown::{Described, Element, Shown, integer};
use crate::check::cluster_view::Violations;
use crate::trace::show_words;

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

/// Checks a key before and after a command that ran alone in its turn.
pub(super) fn check_command(
    words: &[&str],
    now: WallTime,
    (before, after): (Option<&Shown>, Option<&Shown>),
    found: &mut Violations,
) {
    let wanted = match apply(before, words, now) {
        Ok(wanted) => wanted.and_then(|shown| shown.at(now)),
        Err(Stop::Fails) => before.cloned(),
        Err(Stop::Unknown) => return,
    };
    if wanted.as_ref() != after {
        let before = Described(before);
        let after = Described(after);
        let wanted = Described(wanted.as_ref());
        found.report(NAME, || {
            let command = show_words(words.iter().map(|word| word.as_bytes()));
            format!("`{command}` turns `{before}` into `{after}` instead of `{wanted}`")
        });
    }
}

/// Why the model has no new value for a key.
enum Stop {
    /// The command fails, or changes nothing.
    Fails,
    /// The model does not know the command.
    Unknown,
}

/// What a command makes of its first key.
fn apply(key: Option<&Shown>, words: &[&str], now: WallTime) -> Result<Option<Shown>, Stop> {
    let after = |ms: &str| ms.parse::<u64>().ok().map(|ms| WallTime(now.0 + ms));
    let of_kind = |kind| match key.cloned() {
        None => Ok(Shown::new(kind)),
        Some(shown) => Some(shown).filter(|shown| shown.kind == kind).ok_or(Stop::Fails),
    };
    let existing = || key.cloned().ok_or(Stop::Fails);
    Ok(Some(match *words {
        ["DEL", _] => return Ok(None),
        ["SET" | "MSET", _, value] => put(Shown::new(Type::String), &[("", value)]),
        ["SET", _, value, "PX", ms] => {
            Shown { deadline: after(ms), ..put(Shown::new(Type::String), &[("", value)]) }
        }
        ["APPEND", _, more] => {
            let mut string = of_kind(Type::String)?;
            string.elements.entry(Vec::new()).or_default().value.extend(more.bytes());
            string
        }
        ["PEXPIRE", _, ms] => Shown { deadline: after(ms), ..existing()? },
        ["PERSIST", _] => Shown { deadline: None, ..existing()? },
        ["INCRBY", _, amount] => add(of_kind(Type::String)?, "", amount)?,
        ["HINCRBY", _, field, amount] => add(of_kind(Type::Hash)?, field, amount)?,
        ["ZINCRBY", _, amount, member] => add(of_kind(Type::SortedSet)?, member, amount)?,
        ["SADD", _, ref members @ ..] => {
            put(of_kind(Type::Set)?, &members.iter().map(|it| (*it, "")).collect::<Vec<_>>())
        }
        ["HSET", _, field, value] => put(of_kind(Type::Hash)?, &[(field, value)]),
        ["ZADD", _, score, member] => put(of_kind(Type::SortedSet)?, &[(member, score)]),
        ["SREM", _, member] => without(of_kind(Type::Set)?, member),
        ["HDEL", _, field] => without(of_kind(Type::Hash)?, field),
        ["ZREM", _, member] => without(of_kind(Type::SortedSet)?, member),
        ["HPEXPIRE", _, ms, "FIELDS", "1", field] => end(of_kind(Type::Hash)?, field, after(ms))?,
        ["HPERSIST", _, "FIELDS", "1", field] => end(of_kind(Type::Hash)?, field, None)?,
        _ => return Err(Stop::Unknown),
    }))
}

fn put(mut key: Shown, elements: &[(&str, &str)]) -> Shown {
    let element = |&(name, value): &(&str, &str)| (name.into(), Element::lasting(value.into()));
    key.elements.extend(elements.iter().map(element));
    key
}

fn without(mut key: Shown, name: &str) -> Shown {
    key.elements.remove(name.as_bytes());
    key
}

fn add(mut key: Shown, name: &str, amount: &str) -> Result<Shown, Stop> {
    let amount = integer(amount.as_bytes()).ok_or(Stop::Unknown)?;
    let element = key.elements.entry(name.into()).or_insert_with(|| Element::lasting("0".into()));
    let sum = integer(&element.value).and_then(|number| number.checked_add(amount));
    element.value = sum.ok_or(Stop::Fails)?.to_string().into_bytes();
    Ok(key)
}

fn end(mut key: Shown, field: &str, deadline: Option<WallTime>) -> Result<Shown, Stop> {
    key.elements.get_mut(field.as_bytes()).ok_or(Stop::Fails)?.deadline = deadline;
    Ok(key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;

    const NOW: WallTime = WallTime(1_000);

    /// The key after some commands.
    fn after(lines: &[&str]) -> Option<Shown> {
        lines.iter().fold(None, |key, line| {
            let words: Vec<_> = line.split(' ').collect();
            apply(key.as_ref(), &words, NOW).map_or(key, |key| key?.at(NOW))
        })
    }

    #[test]
    fn the_model_follows_the_command_reference() {
        for (lines, wanted) in [
            (&["SET k 5 PX 9", "INCRBY k 2", "APPEND k 0"][..], "a string until 1009 [70]"),
            (&["SET k v PX 9", "SET k w", "INCRBY k 1", "SADD k m"], "a string [w]"),
            (
                &["HSET k f 1", "HPEXPIRE k 5 FIELDS 1 f", "HINCRBY k f 1"],
                "a hash [f=2 until 1005]",
            ),
            (&["HSET k f 1", "HPEXPIRE k 5 FIELDS 1 f", "HSET k f 3"], "a hash [f=3]"),
            (&["SADD k a b", "PEXPIRE k 7", "SREM k a"], "a set until 1007 [b]"),
            (&["ZADD k 1 m", "PEXPIRE k 7", "ZREM k m", "ZINCRBY k 4 m"], "a zset [m=4]"),
            (&["SET k v", "DEL k", "PERSIST k"], "nothing"),
        ] {
            assert_eq!(Described(after(lines).as_ref()).to_string(), wanted, "{lines:?}");
        }
    }

    #[test]
    fn a_command_with_another_effect_is_found() {
        let old = after(&["SET k 1"]);
        let new = after(&["SET k 2"]);
        let found = &mut <_>::default();
        check_command(&["SET", "k", "2"], NOW, (old.as_ref(), new.as_ref()), found);
        assert_eq!(found.list(), []);
        check_command(&["SET", "k", "2"], NOW, (old.as_ref(), old.as_ref()), found);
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
