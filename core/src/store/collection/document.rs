//! A large JSON document. Its only item is its text, which lies in the chunks of a [`Tree`].
//!
//! **Invariant: a write decides the [`Hashing`] of its document, and the chunks decide nothing.**
//! So replicas have the same digest, although each may have cut the text in other places.

use alloc::boxed::Box;
use alloc::vec::Vec;

use driftless_json::{Checksum, Cutting, Tree, Value};
use once_cell::race::OnceBox;
use xxhash_rust::xxh3::Xxh3Default;

use crate::store::Pass;
use crate::store::collection::Layout;
use crate::store::collection::integers::LENDING_SEED;
use crate::store::content::Parts;

/// A document is large beyond this many times [`Layout::packed`]. That is part of the state.
const PACKED_OF_LARGE: usize = 4;
/// The runs of a tree are smaller than pages, because a path scans one.
const RUNS_A_PAGE: usize = 8;
/// The bytes that defragmentation moves at once.
const MOVED_BYTES: usize = 16 << 10;

/// How the digest covers a large document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hashing {
    /// Like a list of one element, which takes a pass over the text. Release 0.7 knows only this.
    Whole,
    /// By the checksum of its tree. Snapshots mark such a document.
    Chunks,
}

/// The text of a document.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DocumentText<'a> {
    Small(&'a [u8]),
    Large(&'a Tree),
}

impl<'a> DocumentText<'a> {
    #[inline]
    pub(crate) fn root(self) -> Value<'a> {
        match self {
            Self::Small(text) => Value::root(text),
            Self::Large(tree) => tree.root(),
        }
    }
}

impl Layout {
    /// Whether a document of this size is a tree.
    pub(in crate::store) fn cuts(self, bytes: usize) -> bool {
        bytes > PACKED_OF_LARGE * self.packed
    }

    pub(in crate::store) fn cut(self, text: &[u8]) -> Tree {
        Tree::new(text, Cutting { run_bytes: self.page.div_ceil(RUNS_A_PAGE), seed: self.seed })
    }
}

#[derive(Clone, Debug)]
pub(super) struct Document {
    pub(super) tree: Tree,
    pub(super) hashing: Hashing,
    pub(super) sum: u128,
    /// That of the tree when it was stored.
    checksum: u64,
    may_lend: bool,
    lent: OnceBox<Vec<u8>>,
}

impl Document {
    pub(super) fn new(tree: Tree, hashing: Hashing, layout: Layout) -> Self {
        let may_lend = !cfg!(test) || layout.seed == LENDING_SEED;
        let checksum = tree.checksum().number();
        let sum = sum_of(tree.root(), hashing, || checksum);
        Self { tree, hashing, sum, checksum, may_lend, lent: OnceBox::new() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.tree.root().size()
    }

    pub(super) fn recompute_sum(&self) -> u128 {
        let root = self.tree.root();
        sum_of(root, self.hashing, || Checksum::of(&root.text()).number())
    }

    /// Hashes more bytes. At the end, compares the result with the checksum that was kept.
    pub(super) fn verify(&self, parts: &mut Parts, budget: &mut usize) -> bool {
        let end = self.bytes().min(parts.done.saturating_add(*budget));
        let mut checksum = parts.sum as u64;
        let mut add = |chunk: &[u8]| checksum = Checksum::extend(checksum, chunk);
        self.tree.root().visit(parts.done..end, &mut add);
        *budget -= end - parts.done;
        let is_complete = end == self.bytes();
        let wrong = is_complete && checksum != self.checksum;
        *parts = Parts { done: end, sum: checksum.into(), wrong };
        is_complete
    }

    pub(super) fn defragment(&mut self, pass: &mut Pass) {
        pass.each(self.bytes().div_ceil(MOVED_BYTES), |at, pass| {
            if pass.affords(MOVED_BYTES) {
                self.tree.relocate(at * MOVED_BYTES..(at + 1) * MOVED_BYTES);
            }
        });
    }

    /// Replaces the text as failing memory does. Updates the hashes only if `rehash` is true.
    pub(super) fn spoil(&mut self, text: &[u8], rehash: bool) {
        self.tree = Tree::new(text, Cutting { run_bytes: text.len(), seed: 0 });
        self.lent = OnceBox::new();
        if rehash {
            self.checksum = self.tree.checksum().number();
            self.sum = self.recompute_sum();
        }
    }

    /// A copy in one piece, for other crates that borrow items. It lasts until the next change.
    #[cold]
    pub(super) fn lent(&self) -> &[u8] {
        assert!(self.may_lend, "a document is read without a copy");
        self.lent.get_or_init(|| Box::new(self.tree.root().text().into_owned()))
    }
}

fn sum_of(root: Value<'_>, hashing: Hashing, checksum: impl FnOnce() -> u64) -> u128 {
    match hashing {
        Hashing::Whole => {
            let mut hasher = Xxh3Default::new();
            root.visit(0..root.size(), &mut |chunk| hasher.update(chunk));
            hasher.digest128()
        }
        Hashing::Chunks => (root.size() as u128) << 64 | u128::from(checksum()),
    }
}
