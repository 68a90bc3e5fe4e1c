//! How far the clock of the log was from a wall clock, after that one was set.
//!
//! It is noted in a hidden key, so snapshots and digests cover it.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u32, put_u64};
use crate::ids::{Key, Keyspace, NodeId};
use crate::store::{Store, Version};

pub(super) const OFFSET: Key<'_> = Key { keyspace: Keyspace::IMPORTS, name: b"offset" };

/// The offset between the clock of a log and the wall clock of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Offset {
    pub(crate) node: NodeId,
    /// The log is ahead by this much, or behind if it is negative.
    pub(crate) millis: i64,
}

impl Offset {
    /// Writes `node u32 | millis i64`.
    pub(crate) fn put(self, bytes: &mut Vec<u8>) {
        put_u32(bytes, self.node.0);
        put_u64(bytes, self.millis.cast_unsigned());
    }

    pub(crate) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let (node, millis) = (NodeId(reader.u32()?), reader.u64()?.cast_signed());
        // A stamp has 48 bits of milliseconds.
        if millis.unsigned_abs() < 1 << 47 { Ok(Self { node, millis }) } else { Err(Malformed) }
    }
}

impl Store {
    /// The last offset that was noted, unless it was 0.
    #[inline]
    pub(crate) fn offset(&self) -> Option<Offset> {
        self.table(OFFSET.keyspace)?;
        Offset::take(&mut Reader::new(self.get(OFFSET)?.text().ok()?.whole()?)).ok()
    }

    /// Milliseconds by which the time of the log is ahead of Unix time, as far as the log says.
    pub fn skew(&self) -> i64 {
        self.offset().map_or(0, |offset| offset.millis)
    }

    /// Notes an offset.
    pub(crate) fn set_offset(&mut self, offset: Offset, version: Version) {
        if offset.millis == 0 {
            self.remove(OFFSET, version);
        } else {
            let mut value = Vec::new();
            offset.put(&mut value);
            self.set(OFFSET, &value, None, version);
        }
    }
}
