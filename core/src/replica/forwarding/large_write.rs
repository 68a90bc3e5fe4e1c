//! What other writes do while the log is in the middle of a large one.
//!
//! They wait, and keep their patience for as long as that write advances. Another large write is
//! not even sent. The leader would refuse it, but only once it has all of it. So both nodes would
//! hold a further copy just when they need the memory for the other write.
//!
//! **Invariant: each try waits for at most one batch.** So a stream of them starves no node.

use crate::config::Flaw;
use crate::context::Context;
use crate::ids::Index;
use crate::replica::Replica;

/// The bytes of [`Fate::Busy`](crate::message::Fate::Busy) while a large write advances. Nodes
/// without a replica have no other way to tell. Earlier releases ignore them.
pub(super) const AT_WORK: &[u8] = &[1];

/// Whether a large write is under way, and its parts are being committed.
#[inline]
pub(super) fn advances(replica: &Replica, context: &Context<'_>) -> bool {
    if !replica.has_large_batch() || Flaw::LargeWriteEndsPatience.active(context.flaw) {
        return false;
    }
    let raft = &replica.raft;
    let now = context.now.mono;
    let patience = context.config.timing.patience;
    raft.commits(now, patience) && (raft.leads() || raft.commit_age(now) < patience)
}

/// The batch for which the next command of an outbox waits.
#[derive(Debug, Default)]
pub(super) struct AwaitedBatch(Option<Index>);

impl AwaitedBatch {
    /// Whether a command of this size has to wait, as far as the replica here can tell.
    #[inline]
    pub(super) fn holds(
        &mut self,
        bytes: usize,
        replica: Option<&Replica>,
        context: &Context<'_>,
    ) -> bool {
        let open = replica
            .filter(|_| bytes > context.link_share())
            .and_then(|it| it.applying.open_batch());
        self.0 = open.filter(|open| self.0.is_none_or(|awaited| awaited == *open));
        self.0.is_some()
    }
}
