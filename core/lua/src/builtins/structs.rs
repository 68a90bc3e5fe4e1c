//! The library `struct`. Sizes and the default byte order are those of x86-64, on every machine.

use alloc::{format, vec::IntoIter, vec::Vec};
use core::iter::Peekable;

use super::{Call, Flow, Functions};
use crate::error::{Error, Result, quoting, until_nul};
use crate::number::to_unsigned;
use crate::value::{Str, Value};

pub(super) const FUNCTIONS: Functions = &[("pack", pack), ("size", size), ("unpack", unpack)];

/// The most bytes of an integer.
const WIDEST: u64 = 32;

fn pack(call: &mut Call<'_>) -> Result<Flow> {
    let mut format = Format::of(call)?;
    let (mut out, mut argument) = (Vec::new(), 1);
    while let Some(Field { kind, size }) = format.next_field()? {
        let padding = format.padding(kind, size, out.len() as u64);
        out.resize(out.len() + padding as usize, 0);
        argument += usize::from(kind != Kind::Padding);
        if argument > call.arguments.len() {
            let wanted =
                if matches!(kind, Kind::Bytes | Kind::Terminated) { "string" } else { "number" };
            return Err(Error::argument(argument, format!("{wanted} expected, got nil")));
        }
        match kind {
            Kind::Padding => out.push(0),
            Kind::Signed | Kind::Unsigned => {
                format.put(to_unsigned(call.number(argument)?), size, &mut out);
            }
            Kind::Float => format.put(float_bits(call.number(argument)?, size), size, &mut out),
            Kind::Bytes | Kind::Terminated => {
                let string = call.string(argument)?;
                let bytes = call.heap.bytes(string);
                let bytes = if size == 0 { Some(bytes) } else { bytes.get(..size as usize) };
                // Redis names the next argument here.
                out.extend(bytes.ok_or_else(|| Error::argument(argument + 1, "string too short"))?);
                out.extend((kind == Kind::Terminated).then_some(0));
            }
        }
        call.heap.meter.check(out.len() as u64)?;
    }
    call.text(out)
}

fn float_bits(number: f64, size: u64) -> u64 {
    match size {
        4 if number.is_nan() => 0xFFC0_0000,
        4 => (number as f32).to_bits().into(),
        _ => Value::from(number).bits(),
    }
}

fn unpack(call: &mut Call<'_>) -> Result<Flow> {
    let (mut format, data) = (Format::of(call)?, call.string(2)?);
    let length = call.heap.bytes(data).len() as u64;
    let start = (call.integer_or(3, 1)? as u64).checked_sub(1);
    let mut at = start.ok_or_else(|| Error::argument(3, "offset must be 1 or greater"))?;
    let check = |at: u64, size: u64| match at.checked_add(size) {
        Some(end) if end <= length => Ok(at as usize..end as usize),
        _ => Err(Error::argument(2, "data string too short")),
    };
    if format.letters.peek().is_some() {
        check(at, 0)?;
    }
    while let Some(Field { kind, size }) = format.next_field()? {
        at = at.saturating_add(format.padding(kind, size, at));
        let mut range = check(at, size)?;
        call.make_room(2, "too many results")?;
        let value = match kind {
            Kind::Padding => None,
            Kind::Bytes => {
                if size == 0 {
                    let size = call.values.pop().and_then(|last| call.heap.to_number(last));
                    let size =
                        size.ok_or_else(|| Error::builtin("format 'c0' needs a previous size"))?;
                    range = check(at, to_unsigned(size))?;
                }
                Some(call.heap.substring(data, range.clone()))
            }
            Kind::Terminated => {
                range.end = terminator(call, data, range.start)? + 1;
                Some(call.heap.substring(data, range.start..range.end - 1))
            }
            _ => Some(format.number(kind, &call.heap.bytes(data)[range.clone()]).into()),
        };
        call.values.extend(value);
        at = range.end as u64;
    }
    call.many(&[(at.wrapping_add(1) as i64 as f64).into()])
}

fn terminator(call: &Call<'_>, data: Str, from: usize) -> Result<usize> {
    let rest = &call.heap.bytes(data)[from..];
    call.heap.meter.charge_bytes(until_nul(rest).len());
    let length =
        memchr::memchr(0, rest).ok_or_else(|| Error::builtin("unfinished string in data"))?;
    Ok(from + length)
}

