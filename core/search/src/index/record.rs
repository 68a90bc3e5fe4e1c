//! The records of an index. They sort as their bytes do, so numbers come highest byte first.
//!
//! | first byte | rest | one for each |
//! |---|---|---|
//! | 0 | key, id | document that queries can find |
//! | 1 | key, id | document that has failed |
//! | 2 | time, id | document with a deadline |
//! | 3 | field, [ordered] number or code of a point, id | number or point of a document |
//! | 4 | field, id | field with INDEXMISSING that a document lacks |
//! | 5 | field, term, 255, id, positions | word or tag of a document |
//! | 6 | key, id | document that has failed by a limit |
//! | 7 | id | number without a document |
//!
//! A key has a 1 after each 0, and ends with two zeros. A term is UTF-8, which has no byte 255.
//! Positions are the distances from the one before, 7 bits a byte, lowest first.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Display;

use crate::field::FieldId;
use crate::index::entry::Entry;
use crate::index::{Document, Id};

pub(super) const INDEXED: u8 = 0;
pub(super) const FAILED: u8 = 1;
pub(super) const DEADLINE: u8 = 2;
const NUMBER: u8 = 3;
const MISSING: u8 = 4;
const TERM: u8 = 5;
pub(super) const OVER_LIMIT: u8 = 6;
pub(super) const UNUSED: [u8; 1] = [7];

const END_OF_TERM: u8 = u8::MAX;
const ID_BYTES: usize = size_of::<Id>();

/// The bits of a number, such that they sort as numbers do. Both zeros are the same. Even those of
/// infinite numbers have a neighbour on each side.
#[inline]
pub(crate) fn ordered(number: f64) -> u64 {
    let bits = (number + 0.0).to_bits();
    if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }
}

/// The number whose [ordered] bits an entry keeps.
pub(super) fn number_of(kept: &[u8]) -> f64 {
    let bits = u64::from_be_bytes(kept.try_into().expect("a number has 8 bytes"));
    f64::from_bits(if bits >> 63 == 1 { bits ^ 1 << 63 } else { !bits })
}

/// The records of a document that do not depend on its values.
pub(super) fn of_entry<D: Document>(id: Id, entry: &Entry<D>) -> Vec<Vec<u8>> {
    let over_limit = entry.is_over_limit.then(|| name(OVER_LIMIT, &entry.key));
    let name = name(if entry.has_failed() { FAILED } else { INDEXED }, &entry.key);
    let heads = [name].into_iter().chain(entry.document.first_deadline().map(deadline));
    heads.chain(over_limit).map(|head| with_id(head, id)).collect()
}

/// The beginning of the record of a key, among the indexed or the failed ones.
pub(super) fn name(kind: u8, key: &[u8]) -> Vec<u8> {
    let mut record = Vec::with_capacity(key.len() + 3 + ID_BYTES);
    record.push(kind);
    for part in key.split_inclusive(|byte| *byte == 0) {
        record.extend_from_slice(part);
        record.extend(part.ends_with(&[0]).then_some(1));
    }
    record.extend([0, 0]);
    record
}

pub(super) fn deadline(time: u64) -> Vec<u8> {
    [&[DEADLINE][..], &time.to_be_bytes()].concat()
}

pub(super) fn number(field: FieldId, ordered: u64) -> Vec<u8> {
    [&[NUMBER, field][..], &ordered.to_be_bytes()].concat()
}

/// What [`number`] has put into a record.
pub(super) fn number_in(record: &[u8]) -> u64 {
    u64::from_be_bytes(*record[2..].first_chunk().expect("the record is that of a number"))
}

pub(super) fn missing(field: FieldId) -> [u8; 2] {
    [MISSING, field]
}

pub(super) fn unused(id: Id) -> Vec<u8> {
    with_id(UNUSED.to_vec(), id)
}

/// The beginning of the records of all terms that begin with a text.
pub(super) fn terms_from(field: FieldId, text: &str) -> Vec<u8> {
    let mut record = Vec::with_capacity(text.len() + 8 + ID_BYTES);
    record.extend([TERM, field]);
    record.extend_from_slice(text.as_bytes());
    record
}

