//! Counters over all replicas of an engine. A plain sum would fall when a replica leaves.

use super::{PartitionFacts, ReplicaFacts};

/// The terms and entries of the replicas that an engine holds, or has held since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// Sum of their terms.
    pub terms: u64,
    /// Sum of their committed entries.
    pub committed: u64,
}

impl Progress {
    /// Adds the progress of each replica between two lists of partitions, which are in order.
    pub(super) fn advanced(mut self, before: &[PartitionFacts], now: &[PartitionFacts]) -> Self {
        let place =
            |replica: Option<ReplicaFacts>| replica.map_or((0, 0), |it| (it.term, it.commit));
        for facts in now {
            let at = before.binary_search_by_key(&facts.partition, |before| before.partition);
            let (old, new) =
                (place(at.ok().and_then(|at| before[at].replica)), place(facts.replica));
            self.terms += new.0.saturating_sub(old.0);
            self.committed += new.1.saturating_sub(old.1);
        }
        self
    }
}
