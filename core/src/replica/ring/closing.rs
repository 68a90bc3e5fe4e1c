//! A consensus replica's part in the change of a keyspace's kind: it closes the keyspace, or opens
//! it again.

use core::hint::cold_path;

use crate::command::{self, Scope};
use crate::context::{Context, Request};
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::ring::{Change, Failure, Participant, Ring};
use crate::store::Store;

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
        let Some((epoch, keyspaces)) = context.ring.wanted_closed() else { return };
        let proposal = (self.base.raft.term(), epoch);
        // A new partition of a resharding gets the closed keyspaces from an old one.
        if self.close_proposed == proposal || !context.ring.partitioning().has(self.base.id) {
            return;
        }
        cold_path();
        if epoch > self.base.store.closed().0 {
            if !self.base.accepts()
                || self.base.batch.is_cut()
                || self.participant.locks().is_some()
            {
                return;
            }
            self.propose_barrier(|entry| command::encode_close(epoch, keyspaces, entry), context);
        }
        self.close_proposed = proposal;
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
