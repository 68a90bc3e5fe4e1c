//! The entries of the log. A batch has the same bytes between nodes.
//!
//! Each begins with the version, 1, and its kind (1 byte each).
//!
//! | kind | the rest |
//! |---|---|
//! | 0: a batch | actor, first and last sequence number (8 bytes each), then deltas |
//! | 1: the changes of a chunk | deltas |
//! | 2: a merged summary | its `seen` |

use alloc::borrow::Cow;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader};
use crate::crdt::delta::{Delta, Deltas, Dots};
use crate::crdt::record::{Cell, Content, Rank, Records, put_length};
use crate::dots::{Actor, Dot, Seen};
use crate::time::Stamp;

/// The version of entries, requests, chunks and snapshots.
pub(super) const VERSION: u8 = 1;

const BATCH: u8 = 0;
const REPAIR: u8 = 1;
const MERGED: u8 = 2;

/// Bytes of a batch before its deltas.
const HEADER: usize = 26;

/// An entry, of which every byte is checked.
#[derive(Debug)]
pub(super) enum Entry<'a> {
    Batch(Batch<'a>),
    Repair(Deltas<'a>),
    Merged(Seen),
}

impl<'a> Entry<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        match reader.take(2)? {
            [VERSION, BATCH] => Batch::decode(bytes).map(Self::Batch),
            [VERSION, REPAIR] => Deltas::checked(reader.rest(), |_| true).map(Self::Repair),
            [VERSION, MERGED] => {
                let seen = Seen::take(&mut reader)?;
                reader.end().map(|()| Self::Merged(seen))
            }
            _ => Err(Malformed),
        }
    }

    /// Appends the beginning of the changes of a chunk. Deltas follow.
    pub(super) fn begin_repair(out: &mut Vec<u8>) {
        out.extend_from_slice(&[VERSION, REPAIR]);
    }

    pub(super) fn put_merged(seen: &Seen, out: &mut Vec<u8>) {
        out.extend_from_slice(&[VERSION, MERGED]);
        seen.put(out);
    }
}

/// Writes of one actor, with a run of its dots. The last dot has no record, so only the batch
/// itself brings it into `seen`, and a lost batch always leaves a gap.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch<'a> {
    pub(super) first: Dot,
    pub(super) last: u64,
    pub(super) deltas: Deltas<'a>,
}

impl<'a> Batch<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let (first, last) = take_header(&mut reader)?;
        let run = first..Dot { sequence: last, ..first };
        let deltas = Deltas::checked(reader.rest(), |record| run.contains(&record.dot()))?;
        Ok(Self { first, last, deltas })
    }
}

/// The actor that has written a batch. Reads only the header.
pub(crate) fn actor_of_batch(batch: &[u8]) -> Result<Actor, Malformed> {
    take_header(&mut Reader::new(batch)).map(|(first, _)| first.actor)
}

/// Whether a batch brings data, and not only removals, tombstones or deadlines.
pub(crate) fn batch_stores(batch: &[u8]) -> Result<bool, Malformed> {
    Ok(Batch::decode(batch)?.deltas.any(Delta::stores))
}

fn take_header(reader: &mut Reader<'_>) -> Result<(Dot, u64), Malformed> {
    let kind = reader.take(2)?;
    let first = Dot::take(reader)?;
    let last = reader.u64()?;
    let is_sound = kind == [VERSION, BATCH] && (first.sequence..=Dot::MAX).contains(&last);
    if is_sound { Ok((first, last)) } else { Err(Malformed) }
}

/// The writes of this replica since its last batch.
#[derive(Debug)]
pub(super) struct OpenBatch {
    /// The first dot of the batch.
    first: Dot,
    /// The next sequence number.
    next: u64,
    /// Room for a header, then the deltas.
    bytes: Vec<u8>,
    /// Where the batch may be cut: the end of a delta, and a sequence number without a record.
    cuts: Vec<(usize, u64)>,
    /// The bytes from one such place to the next.
    cut_every: usize,
}

/// Bytes of memory that are kept for the next batch.
const KEPT: usize = 128 << 10;

impl OpenBatch {
    /// The dots of `actor` go on behind the sequence number `last`.
    pub(super) fn new(actor: Actor, last: u64, cut_every: usize) -> Self {
        let first = Dot { actor, sequence: last + 1 };
        let bytes = alloc::vec![0; HEADER];
        Self { first, next: first.sequence, bytes, cuts: Vec::new(), cut_every }
    }

    /// Goes on with another actor, behind its sequence number `last`.
    pub(super) fn set_actor(&mut self, actor: Actor, last: u64) {
        assert!(self.is_empty(), "a batch has one actor");
        *self = Self::new(actor, last, self.cut_every);
    }

    pub(super) fn actor(&self) -> Actor {
        self.first.actor
    }

    /// The dot of the next record, or one before it.
    pub(super) fn next_dot(&self) -> Dot {
        Dot { sequence: self.next, ..self.first }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.len() == HEADER
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes.capacity()
    }

    /// Adds a delta with at most one new record, which gets the next dot. Returns that record.
    #[inline]
    pub(super) fn add(
        &mut self,
        cell: Cell<'_>,
        removed: Dots<'_>,
        new: Option<(Stamp, Content<'_>)>,
    ) -> Records<'_> {
        if self.bytes.len() >= self.cuts.last().map_or(HEADER, |cut| cut.0) + self.cut_every {
            self.allow_cut();
        }
        Delta::put_start(cell, removed, &mut self.bytes);
        let length = new.map_or(0, |(_, content)| content.encoded_len());
        put_length(&mut self.bytes, length);
        self.bytes.reserve(length);
        let start = self.bytes.len();
        if let Some((time, content)) = new {
            let dot = Dot { sequence: self.next, ..self.first };
            content.put(Rank { time, dot }, &mut self.bytes);
            self.next += 1;
        }
        Records(&self.bytes[start..])
    }

    /// Passes the deltas on as batches of about `max` bytes. Returns the run of all their dots.
    pub(super) fn close(&mut self, max: usize, each: &mut dyn FnMut(Cow<'_, [u8]>)) -> (Dot, u64) {
        assert!(!self.is_empty(), "a batch has a delta");
        self.allow_cut();
        let run = (self.first, self.next - 1);
        let mut start = 0;
        for (at, &(end, last)) in self.cuts.iter().enumerate() {
            if self.cuts.get(at + 1).is_some_and(|next| next.0 - start <= max) {
                continue;
            }
            // The header overwrites the end of the batch before, which is passed on already.
            let numbers = [self.first.actor.0, self.first.sequence, last].map(u64::to_le_bytes);
            self.bytes[start..start + 2].copy_from_slice(&[VERSION, BATCH]);
            self.bytes[start + 2..start + HEADER].copy_from_slice(numbers.as_flattened());
            if end == self.bytes.len() && (end - start) / 2 > max.max(start) {
                let mut long = core::mem::replace(&mut self.bytes, alloc::vec![0; HEADER]);
                long.drain(..start);
                each(Cow::Owned(long));
            } else {
                each(Cow::Borrowed(&self.bytes[start..end]));
            }
            start = end - HEADER;
            self.first.sequence = last + 1;
        }
        self.cuts.clear();
        self.bytes.truncate(HEADER);
        self.bytes.shrink_to(KEPT);
        run
    }

    fn allow_cut(&mut self) {
        self.cuts.push((self.bytes.len(), self.next));
        self.next += 1;
    }
}
