//! The functions that carry out commands, with their arguments and results.

use core::cell::Cell;

use crate::command::budget::Budget;
use crate::command::connection::{Caller, Effect};
use crate::command::edition::Edition;
use crate::command::notes::Notes;
use crate::command::spec::Spec;
use crate::command::texts;
use crate::command::transaction::{Queued, seed_at};
use crate::command::types::json::Fault;
use crate::effort::{self, Task};
use crate::ids::{Key, Keyspace};
use crate::resp::{Args, Bounded, Reply, Size};
use crate::store::{
    Collection, Edit, Edited, EventClass, Items, Store, Text, Type, Value, Version, WrongType,
};
use crate::time::WallTime;

/// The function that carries out a command. Its variant says what the function works on.
///
/// Every function gets the arguments first and the reply last. The number of arguments has been
/// checked. Argument 0 may be empty: the log leaves out the name.
#[derive(Clone, Copy, Debug)]
pub enum Run {
    /// No function: a container has only subcommands.
    Container,
    /// No function: the engine or the replica answers, with facts that no function gets.
    Engine,
    /// Answers from the connection and facts about the node.
    Reply(fn(&Args<'_>, &mut Caller<'_, '_>, &mut Reply<'_>)),
    /// Like [`Run::Reply`], and the session has more to do.
    Session(fn(&Args<'_>, &mut Caller<'_, '_>, &mut Reply<'_>) -> Effect),
    /// Reads keys of one partition.
    Read(for<'a> fn(&Args<'a>, &View<'_>, &mut Reply<'_>) -> Done<'a>),
    /// Changes keys of one partition.
    Write(for<'a> fn(&Args<'a>, Apply<'_>, &mut Reply<'_>) -> Done<'a>),
}

/// How a function on keys ends. With `Err` it has written no reply.
pub(super) type Done<'a> = Result<(), Stop<'a>>;

/// Why a function on keys did not finish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop<'a> {
    /// The leader only checks the arguments, and they are sound.
    Checked,
    /// A read met a key that has ended by the clock, but not yet by the log.
    Overdue,
    /// The command takes longer than a turn may. See [`crate::command::LongCommand`].
    Long,
    /// An error with this text.
    Error(&'static str),
    /// An error with this text, followed by an argument.
    ErrorAt(&'static str, &'a [u8]),
    /// The time to live is out of range.
    ExpireTime,
    /// The number of arguments is wrong, though the table allows it.
    Arity,
    /// The command combines sets, but names none.
    NoInput,
    /// The write would build more than this many bytes.
    OverBudget(usize),
    /// An error of a command on documents.
    Document(Fault<'a>),
}

impl From<WrongType> for Stop<'_> {
    fn from(_: WrongType) -> Self {
        Self::Error(texts::WRONG_TYPE)
    }
}

impl From<&'static str> for Stop<'_> {
    fn from(text: &'static str) -> Self {
        Self::Error(text)
    }
}

/// A command that is refused, and the reason.
#[derive(Clone, Copy, Debug)]
pub struct Refusal<'a> {
    pub(super) spec: &'static Spec,
    pub(super) stop: Stop<'a>,
}

impl Refusal<'_> {
    /// Replies with the error that Redis gives.
    #[cold]
    pub fn put(&self, reply: &mut Reply<'_>) {
        let name = self.spec.name.as_bytes();
        match self.stop {
            Stop::Error(text) => reply.error(text),
            Stop::ErrorAt(text, argument) => {
                // As in Redis, a zero byte ends the quotation.
                let quoted = argument.split(|byte| *byte == 0).next().unwrap_or_default();
                reply.error_bytes(&[text.as_bytes(), quoted]);
            }
            Stop::ExpireTime => {
                reply.error_bytes(&[b"ERR invalid expire time in '", name, b"' command"]);
            }
            Stop::Arity => {
                reply.error_bytes(&[b"ERR wrong number of arguments for '", name, b"' command"]);
            }
            Stop::NoInput => {
                let text = b"ERR at least 1 input key is needed for '";
                reply.error_bytes(&[text, name, b"' command"]);
            }
            Stop::OverBudget(max) => reply.error_format(format_args!(
                "ERR the write would store or return more than {}; nothing was changed",
                Size(max)
            )),
            Stop::Document(fault) => fault.put(reply),
            Stop::Checked | Stop::Overdue | Stop::Long => unreachable!("this is no refusal"),
        }
    }
}

