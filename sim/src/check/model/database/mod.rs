//! The model of all commands on keys: plain maps and vectors, and one file for each type.
//!
//! It follows the command reference of Redis and the differences in `docs/limits.md`. It is slow
//! and simple: a command copies a value, changes the copy, and stores it.
//!
//! **Invariant: the model uses nothing of the core.** So it cannot share a mistake with it.

#![expect(clippy::unnecessary_wraps, reason = "the functions of commands have one type")]

mod args;
mod bits;
mod deadlines;
mod documents;
mod expected;
mod geo;
mod groups;
mod hashes;
mod hyperloglog;
pub(crate) mod indexes;
mod keys;
mod lists;
pub mod payload;
mod ranges;
mod scans;
mod sets;
mod sort;
mod sorted_sets;
mod streams;
mod strings;
mod value;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use args::Args;
pub use expected::{Expected, Order, Shape};
pub(crate) use scans::is_match;
pub(crate) use sort::sorts_by_pattern;
pub use value::{Bytes, Consumer, ConsumerGroup, Field, Id, Item, Pending, Stream, Value};
use value::{Type, WRONG_TYPE};

/// A keyspace and the name of a key.
pub type Place = (u8, Bytes);

/// The reply of a command, or the start of its error.
type Outcome = Result<Expected, &'static str>;

/// Commands by their names in lower case.
type Commands = &'static [(&'static str, fn(Args<'_>, &mut Keys<'_>) -> Outcome)];

/// A later deadline of a key becomes this one.
pub(crate) const LATEST: i64 = (1 << 48) - 2;

const FAMILIES: [Commands; 18] = [
    bits::COMMANDS,
    deadlines::COMMANDS,
    documents::reads::COMMANDS,
    documents::writes::COMMANDS,
    geo::COMMANDS,
    groups::COMMANDS,
    hashes::COMMANDS,
    hyperloglog::COMMANDS,
    indexes::COMMANDS,
    keys::COMMANDS,
    lists::COMMANDS,
    ranges::COMMANDS,
    scans::COMMANDS,
    sets::COMMANDS,
    sort::COMMANDS,
    sorted_sets::COMMANDS,
    streams::COMMANDS,
    strings::COMMANDS,
];

/// The keys of all keyspaces. A clone shares them until one of the two changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Database(Rc<BTreeMap<Place, Rc<Item>>>);

/// The time of a command, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    /// The time of the log.
    pub now: i64,
    /// Whether the command runs at `now`. A read outside of the log may run later.
    pub is_exact: bool,
    /// How far the log is ahead of Unix time.
    pub skew: i64,
    /// What to add to the Unix times in the command. The leader has done that, except in scripts.
    pub shift: i64,
}

/// Tells which members a random choice has left in the set of this name, if that is known.
pub type Witness<'a> = &'a dyn Fn(&[u8]) -> Option<BTreeSet<Bytes>>;

/// The values that DUMP has turned into payloads, while the log was at Unix time.
pub type Dumps = BTreeMap<Bytes, Value>;

/// A database as one command sees it.
pub struct Keys<'a> {
    /// The keys.
    pub database: &'a mut Database,
    /// The selected keyspace.
    pub keyspace: u8,
    /// The time.
    pub clock: Clock,
    /// The model checks a random choice, and then follows it.
    pub witness: Witness<'a>,
    /// The payloads that RESTORE knows besides the plain ones.
    pub dumps: &'a Dumps,
    /// Whether trimming with `~` spares less than 4 KB.
    pub trims_by_size: bool,
    /// Whether a write had an effect that the reference does not specify.
    pub is_unsure: bool,
}

/// Whether the model has a command. A subcommand is written `container|name`.
pub(crate) fn knows(name: &str) -> bool {
    FAMILIES.into_iter().flatten().any(|(known, _)| *known == name)
}

impl Database {
    /// All keys, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&Place, &Rc<Item>)> {
        self.0.iter()
    }

    /// A key.
    pub fn get(&self, place: &Place) -> Option<&Rc<Item>> {
        self.0.get(place)
    }

    /// Sets or removes a key.
    pub fn put(&mut self, place: Place, item: Option<Rc<Item>>) {
        match item {
            Some(item) => _ = Rc::make_mut(&mut self.0).insert(place, item),
            None if self.0.contains_key(&place) => _ = Rc::make_mut(&mut self.0).remove(&place),
            None => {}
        }
    }

    /// Removes the keys and fields whose deadlines have come.
    pub fn expire(&mut self, now: i64) {
        let ended = self.iter().filter(|(_, item)| item.deadlines().any(|at| at <= now));
        let rest: Vec<_> = ended.map(|(place, item)| (place.clone(), item.at(now))).collect();
        for (place, item) in rest {
            self.put(place, item.map(Rc::new));
        }
    }
}

