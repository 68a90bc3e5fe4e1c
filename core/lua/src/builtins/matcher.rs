//! Matches Lua's patterns.
//!
//! The matcher keeps the choices that it may take back in a vector. So a pattern that backtracks
//! without end uses no stack, pays for its steps, and pauses like any loop.

use alloc::vec::Vec;
use core::ops::Range;

use crate::cost::Meter;
use crate::error::{Error, Result};
use crate::number::is_space;

/// The most captures of a pattern, as in Lua.
const MAX_CAPTURES: usize = 32;
/// The most open choices. Each `*`, `+`, `-` or `?` of a pattern makes at most one.
const MAX_CHOICES: usize = 1 << 16;
/// About the work of a repetition between two looks at the meter.
const STRIDE: usize = 256;

pub(super) enum Outcome {
    Found,
    Missing,
    Paused,
}

#[derive(Clone)]
pub(super) enum Capture {
    Text(Range<usize>),
    Position(usize),
}

/// The search for the first match at or after a position.
#[derive(Default)]
pub(super) struct Search {
    /// The pattern begins with `^`, so only one start is tried.
    is_anchored: bool,
    start: usize,
    /// The place in the subject.
    at: usize,
    /// The place in the pattern.
    item: usize,
    mode: Mode,
    captures: Vec<Capture>,
    /// One bit for each capture that lacks its `)`.
    open: u32,
    choices: Vec<Choice>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Mode {
    #[default]
    Advancing,
    /// The item is a `*` or `+` that may take more bytes.
    Repeating,
    Backtracking,
}

/// A repetition that could have taken another number of bytes.
struct Choice {
    /// The class that is repeated. Its sign follows it.
    class: Range<usize>,
    /// Where the repetition ends now.
    end: usize,
    /// The earliest end of a greedy repetition. A lazy one has none.
    min: Option<usize>,
    captures: u8,
    open: u32,
}

impl Search {
    pub(super) fn new(start: usize, is_anchored: bool) -> Self {
        Self { is_anchored, start, at: start, item: is_anchored.into(), ..Self::default() }
    }

    /// Begins again, at `start`.
    pub(super) fn restart(&mut self, start: usize) {
        (self.start, self.at, self.item) = (start, start, self.is_anchored.into());
        (self.mode, self.open) = (Mode::Advancing, 0);
        self.captures.clear();
        self.choices.clear();
    }

    pub(super) fn run(&mut self, subject: &[u8], pattern: &[u8], meter: &Meter) -> Result<Outcome> {
        while self.start <= subject.len() {
            if meter.turn_is_over() {
                return Ok(Outcome::Paused);
            }
            meter.charge(1);
            match self.mode {
                Mode::Advancing if self.item == pattern.len() => {
                    // Frees memory, because callbacks of `gsub` can nest searches deeply.
                    self.choices.clear();
                    self.choices.shrink_to(8);
                    return Ok(Outcome::Found);
                }
                Mode::Advancing => self.advance(subject, pattern, meter)?,
                Mode::Repeating => self.repeat(subject, pattern, meter),
                Mode::Backtracking if !self.choices.is_empty() => {
                    self.backtrack(subject, pattern, meter);
                }
                Mode::Backtracking if self.is_anchored => break,
                Mode::Backtracking => self.restart(self.start + 1),
            }
        }
        Ok(Outcome::Missing)
    }

    /// The match that was found.
    pub(super) fn whole(&self) -> Range<usize> {
        self.start..self.at
    }

    /// Where the search for the next match begins.
    pub(super) fn next_start(&self) -> usize {
        self.at.max(self.start + 1)
    }

    pub(super) fn capture_count(&self) -> usize {
        self.captures.len()
    }

    /// A capture, from 0. In a pattern without captures, the whole match is the first.
    pub(super) fn capture(&self, index: usize) -> Result<Capture> {
        match self.captures.get(index) {
            Some(_) if self.open >> index & 1 == 1 => Err(Error::builtin("unfinished capture")),
            Some(capture) => Ok(capture.clone()),
            None if index == 0 => Ok(Capture::Text(self.whole())),
            None => Err(Error::builtin("invalid capture index")),
        }
    }

