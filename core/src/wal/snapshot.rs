//! Snapshot files: chunks with checksums, then a footer. `FORMAT.md` describes the bytes.

use alloc::vec::Vec;

use super::record::SnapshotFile;
use crate::bytes::{Malformed, Reader, checksum};
use crate::ids::{Index, PartitionId, Term};
use crate::outputs::{DiskBatch, FileId};

/// Replaces the length of a chunk in the footer.
const FOOTER: u32 = u32::MAX;
/// The length and the checksum before a chunk.
pub(super) const FRAME_HEAD: usize = 8;

/// A snapshot file that is being written.
#[derive(Clone, Copy, Debug)]
pub(super) struct SnapshotWriter {
    partition: PartitionId,
    description: SnapshotFile,
    /// Bytes of the file that are synced.
    synced: u64,
    /// Whether the chunks come from a leader.
    pub(super) is_received: bool,
}

impl SnapshotWriter {
    /// A snapshot without chunks.
    pub(super) fn new(partition: PartitionId, index: Index, second: bool, term: Term) -> Self {
        let bytes = 0;
        let chunks = 0;
        let check = 0;
        let vote_floor = Term(0);
        let description = SnapshotFile { index, second, term, bytes, chunks, check, vote_floor };
        Self { partition, description, synced: 0, is_received: false }
    }

    /// The id of the file.
    pub(super) fn file_id(&self) -> FileId {
        self.description.file_id(self.partition)
    }

    /// The description of the chunks so far.
    pub(super) fn description(&self) -> SnapshotFile {
        self.description
    }

    /// Bytes written so far.
    pub(super) fn written(&self) -> u64 {
        self.description.bytes
    }

    /// Bytes written and not synced.
    pub(super) fn unsynced(&self) -> u64 {
        self.description.bytes - self.synced
    }

    /// Notes that `bytes` are synced. They may belong to an aborted file of the same name, so the
    /// file is synced again at its end.
    pub(super) fn note_synced(&mut self, bytes: u64) {
        self.synced = self.synced.max(bytes.min(self.description.bytes));
    }

    /// Writes the next chunk, which `put` appends to a buffer.
    pub(super) fn chunk(&mut self, disk: &mut DiskBatch, put: impl FnOnce(&mut Vec<u8>)) {
        let start = begin_frame(disk);
        put(&mut disk.bytes);
        let chunk = &disk.bytes[start + FRAME_HEAD..];
        let length = u32::try_from(chunk.len()).expect("chunks are shorter than 4 GiB");
        assert!(length < FOOTER, "the length of a chunk differs from the footer's");
        let crc = checksum(seed(self.partition, &self.description, length), chunk);
        self.description.check = checksum(self.description.check, &crc.to_le_bytes());
        self.description.chunks += 1;
        self.end_frame(start, length, crc, disk);
    }

    /// Writes the footer. Returns the description of the file for the log.
    pub(super) fn end(mut self, disk: &mut DiskBatch) -> SnapshotFile {
        let check = self.description.check.to_le_bytes();
        let crc = checksum(seed(self.partition, &self.description, FOOTER), &check);
        let start = begin_frame(disk);
        disk.bytes.extend_from_slice(&check);
        self.end_frame(start, FOOTER, crc, disk);
        self.description
    }

    /// Fills in the head of the chunk or footer that begins at `start`, and appends it to the file.
    fn end_frame(&mut self, start: usize, length: u32, crc: u32, disk: &mut DiskBatch) {
        let head = [length, crc].map(u32::to_le_bytes);
        disk.bytes[start..start + FRAME_HEAD].copy_from_slice(head.as_flattened());
        let frame = start..disk.bytes.len();
        disk.write_taken(self.file_id(), self.description.bytes, frame.clone());
        self.description.bytes += frame.len() as u64;
    }
}

/// Leaves room for the head of a chunk or footer. Returns its place.
fn begin_frame(disk: &mut DiskBatch) -> usize {
    disk.bytes.extend_from_slice(&[0; FRAME_HEAD]);
    disk.bytes.len() - FRAME_HEAD
}

/// Reads the chunks of a snapshot file, which arrives in chunks of any size.
#[derive(Debug)]
pub(super) struct SnapshotReader {
    partition: PartitionId,
    description: SnapshotFile,
    /// The description of the valid chunks so far.
    seen: SnapshotFile,
    /// The start of a chunk whose end has not arrived.
    partial: Vec<u8>,
    /// Whether the file is valid, once that is known.
    is_valid: Option<bool>,
}

impl SnapshotReader {
    pub(super) fn new(partition: PartitionId, description: SnapshotFile) -> Self {
        let seen = SnapshotFile { bytes: 0, chunks: 0, check: 0, ..description };
        Self { partition, description, seen, partial: Vec::new(), is_valid: None }
    }

