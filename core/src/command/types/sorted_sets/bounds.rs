//! Ranges of sorted sets.

use core::ops::Range;

use crate::command::edition::Edition;
use crate::command::types::numbers::{integer, length, parse_bound};
use crate::store::{Items, Score, score_of};

/// The kinds of bounds of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum By {
    Rank,
    Score,
    Name,
}

/// The bounds of a range.
#[derive(Clone, Copy, Debug)]
pub(super) enum Bounds<'a> {
    /// The first and the last rank. Numbers below zero count from the end.
    Ranks(i64, i64),
    /// The scores from the first, up to the second without it. See [`Score`].
    Scores(u64, u64),
    /// The members between two places, if the names rise with the scores.
    Names(Place<'a>, Place<'a>),
}

/// A place between names, of members or of keys.
#[derive(Clone, Copy, Debug)]
pub(in crate::command) enum Place<'a> {
    First,
    Before(&'a [u8]),
    Behind(&'a [u8]),
    Last,
}

impl<'a> Bounds<'a> {
    /// Reads the lower and the upper bound.
    pub(super) fn parse(by: By, low: &'a [u8], high: &'a [u8]) -> Result<Self, &'static str> {
        match by {
            By::Rank => Ok(Self::Ranks(integer(low)?, integer(high)?)),
            By::Score => {
                let scores = score(low, false).zip(score(high, true));
                let (low, high) = scores.ok_or("ERR min or max is not a float")?;
                Ok(Self::Scores(low, high))
            }
            By::Name => Place::parse_range(low, high).map(|(low, high)| Self::Names(low, high)),
        }
    }

    /// The ranks of the members within. Takes logarithmic time.
    pub(super) fn ranks(self, set: Items<'_>) -> Range<usize> {
        let (start, end) = match self {
            Self::Ranks(first, last) => return ranks(set.len(), first, last),
            Self::Scores(low, high) => (set.rank_of(low, b""), set.rank_of(high, b"")),
            Self::Names(low, high) => (low.rank(set), high.rank(set)),
        };
        start..end.max(start)
    }

    /// The same for a write. Its earlier edition looks for names only among the members with the
    /// lowest score.
    pub(super) fn ranks_in_log(self, set: Items<'_>, edition: Edition) -> Range<usize> {
        let (Self::Names(low, high), Edition::Earlier) = (self, edition) else {
            return self.ranks(set);
        };
        let start = low.rank_among_lowest(set);
        start..high.rank_among_lowest(set).max(start)
    }
}

/// Ranks from `first` to `last`, both included. Numbers below zero count from the end.
fn ranks(len: usize, first: i64, last: i64) -> Range<usize> {
    let len = length(len);
    let place = |rank: i64| if rank < 0 { rank.saturating_add(len) } else { rank };
    let end = place(last).saturating_add(1).clamp(0, len);
    let start = place(first).clamp(0, end);
    start.cast_unsigned() as usize..end.cast_unsigned() as usize
}

/// The first score that is not below the bound; for an upper bound, the first above it. A `(`
/// excludes the bound itself.
fn score(text: &[u8], upper: bool) -> Option<u64> {
    let (open, text) = match text {
        [b'(', rest @ ..] => (true, rest),
        text => (false, text),
    };
    // As in Redis, no number is zero, and spaces before it do not count.
    let number = if text.is_empty() { 0.0 } else { parse_bound(text.trim_ascii_start())? };
    Some(Score::new(number).0 + u64::from(open != upper))
}

impl<'a> Place<'a> {
    /// Reads the lower and the upper bound of a range of names.
    pub(in crate::command) fn parse_range(
        low: &'a [u8],
        high: &'a [u8],
    ) -> Result<(Self, Self), &'static str> {
        let places = Self::parse(low, false).zip(Self::parse(high, true));
        places.ok_or("ERR min or max not valid string range item")
    }

    /// Whether it comes after a name.
    #[inline]
    pub(in crate::command) fn is_after(self, other: &[u8]) -> bool {
        match self {
            Self::First => false,
            Self::Before(name) => other < name,
            Self::Behind(name) => other <= name,
            Self::Last => true,
        }
    }

    fn parse(text: &'a [u8], upper: bool) -> Option<Self> {
        match text {
            b"-" => Some(Self::First),
            b"+" => Some(Self::Last),
            [b'[', name @ ..] if upper => Some(Self::Behind(name)),
            [b'(', name @ ..] if !upper => Some(Self::Behind(name)),
            [b'[' | b'(', name @ ..] => Some(Self::Before(name)),
            _ => None,
        }
    }

    /// The number of members before it.
    fn rank(self, set: Items<'_>) -> usize {
        let member = |rank| set.at(rank).map(score_of);
        let score = |rank| member(rank).map(|(score, _)| score);
        if score(0) == score(set.len().saturating_sub(1)) {
            return self.rank_among_lowest(set);
        }
        let mut low = 0;
        let mut high = set.len();
        while low < high {
            let middle = low.midpoint(high);
            if member(middle).is_some_and(|(_, name)| self.is_after(name)) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// The number of members before it, if it had the lowest score of the set.
    fn rank_among_lowest(self, set: Items<'_>) -> usize {
        let before = |name| {
            let first = set.range(0..1).next().map_or(0, |item| score_of(item).0.0);
            set.rank_of(first, name)
        };
        match self {
            Self::First => 0,
            Self::Last => set.len(),
            Self::Before(name) => before(name),
            Self::Behind(name) => {
                let rank = before(name);
                let next = set.range(rank..rank + 1).next();
                rank + usize::from(next.is_some_and(|item| score_of(item).1 == name))
            }
        }
    }
}
