//! Reads a document in CBOR (RFC 8949), as Redis stores it from 8.8 on.
//!
//! An array of numbers of one type is a typed array (RFC 8746) in little-endian order. A narrow
//! float keeps its exact value.
//!
//! **Invariant: a declared length allocates nothing.** Each item takes at least one byte.

use alloc::string::ToString as _;
use alloc::vec::Vec;

use crate::compact::compact;
use crate::limit::DEPTH_MAX;
use crate::number::Number;
use crate::string::quote;

/// The major types.
const UNSIGNED: u8 = 0;
const NEGATIVE: u8 = 1;
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const TAG: u8 = 6;

/// The first bytes of simple values and floats.
const FALSE: u8 = 0xF4;
const TRUE: u8 = 0xF5;
const NULL: u8 = 0xF6;
const FLOAT16: u8 = 0xF9;
const FLOAT32: u8 = 0xFA;
const FLOAT64: u8 = 0xFB;

/// The tag of each typed array, and the type and width of its elements. The last tag is private.
const TYPED_ARRAYS: [(u64, Element, usize); 12] = [
    (64, Element::Unsigned, 1),
    (69, Element::Unsigned, 2),
    (70, Element::Unsigned, 4),
    (71, Element::Unsigned, 8),
    (72, Element::Signed, 1),
    (77, Element::Signed, 2),
    (78, Element::Signed, 4),
    (79, Element::Signed, 8),
    (84, Element::Float16, 2),
    (85, Element::Float32, 4),
    (86, Element::Float64, 8),
    (65_536, Element::BFloat16, 2),
];

#[derive(Clone, Copy, Debug)]
enum Element {
    Unsigned,
    Signed,
    Float16,
    BFloat16,
    Float32,
    Float64,
}

/// The canonical text of a document in CBOR. `None` if the bytes are no such document, or if its
/// text has more than `max` bytes.
pub fn from_cbor(bytes: &[u8], max: usize) -> Option<Vec<u8>> {
    let mut reader = Reader { rest: bytes, out: Vec::new(), max };
    reader.value(0)?;
    if !reader.rest.is_empty() {
        return None;
    }
    // A map may repeat a name.
    let mut text = Vec::new();
    compact(&reader.out, &mut text).ok().map(|()| text)
}

struct Reader<'a> {
    rest: &'a [u8],
    out: Vec<u8>,
    max: usize,
}

impl<'a> Reader<'a> {
    fn value(&mut self, depth: usize) -> Option<()> {
        let (first, argument) = self.head()?;
        match (first >> 5, first) {
            (UNSIGNED, _) => self.put(argument.to_string().as_bytes()),
            (NEGATIVE, _) => self.put(&Number::Integer(!i64::try_from(argument).ok()?).to_text()),
            (TEXT, _) => self.text(argument),
            (ARRAY | MAP, _) if depth == DEPTH_MAX => None,
            (ARRAY, _) => self.list(*b"[]", 0..argument, |it, _| it.value(depth + 1)),
            (MAP, _) => self.list(*b"{}", 0..argument, |it, _| it.member(depth + 1)),
            (TAG, _) => self.typed_array(argument),
            (_, FALSE) => self.put(b"false"),
            (_, TRUE) => self.put(b"true"),
            (_, NULL) => self.put(b"null"),
            (_, FLOAT16) => self.float(half(argument as u16)),
            (_, FLOAT32) => self.float(f32::from_bits(argument as u32).into()),
            (_, FLOAT64) => self.float(f64::from_bits(argument)),
            _ => None,
        }
    }

    fn member(&mut self, depth: usize) -> Option<()> {
        let len = self.length_of(TEXT)?;
        self.text(len)?;
        self.put(b":")?;
        self.value(depth)
    }

    fn text(&mut self, len: u64) -> Option<()> {
        let text = core::str::from_utf8(self.take(len)?).ok()?;
        // A control character grows to six bytes, so the limit is checked piece by piece.
        let mut quoted = Vec::new();
        let mut rest = text;
        self.put(b"\"")?;
        while !rest.is_empty() {
            let chunk;
            (chunk, rest) = rest.split_at(rest.floor_char_boundary(1 << 16));
            quoted.clear();
            quote(chunk, &mut quoted);
            self.put(&quoted[1..quoted.len() - 1])?;
        }
        self.put(b"\"")
    }

    fn typed_array(&mut self, tag: u64) -> Option<()> {
        let (_, element, width) = TYPED_ARRAYS.into_iter().find(|row| row.0 == tag)?;
        let len = self.length_of(BYTES).filter(|len| len.is_multiple_of(width as u64))?;
        let numbers = self.take(len)?.chunks_exact(width);
        self.list(*b"[]", numbers, |it, bytes| it.element(element, bytes))
    }

    fn element(&mut self, element: Element, bytes: &[u8]) -> Option<()> {
        let bits = bytes.iter().rev().fold(0, |bits, byte| bits << 8 | u64::from(*byte));
        let unused = 64 - 8 * bytes.len();
        match element {
            Element::Unsigned => self.put(bits.to_string().as_bytes()),
            Element::Signed => {
                self.put(&Number::Integer((bits << unused).cast_signed() >> unused).to_text())
            }
            Element::Float16 => self.float(half(bits as u16)),
            Element::BFloat16 => self.float(f32::from_bits((bits as u32) << 16).into()),
            Element::Float32 => self.float(f32::from_bits(bits as u32).into()),
            Element::Float64 => self.float(f64::from_bits(bits)),
        }
    }

    fn float(&mut self, float: f64) -> Option<()> {
        self.put(&Number::finite(float)?.to_text())
    }

    /// Puts items between two brackets, with commas.
    fn list<T>(
        &mut self,
        [open, close]: [u8; 2],
        items: impl Iterator<Item = T>,
        put_item: impl Fn(&mut Self, T) -> Option<()>,
    ) -> Option<()> {
        self.put(&[open])?;
        for (at, item) in items.enumerate() {
            if at > 0 {
                self.put(b",")?;
            }
            put_item(self, item)?;
        }
        self.put(&[close])
    }

    /// The first byte of an item, and its argument. Redis writes no indefinite lengths.
    fn head(&mut self) -> Option<(u8, u64)> {
        let first = *self.rest.split_off_first()?;
        let width = match first & 31 {
            small @ 0..24 => return Some((first, small.into())),
            size @ 24..28 => 1 << (size - 24),
            _ => return None,
        };
        let bytes = self.take(width)?.iter();
        Some((first, bytes.fold(0, |number, byte| number << 8 | u64::from(*byte))))
    }

    fn length_of(&mut self, major: u8) -> Option<u64> {
        self.head().filter(|(first, _)| first >> 5 == major).map(|(_, len)| len)
    }

    fn take(&mut self, count: u64) -> Option<&'a [u8]> {
        self.rest.split_off(..usize::try_from(count).ok()?)
    }

    fn put(&mut self, text: &[u8]) -> Option<()> {
        (self.out.len() + text.len() <= self.max).then(|| self.out.extend_from_slice(text))
    }
}

/// The value of a float of 16 bits: a sign, 5 bits of exponent, and 10 of fraction.
fn half(bits: u16) -> f64 {
    const SMALLEST: f64 = 1.0 / (1 << 24) as f64;
    let fraction = f64::from(bits & 0x3FF);
    let magnitude = match bits >> 10 & 31 {
        0 => fraction * SMALLEST,
        31 => f64::NAN,
        exponent => (1024.0 + fraction) * f64::from(1_u32 << (exponent - 1)) * SMALLEST,
    };
    if bits >> 15 == 1 { -magnitude } else { magnitude }
}
