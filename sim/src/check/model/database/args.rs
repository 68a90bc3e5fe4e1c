//! Reads the arguments of a command from left to right.

use std::ops::Range;

use super::Bytes;

pub(super) const SYNTAX: &str = "ERR syntax error";
pub(super) const ARITY: &str = "ERR wrong number of arguments";
pub(super) const NOT_INTEGER: &str = "ERR value is not an integer or out of range";
pub(super) const NOT_FLOAT: &str = "ERR value is not a valid float";
pub(super) const NOT_POSITIVE: &str = "ERR value is out of range, must be positive";
pub(super) const NO_KEY: &str = "ERR no such key";

pub(super) type Parsed<T> = Result<T, &'static str>;

/// The arguments that are left.
#[derive(Clone, Copy, Debug)]
pub(super) struct Args<'a>(&'a [Bytes]);

impl<'a> Args<'a> {
    pub(super) fn new(words: &'a [Bytes]) -> Self {
        Self(words)
    }

    pub(super) fn rest(self) -> &'a [Bytes] {
        self.0
    }

    pub(super) fn len(self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn words(&mut self, count: usize) -> Parsed<&'a [Bytes]> {
        let (words, rest) = self.0.split_at_checked(count).ok_or(SYNTAX)?;
        self.0 = rest;
        Ok(words)
    }

    pub(super) fn word(&mut self) -> Parsed<&'a [u8]> {
        Ok(&self.words(1)?[0])
    }

    /// The next word in capitals, if there is one.
    pub(super) fn option(&mut self) -> Option<String> {
        Some(String::from_utf8_lossy(self.word().ok()?).to_ascii_uppercase())
    }

    /// Takes the next word if it is this one.
    pub(super) fn take(&mut self, option: &str) -> bool {
        let is_next = self.0.first().is_some_and(|it| it.eq_ignore_ascii_case(option.as_bytes()));
        is_next && self.word().is_ok()
    }

    /// Takes one of two words, and returns whether it is the first.
    pub(super) fn either(&mut self, first: &str, second: &str) -> Parsed<bool> {
        if self.take(first) { Ok(true) } else { self.take(second).then_some(false).ok_or(SYNTAX) }
    }

    pub(super) fn integer(&mut self) -> Parsed<i64> {
        integer(self.word()?).ok_or(NOT_INTEGER)
    }

    /// A number from `min` on. All others get this error.
    pub(super) fn at_least(&mut self, min: i64, error: &'static str) -> Parsed<usize> {
        let number = integer(self.word()?).filter(|number| *number >= min);
        number.and_then(|number| number.try_into().ok()).ok_or(error)
    }

    pub(super) fn float(&mut self) -> Parsed<f64> {
        float(self.word()?).ok_or(NOT_FLOAT)
    }

    /// No argument may be left.
    pub(super) fn end(self) -> Parsed<()> {
        require(self.is_empty(), SYNTAX)
    }

    /// All that is left, as pairs.
    pub(super) fn pairs(self, error: &'static str) -> Parsed<&'a [[Bytes; 2]]> {
        let (pairs, rest) = self.0.as_chunks();
        require(rest.is_empty() && !pairs.is_empty(), error).map(|()| pairs)
    }

    /// The seconds for which a command waits. In the model, it never does.
    pub(super) fn timeout(&mut self) -> Parsed<()> {
        let seconds = float(self.word()?).ok_or("ERR timeout is not a float or out of range")?;
        require(seconds >= 0.0, "ERR timeout is negative")?;
        require(seconds < 9e15, "ERR timeout is out of range")
    }

    /// The same, from the last argument.
    pub(super) fn last_timeout(&mut self) -> Parsed<()> {
        let (rest, last) = self.0.split_at(self.len().saturating_sub(1));
        self.0 = rest;
        Self(last).timeout()
    }

    /// `numkeys key... first|second [COUNT count]` of LMPOP and ZMPOP.
    pub(super) fn pops(mut self, first: &str, second: &str) -> Parsed<(&'a [Bytes], bool, usize)> {
        let count = self.at_least(1, "ERR numkeys should be greater than 0")?;
        let names = self.words(count)?;
        let is_first = self.either(first, second)?;
        let has_count = self.take("COUNT");
        let count =
            if has_count { self.at_least(1, "ERR count should be greater than 0")? } else { 1 };
        self.end().map(|()| (names, is_first, count))
    }
}

pub(super) fn require(holds: bool, error: &'static str) -> Parsed<()> {
    if holds { Ok(()) } else { Err(error) }
}

/// A number in the only form in which Redis would print it.
pub(super) fn integer(text: &[u8]) -> Option<i64> {
    let number: i64 = str::from_utf8(text).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == text).then_some(number)
}

pub(super) fn float(text: &[u8]) -> Option<f64> {
    let number: f64 = str::from_utf8(text).ok()?.parse().ok()?;
    (number.is_finite() || number.is_infinite() && !text.iter().any(u8::is_ascii_digit))
        .then_some(number)
}

/// The positions from `start` to `stop`. Negative ones count from the end.
pub(super) fn positions(start: i64, stop: i64, len: usize) -> Range<usize> {
    let len = len.cast_signed() as i64;
    let [start, stop] = [start, stop].map(|at| if at < 0 { at + len } else { at });
    let [start, end] = [start, stop.saturating_add(1)].map(|at| at.clamp(0, len).unsigned_abs());
    start as usize..end.max(start) as usize
}

/// The same within a string, where a `stop` before the first position means the first.
pub(super) fn offsets(start: i64, stop: i64, len: usize) -> Range<usize> {
    let is_before = stop.saturating_add_unsigned(len as u64) < 0;
    positions(start, if is_before { 0 } else { stop }, len)
}
