//! Values as JSON, and as the bytes that all doors share.
//!
//! A JSON string is stored without its quotes, so that a Redis client sees `Alice` and not
//! `"Alice"`. The quotes stay if the text inside is JSON itself, such as `"123"`. Other JSON is
//! stored as it was written. Bytes that are not JSON are shown as a string.

use std::time::Duration;

use driftless_core::resp::Size;
use serde_json::value::RawValue;

use crate::bounds::Bounds;

/// The bytes to store for a value that a client wrote as `text`, which may be JSON or not.
pub(super) fn keep(text: &str) -> Vec<u8> {
    let text = text.trim();
    match serde_json::from_str::<String>(text) {
        Ok(said) if !is_json(&said) => said.into_bytes(),
        _ => text.as_bytes().to_vec(),
    }
}

/// A stored value as JSON on one line. `None` if it is not UTF-8.
pub(super) fn show(bytes: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(bytes).ok()?;
    if is_json(text) {
        // JSON has line breaks only between its tokens: inside strings they are escaped.
        return Some(text.trim().replace(['\r', '\n'], " "));
    }
    Some(serde_json::Value::from(text).to_string())
}

/// The most bytes that a string takes in JSON, between its quotes. A control character takes six.
/// In a string that is not UTF-8, each byte may take three.
pub(super) fn escaped_len(bytes: &[u8]) -> usize {
    let of = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        ..b' ' => 6,
        _ => 1,
    };
    match str::from_utf8(bytes) {
        Ok(_) => bytes.iter().map(of).sum(),
        Err(_) => r#"{"percent":}"#.len() + 3 * bytes.len(),
    }
}

/// Refuses strings that take this many bytes in JSON, before the JSON is built. `Err` completes
/// the sentence "The answer has".
pub(super) fn check_len(escaped: usize, bounds: Bounds) -> Result<(), String> {
    let fits = escaped <= bounds.result;
    fits.then_some(()).ok_or_else(|| format!("more than {} of JSON", Size(bounds.result)))
}

/// Longest time to live in seconds: about three hundred years.
const MOST_SECONDS: f64 = 1e10;

/// Converts seconds to a time to live of at least a millisecond. `None` if they are out of range.
pub(super) fn span(seconds: f64) -> Option<Duration> {
    let fits = seconds > 0.0 && seconds <= MOST_SECONDS;
    fits.then(|| Duration::from_secs_f64(seconds).max(Duration::from_millis(1)))
}

pub(super) fn is_json(text: &str) -> bool {
    serde_json::from_str::<&RawValue>(text).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(show(&keep(text)).as_deref(), Some(text), "{text}");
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
        assert_eq!(keep(r#""Alice""#), b"Alice");
        assert_eq!(keep("my value"), b"my value");
        assert_eq!(show(b"my value").as_deref(), Some(r#""my value""#));
        assert_eq!(show(b"{\n \"a\": 1\n}").as_deref(), Some("{  \"a\": 1 }"));
        assert_eq!(show(b"\xff"), None);
    }
}