    /// Takes the next chunk. `each` gets the valid chunks that end in it.
    pub(super) fn feed(&mut self, chunk: &[u8], each: &mut dyn FnMut(&[u8])) {
        let mut partial = core::mem::take(&mut self.partial);
        let resumes = !partial.is_empty();
        if resumes {
            partial.extend_from_slice(chunk);
        }
        let mut rest = if resumes { &partial } else { chunk };
        while self.is_valid.is_none()
            && let Ok(after) = self.take_chunk(rest, each)
        {
            rest = after;
        }
        if self.is_valid.is_none() {
            self.partial =
                if rest.len() == partial.len() && resumes { partial } else { rest.to_vec() };
        }
    }

    /// Ends the file. The error is the offset of the first invalid chunk.
    pub(super) fn end(self) -> Result<(), u64> {
        if self.is_valid == Some(true) { Ok(()) } else { Err(self.seen.bytes) }
    }

    /// Takes the chunk or footer at the start of `bytes`, and returns what follows. The error means
    /// that it has not all arrived.
    fn take_chunk<'b>(
        &mut self,
        bytes: &'b [u8],
        each: &mut dyn FnMut(&[u8]),
    ) -> Result<&'b [u8], Malformed> {
        let mut reader = Reader::new(bytes);
        let length = reader.u32()?;
        let crc = reader.u32()?;
        let body = if length == FOOTER { 4 } else { length as usize };
        let end = self.seen.bytes + (FRAME_HEAD + body) as u64;
        // A damaged length must not make it wait for gigabytes.
        let body = (end <= self.description.bytes).then(|| reader.take(body)).transpose()?;
        match body.filter(|body| checksum(seed(self.partition, &self.seen, length), body) == crc) {
            None => self.is_valid = Some(false),
            // The file is intact, but the log may describe another one.
            Some(_) if length == FOOTER => {
                self.is_valid = Some(SnapshotFile { bytes: end, ..self.seen } == self.description);
            }
            Some(chunk) => {
                self.seen.check = checksum(self.seen.check, &crc.to_le_bytes());
                self.seen.bytes = end;
                self.seen.chunks = self.seen.chunks.wrapping_add(1);
                each(chunk);
            }
        }
        Ok(reader.rest())
    }
}

/// The number of consecutive chunks that salvage skips at most.
const MAX_LOST: u32 = 8;

/// All chunks of a damaged snapshot in order. Unreadable ones are empty.
pub(super) fn salvage(
    partition: PartitionId,
    description: &SnapshotFile,
    file: &[u8],
) -> Vec<Vec<u8>> {
    let mut chunks: Vec<Vec<u8>> = Vec::new();
    let mut from = 0;
    while from < file.len() && (chunks.len() as u32) < description.chunks {
        let next = chunks.len() as u32;
        let mut numbers = next..description.chunks.min(next.saturating_add(MAX_LOST));
        let found = numbers.find_map(|number| {
            Some((number, chunk_at(partition, description, number, &file[from..])?))
        });
        if let Some((number, chunk)) = found {
            chunks.resize(number as usize, Vec::new());
            chunks.push(chunk.to_vec());
            from += FRAME_HEAD + chunk.len();
        } else {
            // The length may be damaged too, so the next chunk is searched at each offset.
            from += 1;
        }
    }
    chunks.resize(description.chunks as usize, Vec::new());
    chunks
}

/// The chunk with this number, if `bytes` begin with it.
pub(super) fn chunk_at<'f>(
    partition: PartitionId,
    description: &SnapshotFile,
    number: u32,
    bytes: &'f [u8],
) -> Option<&'f [u8]> {
    let mut reader = Reader::new(bytes);
    let length = reader.u32().ok()?;
    let crc = reader.u32().ok()?;
    let body = reader.take(length as usize).ok()?;
    let at = SnapshotFile { chunks: number, ..*description };
    (checksum(seed(partition, &at, length), body) == crc).then_some(body)
}

/// The seed of a chunk's checksum: depends on partition, index, term and number.
fn seed(partition: PartitionId, description: &SnapshotFile, length: u32) -> u32 {
    let mut bytes = [0; 28];
    bytes[..4].copy_from_slice(&partition.0.to_le_bytes());
    bytes[4..12].copy_from_slice(&description.index.0.to_le_bytes());
    bytes[12..20].copy_from_slice(&description.term.0.to_le_bytes());
    bytes[20..24].copy_from_slice(&description.chunks.to_le_bytes());
    bytes[24..].copy_from_slice(&length.to_le_bytes());
    checksum(0, &bytes)
}
