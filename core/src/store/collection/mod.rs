//! The values of all types but strings.
//!
//! A collection consists of items, which are byte strings:
//!
//! | kind | an item |
//! |---|---|
//! | list | the element |
//! | set | the member |
//! | hash | see [`hash`] |
//! | sorted set | the score in 8 bytes that sort as the scores do, then the member |
//! | stream | a record: see [`stream`] |
//! | document | the whole text: see [`document`] |
//!
//! The items of a small collection are packed: they follow one another, each after its length. A
//! collection that outgrows [`Layout::packed`] moves into trees of pages and stays there. Trees are
//! shared by reference, so a copy or a snapshot of a large collection costs nothing. A set, hash or
//! sorted set is [`medium`] at first, and gets keys and an index when it grows further. A
//! medium set of [`integers`] holds numbers instead of their text.
//!
//! What a client can see must not depend on the pages. Items of a packed set or hash have the order
//! of their arrival; in a tree they are sorted by the hash of their names. A sorted set is sorted
//! by its items in both forms, and so is a stream.

mod builder;
mod document;
mod edit;
mod hash;
mod integers;
mod item;
mod large;
mod list;
mod medium;
mod packed;
mod patch;
mod read;
mod records;
mod sorted;
#[cfg(test)]
mod tests;
mod undo;

use alloc::boxed::Box;
use alloc::vec::Vec;

pub(crate) use builder::Builder;
pub(crate) use document::{DocumentText, Hashing};
pub use edit::Edit;
pub use hash::Field;
pub(crate) use item::Item;
pub(super) use packed::verify;
pub(super) use patch::Comparison;
pub use read::Items;
pub use sorted::{Score, score_of};
pub(super) use undo::Earlier;

use driftless_json::Tree;

use crate::store::collection::document::Document;
use crate::store::collection::large::Large;
use crate::store::content::Parts;
use crate::store::stream;
use crate::store::waste::Waste;
use crate::store::{Pass, Type};
use crate::time::WallTime;

/// Bytes that an edit may add to packed items before their buffer has to grow.
const DRAFT_HEADROOM: usize = 256;

/// How collections are stored.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// Seeds the hashes of names, so that clients cannot choose names that collide.
    pub seed: u64,
    /// A packed collection has at most this many bytes. It is part of the state, so all replicas
    /// have the same.
    pub packed: usize,
    /// Bytes of a page. Nothing that a client or a replica can see depends on it.
    pub page: usize,
}

/// The items of one key.
#[derive(Clone, Debug)]
pub struct Collection {
    kind: Type,
    form: Form,
}

#[derive(Clone, Debug)]
enum Form {
    Packed(Vec<u8>),
    Large(Box<Large>),
}

impl Collection {
    /// An empty collection.
    pub(super) fn new(kind: Type) -> Self {
        Self::from_packed(kind, Vec::new())
    }

    /// A copy of packed items for one edit, with room for most additions. A key keeps only a copy
    /// of the result.
    pub(super) fn draft(kind: Type, packed: &[u8]) -> Self {
        let mut bytes = Vec::with_capacity(packed.len() + DRAFT_HEADROOM);
        bytes.extend_from_slice(packed);
        Self::from_packed(kind, bytes)
    }

    /// A collection of packed items.
    pub(super) fn from_packed(kind: Type, bytes: Vec<u8>) -> Self {
        assert!(kind != Type::String, "a string is no collection");
        Self { kind, form: Form::Packed(bytes) }
    }

    /// A collection in trees.
    fn from_large(kind: Type, large: Large) -> Self {
        Self { kind, form: Form::Large(Box::new(large)) }
    }

    /// A large document.
    pub(super) fn of_document(tree: Tree, hashing: Hashing, layout: Layout) -> Self {
        Self::from_large(Type::Json, Large::Document(Document::new(tree, hashing, layout)))
    }

