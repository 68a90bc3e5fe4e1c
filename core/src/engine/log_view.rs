//! What a driver asks about the files of an engine between turns.

use crate::config::{Fsync, SyncedEnd};
use crate::engine::Engine;
use crate::event::Event;
use crate::wal::Padding;

impl Engine {
    /// Where the driver may write zeros ahead of the log. That pays only if each entry is synced.
    pub fn padding(&self) -> Padding {
        let config = &self.shared.config;
        let limit = if config.fsync == Fsync::Always { config.limits.segment_bytes } else { 0 };
        Padding::up_to(limit)
    }

    /// How far the log is synced. The driver may store that beside the log at any time, without a
    /// sync, for [`EngineConfig::synced_end`](crate::config::EngineConfig::synced_end). With
    /// `None`, an earlier value still holds.
    pub fn synced_end(&self) -> Option<SyncedEnd> {
        self.shared.wal.synced_end()
    }

    /// The same for a driver that stops, once it has carried out all writes and synced all files.
    pub fn final_synced_end(&self) -> Option<SyncedEnd> {
        self.shared.wal.end_after_sync()
    }

    /// The losses of salvaged replicas that wait for their ring. The engine reports such an event
    /// only once a ring shows that no other node can repair the replica.
    pub fn waiting_losses(&self) -> impl Iterator<Item = Event> {
        self.ring.salvaged().map(|(&partition, copy)| {
            let (entries, chunks) = copy.count_gaps(0);
            Event::LossAccepted { partition, entries, chunks }
        })
    }

    /// Whether the engine has accepted or repaired a loss, and its disk does not show that yet.
    /// The next start might have to accept that loss again.
    pub fn has_unsaved_loss(&self) -> bool {
        self.partitions.replicas().any(|replica| replica.loss().is_some())
            || self
                .partitions
                .iter()
                .any(|it| it.eventual.as_ref().is_some_and(|it| it.is_salvaged()))
            || (self.shared.config.salvages && self.ring.has_damaged_leftovers())
            || self.ring.is_saving_again(&self.shared.ring)
            || self.shared.wal.is_saving_repair()
    }
}
