//! Payloads of DUMP and RESTORE in the plain forms of the RDB format. Streams and deadlines of
//! fields have other forms, which the model does not read.

use super::args::float;
use super::{Bytes, Field, Value, documents};

const VERSION: [u8; 2] = [6, 0];
/// The version and the checksum.
const FOOTER: usize = 10;
/// The start of a document: a module's value, the id of `ReJSON-RL` in encoding 3, and a string.
pub(crate) const DOCUMENT: &[u8] = b"\x07\x81\x45\xE2\x52\x38\xDF\x91\x2C\x03\x05";
/// The same in encoding 4, whose string is CBOR.
pub(crate) const IN_CBOR: &[u8] = b"\x07\x81\x45\xE2\x52\x38\xDF\x91\x2C\x04\x05";
/// The documents that the model can read in that encoding. The last has two typed arrays.
pub(crate) const CBOR: [(&[u8], &str); 3] = [
    (b"\xA3an\x38\x63asbx\"bon\x83\xF5\xF4\xF6", r#"{"n":-100,"s":"x\"","on":[true,false,null]}"#),
    (b"\x83\x19\x01\x00\xF9\xBE\x00\xFA\x40\x20\x00\x00", "[256,-1.5,2.5]"),
    (b"\x82\xD8\x4D\x44\xFE\xFF\x01\x01\xD8\x54\x42\x00\x38", "[[-2,257],[0.5]]"),
];

/// The payload of a value. Panics for a stream.
pub(crate) fn encode(value: &Value) -> Bytes {
    if let Some(text) = value.document_text() {
        // The mark that ends its fields looks like an empty string.
        return seal(DOCUMENT, &[text.clone(), Bytes::new()]);
    }
    let (kind, strings): (u8, Vec<Bytes>) = match value.clone() {
        Value::String(text) => (0, vec![text]),
        Value::List(list) => (1, list),
        Value::Set(set) => (2, set.into_iter().collect()),
        // A score is text, with a length of one byte like a short string.
        Value::SortedSet(set) => (
            3,
            set.into_iter().flat_map(|(name, score)| [name, score.to_string().into()]).collect(),
        ),
        Value::Hash(hash) => {
            (4, hash.into_iter().flat_map(|(name, it)| [name, it.value]).collect())
        }
        Value::Stream(_) => panic!("a stream has no plain form"),
    };
    let count = if kind == 0 { Vec::new() } else { length(value.elements()) };
    seal(&[&[kind], &*count].concat(), &strings)
}

/// A payload with these first bytes, and these strings behind them.
pub(crate) fn seal(start: &[u8], strings: &[Bytes]) -> Bytes {
    let mut bytes = start.to_vec();
    for string in strings {
        bytes.extend(length(string.len()).iter().chain(string));
    }
    bytes.extend(VERSION);
    bytes.extend(checksum(&bytes).to_le_bytes());
    bytes
}

/// Whether the checksum of a payload is right.
pub(crate) fn is_sealed(payload: &[u8]) -> bool {
    let parts = payload.split_last_chunk().filter(|_| payload.len() >= FOOTER);
    parts.is_some_and(|(bytes, sum)| checksum(bytes) == u64::from_le_bytes(*sum))
}

/// Whether DUMP writes a value in a plain form.
pub(crate) fn is_plain(value: &Value) -> bool {
    match value {
        Value::Stream(_) => value.document_text().is_some(),
        Value::Hash(hash) => hash.values().all(|field| field.deadline.is_none()),
        _ => true,
    }
}

/// The value in a payload, if it has a plain form.
pub fn decode(payload: &[u8]) -> Option<Value> {
    let mut reader = Reader(payload.get(..payload.len().checked_sub(FOOTER)?)?);
    if let Some(fields) = reader.0.strip_prefix(DOCUMENT) {
        return documents::normalize(&Reader(fields.strip_suffix(&[0])?).string()?);
    }
    if let Some(fields) = reader.0.strip_prefix(IN_CBOR) {
        let cbor = Reader(fields).string()?;
        return documents::normalize(CBOR.iter().find(|it| it.0 == cbor)?.1.as_bytes());
    }
    let kind = reader.take(1)?[0];
    let all = 0..if kind == 0 { 1 } else { reader.length()? };
    let value = match kind {
        0 => Value::String(reader.string()?),
        1 => Value::List(all.map(|_| reader.string()).collect::<Option<_>>()?),
        2 => Value::Set(all.map(|_| reader.string()).collect::<Option<_>>()?),
        3 => Value::SortedSet(
            all.map(|_| reader.string().zip(reader.score())).collect::<Option<_>>()?,
        ),
        4 => Value::Hash(all.map(|_| reader.string().zip(reader.field())).collect::<Option<_>>()?),
        _ => return None,
    };
    reader.0.is_empty().then_some(value)
}

fn length(length: usize) -> Bytes {
    match length {
        0..64 => vec![length as u8],
        _ => [&[128], &(length as u32).to_be_bytes()[..]].concat(),
    }
}

/// CRC-64 with the polynomial of Jones.
fn checksum(bytes: &[u8]) -> u64 {
    let shift = |sum: u64, _| (sum >> 1) ^ ((sum & 1) * 0x95AC_9329_AC4B_C9B5);
    bytes.iter().fold(0, |sum, byte| (0..8).fold(sum ^ u64::from(*byte), shift))
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn length(&mut self) -> Option<usize> {
        let (start, more) = match self.take(1)?[0] {
            first @ 0..64 => (first, 0),
            first @ 64..128 => (first - 64, 1),
            128 => (0, 4),
            _ => return None,
        };
        Some(self.take(more)?.iter().fold(start.into(), |sum, byte| sum << 8 | usize::from(*byte)))
    }

    fn string(&mut self) -> Option<Bytes> {
        let Some(form @ 0xC0..=0xC2) = self.0.first() else {
            let length = self.length()?;
            return self.take(length).map(<[u8]>::to_vec);
        };
        // A signed number of 1, 2 or 4 bytes.
        let (last, rest) = self.take(1 + (1 << (form - 0xC0)))?[1..].split_last()?;
        let high = i64::from(last.cast_signed());
        Some(rest.iter().rfold(high, |sum, byte| sum << 8 | i64::from(*byte)).to_string().into())
    }

    fn field(&mut self) -> Option<Field> {
        Some(Field { value: self.string()?, deadline: None })
    }

    fn score(&mut self) -> Option<f64> {
        match self.take(1)?[0] {
            254 => Some(f64::INFINITY),
            255 => Some(f64::NEG_INFINITY),
            length => float(self.take(length.into())?),
        }
    }
}
