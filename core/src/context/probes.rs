//! Probes for a long command that may have lost its last fragments, which a relay can drop
//! unnoticed.
//!
//! Its timeout allows for a slow link, so it may exceed the timeout of the commands behind it. A
//! probe asks sooner. It is a command whose place lies beyond all others, so no replica takes it.
//! The [`Receiver`](super::Receiver) ends the attempt as after any gap, and says which commands
//! have arrived.

use alloc::vec::Vec;

use crate::context::Context;
use crate::ids::NodeId;
use crate::resp::ArgsBuffer;
use crate::time::Instant;

/// When the next probe of an outbox is due.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    /// The oldest command with its receiver, and the number of probes for them. Each one doubles
    /// the next wait, since a probe that overtakes a late fragment ends the attempt for nothing.
    oldest: Option<(u64, NodeId)>,
    sent: u32,
    /// When a command or a fragment last left.
    since: Instant,
}

/// The commands of an outbox that are on their way to a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unanswered {
    pub(crate) node: NodeId,
    /// The id of the oldest, and when it was last heard of.
    pub(crate) oldest: u64,
    pub(crate) quiet_since: Instant,
    /// The size of the whole outbox.
    pub(crate) bytes: usize,
}

impl Probes {
    /// The place and the id of a probe. No command has them, so its refusal affects none.
    pub(crate) const BEYOND: u64 = u64::MAX;

    /// A command leaves.
    pub(crate) fn note_sent(&mut self, now: Instant) {
        self.since = now;
    }

    /// Returns the arguments of a probe if long commands have left, and the node has not replied
    /// since. The caller sends it.
    pub(crate) fn take_due(&mut self, sent: Unanswered, context: &Context<'_>) -> Option<Vec<u8>> {
        let now = context.now.mono;
        let silence = context.config.timing.usual_silence();
        if context.lines.unsent(sent.node) > 0 {
            self.note_sent(now);
        }
        // Short commands are sent again soon enough.
        let is_long = context.config.way_of(sent.bytes as u64) >= silence;
        let is_due = is_long && now.since(sent.quiet_since) >= silence;
        if !is_due {
            return None;
        }
        let oldest = Some((sent.oldest, sent.node));
        if self.oldest != oldest {
            self.oldest = oldest;
            self.sent = 0;
        }
        if now.since(self.since).0 >> self.sent < silence.0.max(1) {
            return None;
        }
        self.sent += 1;
        // An eventual partition accepts only commands with keys.
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut args = Vec::new();
        buffer.compose(&mut bytes, &[b"EXISTS", b""]).put(&mut args);
        Some(args)
    }
}