fn size(call: &mut Call<'_>) -> Result<Flow> {
    let (mut format, mut total) = (Format::of(call)?, 0);
    while let Some(Field { kind, size }) = format.next_field()? {
        match (kind, size) {
            (Kind::Terminated, _) => {
                return Err(Error::argument(1, "option 's' has no fixed size"));
            }
            (Kind::Bytes, 0) => return Err(Error::argument(1, "option 'c0' has no fixed size")),
            _ => total += format.padding(kind, size, total) + size,
        }
    }
    Flow::one(total as f64)
}

struct Field {
    kind: Kind,
    /// In bytes. It is 0 for a string of any length.
    size: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Padding,
    Bytes,
    /// A string that ends with a zero byte.
    Terminated,
}

/// The rest of a format, with the options that it has set so far.
struct Format {
    letters: Peekable<IntoIter<u8>>,
    is_big_endian: bool,
    alignment: u64,
}

impl Format {
    fn of(call: &mut Call<'_>) -> Result<Self> {
        let text = call.string(1)?;
        let letters = until_nul(call.heap.bytes(text)).to_vec();
        call.heap.meter.charge(4 * letters.len() as u64);
        Ok(Self { letters: letters.into_iter().peekable(), is_big_endian: false, alignment: 1 })
    }

    fn next_field(&mut self) -> Result<Option<Field>> {
        while let Some(letter) = self.letters.next() {
            let integer = if letter.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            let (kind, size) = match letter {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => (integer, self.integer_size()?),
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Bytes, self.count_or(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.set_option(letter)?;
                    continue;
                }
            };
            return Ok(Some(Field { kind, size }));
        }
        Ok(None)
    }

    fn set_option(&mut self, letter: u8) -> Result<()> {
        match letter {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = letter == b'>',
            b'!' => self.alignment = self.count_or(8)?,
            _ => return Err(Error::argument(1, quoting("invalid format option ", &[letter], ""))),
        }
        if self.alignment.is_power_of_two() {
            return Ok(());
        }
        Err(Error::builtin(format!("alignment {} is not a power of 2", self.alignment)))
    }

    fn integer_size(&mut self) -> Result<u64> {
        match self.count_or(4)? {
            size @ ..=WIDEST => Ok(size),
            size => Err(Error::builtin(format!(
                "integral size {size} is larger than limit of {WIDEST}"
            ))),
        }
    }

    fn count_or(&mut self, default: u64) -> Result<u64> {
        let mut count = None;
        while let Some(digit) = self.letters.next_if(u8::is_ascii_digit) {
            if *count.insert(count.unwrap_or(0) * 10 + u64::from(digit - b'0')) > i32::MAX as u64 {
                return Err(Error::builtin("integral size overflow"));
            }
        }
        Ok(count.unwrap_or(default))
    }

    /// The bytes that align a field at the offset `at`.
    fn padding(&self, kind: Kind, size: u64, at: u64) -> u64 {
        if size == 0 || kind == Kind::Bytes {
            return 0;
        }
        let size = size.min(self.alignment);
        (size - (at & (size - 1))) & (size - 1)
    }

    fn put(&self, bits: u64, size: u64, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend(bits.to_le_bytes());
        out.resize(start + size as usize, 0);
        if self.is_big_endian {
            out[start..].reverse();
        }
    }

    /// Of an integer with more than eight bytes, only the lowest eight count.
    fn number(&self, kind: Kind, bytes: &[u8]) -> f64 {
        let shift_in = |bits: u64, byte: &u8| bits << 8 | u64::from(*byte);
        let bits = if self.is_big_endian {
            bytes.iter().fold(0, shift_in)
        } else {
            bytes.iter().rfold(0, shift_in)
        };
        match (kind, bytes.len()) {
            (Kind::Float, 4) => f32::from_bits(bits as u32).into(),
            (Kind::Float, _) => f64::from_bits(bits),
            (Kind::Signed, size @ 1..8) => {
                ((bits << (64 - 8 * size)) as i64 >> (64 - 8 * size)) as f64
            }
            (Kind::Signed, _) => bits as i64 as f64,
            _ => bits as f64,
        }
    }
}
