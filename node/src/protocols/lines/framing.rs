//! Finds the end of a request: a line break, or the closing brace of a JSON object.

use memchr::{memchr, memchr3};

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// A request without the mark and the spaces around it. `None` for an empty line or a comment.
pub(super) fn content(request: &[u8]) -> Option<&[u8]> {
    let text = request.strip_prefix(BYTE_ORDER_MARK).unwrap_or(request).trim_ascii();
    (!matches!(text, [] | [b'#', ..])).then_some(text)
}

/// The progress through one request.
#[derive(Debug, Default)]
pub(super) enum Framing {
    /// Only spaces and a byte order mark have arrived.
    #[default]
    Start,
    /// The request ends with its line.
    Line,
    /// Inside a JSON object.
    Object(Object),
    /// Behind a JSON object.
    Closed,
}

/// An open JSON object.
#[derive(Debug, Default)]
pub(super) struct Object {
    /// Open brackets inside it.
    depth: usize,
    place: Place,
    /// Whether its first line is a lone `{`, once that is known. Only then may it span lines, so
    /// that a one-line request without its end gets an error at once.
    spans_lines: Option<bool>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Place {
    #[default]
    BetweenStrings,
    InString,
    BehindBackslash,
}

impl Framing {
    /// Takes the next bytes. If the request ends in them, returns how many belong to it.
    pub(super) fn end_in(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut next = 0;
        while let Some(skipped) = self.find_next(&bytes[next..]) {
            let at = next + skipped;
            let byte = bytes[at];
            next = at + 1;
            match (&mut *self, byte) {
                (Self::Object(object), b'\n') => {
                    if !object.takes_line_break() {
                        return Some(at + 1);
                    }
                }
                (Self::Object(object), _) => {
                    if object.is_closed_by(byte) {
                        *self = Self::Closed;
                    }
                }
                (_, b'\n') => return Some(at + 1),
                (Self::Start, b'{') => *self = Self::Object(Object::default()),
                (Self::Closed, b'{') => return Some(at),
                (Self::Start, _) if BYTE_ORDER_MARK.contains(&byte) => {}
                (_, b' ' | b'\t' | b'\r') => {}
                // Other text behind an object makes its whole line one invalid request.
                (Self::Start | Self::Line | Self::Closed, _) => *self = Self::Line,
            }
        }
        matches!(self, Self::Closed).then_some(bytes.len())
    }

    /// The position of the first byte that may change the progress.
    fn find_next(&self, bytes: &[u8]) -> Option<usize> {
        match self {
            Self::Line => memchr(b'\n', bytes),
            Self::Object(Object { place: Place::InString, .. }) => {
                memchr3(b'"', b'\\', b'\n', bytes)
            }
            Self::Start | Self::Object(_) | Self::Closed => (!bytes.is_empty()).then_some(0),
        }
    }
}

impl Object {
    fn takes_line_break(&mut self) -> bool {
        *self.spans_lines.get_or_insert(true) && self.place == Place::BetweenStrings
    }

    fn is_closed_by(&mut self, byte: u8) -> bool {
        if !byte.is_ascii_whitespace() {
            self.spans_lines.get_or_insert(false);
        }
        match (self.place, byte) {
            (Place::BetweenStrings, b'}' | b']') if self.depth == 0 => return true,
            (Place::BetweenStrings, b'}' | b']') => self.depth -= 1,
            (Place::BetweenStrings, b'{' | b'[') => self.depth += 1,
            (Place::BetweenStrings, b'"') | (Place::BehindBackslash, _) => {
                self.place = Place::InString;
            }
            (Place::InString, b'"') => self.place = Place::BetweenStrings,
            (Place::InString, b'\\') => self.place = Place::BehindBackslash,
            (Place::BetweenStrings | Place::InString, _) => {}
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_ends_with_its_line_or_its_object() {
        // `|` marks the end.
        for marked in [
            "SET a {}",
            "SET a {}\n|GET a\n",
            "\n|{}",
            "\u{feff} {}|",
            "{} \r\n|{}",
            "{}|{}",
            "{}}\n|",
            "{\"a\": [{}]",
            "{\"a\":\n|1}",
            "{ \r\n\"a\":\n1}|",
            "{\n\"a\n|\"}",
        ] {
            let end = Framing::default().end_in(marked.replace('|', "").as_bytes());
            assert_eq!(end, marked.find('|'), "{marked:?}");
        }
    }

    #[test]
    fn an_object_may_arrive_in_any_chunks() {
        let request = br#"{"a": "}\"\\", "b": [{}]}"#;
        for cut in 0..request.len() {
            let mut framing = Framing::default();
            let (first, second) = request.split_at(cut);
            assert_eq!([framing.end_in(first), framing.end_in(second)], [None, Some(second.len())]);
        }
    }
}
