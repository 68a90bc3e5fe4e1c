//! A consensus replica's part in the change of a keyspace's kind: it closes the keyspace, or opens
//! it again.

use core::hint::cold_path;

use crate::command::{self, Scope};
use crate::context::{Context, Request};
use crate::ids::{Epoch, Term};
use crate::placement::KeyspaceSet;
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::transactions::participant;
use crate::ring::{Change, Failure, Participant, Ring};
use crate::store::Store;

/// How far a leader has followed the ring's wish to close keyspaces.
#[derive(Debug, Default)]
pub(in crate::replica) struct Closing {
    /// The term and epoch of the last operation that was proposed here, or was not needed.
    proposed: (Term, Epoch),
}

impl Closing {
    /// The keyspaces to close, if the leader has to propose that now.
    #[inline]
    fn take_due(
        &mut self,
        base: &Base,
        participant: &participant::Participant,
        ring: &Ring,
    ) -> Option<(Epoch, KeyspaceSet)> {
        let (epoch, keyspaces) = ring.wanted_closed()?;
        let proposal = (base.raft.term(), epoch);
        // A new partition of a resharding gets the closed keyspaces from an old one.
        if self.proposed == proposal || !ring.partitioning().has(base.id) {
            return None;
        }
        cold_path();
        let is_new = epoch > base.store.closed().0;
        let may_propose =
            || base.accepts() && !base.batch.is_cut() && participant.locks().is_none();
        if is_new && !may_propose() {
            return None;
        }
        self.proposed = proposal;
        is_new.then_some((epoch, keyspaces))
    }
}

impl Base {
    /// What the ring should learn, once this leader has applied the attempt that is under way.
    pub(crate) fn closing_report(&self, ring: &Ring) -> Option<Change> {
        let closing = ring.closing().filter(|_| self.accepts())?;
        let (epoch, closed) = self.store.closed();
        (epoch == closing.since).then(|| {
            if closed.has(closing.keyspace) {
                Change::Ready(epoch, Participant::Source(self.id))
            } else {
                Change::EndClosing(epoch, Err(Failure::HasKeys))
            }
        })
    }
}

impl Replica {
    /// Proposes to close the keyspaces that the ring wants closed, and to open the others.
    #[inline]
    pub(in crate::replica) fn follow_closing(&mut self, context: &mut Context<'_>) {
        let due = self.closing.take_due(&self.base, &self.participant, context.ring);
        if let Some((epoch, keyspaces)) = due {
            self.propose_barrier(|entry| command::encode_close(epoch, keyspaces, entry), context);
        }
    }
}

/// The error for a read of a sealed store, or of a closed keyspace.
#[inline(always)]
pub(in crate::replica) fn refusal(request: &Request<'_>, store: &Store) -> Option<&'static str> {
    let Request { spec, keyspace, args, .. } = request;
    if store.is_sealed() && spec.scope != Scope::Changes {
        return Some(command::SEALED);
    }
    command::meets_closed(spec, *keyspace, args, store).then_some(command::CLOSED)
}
