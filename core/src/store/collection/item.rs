//! An item as its reader gets it.

use core::cmp::Ordering;
use core::ops::Deref;

use crate::store::Type;
use crate::store::collection::name_of;

/// The digits of the largest `u64`.
const MAX_DIGITS: usize = 20;

/// The bytes of an item. Items compare as their bytes do.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Item<'a> {
    /// Bytes that a collection holds.
    Stored(&'a [u8]),
    /// A member of a set of [integers](super::integers). Its text begins at `start`.
    Number { digits: [u8; MAX_DIGITS], start: u8 },
}

impl Item<'_> {
    /// The decimal text of a number.
    #[inline]
    pub(super) fn of_number(mut number: u64) -> Self {
        let mut digits = [0; MAX_DIGITS];
        let mut start = MAX_DIGITS as u8;
        for digit in digits.iter_mut().rev() {
            *digit = b'0' + (number % 10) as u8;
            number /= 10;
            start -= 1;
            if number == 0 {
                break;
            }
        }
        Self::Number { digits, start }
    }

    /// The name of the item in a collection of this kind.
    #[inline]
    pub(crate) fn name(self, kind: Type) -> Self {
        match self {
            Self::Stored(item) => Self::Stored(name_of(kind, item)),
            Self::Number { .. } => self,
        }
    }
}

impl Deref for Item<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Stored(bytes) => bytes,
            Self::Number { digits, start } => &digits[usize::from(*start)..],
        }
    }
}

impl AsRef<[u8]> for Item<'_> {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl Ord for Item<'_> {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        (**self).cmp(other)
    }
}

impl PartialOrd for Item<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Item<'_> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Item<'_> {}