/// The circumstances of a write, the same on every replica.
#[derive(Clone, Copy, Debug)]
pub struct Applying<'a> {
    /// The time of the log. Keys that end at or before it are gone.
    pub now: WallTime,
    /// The version of the write.
    pub version: Version,
    /// The most items that the writes of this turn may visit.
    pub steps: usize,
    /// Counts the items that they visit.
    pub visited: &'a Cell<usize>,
}

impl Applying<'_> {
    /// The circumstances of the read at a place of its transaction.
    pub(super) fn reading<'f>(&self, place: usize, found: &'f Cell<Found>) -> Reading<'f> {
        let Self { now, version, steps, .. } = *self;
        Reading { log: now, clock: now, seed: seed_at(version.0, place), found, steps }
    }

    /// See [`Keys::afford`].
    #[inline]
    pub(super) fn afford(&self, items: usize) -> Result<(), Stop<'static>> {
        let visited = self.visited.get().saturating_add(items);
        if visited > self.steps {
            return Err(Stop::Long);
        }
        self.visited.set(visited);
        Ok(())
    }
}

/// The step from reading the arguments of a write to carrying it out. The leader runs the function
/// once without keys, to refuse a command that is wrong. So a function reads its arguments first,
/// except those that Redis reads after it has looked at the keys.
#[derive(Debug)]
pub struct Apply<'s>(Option<Keys<'s>>);

impl<'s> Apply<'s> {
    /// Stops at [`Apply::keys`].
    #[inline]
    pub(super) fn check() -> Self {
        Self(None)
    }

    /// The rules by which the write runs.
    pub(super) fn edition(&self) -> Edition {
        self.0.as_ref().map_or(Edition::Current, |keys| keys.spec.edition)
    }

    /// Like [`Keys::afford`], for arguments that take long to read. The leader's first run has no
    /// time for those, and leaves their errors to the second.
    pub(super) fn afford_arguments(&self, items: usize) -> Result<(), Stop<'static>> {
        const MAX_CHECKED: usize = 16;
        match &self.0 {
            Some(keys) => keys.afford(items),
            None if items > MAX_CHECKED => Err(Stop::Checked),
            None => Ok(()),
        }
    }

    /// The keys to change, once all arguments are read.
    #[inline]
    pub(super) fn keys(self) -> Result<Keys<'s>, Stop<'static>> {
        self.0.ok_or(Stop::Checked)
    }
}

/// The keys of a partition, for one write.
#[derive(Debug)]
pub(super) struct Keys<'s> {
    pub(super) store: &'s mut Store,
    pub(super) keyspace: Keyspace,
    pub(super) applying: Applying<'s>,
    pub(super) spec: &'static Spec,
    pub(super) budget: &'s Budget,
    /// In an eventual keyspace: what the write has touched.
    pub(super) notes: Option<&'s mut Notes>,
}

