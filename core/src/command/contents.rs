//! The contents of a store in the forms that a backup has: those of Redis, with Unix times.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::dump::{Skew, put_payload};
use crate::command::scripts::texts::Shelf;
use crate::command::users::kept_users;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::rdb::{Chunk, HashField, StreamPart};
use crate::store::{
    Catalog, ChunkReader, EVENTS, EVENTS_SETTING, Field, Head, Passing, RecordReader, Store, Type,
    Value, score_of,
};
use crate::time::WallTime;

/// A key of a backup.
#[derive(Clone, Copy, Debug)]
pub struct Dumped<'a> {
    /// Its keyspace and name.
    pub key: Key<'a>,
    /// Its value, as DUMP returns it.
    pub payload: &'a [u8],
    /// Its deadline, in milliseconds since the Unix epoch.
    pub expires_at: Option<u64>,
}

/// A key whose value comes in parts.
#[derive(Clone, Copy, Debug)]
pub struct LargeKey<'a> {
    /// Its keyspace and name.
    pub key: Key<'a>,
    /// The type of its value.
    pub value_type: Type,
    /// Its deadline, in milliseconds since the Unix epoch.
    pub expires_at: Option<u64>,
}

/// The next part of a backup's keys. The parts of one key follow each other.
#[derive(Clone, Copy, Debug)]
pub enum Part<'a> {
    /// A key with a small value.
    Whole(Dumped<'a>),
    /// The next element of a large collection, or the next bytes of a long string or document.
    Chunk(LargeKey<'a>, Chunk<'a>),
    /// The next part of a large stream.
    Stream(LargeKey<'a>, StreamPart<'a>),
    /// A large value is complete. If it had expired, it had no parts.
    End,
}

/// Turns the pages of BACKUP NEXT into parts. It holds one element of a large value at a time, and
/// the names of a stream's groups and consumers.
#[derive(Debug, Default)]
pub struct Pages {
    chunks: ChunkReader,
    converter: Converter,
}

