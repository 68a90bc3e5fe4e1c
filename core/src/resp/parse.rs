//! Parses the commands of a connection: arrays of bulk strings, or inline commands.

use core::fmt;

use crate::resp::args::{ArgsBuffer, Progress};
use crate::resp::inline::inline;

/// The most arguments of a command, as in Redis.
pub const MAX_ARGUMENTS: usize = 1 << 20;

/// The most arguments of a command before the login, as in Redis.
pub const STRANGER_ARGUMENTS: usize = 10;

/// The most bytes of an argument before the login, as in Redis.
pub const STRANGER_BULK: usize = 16 << 10;

/// The most bytes of an argument, as in Redis (`proto-max-bulk-len`).
const MAX_BULK: usize = 512 << 20;

/// Bytes of the shortest argument, `$0\r\n\r\n`.
const MIN_BULK: usize = 6;

/// The most digits of a length. All limits have fewer, and sums of lengths cannot overflow.
const MAX_DIGITS: usize = 10;

/// The result of [`parse`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Parsed {
    /// A complete command. Its arguments are in the buffer; an empty line or `*0` has none.
    Command {
        /// The length of the command in bytes.
        used: usize,
    },
    /// The command is incomplete.
    Incomplete {
        /// The least number of bytes, from the start of the command, with which parsing may
        /// succeed.
        at_least: usize,
    },
}

/// A protocol error, which closes the connection. `Display` gives Redis's text without the leading
/// `-`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParseError {
    /// The length of an array is invalid or too large.
    MultibulkLength,
    /// The length of an argument is invalid, or the argument or the whole command is too large.
    BulkLength,
    /// The array contains something other than a bulk string.
    ExpectedBulk(u8),
    /// The argument does not end at its length.
    BulkEnd,
    /// An inline command is too long.
    InlineTooBig,
    /// An inline command has unbalanced quotes.
    Quotes,
    /// An HTTP request. A web page may have sent it, so its body must not be executed.
    Http,
    /// A client that has not logged in sends too many arguments.
    StrangerArguments,
    /// A client that has not logged in sends too long an argument.
    StrangerBulk,
}

impl fmt::Display for ParseError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ERR Protocol error: ")?;
        match self {
            Self::MultibulkLength => formatter.write_str("invalid multibulk length"),
            Self::BulkLength => formatter.write_str("invalid bulk length"),
            Self::ExpectedBulk(byte) => {
                write!(formatter, "expected '$', got '{}'", byte.escape_ascii())
            }
            Self::BulkEnd => formatter.write_str("bulk string not terminated by CRLF"),
            Self::InlineTooBig => formatter.write_str("too big inline request"),
            Self::Http => formatter.write_str("this is not an HTTP server"),
            Self::StrangerArguments => formatter.write_str("unauthenticated multibulk length"),
            Self::StrangerBulk => formatter.write_str("unauthenticated bulk length"),
            Self::Quotes => formatter.write_str("unbalanced quotes in request"),
        }
    }
}

/// Parses the command at the start of `bytes`, of at most `max` bytes. After an error, answer with
/// it and close the connection.
#[inline]
pub fn parse(bytes: &[u8], args: &mut ArgsBuffer, max: usize) -> Result<Parsed, ParseError> {
    args.clear();
    parse_more(bytes, args, max)
}

/// Like [`parse`], but continues after [`Parsed::Incomplete`], so that each byte is parsed only
/// once. `args` must be the same, and `bytes` must begin with the same bytes, though they may have
/// moved. After a complete command, clear `args` or use [`parse`].
pub fn parse_more(bytes: &[u8], args: &mut ArgsBuffer, max: usize) -> Result<Parsed, ParseError> {
    let mut progress = args.progress;
    if progress.remaining == 0 {
        let Some((remaining @ 1.., at)) = short_length(bytes, 0, b'*') else {
            return parse_first(bytes, args, max);
        };
        progress = Progress { at, remaining };
    }
    bulks(bytes, args, max, progress)
}

/// Checks the lengths that the command at the start of `bytes` has declared so far, for a client
/// that has not logged in. [`parse`] finds all other faults.
pub fn check_stranger(bytes: &[u8]) -> Result<(), ParseError> {
    let declared = |at: usize, kind: u8| match bytes.get(at).map(|_| length(bytes, at + 1)) {
        Some(Length::Number(number, next)) if bytes[at] == kind => Some((number as usize, next)),
        _ => None,
    };
    let Some((count, mut at)) = declared(0, b'*') else { return Ok(()) };
    if count > STRANGER_ARGUMENTS {
        return Err(ParseError::StrangerArguments);
    }
    for _ in 0..count {
        let Some((length, start)) = declared(at, b'$') else { break };
        if length > STRANGER_BULK {
            return Err(ParseError::StrangerBulk);
        }
        at = start + length + 2;
    }
    Ok(())
}

/// Parses a command that does not begin with a short array length.
#[cold]
fn parse_first(bytes: &[u8], args: &mut ArgsBuffer, max: usize) -> Result<Parsed, ParseError> {
    match bytes.first() {
        None => return Ok(Parsed::Incomplete { at_least: 1 }),
        Some(b'*') => {}
        Some(_) => return inline(bytes, args),
    }
    match length(bytes, 1) {
        Length::Number(0, used) | Length::Negative(used) => Ok(Parsed::Command { used }),
        Length::Number(count, at) if count <= MAX_ARGUMENTS as u64 => {
            bulks(bytes, args, max, Progress { at, remaining: count as usize })
        }
        Length::Incomplete => Ok(Parsed::Incomplete { at_least: bytes.len() + 1 }),
        Length::Number(..) | Length::Invalid => Err(ParseError::MultibulkLength),
    }
}

