//! Decides how much a node buffers for a client that does not keep up with its replies.
//!
//! Many libraries send a whole pipeline before they read a reply. If the node stopped reading
//! from such a client, both would wait for ever. If it ran all commands, a few short ones could
//! fill its memory with replies. So the node goes on reading, but it runs commands only while the
//! unread replies are no larger than the commands behind them.
//!
//! **Invariant: beyond a few megabytes and one reply, a client must send a byte for every two
//! that the node buffers.**

use driftless_core::{Instant, Span, Standing};

use super::connection::Connection;

/// Bytes of unread answers that any client may have before its commands wait.
const FREE_BYTES: usize = 1 << 20;
/// A subscriber with more unread bytes than this is disconnected when the next message comes.
const SUBSCRIBER_BYTES: usize = 32 << 20;
/// Time in which a client must read a byte, if the node can do nothing else for it.
const TIMEOUT: Span = Span::millis(20_000);

/// The bytes that wait for one client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backlog {
    /// Answers that the client has not read.
    pub(super) unread: usize,
    /// Commands that were read ahead.
    pub(super) ahead: usize,
    /// Commands that the client has sent since it last had no unread answers.
    pub(super) sent_since: usize,
    pub(super) standing: Standing,
    /// The setting `client-output-bytes`.
    pub(super) limit: usize,
}

/// Watches a client for which the node can only wait.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stall {
    /// When the client had last read, and the number of bytes until then.
    progress: Option<(Instant, u64)>,
}

impl Backlog {
    /// The backlog of a connection.
    pub(super) fn of(connection: &Connection, standing: Standing, limit: usize) -> Self {
        let unread = connection.unsent_len();
        let ahead = connection.ahead_len();
        Self { unread, ahead, sent_since: connection.received_behind(), standing, limit }
    }

    /// Whether the commands of the client wait until it has read more replies.
    pub(super) fn holds_commands(self) -> bool {
        let earned = if self.standing == Standing::Stranger { 0 } else { self.sent_since };
        self.unread > FREE_BYTES + earned.min(self.limit.saturating_sub(FREE_BYTES) / 2)
    }

    /// Whether there is room for more commands that cannot run yet.
    pub(super) fn has_headroom(self) -> bool {
        self.standing != Standing::Stranger && self.unread + self.ahead < self.limit
    }

    /// Whether another reply or message would be one too many.
    pub(super) fn overflows_with_messages(self) -> bool {
        self.standing == Standing::Subscriber && self.unread > SUBSCRIBER_BYTES
    }
}

impl Stall {
    /// Whether the client has read nothing for too long. `drained` counts the bytes that it has
    /// read.
    pub(super) fn is_hopeless(&mut self, drained: u64, now: Instant) -> bool {
        let progress = self.progress.filter(|(_, before)| *before == drained);
        let (since, _) = *self.progress.insert(progress.unwrap_or((now, drained)));
        now.since(since) >= TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1 << 20;

    #[test]
    fn a_client_earns_room_for_replies_with_the_commands_that_it_sends() {
        use Standing::{Ordinary, Stranger};
        for (standing, unread, ahead, sent_since, holds, has_headroom) in [
            (Ordinary, 1, 0, 0, false, true),
            (Ordinary, 2, 0, 0, true, true),
            (Ordinary, 31, 0, 30, false, true),
            (Ordinary, 32, 20, 30, true, true),
            (Ordinary, 129, 100, 900, true, true),
            (Ordinary, 129, 127, 900, true, false),
            (Stranger, 1, 0, 0, false, false),
            (Stranger, 2, 0, 30, true, false),
        ] {
            let unread = unread * MB;
            let ahead = ahead * MB;
            let sent_since = sent_since * MB;
            let backlog = Backlog { unread, ahead, sent_since, standing, limit: 256 * MB };
            let decided = (backlog.holds_commands(), backlog.has_headroom());
            assert_eq!(decided, (holds, has_headroom), "{backlog:?}");
        }
    }

    #[test]
    fn any_byte_that_a_client_reads_renews_the_timeout() {
        let mut stall = Stall::default();
        let at = |seconds: u64| Instant(0).plus(Span::millis(1_000 * seconds));
        for (seconds, drained, hopeless) in
            [(5, 0, false), (24, 0, false), (25, 1, false), (44, 1, false), (45, 1, true)]
        {
            assert_eq!(stall.is_hopeless(drained, at(seconds)), hopeless, "after {seconds} s");
        }
    }
}
