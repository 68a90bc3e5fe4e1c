//! The items of a hash: its fields.
//!
//! | bytes | content |
//! |---|---|
//! | 1 to 5 | twice the length of the name, plus 1 with a deadline; 7 bits a byte, lowest first |
//! | n | the name |
//! | 6 | the deadline, if there is one |
//! | rest | the value |

use alloc::vec::Vec;

use crate::store::deadline::Deadline;
use crate::time::WallTime;

/// A field of a hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Field<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// Its value.
    pub value: &'a [u8],
    /// When it ends, if ever.
    pub expires_at: Option<WallTime>,
}

/// Bytes of a deadline.
const DEADLINE: usize = 6;
/// Most bytes of an item besides its name and value.
const MAX_ADDED: usize = 5 + DEADLINE;

impl<'a> Field<'a> {
    /// Reads an item.
    #[inline]
    pub fn of(item: &'a [u8]) -> Self {
        Self::parse(item).expect("items of hashes are well formed")
    }

    /// Reads an item of unknown origin.
    #[inline]
    pub(in crate::store) fn parse(item: &'a [u8]) -> Option<Self> {
        let mut number = 0_u64;
        let mut shift = 0;
        let mut rest = item;
        loop {
            let (&byte, later) = rest.split_first().filter(|_| shift < 35)?;
            number |= u64::from(byte & 127) << shift;
            rest = later;
            shift += 7;
            if byte < 128 {
                break;
            }
        }
        let (name, rest) = rest.split_at_checked((number >> 1) as usize)?;
        if number & 1 == 0 {
            return Some(Self { name, value: rest, expires_at: None });
        }
        let (deadline, value) = rest.split_first_chunk::<DEADLINE>()?;
        let expires_at = Deadline::from_bytes(*deadline).time()?;
        Some(Self { name, value, expires_at: Some(expires_at) })
    }

    /// Whether it has ended at this time.
    #[inline]
    pub fn has_ended(&self, now: WallTime) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// Appends the item of this field to `out`.
    #[inline(always)]
    pub fn put(&self, out: &mut Vec<u8>) {
        out.reserve(MAX_ADDED + self.name.len() + self.value.len());
        let mut number = (self.name.len() as u64) << 1 | u64::from(self.expires_at.is_some());
        while number >= 128 {
            out.push(128 | number as u8);
            number >>= 7;
        }
        out.push(number as u8);
        out.extend_from_slice(self.name);
        if self.expires_at.is_some() {
            out.extend_from_slice(&Deadline::new(self.expires_at).to_bytes());
        }
        out.extend_from_slice(self.value);
    }
}
