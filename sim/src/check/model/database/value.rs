//! The values of keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub(super) const WRONG_TYPE: &str =
    "WRONGTYPE Operation against a key holding the wrong kind of value";

/// A string.
pub type Bytes = Vec<u8>;
pub(super) type List = Vec<Bytes>;
pub(super) type Set = BTreeSet<Bytes>;
pub(super) type Hash = BTreeMap<Bytes, Field>;
pub(super) type SortedSet = BTreeMap<Bytes, f64>;

/// What a key holds.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// Its value.
    pub value: Value,
    /// When it ends, in the time of the log.
    pub deadline: Option<i64>,
}

impl Item {
    /// Visits all that counts in the time of its log, each with a name for people.
    pub(crate) fn each_time(&mut self, mut visit: impl FnMut(fmt::Arguments<'_>, &mut i64)) {
        let mut note = |name: fmt::Arguments<'_>, time: Option<&mut i64>| {
            if let Some(time) = time.filter(|it| **it != Pending::RELEASED) {
                visit(name, time);
            }
        };
        note(format_args!("the deadline"), self.deadline.as_mut());
        if let Value::Hash(fields) = &mut self.value {
            for (name, field) in fields {
                note(format_args!("field {}", name.escape_ascii()), field.deadline.as_mut());
            }
        }
        let Value::Stream(stream) = &mut self.value else { return };
        for (of, group) in stream.groups.iter_mut().map(|(name, it)| (name.escape_ascii(), it)) {
            for (name, consumer) in &mut group.consumers {
                let name = name.escape_ascii();
                note(format_args!("the last attempt of {name} in {of}"), Some(&mut consumer.seen));
                note(format_args!("the last read of {name} in {of}"), consumer.active.as_mut());
            }
            for (id, pending) in &mut group.pending {
                note(format_args!("the delivery of {id:?} in {of}"), Some(&mut pending.since));
            }
        }
    }
}

/// A value of any type.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// Bytes, which may also be a number, a bitmap or a `HyperLogLog`.
    String(Bytes),
    /// Elements in order.
    List(List),
    /// Different members.
    Set(Set),
    /// Fields by name.
    Hash(Hash),
    /// The score of each member.
    SortedSet(SortedSet),
    /// Entries and groups, or a JSON document. This type cannot get another variant, so a document
    /// is the entry 0-0, which no stream has.
    Stream(Stream),
}

/// A field of a hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Its value.
    pub value: Bytes,
    /// When it ends, in the time of the log.
    pub deadline: Option<i64>,
}

/// The id of an entry: milliseconds, and a number within them.
pub type Id = (u64, u64);

/// A stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stream {
    /// Each entry has fields and values in turn.
    pub entries: BTreeMap<Id, Vec<Bytes>>,
    /// The next entry needs a greater id.
    pub last: Id,
    /// The greatest id that XDEL has removed.
    pub deleted: Id,
    /// The number of entries that were ever added.
    pub added: u64,
    /// Its consumer groups, by name.
    pub groups: BTreeMap<Bytes, ConsumerGroup>,
}

/// A consumer group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerGroup {
    /// The last id that was delivered.
    pub last: Id,
    /// The number of entries up to that id, if it is known.
    pub read: Option<u64>,
    /// Its consumers, by name.
    pub consumers: BTreeMap<Bytes, Consumer>,
    /// The entries that were delivered and not acknowledged.
    pub pending: BTreeMap<Id, Pending>,
}

/// A consumer of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Consumer {
    /// When it last asked for entries.
    pub seen: i64,
    /// When it last got one.
    pub active: Option<i64>,
}

/// An entry that waits for its acknowledgement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pending {
    /// Its consumer.
    pub owner: Bytes,
    /// When it was last delivered.
    pub since: i64,
    /// How often it was delivered.
    pub deliveries: u64,
}

impl Pending {
    /// The time of an entry that XNACK has left without a consumer.
    pub(crate) const RELEASED: i64 = i64::MIN;

