//! The marker of a migration from another server, which `driftless follow` sets and removes.
//!
//! **Invariant: while the ring of an engine marks a migration, that engine admits a write of
//! another client than the follower only under [`Migration::Written`].** So as long as the ring has
//! any other marker, all keys are copies, and the follower may delete them.
//!
//! An engine follows a ring only once that is on its disk, so a restart keeps the marker.

use alloc::format;
use alloc::string::String;

use super::{Level, Ring};

/// The name of the setting.
pub(crate) const MIGRATION: &str = "migration";

/// Who may write while a follower copies keys into the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Migration {
    /// No migration is in progress.
    None,
    /// Other clients may write, and none has.
    Open,
    /// Other clients may have written.
    Written,
    /// Other clients are refused, and none has written.
    ReadOnly,
}

impl Migration {
    pub(super) const ALL: [Self; 4] = [Self::None, Self::Open, Self::Written, Self::ReadOnly];

    /// The value of the setting.
    pub(crate) fn name(self) -> &'static str {
        ["none", "open", "written", "read-only"][self as usize]
    }

    /// The marker after a request for another one. An engine's report of a write may come late, so
    /// it counts only while the migration is open. Only the end of the migration takes it back.
    fn after(self, wanted: Self) -> Self {
        match (self, wanted) {
            (_, Self::None) | (Self::Open, _) => wanted,
            (Self::Written, _) | (_, Self::Written) => self,
            (Self::None | Self::ReadOnly, _) => wanted,
        }
    }

    /// A sentence for operators.
    pub(super) fn advice(self) -> Option<String> {
        let state = match self {
            Self::None => return None,
            Self::Open => "copied keys do not expire",
            Self::Written => "copied keys do not expire, and other clients may have written",
            Self::ReadOnly => "clients cannot write",
        };
        Some(format!(
            "a migration is unfinished, so {state}: cut over with `driftless follow --finish`"
        ))
    }
}

impl Ring {
    /// The marker of a migration from another server.
    #[inline]
    pub fn migration(&self) -> Migration {
        self.migration
    }

    pub(super) fn set_migration(&mut self, value: &str) -> Result<(), String> {
        let wanted = Migration::ALL.into_iter().find(|it| it.name() == value);
        let wanted = wanted.ok_or("migration must be none, open, written or read-only")?;
        let next = self.migration.after(wanted);
        if next == self.migration {
            return Ok(());
        }
        if self.level < Level::RELEASE_0_4 {
            return Err(format!("{MIGRATION} needs `driftless ring upgrade` first"));
        }
        self.migration = next;
        self.epoch.0 += 1;
        Ok(())
    }
}
