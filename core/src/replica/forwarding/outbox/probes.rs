//! Probes for a long command that may have lost its last pieces, which a relay can drop unnoticed.
//!
//! Its timeout allows for a slow link, so it may exceed the patience of the commands behind it. A
//! probe asks sooner. It is a command whose place lies beyond all others, so no leader takes it.
//! The leader ends the attempt as after any gap, and says which commands have arrived.

use alloc::vec::Vec;

use super::{Outbox, usual_silence};
use crate::context::Context;
use crate::ids::{Keyspace, NodeId, PartitionId, Term};
use crate::message::Forward;
use crate::resp::{ArgsBuffer, Proto};
use crate::time::{Instant, Span};

/// When the next probe of an outbox is due.
#[derive(Debug, Default)]
pub(super) struct Probes {
    /// The oldest command, and the number of probes for it. Each one doubles the next wait, since a
    /// probe that overtakes a late piece ends the attempt for nothing.
    oldest: u64,
    sent: u32,
    /// When a command or a piece last left.
    since: Instant,
}

impl Probes {
    /// A command or a piece of one leaves.
    pub(super) fn note_sent(&mut self, now: Instant) {
        self.since = now;
    }

    /// Whether a probe is due after `silence`. If so, the caller sends it.
    fn take_due(&mut self, oldest: u64, silence: Span, now: Instant) -> bool {
        if self.oldest != oldest {
            (self.oldest, self.sent) = (oldest, 0);
        }
        let is_due = now.since(self.since).0 >> self.sent >= silence.0.max(1);
        self.sent += u32::from(is_due);
        is_due
    }
}

impl Outbox {
    /// Sends a probe if long commands have left, and the leader has not replied since.
    pub(super) fn probe(
        &mut self,
        id: PartitionId,
        (node, term): (NodeId, Term),
        context: &mut Context<'_>,
    ) {
        let (now, silence) = (context.now.mono, usual_silence(&context.config.timing));
        if context.lines.unsent(node) > 0 {
            self.probes.note_sent(now);
        }
        // Short commands are sent again soon enough.
        let is_quiet = now.since(self.quiet_since) >= silence
            && context.config.way_of(self.queue.bytes() as u64) >= silence;
        let is_open = self.place > 0 && self.queue.flying() > 0;
        if !is_quiet || !is_open || !self.probes.take_due(self.queue.first(), silence, now) {
            return;
        }
        let (mut buffer, mut bytes, mut args) = (ArgsBuffer::default(), Vec::new(), Vec::new());
        buffer.compose(&mut bytes, &[b"PING"]).put(&mut args);
        let probe = Forward {
            partition: id,
            term,
            life: context.life,
            attempt: self.attempt,
            place: u64::MAX,
            // A refusal of the probe says nothing about any command.
            id: u64::MAX,
            write: None,
            local: false,
            proto: Proto::Resp2,
            keyspace: Keyspace(0),
            args: &args,
        };
        context.forward(node, probe, false);
    }
}