/// The beginning of the records of one term.
pub(super) fn term(field: FieldId, text: &str) -> Vec<u8> {
    let mut record = terms_from(field, text);
    record.push(END_OF_TERM);
    record
}

pub(super) fn with_id(mut head: Vec<u8>, id: Id) -> Vec<u8> {
    head.extend(id.to_be_bytes());
    head
}

/// The number in any record but that of a term.
#[inline]
pub(super) fn id_at_end(record: &[u8]) -> Id {
    Id::from_be_bytes(*record.last_chunk().expect("a record has a number"))
}

/// The least bytes that come after all that begin with a prefix.
pub(super) fn after(prefix: &[u8]) -> Vec<u8> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX).expect("no first byte is 255");
    let mut bytes = prefix[..=last].to_vec();
    bytes[last] += 1;
    bytes
}

/// The part of the record of a term that [`term`] gives.
pub(super) fn head_of(record: &[u8]) -> &[u8] {
    let length = record[2..].iter().position(|byte| *byte == END_OF_TERM).expect("a term ends");
    &record[..length + 3]
}

/// The term in such a head.
pub(super) fn term_in(head: &[u8]) -> &str {
    str::from_utf8(&head[2..head.len() - 1]).expect("terms are UTF-8")
}

/// The occurrences of a term in one document.
#[derive(Clone, Copy, Debug)]
pub(super) struct Posting<'a> {
    pub(super) id: Id,
    positions: &'a [u8],
}

impl<'a> Posting<'a> {
    /// Reads the rest of a record, after its head.
    #[inline]
    pub(super) fn of(rest: &'a [u8]) -> Self {
        let (id, positions) = rest.split_first_chunk().expect("a record has a number");
        Self { id: Id::from_be_bytes(*id), positions }
    }

    /// The bytes that its positions take.
    pub(super) fn bytes(self) -> usize {
        self.positions.len()
    }

    /// The number of its positions.
    #[inline]
    pub(super) fn count(self) -> u32 {
        const FEW: usize = 4;
        let bytes = self.positions;
        let last = bytes.len() - 1;
        // The end of a short loop would often be guessed wrong. The last byte never goes on.
        let going_on: usize = if last <= FEW {
            (0..FEW).map(|at| usize::from(bytes[at.min(last)] >> 7)).sum()
        } else {
            bytes.iter().map(|byte| usize::from(byte >> 7)).sum()
        };
        (bytes.len() - going_on) as u32
    }

    #[inline]
    pub(super) fn positions(self) -> impl Iterator<Item = u32> + use<'a> {
        let mut position = 0;
        let mut shift = 0;
        self.positions.iter().filter_map(move |byte| {
            position += u32::from(byte & 127) << shift;
            shift = if *byte < 128 { 0 } else { shift + 7 };
            (*byte < 128).then_some(position)
        })
    }
}

/// The end of a record, while it grows.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Positions {
    bytes: Vec<u8>,
    last: u32,
}

impl Positions {
    /// Adds one that is not before the last.
    pub(super) fn push(&mut self, position: u32) {
        let mut distance = position - self.last;
        self.last = position;
        while distance >= 128 {
            self.bytes.push(128 | distance as u8);
            distance >>= 7;
        }
        self.bytes.push(distance as u8);
    }

    /// The whole record.
    pub(super) fn after(&self, head: Vec<u8>, id: Id) -> Vec<u8> {
        let mut record = with_id(head, id);
        record.extend_from_slice(&self.bytes);
        record
    }
}

/// A record with the key of its document in place of the number.
pub(super) fn describe<K: Display>(record: &[u8], key_of: impl Fn(Id) -> K) -> String {
    let at = if record[0] == TERM { head_of(record).len() } else { record.len() - ID_BYTES };
    let Posting { id, positions } = Posting::of(&record[at..]);
    format!("{}: {} {positions:?}", key_of(id), record[..at].escape_ascii())
}
