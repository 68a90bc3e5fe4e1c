//! Answers CHANGES for clients that watch keys. Applied changes are final, so any replica can
//! return them. Only the leader knows the present end of the history.

use crate::command::{ChangesOptions, Scope};
use crate::context::{Context, Request};
use crate::ids::{Index, PartitionId};
use crate::replica::Replica;
use crate::replica::read::reads::Found;
use crate::resp::Args;
use crate::store::{Store, Version};

/// The shortest history that is of use.
pub(in crate::replica) const MIN_BYTES: usize = 4 << 10;

/// How long the history of changes in the store may grow.
#[derive(Debug)]
pub(crate) struct History {
    /// Its usual size, or 0 if no changes are kept.
    bytes: usize,
    /// Bytes that it may take at most, and so may the log of a follower.
    spare_bytes: usize,
}

impl History {
    pub(in crate::replica) fn new(bytes: usize, spare_bytes: usize) -> Self {
        Self { bytes, spare_bytes }
    }

    /// Bytes that the log of a follower may take at most.
    pub(in crate::replica) fn spare_bytes(&self) -> usize {
        self.spare_bytes
    }

    /// Begins the history at `index`, the last entry applied to the store.
    pub(in crate::replica) fn begin(&self, index: Index, store: &mut Store) {
        remember_after(index, self.bytes, store);
        store.limit_changes(self.spare_bytes.max(MIN_BYTES));
    }

    /// Limits the history, and the log that this replica keeps as a follower.
    pub(crate) fn limit_spare_memory(&mut self, bytes: usize, store: &mut Store) {
        if core::mem::replace(&mut self.spare_bytes, bytes) != bytes {
            store.limit_changes(bytes.max(MIN_BYTES));
        }
    }
}

/// The partition that CHANGES names.
pub(crate) fn partition_of_changes(args: &Args<'_>) -> Option<PartitionId> {
    core::str::from_utf8(args.at(1)).ok()?.parse().ok().filter(|id| *id > 0).map(PartitionId)
}

/// Whether any replica may answer at once: the command names a version from an earlier reply.
pub(crate) fn anyone_tells(request: &Request<'_>) -> bool {
    request.spec.scope == Scope::Changes
        && ChangesOptions::parse(&request.args).is_ok_and(|options| options.after.is_some())
}

/// The version of operation `place` of the entry at `index`.
pub(in crate::replica) fn version_of(index: Index, place: u32) -> Version {
    Version(index.0 << 16 | u64::from(place))
}

/// The entry of a version.
pub(in crate::replica) fn index_of(version: Version) -> Index {
    Index(version.0 >> 16)
}

impl Replica {
    /// Answers CHANGES from the state applied here, also without leading.
    pub(crate) fn tell_changes(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        let told = self.reply_from_applied(request, context);
        assert!(told, "changes do not wait for any clock");
    }

    /// Answers a read from the state applied here, also without leading. Returns false if a key has
    /// expired by the log clock here but not by the applied stamp. Then only the leader can answer.
    pub(crate) fn reply_from_applied(
        &mut self,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        // The leader answers long commands.
        let Found::ForwardReply(found, lookups) = self.look(request, None, context) else {
            return false;
        };
        context.reply_to_read(self.base.id, request.origin, &found, lookups);
        *context.scratch = found;
        true
    }
}

/// Lets a store remember about `bytes` of the changes after the entry at `index`.
pub(in crate::replica) fn remember_after(index: Index, bytes: usize, store: &mut Store) {
    let max = if bytes == 0 { 0 } else { bytes.max(MIN_BYTES) };
    store.remember_changes(max, version_of(index, 0xFFFF));
}
