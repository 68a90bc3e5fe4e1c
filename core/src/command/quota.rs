//! The bound on what all writes in flight store beyond their arguments.
//!
//! A leader cannot know what a script or a STORE command will build. So each partition counts the
//! bytes that such writes have ever stored, and the leader gives each of them a [`Quota`]: the
//! count that it must not pass. Any number of writes in flight can have the same quota.
//!
//! **Invariant: the count follows from the log alone.** It is a sum of claims, in a hidden key. So
//! a write gets `OOM` on all replicas or on none.

use crate::bytes::Reader;
use crate::store::{BUILT, Store, Version};
use crate::time::WallTime;

/// The reply to a write for which a node has no memory.
pub(crate) const OOM: &str = "OOM command not allowed when used memory > 'maxmemory'.";
/// The same for a transaction.
pub(crate) const EXEC_OOM: &str = "EXECABORT Transaction discarded because of: OOM command not \
                                   allowed when used memory > 'maxmemory'.";

/// A write may store this many bytes more than it has, without being counted. So a small script
/// changes no count, and does not fail behind a large one.
const UNCOUNTED: usize = 256;

/// The value of [`Built::total`] that a write must not pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quota {
    /// With 0, not even the arguments of a script may be stored.
    pub(super) count: u64,
    /// Whether it holds for all growth. In release 0.3 it holds only for the commands that Redis
    /// refuses on a full node.
    pub(super) covers_all: bool,
}

impl Quota {
    /// Lets all writes that a store has not applied yet store `bytes` together.
    pub(crate) fn new(store: &Store, bytes: u64) -> Self {
        let count = if bytes == 0 { 0 } else { Built::of(store).total.saturating_add(bytes) };
        Self { count, covers_all: true }
    }

    /// What it leaves for an operation of this length.
    pub(super) fn headroom(self, length: usize, store: &Store) -> Grant {
        let counted = self.count.saturating_sub(Built::of(store).total).min(1 << 30) as usize;
        let bytes = if self.count == 0 { 0 } else { counted + length + UNCOUNTED };
        Grant { bytes, counted, covers_all: self.covers_all }
    }
}

/// The bytes that one write may store. No write runs without it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grant {
    pub(super) bytes: usize,
    /// The last of these bytes add to [`Built`].
    pub(super) counted: usize,
    /// See [`Quota::covers_all`].
    pub(super) covers_all: bool,
}

impl Grant {
    /// For a write whose growth was admitted before it got here: by the node of its client, or in
    /// the draft of its transaction.
    pub(crate) const ADMITTED: Self = Self { bytes: usize::MAX, counted: 0, covers_all: false };

    /// For a write that only this node runs, so that it needs no count in a log.
    pub(crate) fn of_node(bytes: usize) -> Self {
        Self { bytes, counted: 0, covers_all: true }
    }
}

/// What the writes with a quota have stored in a partition.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Built {
    total: u64,
    /// The bytes of the last write that was counted, its time and its version.
    pub(crate) last: u64,
    pub(crate) at: WallTime,
    pub(crate) version: Version,
}

impl Built {
    pub(crate) fn of(store: &Store) -> Self {
        let read = store.get(BUILT).and_then(|value| {
            let mut reader = Reader::new(value.text().ok()?.whole()?);
            let total = reader.u64().ok()?;
            let last = reader.u64().ok()?;
            let at = reader.u64().ok()?;
            Some(Self { total, last, at: WallTime(at), version: value.version })
        });
        read.unwrap_or_default()
    }

    /// Counts the bytes of a write.
    #[cold]
    pub(super) fn add(bytes: u64, now: WallTime, version: Version, store: &mut Store) {
        let value = [Self::of(store).total.saturating_add(bytes), bytes, now.0];
        store.set_unlisted(BUILT, value.map(u64::to_le_bytes).as_flattened(), version);
    }
}
