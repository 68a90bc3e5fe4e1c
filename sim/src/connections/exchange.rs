//! The command whose reply is being judged. A violation that the reply causes names both.

use crate::check::losses::Flight;
use crate::check::{Moment, Violation};
use crate::connections::{Clients, reply};
use crate::trace::{on_one_line, show_words};

/// The most bytes of a word that are kept, and the most characters of a reply that are shown.
const WORD_BYTES: usize = 48;
const REPLY_CHARS: usize = 200;

/// The start of each word of a command, behind its length. Few commands ever become text.
#[derive(Debug, Default)]
pub(crate) struct Excerpt(Vec<u8>);

impl Excerpt {
    pub(crate) fn of(words: &[&[u8]]) -> Self {
        let mut bytes = Vec::with_capacity(2 * WORD_BYTES);
        for word in words {
            let (start, rest) = word.split_at(word.len().min(WORD_BYTES));
            let end: &[u8] = if rest.is_empty() { b"" } else { b"..." };
            bytes.push((start.len() + end.len()) as u8);
            bytes.extend_from_slice(start);
            bytes.extend_from_slice(end);
        }
        Self(bytes)
    }

    pub(crate) fn show(&self) -> String {
        let mut rest = &self.0[..];
        show_words(std::iter::from_fn(|| {
            let length = *rest.split_off_first()?;
            rest.split_off(..usize::from(length))
        }))
    }
}

impl Clients<'_> {
    /// When the oldest pending command of a client was sent, and the present moment.
    pub(crate) fn flight(&self, client: usize) -> Flight {
        let now = self.machines.now;
        (Moment(self.connections[client].oldest_pending().unwrap_or(now)), Moment(now))
    }

    /// Takes the command that the next reply to a client belongs to, unless the run has failed.
    pub(crate) fn begin_judging(&mut self, client: usize) -> Option<Excerpt> {
        let command = std::mem::take(&mut self.connections[client].pending.front_mut()?.excerpt);
        self.violation_mut().is_none().then_some(command)
    }

    /// Adds a command and its reply to the violation that they have caused, if there is one.
    pub(crate) fn end_judging(&mut self, client: usize, command: Option<Excerpt>, reply: &[u8]) {
        let Some((Violation { what, .. }, command)) = self.violation_mut().zip(command) else {
            return;
        };
        let command = command.show();
        let mut reply = on_one_line(&reply::show(reply));
        if let Some((end, _)) = reply.char_indices().nth(REPLY_CHARS) {
            reply.replace_range(end.., "...");
        }
        if !what.starts_with(&format!("`{command}` of client {client} gets")) {
            *what = format!("{what}; client {client} sent `{command}` and got `{reply}`");
        }
    }

    fn violation_mut(&mut self) -> Option<&mut Violation> {
        let found =
            self.checkers.first_violation_mut().or(self.findings.eventual.first_violation_mut());
        found.or(self.findings.own_violation.as_mut())
    }
}
