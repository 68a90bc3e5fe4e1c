//! Changing a collection.

use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::{Malformed, put_short};
use crate::store::Type;
use crate::store::collection::large::Large;
use crate::store::collection::list::List;
use crate::store::collection::undo::{Earlier, Undo};
use crate::store::collection::{
    Collection, Form, Hashing, Items, Layout, is_item, name_of, packed,
};
use crate::store::waste::{MAX_SPARE, Waste};
use crate::time::WallTime;

/// A collection that a command may change.
#[derive(Debug)]
pub struct Edit<'c> {
    collection: &'c mut Collection,
    layout: Layout,
    waste: &'c mut Waste,
    changed: bool,
    /// The names of the items that were put or removed, if somebody wants them.
    names: Option<Vec<u8>>,
    /// See [`Edit::keeping`].
    undo: Option<Undo<'c>>,
}

impl<'c> Edit<'c> {
    pub(in crate::store) fn new(
        collection: &'c mut Collection,
        layout: Layout,
        waste: &'c mut Waste,
    ) -> Self {
        Self { collection, layout, waste, changed: false, names: None, undo: None }
    }

    /// The items.
    pub fn items(&self) -> Items<'_> {
        self.collection.items()
    }

    /// Whether anything has changed.
    pub(in crate::store) fn changed(&self) -> bool {
        self.changed
    }

    /// Runs `edit`, and appends the name of each item that it puts or removes to `names`, as
    /// [`put_short`] does.
    pub(crate) fn with_names(&mut self, names: &mut Vec<u8>, edit: &mut dyn FnMut(&mut Self)) {
        self.names = Some(core::mem::take(names));
        edit(self);
        *names = self.names.take().unwrap_or_default();
    }

    /// Runs `edit`, and keeps an earlier state of the collection valid. Takes the cost of its
    /// patches from `headroom`.
    pub(in crate::store) fn keeping(
        &mut self,
        earlier: &mut Earlier,
        headroom: &mut usize,
        edit: &mut dyn FnMut(&mut Edit<'_>),
    ) {
        debug_assert!(self.names.is_none() && self.undo.is_none(), "the edit has not begun");
        let undo = Undo::begin(earlier, headroom, self.collection);
        let mut noting = Edit { undo, ..Edit::new(self.collection, self.layout, self.waste) };
        edit(&mut noting);
        noting.end_undo();
        self.changed |= noting.changed;
    }

    /// Notes a name for [`Edit::with_names`].
    #[inline]
    fn touch(&mut self, name: &[u8]) {
        if let Some(names) = &mut self.names {
            put_short(names, name);
        }
    }

    /// An empty buffer for items. [`Edit::keep`] saves the next edit an allocation.
    pub fn buffer(&mut self) -> Vec<u8> {
        core::mem::take(&mut self.waste.spare)
    }

    /// Takes a buffer back.
    pub fn keep(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= MAX_SPARE {
            buffer.clear();
            self.waste.spare = buffer;
        }
    }

    /// Adds an item, or replaces the one with the same name. For all but lists.
    pub fn put(&mut self, item: &[u8]) {
        self.put_if(item, |_| true);
    }

    /// The same, if `wanted` returns true for the old item with that name.
    pub(crate) fn put_if(&mut self, item: &[u8], wanted: impl FnOnce(Option<&[u8]>) -> bool) {
        let kind = self.collection.kind;
        debug_assert!(is_item(kind, item), "an item has the form of its kind");
        if self.names.is_some() {
            self.touch(name_of(kind, item));
        }
        self.before_change(|undo, _| undo.has_headroom());
        let bytes = match &mut self.collection.form {
            Form::Packed(bytes) => bytes,
            Form::Large(large) => {
                self.changed |= large.put_if(item, |old| {
                    let is_wanted = wanted(old);
                    if let Some(undo) = self.undo.as_mut().filter(|_| is_wanted) {
                        undo.note_put(kind, item, old);
                    }
                    is_wanted
                });
                return;
            }
        };
        let name = name_of(kind, item);
        let old = packed::fields(bytes).find(|(_, other)| name_of(kind, other) == name);
        if !wanted(old.as_ref().map(|(_, item)| *item)) {
            return;
        }
        self.changed = true;
        let old = old.map_or(bytes.len()..bytes.len(), |(range, _)| range);
        if bytes.len() - old.len() + packed::size_of(item) > self.layout.packed {
            return self.large().push(item);
        }
        if !matches!(kind, Type::SortedSet | Type::Stream) {
            return packed::put(bytes, old, item);
        }
        bytes.drain(old);
        let next = packed::fields(bytes).find(|(_, other)| *other > item);
        let at = next.map_or(bytes.len(), |(range, _)| range.start);
        packed::put(bytes, at..at, item);
    }

    /// Removes the item with this name. Returns whether there was one. For all but lists.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        self.before_change(|undo, items| undo.note_removal(items, name));
        let kind = self.collection.kind;
        let removed = match &mut self.collection.form {
            Form::Packed(bytes) => {
                let found = packed::fields(bytes).find(|(_, item)| name_of(kind, item) == name);
                found.map(|(range, _)| range).map(|range| drop(bytes.drain(range))).is_some()
            }
            Form::Large(large) => match &mut **large {
                Large::Integers(set) => set.remove(name),
                Large::Medium(medium) => medium.remove(name),
                Large::Named(named) => named.remove(name),
                Large::Records(records) => records.remove(name),
                Large::List(_) | Large::Document(_) => {
                    unreachable!("the items of a list have no names")
                }
            },
        };
        self.changed |= removed;
        if removed {
            self.touch(name);
        }
        removed
    }

    /// Removes at most `max` fields of a hash that have ended at this time. Returns how many.
    pub(in crate::store) fn expire(&mut self, now: WallTime, max: usize) -> usize {
        let names = self.items().ended(now, max);
        for name in &names {
            assert!(self.remove(name), "the field was just found");
        }
        names.len()
    }

    /// Adds an element at the end of a list.
    pub fn push(&mut self, item: &[u8]) {
        if self.is_large_document(item) && self.items().is_empty() {
            return self.set_document(item, Hashing::Whole);
        }
        self.before_change(|undo, items| undo.note_splice(items, items.len()..items.len(), 1));
        self.changed = true;
        if let Form::Packed(bytes) = &mut self.collection.form
            && bytes.len() + packed::size_of(item) <= self.layout.packed
        {
            let end = bytes.len();
            return packed::put(bytes, end..end, item);
        }
        let list = self.list();
        list.insert(list.items().len(), item);
    }

    /// Inserts an element into a list. Those from `rank` on move up.
    pub(crate) fn insert_at(&mut self, rank: usize, item: &[u8]) {
        self.before_change(|undo, items| undo.note_splice(items, rank..rank, 1));
        self.changed = true;
        if let Form::Packed(bytes) = &mut self.collection.form
            && bytes.len() + packed::size_of(item) <= self.layout.packed
        {
            let at = packed::start_of(bytes, rank);
            return packed::put(bytes, at..at, item);
        }
        self.list().insert(rank, item);
    }

    /// Replaces an element of a list.
    pub(crate) fn replace_at(&mut self, rank: usize, item: &[u8]) {
        if self.is_large_document(item) && self.items().len() == 1 {
            return self.set_document(item, Hashing::Whole);
        }
        self.before_change(|undo, items| undo.note_splice(items, rank..rank + 1, 1));
        self.changed = true;
        if let Form::Packed(bytes) = &mut self.collection.form {
            let old = packed::start_of(bytes, rank)..packed::start_of(bytes, rank + 1);
            if bytes.len() - old.len() + packed::size_of(item) <= self.layout.packed {
                return packed::put(bytes, old, item);
            }
        }
        self.list().replace(rank, item);
    }

    /// Replaces a range of elements of a list by others.
    pub(super) fn splice(&mut self, ranks: Range<usize>, items: &[&[u8]]) {
        let (replacing, added) = items.split_at(items.len().min(ranks.len()));
        ranks.clone().zip(replacing).for_each(|(rank, item)| self.replace_at(rank, item));
        let rest = ranks.start + replacing.len()..ranks.end;
        if !added.is_empty() {
            self.end_undo();
            self.changed = true;
            self.list().insert_all(rest.start, added);
        } else if !rest.is_empty() {
            self.remove_at(rest);
        }
    }

    /// Removes a range of elements of a list, a sorted set or a stream.
    pub(crate) fn remove_at(&mut self, ranks: Range<usize>) {
        self.before_change(|undo, all| ranks.is_empty() || undo.note_splice(all, ranks.clone(), 0));
        self.changed |= !ranks.is_empty();
        if let Some(names) = &mut self.names {
            let items = self.collection.items();
            items
                .range(ranks.clone())
                .for_each(|item| put_short(names, name_of(items.value_type(), item)));
        }
        if let Form::Packed(bytes) = &mut self.collection.form {
            let range = packed::start_of(bytes, ranks.start)..packed::start_of(bytes, ranks.end);
            bytes.drain(range);
            return;
        }
        match self.large() {
            // To cut a tree in two takes longer than to remove one element.
            Large::List(list) if ranks.len() == 1 => list.remove_each(&[ranks.start]),
            Large::List(list) => {
                let removed = list.cut(ranks).into_items();
                self.waste.trees.add(removed);
            }
            Large::Integers(_) => unreachable!("the members of a set are removed by name"),
            Large::Document(_) => unreachable!("it is a list now"),
            Large::Medium(medium) => medium.remove_at(ranks),
            Large::Named(named) => {
                let removed = named.cut(ranks);
                self.waste.trees.add(removed);
            }
            Large::Records(records) => {
                if let Some(removed) = records.cut(ranks) {
                    self.waste.trees.add(removed);
                }
            }
        }
    }

    /// Removes elements of a list, by their ranks in rising order.
    pub(crate) fn remove_each(&mut self, ranks: &[usize]) {
        self.end_undo();
        self.changed |= !ranks.is_empty();
        match &mut self.collection.form {
            Form::Packed(bytes) => packed::remove_each(bytes, ranks),
            Form::Large(_) => self.list().remove_each(ranks),
        }
    }

    /// Adds an item of a snapshot to the trees, behind all others.
    pub(in crate::store) fn load(
        &mut self,
        item: &[u8],
        hashing: Hashing,
    ) -> Result<(), Malformed> {
        if !is_item(self.collection.kind, item) {
            return Err(Malformed);
        }
        if (hashing == Hashing::Chunks || self.is_large_document(item)) && self.items().is_empty() {
            self.set_document(item, hashing);
            return Ok(());
        }
        let large = self.large();
        let len = large.len();
        large.push(item);
        if large.len() == len + 1 { Ok(()) } else { Err(Malformed) }
    }

    #[inline]
    fn is_large_document(&self, item: &[u8]) -> bool {
        self.collection.kind == Type::Json && self.layout.cuts(item.len())
    }

    /// Makes a text the only item of a document, as a tree.
    #[cold]
    fn set_document(&mut self, text: &[u8], hashing: Hashing) {
        self.end_undo();
        self.changed = true;
        let new = Collection::of_document(self.layout.cut(text), hashing, self.layout);
        core::mem::replace(self.collection, new).discard(self.waste);
    }

    /// Lets `note` write the patch that takes the next change back. It returns false if it cannot.
    #[inline(always)]
    fn before_change(&mut self, note: impl FnOnce(&mut Undo<'_>, Items<'_>) -> bool) {
        if self.undo.as_mut().is_some_and(|undo| !note(undo, self.collection.items())) {
            self.end_undo();
        }
    }

    /// No patch takes the next changes back, so they have to copy their pages.
    fn end_undo(&mut self) {
        if let Some(undo) = self.undo.take() {
            undo.end(self.collection);
        }
    }

    /// The trees. Moves packed items into them. A large document becomes the list that it stands
    /// for, because a patch treats it as one.
    fn large(&mut self) -> &mut Large {
        if let Some(tree) = self.items().tree() {
            let mut list = Large::new(Type::Json, self.layout);
            list.push(&tree.root().text());
            *self.collection = Collection::from_large(Type::Json, list);
        }
        if let Form::Packed(bytes) = &self.collection.form {
            let mut large = Large::new(self.collection.kind, self.layout);
            packed::fields(bytes).for_each(|(_, item)| large.push(item));
            *self.collection = Collection::from_large(self.collection.kind, large);
        }
        match &mut self.collection.form {
            Form::Large(large) => large,
            Form::Packed(_) => unreachable!("the items are in trees now"),
        }
    }

    fn list(&mut self) -> &mut List {
        match self.large() {
            Large::List(list) => list,
            _ => unreachable!("only a list has elements at places"),
        }
    }
}
