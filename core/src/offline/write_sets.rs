//! Completes the transactions across partitions that the nodes were finishing when they stopped.

use core::cell::Cell;

use super::choice::choose_decisions;
use super::{Content, Keys, Survey, Verdict};
use crate::command::{Applied, Applying, Step, WriteSet};
use crate::ids::{NodeId, PartitionId};
use crate::resp::Reply;
use crate::ring::Ring;
use crate::store::{Locks, Store};

impl Keys {
    /// Applies the write set that partition 0 keeps for the locks of this partition. Returns false
    /// if there may be one, but the surveys lack it.
    pub fn finish_batch(
        &mut self,
        id: PartitionId,
        ring: &Ring,
        surveys: &[(NodeId, &Survey)],
    ) -> bool {
        let Content::Consensus(store, _) = &mut self.content else { return true };
        let Some(Locks { batch, .. }) = store.locks() else { return true };
        let choice = choose_decisions(ring, surveys);
        let decisions = choice.sources.first().and_then(|at| surveys[*at].1.decisions.as_ref());
        let write_set = decisions.map_or_default(|store| WriteSet::kept(store, id, batch));
        finish(store, &write_set);
        !write_set.is_empty() || choice.verdict == Verdict::Complete
    }
}

/// Ends the locks of a store with a write set.
pub(super) fn finish(store: &mut Store, write_set: &[u8]) {
    let Locks { batch, at: now, version, .. } = store.locks().expect("the piece is for them");
    let version = version.max(store.changes().last());
    let visited = &Cell::new(0);
    let applying = Applying { now, version, steps: usize::MAX, visited };
    let applied =
        Step::Finish(batch, WriteSet(write_set)).apply(applying, store, &mut Reply::nowhere());
    assert!(matches!(applied, Applied::Whole(_)), "there is no limit of steps");
}
