//! What a Redis client has sent before an engine takes its connection.

use std::collections::VecDeque;

/// The bytes that were read from a connection while its node was loading, or what they have shown.
#[derive(Debug, Default)]
pub(crate) struct Prelude {
    /// Commands that set the connection up, and that have had their replies. The engine runs them
    /// first, and drops its own replies.
    pub(crate) replied: Vec<u8>,
    /// For each of them, whether later commands rely on it. If such a command fails, the client
    /// gets its error, and nothing else runs.
    pub(crate) is_needed: VecDeque<bool>,
    /// The bytes behind them.
    pub(crate) unread: Vec<u8>,
    /// The client is a probe that has got a place beyond the limit.
    pub(crate) has_spare_place: bool,
}

impl Prelude {
    /// Adds a command that has had its reply.
    pub(crate) fn add(&mut self, command: &[u8], is_needed: bool) {
        self.replied.extend_from_slice(command);
        self.is_needed.push_back(is_needed);
    }

    /// The number of those commands.
    pub(crate) fn len(&self) -> usize {
        self.is_needed.len()
    }
}
