//! Which commits a leader reports to its followers at once.
//!
//! Followers can apply the writes of clients a few milliseconds later. But they act on the entries
//! of Raft, and each node reads the ring and the users from its own replica.

use crate::entry::Kind;
use crate::ids::{Keyspace, PartitionId};
use crate::replica::base::Base;

#[derive(Debug, Default)]
pub(super) struct Urgency {
    /// The digest of the ring or of the users, after the last entry that was judged.
    digest: u128,
}

impl Urgency {
    /// Whether the entry that a leader has just applied is urgent.
    #[inline]
    pub(super) fn judge(&mut self, kind: Kind, base: &Base) -> bool {
        let shared = if base.id == PartitionId::RING { Keyspace(0) } else { Keyspace::USERS };
        let digest = base.store.digest_of(shared);
        let has_changed = core::mem::replace(&mut self.digest, digest) != digest;
        has_changed || kind != Kind::Batch
    }
}
