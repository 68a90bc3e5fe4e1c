//! The keys of a replica as text, and how those of two replicas differ.

use std::collections::BTreeMap;
use std::fmt;

use driftless_core::store::{Content, Field, Store, Type, Value, score_of};
use driftless_core::{Index, Keyspace, NodeId, PartitionId, ReplicaView, WallTime};

use super::show_bytes;

/// The most elements of a collection that are shown.
const MAX_ELEMENTS: usize = 8;
/// The most keys that a difference names.
const MAX_DIFFERENT: usize = 3;

/// A copy of all keys of a store, by keyspace and name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys(BTreeMap<(u8, Vec<u8>), Held>);

/// A copy of a value. A string is one element.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Held {
    kind: Type,
    elements: Vec<Vec<u8>>,
    expires_at: Option<WallTime>,
    version: u64,
}

impl Keys {
    /// Copies the keys of a store, also hidden ones and those that wait for their expiry.
    pub fn of(store: &Store) -> Self {
        let mut keys = BTreeMap::new();
        for keyspace in 0..=Keyspace::SCRIPTS.0 {
            store.scan(Keyspace(keyspace), 0, usize::MAX, &mut |name, value| {
                keys.insert((keyspace, name.to_vec()), Held::of(value));
            });
        }
        Self(keys)
    }

    /// One line for each key, in order.
    pub fn lines(&self) -> impl ExactSizeIterator<Item = String> {
        self.0.iter().map(|(key, held)| format!("{} = {}", name_of(key), held.show(0)))
    }