impl Keys<'_> {
    /// The key of this name in the keyspace of the client.
    #[inline]
    pub(super) fn key<'n>(&self, name: &'n [u8]) -> Key<'n> {
        Key { keyspace: self.keyspace, name }
    }

    /// The time of the log.
    #[inline]
    pub(super) fn now(&self) -> WallTime {
        self.applying.now
    }

    /// Stops a write that would visit this many more items, if that takes too long for a turn. A
    /// function calls it before it changes a key or writes a reply.
    #[inline]
    pub(super) fn afford(&self, items: usize) -> Result<(), Stop<'static>> {
        self.applying.afford(items)
    }

    /// The value of a key that has not ended.
    #[inline]
    pub(super) fn get(&self, name: &[u8]) -> Option<Value<'_>> {
        self.get_at(self.key(name))
    }

    /// The value of a key of any keyspace, unless the key has ended.
    #[inline]
    pub(super) fn get_at(&self, key: Key<'_>) -> Option<Value<'_>> {
        let now = self.applying.now;
        self.store.get(key).filter(|value| value.ends_at().is_none_or(|at| at > now))
    }

    /// Sets a key to a value and a deadline; removes it if the deadline has passed.
    #[inline]
    pub(super) fn set(&mut self, name: &[u8], value: &[u8], deadline: Option<WallTime>) {
        let key = self.key(name);
        self.touch(key);
        if self.store.has_event_setting() {
            self.note_set(key);
        }
        if deadline.is_some_and(|at| at <= self.applying.now) {
            self.store.remove(key, self.applying.version);
        } else {
            self.store.set(key, value, deadline, self.applying.version);
        }
    }

    /// Creates a key with an empty string, for [`Keys::splice`].
    pub(super) fn create(&mut self, name: &[u8]) {
        let key = self.key(name);
        if self.store.has_event_setting() {
            self.note_creation(key, false);
        }
        self.store.create(key, self.applying.version);
    }

    /// Removes a key, also one that has ended.
    pub(super) fn remove(&mut self, name: &[u8]) -> bool {
        let key = self.key(name);
        self.touch(key);
        if self.store.has_event_setting() {
            self.note_removal(key);
        }
        self.store.remove(key, self.applying.version)
    }

    /// Replaces the value of a key with a collection. Replies with the number of its items.
    pub(super) fn replace(&mut self, name: &[u8], with: &Collection, reply: &mut Reply<'_>) {
        let key = self.key(name);
        if self.store.has_event_setting() {
            self.note_replacement(key, with);
        }
        self.store.set_items(key, with, self.applying.version);
        reply.count(with.items().len() as u64);
    }

    /// A random number for this write, the same on every replica.
    pub(super) fn seed(&self) -> u64 {
        self.store.seed(self.applying.version)
    }

    /// The collection of a key that has not ended.
    pub(super) fn items(&self, name: &[u8], kind: Type) -> Result<Option<Items<'_>>, WrongType> {
        self.get(name).map(|value| value.items(kind)).transpose()
    }

    /// Changes the collection of a key. A missing one begins empty, and an empty one is removed.
    pub(super) fn edit<R>(
        &mut self,
        name: &[u8],
        kind: Type,
        edit: impl FnOnce(&mut Edit<'_>) -> R,
    ) -> Result<R, WrongType> {
        self.edit_as(self.spec.event, name, kind, edit)
    }

    /// Like [`Keys::edit`], with the event of another command.
    pub(super) fn edit_as<R>(
        &mut self,
        event: &'static str,
        name: &[u8],
        kind: Type,
        edit: impl FnOnce(&mut Edit<'_>) -> R,
    ) -> Result<R, WrongType> {
        let key = self.key(name);
        let Applying { now, version, .. } = self.applying;
        let mut edit = Some(edit);
        let mut result = None;
        let mut run = |items: &mut Edit<'_>| result = edit.take().map(|edit| edit(items));
        let mut edited = match self.notes {
            None => self.store.edit(key, kind, Some(now), version, &mut run),
            Some(_) => self.edit_with_notes(key, kind, &mut run),
        };
        if edited == Edited::Ended {
            self.remove(name);
            edited = self.store.edit(key, kind, None, version, &mut run);
        }
        if edited == Edited::WrongType {
            return Err(WrongType);
        }
        if edited != Edited::Unchanged && self.store.has_event_setting() {
            self.note_edit(event, key, kind, matches!(edited, Edited::Changed { new: true, .. }));
        }
        Ok(result.expect("the store runs the function once"))
    }

    /// Overwrites a part of a value from `start` on. The key must exist in the store.
    pub(super) fn splice(
        &mut self,
        name: &[u8],
        start: usize,
        part: &[u8],
        deadline: Option<WallTime>,
    ) {
        let key = self.key(name);
        self.touch(key);
        self.note(EventClass::String, self.spec.event, key);
        self.store.splice(key, start, part, deadline, self.applying.version);
    }

    /// Gives a key another deadline, or none. A deadline that has passed removes the key.
    pub(super) fn end(&mut self, name: &[u8], deadline: Option<WallTime>) {
        let key = self.key(name);
        self.touch(key);
        if self.store.has_event_setting() {
            self.note_end(key, deadline);
        }
        if deadline.is_some_and(|at| at <= self.applying.now) {
            self.store.remove(key, self.applying.version);
        } else {
            self.store.set_expiry(key, deadline, self.applying.version);
        }
    }
}

/// The circumstances of a read.
#[derive(Clone, Copy, Debug)]
pub struct Reading<'a> {
    /// The applied stamp: the time of the last applied entry. Keys that end at or before it are
    /// gone.
    pub log: WallTime,
    /// The log clock, which runs on between entries, and is at least `log`. A key that ends between
    /// the two is overdue.
    pub clock: WallTime,
    /// A random number, if the row of the command [asks for one](Spec::is_random).
    pub seed: u64,
    /// Counts the keys that are looked up.
    pub found: &'a Cell<Found>,
    /// The most items that the read may visit here.
    pub steps: usize,
}

