//! The ids of entries, as clients write them.

use crate::store::StreamId;

const INVALID: &str = "ERR Invalid stream ID specified as stream command argument";
/// Redis reads no longer id.
const LONGEST: usize = 127;

/// The two parts of an id. The second one is not read yet.
pub(super) fn parts(text: &[u8]) -> Result<(u64, Option<&[u8]>), &'static str> {
    if text.len() > LONGEST {
        return Err(INVALID);
    }
    match text.iter().position(|byte| *byte == b'-') {
        Some(at) => Ok((number(&text[..at])?, Some(&text[at + 1..]))),
        None => Ok((number(text)?, None)),
    }
}

/// A part of an id. Redis reads it with `strtoull`, which allows spaces, a sign and zeros in front.
fn number(text: &[u8]) -> Result<u64, &'static str> {
    let (digits, is_negative) = match text.trim_ascii_start() {
        [sign @ (b'+' | b'-'), digits @ ..] => (digits, *sign == b'-'),
        digits => (digits, false),
    };
    let add = |sum: u64, digit: &u8| {
        sum.checked_mul(10)?.checked_add(char::from(*digit).to_digit(10)?.into())
    };
    let number = digits.iter().try_fold(0, add);
    number.filter(|number| !digits.is_empty() && (*number == 0 || !is_negative)).ok_or(INVALID)
}

/// An id, whose second part is `missing` if it is left out.
fn with_default(text: &[u8], missing: u64) -> Result<StreamId, &'static str> {
    let (millis, sequence) = parts(text)?;
    Ok(StreamId::new(millis, sequence.map_or(Ok(missing), number)?))
}

/// An id that is written with digits.
pub(super) fn exact(text: &[u8]) -> Result<StreamId, &'static str> {
    with_default(text, 0)
}

/// The same, or `-` or `+` for the least and the greatest id.
pub(super) fn any(text: &[u8], missing: u64) -> Result<StreamId, &'static str> {
    match text {
        b"-" => Ok(StreamId::MIN),
        b"+" => Ok(StreamId::MAX),
        _ => with_default(text, missing),
    }
}

/// The first id of a range. With `(`, the range begins behind the id.
pub(super) fn first(text: &[u8]) -> Result<StreamId, &'static str> {
    match text {
        [b'(', id @ ..] => exact(id)?.next().ok_or("ERR invalid start ID for the interval"),
        _ => any(text, 0),
    }
}

/// The last id of a range. With `(`, the range ends before the id.
pub(super) fn last(text: &[u8]) -> Result<StreamId, &'static str> {
    match text {
        [b'(', id @ ..] => {
            with_default(id, u64::MAX)?.previous().ok_or("ERR invalid end ID for the interval")
        }
        _ => any(text, u64::MAX),
    }
}
