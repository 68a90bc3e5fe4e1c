//! Reading a collection.
//!
//! A set of [integers](super::integers) has no text to lend. So code of this crate that may meet a
//! set calls `find` and the methods that begin with `read`. A large [document](super::document) has
//! none either, so code that may meet one asks for its tree first.

use alloc::vec::{self, Vec};
use core::ops::Range;

use driftless_json::Tree;
use xxhash_rust::xxh3::xxh3_128;

use crate::store::Type;
use crate::store::collection::integers::text_of;
use crate::store::collection::large::{Large, key_of};
use crate::store::collection::{
    Collection, DocumentText, Field, Hashing, Item, last_order, name_of, order_of, packed,
};
use crate::store::stream::is_entry;
use crate::store::tree::{self, Hashed, Keyed, Sorted as _, Unkeyed};
use crate::time::WallTime;

/// The items of a collection.
///
/// A set of a few hundred integers holds no text. The first method that lends one of its items
/// makes a copy as text, which lasts until the set changes and is not counted as its memory. The
/// same holds for a large JSON document, whose text is in chunks.
#[derive(Clone, Copy, Debug)]
pub struct Items<'a> {
    kind: Type,
    form: Form<'a>,
}

#[derive(Clone, Copy, Debug)]
enum Form<'a> {
    Packed(&'a [u8]),
    Large(&'a Large),
}

impl<'a> Items<'a> {
    #[inline]
    pub(in crate::store) fn from_packed(kind: Type, bytes: &'a [u8]) -> Self {
        Self { kind, form: Form::Packed(bytes) }
    }

    pub(super) fn from_large(kind: Type, large: &'a Large) -> Self {
        Self { kind, form: Form::Large(large) }
    }

    /// The type of the collection.
    pub fn value_type(self) -> Type {
        self.kind
    }

    /// The number of items.
    pub fn len(self) -> usize {
        match self.form {
            Form::Packed(bytes) => packed::fields(bytes).count(),
            Form::Large(large) => large.len(),
        }
    }

    /// Whether there are no items.
    #[inline(always)]
    pub fn is_empty(self) -> bool {
        match self.form {
            Form::Packed(bytes) => bytes.is_empty(),
            Form::Large(large) => large.len() == 0,
        }
    }

    /// Bytes of all items.
    pub fn bytes(self) -> usize {
        match self.form {
            Form::Packed(bytes) => packed::fields(bytes).map(|(_, item)| item.len()).sum(),
            Form::Large(large) => large.bytes(),
        }
    }

    /// The number of pages that hold the items; 0 if they are packed. Takes time in proportion to
    /// it.
    pub fn pages(self) -> usize {
        match self.form {
            Form::Packed(_) => 0,
            Form::Large(large) => large.pages(),
        }
    }

    /// The item with this name. For all but lists.
    pub fn get(self, name: &[u8]) -> Option<&'a [u8]> {
        match self.form {
            Form::Packed(bytes) if self.kind == Type::Stream => {
                packed::fields(bytes).map(|(_, item)| item).find(|item| item.starts_with(name))
            }
            Form::Packed(bytes) => {
                let mut items = packed::fields(bytes).map(|(_, item)| item);
                items.find(|item| name_of(self.kind, item) == name)
            }
            Form::Large(Large::Integers(set)) => set.lent().find(name).item,
            Form::Large(Large::Medium(medium)) => medium.find(name).item,
            Form::Large(Large::Named(named)) => named.get(name),
            Form::Large(Large::Records(records)) => records.find(name).item,
            Form::Large(Large::List(_) | Large::Document(_)) => {
                unreachable!("the items of a list have no names")
            }
        }
    }

    /// The item with this rank. See [`Items::range`].
    pub fn at(self, rank: usize) -> Option<&'a [u8]> {
        match self.form {
            Form::Packed(bytes) => packed::fields(bytes).nth(rank).map(|(_, item)| item),
            Form::Large(Large::Records(records)) => records.items.get(rank),
            Form::Large(_) => self.range(rank..rank.saturating_add(1)).next(),
        }
    }

    /// All items, in the order that clients see.
    pub fn iter(self) -> Walk<'a> {
        self.range(0..usize::MAX)
    }

    /// The items with these ranks, in the order that clients see: that of a list or of the scores.
    /// Sets and hashes have an order of their own, the same on all replicas.
    pub fn range(self, ranks: Range<usize>) -> Walk<'a> {
        let clamp = |len: usize| ranks.start.min(len)..ranks.end.clamp(ranks.start.min(len), len);
        match self.form {
            Form::Packed(bytes) => {
                let items = packed::fields(bytes).map(|(_, item)| item);
                let items: Vec<_> = items.skip(ranks.start).take(ranks.len()).collect();
                Walk(Source::Packed(items.into_iter()))
            }
            Form::Large(Large::Document(document)) => {
                let text: Vec<_> = clamp(1).map(|_| document.lent()).collect();
                Walk(Source::Packed(text.into_iter()))
            }
            Form::Large(Large::List(list)) => {
                Walk(Source::Sequence(list.items().walk(clamp(list.items().len()))))
            }
            Form::Large(Large::Integers(set)) => {
                Walk(Source::Sequence(set.lent().items.walk(clamp(set.numbers.len()))))
            }
            Form::Large(Large::Medium(medium)) => {
                Walk(Source::Sequence(medium.items.walk(clamp(medium.items.len()))))
            }
            Form::Large(Large::Records(records)) => {
                Walk(Source::Sequence(records.items.walk(clamp(records.items.len()))))
            }
            Form::Large(Large::Named(named)) => {
                match named.index().filter(|_| self.kind == Type::SortedSet) {
                    Some(index) => Walk(Source::Ordered(index.walk(clamp(index.len())))),
                    None => Walk(Source::Hashed(named.items().walk(clamp(named.items().len())))),
                }
            }
        }
    }

    /// The text of a JSON document.
    #[inline]
    pub(crate) fn document(self) -> DocumentText<'a> {
        let small = || DocumentText::Small(self.at(0).expect("no collection is empty"));
        self.tree().map_or_else(small, DocumentText::Large)
    }

    /// The chunks of a large document.
    #[inline]
    pub(in crate::store) fn tree(self) -> Option<&'a Tree> {
        if let Form::Large(Large::Document(it)) = self.form { Some(&it.tree) } else { None }
    }

    /// How the digest covers it, if it is a large document.
    pub(in crate::store) fn hashing(self) -> Option<Hashing> {
        if let Form::Large(Large::Document(it)) = self.form { Some(it.hashing) } else { None }
    }

    /// As [`Items::get`], but copies no set.
    #[inline]
    pub(crate) fn find(self, name: &'a [u8]) -> Option<&'a [u8]> {
        match self.form {
            Form::Large(Large::Integers(set)) => set.contains(name).then_some(name),
            _ => self.get(name),
        }
    }

    /// As [`Items::at`], but copies no set.
    pub(crate) fn read_at(self, rank: usize) -> Option<Item<'a>> {
        match self.form {
            Form::Large(Large::Integers(set)) => set.members(rank).next(),
            _ => self.at(rank).map(Item::Stored),
        }
    }

    /// As [`Items::iter`], but copies no set.
    pub(crate) fn read(self) -> impl Iterator<Item = Item<'a>> {
        self.read_from(0)
    }

    /// The same, from a rank on.
    pub(crate) fn read_from(self, rank: usize) -> impl Iterator<Item = Item<'a>> {
        let (walk, has_numbers) = match self.form {
            Form::Large(Large::Integers(set)) => {
                let len = set.numbers.len();
                (Walk(Source::Sequence(set.numbers.walk(rank.min(len)..len))), true)
            }
            _ => (self.range(rank..usize::MAX), false),
        };
        walk.map(move |stored| if has_numbers { text_of(stored) } else { Item::Stored(stored) })
    }

    /// As [`Items::scan`], but copies no set.
    pub(crate) fn read_step(
        self,
        cursor: u64,
        count: usize,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Option<u64> {
        match self.form {
            Form::Large(Large::Integers(set)) => {
                scan(set.by_hash(cursor), count, &mut |member| visit(&member))
            }
            _ => self.scan(cursor, count, visit),
        }
    }

    /// The number of items of a sorted set that come before this score and member.
    pub(crate) fn rank_of(self, order: u64, name: &[u8]) -> usize {
        match self.form {
            Form::Packed(bytes) => {
                let orders = packed::fields(bytes)
                    .map(|(_, item)| (order_of(self.kind, item), name_of(self.kind, item)));
                orders.take_while(|other| *other < (Some(order), name)).count()
            }
            Form::Large(Large::Integers(_)) => 0,
            Form::Large(Large::Medium(medium)) => medium.rank_of(order, name),
            Form::Large(Large::Named(named)) => named.rank_of(order, name),
            Form::Large(_) => unreachable!("only a sorted set has scores"),
        }
    }

    /// The number of records of a stream that are no entries.
    pub(in crate::store) fn before_entries(self) -> usize {
        match self.form {
            Form::Large(Large::Records(records)) => records.before_entries,
            Form::Packed(bytes) => {
                packed::fields(bytes).take_while(|(_, it)| !is_entry(it)).count()
            }
            Form::Large(_) => unreachable!("only a stream has records"),
        }
    }

    /// The number of records of a stream that are less than a name, or than its first bytes.
    pub(in crate::store) fn rank_by_name(self, name: &[u8]) -> usize {
        match self.form {
            Form::Packed(bytes) => packed::fields(bytes).take_while(|(_, it)| *it < name).count(),
            Form::Large(Large::Records(records)) => records.rank_of(name),
            Form::Large(_) => unreachable!("only a stream has records"),
        }
    }

    /// Visits at least `count` items from a cursor on. Returns the next cursor, or `None` at the
    /// end. A cursor stays valid however the collection changes, and on every replica. The items of
    /// a packed collection are visited together.
    pub fn scan(self, cursor: u64, count: usize, visit: &mut dyn FnMut(&'a [u8])) -> Option<u64> {
        match self.form {
            Form::Large(Large::Integers(set)) => scan(set.lent().by_hash(cursor), count, visit),
            Form::Large(Large::Medium(medium)) => scan(medium.by_hash(cursor), count, visit),
            Form::Large(Large::Named(named)) => {
                let items = named.items();
                scan(items.walk(items.rank_of(cursor)..items.len()), count, visit)
            }
            _ => {
                self.iter().for_each(visit);
                None
            }
        }
    }

    /// The items in the order of the hashes of their names, from a hash on. For all but lists.
    pub(in crate::store) fn by_hash(
        self,
        seed: u64,
        from: u64,
    ) -> impl Iterator<Item = (u64, &'a [u8])> {
        let mut sorted = Vec::new();
        let mut of_medium = None;
        let mut walk = None;
        match self.form {
            Form::Packed(bytes) => {
                let hashed = |(_, item)| (key_of(name_of(self.kind, item), seed), item);
                sorted.extend(packed::fields(bytes).map(hashed).filter(|(hash, _)| *hash >= from));
                sorted.sort_unstable();
            }
            Form::Large(Large::Integers(set)) => of_medium = Some(set.lent().by_hash(from)),
            Form::Large(Large::Medium(medium)) => of_medium = Some(medium.by_hash(from)),
            Form::Large(Large::Named(named)) if from >> Hashed::KEY_BITS == 0 => {
                let items = named.items();
                walk = Some(items.walk(items.rank_of(from)..items.len()));
            }
            Form::Large(_) => {}
        }
        sorted.into_iter().chain(of_medium.into_iter().flatten()).chain(walk.into_iter().flatten())
    }

    /// When the first field of a hash ends, if any does.
    #[inline(always)]
    pub(in crate::store) fn first_deadline(self) -> Option<WallTime> {
        match self.form {
            _ if self.kind != Type::Hash => None,
            Form::Packed(bytes) => deadlines(bytes).flatten().min(),
            Form::Large(large) => large.deadline(0),
        }
    }

    /// When the last field of a hash ends, if all do.
    #[inline(always)]
    pub(in crate::store) fn last_deadline(self) -> Option<WallTime> {
        match self.form {
            _ if self.kind != Type::Hash => None,
            Form::Packed(bytes) => {
                deadlines(bytes).try_fold(WallTime(0), |last, at| Some(last.max(at?)))
            }
            Form::Large(large) => large.deadline(large.len().checked_sub(1)?),
        }
    }

    /// The number of fields of a hash that have ended at this time.
    pub(crate) fn len_ended(self, now: WallTime) -> usize {
        match self.form {
            Form::Packed(bytes) => deadlines(bytes).flatten().filter(|at| *at <= now).count(),
            Form::Large(Large::Integers(_) | Large::Medium(_)) => 0,
            Form::Large(Large::Named(named)) => named.rank_of(last_order(now), b""),
            Form::Large(_) => unreachable!("only a hash has fields"),
        }
    }

    /// The names of at most `max` fields of a hash that have ended at this time.
    pub(in crate::store) fn ended(self, now: WallTime, max: usize) -> Vec<Vec<u8>> {
        match self.form {
            Form::Packed(bytes) => {
                let fields = packed::fields(bytes).map(|(_, item)| Field::of(item));
                let ended = fields.filter(|field| field.has_ended(now));
                ended.take(max).map(|field| field.name.to_vec()).collect()
            }
            Form::Large(large) => large.first_names(self.len_ended(now).min(max)),
        }
    }

    /// The bytes of a packed collection.
    pub(in crate::store) fn packed(self) -> Option<&'a [u8]> {
        match self.form {
            Form::Packed(bytes) => Some(bytes),
            Form::Large(_) => None,
        }
    }

    /// A collection of its own, which shares the pages of this one.
    pub(crate) fn to_collection(self) -> Collection {
        match self.form {
            Form::Packed(bytes) => Collection::from_packed(self.kind, bytes.to_vec()),
            Form::Large(large) => Collection::from_large(self.kind, large.clone()),
        }
    }

    /// A hash of the contents: the stored one, or computed from the items if `recompute`.
    pub(in crate::store) fn sum(self, recompute: bool) -> u128 {
        match self.form {
            Form::Packed(bytes) => xxh3_128(bytes),
            Form::Large(large) if recompute => large.recompute_sum(),
            Form::Large(large) => large.sum(),
        }
    }
}

