//! Writes long strings as JSON, exactly as `serde_json` and `percent_encoding` would.
//!
//! Those take a branch for each byte. Here, a block without special characters is recognized by
//! vector instructions, and any other is copied from a table without branches.

use std::sync::LazyLock;

use percent_encoding::{NON_ALPHANUMERIC, percent_encode};

use crate::unicode::as_text;

/// Bytes that are looked at together.
const BLOCK: usize = 32;
/// The most bytes that one byte becomes: `\u001f`.
const LONGEST: usize = 6;

/// What each byte becomes. The last element of an entry is its length.
type Spellings = [[u8; 8]; 256];

static IN_STRING: LazyLock<Spellings> = LazyLock::new(|| {
    spellings(|byte| {
        if !byte.is_ascii() {
            return vec![byte];
        }
        let quoted = serde_json::to_vec(&char::from(byte)).expect("a character has a JSON text");
        quoted[1..quoted.len() - 1].to_vec()
    })
});

static IN_PERCENT: LazyLock<Spellings> = LazyLock::new(|| {
    spellings(|byte| percent_encode(&[byte], NON_ALPHANUMERIC).to_string().into_bytes())
});

/// The most bytes that a string takes in JSON, between its quotes. A control character takes six.
/// In a string that is not UTF-8, each byte may take three.
pub(super) fn escaped_len(bytes: &[u8]) -> usize {
    if as_text(bytes).is_none() {
        return r#"{"percent":}"#.len() + 3 * bytes.len();
    }
    let (blocks, rest) = bytes.as_chunks::<BLOCK>();
    let special = blocks.iter().filter(|block| !is_plain(block));
    bytes.len() + special.map(|block| growth(block)).sum::<usize>() + growth(rest)
}

/// Appends a string, or an object with the percent-encoding of bytes that are not UTF-8.
pub(super) fn put_bytes(json: &mut Vec<u8>, bytes: &[u8]) {
    if let Some(text) = as_text(bytes) {
        return put_string(json, text);
    }
    json.extend_from_slice(br#"{"percent":""#);
    for block in bytes.chunks(BLOCK) {
        put_block(json, block, &IN_PERCENT);
    }
    json.extend_from_slice(br#""}"#);
}

/// Appends a string, with its quotes.
pub(super) fn put_string(json: &mut Vec<u8>, text: &str) {
    let (blocks, rest) = text.as_bytes().as_chunks::<BLOCK>();
    json.push(b'"');
    let mut copied = 0;
    for (at, block) in blocks.iter().enumerate() {
        if is_plain(block) {
            continue;
        }
        if copied < at {
            json.extend_from_slice(blocks[copied..at].as_flattened());
        }
        put_block(json, block, &IN_STRING);
        copied = at + 1;
    }
    json.extend_from_slice(blocks[copied..].as_flattened());
    put_block(json, rest, &IN_STRING);
    json.push(b'"');
}

#[inline]
fn put_block(json: &mut Vec<u8>, block: &[u8], spellings: &Spellings) {
    const { assert!(LONGEST * BLOCK <= u8::MAX as usize) };
    // Any `u8` is a valid offset, so the loop checks no bounds.
    let mut spelled = [0; 256 + 8];
    let mut end = 0_u8;
    for &byte in block {
        let spelling @ [.., length] = &spellings[usize::from(byte)];
        *spelled[usize::from(end)..].first_chunk_mut().expect("it fits at any offset") = *spelling;
        end += length;
    }
    json.extend_from_slice(&spelled[..usize::from(end)]);
}

/// Has no early exit, which would rule out vector instructions.
#[inline]
fn is_plain(block: &[u8; BLOCK]) -> bool {
    let is_special =
        |byte: u8| u8::from(byte < b' ') | u8::from(byte == b'"') | u8::from(byte == b'\\');
    block.iter().fold(0, |found, &byte| found | is_special(byte)) == 0
}

/// The most bytes that escapes add to a block.
#[inline]
fn growth(block: &[u8]) -> usize {
    let of = |byte: u8| {
        let is = |other: u8| u8::from(byte == other);
        let is_short = is(b'\n') | is(b'\r') | is(b'\t');
        5 * u8::from(byte < b' ') - 4 * is_short + (is(b'"') | is(b'\\'))
    };
    usize::from(block.iter().fold(0, |sum, &byte| sum + of(byte)))
}

fn spellings(spell: impl Fn(u8) -> Vec<u8>) -> Spellings {
    std::array::from_fn(|byte| {
        let spelling = spell(byte as u8);
        assert!(spelling.len() <= LONGEST, "a block must fit into its buffer");
        let mut entry = [spelling.len() as u8; 8];
        entry[..spelling.len()].copy_from_slice(&spelling);
        entry
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reply::bytes_to_json;

    fn check(bytes: &[u8]) {
        let mut json = Vec::new();
        put_bytes(&mut json, bytes);
        assert_eq!(str::from_utf8(&json).unwrap(), bytes_to_json(bytes).to_string());
        let max = escaped_len(bytes) + 2;
        let is_exact = as_text(bytes).is_some_and(|text| !text.contains(['\u{8}', '\u{c}']));
        assert!(json.len() == max || (json.len() < max && !is_exact), "{bytes:?}");
    }

    #[test]
    fn any_byte_at_any_place_is_written_as_the_libraries_write_it() {
        for byte in 0..=u8::MAX {
            check(&[byte; 2 * BLOCK + 1]);
            for at in 0..=BLOCK + 2 {
                let mut bytes = [b'a'; BLOCK + 3];
                bytes[at] = byte;
                check(&bytes);
            }
        }
        check(b"");
        check("\u{feff}größe \"🦀\"\n".repeat(BLOCK).as_bytes());
    }
}
