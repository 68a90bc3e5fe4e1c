//! Values and tables that are no longer used. They are freed little by little, because a large one
//! would take longer than a turn may last.

use alloc::collections::{BTreeSet, btree_set};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::Keyspace;
use crate::store::KeySet;
use crate::store::content::Body;
use crate::store::deadline::Deadline;
use crate::store::segment::Segment;
use crate::store::table::Directory;
use crate::store::text::Blocks;
use crate::store::tree::Bin;

/// Memory that remains to be freed.
#[derive(Debug, Default)]
pub(super) struct Waste {
    pub(super) trees: Bin,
    pub(super) documents: driftless_json::Bin,
    texts: Vec<Blocks>,
    tables: Vec<Vec<Segment>>,
    sets: Vec<Set>,
    /// Memory for the next item that a command puts together.
    pub(super) spare: Vec<u8>,
}

/// The rest of a set with an element for each key. Its iterator frees the nodes that it leaves.
#[derive(Debug)]
enum Set {
    Deadlines(btree_set::IntoIter<(Deadline, u64)>),
    Keys(btree_set::IntoIter<(Keyspace, Vec<u8>)>),
}

/// More memory than this is not kept for items.
pub(super) const MAX_SPARE: usize = 4096;

/// A segment counts as this many steps, and one for each of its large values.
const SEGMENT_STEPS: usize = 16;
/// The deadlines that a step frees: about two nodes of their tree.
const DEADLINES_A_STEP: usize = 16;
/// The nodes of a document that a step frees: about a page.
const NODES_A_STEP: usize = 16;

impl Waste {
    pub(super) fn is_empty(&self) -> bool {
        self.trees.is_empty()
            && self.documents.is_empty()
            && self.texts.is_empty()
            && self.tables.is_empty()
            && self.sets.is_empty()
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

    pub(super) fn add_deadlines(&mut self, deadlines: BTreeSet<(Deadline, u64)>) {
        if deadlines.len() > DEADLINES_A_STEP {
            self.sets.push(Set::Deadlines(deadlines.into_iter()));
        }
    }

    pub(super) fn add_keys(&mut self, keys: KeySet) {
        self.sets.push(Set::Keys(keys.into_iter()));
    }

    pub(super) fn append(&mut self, other: Self) {
        self.trees.append(other.trees);
        self.documents.append(other.documents);
        self.texts.extend(other.texts);
        self.tables.extend(other.tables);
        self.sets.extend(other.sets);
    }

    /// Frees memory in `steps` steps: a page, a block, or a part of a segment or set each.
    pub(super) fn free(&mut self, mut steps: usize) {
        while steps > 0 && !self.is_empty() {
            if let Some(table) = self.tables.last_mut() {
                let segment = table.pop();
                if table.is_empty() {
                    self.tables.pop();
                }
                let values = segment.map_or(0, |segment| segment.discard_all(self));
                steps = steps.saturating_sub(SEGMENT_STEPS + values);
            } else if let Some(set) = self.sets.last_mut() {
                steps -= 1;
                let has_more = match set {
                    Set::Deadlines(rest) => rest.nth(DEADLINES_A_STEP - 1).is_some(),
                    Set::Keys(rest) => rest.next().is_some(),
                };
                if !has_more {
                    self.sets.pop();
                }
            } else if let Some(blocks) = self.texts.last_mut() {
                steps -= 1;
                if !blocks.free_last() {
                    self.texts.pop();
                }
            } else if !self.documents.is_empty() {
                steps -= 1;
                self.documents.free(NODES_A_STEP);
            } else {
                self.trees.free(steps);
                return;
            }
        }
    }
}
