//! Strings that the format may hold as integers.

use core::fmt::{self, Write as _};
use core::ops::Deref;

use crate::bytes::Malformed;

/// Bytes of the longest number: an `i64` has 20, and the shortest text of a double up to 24.
const DIGITS: usize = 24;

/// A string within a value. It dereferences to its bytes.
#[derive(Clone, Copy, Debug)]
pub struct Word<'a>(Stored<'a>);

#[derive(Clone, Copy, Debug)]
enum Stored<'a> {
    Bytes(&'a [u8]),
    Digits(Digits),
}

#[derive(Clone, Copy, Debug, Default)]
struct Digits {
    bytes: [u8; DIGITS],
    len: usize,
}

impl fmt::Write for Digits {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let place = self.bytes.get_mut(self.len..self.len + text.len()).ok_or(fmt::Error)?;
        place.copy_from_slice(text.as_bytes());
        self.len += text.len();
        Ok(())
    }
}

impl<'a> Word<'a> {
    #[inline]
    pub(super) fn of_bytes(bytes: &'a [u8]) -> Self {
        Self(Stored::Bytes(bytes))
    }

    pub(super) fn of_integer(number: i64) -> Self {
        Self::formatted(format_args!("{number}"))
    }

    /// The text with the fewest digits that gives this number again.
    pub(super) fn of_double(number: f64) -> Self {
        Self::formatted(format_args!("{number:?}"))
    }

    fn formatted(number: fmt::Arguments<'_>) -> Self {
        let mut digits = Digits::default();
        digits.write_fmt(number).expect("each number fits");
        Self(Stored::Digits(digits))
    }

    /// The number that the string spells.
    pub(super) fn parse<N: core::str::FromStr>(&self) -> Result<N, Malformed> {
        core::str::from_utf8(self).ok().and_then(|text| text.parse().ok()).ok_or(Malformed)
    }
}

impl Deref for Word<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Stored::Bytes(bytes) => bytes,
            Stored::Digits(digits) => &digits.bytes[..digits.len],
        }
    }
}
