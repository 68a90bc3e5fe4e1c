//! The entries of eventual replicas, read from the bytes that their engines write to disk.
//! `core/src/wal/FORMAT.md` and `core/src/crdt/entry.rs` describe those.

use std::borrow::Cow;
use std::collections::VecDeque;

use driftless_core::bytes::{Malformed, Reader};
use driftless_core::dots::{Dot, Seen};
use driftless_core::{DiskOp, FileId, Index, Outputs, PartitionId};

const KIND_ENTRY: u8 = 4;
const BATCH: u8 = 0;
const MERGED: u8 = 2;

/// The latest entries of one replica.
#[derive(Debug, Default)]
pub(super) struct Entries {
    /// Those behind the last turn that is durable as a whole.
    recent: VecDeque<(Index, Vec<u8>)>,
    durable: Index,
    pub(super) last: Index,
    /// Bytes of all entries so far.
    pub(super) bytes: u64,
}

impl Entries {
    pub(super) fn add(&mut self, index: Index, entry: &[u8]) {
        self.recent.push_back((index, entry.to_vec()));
        self.last = index;
        self.bytes += entry.len() as u64;
    }

    /// The entries up to `durable` are on disk, and those up to `whole` are of whole turns.
    pub(super) fn sync(&mut self, whole: Index, durable: Index) {
        while self.recent.pop_front_if(|(index, _)| *index <= whole).is_some() {}
        self.durable = durable;
    }

    /// A process has ended, so later indexes may be written anew.
    pub(super) fn stop(&mut self) {
        self.recent.retain(|(index, _)| *index <= self.durable);
    }

    /// Its disk counts as lost. A node that is cut off for good goes on logging.
    pub(super) fn lose(&mut self) {
        *self = Self { bytes: self.bytes, ..Self::default() };
    }

    /// Whether a durable entry behind the last whole turn has a dot.
    pub(super) fn has_saved(&self, dot: Dot) -> bool {
        let mut saved = self.recent.iter().filter(|(index, _)| *index <= self.durable);
        saved.any(|(_, entry)| names(entry, dot) == Ok(true))
    }
}

/// Whether an entry brings the record of a dot, or its removal.
fn names(entry: &[u8], dot: Dot) -> Result<bool, Malformed> {
    let mut reader = Reader::new(entry);
    let mut encoded = Vec::new();
    match reader.take(2)?[1] {
        MERGED => return Ok(Seen::take(&mut reader)?.contains(dot)),
        BATCH => _ = (Dot::take(&mut reader)?, reader.u64()?),
        _ => {}
    }
    dot.put(&mut encoded);
    Ok(reader.rest().windows(encoded.len()).any(|bytes| bytes == encoded))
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

#[cfg(test)]
mod tests {
    use driftless_core::dots::Actor;

    use super::*;

    #[test]
    fn only_the_durable_entries_of_a_turn_count() {
        let dots = [1, 2].map(|sequence| Dot { actor: Actor(7), sequence });
        let mut entries = Entries::default();
        for dot in dots {
            let mut repair = vec![1, 1];
            dot.put(&mut repair);
            entries.add(Index(dot.sequence), &repair);
        }
        entries.sync(Index(0), Index(1));
        assert_eq!(dots.map(|dot| entries.has_saved(dot)), [true, false]);
    }
}
