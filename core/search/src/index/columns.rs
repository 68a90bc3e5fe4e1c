//! What a query needs of all its matches, side by side: their lengths, and what they sort by.
//!
//! The entries have all of it too. But they lie anywhere in memory, and a visit to one takes as
//! long as passing some dozens of cells.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::definition::Definition;
use crate::field::{FieldId, Kind};
use crate::index::entry::Entry;
use crate::index::paged::Paged;
use crate::index::{Document, Id};

/// The bytes of a value that a cell holds.
const CELL_BYTES: usize = 15;

#[derive(Clone, Debug)]
pub(super) struct Columns {
    /// The number of words of each document.
    lengths: Paged<u32>,
    /// One for each field whose values the entries keep, in the order of the schema.
    cells: Vec<(FieldId, Paged<Cell>)>,
}

/// The beginning of the first value that an entry keeps for a field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cell {
    /// Zeros follow a shorter value.
    bytes: [u8; CELL_BYTES],
    /// 0 without a value. Else its length plus 1, up to [`Cell::CUT`], and perhaps [`Cell::MORE`].
    state: u8,
}

impl Columns {
    pub(super) fn new(definition: &Definition) -> Self {
        let kept = definition
            .each_field()
            .filter(|(_, field)| field.flags.sortable || matches!(field.kind, Kind::Numeric));
        Self {
            lengths: Paged::default(),
            cells: kept.map(|(id, _)| (id, Paged::default())).collect(),
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.lengths.memory() + self.cells.iter().map(|(_, cells)| cells.memory()).sum::<usize>()
    }

    #[inline]
    pub(super) fn length(&self, id: Id) -> u32 {
        *self.lengths.at(id)
    }

    /// `None` unless the field is numeric or has SORTABLE.
    #[inline]
    pub(super) fn of(&self, field: FieldId) -> Option<&Paged<Cell>> {
        self.position(field).map(|at| &self.cells[at].1)
    }

    pub(super) fn describe(&self, id: Id) -> String {
        let cells: Vec<_> = self.cells.iter().map(|(_, cells)| cells.at(id)).collect();
        format!("{} {cells:?}", self.length(id))
    }

    /// Follows the entry with a number.
    pub(super) fn replace<D: Document>(&mut self, id: Id, entry: Option<&Entry<D>>) {
        let mut row = alloc::vec![Cell::default(); self.cells.len()];
        for (field, value) in entry.into_iter().flat_map(Entry::all_kept) {
            row[self.position(field).expect("each kept field has a column")].add(value);
        }
        self.lengths.set(id, entry.map_or(0, |entry| entry.length));
        for ((_, cells), cell) in self.cells.iter_mut().zip(row) {
            cells.set(id, cell);
        }
    }

    #[inline]
    fn position(&self, field: FieldId) -> Option<usize> {
        self.cells.binary_search_by_key(&field, |(own, _)| *own).ok()
    }
}

impl Cell {
    /// The value is longer than a cell.
    const CUT: u8 = CELL_BYTES as u8 + 2;
    /// The field has further values.
    const MORE: u8 = 1 << 7;

    /// The first value, unless it [is cut](Cell::is_cut).
    #[inline]
    pub(super) fn value(&self) -> Option<&[u8]> {
        self.bytes.get(..usize::from(self.size()).checked_sub(1)?)
    }

    #[inline]
    pub(super) fn is_cut(self) -> bool {
        self.size() == Self::CUT
    }

    #[inline]
    pub(super) fn has_more(self) -> bool {
        self.state & Self::MORE != 0
    }

    /// A number that sorts as the first value does, if there is one. It lies between 0 and the
    /// largest number. Values with the same one are equal, unless they are cut.
    #[inline]
    pub(super) fn order(self) -> Option<u128> {
        let mut bytes = [self.size(); CELL_BYTES + 1];
        bytes[..CELL_BYTES].copy_from_slice(&self.bytes);
        (self.state != 0).then_some(u128::from_be_bytes(bytes))
    }

    fn add(&mut self, value: &[u8]) {
        if self.state != 0 {
            self.state |= Self::MORE;
            return;
        }
        let len = value.len().min(CELL_BYTES);
        self.bytes[..len].copy_from_slice(&value[..len]);
        self.state = if len < value.len() { Self::CUT } else { len as u8 + 1 };
    }

    #[inline]
    fn size(self) -> u8 {
        self.state & !Self::MORE
    }
}
