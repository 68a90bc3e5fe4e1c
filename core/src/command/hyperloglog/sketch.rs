//! The bytes of a value.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | `HYLL` |
//! | 1 | 0 if the registers are dense, 1 if they are [sparse](super::sparse) |
//! | 3 | unused |
//! | 8 | the last estimate of Redis, little-endian. Its highest bit is set if it is outdated |
//! | rest | the registers. Dense ones have 6 bits each, from the lowest bit of a byte on |

use alloc::vec;
use alloc::vec::Vec;

use crate::command::hyperloglog::estimate::REGISTERS;
use crate::command::hyperloglog::sparse::{self, Raised};
use crate::store::Text;

const MAGIC: &[u8] = b"HYLL";
const HEADER: usize = 16;
const ENCODING_AT: usize = 4;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const OUTDATED: u8 = 0x80;

const RANK_BITS: usize = 6;
const DENSE_BYTES: usize = REGISTERS * RANK_BITS / 8;
/// Sparse registers become dense beyond this many bytes, as by default in Redis.
const SPARSE_MOST: usize = 3_000 - HEADER;

const INVALID: &str = "WRONGTYPE Key is not a valid HyperLogLog string value.";
pub(super) const CORRUPTED: &str = "INVALIDOBJ Corrupted HLL object detected";

/// A value with a valid header. Sparse registers are checked as they are read.
#[derive(Debug)]
pub(super) struct Sketch {
    header: [u8; HEADER],
    registers: Vec<u8>,
}

impl Default for Sketch {
    fn default() -> Self {
        let mut header = [0; HEADER];
        header[..MAGIC.len()].copy_from_slice(MAGIC);
        header[ENCODING_AT] = SPARSE;
        Self { header, registers: sparse::empty() }
    }
}

impl Sketch {
    /// Reads a string of unknown origin.
    pub(super) fn parse(text: Text<'_>) -> Result<Self, &'static str> {
        let header: [u8; HEADER] = core::array::from_fn(|at| text.byte(at));
        let len = text.len().checked_sub(HEADER).filter(|_| header.starts_with(MAGIC));
        match (header[ENCODING_AT], len) {
            (DENSE, Some(DENSE_BYTES)) | (SPARSE, Some(..=sparse::LONGEST)) => {}
            (SPARSE, Some(_)) => return Err(CORRUPTED),
            _ => return Err(INVALID),
        }
        let mut registers = Vec::with_capacity(text.len());
        text.range(HEADER, text.len()).for_each(|piece| registers.extend_from_slice(piece));
        Ok(Self { header, registers })
    }

    pub(super) fn is_dense(&self) -> bool {
        self.header[ENCODING_AT] == DENSE
    }

    /// The estimate that Redis has left, unless the value has changed since.
    pub(super) fn cached(&self) -> Option<u64> {
        let count = self.header.last_chunk().filter(|_| self.header[HEADER - 1] & OUTDATED == 0);
        count.copied().map(u64::from_le_bytes)
    }

    /// Raises a register to a rank. Returns whether it was lower.
    pub(super) fn raise(&mut self, register: usize, rank: u8) -> Result<bool, &'static str> {
        if !self.is_dense() {
            match sparse::raise(&mut self.registers, register, rank, SPARSE_MOST)? {
                Raised::No => return Ok(false),
                Raised::Yes => return Ok(true),
                Raised::OnlyIfDense => self.make_dense()?,
            }
        }
        let triple = &mut self.registers.as_chunks_mut().0[register / 4];
        let mut ranks = unpack(*triple);
        let is_lower = ranks[register % 4] < rank;
        if is_lower {
            ranks[register % 4] = rank;
            *triple = pack(ranks);
        }
        Ok(is_lower)
    }

    /// Raises each of `ranks` to that of its register here.
    pub(super) fn merge_into(&self, ranks: &mut [u8]) -> Result<(), &'static str> {
        if !self.is_dense() {
            return sparse::merge_into(&self.registers, ranks);
        }
        for (four, triple) in
            ranks.as_chunks_mut::<4>().0.iter_mut().zip(self.registers.as_chunks().0)
        {
            four.iter_mut().zip(unpack(*triple)).for_each(|(rank, own)| *rank = own.max(*rank));
        }
        Ok(())
    }

    pub(super) fn make_dense(&mut self) -> Result<(), &'static str> {
        let mut ranks = vec![0; REGISTERS];
        self.merge_into(&mut ranks)?;
        self.registers = ranks.as_chunks().0.iter().copied().flat_map(pack).collect();
        self.header[ENCODING_AT] = DENSE;
        Ok(())
    }

    /// The string to store after a change.
    pub(super) fn into_changed_bytes(mut self) -> Vec<u8> {
        self.header[HEADER - 1] |= OUTDATED;
        self.registers.splice(..0, self.header);
        self.registers
    }
}

/// The four dense registers in three bytes.
fn unpack([a, b, c]: [u8; 3]) -> [u8; 4] {
    let bits = u32::from_le_bytes([a, b, c, 0]);
    core::array::from_fn(|at| (bits >> (at * RANK_BITS)) as u8 % (1 << RANK_BITS))
}

fn pack(ranks: [u8; 4]) -> [u8; 3] {
    let bits = ranks.iter().rev().fold(0, |bits, rank| bits << RANK_BITS | u32::from(*rank));
    let [a, b, c, _] = bits.to_le_bytes();
    [a, b, c]
}
