//! The trees of a large collection.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::Range;

use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

use crate::store::Pass;
use crate::store::Type;
use crate::store::collection::document::Document;
use crate::store::collection::integers::Integers;
use crate::store::collection::list::List;
use crate::store::collection::medium::Medium;
use crate::store::collection::records::Records;
use crate::store::collection::{DEADLINE_SHIFT, Layout, name_of, order_of};
use crate::store::content::Parts;
use crate::store::tree::{ByHash, Found, Hashed, Keyed, Ordered, Sorted};
use crate::store::waste::Waste;
use crate::time::WallTime;

/// The fixed cost of verifying an item, in bytes.
const ITEM_COST: usize = 32;

/// The size of pages with named items, as a multiple of those of a list. Larger pages waste less
/// memory, but insertions into them take longer. Sorted sets hold items twice, and save most.
const fn larger(kind: Type) -> usize {
    if matches!(kind, Type::SortedSet) { 2 } else { 1 }
}

/// The items of a large collection.
#[derive(Clone, Debug)]
pub(super) enum Large {
    Medium(Medium),
    Named(Named),
    List(List),
    Records(Records),
    Integers(Integers),
    Document(Document),
}

impl Large {
    pub(super) fn new(kind: Type, layout: Layout) -> Self {
        match kind {
            Type::List | Type::Json => Self::List(List::new(layout.page)),
            Type::Stream => Self::Records(Records::new(layout.page)),
            Type::Set => Self::Integers(Integers::new(layout)),
            Type::Hash | Type::SortedSet => Self::Medium(Medium::new(kind, layout)),
            Type::String => unreachable!("a string is no collection"),
        }
    }

    /// Adds an item behind all others, or where its name puts it.
    pub(super) fn push(&mut self, item: &[u8]) {
        match self {
            Self::List(list) => list.insert(list.items().len(), item),
            _ => _ = self.put_if(item, |_| true),
        }
    }

    /// Adds an item or replaces the one with its name, if `wanted` returns true for that one.
    #[inline]
    pub(super) fn put_if(
        &mut self,
        item: &[u8],
        wanted: impl FnOnce(Option<&[u8]>) -> bool,
    ) -> bool {
        match self {
            Self::Integers(set) if !set.takes(item) => self.store_as_text(item),
            Self::Medium(medium) if !medium.takes(item) => self.add_keys(),
            _ => {}
        }
        match self {
            Self::Integers(set) => set.put_if(item, wanted),
            Self::Medium(medium) => medium.put_if(item, wanted),
            Self::Named(named) => named.put_if(item, wanted),
            Self::Records(records) => records.put_if(item, wanted),
            Self::List(_) | Self::Document(_) => unreachable!("the items of a list have no names"),
        }
    }

