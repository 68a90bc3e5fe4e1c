//! Reads and sets the keys that hold JSON documents.

use driftless_json::Tree;

use crate::ids::Key;
use crate::store::{
    Collection, Content, DocumentText, Hashing, Items, Store, Type, Value, Version, WrongType,
};
use crate::time::WallTime;

/// The most bytes of a document that a write removes and also frees.
const FREED_AT_ONCE: usize = 256 << 10;

impl<'a> Value<'a> {
    /// The text of a document.
    #[inline]
    pub(crate) fn document(self) -> Result<DocumentText<'a>, WrongType> {
        self.items(Type::Json).map(Items::document)
    }
}

impl Store {
    /// The tree of a document, if a key would hold its text as one.
    #[inline]
    pub(crate) fn cut_document(&self, text: &[u8]) -> Option<Tree> {
        let layout = self.tables[0].layout;
        layout.cuts(text.len()).then(|| layout.cut(text))
    }

    /// Sets a key to a document. Its size alone decides its form.
    pub(crate) fn set_document(
        &mut self,
        key: Key<'_>,
        (text, hashing): (DocumentText<'_>, Hashing),
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        let layout = self.tables[0].layout;
        let root = text.root();
        if !layout.cuts(root.size()) {
            let small = self.collect(Type::Json, |new| new.push(&root.text()));
            return self.set_content(key, Content::Items(small.items()), expires_at, version);
        }
        let tree = match text {
            DocumentText::Small(text) => layout.cut(text),
            DocumentText::Large(tree) => tree.clone(),
        };
        let old = self.get(key).and_then(|old| old.document().ok());
        let removed = old.map_or(0, |old| old.root().size().saturating_sub(root.size()));
        let shrinks = removed > root.size().min(FREED_AT_ONCE);
        let waiting = core::mem::take(&mut self.table_mut(key.keyspace).waste.documents);
        let large = Collection::of_document(tree, hashing, layout);
        self.set_content(key, Content::Items(large.items()), expires_at, version);
        let bin = &mut self.table_mut(key.keyspace).waste.documents;
        let replaced = core::mem::replace(bin, waiting);
        // Otherwise the write has made about as many chunks as it has replaced, and frees them at
        // once. If they waited, a script could keep a copy of the document for each of its calls.
        if shrinks {
            bin.append(replaced);
        }
    }
}
