//! Numbers in strings: INCR and its relatives.

use alloc::string::{String, ToString};
use core::fmt::Write as _;

use crate::command::eventual::Merging;
use crate::command::run::{Apply, Done, Keys, Run};
use crate::command::spec::flag::{DENYOOM, FAST, WRITE};
use crate::command::spec::{Argument, CHANGE, KEY, Spec};
use crate::command::texts;
use crate::command::types::strings::string;
use crate::resp::{Args, Reply};

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    string("decr", 2, Run::Write(decr), WRITE | DENYOOM | FAST)
        .merges(Merging::Add)
        .event("incrby")
        .keys(CHANGE)
        .docs(
            "string",
            "1.0.0",
            "Takes one from the integer value of a key, 0 if there is none.",
            "O(1)",
        )
        .arguments(&[KEY]),
    string("decrby", 3, Run::Write(decrby), WRITE | DENYOOM | FAST)
        .merges(Merging::Add)
        .event("incrby")
        .keys(CHANGE)
        .docs(
            "string",
            "1.0.0",
            "Takes a number from the integer value of a key, 0 if there is none.",
            "O(1)",
        )
        .arguments(&[KEY, Argument::integer("decrement")]),
    string("incr", 2, Run::Write(incr), WRITE | DENYOOM | FAST)
        .merges(Merging::Add)
        .event("incrby")
        .keys(CHANGE)
        .docs(
            "string",
            "1.0.0",
            "Adds one to the integer value of a key, 0 if there is none.",
            "O(1)",
        )
        .arguments(&[KEY]),
    string("incrby", 3, Run::Write(incrby), WRITE | DENYOOM | FAST)
        .merges(Merging::Add)
        .keys(CHANGE)
        .docs(
            "string",
            "1.0.0",
            "Adds a number to the integer value of a key, 0 if there is none.",
            "O(1)",
        )
        .arguments(&[KEY, Argument::integer("increment")]),
    string("incrbyfloat", 3, Run::Write(incrbyfloat), WRITE | DENYOOM | FAST)
        .merges(Merging::Rewrite)
        .keys(CHANGE)
        .docs(
            "string",
            "2.6.0",
            "Adds a number to the floating point value of a key, 0 if there is none.",
            "O(1)",
        )
        .arguments(&[KEY, Argument::double("increment")]),
];

/// The longest text of an `i64`.
const MAX_INTEGER: usize = 20;

/// Reads a whole number that is not below zero.
pub(in crate::command) fn natural(text: &[u8]) -> Option<usize> {
    parse_integer(text).and_then(|number| usize::try_from(number).ok())
}

/// Reads a whole number, as strictly as Redis: no plus sign, no leading zeros, no spaces.
pub(crate) fn parse_integer(text: &[u8]) -> Option<i64> {
    let (negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    match digits {
        [] => return None,
        [b'0', ..] if digits.len() > 1 || negative => return None,
        _ if text.len() > MAX_INTEGER => return None,
        _ => {}
    }
    // The sum is negative: `i64` has one more number below zero.
    let mut sum = 0i64;
    for &digit in digits {
        if !digit.is_ascii_digit() {
            return None;
        }
        sum = sum.checked_mul(10)?.checked_sub(i64::from(digit - b'0'))?;
    }
    if negative { Some(sum) } else { sum.checked_neg() }
}

/// A length as a reply.
pub(in crate::command) fn length(bytes: usize) -> i64 {
    i64::try_from(bytes).expect("memory ends before 2^63 bytes")
}

/// A whole number, or the error that Redis gives.
pub(in crate::command) fn integer(text: &[u8]) -> Result<i64, &'static str> {
    parse_integer(text).ok_or(texts::NOT_INTEGER)
}

/// DECR key.
fn decr<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    add(args.at(1), -1, apply.keys()?, reply)
}

/// DECRBY key decrement.
fn decrby<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let number = integer(args.at(2))?.checked_neg().ok_or(texts::DECREMENT_OVERFLOW)?;
    add(args.at(1), number, apply.keys()?, reply)
}

/// INCR key.
fn incr<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    add(args.at(1), 1, apply.keys()?, reply)
}

/// INCRBY key increment.
fn incrby<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let number = integer(args.at(2))?;
    add(args.at(1), number, apply.keys()?, reply)
}

/// Adds a number to the integer value of a key, and keeps its deadline.
fn add<'a>(name: &[u8], number: i64, mut keys: Keys<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let (old, deadline) = match keys.get(name) {
        None => (Some(0), None),
        Some(value) => (value.text()?.whole().and_then(parse_integer), value.expires_at),
    };
    let sum = old.ok_or(texts::NOT_INTEGER)?.checked_add(number).ok_or(texts::OVERFLOW)?;
    let mut digits = [0; MAX_INTEGER];
    keys.set(name, decimal(sum, &mut digits), deadline);
    reply.integer(sum);
    Ok(())
}

