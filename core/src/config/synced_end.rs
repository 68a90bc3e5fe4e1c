//! The end of the synced log, for a driver to store beside it. Marks are part of the log, so a disk
//! that loses its end loses them too, and the rest would pass for a whole log.
//!
//! **Invariant: the log was durable up to this end before the driver learned of it.** So a stored
//! end may be late, or lost, but it is never wrong.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, checksum, put_u32, put_u64};
use crate::outputs::FileId;

/// The position up to which a log has been synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SyncedEnd {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
}

impl SyncedEnd {
    /// Says only that a log has existed. A driver stores it when all its files are gone.
    pub const FIRST_BYTE: Self = Self { segment: 1, offset: 1 };

    /// The segment, and the number of its bytes that are synced.
    pub fn place(self) -> (FileId, u64) {
        (FileId::Segment(self.segment), self.offset)
    }

    /// The bytes to store. Their length is fixed, so they can overwrite an earlier end.
    pub fn encode(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_u64(&mut bytes, self.segment);
        put_u64(&mut bytes, self.offset);
        let crc = checksum(0, &bytes);
        put_u32(&mut bytes, crc);
        bytes
    }

    /// Fails for bytes that are torn or damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let end = Self { segment: reader.u64()?, offset: reader.u64()? };
        if end.encode() == bytes { Ok(end) } else { Err(Malformed) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_intact_bytes_are_an_end() {
        let end = SyncedEnd { segment: 7, offset: 8_192 };
        let bytes = end.encode();
        assert_eq!(SyncedEnd::decode(&bytes), Ok(end));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert_eq!(SyncedEnd::decode(&damaged), Err(Malformed), "byte {at}");
            assert_eq!(SyncedEnd::decode(&bytes[..at]), Err(Malformed), "{at} bytes");
        }
        assert_eq!(SyncedEnd::decode(&[0; 20]), Err(Malformed));
    }
}