    fn advance(&mut self, subject: &[u8], pattern: &[u8], meter: &Meter) -> Result<()> {
        let rest = &subject[self.at..];
        // The bytes that the item takes if it matches, and its length in the pattern.
        let (taken, length) = match pattern[self.item..] {
            [b'(', b')', ..] => (Some(self.open_capture(Capture::Position(self.at))?), 2),
            [b'(', ..] => (Some(self.open_capture(Capture::Text(self.at..self.at))?), 1),
            [b')', ..] => (Some(self.close_capture()?), 1),
            [b'$'] => (rest.is_empty().then_some(0), 1),
            [b'%', b'b', opener, closer, ..] => (balanced(rest, opener, closer, meter), 4),
            [b'%', b'b', ..] => return Err(Error::builtin("unbalanced pattern")),
            [b'%', b'f', b'[', ..] => {
                let set = &pattern[class_at(pattern, self.item + 2, meter)?];
                let before = self.at.checked_sub(1).map_or(0, |before| subject[before]);
                let here = rest.first().copied().unwrap_or(0);
                ((!in_class(set, before) && in_class(set, here)).then_some(0), 2 + set.len())
            }
            [b'%', b'f', ..] => return Err(Error::builtin("missing '[' after '%f' in pattern")),
            [b'%', digit @ b'0'..=b'9', ..] => (self.repeated_capture(subject, digit, meter)?, 2),
            _ => return self.advance_over_class(rest, pattern, meter),
        };
        self.proceed(taken, self.item + length);
        Ok(())
    }

    fn proceed(&mut self, taken: Option<usize>, next_item: usize) {
        match taken {
            Some(taken) => {
                (self.at, self.item, self.mode) = (self.at + taken, next_item, Mode::Advancing);
            }
            None => self.mode = Mode::Backtracking,
        }
    }

    fn advance_over_class(&mut self, rest: &[u8], pattern: &[u8], meter: &Meter) -> Result<()> {
        let class = class_at(pattern, self.item, meter)?;
        let fits = rest.first().is_some_and(|&byte| in_class(&pattern[class.clone()], byte));
        let sign = class.end;
        match (pattern.get(sign), fits) {
            (Some(b'*' | b'?' | b'-'), false) => self.proceed(Some(0), sign + 1),
            (Some(b'-'), true) => {
                self.choose(class, self.at, None)?;
                self.proceed(Some(0), sign + 1);
            }
            (Some(b'?'), true) => {
                self.choose(class, self.at + 1, Some(self.at))?;
                self.proceed(Some(1), sign + 1);
            }
            (Some(&sign @ (b'*' | b'+')), true) => {
                self.choose(class, self.at + 1, Some(self.at + usize::from(sign == b'+')))?;
                self.mode = Mode::Repeating;
            }
            _ => self.proceed(fits.then_some(1), sign),
        }
        Ok(())
    }

    fn choose(&mut self, class: Range<usize>, end: usize, min: Option<usize>) -> Result<()> {
        if self.choices.len() == MAX_CHOICES {
            return Err(Error::builtin("pattern too complex"));
        }
        let (captures, open) = (self.captures.len() as u8, self.open);
        self.choices.push(Choice { class, end, min, captures, open });
        Ok(())
    }

    fn repeat(&mut self, subject: &[u8], pattern: &[u8], meter: &Meter) {
        let choice = self.choices.last_mut().expect("a repetition has a choice");
        let class = &pattern[choice.class.clone()];
        let stride = STRIDE.div_ceil(class.len());
        let bytes = subject[choice.end..].iter().take(stride);
        let taken = bytes.take_while(|&&byte| in_class(class, byte)).count();
        meter.charge((taken * class.len()) as u64 / 2);
        choice.end += taken;
        if taken < stride {
            (self.at, self.item, self.mode) = (choice.end, choice.class.end + 1, Mode::Advancing);
        }
    }

