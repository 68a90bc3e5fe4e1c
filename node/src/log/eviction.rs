//! Logs the clients that are closed to free memory.

/// Why a client is closed to free memory.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Eviction {
    /// The clients of its engine have used up their share.
    Largest,
    /// Other clients wait for the memory of its request or response.
    Stalled,
    UnreadReplies,
    UnreadMessages,
}

impl Eviction {
    /// Logs a client with the bytes that it held.
    pub(crate) fn log(self, address: &str, bytes: usize) {
        let text = match self {
            Self::Largest => "disconnected a client to free memory: clients hold too much",
            Self::Stalled => "disconnected a client to free memory: it makes no progress",
            Self::UnreadReplies => "disconnected a client that does not read its answers",
            Self::UnreadMessages => "disconnected a subscriber that does not read its messages",
        };
        tracing::warn!(address, bytes, unlogged = tracing::field::Empty, "{text}");
    }
}
