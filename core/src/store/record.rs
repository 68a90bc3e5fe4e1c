//! The layout of an entry in its segment's arena.
//!
//! | bytes | content |
//! |---|---|
//! | 0..2 | capacity for the value in bytes, and in the top 3 bits the kind of the value |
//! | 2..4 | length of the value; all ones for a large entry |
//! | 4..12 | version |
//! | 12..18 | deadline in milliseconds since the Unix epoch; all ones if none |
//! | 18..20 | length of the key; 65,535 if it is longer |
//! | 20.. | key, then value; for a large entry its index in [`Large`] (4 bytes) |
//!
//! Version, deadline, key length, key and value are contiguous, so that one call hashes them.

use crate::store::{Deadline, Type, Version};

/// Bytes before the key.
pub(super) const HEADER: usize = 20;
/// The hashed part begins here.
pub(super) const HASHED_FROM: usize = 4;
/// Bytes after the header of a large entry: its index.
pub(super) const LARGE_INDEX: usize = 4;
/// Up to this many bytes, key and value are stored in the arena. For longer ones, copying them at
/// each compaction costs more than a separate allocation.
pub(super) const MAX_INLINE: usize = 4096;

/// The length of the value of a large entry.
const LARGE: u16 = u16::MAX;
/// Bits of the capacity. The kind has those above.
const HEADROOM_BITS: u32 = 13;

// Growing values get a quarter more capacity than they need, which must fit beside the kind.
const _: () = assert!(MAX_INLINE + MAX_INLINE / 4 < 1 << HEADROOM_BITS);

/// The fixed part of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) large: bool,
    /// The kind of the value; for a large entry, the value itself has it.
    pub(super) kind: Type,
    pub(super) headroom: u16,
    pub(super) value_len: u16,
    pub(super) version: Version,
    pub(super) deadline: Deadline,
    pub(super) key_len: u16,
}

impl Header {
    pub(super) fn read(record: &[u8]) -> Self {
        let record: &[u8; HEADER] = record.first_chunk().expect("every record has a header");
        let headroom = u16::from_le_bytes([record[0], record[1]]);
        let value_len = u16::from_le_bytes([record[2], record[3]]);
        let large = value_len == LARGE;
        Self {
            large,
            kind: Type::numbered((headroom >> HEADROOM_BITS) as u8).expect("a record has a kind"),
            headroom: headroom & ((1 << HEADROOM_BITS) - 1),
            value_len: if large { 0 } else { value_len },
            version: Version(u64::from_le_bytes([
                record[4], record[5], record[6], record[7], record[8], record[9], record[10],
                record[11],
            ])),
            deadline: Deadline::from_bytes([
                record[12], record[13], record[14], record[15], record[16], record[17],
            ]),
            key_len: u16::from_le_bytes([record[18], record[19]]),
        }
    }

    pub(super) fn to_bytes(self) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        let headroom = self.headroom | (self.kind as u16) << HEADROOM_BITS;
        let value_len = if self.large { LARGE } else { self.value_len };
        bytes[0..2].copy_from_slice(&headroom.to_le_bytes());
        bytes[2..4].copy_from_slice(&value_len.to_le_bytes());
        bytes[4..12].copy_from_slice(&self.version.0.to_le_bytes());
        bytes[12..18].copy_from_slice(&self.deadline.to_bytes());
        bytes[18..20].copy_from_slice(&self.key_len.to_le_bytes());
        bytes
    }

    /// Changes only version and deadline.
    pub(super) fn restamp(record: &mut [u8], version: Version, deadline: Deadline) {
        record[4..12].copy_from_slice(&version.0.to_le_bytes());
        record[12..18].copy_from_slice(&deadline.to_bytes());
    }

    /// Bytes of the record in the arena.
    pub(super) fn size(&self) -> usize {
        if self.large {
            HEADER + LARGE_INDEX
        } else {
            HEADER + self.key_len as usize + self.headroom as usize
        }
    }
}
