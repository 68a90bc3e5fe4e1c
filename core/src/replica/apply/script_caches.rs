//! Sizes the script caches of a partition. Each partition has a copy of each text, so the leader
//! splits a part of the smallest node's memory among the replicas of a node.

use crate::command::spec::category::{SCRIPTING, STREAM};
use crate::command::{Scope, Spec};
use crate::context::Context;
use crate::ids::{PartitionId, Term};
use crate::store::Store;

/// The texts of EVAL take this part of `maxmemory`, and so do those of SCRIPT LOAD.
const MEMORY_PART: u64 = 16;
/// The least size has room for the scripts of a usual application.
const MIN_BYTES: u64 = 64 << 10;
const MAX_BYTES: u64 = 16 << 20;

/// The size that a leader has last proposed, and its term then.
#[derive(Debug, Default)]
pub(in crate::replica) struct Retention(Option<(Term, u32)>);

impl Retention {
    /// Whether a write may depend on [`Store::retention`].
    #[inline]
    pub(in crate::replica) fn concerns(spec: &Spec) -> bool {
        spec.categories & (SCRIPTING | STREAM) != 0 || spec.scope == Scope::Exec
    }

    /// The size that the leader has to propose now, if the log has another.
    pub(in crate::replica) fn news(
        &mut self,
        id: PartitionId,
        term: Term,
        replicas: u64,
        store: &Store,
        Context { ring, peers, accounts, .. }: &Context<'_>,
    ) -> Option<u32> {
        accounts.budget().process().filter(|_| ring.has(id))?;
        let headrooms = ring.row(id).nodes().filter_map(|node| peers.headrooms.of(node));
        let memory = headrooms.map(|headroom| headroom.memory).min()?;
        let bytes = (memory / MEMORY_PART / replicas).clamp(MIN_BYTES, MAX_BYTES) as u32;
        let proposed = self.0.filter(|(then, _)| *then == term).map(|(_, bytes)| bytes);
        (proposed.or_else(|| store.retention()) != Some(bytes)).then(|| {
            self.0 = Some((term, bytes));
            bytes
        })
    }
}
