//! How texts become words. Documents and queries use the same rules.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

/// A byte that is no UTF-8 becomes the private character at this offset.
const STRAY_BYTES: u32 = 0xF700;

/// Any bytes as a text. Different binary tags stay different.
pub(crate) fn decode(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = str::from_utf8(bytes)
        && (text.is_ascii() || !text.contains(looks_stray))
    {
        return Cow::Borrowed(text);
    }
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            if looks_stray(letter) {
                text.extend(letter.encode_utf8(&mut [0; 4]).bytes().filter_map(stray));
            } else {
                text.push(letter);
            }
        }
        text.extend(chunk.invalid().iter().copied().filter_map(stray));
    }
    Cow::Owned(text)
}

/// The bytes that [`decode`] has made a text of.
pub(crate) fn encode(text: &str) -> Cow<'_, [u8]> {
    if !text.contains(looks_stray) {
        return text.as_bytes().into();
    }
    let mut bytes = Vec::new();
    for letter in text.chars() {
        if looks_stray(letter) {
            bytes.push((u32::from(letter) - STRAY_BYTES) as u8);
        } else {
            bytes.extend(letter.encode_utf8(&mut [0; 4]).bytes());
        }
    }
    bytes.into()
}

fn stray(byte: u8) -> Option<char> {
    char::from_u32(STRAY_BYTES + u32::from(byte))
}

/// Whether a stray byte becomes this character. If so, its own bytes count as stray.
fn looks_stray(letter: char) -> bool {
    (STRAY_BYTES + 0x80..=STRAY_BYTES + 0xFF).contains(&u32::from(letter))
}

/// A text in lower case. Each letter maps by itself, so a prefix stays a prefix.
pub(crate) fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let lower = text.chars().flat_map(char::to_lowercase);
    lower.map(|letter| if letter == 'ς' { 'σ' } else { letter }).collect()
}

/// Whether a character ends a word: white space, and the usual punctuation but `_`.
pub(crate) fn is_separator(letter: char) -> bool {
    if letter.is_ascii() {
        return !letter.is_ascii_alphanumeric() && letter != '_';
    }
    let is_punctuation = matches!(
        letter,
        '¡' | '«' | '»' | '¿'
            // Arabic and Devanagari.
            | '،' | '؛' | '؟' | '۔' | '।' | '॥'
            // Dashes, quotes, bullets and ellipses.
            | '\u{2010}'..='\u{2027}' | '\u{2030}'..='\u{203E}'
            // Chinese and Japanese, with the wide forms of ASCII.
            | '、' | '。' | '〈'..='】' | '〔'..='〟' | '・'
            | '！'..='／' | '：'..='＠' | '［'..='＾' | '｀' | '｛'..='･'
    );
    is_punctuation || letter.is_whitespace()
}

/// Whether a character is a separator beyond ASCII. For Redis, those are letters.
pub(crate) fn is_foreign_separator(letter: char) -> bool {
    !letter.is_ascii() && is_separator(letter)
}

/// Whether a word can begin with a character.
pub(crate) fn begins_word(letter: char) -> bool {
    letter == '\\' || !is_separator(letter)
}

/// Takes the word at the beginning of a text. A backslash makes the next character part of it.
fn take_word<'a>(text: &mut &'a str) -> Cow<'a, str> {
    let plain = text.find(is_separator).unwrap_or(text.len());
    let (start, mut rest) = text.split_at(plain);
    let mut word = Cow::Borrowed(start);
    while let Some(escaped) = rest.strip_prefix('\\') {
        let first = escaped.chars().next().map_or(0, char::len_utf8);
        let end = escaped[first..].find(is_separator).map_or(escaped.len(), |at| first + at);
        word.to_mut().push_str(&escaped[..end]);
        rest = &escaped[end..];
    }
    *text = rest;
    word
}

/// Takes the first word of a text, in lower case.
pub(crate) fn next_word(text: &mut &str) -> Option<String> {
    while let Some(start) = text.find(begins_word) {
        *text = &text[start..];
        let word = take_word(text);
        if !word.is_empty() {
            return Some(fold(&word));
        }
    }
    *text = "";
    None
}

/// All its words.
pub(crate) fn words(mut text: &str) -> Vec<String> {
    core::iter::from_fn(|| next_word(&mut text)).collect()
}

/// Whether at most `edits` insertions, removals or replacements of letters make two words equal.
/// It compares their bytes up to `3^edits` times.
pub(crate) fn is_near(one: &str, other: &str, edits: u8) -> bool {
    let equal = one.bytes().zip(other.bytes()).take_while(|(own, theirs)| own == theirs).count();
    let equal = one.floor_char_boundary(equal);
    let [one, other] = [&one[equal..], &other[equal..]];
    let Some(edits) = edits.checked_sub(1) else { return one.is_empty() && other.is_empty() };
    let [own_rest, other_rest] = [one, other].map(|word| &word[word.ceil_char_boundary(1)..]);
    is_near(own_rest, other_rest, edits)
        || is_near(own_rest, other, edits)
        || is_near(one, other_rest, edits)
}
