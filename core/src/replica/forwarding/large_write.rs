//! Holds a large write back while the log is in the middle of another one.
//!
//! The leader would refuse it, but only once it has all of it. So both nodes would hold a further
//! copy just when they need the memory for the other write.
//!
//! **Invariant: each try waits for at most one batch.** So a stream of them starves no node.

use crate::context::Context;
use crate::ids::Index;
use crate::replica::Replica;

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
