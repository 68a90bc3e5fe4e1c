//! Packed items: each after its length, which takes 1 byte below 128 and 2 bytes above.

use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::Malformed;
use crate::store::Type;
use crate::store::collection::{is_item, name_of};

/// The longest item whose length can be written. No packed collection has room for a longer one.
const LONGEST: usize = (1 << 14) - 1;

/// The length field of an item.
fn put_length(out: &mut Vec<u8>, len: usize) {
    assert!(len <= LONGEST, "a longer item does not fit into a packed collection");
    if len < 128 {
        out.push(len as u8);
    } else {
        out.extend_from_slice(&[128 | (len >> 7) as u8, (len & 127) as u8]);
    }
}

/// Bytes that an item takes.
pub(super) fn size_of(item: &[u8]) -> usize {
    item.len() + if item.len() < 128 { 1 } else { 2 }
}

/// The items, each with the place of its field.
#[derive(Clone, Debug)]
pub(super) struct Fields<'a> {
    bytes: &'a [u8],
    at: usize,
}

pub(super) fn fields(bytes: &[u8]) -> Fields<'_> {
    Fields { bytes, at: 0 }
}

impl<'a> Iterator for Fields<'a> {
    type Item = (Range<usize>, &'a [u8]);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let start = self.at;
        let (len, from) = match *self.bytes.get(start)? {
            first if first < 128 => (usize::from(first), start + 1),
            first => {
                (usize::from(first & 127) << 7 | usize::from(self.bytes[start + 1]), start + 2)
            }
        };
        self.at = from + len;
        Some((start..self.at, &self.bytes[from..self.at]))
    }
}

/// Where the item at a rank begins; the end if there is none.
pub(super) fn start_of(bytes: &[u8], rank: usize) -> usize {
    fields(bytes).nth(rank).map_or(bytes.len(), |(range, _)| range.start)
}

/// Replaces a range of the bytes by an item, or inserts the item if the range is empty.
pub(super) fn put(bytes: &mut Vec<u8>, range: Range<usize>, item: &[u8]) {
    let end = bytes.len();
    put_length(bytes, item.len());
    bytes.extend_from_slice(item);
    if range.start < end {
        let added = bytes.len() - end;
        bytes[range.start..].rotate_right(added);
        bytes.drain(range.start + added..range.end + added);
    }
}

/// Removes the items at these ranks, which rise.
pub(super) fn remove_each(bytes: &mut Vec<u8>, ranks: &[usize]) {
    let mut kept = Vec::with_capacity(bytes.len());
    for (rank, (range, _)) in fields(bytes).enumerate() {
        if ranks.binary_search(&rank).is_err() {
            kept.extend_from_slice(&bytes[range]);
        }
    }
    *bytes = kept;
}

/// Checks packed items of unknown origin.
pub(in crate::store) fn verify(kind: Type, bytes: &[u8]) -> Result<(), Malformed> {
    let mut at = 0;
    while let Some(&first) = bytes.get(at) {
        let (len, from) = if first < 128 {
            (usize::from(first), at + 1)
        } else {
            let second = *bytes.get(at + 1).filter(|second| **second < 128).ok_or(Malformed)?;
            (usize::from(first & 127) << 7 | usize::from(second), at + 2)
        };
        at = from + len;
        let item = bytes.get(from..at).ok_or(Malformed)?;
        if !is_item(kind, item) || (first >= 128 && len < 128) {
            return Err(Malformed);
        }
    }
    let names = fields(bytes).map(|(_, item)| name_of(kind, item));
    if kind == Type::Stream && !names.is_sorted_by(|one, next| one < next) {
        return Err(Malformed);
    }
    if bytes.is_empty() { Err(Malformed) } else { Ok(()) }
}