impl Pages {
    /// Visits the parts of the next page, as [`each_part`] does. It is of no use after an error.
    pub fn read<E: From<Malformed>>(
        &mut self,
        chunk: &[u8],
        now: WallTime,
        skew: i64,
        mut visit: impl FnMut(Part<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let time = (now, Skew(skew));
        self.chunks.read(chunk, &mut |passing| self.converter.take(passing, time, &mut visit))
    }

    /// A store with the things for [`each_shared`] and [`each_index`] that have come since the last
    /// call. `None` also within a large value.
    pub fn take_shared(&mut self) -> Option<Store> {
        self.chunks.take_hidden()
    }

    /// Whether the last page has ended between two keys.
    pub fn is_between_keys(&self) -> bool {
        self.chunks.is_between_entries()
    }
}

/// Something that belongs to the whole cluster. The first partition has all of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shared<'a> {
    /// A name, and the rules as they are stored.
    User(&'a [u8], &'a [u8]),
    /// The code of FUNCTION LOAD.
    Library(&'a [u8]),
    /// The text of SCRIPT LOAD. Texts that EVAL has left are only a cache.
    Script(&'a [u8]),
    /// The name and the value of CONFIG SET.
    Setting(&'a str, &'a [u8]),
}

/// Visits the keys that have not ended at `now`, up to the first error. The time of the log is
/// `skew` milliseconds ahead of Unix time.
pub fn each_key<E>(
    store: &Store,
    now: WallTime,
    skew: i64,
    mut visit: impl FnMut(Dumped<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let mut converter = Converter::default();
    each_value(store, |key, value| {
        converter.dump(key, value, (now, Skew(skew))).map_or(Ok(()), &mut visit)
    })
}

/// The same, with large values in parts.
pub fn each_part<E: From<Malformed>>(
    store: &Store,
    now: WallTime,
    skew: i64,
    mut visit: impl FnMut(Part<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let mut converter = Converter::default();
    each_value(store, |key, value| {
        value.pass(key, &mut |passing| converter.take(passing, (now, Skew(skew)), &mut visit))
    })
}

/// Visits the users, libraries, scripts and settings, up to the first error.
pub fn each_shared<E>(
    store: &Store,
    mut visit: impl FnMut(Shared<'_>) -> Result<(), E>,
) -> Result<(), E> {
    for (name, rules) in kept_users(store) {
        visit(Shared::User(&name, &rules))?;
    }
    for shelf in [Shelf::Library, Shelf::Loaded] {
        for text in shelf.names(store).iter().filter_map(|name| shelf.get(name, store)) {
            let text = &text.to_vec();
            visit(if shelf == Shelf::Library {
                Shared::Library(text)
            } else {
                Shared::Script(text)
            })?;
        }
    }
    let events = store.get(EVENTS_SETTING).and_then(|value| value.text().ok());
    events.map_or(Ok(()), |text| visit(Shared::Setting(EVENTS, &text.to_vec())))
}

/// Visits each search index, up to the first error: the arguments of its FT.CREATE from the name
/// on, and its aliases. Each partition has all of them.
pub fn each_index<E>(
    store: &Store,
    mut visit: impl FnMut(&[&[u8]], &[&[u8]]) -> Result<(), E>,
) -> Result<(), E> {
    Catalog::of(store).0.iter().try_for_each(|listed| {
        let aliases: Vec<_> = listed.aliases.iter().map(Vec::as_slice).collect();
        visit(&listed.stored.words().collect::<Vec<_>>(), &aliases)
    })
}

fn each_value<E>(
    store: &Store,
    mut visit: impl FnMut(Key<'_>, Value<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let mut outcome = Ok(());
    for keyspace in (0..KEYSPACES).map(Keyspace) {
        store.scan(keyspace, 0, usize::MAX, &mut |name, value| {
            if outcome.is_ok() {
                outcome = visit(Key { keyspace, name }, value);
            }
        });
    }
    outcome
}

/// Gives values the forms of Redis, and leaves out what has ended.
#[derive(Debug, Default)]
struct Converter {
    payload: Vec<u8>,
    records: RecordReader,
    /// The time at which the present large value began. It holds for all parts, because a value
    /// that expires between two pages must not be cut short.
    begun_at: Option<(WallTime, Skew)>,
}

impl Converter {
    fn take<E: From<Malformed>>(
        &mut self,
        passing: Passing<'_>,
        (now, skew): (WallTime, Skew),
        visit: &mut impl FnMut(Part<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let (Head { key, value_type, expires_at }, bytes) = match passing {
            Passing::Whole(key, value) => {
                return self.dump(key, value, (now, skew)).map(Part::Whole).map_or(Ok(()), visit);
            }
            Passing::End => {
                self.records = RecordReader::default();
                self.begun_at = None;
                return visit(Part::End);
            }
            Passing::Item(head, bytes) => (head, bytes),
        };
        let (now, skew) = *self.begun_at.get_or_insert((now, skew));
        if expires_at.is_some_and(|at| at <= now) {
            return Ok(());
        }
        let unix_time = |at| skew.unix_time(at);
        let large = LargeKey { key, value_type, expires_at: expires_at.map(unix_time) };
        let chunk = match value_type {
            Type::String | Type::Json => Chunk::String(bytes),
            Type::List => Chunk::Element(bytes),
            Type::Set => Chunk::Member(bytes),
            Type::SortedSet => {
                let (score, member) = score_of(bytes);
                Chunk::Scored(member, score.number())
            }
            Type::Hash if Field::of(bytes).has_ended(now) => return Ok(()),
            Type::Hash => {
                let Field { name, value, expires_at } = Field::of(bytes);
                Chunk::Field(HashField { name, value, expires_at: expires_at.map(unix_time) })
            }
            Type::Stream => {
                let part = self.records.read(bytes, unix_time)?;
                return part.map_or(Ok(()), |part| visit(Part::Stream(large, part)));
            }
        };
        visit(Part::Chunk(large, chunk))
    }

    /// A key with its whole value, unless it has ended.
    fn dump<'a>(
        &'a mut self,
        key: Key<'a>,
        value: Value<'_>,
        (now, skew): (WallTime, Skew),
    ) -> Option<Dumped<'a>> {
        if value.ends_at().is_some_and(|at| at <= now) {
            return None;
        }
        self.payload.clear();
        put_payload(value, (now, skew), |_| true, &mut self.payload);
        let expires_at = value.expires_at.map(|at| skew.unix_time(at));
        Some(Dumped { key, payload: &self.payload, expires_at })
    }
}
