//! LZF, the compression of strings.
//!
//! | first byte | then | meaning |
//! |---|---|---|
//! | `000nnnnn` | n + 1 bytes | these bytes |
//! | `nnnddddd` | the low byte of d | n + 2 bytes again, from d + 1 bytes before |
//! | `111ddddd` | n, the low byte of d | n + 9 bytes again |
//!
//! So three bytes can stand for 264.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader};
use crate::rdb::ensure;

/// Compressed bytes that are known to expand to their length.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compressed<'a> {
    bytes: &'a [u8],
    len: usize,
}

enum Step<'a> {
    Literal(&'a [u8]),
    Repeat { distance: usize, len: usize },
}

impl<'a> Compressed<'a> {
    /// Checks that the bytes expand to exactly `len` bytes. This needs no memory.
    pub(super) fn check(bytes: &'a [u8], len: usize) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let mut expanded = 0;
        while !reader.is_empty() {
            expanded += match Step::take(&mut reader)? {
                Step::Literal(bytes) => bytes.len(),
                Step::Repeat { distance, len } => ensure(distance <= expanded).map(|()| len)?,
            };
        }
        ensure(expanded == len).map(|()| Self { bytes, len })
    }

    pub(super) fn expand(self) -> Vec<u8> {
        let mut reader = Reader::new(self.bytes);
        let mut out = Vec::with_capacity(self.len);
        while let Ok(step) = Step::take(&mut reader) {
            match step {
                Step::Literal(bytes) => out.extend_from_slice(bytes),
                Step::Repeat { distance, len } => {
                    // A repeat may overlap its own result.
                    let from = out.len() - distance;
                    let end = out.len() + len;
                    while out.len() < end {
                        out.extend_from_within(from..out.len().min(from + end - out.len()));
                    }
                }
            }
        }
        assert_eq!(out.len(), self.len, "the length was checked");
        out
    }
}

impl<'a> Step<'a> {
    fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let first = usize::from(reader.u8()?);
        let len = match first >> 5 {
            0 => return reader.take(first + 1).map(Self::Literal),
            7 => usize::from(reader.u8()?) + 9,
            short => short + 2,
        };
        let distance = ((first & 31) << 8 | usize::from(reader.u8()?)) + 1;
        Ok(Self::Repeat { distance, len })
    }
}
