//! Deadlines of keys and of the fields of hashes.

use super::args::{Args, NOT_INTEGER, Parsed, SYNTAX, integer, require};
use super::value::Hash;
use super::{Bytes, Clock, Commands, Expected, Keys, Outcome};

pub(super) const COMMANDS: Commands = &[
    ("expire", |args, keys| expire(args, keys, "EX")),
    ("expireat", |args, keys| expire(args, keys, "EXAT")),
    ("expiretime", |args, keys| show(args, keys, "EXAT")),
    ("hexpire", |args, keys| expire_fields(args, keys, "EX")),
    ("hexpireat", |args, keys| expire_fields(args, keys, "EXAT")),
    ("hexpiretime", |args, keys| show_fields(args, keys, "EXAT")),
    ("hpersist", persist_fields),
    ("hpexpire", |args, keys| expire_fields(args, keys, "PX")),
    ("hpexpireat", |args, keys| expire_fields(args, keys, "PXAT")),
    ("hpexpiretime", |args, keys| show_fields(args, keys, "PXAT")),
    ("hpttl", |args, keys| show_fields(args, keys, "PX")),
    ("httl", |args, keys| show_fields(args, keys, "EX")),
    ("persist", persist),
    ("pexpire", |args, keys| expire(args, keys, "PX")),
    ("pexpireat", |args, keys| expire(args, keys, "PXAT")),
    ("pexpiretime", |args, keys| show(args, keys, "PXAT")),
    ("pttl", |args, keys| show(args, keys, "PX")),
    ("ttl", |args, keys| show(args, keys, "EX")),
];

/// The units of times, by the names that SET gives them.
pub(super) const UNITS: [&str; 4] = ["EX", "PX", "EXAT", "PXAT"];
pub(super) const INVALID: &str = "ERR invalid expire time";

/// The latest deadline of a field.
const LATEST: i64 = (1 << 46) - 1;

impl Clock {
    /// The deadline that a number of a unit means.
    pub(super) fn deadline(self, unit: &str, number: i64) -> Parsed<i64> {
        let millis = number.checked_mul(millis_of(unit)).ok_or(INVALID)?;
        if unit.ends_with("AT") {
            return Ok(if millis > 0 { millis.saturating_add(self.shift) } else { millis });
        }
        // Before the first entry, the log has no time, but clocks have.
        let now = if self.is_exact { self.now } else { self.now.max(1) };
        millis.checked_add(now).ok_or(INVALID)
    }

    /// The same for a command that stores a string.
    pub(super) fn deadline_of_string(self, unit: &str, number: &[u8]) -> Parsed<i64> {
        let number = integer(number).ok_or(NOT_INTEGER)?;
        require(number > 0, INVALID).and_then(|()| self.deadline(unit, number))
    }

    /// The same for fields.
    pub(super) fn deadline_of_field(self, unit: &str, number: i64) -> Parsed<i64> {
        require(number >= 0, INVALID)?;
        self.deadline(unit, number).and_then(|at| require(at <= LATEST, INVALID).map(|()| at))
    }

    /// A deadline in a unit; -1 for none. Seconds are rounded up from `1000 - rounding` ms on.
    pub(super) fn show(self, deadline: Option<i64>, unit: &str, rounding: u64) -> Expected {
        let Some(deadline) = deadline else { return Expected::Integer(-1) };
        let millis =
            deadline.saturating_sub(if unit.ends_with("AT") { self.skew } else { self.now });
        let seconds = ((millis.unsigned_abs() + rounding) / 1_000).cast_signed();
        let number = if millis_of(unit) == 1 { millis } else { seconds };
        match unit {
            _ if self.is_exact => Expected::Integer(number),
            "EX" | "PX" => Expected::Between(0, number),
            // A script goes by the skew in the log, and other reads by the clocks of the nodes.
            "PXAT" if self.shift != 0 => Expected::Integer(number),
            "PXAT" => Expected::Shifted(deadline),
            _ => Expected::Between(1, i64::MAX),
        }
    }

    /// The milliseconds since a time.
    pub(super) fn since(self, time: i64) -> Expected {
        let idle = (self.now - time).max(0);
        if self.is_exact { Expected::Integer(idle) } else { Expected::Between(idle, i64::MAX) }
    }
}

fn millis_of(unit: &str) -> i64 {
    if unit.starts_with('E') { 1_000 } else { 1 }
}

/// Whether a condition lets a new deadline replace the old one. No deadline is the latest of all.
fn allows(condition: &str, old: Option<i64>, new: i64) -> Parsed<bool> {
    match condition {
        "NX" => Ok(old.is_none()),
        "XX" => Ok(old.is_some()),
        "GT" => Ok(old.is_some_and(|old| new > old)),
        "LT" => Ok(old.is_none_or(|old| new < old)),
        _ => Err("ERR Unsupported option"),
    }
}

