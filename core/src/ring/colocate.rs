//! The setting `colocate`. New partitions take their list of prefixes from it.
//!
//! **Invariant: once a ring is founded, no partition changes its list.** So a node with an old ring
//! sends a key to its partition or to a sealed one.

use alloc::format;
use alloc::string::String;

use super::{Level, Ring};
use crate::ids::{Epoch, PartitionId};
use crate::placement::Colocation;

/// The name of the setting.
pub(super) const COLOCATE: &str = "colocate";

impl Ring {
    /// The first ring of a cluster that begins without keys. It colocates these prefixes, if all
    /// founders know that setting. With a founder of release 0.3, [`Colocation::QUEUES`] replaces
    /// [`Colocation::QUEUES_0_4`].
    #[must_use]
    pub fn with_colocation(self, colocation: Colocation) -> Self {
        assert_eq!(self.epoch, Epoch(0), "an existing cluster changes only by command");
        Self { colocation, ..self }
    }

    /// The prefixes that the setting asks for. [`Ring::partitioning`] has those in force.
    pub fn wanted_colocation(&self) -> &Colocation {
        &self.colocation
    }

    /// Whether the partitions that serve have another list than the setting.
    pub(crate) fn awaits_colocation(&self) -> bool {
        self.partitioning.colocating(self.colocation) != self.partitioning
    }

    pub(super) fn set_colocation(&mut self, value: &str) -> Result<(), String> {
        if self.level < Level::RELEASE_0_3 {
            return Err(format!("{COLOCATE} needs `driftless ring upgrade` first"));
        }
        let list = Colocation::parse_with(value, &default_at(self.level))?;
        let present = self.partitioning;
        let has_ids = self.next_partitioning(present.partitions()).is_some();
        if present.colocating(list) != present && !has_ids {
            let max = PartitionId::MAX.0;
            return Err(format!("a cluster can create only {max} partitions in its life"));
        }
        self.colocation = list;
        self.given_up = None;
        self.epoch.0 += 1;
        Ok(())
    }

    /// Raises the level. An upgraded cluster gets the list of new clusters if that moves no key,
    /// and its operator has chosen no other.
    pub(super) fn raise(&mut self, level: Level) {
        let is_free = self.partitioning.partitions() == 1 && self.reshard.is_none();
        let is_chosen =
            self.level >= Level::RELEASE_0_3 && self.colocation != default_at(self.level);
        if is_free && !is_chosen && level >= Level::RELEASE_0_3 {
            self.colocation = default_at(level);
        }
        self.level = level;
    }
}

/// The list of a cluster that is founded at this level.
pub(super) fn default_at(level: Level) -> Colocation {
    match level {
        _ if level >= Level::RELEASE_0_4 => Colocation::QUEUES_0_4,
        _ if level >= Level::RELEASE_0_3 => Colocation::QUEUES,
        _ => Colocation::NONE,
    }
}
