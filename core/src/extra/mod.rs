//! The open extensions of closed types.
//!
//! Programs may build [`Outputs`](crate::Outputs) and
//! [`EngineConfig`](crate::config::EngineConfig) field by field, and match [`Event`](crate::Event)
//! in full, so these types cannot grow. Each has one extension here, which can. A driver that
//! ignores the extensions still works.

mod config;
mod event;
mod read;
mod synced_end;

use alloc::vec::Vec;

use crate::ids::ClientId;
use crate::time::WallTime;

pub use config::{ClientSettings, ExtraConfig, PubSubScope};
pub use event::{ExtraEvent, Flush, Rise};
pub use read::{DiskRead, ReadToken};
pub use synced_end::SyncedEnd;

/// The name of an entry of [`Server::settings`](crate::config::Server::settings) by which a driver
/// says that it runs in the place of `redis-server`. CONFIG SET then passes `appendonly`,
/// `protected-mode`, `save` and `stop-writes-on-bgsave-error` on to it.
pub const STANDALONE: &str = "driftless-standalone";

/// The outputs of a turn that [`Outputs`](crate::Outputs) has no field for. The engine keeps them
/// until its next turn: see [`Engine::extra_outputs`](crate::Engine::extra_outputs).
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ExtraOutputs {
    /// Further events.
    pub events: Vec<ExtraEvent>,
    /// The clients in [`Outputs::closes`](crate::Outputs::closes) that get an RDB file first. They
    /// have asked for it by SYNC.
    pub rdb_files: Vec<ClientId>,
    /// A read to carry out. There is none without [`ExtraConfig::reads_files`].
    pub read: Option<DiskRead>,
    /// The latest flush that a consensus replica has applied. No disk work of an earlier turn has
    /// removed a file that it takes to undo it.
    pub flush: Option<AppliedFlush>,
    /// What the client behind [`Outputs::shutdown`](crate::Outputs::shutdown) expects of a
    /// [`STANDALONE`] node.
    pub final_save: FinalSave,
}

/// Whether a node writes a dump before it obeys SHUTDOWN.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FinalSave {
    /// The client has said NOSAVE, or there are no save rules.
    #[default]
    Skipped,
    /// The client has said FORCE: the node stops even if the save fails.
    Tried,
    /// If the driver reports that the save has failed, the client gets the error.
    Required,
}

/// A FLUSHALL or FLUSHDB that a replica has applied, perhaps again after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AppliedFlush {
    /// When it was logged, by the wall clock of this node.
    pub at: WallTime,
    /// The last segment that may hold it.
    pub segment: u64,
}

impl AppliedFlush {
    /// A flush that needs the files of both, for as long as either does.
    #[must_use]
    pub fn covering(self, other: Option<Self>) -> Self {
        let Self { at, segment } = other.unwrap_or(self);
        Self { at: self.at.max(at), segment: self.segment.max(segment) }
    }
}

impl ExtraOutputs {
    /// Forgets the last turn.
    #[inline]
    pub(crate) fn clear(&mut self) {
        if !self.events.is_empty() {
            self.events = Vec::new();
        }
        self.rdb_files.clear();
        self.read = None;
        self.flush = None;
        self.final_save = FinalSave::Skipped;
    }
}
