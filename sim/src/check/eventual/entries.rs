//! The entries of eventual replicas, read from the bytes that their engines write to disk.
//! `core/src/wal/FORMAT.md` describes those.

use std::borrow::Cow;

use driftless_core::bytes::{Malformed, Reader};
use driftless_core::{DiskOp, FileId, Index, Outputs, PartitionId};

const KIND_ENTRY: u8 = 4;

/// How far the log of one replica has grown.
#[derive(Debug, Default)]
pub(super) struct Entries {
    pub(super) last: Index,
    /// Bytes of all entries so far.
    pub(super) bytes: u64,
}

impl Entries {
    pub(super) fn add(&mut self, index: Index, entry: &[u8]) {
        self.last = index;
        self.bytes += entry.len() as u64;
    }

    /// Its disk counts as lost. A node that is cut off for good goes on logging.
    pub(super) fn lose(&mut self) {
        *self = Self { bytes: self.bytes, ..Self::default() };
    }
}

/// Visits the entries that a turn writes to the log.
pub(super) fn each_written(out: &Outputs, mut visit: impl FnMut(PartitionId, Index, &[u8])) {
    // A long entry is a write of its own, between its head and its padding.
    let mut runs: Vec<(FileId, u64, Cow<'_, [u8]>)> = Vec::new();
    for (op, bytes) in out.disk.steps() {
        let DiskOp::Write { file: file @ FileId::Segment(_), offset, .. } = *op else { continue };
        match runs.last_mut() {
            Some((of, start, run)) if (*of, *start + run.len() as u64) == (file, offset) => {
                run.to_mut().extend_from_slice(bytes);
            }
            _ => runs.push((file, offset, bytes.into())),
        }
    }
    for (.., run) in &runs {
        let mut reader = Reader::new(run);
        while take_record(&mut reader, &mut visit).is_ok() {}
    }
}

fn take_record(
    reader: &mut Reader<'_>,
    visit: &mut impl FnMut(PartitionId, Index, &[u8]),
) -> Result<(), Malformed> {
    let length = reader.u32()? as usize;
    let kind = reader.take(12)?[8];
    let mut body = Reader::new(reader.take(length.next_multiple_of(8))?);
    if kind == KIND_ENTRY {
        let partition = body.u32()?;
        let _term = body.u64()?;
        let index = body.u64()?;
        let _before = body.u64()?;
        visit(PartitionId(partition), Index(index), body.bytes()?);
    }
    Ok(())
}
