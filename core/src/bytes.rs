//! Little-endian encoding into reused buffers, and checked decoding.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

/// The error for bytes that do not decode. The sender or the disk is at fault, so it must not cause
/// a panic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// Appends one byte.
pub fn put_u8(buffer: &mut Vec<u8>, value: u8) {
    buffer.push(value);
}

/// Appends a number of 2 bytes.
pub fn put_u16(buffer: &mut Vec<u8>, value: u16) {
    buffer.extend_from_slice(&value.to_le_bytes());
}

/// Appends a number of 4 bytes.
pub fn put_u32(buffer: &mut Vec<u8>, value: u32) {
    buffer.extend_from_slice(&value.to_le_bytes());
}

/// Appends a number of 8 bytes.
pub fn put_u64(buffer: &mut Vec<u8>, value: u64) {
    buffer.extend_from_slice(&value.to_le_bytes());
}

/// Appends a number of 16 bytes.
pub(crate) fn put_u128(buffer: &mut Vec<u8>, value: u128) {
    buffer.extend_from_slice(&value.to_le_bytes());
}

/// Appends the length (4 bytes), then the bytes.
pub fn put_bytes(buffer: &mut Vec<u8>, bytes: &[u8]) {
    put_u32(buffer, u32::try_from(bytes.len()).expect("strings are shorter than 4 GiB"));
    put_raw(buffer, bytes);
}

/// Appends bytes of any length. Very long ones get some room behind them: the next field would
/// double the buffer otherwise.
#[inline(always)]
pub(crate) fn put_raw(buffer: &mut Vec<u8>, bytes: &[u8]) {
    #[cold]
    fn grow(buffer: &mut Vec<u8>, bytes: usize) {
        buffer.reserve(if bytes < 1 << 20 { bytes } else { bytes + bytes / 32 });
    }
    if bytes.len() > buffer.capacity() - buffer.len() {
        grow(buffer, bytes.len());
    }
    buffer.extend_from_slice(bytes);
}

/// The first byte of a length that takes 4 more.
const LONG: u8 = u8::MAX;

/// The same with a length of one byte, or of 5 for long ones.
#[inline(always)]
pub fn put_short(buffer: &mut Vec<u8>, bytes: &[u8]) {
    if bytes.len() < LONG.into() {
        buffer.push(bytes.len() as u8);
        buffer.extend_from_slice(bytes);
    } else {
        buffer.push(LONG);
        put_bytes(buffer, bytes);
    }
}

/// Overwrites the 4 bytes at `at`, for a length that is known only after the body is written.
pub fn patch_u32(buffer: &mut [u8], at: usize, value: u32) {
    buffer[at..at + 4].copy_from_slice(&value.to_le_bytes());
}