/// How many keys a read has looked up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// Keys that exist.
    pub hits: u64,
    /// Keys that do not.
    pub misses: u64,
}

/// The keys of a partition, for one read.
#[derive(Clone, Copy, Debug)]
pub struct View<'s> {
    pub(super) store: &'s Store,
    pub(super) keyspace: Keyspace,
    pub(super) reading: Reading<'s>,
    /// Milliseconds by which the time of the log is ahead of Unix time.
    pub(super) skew: i64,
    pub(super) edition: Edition,
}

impl<'s> View<'s> {
    /// The key of this name in the keyspace of the client.
    #[inline]
    pub(super) fn key<'n>(&self, name: &'n [u8]) -> Key<'n> {
        Key { keyspace: self.keyspace, name }
    }

    /// The value of a key, by the time of the log. Counts a hit or a miss.
    #[inline]
    pub(super) fn look(&self, name: &[u8]) -> Result<Option<Value<'s>>, Stop<'static>> {
        self.peek(name).inspect(|value| self.count_lookup(value.is_some()))
    }

    #[inline]
    pub(super) fn count_lookup(&self, is_hit: bool) {
        let mut found = self.reading.found.get();
        found.hits += u64::from(is_hit);
        found.misses += u64::from(!is_hit);
        self.reading.found.set(found);
    }

    /// The string of a key, by the time of the log. Counts a hit or a miss.
    #[inline]
    pub(super) fn look_text(&self, name: &[u8]) -> Result<Option<Text<'s>>, Stop<'static>> {
        match self.look(name)? {
            Some(value) => Ok(Some(value.text()?)),
            None => Ok(None),
        }
    }

    /// The collection of a key, by the time of the log. Counts a hit or a miss.
    pub(super) fn look_items(
        &self,
        name: &[u8],
        kind: Type,
    ) -> Result<Option<Items<'s>>, Stop<'static>> {
        match self.look(name)? {
            Some(value) => Ok(Some(value.items(kind)?)),
            None => Ok(None),
        }
    }

    /// A deadline in milliseconds since the Unix epoch.
    pub(super) fn unix_time_of(&self, deadline: WallTime) -> u64 {
        deadline.shifted(-self.skew).0.min(i64::MAX.cast_unsigned())
    }

    /// Stops a read that would visit this many items, if that takes too long for a turn. A function
    /// calls it before it writes a reply.
    #[inline]
    pub(super) fn afford(&self, steps: usize) -> Result<(), Stop<'static>> {
        if steps > self.reading.steps { Err(Stop::Long) } else { Ok(()) }
    }

    /// The value of a key, by the time of the log. Counts nothing.
    #[inline(always)]
    pub(super) fn peek(&self, name: &[u8]) -> Result<Option<Value<'s>>, Stop<'static>> {
        let Some(value) = self.store.get(self.key(name)) else { return Ok(None) };
        self.reading.sees(value).map(|sees| sees.then_some(value))
    }
}

