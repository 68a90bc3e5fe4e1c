//! Finds the end of a JSON request on several lines.

use crate::unicode;

/// The open brackets of a request.
#[derive(Debug, Default)]
pub(super) struct Nesting {
    /// Bytes that were looked at.
    seen: usize,
    depth: i64,
}

impl Nesting {
    /// Whether a request needs another line. It does only if its first line is a lone `{`, so that
    /// a request on one line that lacks its end gets an error at once.
    pub(super) fn goes_on(&mut self, lines: &[u8]) -> bool {
        if self.seen == 0 && unicode::strip_mark(lines).is_none_or(|it| it.trim_ascii() != b"{") {
            return false;
        }
        let (mut bytes, mut in_string) = (lines[self.seen..].iter(), false);
        while let Some(byte) = bytes.next() {
            match (byte, in_string) {
                (b'"', _) => in_string = !in_string,
                (b'\\', true) => _ = bytes.next(),
                (b'{' | b'[', false) => self.depth += 1,
                (b'}' | b']', false) => self.depth -= 1,
                _ => {}
            }
        }
        self.seen = lines.len();
        self.depth > 0 && !in_string
    }
}