/// Reads a slice from front to back. Returns [`Malformed`] if bytes are missing.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// A reader of the whole slice.
    pub fn new(rest: &'a [u8]) -> Self {
        Self { rest }
    }

    /// The next `count` bytes.
    pub fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        let (head, tail) = self.rest.split_at_checked(count).ok_or(Malformed)?;
        self.rest = tail;
        Ok(head)
    }

    /// Reads what [`put_u8`] wrote.
    pub fn u8(&mut self) -> Result<u8, Malformed> {
        Ok(self.take(1)?[0])
    }

    /// Reads what [`put_u16`] wrote.
    pub fn u16(&mut self) -> Result<u16, Malformed> {
        let bytes = self.take(2)?.try_into().map_err(|_| Malformed)?;
        Ok(u16::from_le_bytes(bytes))
    }

    /// Reads what [`put_u32`] wrote.
    pub fn u32(&mut self) -> Result<u32, Malformed> {
        let bytes = self.take(4)?.try_into().map_err(|_| Malformed)?;
        Ok(u32::from_le_bytes(bytes))
    }

    /// Reads what [`put_u64`] wrote.
    pub fn u64(&mut self) -> Result<u64, Malformed> {
        let bytes = self.take(8)?.try_into().map_err(|_| Malformed)?;
        Ok(u64::from_le_bytes(bytes))
    }

    /// Reads what [`put_u128`] wrote.
    pub(crate) fn u128(&mut self) -> Result<u128, Malformed> {
        let bytes = self.take(16)?.try_into().map_err(|_| Malformed)?;
        Ok(u128::from_le_bytes(bytes))
    }

    /// Reads what [`put_bytes`] wrote.
    pub fn bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.u32()? as usize;
        self.take(length)
    }

    /// Reads what [`put_short`] wrote.
    #[inline(always)]
    pub fn short(&mut self) -> Result<&'a [u8], Malformed> {
        match self.u8()? {
            LONG => self.bytes(),
            length => self.take(length.into()),
        }
    }

    /// Whether all bytes are read.
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The number of remaining bytes.
    pub fn len(&self) -> usize {
        self.rest.len()
    }

    /// The remaining bytes.
    pub fn rest(self) -> &'a [u8] {
        self.rest
    }

    /// Returns [`Malformed`] if bytes remain, because nothing would check them.
    pub fn end(self) -> Result<(), Malformed> {
        if self.rest.is_empty() { Ok(()) } else { Err(Malformed) }
    }
}

/// CRC-32C of `bytes`, continued from `seed`.
pub fn checksum(seed: u32, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(seed, bytes)
}

/// A few large buffers, kept for reuse. To fill a megabyte of new memory takes a turn milliseconds,
/// for its page faults.
#[derive(Debug, Default)]
pub(crate) struct BufferPool {
    kept: Vec<Vec<u8>>,
    /// The largest capacity that the memory of the engine allows for.
    largest: usize,
}

impl BufferPool {
    /// The number of buffers that are kept, at most.
    const MAX: usize = 2;
    /// The capacities of these buffers.
    const SIZES: RangeInclusive<usize> = 256 << 10..=2 << 20;

    /// A pool for buffers of at most `largest` bytes. The default pool keeps none.
    pub(crate) fn up_to(largest: usize) -> Self {
        Self { kept: Vec::new(), largest }
    }

    /// An empty buffer with room for `bytes`, and for at most twice as many.
    pub(crate) fn take(&mut self, bytes: usize) -> Vec<u8> {
        let fit = self.kept.iter().position(|kept| (bytes..=2 * bytes).contains(&kept.capacity()));
        fit.map_or_else(|| Vec::with_capacity(bytes), |at| self.kept.remove(at))
    }

    /// Takes the memory of a buffer, if its size is worth keeping.
    pub(crate) fn offer(&mut self, buffer: &mut Vec<u8>) {
        if Self::SIZES.contains(&buffer.capacity()) && buffer.capacity() <= self.largest {
            buffer.clear();
            self.kept.insert(0, core::mem::take(buffer));
            self.kept.truncate(Self::MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_behind_a_very_long_one_does_not_double_the_buffer() {
        let mut buffer = Vec::new();
        put_bytes(&mut buffer, &alloc::vec![7; 4 << 20]);
        put_bytes(&mut buffer, b"PX");
        assert!(buffer.capacity() < 5 << 20, "{}", buffer.capacity());
    }

    #[test]
    fn a_pool_keeps_the_latest_large_buffers_and_returns_them_empty() {
        let mut pool = BufferPool::up_to(1_500_000);
        for size in [1_000_001, 1_000_002, 1_000_003, 10, 1_500_001, 3_000_000] {
            pool.offer(&mut alloc::vec![7; size]);
        }
        let taken = [5, 1_000_000, 1_000_000, 1_000_000].map(|bytes| pool.take(bytes));
        assert_eq!(taken.each_ref().map(Vec::capacity), [5, 1_000_003, 1_000_002, 1_000_000]);
        assert!(taken.iter().all(Vec::is_empty));
    }
}
