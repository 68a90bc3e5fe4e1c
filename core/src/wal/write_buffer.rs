//! The records of a segment that are not written yet.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::record::{Position, Record, put};
use crate::outputs::{DiskBatch, FileId};

/// The least bytes of a part.
const LEAST: usize = 16 << 10;

/// A buffer of contiguous records and gaps. Gaps are neither written nor read.
///
/// The buffer grows while the log waits for the sync of a segment. It has several parts, because a
/// large vector is copied each time it grows.
#[derive(Debug)]
pub(super) struct WriteBuffer {
    /// A part with more bytes is closed, and the next record begins another one.
    part_bytes: usize,
    /// The parts before the last one.
    closed: VecDeque<Part>,
    last: Part,
    /// The length within the segment, including gaps.
    length: u64,
}

#[derive(Debug, Default)]
struct Part {
    bytes: Vec<u8>,
    /// For each gap, the offset in `bytes` that it follows, and its length.
    gaps: Vec<(usize, u64)>,
}

impl WriteBuffer {
    /// An empty buffer for segments of this size.
    pub(super) fn new(segment_bytes: u64) -> Self {
        let (closed, last) = Default::default();
        let part_bytes = (segment_bytes as usize / 16).max(LEAST);
        Self { part_bytes, closed, last, length: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The length within the segment, including gaps.
    pub(super) fn length(&self) -> u64 {
        self.length
    }

    #[cfg(test)]
    pub(super) fn capacity(&self) -> usize {
        self.last.bytes.capacity()
    }

    /// Appends a record that will be written at `position`. Returns its checksum, as [`put`] does.
    pub(super) fn put(
        &mut self,
        position: Position,
        chain: u32,
        record: &Record<'_>,
        chained: bool,
    ) -> u32 {
        if self.last.bytes.len() > self.part_bytes {
            self.closed.push_back(core::mem::take(&mut self.last));
        }
        let Part { bytes, gaps } = &mut self.last;
        let before = bytes.len();
        if before > self.part_bytes / 8 {
            // The part is likely to be filled, and is copied now while it is short.
            bytes.reserve_exact(2 * self.part_bytes - before);
        }
        let crc = put(bytes, position, chain, record, chained);
        self.length += (bytes.len() - before) as u64;
        if let Record::Gap(length) = *record {
            gaps.push((bytes.len(), u64::from(length)));
            self.length += u64::from(length);
        }
        crc
    }

    /// Writes the first part to `offset` of a file, and removes it. Returns its length within the
    /// segment.
    pub(super) fn write(&mut self, file: FileId, offset: u64, disk: &mut DiskBatch) -> u64 {
        let mut closed = self.closed.pop_front();
        let Part { bytes, gaps } = closed.as_mut().unwrap_or(&mut self.last);
        let start = disk.take_bytes(bytes);
        let (end, mut from, mut to_offset) = (disk.bytes.len() - start, 0, offset);
        for (to, gap) in gaps.drain(..).chain([(end, 0)]) {
            if from < to {
                disk.write_taken(file, to_offset, start + from..start + to);
            }
            to_offset += (to - from) as u64 + gap;
            from = to;
        }
        self.length -= to_offset - offset;
        to_offset - offset
    }
}
