//! The records of a segment that are not written yet.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::record::{Position, Record, put, put_around};
use crate::outputs::{DiskBatch, FileId};

/// The least bytes of a part.
const MIN: usize = 16 << 10;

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
    /// What lies between the bytes, each with the offset in `bytes` that it follows.
    inserts: Vec<(usize, Insert)>,
    /// Bytes of the shared entries among these.
    shared: usize,
}

impl Part {
    /// Such a part would leave its file shorter than the log that counts as written.
    fn ends_with_gap(&self) -> bool {
        matches!(self.inserts.last(), Some(&(at, Insert::Gap(_))) if at == self.bytes.len())
    }
}

#[derive(Debug)]
enum Insert {
    /// A gap of this length.
    Gap(u64),
    /// The bytes of an entry.
    Shared(Arc<Vec<u8>>),
}

impl WriteBuffer {
    /// An empty buffer for segments of this size.
    pub(super) fn new(segment_bytes: u64) -> Self {
        let (closed, last) = Default::default();
        let part_bytes = (segment_bytes as usize / 16).max(MIN);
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
    /// The bytes of an entry may be `shared` instead of being in the record.
    pub(super) fn put(
        &mut self,
        link @ (position, chain): (Position, u32),
        record: &Record<'_>,
        shared: Option<&Arc<Vec<u8>>>,
    ) -> u32 {
        if self.last.bytes.len() + self.last.shared > self.part_bytes && !self.last.ends_with_gap()
        {
            self.closed.push_back(core::mem::take(&mut self.last));
        }
        let Part { bytes, inserts, shared: shared_bytes } = &mut self.last;
        let before = bytes.len();
        if before > self.part_bytes / 8 {
            // The part is likely to be filled, and is copied now while it is short.
            bytes.reserve_exact(2 * self.part_bytes - before);
        }
        let crc = if let Some(entry) = shared {
            let (crc, place) = put_around(bytes, link, record, entry);
            inserts.push((place, Insert::Shared(Arc::clone(entry))));
            *shared_bytes += entry.len();
            self.length += entry.len() as u64;
            crc
        } else {
            put(bytes, position, chain, record)
        };
        self.length += (bytes.len() - before) as u64;
        if let Record::Gap(length) = *record {
            inserts.push((bytes.len(), Insert::Gap(length.into())));
            self.length += u64::from(length);
        }
        crc
    }

    /// Writes the first part to `offset` of a file, and removes it. Returns its length within the
    /// segment.
    pub(super) fn write(&mut self, file: FileId, offset: u64, disk: &mut DiskBatch) -> u64 {
        let mut closed = self.closed.pop_front();
        let Part { bytes, inserts, shared } = closed.as_mut().unwrap_or(&mut self.last);
        let start = disk.take_bytes(bytes);
        let end = disk.bytes.len() - start;
        let mut from = 0;
        let mut to_offset = offset;
        for (to, insert) in inserts.drain(..).chain([(end, Insert::Gap(0))]) {
            if from < to {
                disk.write_taken(file, to_offset, start + from..start + to);
            }
            to_offset += (to - from) as u64;
            to_offset += match insert {
                Insert::Gap(length) => length,
                Insert::Shared(entry) => disk.write_shared(file, to_offset, entry),
            };
            from = to;
        }
        *shared = 0;
        self.length -= to_offset - offset;
        to_offset - offset
    }
}
