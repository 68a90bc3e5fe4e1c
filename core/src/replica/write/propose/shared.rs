//! Operations that may be too long to copy within a turn. They reach the entry of their batch part
//! by part, as it is proposed.
//!
//! **Invariant: no other operation joins a batch that has uncopied bytes**, because it is cut.

use super::{Batch, BatchWaiter, ENOUGH};
use crate::config::EngineConfig;
use crate::context::Origin;
use crate::entry::{self, Forwarded, Kind};
use crate::replica::Replica;
use crate::resp::Proto;
use crate::rope::Rope;
use crate::time::Stamp;

impl Batch {
    /// Like [`Batch::push`]. [`Replica::settle_shared`] must follow the last such operation.
    pub(in crate::replica) fn push_shared(
        &mut self,
        (origin, proto): (Origin, Proto),
        forwarded: Option<Forwarded>,
        operation: &Rope,
    ) {
        assert!(!self.is_cut(), "no operation joins a batch that is being proposed");
        if self.waiters.is_empty() {
            entry::begin(&mut self.entry, Kind::Batch, Stamp(0));
        }
        entry::begin_operation(self.shared.tail(), forwarded);
        self.shared.fill(operation);
        self.waiters.push(BatchWaiter { origin, proto, local: false });
    }

    /// Copies `max` further bytes into the entry, or all that are left.
    #[inline]
    pub(in crate::replica) fn copy_shared(&mut self, mut max: usize) {
        while max > 0 && !self.shared.is_empty() {
            self.entry.reserve(self.shared.len());
            let part = self.shared.pop_front(max);
            self.entry.extend_from_slice(&part);
            max -= part.len();
        }
    }
}

impl Replica {
    /// Copies short operations at once, and cuts the batch for long ones.
    pub(in crate::replica) fn settle_shared(&mut self, config: &EngineConfig) {
        let max = config.limits.entry_bytes;
        if self.base.batch.shared.len() > max.max(ENOUGH.within(&config.limits)) {
            self.cut_batch(max);
        } else {
            self.base.batch.copy_shared(usize::MAX);
        }
    }
}