    /// The items.
    pub fn items(&self) -> Items<'_> {
        match &self.form {
            Form::Packed(bytes) => Items::from_packed(self.kind, bytes),
            Form::Large(large) => Items::from_large(self.kind, large),
        }
    }

    /// Bytes of memory beyond the struct itself. Shared pages count in full.
    pub(super) fn memory(&self) -> usize {
        match &self.form {
            Form::Packed(bytes) => bytes.capacity(),
            Form::Large(large) => large.memory(),
        }
    }

    pub(super) fn defragment(&mut self, pass: &mut Pass) {
        match &mut self.form {
            Form::Packed(bytes) => pass.move_vec(bytes),
            Form::Large(large) => {
                large.defragment(pass);
                pass.move_box(large, size_of::<Large>());
            }
        }
    }

    /// Compares items with the hash of all. Returns whether all are compared.
    pub(super) fn verify(&self, parts: &mut Parts, budget: &mut usize) -> bool {
        match &self.form {
            Form::Packed(_) => true,
            Form::Large(large) => large.verify(parts, budget),
        }
    }

    /// Corrupts the last byte of an item, as failing memory does. Returns whether there was one.
    /// The members of sorted sets stay, because two trees hold them.
    pub(super) fn spoil(&mut self, rehash: bool) -> bool {
        let last = self.items().len() - 1;
        let item = match self.items().tree() {
            Some(tree) => Some(tree.root().text().into_owned()),
            None => self.items().read_at(last).map(|item| item.to_vec()),
        };
        let Some(mut item) = item.filter(|_| self.kind != Type::SortedSet) else { return false };
        if self.kind == Type::Stream && !stream::ends_with_value(&item) {
            return false;
        }
        let kept = if self.kind == Type::Hash { Field::of(&item).value.len() } else { item.len() };
        let Some(byte) = item.last_mut().filter(|_| kept > 0) else { return false };
        *byte ^= 1;
        match &mut self.form {
            Form::Packed(bytes) => *bytes.last_mut().expect("the item has a byte") ^= 1,
            Form::Large(large) => large.spoil(&item, rehash),
        }
        true
    }

    /// Hands over the pages, to be freed little by little.
    pub(super) fn discard(self, waste: &mut Waste) {
        // A small document is one page, which each write replaces. If it waited, a transaction
        // would keep a copy for each of its commands.
        let is_one_text = self.kind.is_of_module() && self.items().tree().is_none();
        if let Form::Large(large) = self.form
            && !is_one_text
        {
            large.discard(waste);
        }
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        match &self.form {
            Form::Packed(bytes) => {
                verify(self.kind, bytes).expect("packed items are well formed");
            }
            Form::Large(large) => large.check(),
        }
    }
}

/// Whether bytes of unknown origin are an item.
pub(super) fn is_item(kind: Type, item: &[u8]) -> bool {
    match kind {
        Type::String | Type::List | Type::Set | Type::Json => true,
        Type::Hash => Field::parse(item).is_some(),
        Type::Stream => stream::is_record(item),
        Type::SortedSet => {
            let score = item.first_chunk().map(|score| Score(u64::from_be_bytes(*score)));
            score.is_some_and(|score| !score.number().is_nan())
        }
    }
}

/// The name of an item. No other item of its collection has the same.
#[inline(always)]
fn name_of(kind: Type, item: &[u8]) -> &[u8] {
    match kind {
        Type::Hash => Field::of(item).name,
        Type::SortedSet => score_of(item).1,
        Type::Stream => stream::name_of(item).expect("records are well formed"),
        Type::String | Type::List | Type::Set | Type::Json => item,
    }
}

/// The index compares the top bits of an order first. A deadline takes 48 bits.
const DEADLINE_SHIFT: u32 = 16;

/// The last order of fields that have ended at this time.
fn last_order(now: WallTime) -> u64 {
    now.0.min(u64::MAX >> DEADLINE_SHIFT) << DEADLINE_SHIFT | ((1 << DEADLINE_SHIFT) - 1)
}

/// What the index of a collection sorts an item by, if at all.
#[inline(always)]
fn order_of(kind: Type, item: &[u8]) -> Option<u64> {
    match kind {
        Type::Hash => Field::of(item).expires_at.map(|at| at.0 << DEADLINE_SHIFT),
        Type::SortedSet => Some(score_of(item).0.0),
        Type::String | Type::List | Type::Set | Type::Stream | Type::Json => None,
    }
}
