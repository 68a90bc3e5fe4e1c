//! The reads of files that a running engine asks its driver for, one at a time.
//!
//! The oldest wanted bytes come first. So the readers of the log meet, and then share each block,
//! however many partitions a follower lacks.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use super::block::Block;
use super::record::{ALIGN, HEAD};
use crate::bytes::Reader;
use crate::ids::{NodeId, PartitionId};
use crate::outputs::{DiskRead, FileId, ReadToken};
use crate::time::Instant;

/// The copies from files that one node gets at a time.
const COPIES: usize = 3;
/// The shortest read: a sector.
const MIN_BYTES: usize = 512;
/// The longest read. A longer record counts as unreadable.
const MAX_BYTES: usize = 8 << 20;

/// The start of a record or a chunk in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Spot {
    pub(crate) file: FileId,
    pub(crate) offset: u64,
}

/// A follower that bytes are read for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Follower {
    pub(crate) partition: PartitionId,
    pub(crate) node: NodeId,
}

/// The wanted reads of an engine, and the one under way.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    wanted: BTreeMap<Follower, Spot>,
    /// The followers whose copies from files are under way, and until when that holds.
    copies: BTreeMap<Follower, Instant>,
    open: Option<DiskRead>,
    /// The last read again, with the length of its first record.
    longer: Option<DiskRead>,
    last_token: ReadToken,
    /// Whether the last read was of a snapshot. The next one is of the log.
    snapshot_was_last: bool,
}

impl Reads {
    /// Replaces what a follower waits for.
    pub(crate) fn want(&mut self, follower: Follower, spot: Option<Spot>) {
        match spot {
            Some(spot) => self.wanted.insert(follower, spot),
            None => self.wanted.remove(&follower),
        };
    }

    /// Whether a copy from a file may be under way for a time. The others wait, so that they hold
    /// neither files nor memory, and get a snapshot that is fresh.
    pub(crate) fn admit_copy(&mut self, follower: Follower, time: Range<Instant>) -> bool {
        self.copies.retain(|other, until| *until > time.start && *other != follower);
        let has_headroom =
            self.copies.keys().filter(|it| it.node == follower.node).count() < COPIES;
        self.copies.extend(has_headroom.then_some((follower, time.end)));
        has_headroom
    }

    /// A follower waits for nothing, and has no copy.
    pub(crate) fn forget(&mut self, follower: Follower) {
        self.wanted.remove(&follower);
        self.copies.remove(&follower);
    }

    /// The next read of `length` bytes, if one is wanted and none is under way.
    #[inline]
    pub(crate) fn request(&mut self, length: usize) -> Option<DiskRead> {
        let is_due = !self.wanted.is_empty() && self.open.is_none();
        is_due.then(|| self.begin(length))
    }

    #[cold]
    fn begin(&mut self, length: usize) -> DiskRead {
        let is_snapshot = |spot: &Spot| matches!(spot.file, FileId::Snapshot { .. });
        let rank = |spot: &Spot| (is_snapshot(spot) == self.snapshot_was_last, *spot);
        let spot = self.wanted.values().copied().min_by_key(rank).expect("a read is wanted");
        self.snapshot_was_last = is_snapshot(&spot);
        self.last_token.0 += 1;
        let token = self.last_token;
        let Spot { file, offset } = spot;
        let usual = DiskRead { token, file, offset, length: length.clamp(MIN_BYTES, MAX_BYTES) };
        let read = self.longer.take().map_or(usual, |longer| DiskRead { token, ..longer });
        *self.open.insert(read)
    }

    /// Ends the read under way, and returns its spot. `None` if it has to be longer.
    pub(crate) fn end(&mut self, token: ReadToken, bytes: &[u8]) -> Option<Spot> {
        let read = self.open.take_if(|read| read.token == token);
        let read = read.expect("the token is that of the read under way");
        // Records and chunks both begin with the length of their body.
        let first = Reader::new(bytes).u32().map_or(0, |body| body as usize + HEAD + ALIGN);
        if bytes.len() == read.length && (read.length + 1..=MAX_BYTES).contains(&first) {
            self.longer = Some(DiskRead { length: first, ..read });
            return None;
        }
        Some(Spot { file: read.file, offset: read.offset })
    }

    /// Takes out the followers that wait for a spot in this block.
    pub(crate) fn take_served(&mut self, block: &Block<'_>) -> Vec<Follower> {
        let served = self.wanted.extract_if(.., |_, spot| block.has(*spot));
        served.map(|(follower, _)| follower).collect()
    }
}
