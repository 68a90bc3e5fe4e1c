//! Numbers: their grammar, their canonical text, and arithmetic.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::cmp::Ordering;

/// A number of a document.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// Written without a fraction and an exponent, and within 64 bits with a sign.
    Integer(i64),
    /// Any other number. It is finite.
    Float(f64),
}

impl Number {
    /// The steps for reading a number and printing one, which take longer than their bytes.
    pub const STEPS: usize = 128;

    /// Reads a text that has the grammar of a number. Returns `None` if it is too large.
    pub(crate) fn parse(text: &[u8]) -> Option<Number> {
        let text = core::str::from_utf8(text).ok()?;
        match text.parse() {
            Ok(integer) => Some(Number::Integer(integer)),
            Err(_) => Number::finite(text.parse().ok()?),
        }
    }

    /// The sum. `None` if it overflows: two integers never give a float.
    pub fn checked_add(self, other: Number) -> Option<Number> {
        match (self, other) {
            (Number::Integer(a), Number::Integer(b)) => a.checked_add(b).map(Number::Integer),
            _ => Number::finite(self.to_float() + other.to_float()),
        }
    }

    /// The product. `None` if it overflows.
    pub fn checked_mul(self, other: Number) -> Option<Number> {
        match (self, other) {
            (Number::Integer(a), Number::Integer(b)) => a.checked_mul(b).map(Number::Integer),
            _ => Number::finite(self.to_float() * other.to_float()),
        }
    }

    /// The nearest float.
    #[expect(clippy::cast_precision_loss, reason = "it is documented")]
    pub fn to_float(self) -> f64 {
        match self {
            Number::Integer(integer) => integer as f64,
            Number::Float(float) => float,
        }
    }

    /// Two integers compare exactly, and any other pair as floats.
    pub(crate) fn order(self, other: Number) -> Option<Ordering> {
        match (self, other) {
            (Number::Integer(a), Number::Integer(b)) => Some(a.cmp(&b)),
            _ => self.to_float().partial_cmp(&other.to_float()),
        }
    }

    pub(crate) fn finite(float: f64) -> Option<Number> {
        float.is_finite().then_some(Number::Float(float))
    }

    /// The canonical text.
    pub fn to_text(self) -> Vec<u8> {
        let mut text = Vec::new();
        self.put(&mut text);
        text
    }

    fn put(self, out: &mut Vec<u8>) {
        match self {
            Number::Integer(integer) => out.extend_from_slice(integer.to_string().as_bytes()),
            Number::Float(float) => {
                out.extend_from_slice(ryu::Buffer::new().format(float).as_bytes());
            }
        }
    }
}

/// Moves the number at the start of `rest` to `out`, in canonical form.
pub(crate) fn compact(rest: &mut &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
    let start = *rest;
    take_one_of(rest, b"-");
    let whole = take_digits(rest)?;
    if let [b'0', _, ..] = whole {
        return Err("a number has a leading zero");
    }
    let fraction = if take_one_of(rest, b".") { take_digits(rest)? } else { &[] };
    let has_exponent = take_one_of(rest, b"eE");
    if has_exponent {
        take_one_of(rest, b"+-");
        take_digits(rest)?;
    }
    let text = &start[..start.len() - rest.len()];

    if text == b"-0" {
        Number::Float(-0.0).put(out);
    } else if !has_exponent && is_canonical(whole, fraction) || is_unsigned(text) {
        out.extend_from_slice(text);
    } else {
        Number::parse(text).ok_or("a number is out of range")?.put(out);
    }
    Ok(())
}

/// Whether printing the number would give these digits again. A float keeps any 15 digits.
fn is_canonical(whole: &[u8], fraction: &[u8]) -> bool {
    let has_trailing_zero = matches!(fraction, [_, .., b'0']);
    let needs_exponent = whole == b"0" && fraction.starts_with(b"00000");
    whole.len() + fraction.len() <= 15 && !has_trailing_zero && !needs_exponent
}

/// An integer from 2^63 to 2^64 counts as a float, but keeps its digits: it may be an identifier.
fn is_unsigned(text: &[u8]) -> bool {
    core::str::from_utf8(text).is_ok_and(|text| text.parse::<u64>().is_ok())
}

#[inline]
fn take_one_of(rest: &mut &[u8], bytes: &[u8]) -> bool {
    let found = rest.first().is_some_and(|first| bytes.contains(first));
    *rest = &rest[usize::from(found)..];
    found
}

#[inline]
fn take_digits<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], &'static str> {
    let (digits, behind) = rest.split_at(rest.iter().take_while(|b| b.is_ascii_digit()).count());
    *rest = behind;
    if digits.is_empty() { Err("expected a digit") } else { Ok(digits) }
}
