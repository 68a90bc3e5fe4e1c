//! The latest error replies, for operators who see a rate of errors and want their text.

use alloc::vec::Vec;

use crate::time::Instant;

/// An engine remembers this many kinds of errors.
const MAX_KINDS: usize = 16;
/// A text is cut to this length, because clients and scripts choose parts of it.
const TEXT_BYTES: usize = 256;

/// The last error reply of one command with one code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecentError {
    /// The name of the command. `None` if it was unknown, or refused before it ran.
    pub command: Option<&'static str>,
    /// The start of the reply, with its code. It can quote keys and arguments.
    pub text: Vec<u8>,
    /// The replies of this kind since it entered the list.
    pub count: u64,
    /// The time of the last one.
    pub at: Instant,
}

/// The kinds of errors that occurred last, oldest first.
#[derive(Debug, Default)]
pub(super) struct RecentErrors(Vec<RecentError>);

impl RecentErrors {
    /// Notes an error. `reply` begins behind its `-`.
    pub(super) fn note(&mut self, command: Option<&'static str>, reply: &[u8], now: Instant) {
        let start = &reply[..reply.len().min(TEXT_BYTES)];
        let text = before(b'\r', start);
        let code = before(b' ', text);
        let is_same = |it: &RecentError| it.command == command && before(b' ', &it.text) == code;
        let mut error = match self.0.iter().rposition(is_same) {
            Some(known) => self.0.remove(known),
            None => RecentError { command, text: Vec::new(), count: 0, at: now },
        };
        error.text.clear();
        error.text.extend_from_slice(text);
        error.count += 1;
        error.at = now;
        if self.0.len() == MAX_KINDS {
            self.0.remove(0);
        }
        self.0.push(error);
    }

    pub(super) fn all(&self) -> &[RecentError] {
        &self.0
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

fn before(end: u8, text: &[u8]) -> &[u8] {
    text.split(|byte| *byte == end).next().unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    const GET: Option<&str> = Some("get");

    #[test]
    fn a_frequent_error_takes_one_place_with_its_last_text() {
        let mut errors = RecentErrors::default();
        errors.note(GET, b"NOPERM key a\r\n", Instant(1));
        errors.note(None, b"NOPERM command\r\n", Instant(2));
        errors.note(GET, b"NOPERM key b\r\n+OK\r\n", Instant(3));
        let last =
            RecentError { command: GET, text: b"NOPERM key b".into(), count: 2, at: Instant(3) };
        assert_eq!(errors.all().len(), 2);
        assert_eq!(errors.all()[1], last);
    }

    #[test]
    fn scripts_cannot_grow_the_list() {
        let mut errors = RecentErrors::default();
        for code in 0..100 {
            let reply = format!("CODE{code} {}\r\n", "x".repeat(1_000));
            errors.note(GET, reply.as_bytes(), Instant(code));
        }
        assert_eq!(errors.all().len(), MAX_KINDS);
        assert_eq!(errors.all()[0].at, Instant(100 - MAX_KINDS as u64));
        assert!(errors.all().iter().all(|error| error.text.len() == TEXT_BYTES));
    }
}
