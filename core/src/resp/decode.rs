//! Decodes answers, to merge those of several partitions, for our own clients, and for tests.

use crate::bytes::Malformed;
use crate::resp::parse::{Length, length};

/// The greatest depth of nested answers. Our own have a depth of at most 8 (COMMAND DOCS).
pub(crate) const MAX_DEPTH: usize = 32;

/// The most elements of an aggregate.
const MAX_ELEMENTS: u64 = 1 << 31;

/// A reply, borrowed from the received bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// `+`: a simple string.
    Simple(&'a [u8]),
    /// `-` or `!`: an error.
    Error(&'a [u8]),
    /// `:`: an integer.
    Integer(i64),
    /// `$`: a bulk string.
    Bulk(&'a [u8]),
    /// `_`, `$-1` or `*-1`: no value.
    Null,
    /// `#`: true or false.
    Boolean(bool),
    /// `,`: a floating-point number as text.
    Double(&'a [u8]),
    /// `(`: an integer of any size as text.
    BigNumber(&'a [u8]),
    /// `=`: a verbatim string: its format (three letters) and its text.
    Verbatim(&'a [u8], &'a [u8]),
    /// `*`: values in order.
    Array(Items<'a>),
    /// `%`: keys and values alternately.
    Map(Items<'a>),
    /// `~`: values without an order.
    Set(Items<'a>),
    /// `>`: a push message, which is not the reply to a command.
    Push(Items<'a>),
}

/// The elements of an aggregate; for a map, keys and values alternately. They are already
/// validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Items<'a> {
    bytes: &'a [u8],
    count: u64,
}

impl<'a> Items<'a> {
    /// The number of remaining elements.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    /// Whether no elements remain.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The encoded remaining elements.
    pub fn encoded(&self) -> &'a [u8] {
        self.bytes
    }

    /// The next element, still encoded.
    pub fn next_encoded(&mut self) -> Option<&'a [u8]> {
        self.count = self.count.checked_sub(1)?;
        let measured = measure(self.bytes).ok().flatten();
        let end = measured.expect("the elements are validated");
        let (item, rest) = self.bytes.split_at(end);
        self.bytes = rest;
        Some(item)
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Value<'a>;

    fn next(&mut self) -> Option<Value<'a>> {
        let encoded = self.next_encoded()?;
        let decoded = decode(encoded).ok().flatten();
        Some(decoded.expect("the elements are validated").0)
    }
}

/// Decodes the reply at the start of `bytes`. Returns it with its length, or `Ok(None)` if it is
/// incomplete. Does not recurse or allocate.
pub fn decode(bytes: &[u8]) -> Result<Option<(Value<'_>, usize)>, Malformed> {
    let (kind, count, start) = match head(bytes, 0)? {
        None => return Ok(None),
        Some((Head::Value(value), used)) => return Ok(Some((value, used))),
        Some((Head::Aggregate(kind, count), start)) => (kind, count, start),
    };
    let Some(used) = measure(bytes)? else { return Ok(None) };
    let items = Items { bytes: &bytes[start..used], count };
    let value = match kind {
        b'%' => Value::Map(items),
        b'~' => Value::Set(items),
        b'>' => Value::Push(items),
        _ => Value::Array(items),
    };
    Ok(Some((value, used)))
}

/// Finds the end of a reply that arrives in chunks, and reads each value only once.
#[derive(Clone, Copy, Debug, Default)]
pub struct Extent {
    /// The end of the values that have arrived, and their number.
    at: usize,
    values: usize,
    /// The number of elements that their aggregates announce.
    announced: u64,
}

impl Extent {
    /// Goes on through `bytes`, which begin as they did before. Returns the length of the reply
    /// once it is complete.
    pub fn advance(&mut self, bytes: &[u8]) -> Result<Option<usize>, Malformed> {
        while self.values as u64 <= self.announced {
            let Some((head, next)) = head(bytes, self.at)? else { return Ok(None) };
            self.at = next;
            self.values += 1;
            if let Head::Aggregate(_, count) = head {
                self.announced = self.announced.saturating_add(count);
            }
        }
        Ok(Some(self.at))
    }

    /// The number of values so far, aggregates included.
    pub fn values(&self) -> usize {
        self.values
    }
}

/// Validates the first reply. Returns its length, or `None` if it is incomplete.
fn measure(bytes: &[u8]) -> Result<Option<usize>, Malformed> {
    // The number of missing elements at each depth. The reply itself is the only one at the top.
    let mut open = [0_u64; MAX_DEPTH + 1];
    open[0] = 1;
    let mut depth = 0;
    let mut at = 0;
    loop {
        while open[depth] == 0 {
            if depth == 0 {
                return Ok(Some(at));
            }
            depth -= 1;
        }
        open[depth] -= 1;
        let Some((head, next)) = head(bytes, at)? else { return Ok(None) };
        at = next;
        if let Head::Aggregate(_, count) = head {
            depth += 1;
            *open.get_mut(depth).ok_or(Malformed)? = count;
        }
    }
}

/// A value, or the header of an aggregate: its type and number of elements.
enum Head<'a> {
    Value(Value<'a>),
    Aggregate(u8, u64),
}

/// Decodes the value or header at `at`. Returns it with its end, or `None` if it is incomplete.
fn head(bytes: &[u8], at: usize) -> Result<Option<(Head<'_>, usize)>, Malformed> {
    let Some(&kind) = bytes.get(at) else { return Ok(None) };
    match kind {
        b'$' | b'!' | b'=' => blob(bytes, at, kind),
        b'*' | b'%' | b'~' | b'>' => match length(bytes, at + 1) {
            Length::Number(count, next) if count <= MAX_ELEMENTS => {
                let count = if kind == b'%' { 2 * count } else { count };
                Ok(Some((Head::Aggregate(kind, count), next)))
            }
            Length::Negative(next) if kind == b'*' => Ok(Some((Head::Value(Value::Null), next))),
            Length::Incomplete => Ok(None),
            _ => Err(Malformed),
        },
        b'+' | b'-' | b':' | b'_' | b'#' | b',' | b'(' => {
            let Some(found) = bytes[at..].iter().position(|&byte| byte == b'\n') else {
                return Ok(None);
            };
            let line = bytes[at + 1..at + found].strip_suffix(b"\r").ok_or(Malformed)?;
            Ok(Some((Head::Value(simple(kind, line)?), at + found + 1)))
        }
        _ => Err(Malformed),
    }
}

fn blob(bytes: &[u8], at: usize, kind: u8) -> Result<Option<(Head<'_>, usize)>, Malformed> {
    let (start, end) = match length(bytes, at + 1) {
        Length::Number(length, next) => (next, next + length as usize),
        Length::Negative(next) if kind == b'$' => {
            return Ok(Some((Head::Value(Value::Null), next)));
        }
        Length::Incomplete => return Ok(None),
        _ => return Err(Malformed),
    };
    match bytes.get(end..end + 2) {
        Some(b"\r\n") => {}
        Some(_) => return Err(Malformed),
        None => return Ok(None),
    }
    let content = &bytes[start..end];
    let value = match kind {
        b'$' => Value::Bulk(content),
        b'!' => Value::Error(content),
        _ => verbatim(content)?,
    };
    Ok(Some((Head::Value(value), end + 2)))
}

fn verbatim(content: &[u8]) -> Result<Value<'_>, Malformed> {
    let (format, text) = content.split_at_checked(4).ok_or(Malformed)?;
    match format {
        [format @ .., b':'] => Ok(Value::Verbatim(format, text)),
        _ => Err(Malformed),
    }
}

fn simple(kind: u8, line: &[u8]) -> Result<Value<'_>, Malformed> {
    Ok(match kind {
        b'+' => Value::Simple(line),
        b'-' => Value::Error(line),
        b':' => Value::Integer(integer(line)?),
        b',' => Value::Double(line),
        b'(' => Value::BigNumber(line),
        b'#' if line == b"t" => Value::Boolean(true),
        b'#' if line == b"f" => Value::Boolean(false),
        b'_' if line.is_empty() => Value::Null,
        _ => return Err(Malformed),
    })
}

fn integer(line: &[u8]) -> Result<i64, Malformed> {
    // Most calls of scripts end here. Up to 18 digits cannot overflow.
    if (1..=18).contains(&line.len()) && line.iter().all(u8::is_ascii_digit) {
        return Ok(line.iter().fold(0, |sum, digit| 10 * sum + i64::from(digit - b'0')));
    }
    let text = core::str::from_utf8(line).map_err(|_| Malformed)?;
    text.parse().map_err(|_| Malformed)
}
