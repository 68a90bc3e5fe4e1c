//! Sparse registers: runs of equal ranks, from the first register to the last.
//!
//! | bits | run |
//! |---|---|
//! | `00llllll` | 1 to 64 zeros |
//! | `01llllll llllllll` | 1 to 16,384 zeros |
//! | `1rrrrrll` | 1 to 4 registers with a rank from 1 to 32 |
//!
//! Each number is stored less one. Equal registers have several encodings. A change splits and
//! joins the same runs as in Redis, so the same commands give the same bytes.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use crate::command::types::hyperloglog::estimate::REGISTERS;
use crate::command::types::hyperloglog::sketch::{CORRUPTED, HEADER};

/// Bytes of the longest valid encoding.
pub(super) const LONGEST: usize = 2 * REGISTERS;

const LONG_ZEROS: u8 = 0x40;
const RANKED: u8 = 0x80;
const MAX_SHORT_ZEROS: usize = 64;
const MAX_RANKED: usize = 4;
const MAX_RANK: u8 = 32;
/// After a change, this many runs are looked at to join them.
const JOINED: usize = 5;

/// The result of [`raise`].
#[derive(Clone, Copy, Debug)]
pub(super) enum Raised {
    No,
    Yes,
    /// The rank is too high, or the bytes would be too many. Nothing has changed.
    OnlyIfDense,
}

/// Registers in a row with the same rank.
#[derive(Clone, Copy, Debug)]
struct Run {
    rank: u8,
    len: usize,
}

impl Run {
    /// The first run of some bytes, and the number of its bytes.
    fn take(bytes: &[u8]) -> Option<(Self, usize)> {
        let (rank, less_one, size) = match *bytes {
            [code @ RANKED..=u8::MAX, ..] => ((code >> 2) % MAX_RANK + 1, usize::from(code % 4), 1),
            [code @ 0..LONG_ZEROS, ..] => (0, usize::from(code), 1),
            [high, low, ..] => (0, u16::from_be_bytes([high - LONG_ZEROS, low]).into(), 2),
            _ => return None,
        };
        Some((Self { rank, len: less_one + 1 }, size))
    }

    /// Appends the run, unless it is empty.
    fn put(self, out: &mut Vec<u8>) {
        let Some(less_one) = self.len.checked_sub(1) else { return };
        match self.rank {
            0 if self.len <= MAX_SHORT_ZEROS => out.push(less_one as u8),
            0 => out.extend([LONG_ZEROS | (less_one >> 8) as u8, less_one as u8]),
            rank => out.push(RANKED | (rank - 1) << 2 | less_one as u8),
        }
    }
}

/// Appends registers that are all 0.
pub(super) fn put_empty(bytes: &mut Vec<u8>) {
    Run { rank: 0, len: REGISTERS }.put(bytes);
}

/// Raises each of `ranks` to that of its register. The runs must cover exactly all registers.
pub(super) fn merge_into(mut bytes: &[u8], mut ranks: &mut [u8]) -> Result<(), &'static str> {
    while !bytes.is_empty() {
        let (run, size) = Run::take(bytes).ok_or(CORRUPTED)?;
        let (covered, later) = ranks.split_at_mut_checked(run.len).ok_or(CORRUPTED)?;
        if run.rank > 0 {
            for rank in covered {
                *rank = run.rank.max(*rank);
            }
        }
        bytes = &bytes[size..];
        ranks = later;
    }
    if ranks.is_empty() { Ok(()) } else { Err(CORRUPTED) }
}

/// Raises a register of a whole value to a rank, unless its bytes would grow beyond `max`.
pub(super) fn raise(
    bytes: &mut Cow<'_, [u8]>,
    register: usize,
    rank: u8,
    max: usize,
) -> Result<Raised, &'static str> {
    if rank > MAX_RANK {
        return Ok(Raised::OnlyIfDense);
    }
    let mut previous = HEADER;
    let mut at = HEADER;
    let mut within = register;
    let (run, size) = loop {
        let (run, size) = Run::take(&bytes[at..]).ok_or(CORRUPTED)?;
        if within < run.len {
            break (run, size);
        }
        previous = at;
        at += size;
        within -= run.len;
    };
    if run.rank >= rank {
        return Ok(Raised::No);
    }
    let before = Run { len: within, ..run };
    let behind = Run { len: run.len - within - 1, ..run };
    let mut split = Vec::new();
    for run in [before, Run { rank, len: 1 }, behind] {
        run.put(&mut split);
    }
    if split.len() > size && bytes.len() + split.len() - size > max {
        return Ok(Raised::OnlyIfDense);
    }
    let bytes = bytes.to_mut();
    bytes.splice(at..at + size, split);
    join(bytes, previous);
    Ok(Raised::Yes)
}

/// Joins neighbours of equal rank among the first runs from `at` on.
fn join(bytes: &mut Vec<u8>, mut at: usize) {
    for _ in 0..JOINED {
        let Some((run, size)) = Run::take(&bytes[at..]) else { return };
        match Run::take(&bytes[at + size..]) {
            Some((next, _))
                if run.rank > 0 && next.rank == run.rank && run.len + next.len <= MAX_RANKED =>
            {
                // The length has the lowest bits.
                bytes[at] += next.len as u8;
                bytes.remove(at + 1);
            }
            _ => at += size,
        }
    }
}