    pub(super) fn is_of(&self, consumer: &[u8]) -> bool {
        self.since != Self::RELEASED && self.owner == consumer
    }

    pub(super) fn idle(&self, now: i64) -> i64 {
        now.saturating_sub(self.since).max(0)
    }
}

/// One of the types of [`Value`].
pub(super) trait Type: Clone + Default {
    fn of(value: &Value) -> Option<&Self>;
    fn into_value(self) -> Value;
}

macro_rules! types {
    ($($variant:ident($inner:ty)),*) => {$(
        impl Type for $inner {
            fn of(value: &Value) -> Option<&Self> {
                let Value::$variant(inner) = value else { return None };
                value.document_text().is_none().then_some(inner)
            }

            fn into_value(self) -> Value {
                Value::$variant(self)
            }
        }
    )*};
}

types!(String(Bytes), List(List), Set(Set), Hash(Hash), SortedSet(SortedSet), Stream(Stream));

impl Value {
    /// A JSON document with this compact text.
    pub(crate) fn document(text: Bytes) -> Self {
        Self::Stream(Stream { entries: [((0, 0), vec![text])].into(), ..Stream::default() })
    }

    /// Its text, if it is a JSON document.
    pub(crate) fn document_text(&self) -> Option<&Bytes> {
        let Self::Stream(stream) = self else { return None };
        stream.entries.get(&(0, 0))?.first()
    }

    /// The reply of TYPE.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Self::String(_) => "string",
            Self::List(_) => "list",
            Self::Set(_) => "set",
            Self::Hash(_) => "hash",
            Self::SortedSet(_) => "zset",
            Self::Stream(_) if self.document_text().is_some() => "ReJSON-RL",
            Self::Stream(_) => "stream",
        }
    }

    /// The number of its elements. A string has one.
    pub fn elements(&self) -> usize {
        match self {
            Self::String(_) => 1,
            Self::List(list) => list.len(),
            Self::Set(set) => set.len(),
            Self::Hash(hash) => hash.len(),
            Self::SortedSet(set) => set.len(),
            Self::Stream(stream) => stream.entries.len(),
        }
    }
}

impl fmt::Display for Item {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |bytes: &Bytes| format!("\"{}\"", bytes.escape_ascii());
        let until = |deadline: Option<i64>| deadline.map_or_default(|at| format!(" until {at}"));
        let elements = match &self.value {
            Value::String(bytes) => vec![text(bytes)],
            Value::List(list) => list.iter().map(text).collect(),
            Value::Set(set) => set.iter().map(text).collect(),
            Value::Hash(hash) => {
                let field = |(name, it): (_, &Field)| {
                    format!("{}: {}{}", text(name), text(&it.value), until(it.deadline))
                };
                hash.iter().map(field).collect()
            }
            Value::SortedSet(set) => {
                set.iter().map(|(name, score)| format!("{}: {score}", text(name))).collect()
            }
            value if let Some(json) = value.document_text() => vec![text(json)],
            Value::Stream(stream) => vec![format!("{stream:?}")],
        };
        write!(
            out,
            "the {} [{}]{}",
            self.value.type_name(),
            elements.join(", "),
            until(self.deadline)
        )
    }
}

impl Item {
    /// The deadlines of the key and of its fields.
    pub(crate) fn deadlines(&self) -> impl Iterator<Item = i64> {
        let fields = Hash::of(&self.value).into_iter().flat_map(Hash::values);
        fields.filter_map(|field| field.deadline).chain(self.deadline)
    }

    /// What is left of it at a time.
    pub fn at(&self, now: i64) -> Option<Self> {
        self.clone().into_rest(now)
    }

    pub(super) fn into_rest(mut self, now: i64) -> Option<Self> {
        let lasts = |deadline: Option<i64>| deadline.is_none_or(|at| at > now);
        if let Value::Hash(hash) = &mut self.value {
            hash.retain(|_, field| lasts(field.deadline));
        }
        let is_empty = self.value.elements() == 0 && !matches!(self.value, Value::Stream(_));
        (lasts(self.deadline) && !is_empty).then_some(self)
    }
}
