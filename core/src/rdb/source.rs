//! Reading lengths, strings and times.
//!
//! | first byte | a length | first byte | a string in another encoding |
//! |---|---|---|---|
//! | `00xxxxxx` | 6 bits | `0xC0` to `0xC2` | an integer of 1, 2 or 4 bytes |
//! | `01xxxxxx` | 14 bits | `0xC3` | two lengths, then LZF |
//! | `0x80`, `0x81` | 4 or 8 bytes, the highest first | | |

use alloc::borrow::Cow;

use crate::bytes::{Malformed, Reader};
use crate::rdb::lzf::Compressed;
use crate::rdb::packed::signed;
use crate::rdb::{Sink, Word};

/// The bytes of a payload or a file that are not read yet.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a>(Reader<'a>);

impl<'a> Source<'a> {
    /// A source of these bytes.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(Reader::new(bytes))
    }

    /// The bytes that are left.
    pub fn rest(self) -> &'a [u8] {
        self.0.rest()
    }

    /// Reads one byte.
    pub fn byte(&mut self) -> Result<u8, Malformed> {
        self.0.u8()
    }

    /// Reads `count` bytes.
    pub fn bytes(&mut self, count: u64) -> Result<&'a [u8], Malformed> {
        self.0.take(usize::try_from(count).map_err(|_| Malformed)?)
    }

    /// Reads a time in milliseconds, or another number of 8 bytes.
    pub fn millis(&mut self) -> Result<u64, Malformed> {
        self.0.u64()
    }

    /// Reads a length, or any other number in that encoding.
    pub fn length(&mut self) -> Result<u64, Malformed> {
        let (high, more) = match self.byte()? {
            first @ 0..0x80 => (first & 0x3F, first >> 6),
            0x80 => (0, 4),
            0x81 => (0, 8),
            _ => return Err(Malformed),
        };
        let bytes = self.bytes(more.into())?.iter();
        Ok(bytes.fold(high.into(), |number, byte| number << 8 | u64::from(*byte)))
    }

    /// Passes a string in any encoding, without expanding it.
    pub(super) fn skip_string(&mut self) -> Result<(), Malformed> {
        let stored = match self.rest().first() {
            Some(0xC0..=0xC2) => 1 << (self.byte()? & 3),
            Some(0xC3) => (self.byte()?, self.length()?, self.length()?).1,
            _ => self.length()?,
        };
        self.bytes(stored).map(drop)
    }

    /// Reads a string in any encoding. The sink must allow a compressed one.
    pub fn string<S: Sink>(&mut self, sink: &mut S) -> Result<Cow<'a, [u8]>, S::Error> {
        let Some(&encoding @ 0xC0..=0xC3) = self.rest().first() else {
            let len = self.length()?;
            return Ok(Cow::Borrowed(self.bytes(len)?));
        };
        self.byte()?;
        if encoding < 0xC3 {
            let number = signed(self.bytes(1 << (encoding & 3))?);
            return Ok(Cow::Owned(Word::of_integer(number).to_vec()));
        }
        let stored = self.length()?;
        let len = self.length()?;
        let len = usize::try_from(len).map_err(|_| Malformed)?;
        let compressed = Compressed::check(self.bytes(stored)?, len)?;
        sink.allow(len)?;
        Ok(Cow::Owned(compressed.expand()))
    }
}
