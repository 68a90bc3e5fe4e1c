//! Values and tables that are no longer used. They are freed little by little, because a large one
//! would take longer than a turn may last.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::store::content::Body;
use crate::store::segment::Segment;
use crate::store::table::Directory;
use crate::store::text::Blocks;
use crate::store::tree::Bin;

/// Memory that remains to be freed.
#[derive(Debug, Default)]
pub(super) struct Waste {
    pub(super) trees: Bin,
    texts: Vec<Blocks>,
    tables: Vec<Vec<Segment>>,
    /// Memory for the next item that a command puts together.
    pub(super) spare: Vec<u8>,
}

/// More memory than this is not kept for items.
pub(super) const SPARE_MOST: usize = 4096;

/// A segment counts as this many steps.
const SEGMENT_STEPS: usize = 16;

impl Waste {
    pub(super) fn is_empty(&self) -> bool {
        self.trees.is_empty() && self.texts.is_empty() && self.tables.is_empty()
    }

    /// Takes a value.
    pub(super) fn add(&mut self, body: Body) {
        match body {
            // A block is freed as quickly as it is noted.
            Body::Text(blocks) if blocks.text().whole().is_some() => {}
            Body::Text(blocks) => self.texts.push(blocks),
            Body::Items(items) => items.discard(self),
        }
    }

    /// Takes the segments of a table. If they are lent, the borrower frees them.
    pub(super) fn add_table(&mut self, directory: Directory) {
        self.tables.extend(Arc::into_inner(directory.segments).filter(|all| !all.is_empty()));
    }

    pub(super) fn append(&mut self, other: Self) {
        self.trees.append(other.trees);
        self.texts.extend(other.texts);
        self.tables.extend(other.tables);
    }

    /// Frees memory in `steps` steps: a page, a block, or a part of a segment each.
    pub(super) fn free(&mut self, mut steps: usize) {
        while steps > 0 && !self.is_empty() {
            if let Some(table) = self.tables.last_mut() {
                let segment = table.pop();
                if table.is_empty() {
                    self.tables.pop();
                }
                if let Some(segment) = segment {
                    segment.discard_all(self);
                }
                steps = steps.saturating_sub(SEGMENT_STEPS);
            } else if let Some(blocks) = self.texts.last_mut() {
                steps -= 1;
                if !blocks.free_last() {
                    self.texts.pop();
                }
            } else {
                self.trees.free(steps);
                return;
            }
        }
    }
}
