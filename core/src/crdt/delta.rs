//! A delta is the change of one cell. Batches, chunks and log entries consist of deltas.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the keyspace |
//! | 1 | the cell: 0 of the keyspace, 1 of a key, 2 of an element |
//! | short | the key, unless it is the cell of the keyspace |
//! | short | the name, if it is the cell of an element |
//! | short | the removed dots, 16 bytes each |
//! | short | the new records |
//!
//! "Short" bytes follow their length, as [`put_short`] writes them.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short};
use crate::crdt::record::{Cell, Form, Record, Records};
use crate::dots::Dot;
use crate::ids::{KEYSPACES, Key, Keyspace};

/// The change of one cell. Its removals come first.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delta<'a> {
    pub(super) cell: Cell<'a>,
    pub(super) removed: Dots<'a>,
    pub(super) added: Records<'a>,
}

impl<'a> Delta<'a> {
    pub(super) fn put(self, out: &mut Vec<u8>) {
        Self::put_start(self.cell, self.removed, out);
        put_short(out, self.added.0);
    }

    /// Whether it brings data, and not only removals, tombstones or deadlines.
    pub(super) fn stores(mut self) -> bool {
        self.added.any(|record| matches!(record.form(), Form::Value | Form::Slot))
    }

    /// Appends all that comes before the new records.
    #[inline]
    pub(super) fn put_start(cell: Cell<'_>, removed: Dots<'_>, out: &mut Vec<u8>) {
        match cell {
            Cell::Keyspace(keyspace) => out.extend_from_slice(&[keyspace.0, 0]),
            Cell::Key(key) => {
                out.extend_from_slice(&[key.keyspace.0, 1]);
                put_short(out, key.name);
            }
            Cell::Element(key, element) => {
                out.extend_from_slice(&[key.keyspace.0, 2]);
                put_short(out, key.name);
                put_short(out, element);
            }
        }
        put_short(out, removed.0);
    }

    #[inline(always)]
    fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let keyspace = Keyspace(reader.u8()?);
        let cell = match reader.u8()? {
            _ if keyspace.0 >= KEYSPACES => return Err(Malformed),
            0 => Cell::Keyspace(keyspace),
            1 => Cell::Key(Key { keyspace, name: reader.short()? }),
            2 => Cell::Element(Key { keyspace, name: reader.short()? }, reader.short()?),
            _ => return Err(Malformed),
        };
        Ok(Self { cell, removed: Dots(reader.short()?), added: Records(reader.short()?) })
    }
}

/// Deltas that follow one another.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deltas<'a>(Reader<'a>);

impl<'a> Deltas<'a> {
    /// Deltas that were encoded here.
    pub(super) fn trusted(bytes: &'a [u8]) -> Self {
        Self(Reader::new(bytes))
    }

    pub(super) fn bytes(self) -> &'a [u8] {
        self.0.rest()
    }

    /// Deltas of unknown origin. Each new record must fit its cell, and `is_valid`.
    pub(super) fn checked(
        bytes: &'a [u8],
        is_valid: impl Fn(Record<'_>) -> bool,
    ) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        while !reader.is_empty() {
            let Delta { cell, removed, added } = Delta::take(&mut reader)?;
            let mut dots = Reader::new(removed.0);
            while !dots.is_empty() {
                Dot::take(&mut dots)?;
            }
            added.check(|record| record.fits(cell) && is_valid(record))?;
        }
        Ok(Self::trusted(bytes))
    }
}

#[expect(clippy::copy_iterator, reason = "it is a slice, which is read again and again")]
impl<'a> Iterator for Deltas<'a> {
    type Item = Delta<'a>;

    #[inline]
    fn next(&mut self) -> Option<Delta<'a>> {
        Delta::take(&mut self.0).ok()
    }
}

/// Encoded dots that follow one another.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Dots<'a>(pub(super) &'a [u8]);

#[expect(clippy::copy_iterator, reason = "it is a slice, which is read again and again")]
impl Iterator for Dots<'_> {
    type Item = Dot;

    #[inline]
    fn next(&mut self) -> Option<Dot> {
        let mut reader = Reader::new(self.0);
        let dot = Dot::take(&mut reader).ok()?;
        self.0 = reader.rest();
        Some(dot)
    }
}
