//! Finds entries and chunks in the bytes that a running engine has read.
//!
//! **Invariant: nothing leaves a block without the checksum of its own position.** So a failed,
//! damaged or misdirected read yields less, but never other bytes.

use alloc::vec::Vec;

use super::reads::Spot;
use super::record::{Position, Record, take_at};
use super::snapshot::{FRAME_HEAD, chunk_at};
use super::{StoredSnapshot, Wal};
use crate::ids::{Index, PartitionId, Term};
use crate::outputs::FileId;

/// The result of a read.
#[derive(Debug)]
pub(crate) struct Block<'b> {
    pub(crate) spot: Spot,
    bytes: &'b [u8],
    /// In a segment: the entries of all partitions, up to the first record that is cut or damaged.
    entries: Vec<Found<'b>>,
    /// The offset of that record.
    end: u64,
}

#[derive(Clone, Copy, Debug)]
struct Found<'b> {
    partition: PartitionId,
    term: Term,
    index: Index,
    /// The offsets of its record and of the next one.
    from: u64,
    to: u64,
    bytes: &'b [u8],
}

/// The place of a reader in the log of one partition.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cursor {
    /// The next entry.
    pub(crate) next: Index,
    /// Its record is not before this one.
    from: Position,
}

impl Cursor {
    /// The cursor for another entry. It keeps its position unless it has passed that entry.
    pub(crate) fn moved_to(self, next: Index) -> Self {
        Self { next, from: if next < self.next { Position::default() } else { self.from } }
    }
}

/// A block does not begin with the record or chunk that was written there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unreadable;

impl<'b> Block<'b> {
    pub(crate) fn new(spot: Spot, bytes: &'b [u8]) -> Self {
        let mut entries = Vec::new();
        let mut end = spot.offset;
        while let FileId::Segment(segment) = spot.file
            && let rest = &bytes[(end - spot.offset) as usize..]
            && let Ok(Some(framed)) = take_at(rest, Position { segment, offset: end })
        {
            if let Record::Entry { partition, term, index, bytes, .. } = framed.record {
                entries.push(Found { partition, term, index, from: end, to: framed.end, bytes });
            }
            end = framed.end;
        }
        Self { spot, bytes, entries, end }
    }

    /// Whether a reader that waits for a spot can use this block.
    pub(crate) fn has(&self, spot: Spot) -> bool {
        let is_within = (self.spot.offset..self.end).contains(&spot.offset);
        spot == self.spot || (spot.file == self.spot.file && is_within)
    }

    /// The whole chunks of a snapshot, of which the first has this number, and the offset after
    /// them.
    pub(crate) fn chunks(
        &self,
        snapshot: &StoredSnapshot,
        first: u32,
    ) -> Result<(Vec<&'b [u8]>, u64), Unreadable> {
        assert_eq!(self.spot.file, snapshot.file_id(), "the block is of this snapshot");
        let mut chunks = Vec::new();
        let mut used = 0;
        for number in first..snapshot.file.chunks {
            let rest = &self.bytes[used..];
            let chunk = chunk_at(snapshot.partition, &snapshot.file, number, rest);
            let Some(chunk) = chunk else { break };
            used += FRAME_HEAD + chunk.len();
            chunks.push(chunk);
        }
        if chunks.is_empty() {
            return Err(Unreadable);
        }
        Ok((chunks, self.spot.offset + used as u64))
    }
}

impl Wal {
    /// The term of an entry, if all entries after it can be read from the segments.
    pub(crate) fn stored_term(&self, partition: PartitionId, index: Index) -> Option<Term> {
        self.partitions.get(&partition)?.places.term(index)
    }

    /// The approximate bytes of the entries after `index` that the segments hold.
    pub(crate) fn stored_bytes(&self, partition: PartitionId, index: Index) -> u64 {
        self.partitions.get(&partition).map_or(0, |log| log.places.bytes_after(index))
    }

    /// Where to read for the next entry of a cursor, if the segments hold it.
    pub(crate) fn spot_of(&self, partition: PartitionId, cursor: Cursor) -> Option<Spot> {
        let run = self.partitions.get(&partition)?.places.run_of(cursor.next)?;
        let Position { segment, offset } = run.at.max(cursor.from);
        assert_eq!(segment, run.at.segment, "a cursor does not pass its next entry");
        Some(Spot { file: FileId::Segment(segment), offset })
    }

    /// Takes the next entries of a cursor from a block that has its spot, up to the entry `last`.
    pub(crate) fn take_entries<'b>(
        &self,
        block: &Block<'b>,
        partition: PartitionId,
        cursor: &mut Cursor,
        last: Index,
    ) -> Result<Vec<(Term, &'b [u8])>, Unreadable> {
        let FileId::Segment(segment) = block.spot.file else { unreachable!("it is of the log") };
        if block.end == block.spot.offset {
            return Err(Unreadable);
        }
        let places = &self.partitions[&partition].places;
        let mut taken = Vec::new();
        for found in block.entries.iter().filter(|found| found.partition == partition) {
            let Some(run) = places.run_of(cursor.next) else { break };
            // An earlier record with this index was replaced.
            let at = Position { segment, offset: found.from };
            let is_valid = at >= run.at && found.term == run.term;
            if found.index != cursor.next || !is_valid {
                continue;
            }
            taken.push((found.term, found.bytes));
            cursor.next = found.index.next();
            if found.index == last {
                cursor.from = Position { segment, offset: found.to };
                return Ok(taken);
            }
        }
        cursor.from = Position { segment, offset: block.end };
        Ok(taken)
    }
}
