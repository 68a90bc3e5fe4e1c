//! The rows of a ring. All their nodes are stored in one list, so that a turn can decode, copy or
//! drop thousands of rows.

use alloc::vec::Vec;
use core::ops::Range;

use crate::ids::{Epoch, NodeId};

/// The nodes of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row<'r> {
    /// The voters that it should have, the preferred leader first.
    pub target: &'r [NodeId],
    /// The epoch at which these nodes became its target.
    pub epoch: Epoch,
    /// Whether its leader has reported that they are the voters.
    pub reached: bool,
    /// Until then, the last voters that a leader has reported.
    pub source: &'r [NodeId],
    /// Other nodes of the targets in between. They may have become members.
    pub(super) abandoned: &'r [NodeId],
}

impl<'r> Row<'r> {
    /// The row of a new partition.
    pub(super) const fn new(target: &'r [NodeId]) -> Self {
        Self { target, epoch: Epoch(0), reached: false, source: &[], abandoned: &[] }
    }

    /// All nodes that may have a replica, each once. The likeliest leader comes first.
    pub fn nodes(self) -> impl Iterator<Item = NodeId> + Clone {
        let others = self.target.iter().filter(move |node| !self.source.contains(node));
        self.source.iter().chain(others).chain(self.abandoned).copied()
    }

    /// Whether [`Row::nodes`] has a node.
    pub fn has(self, node: NodeId) -> bool {
        self.target.contains(&node) || self.source.contains(&node) || self.abandoned.contains(&node)
    }

    /// Whether the partition may never have had a leader. It does not move until it had one.
    pub fn is_new(self) -> bool {
        !self.reached && self.epoch == Epoch(0)
    }

    /// Whether the partition is on its way from `source` to `target`.
    pub fn is_moving(self) -> bool {
        !self.reached && self.epoch > Epoch(0)
    }

    /// The last known voters.
    pub fn voters(self) -> &'r [NodeId] {
        if self.is_moving() { self.source } else { self.target }
    }
}

/// A list of rows.
#[derive(Clone, Debug, Default)]
pub(super) struct Rows {
    heads: Vec<Head>,
    /// The nodes of a replaced row stay here unused, until the ring is encoded.
    nodes: Vec<NodeId>,
}

/// A row without its nodes.
#[derive(Clone, Copy, Debug)]
struct Head {
    epoch: Epoch,
    reached: bool,
    /// Where its nodes begin.
    start: u32,
    /// The lengths of `target`, `source` and `abandoned`.
    lengths: [u16; 3],
}

impl Rows {
    /// Room for some rows with three nodes each.
    pub(super) fn with_capacity(rows: usize) -> Self {
        Self { heads: Vec::with_capacity(rows), nodes: Vec::with_capacity(3 * rows + 64) }
    }

    pub(super) fn len(&self) -> usize {
        self.heads.len()
    }

    #[inline]
    pub(super) fn at(&self, place: usize) -> Row<'_> {
        let Head { epoch, reached, start, lengths } = self.heads[place];
        let (target, rest) = self.nodes[start as usize..].split_at(lengths[0].into());
        let (source, rest) = rest.split_at(lengths[1].into());
        Row { target, epoch, reached, source, abandoned: &rest[..lengths[2].into()] }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Row<'_>> {
        (0..self.len()).map(|place| self.at(place))
    }

    pub(super) fn push(&mut self, row: Row<'_>) {
        let head = self.add_nodes(row);
        self.heads.push(head);
    }

    pub(super) fn replace(&mut self, place: usize, row: Row<'_>) {
        self.heads[place] = self.add_nodes(row);
    }

    pub(super) fn remove(&mut self, places: Range<usize>) {
        self.heads.drain(places);
    }

    #[inline]
    fn add_nodes(&mut self, row: Row<'_>) -> Head {
        let start = self.nodes.len() as u32;
        let lengths = [row.target, row.source, row.abandoned].map(|nodes| {
            // The lists are too short for a call of `memcpy` to pay.
            nodes.iter().for_each(|node| self.nodes.push(*node));
            nodes.len() as u16
        });
        Head { epoch: row.epoch, reached: row.reached, start, lengths }
    }
}

impl PartialEq for Rows {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Rows {}
