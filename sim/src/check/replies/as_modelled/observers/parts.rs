//! A node writes a backup from the parts that [`Pages`] makes of its pages. Those parts have the
//! keys of the pages, with Unix times, and without what has expired.

use std::collections::BTreeMap;

use driftless_core::bytes::Malformed;
use driftless_core::command::contents::{Pages, Part};
use driftless_core::rdb::Chunk;
use driftless_core::{WallTime, store};

use super::super::item_of;
use crate::check::model::database::{Field, Place, Value, payload};

/// The time of the log at a page, and how far that is ahead of Unix time.
pub(crate) type PageTime = (i64, i64);

#[derive(Debug, Default)]
pub(crate) struct Parts {
    pages: Pages,
    /// For each key that has yet to be compared: the time of its first page, its deadline, and its
    /// value if that is plain.
    keys: BTreeMap<Place, (PageTime, Option<u64>, Option<Value>)>,
}

impl Parts {
    pub(crate) fn read(&mut self, chunk: &[u8], (now, skew): PageTime) -> Result<(), Malformed> {
        self.pages.read(chunk, WallTime(now.cast_unsigned()), skew, |part| {
            let (key, deadline, more) = match part {
                Part::Whole(it) => (it.key, it.expires_at, payload::decode(it.payload)),
                Part::Chunk(it, fragment) => (it.key, it.expires_at, value_of(fragment)),
                Part::Stream(it, _) => (it.key, it.expires_at, None),
                Part::End => return Ok(()),
            };
            let place = (key.keyspace.0, key.name.to_vec());
            match (&mut self.keys.entry(place).or_insert(((now, skew), deadline, None)).2, more) {
                (Some(Value::String(own)), Some(Value::String(more))) => own.extend(more),
                (Some(Value::List(own)), Some(Value::List(more))) => own.extend(more),
                (Some(Value::Set(own)), Some(Value::Set(more))) => own.extend(more),
                (Some(Value::Hash(own)), Some(Value::Hash(more))) => own.extend(more),
                (Some(Value::SortedSet(own)), Some(Value::SortedSet(more))) => own.extend(more),
                (own, more) => *own = more,
            }
            Ok(())
        })
    }

    /// Takes out a key. Returns whether its parts have made up this value.
    pub(crate) fn take(&mut self, place: &Place, stored: store::Value<'_>, last: PageTime) -> bool {
        let Some(((now, skew), deadline, value)) = self.keys.remove(place) else {
            return item_of(stored).at(last.0).is_none();
        };
        let Some(mut right) = item_of(stored).at(now) else { return false };
        right.each_time(|_, time| *time = time.wrapping_sub(skew));
        let has_value = match (value, right.value.document_text()) {
            (Some(Value::String(parts)), Some(text)) => parts == *text,
            (Some(value), _) => value == right.value,
            (None, _) => !payload::is_plain(&right.value),
        };
        has_value && deadline.map(u64::cast_signed) == right.deadline
    }

    /// Whether all keys that have had parts are taken.
    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.pages.is_between_keys()
    }
}

/// A value with only this part.
fn value_of(fragment: Chunk<'_>) -> Option<Value> {
    Some(match fragment {
        Chunk::String(bytes) => Value::String(bytes.into()),
        Chunk::Element(element) => Value::List(vec![element.into()]),
        Chunk::Member(member) => Value::Set([member.into()].into()),
        Chunk::Scored(member, score) => Value::SortedSet([(member.into(), score)].into()),
        Chunk::Field(it) => {
            let deadline = it.expires_at.map(u64::cast_signed);
            Value::Hash([(it.name.into(), Field { value: it.value.into(), deadline })].into())
        }
        _ => return None,
    })
}
