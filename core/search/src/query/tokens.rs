//! Words, numbers and escapes in the text of a query.
//!
//! Unlike in a document, a backslash before a letter or a digit escapes nothing. It separates
//! words, and stays in a tag.

use alloc::borrow::Cow;
use alloc::string::String;

use crate::text::is_separator;

/// Whether a text begins with a backslash that escapes the next character.
fn begins_escape(text: &str) -> bool {
    let escaped = text.strip_prefix('\\');
    escaped.is_some_and(|rest| rest.starts_with(|letter| letter == '_' || is_separator(letter)))
}

/// Whether a text begins with a word.
pub(super) fn begins_word(text: &str) -> bool {
    begins_escape(text) || text.starts_with(|letter| !is_separator(letter))
}

/// Splits a text before the first character that `ends` it, and is not escaped.
pub(super) fn split_before(text: &str, ends: impl Fn(char) -> bool) -> (&str, &str) {
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        if begins_escape(&text[at..]) {
            letters.next();
        } else if ends(letter) {
            return text.split_at(at);
        }
    }
    (text, "")
}

/// A text without the backslashes that escape.
pub(super) fn unescape(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') {
        return text.into();
    }
    let mut plain = String::with_capacity(text.len());
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        let escaped = begins_escape(&text[at..]).then(|| letters.next()).flatten();
        plain.push(escaped.map_or(letter, |(_, letter)| letter));
    }
    plain.into()
}

/// Takes the word at the beginning of a text. It is borrowed unless it has escapes.
pub(super) fn take_word<'a>(text: &mut &'a str) -> Cow<'a, str> {
    let (word, rest) = split_before(text, is_separator);
    *text = rest;
    unescape(word)
}

/// The same, but a word may begin with a number. So `1.5x` is a word. One with a sign ends with
/// its number.
pub(super) fn take_number_or_word<'a>(text: &mut &'a str, has_plus: bool) -> Cow<'a, str> {
    let number = number_at(text, has_plus);
    if number.starts_with(['-', '+']) {
        *text = &text[number.len()..];
        return number.into();
    }
    let (word, rest) = split_before(&text[number.len()..], is_separator);
    let whole = &text[..number.len() + word.len()];
    *text = rest;
    unescape(whole)
}

/// The number at the beginning of a text, or else an empty text. Only dialect 2 `has_plus`.
pub(super) fn number_at(text: &str, has_plus: bool) -> &str {
    let signs: &[char] = if has_plus { &['-', '+'] } else { &['-'] };
    let Some(rest) = behind_digits(text.strip_prefix(signs).unwrap_or(text)) else { return "" };
    let rest = rest.strip_prefix('.').and_then(behind_digits).unwrap_or(rest);
    let exponent = rest.strip_prefix(['e', 'E']).map(|it| it.strip_prefix(signs).unwrap_or(it));
    let rest = exponent.and_then(behind_digits).unwrap_or(rest);
    &text[..text.len() - rest.len()]
}

/// What follows the digits at the beginning of a text, if it has any.
fn behind_digits(text: &str) -> Option<&str> {
    let rest = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    (rest.len() < text.len()).then_some(rest)
}
