//! A consensus replica's part in the change of a keyspace's kind: it closes the keyspace, or opens
//! it again.

use core::hint::cold_path;

use crate::command;
use crate::context::Context;
use crate::replica::Replica;
use crate::ring::{Change, Failure, Participant, Ring};

impl Replica {
    /// Proposes to close the keyspaces that the ring wants closed, and to open the others.
    #[inline]
    pub(super) fn follow_closing(&mut self, context: &mut Context<'_>) {
        let Some((epoch, keyspaces)) = context.ring.wanted_closed() else { return };
        let proposal = (self.raft.term(), epoch);
        // A new partition of a resharding gets the closed keyspaces from an old one.
        if self.close_proposed == proposal || !context.ring.partitioning().has(self.id) {
            return;
        }
        cold_path();
        if epoch > self.store.closed().0 {
            if !self.accepts() || self.batch.is_cut() {
                return;
            }
            self.propose_barrier(|entry| command::encode_close(epoch, keyspaces, entry), context);
        }
        self.close_proposed = proposal;
    }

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
