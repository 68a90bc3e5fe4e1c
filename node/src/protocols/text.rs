//! Values as JSON, and as the bytes that all listeners share.
//!
//! A JSON string is stored without its quotes, so that a Redis client sees `Alice` and not
//! `"Alice"`. The quotes stay if the text inside is JSON itself, such as `"123"`. Other JSON is
//! stored as it was written. Bytes that are not JSON are shown as a string.

use std::borrow::Cow;
use std::time::Duration;

use driftless_core::resp::Size;
use memchr::memchr2_iter;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::escape;
use crate::bounds::Bounds;

/// The text to store for a value that a client wrote as `text`, which may be JSON or not.
pub(super) fn keep(text: &str) -> Cow<'_, str> {
    let text = text.trim();
    match unquote(text) {
        Ok(said) if !is_json(&said) => said,
        _ => text.into(),
    }
}

/// The text of a JSON string. It is copied only if it has escapes.
pub(super) fn unquote(json: &str) -> serde_json::Result<Cow<'_, str>> {
    #[derive(Deserialize)]
    struct Said<'a>(#[serde(borrow)] Cow<'a, str>);
    serde_json::from_str(json).map(|Said(text)| text)
}

/// Appends a stored value as JSON on one line.
pub(super) fn show(json: &mut Vec<u8>, text: &str) {
    if !is_json(text) {
        return escape::put_string(json, text);
    }
    let text = text.trim().as_bytes();
    let start = json.len();
    json.extend_from_slice(text);
    // JSON has line breaks only between its tokens: inside strings they are escaped.
    for at in memchr2_iter(b'\r', b'\n', text) {
        json[start + at] = b' ';
    }
}

/// A reply of two texts, and of about `bytes` between them, which `put` appends.
pub(super) fn reply(
    [head, tail]: [&str; 2],
    bytes: usize,
    put: impl FnOnce(&mut Vec<u8>),
) -> Vec<u8> {
    // Quotes, brackets and a line break must not make a long reply move.
    let mut reply = Vec::with_capacity(head.len() + bytes + tail.len() + 64);
    reply.extend_from_slice(head.as_bytes());
    put(&mut reply);
    reply.extend_from_slice(tail.as_bytes());
    reply
}

/// Refuses strings that take this many bytes in JSON, before the JSON is built. `Err` completes
/// the sentence "The reply has".
pub(super) fn check_len(escaped: usize, bounds: Bounds) -> Result<(), String> {
    let fits = escaped <= bounds.result;
    fits.then_some(()).ok_or_else(|| format!("more than {} of JSON", Size(bounds.result)))
}

/// Longest time to live in seconds: about three hundred years.
const MAX_SECONDS: f64 = 1e10;

/// Converts seconds to a time to live of at least a millisecond. `None` if they are out of range.
pub(super) fn span(seconds: f64) -> Option<Duration> {
    let fits = seconds > 0.0 && seconds <= MAX_SECONDS;
    fits.then(|| Duration::from_secs_f64(seconds).max(Duration::from_millis(1)))
}

pub(super) fn is_json(text: &str) -> bool {
    serde_json::from_str::<&RawValue>(text).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> String {
        let mut json = Vec::new();
        show(&mut json, text);
        String::from_utf8(json).unwrap()
    }

    #[test]
    fn a_value_is_shown_as_it_was_written() {
        for text in [
            r#"{"name":"Alice","age":30}"#,
            r#""Alice""#,
            r#""123""#,
            r#""\"quoted\"""#,
            r#""{\"a\":1}""#,
            r#""""#,
            "123",
            "1.50e3",
            "null",
            r#"[1, "two", null]"#,
        ] {
            assert_eq!(shown(&keep(text)), text, "{text}");
        }
    }

    #[test]
    fn a_time_to_live_must_be_in_range() {
        assert_eq!(span(1.5), Some(Duration::from_millis(1_500)));
        assert_eq!(span(5e-324), Some(Duration::from_millis(1)));
        for number in [0.0, -1.0, 1e11, f64::INFINITY, f64::NAN] {
            assert_eq!(span(number), None, "{number}");
        }
    }

    #[test]
    fn redis_clients_see_strings_without_quotes() {
        assert_eq!(keep(r#""Alice""#), "Alice");
        assert_eq!(keep("my value"), "my value");
        assert_eq!(shown("my value"), r#""my value""#);
        assert_eq!(shown("{\r\n \"a\": 1\n}\n"), "{   \"a\": 1 }");
    }
}
