//! The ids of entries.

use core::fmt;

/// The id of an entry of a stream, written `millis-sequence`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId {
    /// The first part, usually a Unix time.
    pub millis: u64,
    /// The second part.
    pub sequence: u64,
}

impl StreamId {
    /// The least id. No entry has it.
    pub const MIN: Self = Self::new(0, 0);
    /// The greatest id.
    pub const MAX: Self = Self::new(u64::MAX, u64::MAX);

    /// The id with these parts.
    pub const fn new(millis: u64, sequence: u64) -> Self {
        Self { millis, sequence }
    }

    /// The next greater id, if there is one.
    pub fn next(self) -> Option<Self> {
        self.number().checked_add(1).map(Self::from_number)
    }

    /// The next smaller id, if there is one.
    pub fn previous(self) -> Option<Self> {
        self.number().checked_sub(1).map(Self::from_number)
    }

    fn number(self) -> u128 {
        u128::from(self.millis) << u64::BITS | u128::from(self.sequence)
    }

    fn from_number(number: u128) -> Self {
        Self::new((number >> u64::BITS) as u64, number as u64)
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.millis, self.sequence)
    }
}
