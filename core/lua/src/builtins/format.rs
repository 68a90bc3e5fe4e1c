//! `string.format`, which follows C's `printf`.

use alloc::{format, string::String, vec::Vec};

use super::{Call, Flow};
use crate::cost::CONVERSION_STEPS;
use crate::error::{Error, Result, until_nul};
use crate::number::{format_magnitude, to_signed, to_unsigned};
use crate::value::Value;

pub(super) fn format(call: &mut Call<'_>) -> Result<Flow> {
    let template = call.string(1)?;
    let (mut out, mut at, mut argument) = (Vec::new(), 0, 1);
    call.heap.meter.charge(call.heap.bytes(template).len() as u64);
    loop {
        let rest = &call.heap.bytes(template)[at..];
        let plain = memchr::memchr(b'%', rest).unwrap_or(rest.len());
        out.extend_from_slice(&rest[..plain]);
        match &rest[plain..] {
            [] => return call.text(out),
            [_, b'%', ..] => {
                out.push(b'%');
                at += plain + 2;
            }
            [_, directive @ ..] => {
                argument += 1;
                if argument > call.arguments.len() {
                    return Err(Error::argument(argument, "no value"));
                }
                let (directive, length) = Directive::parse(directive)?;
                directive.write(call, argument, &mut out)?;
                at += plain + 1 + length;
            }
        }
        call.heap.meter.check(out.len() as u64)?;
    }
}

/// What follows a `%`.
struct Directive {
    is_left_aligned: bool,
    has_zeros: bool,
    is_alternate: bool,
    /// What stands before a number that is not negative.
    plus: &'static str,
    width: usize,
    precision: Option<usize>,
    letter: u8,
}

impl Directive {
    /// The directive at the start of `text`, and its length.
    fn parse(text: &[u8]) -> Result<(Self, usize)> {
        let flags = &text[..text.iter().take_while(|byte| b"-+ #0".contains(byte)).count()];
        if flags.len() > 5 {
            return Err(Error::builtin("invalid format (repeated flags)"));
        }
        let mut rest = &text[flags.len()..];
        let width = take_two_digits(&mut rest);
        let precision = rest.strip_prefix(b".").map(|digits| {
            rest = digits;
            take_two_digits(&mut rest)
        });
        let letter = rest.first().copied().unwrap_or(0);
        if letter.is_ascii_digit() {
            return Err(Error::builtin("invalid format (width or precision too long)"));
        }
        let has = |flag| flags.contains(&flag);
        let directive = Self {
            is_left_aligned: has(b'-'),
            has_zeros: has(b'0'),
            is_alternate: has(b'#'),
            plus: if has(b'+') {
                "+"
            } else if has(b' ') {
                " "
            } else {
                ""
            },
            width,
            precision,
            letter,
        };
        Ok((directive, text.len() - rest.len() + 1))
    }

    fn write(&self, call: &mut Call<'_>, argument: usize, out: &mut Vec<u8>) -> Result<()> {
        let start = out.len();
        call.heap.meter.charge(CONVERSION_STEPS);
        match self.letter {
            b'c' => {
                let code = call.number(argument)?;
                let byte = i32::try_from(to_signed(code)).map_or(0, |code| code as u8);
                self.pad("", &[byte], false, out);
                out.truncate(start + until_nul(&out[start..]).len());
            }
            b'd' | b'i' => {
                let integer = to_signed(call.number(argument)?);
                self.integer(
                    if integer < 0 { "-" } else { self.plus },
                    integer.unsigned_abs(),
                    out,
                );
            }
            b'o' | b'u' | b'x' | b'X' => self.integer("", to_unsigned(call.number(argument)?), out),
            b'e' | b'E' | b'f' | b'g' | b'G' => {
                self.fraction(Value::from(call.number(argument)?).float(), out);
                call.heap.meter.charge(8 * (out.len() - start) as u64);
            }
            b'q' => {
                let string = call.string(argument)?;
                call.heap.meter.charge(call.heap.bytes(string).len() as u64);
                let escapes =
                    call.heap.bytes(string).iter().filter(|byte| b"\"\\\n\r\0".contains(byte));
                call.heap.meter.check((out.len() + 3 * escapes.count()) as u64)?;
                quote(call.heap.bytes(string), out);
            }
            b's' => {
                let string = call.string(argument)?;
                self.string(call.heap.bytes(string), out);
            }
            other => {
                let parts = [b"invalid option '%", until_nul(&[other]), b"' to 'format'"].concat();
                return Err(Error::builtin(parts));
            }
        }
        Ok(())
    }

    fn integer(&self, sign: &str, size: u64, out: &mut Vec<u8>) {
        let digits = self.precision.unwrap_or(1);
        let mut text = match self.letter {
            _ if size == 0 && digits == 0 => String::new(),
            b'o' => format!("{size:0digits$o}"),
            b'x' => format!("{size:0digits$x}"),
            b'X' => format!("{size:0digits$X}"),
            _ => format!("{size:0digits$}"),
        };
        if self.is_alternate && self.letter == b'o' && !text.starts_with('0') {
            text.insert(0, '0');
        }
        let prefix = match self.letter {
            b'x' if self.is_alternate && size != 0 => "0x",
            b'X' if self.is_alternate && size != 0 => "0X",
            _ => sign,
        };
        self.pad(prefix, text.as_bytes(), self.precision.is_none(), out);
    }

    fn fraction(&self, number: f64, out: &mut Vec<u8>) {
        let (style, precision) = (self.letter.to_ascii_lowercase(), self.precision.unwrap_or(6));
        let mut text = format_magnitude(number, style, precision, self.is_alternate);
        if self.letter.is_ascii_uppercase() {
            text.make_ascii_uppercase();
        }
        let sign = if number.is_sign_negative() { "-" } else { self.plus };
        self.pad(sign, text.as_bytes(), number.is_finite(), out);
    }

    /// Lua copies a long string whole. A short one goes through C, which stops at a zero byte.
    fn string(&self, text: &[u8], out: &mut Vec<u8>) {
        if self.precision.is_none() && text.len() >= 100 {
            return out.extend_from_slice(text);
        }
        let shown = &text[..self.precision.unwrap_or(text.len()).min(text.len())];
        self.pad("", until_nul(shown), false, out);
    }

    fn pad(&self, prefix: &str, body: &[u8], allows_zeros: bool, out: &mut Vec<u8>) {
        let missing = self.width.saturating_sub(prefix.len() + body.len());
        let (before, zeros, after) = match (self.is_left_aligned, self.has_zeros && allows_zeros) {
            (true, _) => (0, 0, missing),
            (false, true) => (0, missing, 0),
            (false, false) => (missing, 0, 0),
        };
        out.resize(out.len() + before, b' ');
        out.extend_from_slice(prefix.as_bytes());
        out.resize(out.len() + zeros, b'0');
        out.extend_from_slice(body);
        out.resize(out.len() + after, b' ');
    }
}

fn take_two_digits(text: &mut &[u8]) -> usize {
    let count = text.iter().take(2).take_while(|byte| byte.is_ascii_digit()).count();
    let (digits, rest) = text.split_at(count);
    *text = rest;
    digits.iter().fold(0, |sum, digit| sum * 10 + usize::from(digit - b'0'))
}

fn quote(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    for &byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => out.extend([b'\\', byte]),
            b'\r' => out.extend(b"\\r"),
            0 => out.extend(b"\\000"),
            _ => out.push(byte),
        }
    }
    out.push(b'"');
}
