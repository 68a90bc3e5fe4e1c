//! Logs the clients that are closed to free memory.

use crate::throttle::Throttle;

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
    /// Logs a client with the bytes that it held. Clients can cause any number of these lines, so
    /// each reason gets one in ten seconds, which counts those that were left out before it.
    pub(crate) fn log(self, address: &str, bytes: usize) {
        static THROTTLES: [Throttle; 4] = [const { Throttle::new() }; 4];
        let Some(unlogged) = THROTTLES[self as usize].now() else { return };
        let text = match self {
            Self::Largest => "disconnected a client to free memory: clients hold too much",
            Self::Stalled => "disconnected a client to free memory: it makes no progress",
            Self::UnreadReplies => "disconnected a client that does not read its answers",
            Self::UnreadMessages => "disconnected a subscriber that does not read its messages",
        };
        tracing::warn!(address, bytes, unlogged, "{text}");
    }
}
