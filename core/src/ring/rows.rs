//! The rows of a ring. All their nodes are stored in one list, so that a turn can decode, copy or
//! drop thousands of rows.

use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::{Malformed, Reader, put_u32};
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

    /// Whether a node may have a replica.
    pub fn has(self, node: NodeId) -> bool {
        self.target.contains(&node) || self.source.contains(&node) || self.abandoned.contains(&node)
    }

    /// The nodes outside the target that may still have a replica.
    pub fn leavers(self) -> impl Iterator<Item = NodeId> {
        self.nodes().filter(move |node| !self.target.contains(node))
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
    /// The nodes of a replaced row stay here unused. Encoding leaves them out.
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

impl Head {
    const BYTES: usize = 15;

    fn nodes(self) -> Range<usize> {
        let [target, source, abandoned] = self.lengths;
        let length = usize::from(target) + usize::from(source) + usize::from(abandoned);
        self.start as usize..self.start as usize + length
    }
}

/// Encoding.
impl Rows {
    /// `rows u32 | their heads | the nodes of all rows, each a u16`. A head is `epoch u64 | reached
    /// u8 | the lengths of target, source and abandoned, each a u16`.
    pub(super) fn put(&self, bytes: &mut Vec<u8>) {
        put_u32(bytes, self.heads.len() as u32);
        put_each(bytes, &self.heads, |head, to: &mut [u8; Head::BYTES]| {
            to[..8].copy_from_slice(&head.epoch.0.to_le_bytes());
            to[8] = head.reached.into();
            to[9..].copy_from_slice(head.lengths.map(u16::to_le_bytes).as_flattened());
        });
        // The nodes of most rows follow those of the row before.
        for run in self.heads.chunk_by(|one, next| one.nodes().end == next.nodes().start) {
            let nodes = &self.nodes[run[0].nodes().start..run[run.len() - 1].nodes().end];
            put_each(bytes, nodes, |node, to| *to = (node.0 as u16).to_le_bytes());
        }
    }

    /// Decodes rows. The caller checks their nodes.
    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let count = reader.u32()? as usize;
        let encoded = reader.take(count.checked_mul(Head::BYTES).ok_or(Malformed)?)?;
        let mut heads = Vec::with_capacity(count);
        let mut start = 0;
        for bytes in encoded.as_chunks::<{ Head::BYTES }>().0 {
            let reader = &mut Reader::new(bytes);
            let epoch = Epoch(reader.u64()?);
            let reached = reader.u8()?;
            let lengths = [reader.u16()?, reader.u16()?, reader.u16()?];
            let head = Head { epoch, reached: reached == 1, start, lengths };
            start = head.nodes().end.try_into().ok().filter(|_| reached <= 1).ok_or(Malformed)?;
            heads.push(head);
        }
        let nodes = reader.take(2 * start as usize)?.as_chunks().0.iter();
        let nodes = nodes.map(|bytes| NodeId(u16::from_le_bytes(*bytes).into())).collect();
        Ok(Self { heads, nodes })
    }

    /// The nodes of all rows, and perhaps of replaced ones.
    pub(super) fn all_nodes(&self) -> &[NodeId] {
        &self.nodes
    }
}

impl Rows {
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

    fn add_nodes(&mut self, row: Row<'_>) -> Head {
        let start = self.nodes.len() as u32;
        let lists = [row.target, row.source, row.abandoned];
        self.nodes.extend(lists.into_iter().flatten());
        let lengths = lists.map(|nodes| nodes.len() as u16);
        Head { epoch: row.epoch, reached: row.reached, start, lengths }
    }
}

impl PartialEq for Rows {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Rows {}

/// Appends `N` bytes for each item. Writing them in place takes half the time of pushing them.
fn put_each<T, const N: usize>(bytes: &mut Vec<u8>, items: &[T], put: impl Fn(&T, &mut [u8; N])) {
    let start = bytes.len();
    bytes.resize(start + N * items.len(), 0);
    for (item, to) in items.iter().zip(bytes[start..].as_chunks_mut().0) {
        put(item, to);
    }
}
