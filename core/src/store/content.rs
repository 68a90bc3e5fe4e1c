//! The value of a key: a string or a collection.

use crate::store::Type;
use crate::store::collection::{Collection, Items};
use crate::store::deadline::Deadline;
use crate::store::text::{Block, Blocks, Text};
use alloc::sync::Arc;

/// The value of a key, without deadline and version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content<'a> {
    /// A string.
    Text(Text<'a>),
    /// A value of any other type.
    Items(Items<'a>),
}

impl<'a> Content<'a> {
    /// The type of the value.
    pub fn value_type(self) -> Type {
        match self {
            Self::Text(_) => Type::String,
            Self::Items(items) => items.value_type(),
        }
    }

    /// Bytes of the string, or of all items.
    pub fn bytes(self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Items(items) => items.bytes(),
        }
    }

    /// The earliest deadline of a field, if the value is a hash.
    #[inline]
    pub(super) fn first_deadline(self) -> Deadline {
        match self {
            Self::Text(_) => Deadline::NEVER,
            Self::Items(items) => Deadline::new(items.first_deadline()),
        }
    }

    /// A value of its own. Blocks and pages are shared, not copied.
    pub(super) fn to_body(self) -> Body {
        match self {
            Self::Text(text) => Body::Text(text.to_blocks()),
            Self::Items(items) => Body::Items(items.to_collection()),
        }
    }

    /// The bytes, if they are contiguous. An arena may hold such a value.
    pub(super) fn contiguous(self) -> Option<&'a [u8]> {
        match self {
            Self::Text(text) => text.whole(),
            Self::Items(items) => items.packed(),
        }
    }

    /// The content whose contiguous bytes are these.
    #[inline]
    pub(super) fn from_bytes(kind: Type, bytes: &'a [u8]) -> Self {
        match kind {
            Type::String => Self::Text(Text::Whole(bytes)),
            _ => Self::Items(Items::from_packed(kind, bytes)),
        }
    }
}

/// A value with allocations of its own.
#[derive(Clone, Debug)]
pub(super) enum Body {
    /// A string.
    Text(Blocks),
    /// A value of any other type.
    Items(Collection),
}

impl Default for Body {
    fn default() -> Self {
        Self::Text(Blocks::default())
    }
}

impl Body {
    /// The block of a string that has exactly one.
    pub(super) fn only_block(&self) -> Option<&Arc<Block>> {
        if let Self::Text(blocks) = self { blocks.only_block() } else { None }
    }

    /// Bytes of memory beyond the struct itself. Shared blocks and pages count in full.
    pub(super) fn memory(&self) -> usize {
        match self {
            Self::Text(blocks) => blocks.memory(),
            Self::Items(items) => items.memory(),
        }
    }

    /// Compares parts of the value with the hashes that it keeps of them, about `budget` bytes.
    /// Returns whether all are compared.
    pub(super) fn verify(&self, parts: &mut Parts, budget: &mut usize) -> bool {
        match self {
            Self::Text(blocks) => blocks.verify(parts, budget),
            Self::Items(items) => items.verify(parts, budget),
        }
    }

    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        match self {
            Self::Text(blocks) => blocks.check(),
            Self::Items(items) => items.check(),
        }
    }

    /// The value.
    pub(super) fn content(&self) -> Content<'_> {
        match self {
            Self::Text(blocks) => Content::Text(blocks.text()),
            Self::Items(collection) => Content::Items(collection.items()),
        }
    }
}

/// The progress of the verification of a large value.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Parts {
    /// The number of parts that are verified.
    pub(super) done: usize,
    /// The hash of these parts.
    pub(super) sum: u128,
    /// Whether some of them differ from their hash.
    pub(super) wrong: bool,
}

/// A value has another type than the command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrongType;
