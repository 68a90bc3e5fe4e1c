//! The order in which comparisons visit cells. It is the same at all replicas.

use alloc::vec::Vec;
use core::ops::{ControlFlow, Range};

use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::crdt::record::{Cell, Records};
use crate::crdt::shelf::{RANGE_BITS, RANGES, Shelf};
use crate::ids::{KEYSPACES, Keyspace};
use crate::store::Store;

/// The ranges of all keyspaces, which are numbered through.
pub(super) const ALL_RANGES: u16 = KEYSPACES as u16 * RANGES as u16;

/// Bits of the cursor of a key below those of its range.
const WITHIN_BITS: u32 = Store::CURSOR_BITS - RANGE_BITS;

/// How far a comparison has come. The default is its start.
///
/// Cells are ordered by keyspace, by the hash of their key, and by the hash of their element. Cells
/// whose hashes collide have the same position, and are in the same chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    keyspace: Keyspace,
    /// The cursor of a key.
    key: u64,
    /// 0 for the cell of the key, else 1 plus the cursor of an element.
    element: u64,
}

impl Position {
    /// Behind all cells.
    pub(crate) const END: Self = Self::of_range(ALL_RANGES);

    /// Appends `keyspace u8 | key u64 | element u64`.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_u8(out, self.keyspace.0);
        put_u64(out, self.key);
        put_u64(out, self.element);
    }

    /// Reads what [`Position::put`] wrote.
    pub fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let at =
            Self { keyspace: Keyspace(reader.u8()?), key: reader.u64()?, element: reader.u64()? };
        if at.key >> Store::CURSOR_BITS == 0 && at <= Self::END { Ok(at) } else { Err(Malformed) }
    }

    /// The beginning of a range.
    pub(super) const fn of_range(range: u16) -> Self {
        let key = (range as u64 % RANGES as u64) << WITHIN_BITS;
        Self { keyspace: Keyspace((range >> RANGE_BITS) as u8), key, element: 0 }
    }

    /// The number of its range.
    pub(super) fn range(self) -> u16 {
        u16::from(self.keyspace.0) << RANGE_BITS | (self.key >> WITHIN_BITS) as u16
    }

    /// The number of ranges in the rest of its keyspace before `end`.
    pub(crate) fn ranges_before(self, end: Self) -> usize {
        let first = usize::from(self.range());
        usize::from(end.range()).min((first / RANGES + 1) * RANGES) - first
    }

    /// The number of ranges of its keyspace that it has passed since `start`.
    pub(crate) fn ranges_since(self, start: Self) -> usize {
        usize::from(self.range().saturating_sub(start.range()))
            .min(usize::from(self.range()) % RANGES)
    }

    /// Splits the rest of its keyspace before `end` into at most `parts` spans of whole ranges.
    /// Returns where each span but the first begins.
    pub(crate) fn splits(self, end: Self, parts: usize) -> impl Iterator<Item = Self> {
        let first = usize::from(self.range());
        let ranges = self.ranges_before(end);
        let parts = parts.min(ranges);
        (1..parts).map(move |part| Self::of_range((first + ranges * part / parts) as u16))
    }

    /// The part of `span` that is within a range.
    pub(super) fn within(span: &Range<Self>, range: u16) -> Range<Self> {
        span.start.max(Self::of_range(range))..span.end.min(Self::of_range(range + 1))
    }
}

impl Shelf {
    /// The ranges from this one on whose sums are not 0, with their sums.
    pub(super) fn sums_from(&self, first: u16) -> impl Iterator<Item = (u16, u64)> {
        let keyspaces = Position::of_range(first).keyspace.0..KEYSPACES;
        let filled = keyspaces.filter_map(|at| Some((at, self.sums(Keyspace(at))?)));
        let all = filled.flat_map(|(at, sums)| (u16::from(at) << RANGE_BITS..).zip(*sums));
        all.filter(move |&(range, sum)| range >= first && sum != 0)
    }

    /// Visits the cells of a span within one keyspace, as long as `visit` has room for more.
    /// Returns the position up to which it has visited all. That is behind the start.
    pub(super) fn walk(
        &self,
        span: Range<Position>,
        mut visit: impl FnMut(Cell<'_>, Records<'_>) -> bool,
    ) -> Position {
        let mut full_at = None;
        let walked = self.walk_from(span.start, |at, cell, records| {
            if at >= span.end || full_at.is_some_and(|full_at| at > full_at) {
                return ControlFlow::Break(at);
            }
            if !records.0.is_empty() && !visit(cell, records) {
                full_at = Some(at);
            }
            ControlFlow::Continue(())
        });
        walked.break_value().map_or(span.end, |at| at.min(span.end))
    }

    fn walk_from(
        &self,
        start: Position,
        mut visit: impl FnMut(Position, Cell<'_>, Records<'_>) -> ControlFlow<Position>,
    ) -> ControlFlow<Position> {
        let Position { keyspace, .. } = start;
        if (start.key, start.element) == (0, 0) {
            visit(start, Cell::Keyspace(keyspace), self.cell(Cell::Keyspace(keyspace)))?;
        }
        let mut keys = self.keys_from(keyspace, start.key).peekable();
        let mut walks = Vec::new();
        while let Some(&(cursor, ..)) = keys.peek() {
            let first = start.max(Position { keyspace, key: cursor, element: 0 });
            // Nearly always, one key has this cursor. The elements of several are merged.
            while let Some((_, key, head)) = keys.next_if(|next| next.0 == cursor) {
                if first.element == 0 {
                    visit(first, Cell::Key(key), head.own)?;
                }
                if head.elements.tally.records > 0 {
                    let elements = self.elements_from(key, first.element.saturating_sub(1));
                    walks.push((key, elements.peekable()));
                }
            }
            while let Some((key, (cursor, name, records))) = walks
                .iter_mut()
                .filter_map(|(key, elements)| Some((elements.peek()?.0, *key, elements)))
                .min_by_key(|(cursor, ..)| *cursor)
                .and_then(|(_, key, elements)| Some((key, elements.next()?)))
            {
                visit(
                    Position { element: 1 + cursor, ..first },
                    Cell::Element(key, name),
                    records,
                )?;
            }
            walks.clear();
        }
        ControlFlow::Continue(())
    }
}
