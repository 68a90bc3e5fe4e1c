//! A large document, as its canonical text in small chunks that copies share.
//!
//! The children of a large array or object lie in *runs* of whole children, at the leaves of a
//! balanced tree that counts them and their bytes. A large child is such a tree in its turn. So a
//! path reads one run of each container, and a write copies that run and the nodes above it.
//!
//! **Invariant: no result and no count of steps depends on where the text is cut.** The cuts follow
//! the history of a document, which differs between replicas.

mod checksum;
mod cut;
mod names;
mod node;
mod rewrite;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

pub use checksum::Checksum;
pub(crate) use node::{Body, Container, Node, Run, visit_part};

use crate::edit::Edit;
use crate::value::Value;

/// How a text is cut.
#[derive(Clone, Copy, Debug)]
pub struct Cutting {
    /// The usual bytes of a run. A container gets runs of its own beyond four times as many.
    pub run_bytes: usize,
    /// Seeds the hashes of names, so that clients cannot choose names that collide.
    pub seed: u64,
}

/// A document in chunks. A clone costs nothing.
#[derive(Clone, Debug)]
pub struct Tree {
    /// A run whose only child is the document.
    root: Arc<Node>,
    cutting: Cutting,
}

impl Tree {
    /// Cuts a canonical text, which must be shorter than 4 GB. Any other text stays in one piece.
    pub fn new(text: &[u8], cutting: Cutting) -> Self {
        let root = cut::runs(text, None, cutting).filter(|root| root.count == 1);
        Self { root: root.unwrap_or_else(|| Node::text(text.into(), 1, 0)), cutting }
    }

    /// The whole document.
    pub fn root(&self) -> Value<'_> {
        Value::only_child(Run { node: &self.root, offset: 0, index: 0 }, false, 0)
    }

    /// The checksum of its text, which follows each change at the cost of that change.
    pub fn checksum(&self) -> Checksum {
        self.root.checksum
    }

    /// Bytes of memory. Shared chunks count in full.
    pub fn memory(&self) -> usize {
        self.root.memory as usize
    }

    /// Moves the unshared chunks that begin in a range of the text to new allocations.
    pub fn relocate(&mut self, range: Range<usize>) {
        Node::relocate(&mut self.root, 0, &range);
    }

    /// The document after an edit whose splices are settled.
    pub(crate) fn edited(&self, edit: &Edit<'_>) -> Self {
        let Self { root, cutting } = self;
        if let Body::Text(text) = &root.body {
            return Self::new(&edit.applied_to(text), *cutting);
        }
        let root = rewrite::root(root, edit, *cutting);
        root.map_or_else(|| Self::new(b"", *cutting), |root| Self { root, cutting: *cutting })
    }
}

/// Trees that are no longer used. They are freed in small steps, because a large one takes long.
#[derive(Debug, Default)]
pub struct Bin(Vec<Arc<Node>>);

impl Bin {
    /// Takes a tree.
    pub fn add(&mut self, tree: Tree) {
        self.0.push(tree.root);
    }

    /// Takes the chunks of another bin.
    pub fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Whether there is nothing left to free.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Frees at most `max` nodes. Those that are still shared stay, but they count as well.
    pub fn free(&mut self, max: usize) {
        for _ in 0..max {
            let Some(node) = self.0.pop() else { return };
            match Arc::into_inner(node).map(|node| node.body) {
                Some(Body::Fork(halves)) => self.0.extend(halves),
                Some(Body::Container(container)) => self.0.push(container.children),
                Some(Body::Text(_)) | None => {}
            }
        }
    }
}
