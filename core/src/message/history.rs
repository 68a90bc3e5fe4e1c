//! The message by which replicas compare their histories. It needs the level of release 0.8.
//!
//! It is `partition u32 | commit u64 | last | asks u8 | is witness u8 | is old copy u8 | lineage`,
//! where `last` is `term u64 | index u64`.

use alloc::vec::Vec;

use super::decode::flag;
use super::encode::begin;
use super::{EntryId, HISTORY};
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u32, put_u64};
use crate::ids::{Index, PartitionId};

/// What a replica says about its log: see [`crate::raft`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HistoryReport<'a> {
    pub(crate) partition: PartitionId,
    pub(crate) commit: Index,
    pub(crate) last: EntryId,
    /// Whether the receiver should reply with its own.
    pub(crate) asks: bool,
    /// The sender has refused a leader that lacks a committed entry.
    pub(crate) is_witness: bool,
    /// The disk of the sender has missed a boot of its node, and is not repaired yet.
    pub(crate) is_old_copy: bool,
    /// See [`crate::lineage::Lineage::put`].
    pub(crate) lineage: &'a [u8],
}

impl<'a> HistoryReport<'a> {
    /// Returns the start of the frame.
    pub(super) fn put(&self, buffer: &mut Vec<u8>) -> usize {
        let start = begin(buffer, HISTORY);
        put_u32(buffer, self.partition.0);
        put_u64(buffer, self.commit.0);
        self.last.put(buffer);
        put_u8(buffer, self.asks.into());
        put_u8(buffer, self.is_witness.into());
        put_u8(buffer, self.is_old_copy.into());
        put_bytes(buffer, self.lineage);
        start
    }

    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        Ok(Self {
            partition: PartitionId(reader.u32()?),
            commit: Index(reader.u64()?),
            last: EntryId::take(reader)?,
            asks: flag(reader.u8()?)?,
            is_witness: flag(reader.u8()?)?,
            is_old_copy: flag(reader.u8()?)?,
            lineage: reader.bytes()?,
        })
    }
}