impl Keys<'_> {
    /// Carries out a command whose number of arguments is right. Panics unless the model `knows`
    /// it.
    pub fn run(&mut self, name: &str, args: &[Bytes]) -> Expected {
        let command = FAMILIES.into_iter().flatten().find(|(known, _)| *known == name);
        let (_, command) = command.expect("the model knows the command");
        command(Args::new(args), self).unwrap_or_else(Expected::Error)
    }

    fn place(&self, name: &[u8]) -> Place {
        (self.keyspace, name.to_vec())
    }

    fn item(&self, name: &[u8]) -> Option<Rc<Item>> {
        self.database.get(&self.place(name)).cloned()
    }

    fn has(&self, name: &[u8]) -> bool {
        self.item(name).is_some()
    }

    fn deadline(&self, name: &[u8]) -> Option<i64> {
        self.item(name)?.deadline
    }

    /// The keys of the selected keyspace.
    fn all(&self) -> impl Iterator<Item = (&Bytes, &Item)> {
        let own = self.database.iter().filter(|((keyspace, _), _)| *keyspace == self.keyspace);
        own.map(|((_, name), item)| (name, &**item))
    }

    /// A copy of the value of a key, if it exists.
    fn find<T: Type>(&self, name: &[u8]) -> Result<Option<T>, &'static str> {
        self.item(name).map(|item| T::of(&item.value).cloned().ok_or(WRONG_TYPE)).transpose()
    }

    /// The same, but a missing key is empty.
    fn get<T: Type>(&self, name: &[u8]) -> Result<T, &'static str> {
        self.find(name).map(Option::unwrap_or_default)
    }

    /// Changes the value of a key, and keeps its deadline.
    fn update(&mut self, name: &[u8], value: impl Type) {
        self.set(name, value.into_value(), self.deadline(name));
    }

    /// Replaces a key by one without a deadline.
    fn replace(&mut self, name: &[u8], value: impl Type) {
        self.set(name, value.into_value(), None);
    }

    /// Stores what is left of a value by now. An empty collection is no key.
    fn set(&mut self, name: &[u8], value: Value, deadline: Option<i64>) {
        let deadline = deadline.map(|at| at.min(LATEST));
        let item = Item { value, deadline }.into_rest(self.clock.now);
        self.database.put(self.place(name), item.map(Rc::new));
    }

    /// Returns whether the key existed.
    fn remove(&mut self, name: &[u8]) -> bool {
        let existed = self.has(name);
        self.database.put(self.place(name), None);
        existed
    }

    /// Gives up on a write whose effect is not specified.
    fn unsure(&mut self) -> Expected {
        self.is_unsure = true;
        Expected::Any
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs lines of `time command -> answer`. Redis 8 gives these replies.
    fn check(lines: &str) {
        let database = &mut Database::default();
        for (line, right) in lines.lines().filter_map(|line| line.trim().split_once(" -> ")) {
            let words: Vec<_> = line.split(' ').collect();
            let now = words[0].parse().expect("a time");
            database.expire(now);
            let clock = Clock { now, is_exact: true, ..Clock::default() };
            let mut keys = Keys {
                database,
                keyspace: 0,
                clock,
                witness: &|_| None,
                dumps: &Dumps::new(),
                trims_by_size: false,
                is_unsure: false,
            };
            let args: Vec<_> = words[2..].iter().map(|word| Bytes::from(*word)).collect();
            assert_eq!(keys.run(words[1], &args).to_string(), right, "{line}");
        }
    }

    #[test]
    fn keys_and_fields_end_with_the_time_of_the_log() {
        check(
            r#"10 set a 1 PX 5 -> +OK
            11 copy a b -> 1
            12 incrby b 3 -> 4
            14 pttl b -> 1
            15 get b -> nil
            15 hsetex h PX 5 FIELDS 2 f 1 g 2 -> 1
            16 hset h g 3 -> 0
            20 hgetall h -> 1 of ["g", "3"]
            20 hpexpire h 0 FIELDS 2 f g -> [-2, 2]
            20 exists a b h -> 0"#,
        );
    }

    /// RESTORE can bring such entries from a node whose clock was ahead.
    #[test]
    fn an_entry_that_was_delivered_in_the_future_has_no_idle_time() {
        check(
            r#"9 xadd x 1 f v -> "1-0"
            9 xgroup|create x g 0 -> +OK
            9 xreadgroup GROUP g ann STREAMS x > -> ["x", [["1-0", ["f", "v"]]]]
            5 xpending x g IDLE 0 - + 9 -> [["1-0", "ann", 0, 1]]
            5 xinfo|consumers x g -> [["name", "ann", "pending", 1, "idle", 0, "inactive", 0]]
            5 xclaim x g bob 1 1 JUSTID -> []
            5 xclaim x g bob 0 1 JUSTID -> ["1-0"]
            3 xautoclaim x g ann 0 - JUSTID -> ["0-0", ["1-0"], []]"#,
        );
    }

    #[test]
    fn a_document_is_a_key_with_a_deadline_and_no_stream() {
        check(
            r#"0 json.set d $ {"n":1e2,"in":[{"n":1},{"n":true}]} -> +OK
            0 pexpire d 9 -> 1
            1 json.numincrby d $..n 1 -> "[101.0,2,null]", or in RESP3 ["101", 2, nil]
            1 json.mset d .in 0 none .n 0 -> -ERR
            2 json.del d $.in[?(@.n==2)] -> 1
            2 json.arrlen d .in -> 1
            3 type d -> +ReJSON-RL
            3 xlen d -> -WRONGTYPE Operation against a key holding the wrong kind of value
            4 json.set d . [] -> +OK
            9 json.get d -> nil"#,
        );
    }

    #[test]
    fn the_examples_of_the_reference_hold() {
        check(
            r#"0 mset a ohmytext b mynewtext -> +OK
            0 lcs a b IDX MINMATCHLEN 4 -> ["matches", [[[4, 7], [5, 8]]], "len", 6]
            0 bitfield f INCRBY i5 100 1 GET u4 0 -> [1, 0]
            0 pfadd p a b c d e f g -> 1
            0 pfcount p -> 7
            0 geoadd Sicily 13.361389 38.115556 Palermo -> 1
            0 geohash Sicily Palermo -> ["sqc8b49rny0"]
            0 zscore Sicily Palermo -> "3479099956230698"
            7 xadd x * f v -> "7-0"
            7 xgroup|create x g 0 -> +OK
            8 xreadgroup GROUP g ann STREAMS x > -> ["x", [["7-0", ["f", "v"]]]]
            9 xpending x g - + 9 -> [["7-0", "ann", 1, 1]]"#,
        );
    }
}