    /// The same collection, with keys and index if it is medium.
    pub(super) fn with_keys(&self) -> Cow<'_, Self> {
        let medium = match self {
            Self::Integers(set) => &set.to_medium(),
            Self::Medium(medium) => medium,
            _ => return Cow::Borrowed(self),
        };
        let mut named = Named::new(medium.kind, medium.layout);
        medium.items.few().for_each(|item| named.put(item));
        // A new sum would hide corrupt items from the next scrub.
        Cow::Owned(Self::Named(Named { sum: medium.sum, ..named }))
    }

    /// Gives a set of integers the smallest other form that takes this member.
    #[cold]
    fn store_as_text(&mut self, member: &[u8]) {
        if let Self::Integers(set) = self {
            *self = Self::Medium(set.to_medium());
        }
        if matches!(self, Self::Medium(medium) if !medium.takes(member)) {
            self.add_keys();
        }
    }

    #[cold]
    fn add_keys(&mut self) {
        *self = self.with_keys().into_owned();
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Integers(set) => set.numbers.len(),
            Self::Medium(medium) => medium.items.len(),
            Self::Named(named) => named.items.len(),
            Self::List(list) => list.items().len(),
            Self::Records(records) => records.items.len(),
            Self::Document(_) => 1,
        }
    }

    pub(super) fn defragment(&mut self, pass: &mut Pass) {
        match self {
            Self::Integers(set) => set.numbers.defragment(pass),
            Self::Medium(medium) => medium.items.defragment(pass),
            Self::Named(Named { items, index: None, .. }) => items.defragment(pass),
            Self::Named(Named { items, index: Some(index), .. }) => {
                pass.each(2, |tree, pass| match tree {
                    0 => items.defragment(pass),
                    _ => index.defragment(pass),
                });
            }
            Self::List(list) => list.defragment(pass),
            Self::Records(records) => records.items.defragment(pass),
            Self::Document(document) => document.defragment(pass),
        }
    }

    /// Whether two collections share all pages of their items, and so are equal.
    pub(super) fn is_clone_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Integers(one), Self::Integers(other)) => one.numbers.is_clone_of(&other.numbers),
            (Self::Medium(one), Self::Medium(other)) => one.items.is_clone_of(&other.items),
            (Self::Named(one), Self::Named(other)) => one.items.is_clone_of(&other.items),
            (Self::List(one), Self::List(other)) => one.items().is_clone_of(other.items()),
            (Self::Records(one), Self::Records(other)) => one.items.is_clone_of(&other.items),
            _ => false,
        }
    }

    /// Bytes of all items.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Integers(set) => set.bytes,
            Self::Medium(medium) => medium.items.bytes(),
            Self::Named(named) => named.items.bytes(),
            Self::List(list) => list.items().bytes(),
            Self::Records(records) => records.items.bytes(),
            Self::Document(document) => document.bytes(),
        }
    }

    /// The number of pages of its items.
    pub(super) fn pages(&self) -> usize {
        match self {
            Self::Integers(set) => set.numbers.pages(),
            Self::Medium(medium) => medium.items.pages(),
            Self::Named(named) => named.items.pages(),
            Self::List(list) => list.items().pages(),
            Self::Records(records) => records.items.pages(),
            Self::Document(_) => 1,
        }
    }

    /// The deadline of this rank, among those of the fields of a hash.
    pub(super) fn deadline(&self, rank: usize) -> Option<WallTime> {
        let Self::Named(named) = self else { return None };
        let first = named.index()?.get(rank)?.first_chunk()?;
        Some(WallTime(u64::from_be_bytes(*first) >> DEADLINE_SHIFT))
    }

    /// The names of the fields of a hash that expire first.
    pub(super) fn first_names(&self, count: usize) -> Vec<Vec<u8>> {
        let Self::Named(Named { index: Some(index), .. }) = self else { return Vec::new() };
        index.walk(0..count).map(|(_, item)| item[8..].to_vec()).collect()
    }

    /// A hash of the contents, kept up to date by each change.
    pub(super) fn sum(&self) -> u128 {
        match self {
            Self::Integers(set) => set.sum,
            Self::Medium(medium) => medium.sum,
            Self::Named(named) => named.sum,
            Self::List(list) => list.sum(),
            Self::Records(records) => records.sum,
            Self::Document(document) => document.sum,
        }
    }

    /// The same hash, computed from the items.
    pub(super) fn recompute_sum(&self) -> u128 {
        match self {
            Self::Integers(set) => set.members(0).fold(0, |sum, member| add(sum, &member)),
            Self::Medium(medium) => medium.items.items().fold(0, add),
            Self::Named(named) => named.items.items().fold(0, add),
            Self::List(list) => list.recompute_sum(),
            Self::Records(records) => records.items.items().fold(0, add),
            Self::Document(document) => document.recompute_sum(),
        }
    }

    /// Hashes more items. At the end, compares the result with the hash that was kept.
    pub(super) fn verify(&self, parts: &mut Parts, budget: &mut usize) -> bool {
        let from = parts.done;
        let mut add = |item: &[u8], factor: u128| {
            *budget = budget.saturating_sub(ITEM_COST + item.len());
            parts.sum = parts.sum.wrapping_add(xxh3_128(item).wrapping_mul(factor));
            parts.done += 1;
            *budget > 0
        };
        let _ = match self {
            Self::Document(document) => return document.verify(parts, budget),
            Self::Integers(set) => set.members(from).all(|member| add(&member, 1)),
            Self::Named(named) => {
                named.items.walk(from..named.items.len()).all(|(_, item)| add(item, 1))
            }
            Self::List(list) => list.factors(from).all(|(item, factor)| add(item, factor)),
            Self::Medium(Medium { items, .. }) | Self::Records(Records { items, .. }) => {
                items.walk(from..items.len()).all(|(_, item)| add(item, 1))
            }
        };
        let complete = parts.done == self.len();
        parts.wrong = complete && parts.sum != self.sum();
        complete
    }

    /// Replaces the last item as failing memory does: the index stays as it is. Updates the hash
    /// only if `rehash` is true.
    pub(super) fn spoil(&mut self, item: &[u8], rehash: bool) {
        // A key keeps the item in order, although its name changes.
        self.add_keys();
        let last = self.len() - 1;
        match self {
            Self::Integers(_) => unreachable!("the set has keys now"),
            Self::Named(Named { items, .. }) => items.replace(&items.place(last), item),
            Self::List(list) => list.spoil(last, item),
            Self::Document(document) => return document.spoil(item, rehash),
            Self::Medium(Medium { items, .. }) | Self::Records(Records { items, .. }) => {
                items.replace(&items.place(last), item);
            }
        }
        if rehash {
            let sum = self.recompute_sum();
            match self {
                Self::Integers(set) => set.sum = sum,
                Self::Medium(medium) => medium.sum = sum,
                Self::Named(named) => named.sum = sum,
                Self::List(list) => list.set_sum(sum),
                Self::Records(records) => records.sum = sum,
                Self::Document(document) => document.sum = sum,
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        let trees = match self {
            Self::Integers(set) => set.numbers.memory(),
            Self::Medium(medium) => medium.items.memory(),
            Self::Named(Named { items, index, .. }) => {
                items.memory() + index.as_ref().map_or(0, Ordered::memory)
            }
            Self::List(list) => list.items().memory(),
            Self::Records(records) => records.items.memory(),
            Self::Document(document) => document.tree.memory(),
        };
        size_of::<Self>() + trees
    }

    /// Hands over the pages, to be freed little by little.
    pub(super) fn discard(self, waste: &mut Waste) {
        match self {
            Self::Integers(set) => waste.trees.add(set.numbers),
            Self::Medium(medium) => waste.trees.add(medium.items),
            Self::Named(Named { items, index, .. }) => {
                waste.trees.add(items);
                if let Some(index) = index {
                    waste.trees.add(index);
                }
            }
            Self::List(list) => waste.trees.add(list.into_items()),
            Self::Records(records) => waste.trees.add(records.items),
            Self::Document(document) => waste.documents.add(document.tree),
        }
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        assert_eq!(self.sum(), self.recompute_sum(), "a large collection has a wrong hash");
        match self {
            Self::Integers(set) => set.check(),
            Self::Medium(medium) => medium.check(),
            Self::Named(named) => named.check(),
            Self::List(list) => list.items().check(),
            Self::Records(records) => records.check(),
            Self::Document(_) => {}
        }
    }
}

/// Items with unique names: those of a set, a hash or a sorted set.
#[derive(Clone, Debug)]
pub(super) struct Named {
    kind: Type,
    layout: Layout,
    /// The items by the hash of their names.
    items: ByHash,
    /// The items that have an order, sorted by it: all items of a sorted set, or the fields of a
    /// hash that expire. Each entry has the order in 8 bytes, then the name.
    index: Option<Ordered>,
    /// The sum of the hashes of all items.
    sum: u128,
}

impl Named {
    fn new(kind: Type, layout: Layout) -> Self {
        let headroom = larger(kind) * layout.page;
        let items = ByHash::new(headroom);
        let index = (kind == Type::SortedSet).then(|| Ordered::new(headroom));
        Self { kind, layout, items, index, sum: 0 }
    }

    pub(super) fn items(&self) -> &ByHash {
        &self.items
    }

    pub(super) fn index(&self) -> Option<&Ordered> {
        self.index.as_ref()
    }

    /// The item with this name.
    pub(super) fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.items.find(self.key(name), |item| name_of(self.kind, item).cmp(name)).item
    }

    /// Adds an item, or replaces the one with the same name.
    pub(super) fn put(&mut self, item: &[u8]) {
        self.put_if(item, |_| true);
    }

    /// The same, if `wanted` returns true for the old item with that name. Returns whether it did.
    pub(super) fn put_if(
        &mut self,
        item: &[u8],
        wanted: impl FnOnce(Option<&[u8]>) -> bool,
    ) -> bool {
        let name = name_of(self.kind, item);
        let key = self.key(name);
        let kind = self.kind;
        let found = self.items.find(key, |other| name_of(kind, other).cmp(name));
        if !wanted(found.item) {
            return false;
        }
        let place = found.place;
        // Without an index, the old item had no order.
        let old = found.item.filter(|_| self.index.is_some()).and_then(|old| order_of(kind, old));
        if let Some(old) = found.item {
            self.sum = self.sum.wrapping_sub(xxh3_128(old));
            self.items.replace(&place, item);
        } else {
            self.items.insert(place, key, item);
        }
        let new = order_of(kind, item);
        if old != new {
            self.unlist(old, name);
            self.enlist(new, item);
        }
        self.sum = add(self.sum, item);
        true
    }

    /// Removes the item with this name. Returns whether there was one.
    pub(super) fn remove(&mut self, name: &[u8]) -> bool {
        let kind = self.kind;
        let found = self.items.find(self.key(name), |item| name_of(kind, item).cmp(name));
        let (place, Some(item)) = (found.place, found.item) else { return false };
        let order = order_of(kind, item);
        self.sum = self.sum.wrapping_sub(xxh3_128(item));
        self.items.remove(&place);
        self.unlist(order, name);
        true
    }

    /// Removes the items of a sorted set with these ranks. Returns their part of the index.
    pub(super) fn cut(&mut self, ranks: Range<usize>) -> Ordered {
        let removed = self.index.as_mut().expect("a sorted set has an index").cut(ranks);
        for item in removed.items() {
            let name = name_of(self.kind, item);
            let found = self.items.find(self.key(name), |item| name_of(self.kind, item).cmp(name));
            let place = found.place;
            self.items.remove(&place);
            self.sum = self.sum.wrapping_sub(xxh3_128(item));
        }
        removed
    }

    /// The number of indexed items that come before this order and name.
    pub(super) fn rank_of(&self, order: u64, name: &[u8]) -> usize {
        self.index.as_ref().map_or(0, |index| index.rank(&find(index, order, name).place))
    }

    /// The key of a name in the tree of the items.
    #[inline(always)]
    fn key(&self, name: &[u8]) -> u64 {
        key_of(name, self.layout.seed)
    }

    /// Adds an item to the index if it has an order.
    fn enlist(&mut self, order: Option<u64>, item: &[u8]) {
        let Some(order) = order else { return };
        let headroom = larger(self.kind) * self.layout.page;
        let index = self.index.get_or_insert_with(|| Ordered::new(headroom));
        let name = name_of(self.kind, item);
        let found = find(index, order, name);
        assert!(found.item.is_none(), "an item is in the index once");
        let place = found.place;
        let key = order >> (u64::BITS - Keyed::KEY_BITS);
        if self.kind == Type::SortedSet {
            index.insert(place, key, item);
        } else {
            index.insert(place, key, &[&order.to_be_bytes(), name].concat());
        }
    }

    /// Removes an item from the index if it had an order.
    fn unlist(&mut self, order: Option<u64>, name: &[u8]) {
        let (Some(order), Some(index)) = (order, &mut self.index) else { return };
        let found = find(index, order, name);
        assert!(found.item.is_some(), "an item with an order is in the index");
        let place = found.place;
        index.remove(&place);
    }

    fn check(&self) {
        self.items.check();
        self.index.iter().for_each(Ordered::check);
        let ordered = self.items.items().filter(|item| order_of(self.kind, item).is_some());
        let indexed = self.index.as_ref().map_or(0, Ordered::len);
        assert_eq!(ordered.count(), indexed, "the index has another number of items");
        for item in self.index.iter().flat_map(Ordered::items) {
            let (order, name) = item.split_at(8);
            let own = self.get(name).and_then(|item| order_of(self.kind, item));
            assert_eq!(own.map(u64::to_be_bytes).as_ref().map(<[_; 8]>::as_slice), Some(order));
        }
    }
}

/// The hash that orders the names of a collection.
#[inline]
pub(super) fn key_of(name: &[u8], seed: u64) -> u64 {
    xxh3_64_with_seed(name, seed) >> (u64::BITS - Hashed::KEY_BITS)
}

/// Searches an order and a name in an index.
fn find<'a>(index: &'a Ordered, order: u64, name: &[u8]) -> Found<'a> {
    let bytes = order.to_be_bytes();
    let compare = |item: &[u8]| -> Ordering { item[..8].cmp(&bytes).then(item[8..].cmp(name)) };
    index.find(order >> (u64::BITS - Keyed::KEY_BITS), compare)
}

fn add(sum: u128, item: &[u8]) -> u128 {
    sum.wrapping_add(xxh3_128(item))
}