/// Visits at least `count` items, which are sorted by their keys. Returns the next key.
fn scan<T>(
    items: impl Iterator<Item = (u64, T)>,
    count: usize,
    visit: &mut dyn FnMut(T),
) -> Option<u64> {
    let mut last = None;
    for (visited, (key, item)) in items.enumerate() {
        // Items with the same key are visited together: a cursor cannot separate them.
        if visited >= count && last.is_some_and(|last| last != key) {
            return Some(key);
        }
        visit(item);
        last = Some(key);
    }
    None
}

/// The deadlines of all fields of a packed hash.
fn deadlines(bytes: &[u8]) -> impl Iterator<Item = Option<WallTime>> {
    packed::fields(bytes).map(|(_, item)| Field::of(item).expires_at)
}

impl PartialEq for Items<'_> {
    fn eq(&self, other: &Self) -> bool {
        if self.tree().or(other.tree()).is_some() {
            let text = |it: &Self| it.document().root().text();
            return self.kind == other.kind && text(self) == text(other);
        }
        self.kind == other.kind && self.read().eq(other.read())
    }
}

impl Eq for Items<'_> {}

/// A walk over items, from either end.
#[derive(Clone, Debug)]
pub struct Walk<'a>(Source<'a>);

#[derive(Clone, Debug)]
enum Source<'a> {
    Packed(vec::IntoIter<&'a [u8]>),
    Sequence(tree::Walk<'a, Unkeyed>),
    Ordered(tree::Walk<'a, Keyed>),
    Hashed(tree::Walk<'a, Hashed>),
}

impl<'a> Iterator for Walk<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        match &mut self.0 {
            Source::Packed(items) => items.next(),
            Source::Sequence(walk) => walk.next().map(|(_, item)| item),
            Source::Ordered(walk) => walk.next().map(|(_, item)| item),
            Source::Hashed(walk) => walk.next().map(|(_, item)| item),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        match &self.0 {
            Source::Packed(items) => items.size_hint(),
            Source::Sequence(walk) => walk.size_hint(),
            Source::Ordered(walk) => walk.size_hint(),
            Source::Hashed(walk) => walk.size_hint(),
        }
    }
}

impl DoubleEndedIterator for Walk<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        match &mut self.0 {
            Source::Packed(items) => items.next_back(),
            Source::Sequence(walk) => walk.next_back().map(|(_, item)| item),
            Source::Ordered(walk) => walk.next_back().map(|(_, item)| item),
            Source::Hashed(walk) => walk.next_back().map(|(_, item)| item),
        }
    }
}

impl ExactSizeIterator for Walk<'_> {}
