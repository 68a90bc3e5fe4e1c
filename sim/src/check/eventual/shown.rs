//! What a client sees of a key: read from a view, or worked out from records by R8. The latter
//! follows the rule, not the code of the core.

use std::collections::BTreeMap;
use std::fmt;

use driftless_core::crdt::RecordContent;
use driftless_core::store::{Content, Field, Score, Store, Type, score_of};
use driftless_core::{Key, WallTime};

use super::ledger::Written;

/// A key that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    pub(super) kind: Type,
    pub(super) deadline: Option<WallTime>,
    /// By name. A string is one element without a name.
    pub(super) elements: BTreeMap<Vec<u8>, Element>,
}

/// A string, a field or a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Element {
    /// A score is its decimal text.
    pub(super) value: Vec<u8>,
    /// Only fields have one.
    pub(super) deadline: Option<WallTime>,
}

impl Element {
    pub(super) fn lasting(value: Vec<u8>) -> Self {
        Self { value, deadline: None }
    }
}

impl Shown {
    /// A key without elements yet.
    pub(super) fn new(kind: Type) -> Self {
        Self { kind, deadline: None, elements: BTreeMap::new() }
    }

    /// What a view shows at a time.
    pub(crate) fn in_view(view: &Store, key: Key<'_>, now: WallTime) -> Option<Self> {
        let value = view.get(key)?;
        let kind = value.content.value_type();
        let element = |item: &[u8]| match kind {
            Type::Hash => {
                let Field { name, value, expires_at } = Field::of(item);
                (name.to_vec(), Element { value: value.to_vec(), deadline: expires_at })
            }
            Type::SortedSet => {
                let (score, name) = score_of(item);
                (name.to_vec(), Element::lasting(score.number().to_string().into_bytes()))
            }
            _ => (item.to_vec(), Element::default()),
        };
        let elements = match value.content {
            Content::Text(text) => BTreeMap::from([(Vec::new(), Element::lasting(text.to_vec()))]),
            Content::Items(items) => items.iter().map(element).collect(),
        };
        Self { kind, deadline: value.expires_at, elements }.at(now)
    }

    /// What the records of a key show at a time.
    pub(super) fn of_records(mut records: Vec<&Written>, now: WallTime) -> Option<Self> {
        records.sort_unstable_by_key(|it| (&it.record.element, it.rank()));
        let mut shown = Self::new(records.iter().find_map(|it| it.kind())?);
        for cell in records.chunk_by(|one, other| one.record.element == other.record.element) {
            let (value, deadline) = read_cell(cell);
            let name = cell[0].record.element.clone();
            if name.is_none() {
                shown.deadline = deadline;
            }
            let deadline = deadline.filter(|_| shown.kind == Type::Hash);
            let element = value.map(|value| Element { value, deadline });
            shown.elements.extend(element.map(|element| (name.unwrap_or_default(), element)));
        }
        shown.at(now)
    }

    /// What is left of it at a time.
    pub(super) fn at(mut self, now: WallTime) -> Option<Self> {
        let lasts = |deadline: Option<WallTime>| deadline.is_none_or(|deadline| deadline > now);
        self.elements.retain(|_, element| lasts(element.deadline));
        Some(self).filter(|shown| lasts(shown.deadline) && !shown.elements.is_empty())
    }
}

/// The value and the deadline of a cell, whose records are in the order of rank.
fn read_cell(records: &[&Written]) -> (Option<Vec<u8>>, Option<WallTime>) {
    let mut value = None;
    let mut deadline = None;
    let mut added = None;
    let mut score = None;
    for written in records {
        match &written.record.content {
            RecordContent::Value { kind: Type::SortedSet, bytes, .. } => {
                let bytes = bytes.first_chunk().expect("a score has 8 bytes");
                score = Some(Score(u64::from_be_bytes(*bytes)).number());
            }
            RecordContent::Slot { kind: Type::SortedSet, amount } => {
                *score.get_or_insert(0.0) += f64::from_bits(*amount as u64);
            }
            RecordContent::Value { bytes, deadline: own, .. } => {
                value = Some(&bytes[..]);
                deadline = *own;
                added = None;
            }
            RecordContent::Slot { amount, .. } => *added.get_or_insert(0) += amount,
            RecordContent::Deadline(later) if !written.is_renewal() => deadline = *later,
            RecordContent::Deadline(_) | RecordContent::Tombstone => {}
        }
    }
    let sum =
        added.and_then(|added: i128| Some(added + i128::from(value.map_or(Some(0), integer)?)));
    let sum = sum.map(|sum| sum.clamp(i64::MIN.into(), i64::MAX.into()).to_string());
    let number = score.map(|score: f64| score.to_string()).or(sum);
    (number.map(String::into_bytes).or_else(|| value.map(<[u8]>::to_vec)), deadline)
}

/// A number as Redis writes it.
pub(super) fn integer(bytes: &[u8]) -> Option<i64> {
    let number: i64 = str::from_utf8(bytes).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == bytes).then_some(number)
}

/// A key for messages.
pub(super) struct Described<'a>(pub(super) Option<&'a Shown>);

impl fmt::Display for Described<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(shown) = self.0 else { return formatter.write_str("nothing") };
        let until = |at: Option<WallTime>| at.map(|at| format!(" until {}", at.0));
        write!(formatter, "a {}{}", shown.kind.name(), until(shown.deadline).unwrap_or_default())?;
        for (name, Element { value, deadline }) in &shown.elements {
            let name = name.escape_ascii();
            let value = value[..value.len().min(24)].escape_ascii();
            let sign = if matches!(shown.kind, Type::String | Type::Set) { "" } else { "=" };
            write!(formatter, " [{name}{sign}{value}{}]", until(*deadline).unwrap_or_default())?;
        }
        Ok(())
    }
}
