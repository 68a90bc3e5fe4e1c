//! Strings and their escapes.
//!
//! The canonical form escapes only what it must: the quote, the backslash and control characters.
//! So two strings are equal exactly if their texts are.

use alloc::borrow::Cow;
use alloc::vec::Vec;

/// Appends the canonical text of a string.
pub fn quote(string: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    string.chars().for_each(|character| put_char(character, out));
    out.push(b'"');
}

/// The bytes that a canonical text stands for.
pub(crate) fn unquote(text: &[u8]) -> Cow<'_, [u8]> {
    let [_, inside @ .., _] = text else { return Cow::Borrowed(&[]) };
    if !inside.contains(&b'\\') {
        return Cow::Borrowed(inside);
    }
    let mut rest = inside;
    let mut bytes = Vec::with_capacity(rest.len());
    loop {
        let (plain, special) = rest.split_at(plain_len(rest, b'"'));
        bytes.extend_from_slice(plain);
        rest = special;
        // Canonical text escapes only ASCII. The end of the text is no escape either.
        let Ok(character) = take_escape(&mut rest, b'"') else { return Cow::Owned(bytes) };
        bytes.push(character as u8);
    }
}

/// The position behind the canonical string that begins at `start`, or the end of the text.
#[inline]
pub(crate) fn end(text: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    while let Some(rest) = text.get(at..) {
        at += plain_len(rest, b'"');
        if text.get(at) == Some(&b'"') {
            return at + 1;
        }
        at += 2;
    }
    text.len()
}

/// Moves the string at the start of `rest` to `out`, in canonical form. It begins with a quote.
pub(crate) fn compact(rest: &mut &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
    let quote = rest[0];
    *rest = &rest[1..];
    out.push(b'"');
    loop {
        let (plain, special) = rest.split_at(plain_len(rest, quote));
        out.extend_from_slice(plain);
        *rest = special;
        match *special {
            [] => return Err("a string has no end"),
            [byte, ..] if byte == quote => break,
            [b'\\', ..] => put_char(take_escape(rest, quote)?, out),
            [b'"', ..] => {
                *rest = &rest[1..];
                put_char('"', out);
            }
            _ => return Err("a string has a control character"),
        }
    }
    *rest = &rest[1..];
    out.push(b'"');
    Ok(())
}

/// How many bytes at the start of `text` stand for themselves.
#[inline]
fn plain_len(text: &[u8], quote: u8) -> usize {
    const ONES: u64 = u64::MAX / 255;
    // The lowest bit that this sets is the top bit of the first byte below `limit`.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES << 7);
    let equal = |word: u64, byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    let (words, tail) = text.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let found = below(word, 0x20) | equal(word, b'"') | equal(word, b'\\') | equal(word, quote);
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    let is_plain = |byte: u8| byte >= 0x20 && ![b'"', b'\\', quote].contains(&byte);
    words.len() * 8 + tail.iter().take_while(|byte| is_plain(**byte)).count()
}

/// Reads the escape at the start of `rest`.
fn take_escape(rest: &mut &[u8], quote: u8) -> Result<char, &'static str> {
    let character = match rest.get(1) {
        Some(b'u') => return take_code_point(rest).ok_or("an invalid \\u escape"),
        Some(b'b') => '\u{8}',
        Some(b'f') => '\u{c}',
        Some(b'n') => '\n',
        Some(b'r') => '\r',
        Some(b't') => '\t',
        Some(&byte) if [b'"', b'\\', b'/', quote].contains(&byte) => char::from(byte),
        _ => return Err("an invalid escape"),
    };
    *rest = &rest[2..];
    Ok(character)
}

/// Reads one `\uXXXX`, or the two of a surrogate pair.
fn take_code_point(rest: &mut &[u8]) -> Option<char> {
    let first = take_code_unit(rest)?;
    if let Some(character) = char::from_u32(first.into()) {
        return Some(character);
    }
    char::decode_utf16([first, take_code_unit(rest)?]).next()?.ok()
}

fn take_code_unit(rest: &mut &[u8]) -> Option<u16> {
    let (digits, behind) = rest.strip_prefix(b"\\u")?.split_first_chunk::<4>()?;
    let mut unit = 0;
    for digit in digits {
        unit = unit * 16 + char::from(*digit).to_digit(16)? as u16;
    }
    *rest = behind;
    Some(unit)
}

fn put_char(character: char, out: &mut Vec<u8>) {
    let letter = match character {
        '"' => b'"',
        '\\' => b'\\',
        '\u{8}' => b'b',
        '\u{c}' => b'f',
        '\n' => b'n',
        '\r' => b'r',
        '\t' => b't',
        '\0'..' ' => {
            let digit = |value: usize| b"0123456789abcdef"[value];
            let code = character as usize;
            return out.extend([b'\\', b'u', b'0', b'0', digit(code / 16), digit(code % 16)]);
        }
        _ => return out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
    };
    out.extend([b'\\', letter]);
}
