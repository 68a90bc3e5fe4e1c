//! The facts about the eventual replicas of an engine, and their section of INFO.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt::{self, Write as _};

use crate::command::connection::Facts;
use crate::ids::PartitionId;

/// Counters of the eventual replicas of an engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventualCounts {
    /// Rounds of anti-entropy: summaries that other replicas have sent.
    pub rounds: u64,
    /// Rounds that needed a comparison.
    pub comparisons: u64,
    /// Comparisons that have repaired a difference: see [`crate::Event::Mismatch`].
    pub mismatches: u64,
    /// Records that comparisons have added.
    pub added: u64,
    /// Records that comparisons have removed.
    pub removed: u64,
    /// Bytes of the requests and chunks of these comparisons.
    pub bytes: u64,
    /// How often this node began to stand in for a partition.
    pub stand_ins: u64,
    /// Replicas that have handed their records over, and are gone.
    pub handovers: u64,
    /// Tombstones that were swept.
    pub swept: u64,
    /// Sweeps that could not wait for all peers.
    pub early_sweeps: u64,
}

impl EventualCounts {
    /// The counters with their names in INFO, behind `eventual_`.
    pub fn named(&self) -> [(&'static str, u64); 10] {
        [
            ("rounds", self.rounds),
            ("comparisons", self.comparisons),
            ("mismatches", self.mismatches),
            ("records_added", self.added),
            ("records_removed", self.removed),
            ("compared_bytes", self.bytes),
            ("stand_ins", self.stand_ins),
            ("handovers", self.handovers),
            ("tombstones_swept", self.swept),
            ("early_sweeps", self.early_sweeps),
        ]
    }
}

/// The facts about an eventual replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventualFacts {
    /// Its partition.
    pub partition: PartitionId,
    /// Its state.
    pub state: EventualState,
    /// The digest of its records. Replicas with equal digests have converged.
    pub digest: u64,
    /// Its records, tombstones included.
    pub records: u64,
    /// Its tombstones.
    pub tombstones: u64,
}

/// The state of an eventual replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventualState {
    /// It lacks the records of a filled replica, so its node forwards commands.
    Filling,
    /// It serves.
    Filled,
    /// It hands its records over, and is deleted then.
    Leaving,
}

impl EventualState {
    /// All states.
    pub const ALL: [Self; 3] = [Self::Filling, Self::Filled, Self::Leaving];

    /// Its name in INFO and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Filling => "filling",
            Self::Filled => "filled",
            Self::Leaving => "leaving",
        }
    }
}

/// Writes the section of INFO. It is empty in a cluster without eventual keyspaces.
pub(super) fn section(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    if facts.eventual_keyspaces.is_empty() {
        return Ok(());
    }
    let keyspaces: Vec<_> = facts.eventual_keyspaces.iter().map(|it| it.0.to_string()).collect();
    write!(out, "eventual_keyspaces:{}\r\n", keyspaces.join(","))?;
    for (name, count) in facts.eventual_counts.named() {
        write!(out, "eventual_{name}:{count}\r\n")?;
    }
    write!(out, "eventual_replicas:{}\r\n", facts.eventual.len())?;
    for EventualFacts { partition, state, digest, records, tombstones } in &facts.eventual {
        write!(out, "partition{}:state={},digest={digest:016x},", partition.0, state.name())?;
        write!(out, "records={records},tombstones={tombstones}\r\n")?;
    }
    Ok(())
}
