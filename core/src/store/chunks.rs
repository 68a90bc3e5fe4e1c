//! Large values as bytes, for snapshots: read in chunks, and put together again.
//!
//! A string or a packed collection is its own bytes. The items of a collection in trees follow one
//! another, each after its length (4 bytes). So do the blocks of a sparse string.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader};
use crate::store::Type;
use crate::store::collection::{Collection, Edit, Hashing, Items, Layout, verify};
use crate::store::content::{Body, Content};
use crate::store::text::{Blocks, Text};
use crate::store::waste::Waste;

/// Bytes of the length of an item.
pub(super) const LENGTH: usize = 4;

/// How far a value has been read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Place {
    /// The next item or block, if the value consists of these.
    rank: usize,
    /// The next byte of the item or of the whole value.
    offset: usize,
}

impl Body {
    /// Whether the value is a collection in trees, or a sparse string.
    pub(super) fn has_trees(&self) -> bool {
        match self.content() {
            Content::Text(text) => text.sparse().is_some(),
            Content::Items(items) => items.packed().is_none(),
        }
    }

    /// Whether it is a document that the digest covers by its chunks.
    pub(super) fn is_hashed_by_chunks(&self) -> bool {
        matches!(self.content(), Content::Items(it) if it.hashing() == Some(Hashing::Chunks))
    }

    /// The number of bytes to read.
    pub(super) fn stream_len(&self) -> usize {
        match self.content() {
            Content::Text(text) => text.sparse().map_or(text.len(), Blocks::encoded_len),
            Content::Items(items) => match items.packed() {
                Some(bytes) => bytes.len(),
                None => items.bytes() + items.len() * LENGTH,
            },
        }
    }

    /// Appends the next bytes to `out`, at most `max`.
    pub(super) fn read(&self, place: &mut Place, max: usize, out: &mut Vec<u8>) {
        let text = match self.content() {
            Content::Text(text) => match text.sparse() {
                Some(blocks) => return blocks.read(&mut place.rank, &mut place.offset, max, out),
                None => text,
            },
            Content::Items(items) => match items.packed() {
                Some(bytes) => Text::Whole(bytes),
                None if items.tree().is_some() => return read_document(items, place, max, out),
                None => return read_items(items, place, max, out),
            },
        };
        for chunk in text.range(place.offset, place.offset + max) {
            out.extend_from_slice(chunk);
            place.offset += chunk.len();
        }
    }
}

/// The same bytes as [`read_items`] gives for a list of one element.
fn read_document(items: Items<'_>, place: &mut Place, max: usize, out: &mut Vec<u8>) {
    let root = items.document().root();
    let range = [place.offset, (LENGTH + root.size()).min(place.offset.saturating_add(max))];
    let [from, to] = range.map(|at| at.min(LENGTH));
    out.extend_from_slice(&(root.size() as u32).to_le_bytes()[from..to]);
    let [from, to] = range.map(|at| at.saturating_sub(LENGTH));
    root.visit(from..to, &mut |chunk| out.extend_from_slice(chunk));
    place.offset = range[1];
}

fn read_items(items: Items<'_>, place: &mut Place, max: usize, out: &mut Vec<u8>) {
    let end = out.len() + max;
    for item in items.read_from(place.rank) {
        let length = (item.len() as u32).to_le_bytes();
        let mut skipped = place.offset;
        for part in [&length[..], &item] {
            let from = skipped.min(part.len());
            skipped -= from;
            let rest = &part[from..part.len().min(from + end - out.len())];
            out.extend_from_slice(rest);
            place.offset += rest.len();
        }
        if place.offset < LENGTH + item.len() {
            return;
        }
        *place = Place { rank: place.rank + 1, offset: 0 };
    }
}

/// A value of which chunks are missing.
#[derive(Debug)]
pub(super) struct Partial {
    kind: Type,
    body: Body,
    has_trees: bool,
    hashing: Hashing,
    /// Bytes that are not in `body` yet.
    rest: Vec<u8>,
}

impl Partial {
    pub(super) fn new(kind: Type, has_trees: bool, hashing: Hashing) -> Self {
        let body = match kind {
            Type::String => Body::default(),
            _ => Body::Items(Collection::new(kind)),
        };
        Self { kind, body, has_trees, hashing, rest: Vec::new() }
    }

    /// Its type, and whether it is a collection in trees or a sparse string.
    pub(super) fn form(&self) -> (Type, bool) {
        (self.kind, self.has_trees)
    }

    /// Takes the next bytes.
    pub(super) fn take(&mut self, chunk: &[u8], layout: Layout) -> Result<(), Malformed> {
        let collection = match &mut self.body {
            Body::Text(blocks) if self.has_trees => {
                self.rest.extend_from_slice(chunk);
                let loaded = blocks.load(&self.rest)?;
                self.rest.drain(..loaded);
                return Ok(());
            }
            Body::Text(blocks) => {
                blocks.splice(blocks.text().len(), chunk);
                return Ok(());
            }
            Body::Items(collection) => collection,
        };
        self.rest.extend_from_slice(chunk);
        if !self.has_trees {
            return Ok(());
        }
        let mut waste = Waste::default();
        let mut edit = Edit::new(collection, layout, &mut waste);
        let mut reader = Reader::new(&self.rest);
        let mut left = reader.len();
        while let Ok(item) = reader.bytes() {
            edit.load(item, self.hashing)?;
            left = reader.len();
        }
        self.rest.drain(..self.rest.len() - left);
        Ok(())
    }

    /// The value, once all bytes are taken.
    pub(super) fn finish(self) -> Result<Body, Malformed> {
        match self.body {
            Body::Text(_) if !self.rest.is_empty() => Err(Malformed),
            Body::Text(blocks) => Ok(Body::Text(blocks)),
            Body::Items(items) if self.has_trees => {
                let whole = self.rest.is_empty() && !items.items().is_empty();
                if whole { Ok(Body::Items(items)) } else { Err(Malformed) }
            }
            Body::Items(items) => {
                let kind = items.items().value_type();
                verify(kind, &self.rest)?;
                Ok(Body::Items(Collection::from_packed(kind, self.rest)))
            }
        }
    }
}
