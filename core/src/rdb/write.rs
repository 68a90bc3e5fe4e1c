//! Writing the bodies of values. Each function returns the form that it has written.

use alloc::vec::Vec;

use crate::bytes::put_u64;
use crate::rdb::{Form, HashField, Word};

/// These stand in place of the length of a score's text.
pub(super) const INFINITY: u8 = 254;
pub(super) const NEGATIVE_INFINITY: u8 = 255;

/// Appends a length, or any other number in that encoding.
pub fn put_length(out: &mut Vec<u8>, length: u64) {
    let bytes = length.to_be_bytes();
    match length {
        0..0x40 => out.push(bytes[7]),
        0x40..0x4000 => out.extend([0x40 | bytes[6], bytes[7]]),
        0x4000..=0xFFFF_FFFF => out.extend([0x80].iter().chain(&bytes[4..])),
        _ => out.extend([0x81].iter().chain(&bytes)),
    }
}

/// Appends a string within a value or a file.
pub fn put_string(out: &mut Vec<u8>, string: &[u8]) {
    put_length(out, string.len() as u64);
    out.extend_from_slice(string);
}

/// Appends a value that is a string of `len` bytes, from its chunks.
pub fn put_text<'a>(out: &mut Vec<u8>, len: usize, chunks: impl Iterator<Item = &'a [u8]>) -> Form {
    put_length(out, len as u64);
    let start = out.len();
    chunks.for_each(|chunk| out.extend_from_slice(chunk));
    assert_eq!(out.len() - start, len, "the pieces have the given length");
    Form::String
}

/// Appends a list of `count` elements.
pub fn put_list<'a>(out: &mut Vec<u8>, count: usize, all: impl Iterator<Item = &'a [u8]>) -> Form {
    put_each(out, count, all, put_string);
    Form::List
}

/// Appends a set of `count` members.
pub fn put_set<'a>(out: &mut Vec<u8>, count: usize, all: impl Iterator<Item = &'a [u8]>) -> Form {
    put_members(out, count, all)
}

/// The same, for members that need not be borrowed.
pub(crate) fn put_members(
    out: &mut Vec<u8>,
    count: usize,
    all: impl Iterator<Item: AsRef<[u8]>>,
) -> Form {
    put_each(out, count, all, |out, member| put_string(out, member.as_ref()));
    Form::Set
}

/// Appends a sorted set of `count` members with their scores.
pub fn put_sorted_set<'a>(
    out: &mut Vec<u8>,
    count: usize,
    all: impl Iterator<Item = (&'a [u8], f64)>,
) -> Form {
    put_each(out, count, all, |out, (member, score)| {
        put_string(out, member);
        put_score(out, score);
    });
    Form::Zset
}

/// Appends the score behind a member of [`Form::Zset`].
pub fn put_score(out: &mut Vec<u8>, score: f64) {
    assert!(!score.is_nan(), "no score is NaN");
    if score.is_infinite() {
        out.push(if score > 0.0 { INFINITY } else { NEGATIVE_INFINITY });
    } else {
        // The text is so short that its length takes one byte.
        put_string(out, &Word::of_double(score));
    }
}

/// Appends a hash. `all` gives its fields, and is called twice.
pub fn put_hash<'a, F: Iterator<Item = HashField<'a>>>(
    out: &mut Vec<u8>,
    all: impl Fn() -> F,
) -> Form {
    let mut count = 0;
    let earliest = all().inspect(|_| count += 1).filter_map(|field| field.expires_at).min();
    if let Some(earliest) = earliest {
        put_u64(out, earliest);
    }
    put_each(out, count, all(), |out, field| {
        if let Some(earliest) = earliest {
            put_length(out, field.expires_at.map_or(0, |at| at - earliest + 1));
        }
        put_string(out, field.name);
        put_string(out, field.value);
    });
    if earliest.is_some() { Form::HashMetadata } else { Form::Hash }
}

/// Appends a count, and as many things.
pub(super) fn put_each<T>(
    out: &mut Vec<u8>,
    count: usize,
    all: impl Iterator<Item = T>,
    mut put: impl FnMut(&mut Vec<u8>, T),
) {
    put_length(out, count as u64);
    let written = all.map(|one| put(out, one)).count();
    assert_eq!(written, count, "the count is true");
}