/// INCRBYFLOAT key increment.
fn incrbyfloat<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let summand = args.at(2);
    let mut keys = apply.keys()?;
    let (old, deadline) = match keys.get(name) {
        None => (Some(&b"0"[..]), None),
        Some(value) => (value.text()?.whole(), value.expires_at),
    };
    // A value longer than a block is no number.
    let sum = add_decimals(old.ok_or(texts::NOT_FLOAT)?, summand)?;
    keys.set(name, sum.as_bytes(), deadline);
    reply.bulk(sum.as_bytes());
    Ok(())
}

/// The sum of two numbers as text. Decimals of common length are added exactly: 0.1 and 0.2 are
/// 0.3. Others have double precision.
pub(in crate::command) fn add_decimals(left: &[u8], right: &[u8]) -> Result<String, &'static str> {
    if let (Some(left), Some(right)) = (Decimal::parse(left), Decimal::parse(right)) {
        return Ok(left.add(right).to_text());
    }
    let left = parse_float(left).ok_or(texts::NOT_FLOAT)?;
    let right = parse_float(right).ok_or(texts::NOT_FLOAT)?;
    let sum = left + right;
    if !sum.is_finite() {
        return Err(texts::NOT_FINITE);
    }
    // The shortest text of the same number, without an exponent.
    let text = sum.to_string();
    Ok(if text == "-0" { "0".to_string() } else { text })
}

/// Reads a number, also `inf`. Digits that mean more than a double can hold are none.
pub(in crate::command) fn parse_float(text: &[u8]) -> Option<f64> {
    let number = parse_bound(text)?;
    let overflows = number.is_infinite() && text.iter().any(u8::is_ascii_digit);
    (!overflows).then_some(number)
}

/// Reads a number as the end of a range: there, more than a double can hold is infinite.
#[expect(clippy::cast_precision_loss, reason = "a double holds all numbers of 15 digits")]
pub(in crate::command) fn parse_bound(text: &[u8]) -> Option<f64> {
    // Most scores are counts or times.
    let add = |sum: u64, byte: &u8| Some(10 * sum + u64::from(char::from(*byte).to_digit(10)?));
    if (1..=15).contains(&text.len())
        && let Some(whole) = text.iter().try_fold(0, add)
    {
        return Some(whole as f64);
    }
    let number: f64 = core::str::from_utf8(text).ok()?.parse().ok()?;
    (!number.is_nan()).then_some(number)
}

/// Digits behind the point of exact numbers, as many as Redis prints.
const SCALE: usize = 17;

/// A number as a multiple of ten to the power of -[`SCALE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Decimal(i128);

impl Decimal {
    /// Reads a plain decimal: an optional sign, digits, and a point with more digits. At most 20
    /// digits before the point, so no sum overflows.
    fn parse(text: &[u8]) -> Option<Self> {
        let (negative, digits) = match text {
            [b'-', digits @ ..] => (true, digits),
            [b'+', digits @ ..] | digits => (false, digits),
        };
        let point = digits.iter().position(|&byte| byte == b'.');
        let (whole, fraction) = digits.split_at(point.unwrap_or(digits.len()));
        let fraction = fraction.get(1..).unwrap_or(&[]);
        if whole.is_empty() || whole.len() > 20 || fraction.len() > SCALE {
            return None;
        }
        let padding = core::iter::repeat_n(&b'0', SCALE - fraction.len());
        let mut sum = 0i128;
        for &digit in whole.iter().chain(fraction).chain(padding) {
            if !digit.is_ascii_digit() {
                return None;
            }
            sum = sum * 10 + i128::from(digit - b'0');
        }
        Some(Self(if negative { -sum } else { sum }))
    }

    fn add(self, other: Self) -> Self {
        Self(self.0 + other.0)
    }

    fn to_text(self) -> String {
        let unit = 10u128.pow(SCALE as u32);
        let size = self.0.unsigned_abs();
        let mut text = String::new();
        if self.0 < 0 {
            text.push('-');
        }
        write!(text, "{}.{:0SCALE$}", size / unit, size % unit)
            .expect("writing to a string does not fail");
        let kept = text.trim_end_matches('0').trim_end_matches('.').len();
        text.truncate(kept);
        text
    }
}

/// Writes a number to the end of the buffer, and returns its text.
pub(crate) fn decimal(number: i64, digits: &mut [u8; MAX_INTEGER]) -> &[u8] {
    let mut rest = number.unsigned_abs();
    let mut at = digits.len();
    loop {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    if number < 0 {
        at -= 1;
        digits[at] = b'-';
    }
    &digits[at..]
}
