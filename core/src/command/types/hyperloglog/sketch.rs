//! The bytes of a value.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | `HYLL` |
//! | 1 | 0 if the registers are dense, 1 if they are [sparse](super::sparse) |
//! | 3 | unused |
//! | 8 | the last estimate of Redis, little-endian. Its highest bit is set if it is outdated |
//! | rest | the registers. Dense ones have 6 bits each, from the lowest bit of a byte on |

use alloc::borrow::Cow;
use alloc::vec;
use alloc::vec::Vec;

use crate::command::types::hyperloglog::estimate::REGISTERS;
use crate::command::types::hyperloglog::sparse::{self, Raised};
use crate::store::Text;

const MAGIC: &[u8] = b"HYLL";
pub(super) const HEADER: usize = 16;
const ENCODING_AT: usize = 4;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const OUTDATED: u8 = 0x80;

const RANK_BITS: usize = 6;
/// The dense registers that are read together.
const GROUP: usize = 8;
const DENSE_BYTES: usize = REGISTERS * RANK_BITS / 8;
/// A sparse value becomes dense beyond this many bytes, as by default in Redis.
const MAX_SPARSE: usize = 3_000;

const INVALID: &str = "WRONGTYPE Key is not a valid HyperLogLog string value.";
pub(super) const CORRUPTED: &str = "INVALIDOBJ Corrupted HLL object detected";

/// A value with a valid header. Sparse registers are checked as they are read. It borrows its bytes
/// until the first change, which most additions never make.
#[derive(Debug)]
pub(super) struct Sketch<'a>(Cow<'a, [u8]>);

impl Default for Sketch<'_> {
    fn default() -> Self {
        let mut bytes = vec![0; HEADER];
        bytes[..MAGIC.len()].copy_from_slice(MAGIC);
        bytes[ENCODING_AT] = SPARSE;
        sparse::put_empty(&mut bytes);
        Self(bytes.into())
    }
}

impl<'a> Sketch<'a> {
    /// Reads a string of unknown origin.
    pub(super) fn parse(text: Text<'a>) -> Result<Self, &'static str> {
        let has_magic = MAGIC.iter().enumerate().all(|(at, byte)| text.byte(at) == *byte);
        let len = text.len().checked_sub(HEADER).filter(|_| has_magic);
        match (text.byte(ENCODING_AT), len) {
            (DENSE, Some(DENSE_BYTES)) | (SPARSE, Some(..=sparse::LONGEST)) => {}
            (SPARSE, Some(_)) => return Err(CORRUPTED),
            _ => return Err(INVALID),
        }
        Ok(Self(text.whole().map_or_else(|| text.to_vec().into(), Cow::Borrowed)))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(super) fn is_dense(&self) -> bool {
        self.0[ENCODING_AT] == DENSE
    }

    /// The estimate that Redis has left, unless the value has changed since.
    pub(super) fn cached(&self) -> Option<u64> {
        let header = &self.0[..HEADER];
        let count = header.last_chunk().filter(|_| header[HEADER - 1] & OUTDATED == 0);
        count.copied().map(u64::from_le_bytes)
    }

    /// Raises a register to a rank. Returns whether it was lower.
    pub(super) fn raise(&mut self, register: usize, rank: u8) -> Result<bool, &'static str> {
        if !self.is_dense() {
            match sparse::raise(&mut self.0, register, rank, MAX_SPARSE)? {
                Raised::No => return Ok(false),
                Raised::Yes => return Ok(true),
                Raised::OnlyIfDense => self.set_dense(&self.ranks()?),
            }
        }
        let mut ranks = unpack(self.0[HEADER..].as_chunks().0[register / GROUP]);
        let is_lower = ranks[register % GROUP] < rank;
        if is_lower {
            ranks[register % GROUP] = rank;
            self.0.to_mut()[HEADER..].as_chunks_mut().0[register / GROUP] = pack(ranks);
        }
        Ok(is_lower)
    }

    /// Raises each of `ranks` to that of its register here.
    pub(super) fn merge_into(&self, ranks: &mut [u8]) -> Result<(), &'static str> {
        let registers = &self.0[HEADER..];
        if !self.is_dense() {
            return sparse::merge_into(registers, ranks);
        }
        // In two loops, the second one gets vector instructions.
        let own: Vec<_> = registers.as_chunks().0.iter().copied().map(unpack).collect();
        ranks.iter_mut().zip(own.as_flattened()).for_each(|(rank, own)| *rank = *own.max(rank));
        Ok(())
    }

    /// Replaces all registers by dense ones.
    pub(super) fn set_dense(&mut self, ranks: &[u8]) {
        let packed: Vec<_> = ranks.as_chunks().0.iter().copied().map(pack).collect();
        let mut bytes = [&self.0[..HEADER], packed.as_flattened()].concat();
        bytes[ENCODING_AT] = DENSE;
        self.0 = bytes.into();
    }

    /// The string to store after a change.
    pub(super) fn into_changed_bytes(self) -> Vec<u8> {
        let mut bytes = self.0.into_owned();
        bytes[HEADER - 1] |= OUTDATED;
        bytes
    }

    /// The rank of each register.
    pub(super) fn ranks(&self) -> Result<Vec<u8>, &'static str> {
        let mut ranks = vec![0; REGISTERS];
        self.merge_into(&mut ranks).map(|()| ranks)
    }
}

/// Gives each of eight dense registers a byte. Each step moves the upper half of each part apart.
fn unpack(bytes: [u8; 6]) -> [u8; GROUP] {
    let mut word = [0; 8];
    word[..6].copy_from_slice(&bytes);
    let bits = u64::from_le_bytes(word);
    let bits = bits & 0x0000_0000_00FF_FFFF | bits << 8 & 0x00FF_FFFF_0000_0000;
    let bits = bits & 0x0000_0FFF_0000_0FFF | bits << 4 & 0x0FFF_0000_0FFF_0000;
    let bits = bits & 0x003F_003F_003F_003F | bits << 2 & 0x3F00_3F00_3F00_3F00;
    bits.to_le_bytes()
}

/// The inverse of [`unpack`].
fn pack(ranks: [u8; GROUP]) -> [u8; 6] {
    let bits = u64::from_le_bytes(ranks);
    let bits = bits & 0x003F_003F_003F_003F | (bits & 0x3F00_3F00_3F00_3F00) >> 2;
    let bits = bits & 0x0000_0FFF_0000_0FFF | (bits & 0x0FFF_0000_0FFF_0000) >> 4;
    let bits = bits & 0x0000_0000_00FF_FFFF | (bits & 0x00FF_FFFF_0000_0000) >> 8;
    *bits.to_le_bytes().first_chunk().expect("a word has eight bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_dense_register_has_its_own_six_bits() {
        for bit in 0..GROUP * RANK_BITS {
            let bytes = *(1_u64 << bit).to_le_bytes().first_chunk().expect("six of eight");
            let mut ranks = [0; GROUP];
            ranks[bit / RANK_BITS] = 1 << (bit % RANK_BITS);
            assert_eq!((unpack(bytes), pack(ranks)), (ranks, bytes));
        }
    }
}