    /// The first keys that differ, each with both values. `places` says where the two copies are
    /// from, such as `on n1`.
    pub(crate) fn difference(&self, other: &Self, places: [&str; 2]) -> Option<String> {
        let only_there = other.0.keys().filter(|key| !self.0.contains_key(key));
        let differ = self.0.keys().filter(|key| self.0.get(key) != other.0.get(key));
        let mut keys = differ.chain(only_there);
        let describe = |key| {
            let [one, other] = contrast(self.0.get(key), other.0.get(key));
            format!("key {} is {one} {}, but {other} {}", name_of(key), places[0], places[1])
        };
        let mut parts: Vec<_> = keys.by_ref().take(MAX_DIFFERENT).map(describe).collect();
        match keys.count() {
            0 => {}
            more => parts.push(format!("{more} more differ")),
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

/// A value on one line. A long one is cut.
pub(crate) fn show_value(value: Value<'_>) -> String {
    Held::of(value).show(0)
}

fn name_of((keyspace, name): &(u8, Vec<u8>)) -> String {
    match keyspace {
        0 => show_bytes(name),
        _ => format!("{} of keyspace {keyspace}", show_bytes(name)),
    }
}

/// Two values, each shown from the place where they begin to differ.
fn contrast(one: Option<&Held>, other: Option<&Held>) -> [String; 2] {
    fn common<T: PartialEq>(one: &[T], other: &[T]) -> usize {
        one.iter().zip(other).take_while(|(one, other)| one == other).count()
    }
    let (Some(one), Some(other)) = (one, other) else {
        return [one, other].map(|held| held.map_or("missing".into(), |held| held.show(0)));
    };
    let (equal, fit) = match (one.kind, other.kind) {
        _ if one.elements == other.elements => (0, 1),
        (Type::String, Type::String) => (common(&one.elements[0], &other.elements[0]), 48),
        _ if one.kind == other.kind => (common(&one.elements, &other.elements), MAX_ELEMENTS),
        _ => (0, 1),
    };
    let both = [one, other].map(|held| held.show(if equal < fit { 0 } else { equal }));
    if both[0] != both[1] {
        return both;
    }
    [one, other].map(|held| format!("{} of version {}", both[0], held.version))
}

impl Held {
    fn of(value: Value<'_>) -> Self {
        let elements = match value.content {
            Content::Text(text) => vec![text.to_vec()],
            Content::Items(items) => items.iter().map(<[u8]>::to_vec).collect(),
        };
        let Value { content, expires_at, version } = value;
        Self { kind: content.value_type(), elements, expires_at, version: version.0 }
    }

    /// The value from a byte of a string on, or from an element of a collection.
    fn show(&self, from: usize) -> String {
        let skipped = if from > 0 { format!("({from} equal)...") } else { String::new() };
        if self.kind == Type::String {
            let text = show_bytes(&self.elements[0][from..]);
            return format!("{skipped}{text}{}", until(self.expires_at));
        }
        let rest = &self.elements[from..];
        let mut shown: Vec<_> = rest.iter().take(MAX_ELEMENTS).map(|it| self.element(it)).collect();
        if rest.len() > MAX_ELEMENTS {
            shown.push(format!("...({} more)", rest.len() - MAX_ELEMENTS));
        }
        format!("{} [{skipped}{}]{}", self.kind.name(), shown.join(", "), until(self.expires_at))
    }

    fn element(&self, item: &[u8]) -> String {
        match self.kind {
            Type::Hash => {
                let Field { name, value, expires_at } = Field::of(item);
                format!("{}={}{}", show_bytes(name), show_bytes(value), until(expires_at))
            }
            Type::SortedSet => {
                let (score, name) = score_of(item);
                format!("{}={}", show_bytes(name), score.number())
            }
            _ => show_bytes(item),
        }
    }
}

fn until(deadline: Option<WallTime>) -> impl fmt::Display {
    fmt::from_fn(move |out| deadline.map_or(Ok(()), |at| write!(out, " until {}", at.0)))
}

/// Compares the keys of all replicas that pass certain indexes of their logs.
///
/// The checkers compare digests, because copies of the keys at each index would be too slow. When
/// digests differ, the other replica has often gone on. So the run is played again, with this.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    /// By index: the first replica that was there.
    watched: BTreeMap<(PartitionId, Index), Option<Seen>>,
    /// The last difference.
    found: Option<String>,
}

/// A node, the digest of its replica, and its keys.
type Seen = (NodeId, u128, Keys);

impl Comparison {
    pub(crate) fn at(indexes: impl Iterator<Item = (PartitionId, Index)>) -> Self {
        Self { watched: indexes.map(|index| (index, None)).collect(), found: None }
    }

    pub(crate) fn look(&mut self, node: NodeId, view: &ReplicaView<'_>) {
        let Some(first) = self.watched.get_mut(&(view.partition, view.applied)) else { return };
        let is_known = first.as_ref().is_some_and(|(_, digest, _)| *digest == view.digest);
        if is_known || view.within_entry || (view.corrupt && self.found.is_some()) {
            return;
        }
        let keys = Keys::of(view.store());
        let Some((other, _, known)) = first else {
            *first = (!view.corrupt).then_some((node, view.digest, keys));
            return;
        };
        let earlier = if *other == node { " earlier" } else { "" };
        let places = [format!("on n{}", node.0), format!("on n{}{earlier}", other.0)];
        let what = keys.difference(known, [&places[0], &places[1]]);
        let what = what.unwrap_or("the keys are equal, but the digests differ".into());
        self.found = Some(format!("at index {} of p{}, {what}", view.applied.0, view.partition.0));
    }

    pub(crate) fn found(self) -> Option<String> {
        self.found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(kind: Type, elements: &[&str], version: u64) -> Keys {
        let elements = elements.iter().map(|it| it.as_bytes().to_vec()).collect();
        Keys([((0, b"k".to_vec()), Held { kind, elements, expires_at: None, version })].into())
    }

    #[test]
    fn a_difference_names_the_key_and_both_values() {
        let check = |one: &Keys, other: &Keys, wanted: &str| {
            assert_eq!(one.difference(other, ["here", "there"]).as_deref(), Some(wanted));
        };
        let text = |text: &str| keys(Type::String, &[text], 1);
        assert_eq!(text("1").difference(&text("1"), ["", ""]), None);
        check(&text("1"), &text("2"), "key k is 1 here, but 2 there");
        check(&Keys::default(), &text("2"), "key k is missing here, but 2 there");
        check(
            &text("1"),
            &keys(Type::String, &["1"], 2),
            "key k is 1 of version 1 here, but 1 of version 2 there",
        );
        let long = |end: &str| text(&("x".repeat(100) + end));
        check(&long("a"), &long("b"), "key k is (100 equal)...a here, but (100 equal)...b there");
        check(
            &keys(Type::List, &["a"; 21], 1),
            &keys(Type::List, &["a"; 20], 1),
            "key k is list [(20 equal)...a] here, but list [(20 equal)...] there",
        );
        check(&keys(Type::Set, &["a"], 1), &text("a"), "key k is set [a] here, but a there");
    }
}
