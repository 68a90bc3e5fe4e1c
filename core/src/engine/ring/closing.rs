//! Decides whether a keyspace becomes eventual. Leaders repeat their reports, so the next leader of
//! partition 0 can take over.

use alloc::collections::BTreeSet;

use crate::context::Context;
use crate::ids::{Epoch, PartitionId};
use crate::ring::{Change, Failure, Participant, Ring};
use crate::time::{Instant, Span};

/// How long a keyspace may refuse commands before the ring gives up.
const LONGEST_CLOSING: Span = Span::millis(10_000);

/// The reports on the attempt that is under way.
#[derive(Debug, Default)]
pub(super) struct ClosingTally {
    /// The epoch of the attempt, and when this leader first saw it.
    attempt: Option<(Epoch, Instant)>,
    closed: BTreeSet<PartitionId>,
}

impl ClosingTally {
    /// Begins anew if the ring has another attempt.
    pub(super) fn follow(&mut self, ring: &Ring, now: Instant) {
        let since = ring.closing().map(|closing| closing.since);
        if since != self.attempt.map(|(since, _)| since) {
            *self = Self { attempt: since.map(|since| (since, now)), closed: BTreeSet::new() };
        }
    }

    /// A partition has closed the keyspace of the attempt that began at an epoch.
    pub(super) fn take(&mut self, ring: &Ring, since: Epoch, participant: Participant) {
        if let Participant::Source(id) = participant
            && self.attempt.is_some_and(|(attempt, _)| attempt == since)
            && ring.partitioning().has(id)
        {
            self.closed.insert(id);
        }
    }

    /// The end of the attempt, if that is due.
    pub(super) fn outcome(&self, ring: &Ring, context: &Context<'_>) -> Option<Change> {
        let (since, begun_at) = self.attempt?;
        if self.closed.len() == ring.partitioning().partitions() as usize {
            return Some(Change::EndClosing(since, Ok(())));
        }
        let late = context.now.mono.since(begun_at) >= LONGEST_CLOSING;
        late.then_some(Change::EndClosing(since, Err(Failure::TooSlow)))
    }
}