fn expire(mut args: Args<'_>, keys: &mut Keys<'_>, unit: &str) -> Outcome {
    let name = args.word()?;
    let number = args.word()?;
    let conditions: Vec<String> = std::iter::from_fn(|| args.option()).collect();
    conditions.iter().try_for_each(|condition| allows(condition, None, 0).map(drop))?;
    let has = |condition: &str| conditions.iter().any(|it| it == condition);
    require(!has("NX") || conditions.iter().all(|it| it == "NX"), "ERR NX and XX, GT or LT")?;
    require(!(has("GT") && has("LT")), "ERR GT and LT options at the same time")?;
    let deadline = keys.clock.deadline(unit, integer(number).ok_or(NOT_INTEGER)?)?;
    let Some(item) = keys.item(name) else { return Ok(Expected::flag(false)) };
    let sets = conditions.iter().all(|it| allows(it, item.deadline, deadline) == Ok(true));
    if sets {
        keys.set(name, item.value.clone(), Some(deadline));
    }
    Ok(Expected::flag(sets))
}

fn persist(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let item = keys.item(name).filter(|item| item.deadline.is_some());
    Ok(Expected::flag(item.map(|item| keys.set(name, item.value.clone(), None)).is_some()))
}

fn show(mut args: Args<'_>, keys: &mut Keys<'_>, unit: &str) -> Outcome {
    let item = keys.item(args.word()?);
    Ok(item.map_or(Expected::Integer(-2), |item| keys.clock.show(item.deadline, unit, 500)))
}

/// `FIELDS count field...` at the end of a command. The texts of these errors are not those of
/// Redis.
pub(super) fn fields(mut args: Args<'_>) -> Parsed<&[Bytes]> {
    let is_whole = args.take("FIELDS") && args.at_least(1, SYNTAX) == Ok(args.len());
    require(is_whole, "ERR").map(|()| args.rest())
}

/// The same, with conditions on either side.
fn conditional_fields(mut args: Args<'_>) -> Option<(Vec<String>, &[Bytes])> {
    let mut conditions = Vec::new();
    let mut names = None;
    while let Some(option) = args.option() {
        if option == "FIELDS" && names.is_none() {
            names = Some(args.at_least(1, SYNTAX).and_then(|count| args.words(count)).ok()?);
        } else {
            conditions.push(option);
        }
    }
    let fits = |allowed: &[&str; 2]| conditions.iter().all(|it| allowed.contains(&it.as_str()));
    [["NX", "NX"], ["XX", "GT"], ["XX", "LT"]].iter().any(fits).then_some((conditions, names?))
}

fn expire_fields(mut args: Args<'_>, keys: &mut Keys<'_>, unit: &str) -> Outcome {
    let name = args.word()?;
    // With two mistakes in one command, either error is right.
    let hash = keys.get::<Hash>(name);
    let either = |error| if hash.is_err() { "" } else { error };
    let deadline = args.integer().and_then(|number| keys.clock.deadline_of_field(unit, number));
    let (conditions, names) = conditional_fields(args).ok_or(either("ERR"))?;
    let deadline = deadline.map_err(either)?;
    let mut hash = hash?;
    let mut replies = Vec::new();
    for name in names {
        replies.push(Expected::Integer(match hash.get_mut(name) {
            None => -2,
            Some(old)
                if conditions.iter().any(|it| allows(it, old.deadline, deadline) == Ok(false)) =>
            {
                0
            }
            Some(_) if deadline <= keys.clock.now => hash.remove(name).map_or(0, |_| 2),
            Some(field) => {
                field.deadline = Some(deadline);
                1
            }
        }));
    }
    keys.update(name, hash);
    Ok(Expected::array(replies))
}

/// The hash and the fields of `key FIELDS count field...`.
fn hash_and_fields<'a>(mut args: Args<'a>, keys: &Keys<'_>) -> Parsed<(Hash, &'a [Bytes])> {
    match (keys.get(args.word()?), fields(args)) {
        (Err(_), Err(_)) => Err(""),
        (hash, names) => Ok((hash?, names?)),
    }
}

fn persist_fields(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let (mut hash, names) = hash_and_fields(args, keys)?;
    let reply = Expected::array(names.iter().map(|name| {
        let ended = hash.get_mut(name).map(|field| field.deadline.take());
        Expected::Integer(ended.map_or(-2, |deadline| deadline.map_or(-1, |_| 1)))
    }));
    keys.update(args.word()?, hash);
    Ok(reply)
}

fn show_fields(args: Args<'_>, keys: &mut Keys<'_>, unit: &str) -> Outcome {
    let (hash, names) = hash_and_fields(args, keys)?;
    Ok(Expected::array(names.iter().map(|name| {
        hash.get(name).map_or(Expected::Integer(-2), |it| keys.clock.show(it.deadline, unit, 999))
    })))
}