/// Parses the remaining arguments.
#[inline(always)]
fn bulks(
    bytes: &[u8],
    args: &mut ArgsBuffer,
    max: usize,
    progress: Progress,
) -> Result<Parsed, ParseError> {
    // Offsets are stored in 32 bits.
    let max = max.min(u32::MAX as usize);
    let Progress { mut at, mut remaining } = progress;
    while remaining > 0 {
        // The least number of bytes after this argument.
        let rest = MIN_BULK * (remaining - 1);
        let (start, end) = match short_length(bytes, at, b'$') {
            Some((length, start)) if start + length + 2 + rest <= max => (start, start + length),
            _ => match header(bytes, at, rest, max)? {
                Ok(range) => range,
                Err(at_least) => return Ok(suspend(args, at, remaining, at_least)),
            },
        };
        match bytes.get(end..end + 2) {
            Some(b"\r\n") => args.push(start, end),
            Some(_) => return Err(ParseError::BulkEnd),
            None if bytes.get(end).is_some_and(|&byte| byte != b'\r') => {
                return Err(ParseError::BulkEnd);
            }
            None => return Ok(suspend(args, at, remaining, end + 2 + rest)),
        }
        at = end + 2;
        remaining -= 1;
    }
    args.progress.remaining = 0;
    Ok(Parsed::Command { used: at })
}

/// Stores the state for the next call.
#[cold]
fn suspend(args: &mut ArgsBuffer, at: usize, remaining: usize, at_least: usize) -> Parsed {
    args.progress = Progress { at, remaining };
    Parsed::Incomplete { at_least }
}

/// The range of the argument at `at`, or the number of bytes needed to find it.
#[cold]
fn header(
    bytes: &[u8],
    at: usize,
    rest: usize,
    max: usize,
) -> Result<Result<(usize, usize), usize>, ParseError> {
    let min = at + MIN_BULK + rest;
    if min > max {
        return Err(ParseError::BulkLength);
    }
    match bytes.get(at) {
        Some(b'$') => {}
        Some(&byte) => return Err(ParseError::ExpectedBulk(byte)),
        None => return Ok(Err(min)),
    }
    match length(bytes, at + 1) {
        Length::Number(length, next) if length <= MAX_BULK as u64 => {
            let end = next + length as usize;
            if end + 2 + rest > max { Err(ParseError::BulkLength) } else { Ok(Ok((next, end))) }
        }
        Length::Incomplete => Ok(Err(min.max(bytes.len() + 1))),
        _ => Err(ParseError::BulkLength),
    }
}

/// A fast path for nearly all lengths: reads `kind` and a number of at most three digits as one
/// word. Returns the number and its end, or `None` for any other input.
#[inline]
fn short_length(bytes: &[u8], at: usize, kind: u8) -> Option<(usize, usize)> {
    const CR_LF: u64 = 0x0A0D;
    let word = u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?);
    let kind = u64::from(kind);
    let digit = |place: u32| (word >> (8 * place)) as u8 ^ b'0';
    let a = digit(1);
    let b = digit(2);
    let c = digit(3);
    let number = |digit: u8| usize::from(digit);
    if word & 0xFFFF_00FF == CR_LF << 16 | kind {
        return (a <= 9).then_some((number(a), at + 4));
    }
    if word & 0x00FF_FF00_00FF == CR_LF << 24 | kind {
        let canonical = (1..=9).contains(&a) && b <= 9;
        return canonical.then_some((10 * number(a) + number(b), at + 5));
    }
    if word & 0xFFFF_0000_00FF == CR_LF << 32 | kind {
        let canonical = (1..=9).contains(&a) && b <= 9 && c <= 9;
        return canonical.then_some((100 * number(a) + 10 * number(b) + number(c), at + 6));
    }
    None
}

/// The result of [`length`].
pub(super) enum Length {
    /// The number, and the offset after it.
    Number(u64, usize),
    /// A negative number, with the offset after it.
    Negative(usize),
    Incomplete,
    Invalid,
}

/// Reads a length at `start`: digits without leading zeros, then CR LF, as in Redis.
#[inline]
pub(super) fn length(bytes: &[u8], start: usize) -> Length {
    let negative = bytes.get(start) == Some(&b'-');
    let first = start + usize::from(negative);
    let mut at = first;
    let mut number = 0_u64;
    loop {
        let Some(&byte) = bytes.get(at) else {
            return if at - first > MAX_DIGITS { Length::Invalid } else { Length::Incomplete };
        };
        let digit = byte.wrapping_sub(b'0');
        if digit > 9 {
            break;
        }
        if at - first >= MAX_DIGITS {
            return Length::Invalid;
        }
        number = number * 10 + u64::from(digit);
        at += 1;
    }
    let digits = at - first;
    let leading_zero = bytes[first] == b'0' && (digits > 1 || negative);
    if bytes[at] != b'\r' || digits == 0 || leading_zero {
        return Length::Invalid;
    }
    match bytes.get(at + 1) {
        Some(b'\n') if negative => Length::Negative(at + 2),
        Some(b'\n') => Length::Number(number, at + 2),
        Some(_) => Length::Invalid,
        None => Length::Incomplete,
    }
}
