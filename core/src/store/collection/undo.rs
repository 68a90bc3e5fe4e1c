//! An earlier state of a collection, kept without a copy of the pages that later edits change.
//!
//! A clone costs nothing, but the next edit copies each page on its path, and later one of the two
//! copies has to be freed. So an edit drops the clone, changes the pages in place, notes a
//! [patch](super::patch) that takes each change back, and clones the result. Before a change that
//! needs a long or slow patch, it takes the clone at once and notes nothing more.
//!
//! **Invariant: between edits, the earlier state is the clone with its patches applied, last
//! first.** It does not rest on the present state, so other writes need not know of it.

use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::put_short;
use crate::store::ITEM_COST;
use crate::store::Type;
use crate::store::collection::patch::{put_change, put_ranks};
use crate::store::collection::{Collection, Edit, Form, Items, Layout, name_of};
use crate::store::waste::Waste;

/// The patches of most edits fit into a buffer of this size.
const USUAL_BYTES: usize = 256;

/// A collection as it was.
#[derive(Debug)]
pub(in crate::store) struct Earlier {
    clone: Collection,
    /// Bodies of patches. Behind each stands the offset at which it begins.
    patches: Vec<u8>,
}

impl Earlier {
    pub(in crate::store) fn of(items: Items<'_>) -> Self {
        Self { clone: items.to_collection(), patches: Vec::new() }
    }

    /// The items as they were.
    pub(in crate::store) fn rewind(&mut self, layout: Layout) -> Items<'_> {
        let mut waste = Waste::default();
        let mut edit = Edit::new(&mut self.clone, layout, &mut waste);
        while let Some((before, start)) = self.patches.split_last_chunk() {
            let start = usize::from_le_bytes(*start);
            edit.patch(&before[start..]).expect("the patch was written here");
            self.patches.truncate(start);
        }
        self.clone.items()
    }
}

/// An [`Earlier`] that has dropped its clone for an edit. Its patches start from the collection of
/// that edit.
#[derive(Debug)]
pub(super) struct Undo<'c> {
    earlier: &'c mut Earlier,
    /// The bytes that further patches may have. Each item counts [`ITEM_COST`] more.
    headroom: &'c mut usize,
}

impl<'c> Undo<'c> {
    /// `None` unless the clone has the very pages of the collection that is about to change.
    pub(super) fn begin(
        earlier: &'c mut Earlier,
        headroom: &'c mut usize,
        present: &Collection,
    ) -> Option<Self> {
        match (&earlier.clone.form, &present.form) {
            (Form::Large(clone), Form::Large(large)) if clone.is_clone_of(large) => {
                earlier.clone = Collection::new(present.kind);
                earlier.patches.reserve(USUAL_BYTES);
                Some(Self { earlier, headroom })
            }
            _ => None,
        }
    }

    /// Takes a clone again. Further changes copy their pages.
    pub(super) fn end(self, present: &Collection) {
        self.earlier.clone = present.clone();
    }

    /// Whether another patch may be noted.
    pub(super) fn has_headroom(&self) -> bool {
        *self.headroom > 0
    }

    /// Notes that an item is about to be added, or to replace an `old` one with its name.
    pub(super) fn note_put(&mut self, kind: Type, item: &[u8], old: Option<&[u8]>) {
        let bytes = old.unwrap_or_else(|| name_of(kind, item));
        self.note(1, |patch| put_change(patch, old.is_some(), bytes));
    }

    /// Notes that the item with this name is about to go. Returns false if it cannot.
    pub(super) fn note_removal(&mut self, items: Items<'_>, name: &[u8]) -> bool {
        let Some(old) = items.find(name) else { return true };
        let fits = self.has_headroom_for([old]);
        if fits {
            self.note(1, |patch| put_change(patch, true, old));
        }
        fits
    }

    /// Notes that `added` elements are about to replace the items with these ranks. Returns false
    /// if it cannot.
    pub(super) fn note_splice(
        &mut self,
        items: Items<'_>,
        ranks: Range<usize>,
        added: usize,
    ) -> bool {
        let is_list = items.value_type().is_sequence();
        let old = items.range(ranks.clone());
        // If elements move within a list, up to half of it is hashed again.
        let is_slow = is_list && ranks.len() != added && 0 < ranks.start && ranks.end < items.len();
        if is_slow || !self.has_headroom_for(old.clone()) {
            return false;
        }
        self.note(ranks.len().max(added), |patch| {
            if is_list {
                put_ranks(patch, ranks.start, added);
                old.for_each(|element| put_short(patch, element));
            } else {
                old.for_each(|item| put_change(patch, true, item));
            }
        });
        true
    }

    fn has_headroom_for<'i>(&self, items: impl IntoIterator<Item = &'i [u8]>) -> bool {
        let mut costs = items.into_iter().map(|item| item.len() + ITEM_COST);
        self.has_headroom() && costs.try_fold(*self.headroom, usize::checked_sub).is_some()
    }

    /// Appends a patch that changes this many items.
    fn note(&mut self, items: usize, write: impl FnOnce(&mut Vec<u8>)) {
        let patches = &mut self.earlier.patches;
        let start = patches.len();
        write(patches);
        patches.extend_from_slice(&start.to_le_bytes());
        *self.headroom = self.headroom.saturating_sub(patches.len() - start + items * ITEM_COST);
    }
}