impl Reading<'_> {
    /// Whether a value has not ended.
    #[inline]
    pub(super) fn sees(&self, value: Value<'_>) -> Result<bool, Stop<'static>> {
        self.sees_until(value.ends_at())
    }

    /// Whether a key or a field that ends then has not ended.
    #[inline]
    pub(super) fn sees_until(&self, ends_at: Option<WallTime>) -> Result<bool, Stop<'static>> {
        match ends_at {
            Some(at) if at <= self.log => Ok(false),
            Some(at) if at <= self.clock => Err(Stop::Overdue),
            _ => Ok(true),
        }
    }

    /// Stops a read of several commands if a key or a field is overdue. Otherwise one of them
    /// could leave for another thread, and a later one send all back to a newer state.
    pub(super) fn settle<'k>(
        &self,
        keys: impl IntoIterator<Item = Key<'k>>,
        store: &Store,
    ) -> Result<(), Stop<'static>> {
        let values = keys.into_iter().filter(|_| self.log < self.clock);
        for value in values.filter_map(|key| store.get(key)) {
            if self.sees(value)?
                && let Ok(hash) = value.items(Type::Hash)
                && hash.len_ended(self.clock) > hash.len_ended(self.log)
            {
                return Err(Stop::Overdue);
            }
        }
        Ok(())
    }

    /// Milliseconds until a deadline.
    pub(super) fn left_of(&self, deadline: WallTime) -> u64 {
        deadline.0.saturating_sub(self.clock.0)
    }
}

/// The outcome of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[must_use]
pub enum Outcome {
    /// The reply is written.
    #[default]
    Done,
    /// The read met a key that has ended by the clock, but not yet by the log. Nothing is written:
    /// read again once the log has caught up.
    Overdue,
    /// The read takes longer than a turn may. Nothing is written.
    Long,
}

impl Outcome {
    /// The outcome of a command within a transaction.
    pub(super) fn into_done(self) -> Done<'static> {
        match self {
            Self::Done => Ok(()),
            Self::Overdue => Err(Stop::Overdue),
            Self::Long => Err(Stop::Long),
        }
    }
}

/// Carries out a read in one partition. The number of arguments has been checked.
#[inline]
pub fn read(
    spec: &'static Spec,
    keyspace: Keyspace,
    args: &Args<'_>,
    reading: Reading<'_>,
    store: &Store,
    reply: &mut Reply<'_>,
) -> Outcome {
    Queued { spec, keyspace, args: *args }.read(store, (reading, 0), reply)
}

/// The same for the engine, which has to bound the reply. The time of the log is some milliseconds
/// ahead of Unix time.
#[inline(always)]
pub(crate) fn read_within(
    command: &Queued<'_>,
    store: &Store,
    reading: (Reading<'_>, i64),
    reply: &mut Bounded<'_>,
) -> Outcome {
    command.read(store, reading, reply)
}

/// The only callers of the functions on keys.
impl<'a> Queued<'a> {
    pub(super) fn task(&self) -> Task {
        Task::Command { name: self.spec.name, bytes: self.args.bytes_len() }
    }

    #[inline(always)]
    pub(super) fn read(
        &self,
        store: &Store,
        (reading, skew): (Reading<'_>, i64),
        reply: &mut Reply<'_>,
    ) -> Outcome {
        let Self { spec, keyspace, ref args } = *self;
        let Run::Read(run) = spec.run else { panic!("{} reads no keys of a partition", spec.name) };
        let _task = effort::begin(|| self.task());
        let view = &View { store, keyspace, reading, skew, edition: spec.edition };
        match reply.bounded(|reply| run(args, view, reply).err()) {
            None => Outcome::Done,
            Some(Stop::Overdue) => Outcome::Overdue,
            Some(Stop::Long) => Outcome::Long,
            Some(stop) => {
                Refusal { spec, stop }.put(reply);
                Outcome::Done
            }
        }
    }

    /// With `Err`, it has changed nothing and has no reply yet.
    #[inline(always)]
    pub(super) fn write(
        &self,
        store: &mut Store,
        (applying, budget): (Applying<'_>, &Budget),
        notes: Option<&mut Notes>,
        reply: &mut Reply<'_>,
    ) -> Done<'a> {
        let Self { spec, keyspace, ref args } = *self;
        let Run::Write(run) = spec.run else { unreachable!("{} is no write", spec.name) };
        let _task = effort::begin(|| self.task());
        run(args, Apply(Some(Keys { store, keyspace, applying, spec, budget, notes })), reply)
    }
}
