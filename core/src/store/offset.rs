//! How far the clock of the log was from wall clocks, after one of those was set.
//!
//! It is noted in a hidden key, so snapshots and digests cover it.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u32, put_u64};
use crate::ids::{Key, Keyspace, NodeId};
use crate::store::{Store, Version};
use crate::time::WallTime;

pub(super) const OFFSET: Key<'_> = Key { keyspace: Keyspace::IMPORTS, name: b"offset" };

/// The offset between the clock of a log and the wall clock of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Offset {
    pub(crate) node: NodeId,
    /// The log is ahead by this much, or behind if it is negative.
    pub(crate) millis: i64,
    /// From the level of 0.5 on.
    pub(crate) median: Option<Median>,
}

/// The offset between the clock of a log and the median of all wall clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Median {
    /// The log is ahead by this many milliseconds.
    pub(crate) skew: i64,
    /// A greater skew would set the clock of scripts back. Instead that clock runs at half speed,
    /// and meets the median at this time of the log.
    pub(crate) slews_until: WallTime,
}

impl Offset {
    /// Milliseconds that commands add to a Unix time.
    pub(crate) fn skew(self) -> i64 {
        self.median.map_or(self.millis, |median| median.skew)
    }

    /// See [`Median::slews_until`].
    pub(crate) fn slews_until(self) -> WallTime {
        self.median.unwrap_or_default().slews_until
    }

    /// Writes `node u32 | millis i64`, and for a median `skew i64 | slews until u64`.
    pub(crate) fn put(self, bytes: &mut Vec<u8>) {
        put_u32(bytes, self.node.0);
        put_u64(bytes, self.millis.cast_unsigned());
        if let Some(Median { skew, slews_until }) = self.median {
            put_u64(bytes, skew.cast_unsigned());
            put_u64(bytes, slews_until.0);
        }
    }

    /// Takes all remaining bytes.
    pub(crate) fn take(mut reader: Reader<'_>) -> Result<Self, Malformed> {
        let node = NodeId(reader.u32()?);
        let millis = take_millis(&mut reader)?;
        let mut median = None;
        if !reader.is_empty() {
            let skew = take_millis(&mut reader)?;
            let until = take_millis(&mut reader)?;
            let slews_until = WallTime(until.try_into().map_err(|_| Malformed)?);
            median = Some(Median { skew, slews_until });
        }
        reader.end().map(|()| Self { node, millis, median })
    }
}

fn take_millis(reader: &mut Reader<'_>) -> Result<i64, Malformed> {
    let millis = reader.u64()?.cast_signed();
    // A stamp has 48 bits of milliseconds.
    if millis.unsigned_abs() < 1 << 47 { Ok(millis) } else { Err(Malformed) }
}

impl Store {
    /// The last offset that was noted, unless it was 0.
    #[inline]
    pub(crate) fn offset(&self) -> Option<Offset> {
        self.table(OFFSET.keyspace)?;
        Offset::take(Reader::new(self.get(OFFSET)?.text().ok()?.whole()?)).ok()
    }

    /// Milliseconds by which the time of the log is ahead of Unix time, as far as the log says.
    pub fn skew(&self) -> i64 {
        self.offset().map_or(0, Offset::skew)
    }

    /// The same by the leader's own clock. It dates entries, since no late message distorts it.
    pub(crate) fn leader_skew(&self) -> i64 {
        self.offset().map_or(0, |offset| offset.millis)
    }

    /// Notes an offset.
    pub(crate) fn set_offset(&mut self, offset: Offset, version: Version) {
        if offset.millis == 0 && offset.median.unwrap_or_default() == Median::default() {
            self.remove(OFFSET, version);
        } else {
            let mut value = Vec::new();
            offset.put(&mut value);
            self.set(OFFSET, &value, None, version);
        }
    }
}
