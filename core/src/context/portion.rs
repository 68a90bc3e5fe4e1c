//! What one replica holds beside its keys, and its part of the engine's shares.

/// Bytes that a replica holds beside its keys.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Footprint {
    /// Entries in memory, or on their way to the disk.
    pub(crate) log: usize,
    /// Old values that its snapshot and its backups have not written yet.
    pub(crate) kept: usize,
    /// The keys of a snapshot on its way in.
    pub(crate) received: usize,
}

impl Footprint {
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            log: self.log + other.log,
            kept: self.kept + other.kept,
            received: self.received + other.received,
        }
    }
}

/// What each replica of an engine may hold until the next measurement. The default has no limits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Portion {
    /// The consensus replicas that share the memory of the node.
    pub(crate) replicas: u64,
    /// Bytes of entries that wait for a majority or the disk, before further writes wait.
    pub(crate) open_log: usize,
    /// Bytes of entries that a leader keeps for slow followers.
    pub(crate) kept_log: usize,
    /// Bytes of the empty buffer that a leader keeps for its next entry.
    pub(crate) spare_buffer: usize,
    /// Whether leaders may keep entries that no follower needs.
    pub(crate) keeps_spare_log: bool,
    /// Whether snapshots on their way in have used up the memory.
    pub(crate) lacks_snapshot_headroom: bool,
}

impl Default for Portion {
    fn default() -> Self {
        Self {
            replicas: 1,
            open_log: usize::MAX,
            kept_log: usize::MAX,
            spare_buffer: usize::MAX,
            keeps_spare_log: true,
            lacks_snapshot_headroom: false,
        }
    }
}