    /// Tries the next length of the newest repetition, or drops that choice.
    fn backtrack(&mut self, subject: &[u8], pattern: &[u8], meter: &Meter) {
        let choice = self.choices.last_mut().expect("the caller has checked");
        let end = if let Some(min) = choice.min {
            (choice.end > min).then(|| choice.end - 1)
        } else {
            meter.charge(choice.class.len() as u64 / 2);
            let fits = |&&byte: &&u8| in_class(&pattern[choice.class.clone()], byte);
            subject.get(choice.end).filter(fits).map(|_| choice.end + 1)
        };
        let Some(end) = end else {
            self.choices.pop();
            return;
        };
        choice.end = end;
        self.captures.truncate(choice.captures.into());
        self.open = choice.open;
        (self.at, self.item, self.mode) = (end, choice.class.end + 1, Mode::Advancing);
    }

    /// Returns the bytes that a parenthesis takes, which are none.
    fn open_capture(&mut self, capture: Capture) -> Result<usize> {
        if self.captures.len() == MAX_CAPTURES {
            return Err(Error::builtin("too many captures"));
        }
        self.open |= u32::from(matches!(capture, Capture::Text(_))) << self.captures.len();
        self.captures.push(capture);
        Ok(0)
    }

    fn close_capture(&mut self) -> Result<usize> {
        let index =
            self.open.checked_ilog2().ok_or_else(|| Error::builtin("invalid pattern capture"))?;
        self.open ^= 1 << index;
        if let Capture::Text(range) = &mut self.captures[index as usize] {
            range.end = self.at;
        }
        Ok(0)
    }

    /// `%1` to `%9`.
    fn repeated_capture(&self, subject: &[u8], digit: u8, meter: &Meter) -> Result<Option<usize>> {
        let index = usize::from(digit.wrapping_sub(b'1'));
        match self.captures.get(index).filter(|_| self.open >> index & 1 == 0) {
            None => Err(Error::builtin("invalid capture index")),
            Some(Capture::Position(_)) => Ok(None),
            Some(Capture::Text(range)) => {
                meter.charge_bytes(range.len());
                Ok(subject[self.at..].starts_with(&subject[range.clone()]).then_some(range.len()))
            }
        }
    }
}

/// The length of the text from an `opener` at the start to its `closer`.
fn balanced(text: &[u8], opener: u8, closer: u8, meter: &Meter) -> Option<usize> {
    let inside = text.strip_prefix(&[opener])?;
    let mut depth = 1;
    let end = inside.iter().position(|&byte| {
        depth += if byte == closer { -1 } else { i32::from(byte == opener) };
        depth == 0
    });
    meter.charge(end.unwrap_or(inside.len()) as u64 / 2);
    end.map(|end| end + 2)
}

/// The extent of the class at `start`: a byte, `.`, a class such as `%a`, or a set.
#[inline]
fn class_at(pattern: &[u8], start: usize, meter: &Meter) -> Result<Range<usize>> {
    let mut at = match pattern[start..] {
        [b'%'] => return Err(Error::builtin("malformed pattern (ends with '%')")),
        [b'%', ..] => return Ok(start..start + 2),
        [b'[', b'^', ..] => start + 2,
        [b'[', ..] => start + 1,
        _ => return Ok(start..start + 1),
    };
    // The first byte of a set is a member, even if it is `]`.
    while let Some(&byte) = pattern.get(at) {
        meter.charge(1);
        at += if byte == b'%' { 2 } else { 1 };
        if pattern.get(at) == Some(&b']') {
            return Ok(start..at + 1);
        }
    }
    Err(Error::builtin("malformed pattern (missing ']')"))
}

#[inline]
fn in_class(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => in_named_class(*letter, byte),
        [b'[', b'^', members @ ..] => !in_set(members, byte),
        [b'[', members @ ..] => in_set(members, byte),
        _ => class == [byte],
    }
}

/// `members` ends with the closing bracket.
fn in_set(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (is_member, length) = match *members {
            [] | [_] => return false,
            [b'%', letter, ..] => (in_named_class(letter, byte), 2),
            [low, b'-', high, _, ..] => ((low..=high).contains(&byte), 3),
            [member, ..] => (member == byte, 1),
        };
        if is_member {
            return true;
        }
        members = &members[length..];
    }
}

fn in_named_class(letter: u8, byte: u8) -> bool {
    let is_member = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => is_space(byte),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_member == letter.is_ascii_lowercase()
}
