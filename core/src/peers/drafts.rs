//! The drafts of an engine that need another thread.
//!
//! There, a draft cannot see what the others build, so each may use the whole limit of its batch.
//!
//! **Invariant: drafts run there side by side only if the engine has room for all their limits.**

use alloc::collections::BTreeSet;

use crate::ids::PartitionId;

/// Lets long drafts take turns.
#[derive(Debug, Default)]
pub(crate) struct LongDrafts {
    running: usize,
    waiting: BTreeSet<PartitionId>,
}

impl LongDrafts {
    /// Whether a draft that builds up to `max` bytes may leave now. If not, its partition waits.
    pub(crate) fn admit(&mut self, partition: PartitionId, max: usize, headroom: usize) -> bool {
        let fits = self.running == 0 || (self.running + 1).saturating_mul(max) <= headroom;
        if fits {
            self.running += 1;
        } else {
            self.waiting.insert(partition);
        }
        fits
    }

    /// A draft is back. Returns the partitions that should ask again.
    pub(crate) fn end(&mut self) -> BTreeSet<PartitionId> {
        self.running = self.running.checked_sub(1).expect("it was admitted");
        core::mem::take(&mut self.waiting)
    }
}
