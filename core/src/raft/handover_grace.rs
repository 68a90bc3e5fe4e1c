//! A grace period for health checks while the leader changes. It has no effect on consensus: the
//! change itself is in [`transfer`](super::transfer) and [`election`](super::election).
//!
//! A working leader may give way to another, as in a transfer. Clients wait for that and get no
//! error, so health checks must not report the moment without a leader as an outage.

use crate::ids::{Index, Term};
use crate::raft::{Context, Raft};
use crate::time::Instant;

/// The end of a term whose leader was still heard.
#[derive(Clone, Copy, Debug)]
pub(super) struct Handover {
    from: Term,
    /// A successor that does not serve by then is missing.
    until: Instant,
}

impl Raft {
    /// The current term is about to end. Only the first of several elections in a row is a
    /// handover, since no leader is known before the others.
    pub(super) fn note_handover<J>(&mut self, context: &Context<'_, J>) {
        if self.leader.is_some() {
            let until = context.now.plus(context.config.timing.election_timeout);
            self.handover = Some(Handover { from: self.term, until });
        }
    }

    /// Whether a leader that served has given way less than an election timeout ago. It served if
    /// this replica has `applied` an entry of its term.
    pub(crate) fn is_in_handover(&self, now: Instant, applied: Index) -> bool {
        self.handover.is_some_and(|it| now < it.until && self.log.term(applied) >= Some(it.from))
    }
}
