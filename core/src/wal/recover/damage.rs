//! The last step of a recovery: which damage is new, and which files it leaves without use.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::{Mode, WalRecovery};
use crate::event::Event;
use crate::ids::PartitionId;
use crate::outputs::FileId;
use crate::wal::record::{Hole, Position};
use crate::wal::replay::PartitionReplay;

impl WalRecovery {
    /// Adds new holes to the known ones. Returns whether there are any.
    fn add_new_holes(&mut self) -> bool {
        let oldest = self.known.oldest;
        let there = |number| self.segments.iter().any(|segment| segment.0 == number);
        if oldest > 0 && !there(oldest) {
            self.found_holes.push(Hole { segment: oldest, from: 0, to: u64::MAX });
        }
        // No later header lists the newest segment, so only the synced end shows its loss.
        let newest = self.synced_end.map(|end| end.segment);
        if let Some(segment) = newest.filter(|it| *it > self.last_header.0 && !there(*it)) {
            self.found_holes.push(Hole { segment, from: 0, to: u64::MAX });
        }
        for (&segment, &to) in &self.ends {
            if segment >= oldest && !self.replayed.contains(&segment) {
                self.found_holes.push(Hole { segment, from: 0, to });
            }
        }
        // A boot may not find all known holes: the header that lists a hole may itself be in a
        // hole.
        let known = &mut self.known.holes;
        let listed = self.listed_holes.iter().filter(|hole| !hole.is_within(known)).copied();
        let listed: Vec<Hole> = listed.collect();
        known.extend(listed);
        known.retain(|hole| hole.segment >= oldest);
        let is_new = |hole: &&Hole| hole.segment >= oldest && !hole.is_within(known);
        let new_holes: Vec<Hole> = self.found_holes.iter().filter(is_new).copied().collect();
        known.extend_from_slice(&new_holes);
        for hole in &new_holes {
            let file = FileId::Segment(hole.segment);
            self.events.push(Event::Damaged { file, offset: hole.from });
        }
        // Snapshots without a log mean that the log was lost.
        let no_log = self.replayed.is_empty() && !self.snapshots.is_empty();
        if no_log && let Some(&file) = self.snapshots.first() {
            self.events.push(Event::Damaged { file, offset: 0 });
        }
        !new_holes.is_empty() || no_log
    }

    /// Applies damage to the partitions. Returns whether there is new damage.
    pub(super) fn apply_damage(&mut self) -> bool {
        assert!(self.mode != Mode::HardStates, "damage is assessed with entries and snapshots");
        assert!(self.wants().is_none(), "all wanted files were fed");
        let new_damage = self.add_new_holes();
        self.scans.retain(&self.replayed);
        let now = Position { segment: self.next_number(), offset: 0 };
        for (&id, replay) in &mut self.partitions {
            replay.damaged |= new_damage;
            // The next start needs the record of a lost ring to know that it has only copies.
            if id != PartitionId::RING_COPY {
                replay.drop_without_snapshot(now);
            }
            replay.entries.retain(|entry| entry.position.segment >= self.known.oldest);
        }
        new_damage
    }

    /// Snapshot files without a record. Unreadable snapshots with a record are kept for manual
    /// repair.
    pub(super) fn orphans(&self) -> impl Iterator<Item = FileId> {
        let files = |(partition, replay): (&PartitionId, &PartitionReplay)| {
            Some(replay.snapshot?.file_id(*partition))
        };
        let named: BTreeSet<FileId> = self.partitions.iter().filter_map(files).collect();
        // Until a repair, a damaged snapshot may be the last copy of its keys.
        let waits = |id| self.partitions.get(&id).is_some_and(PartitionReplay::lacks_snapshot);
        let stays = move |it| matches!(it, FileId::Snapshot { partition, .. } if waits(partition));
        self.snapshots.iter().copied().filter(move |file| !named.contains(file) && !stays(*file))
    }
}
