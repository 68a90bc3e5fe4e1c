//! What a client must know of a command to choose a node, and to decide about a retry.
//!
//! The rows of the core's table of commands hold the code that runs them. So the client has
//! generated [`rows`] of its own, and need not build the core.

#[rustfmt::skip]
mod rows;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;

/// Where a command goes, and whether it is safe to send twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Route {
    /// Whether it certainly changes nothing.
    pub(crate) only_reads: bool,
    /// The position of its first key among its words.
    pub(crate) first_key: Option<usize>,
}

/// A command that has keys or only reads.
struct Row {
    name: &'static str,
    /// Empty if it is no subcommand.
    subcommand: &'static str,
    /// The number of its words. Below zero, it is the least number.
    arity: i8,
    only_reads: bool,
    first_key: FirstKey,
}

#[derive(Clone, Copy)]
enum FirstKey {
    Absent,
    At(usize),
    /// Behind the count of keys, which is at this position.
    Counted(usize),
    /// The same, where each key has a value behind it.
    CountedPairs(usize),
    /// Behind the word `STREAMS`.
    Streams,
}

impl Route {
    /// The route of a command, whose first word is its name. A command that is unknown, or has a
    /// wrong number of arguments, has no key and may write.
    pub(crate) fn of(words: &[impl AsRef<[u8]>]) -> Self {
        let Some(row) = Row::find(words).filter(|row| row.accepts(words.len())) else {
            return Self::default();
        };
        Self { only_reads: row.only_reads, first_key: row.first_key.among(words) }
    }
}

impl Row {
    const fn read(name: &'static str, arity: i8, first_key: FirstKey) -> Self {
        Self { name, subcommand: "", arity, only_reads: true, first_key }
    }

    const fn write(name: &'static str, arity: i8, first_key: FirstKey) -> Self {
        Self { only_reads: false, ..Self::read(name, arity, first_key) }
    }

    const fn sub(self, subcommand: &'static str) -> Self {
        Self { subcommand, ..self }
    }

    fn find(words: &[impl AsRef<[u8]>]) -> Option<&'static Self> {
        let name = words.first()?.as_ref();
        let second = words.get(1).map_or(&[][..], AsRef::as_ref);
        let place = rows::ROWS.binary_search_by(|row| {
            let by_name = compare(row.name, name);
            if row.subcommand.is_empty() {
                by_name
            } else {
                by_name.then_with(|| compare(row.subcommand, second))
            }
        });
        Some(&rows::ROWS[place.ok()?])
    }

    fn accepts(&self, words: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { words >= arity } else { words == arity }
    }
}

/// Compares a name in lower case with a word in any case.
fn compare(name: &str, word: &[u8]) -> Ordering {
    name.bytes().cmp(word.iter().map(u8::to_ascii_lowercase))
}

impl FirstKey {
    fn among(self, words: &[impl AsRef<[u8]>]) -> Option<usize> {
        match self {
            Self::Absent => None,
            Self::At(at) => (at < words.len()).then_some(at),
            Self::Counted(at) => behind_count(words, at, 1),
            Self::CountedPairs(at) => behind_count(words, at, 2),
            Self::Streams => first_stream(words),
        }
    }
}

/// The position behind a count, if that many keys follow with `step` words each.
fn behind_count(words: &[impl AsRef<[u8]>], at: usize, step: usize) -> Option<usize> {
    // Redis takes no sign and no leading zero.
    let digits @ [b'1'..=b'9', ..] = words.get(at)?.as_ref() else { return None };
    let count: usize = str::from_utf8(digits).ok()?.parse().ok()?;
    let first = at + 1;
    (count <= (words.len() - first) / step).then_some(first)
}

fn first_stream(words: &[impl AsRef<[u8]>]) -> Option<usize> {
    let is_at = |at: usize, word: &[u8]| Some(words.get(at)?.as_ref().eq_ignore_ascii_case(word));
    let mut at = 1;
    while !is_at(at, b"STREAMS")? {
        // The two names behind GROUP may be any words.
        at += if is_at(at, b"GROUP")? { 3 } else { 1 };
    }
    let has_key_and_id = at + 2 < words.len();
    has_key_and_id.then_some(at + 1)
}
