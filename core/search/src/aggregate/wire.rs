//! The bytes in which a partial result travels between nodes. No disk holds them.
//!
//! A count has 7 bits a byte, lowest first. A list or a text begins with its length, and a value
//! with its kind.

use alloc::vec::Vec;

use crate::aggregate::{GROUPINGS_MAX, Origin, Value};
use crate::error::{Error, invalid};

const MISSING: u8 = 0;
const NULL: u8 = 1;
const NUMBER: u8 = 2;
const TEXT: u8 = 3;
const LIST: u8 = 4;

/// Something that can be written, and read again from the beginning of some bytes.
pub(super) trait Wire<'a>: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error>;
}

pub(super) fn malformed() -> Error {
    invalid!("a partition has sent malformed rows")
}

impl<const N: usize> Wire<'_> for [u8; N] {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }

    fn take(bytes: &mut &[u8]) -> Result<Self, Error> {
        let (first, rest) = bytes.split_first_chunk().ok_or_else(malformed)?;
        *bytes = rest;
        Ok(*first)
    }
}

impl Wire<'_> for u64 {
    fn put(&self, out: &mut Vec<u8>) {
        let mut rest = *self;
        while rest >= 128 {
            out.push(128 | rest as u8);
            rest >>= 7;
        }
        out.push(rest as u8);
    }

    fn take(bytes: &mut &[u8]) -> Result<Self, Error> {
        let mut count = 0;
        for shift in (0..Self::BITS).step_by(7) {
            let [byte] = Wire::take(bytes)?;
            count |= Self::from(byte & 127) << shift;
            if byte < 128 {
                return Ok(count);
            }
        }
        Err(malformed())
    }
}

/// The bytes are swapped, so that zero and small whole numbers are short.
impl Wire<'_> for f64 {
    fn put(&self, out: &mut Vec<u8>) {
        self.to_bits().swap_bytes().put(out);
    }

    fn take(bytes: &mut &[u8]) -> Result<Self, Error> {
        Ok(Self::from_bits(u64::take(bytes)?.swap_bytes()))
    }
}

impl<'a> Wire<'a> for &'a [u8] {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        out.extend_from_slice(self);
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error> {
        let length = u64::take(bytes)? as usize;
        bytes.split_off(..length).ok_or_else(malformed)
    }
}

impl<'a, T: Wire<'a>> Wire<'a> for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        for item in self {
            item.put(out);
        }
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error> {
        (0..u64::take(bytes)?).map(|_| T::take(bytes)).collect()
    }
}

impl<'a> Wire<'a> for Origin<'a> {
    fn put(&self, out: &mut Vec<u8>) {
        self.rank.put(out);
        self.key.put(out);
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error> {
        Ok(Self { rank: Wire::take(bytes)?, key: Wire::take(bytes)? })
    }
}

impl<'a> Wire<'a> for Value<'a> {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::Missing => out.push(MISSING),
            Self::Null => out.push(NULL),
            Self::Number(number) => {
                out.push(NUMBER);
                f64::from_bits(number.to_bits()).put(out);
            }
            Self::Text(text) => {
                out.push(TEXT);
                (&**text).put(out);
            }
            Self::List(items) => {
                out.push(LIST);
                items.put(out);
            }
        }
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error> {
        take_value(bytes, GROUPINGS_MAX)
    }
}

/// A value with at most `depth` lists inside each other.
fn take_value<'a>(bytes: &mut &'a [u8], depth: usize) -> Result<Value<'a>, Error> {
    Ok(match <[u8; 1]>::take(bytes)? {
        [MISSING] => Value::Missing,
        [NULL] => Value::Null,
        [NUMBER] => Value::number(Wire::take(bytes)?),
        [TEXT] => Value::text(<&[u8] as Wire<'_>>::take(bytes)?),
        [LIST] if depth > 0 => {
            let items = (0..u64::take(bytes)?).map(|_| take_value(bytes, depth - 1));
            Value::List(items.collect::<Result<_, _>>()?)
        }
        _ => return Err(malformed()),
    })
}
