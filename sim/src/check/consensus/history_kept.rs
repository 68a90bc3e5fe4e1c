//! **`HistoryKept`**: a disk never loses a write that its replica has known to be committed, unless
//! a fault takes it or the files are set aside. No replica mixes two histories, and a partition
//! does not serve while two of its replicas have different ones.
//!
//! This holds even after old copies of disks have elected a leader, when no other checker of
//! consensus does. It follows the keys `h0` to `h63`, which a story writes once and never deletes.
//!
//! Finds: `CommitNotNoted`, `WitnessGivesWay`, `SnapshotHidesHistory`, `SecondHistoryServes`.

use std::collections::{BTreeMap, VecDeque};

use driftless_core::{Engine, Event, Index, Key, Keyspace, PartitionId, ReplicaView, Role};

use crate::hardware::queue::{SECOND, Time};

/// The name in violations.
pub(crate) const NAME: &str = "HistoryKept";

/// The time within which a replica has its commit index on disk.
const NOTED_WITHIN: Time = SECOND;

/// Some of the keys, one bit each.
type Keys = u64;

/// The checker.
#[derive(Debug, Default)]
pub(crate) struct HistoryKept {
    /// By node: the keys that its disk must have, and those of the copy of its disk.
    disks: BTreeMap<usize, Keys>,
    copies: BTreeMap<usize, Keys>,
    running: BTreeMap<(usize, PartitionId), Running>,
    /// By key: what a leader had in the partition when it applied that write. A write that was sent
    /// again may be in both histories.
    pasts: BTreeMap<u32, Vec<Keys>>,
}

/// A replica in one process.
#[derive(Debug, Default)]
struct Running {
    applied: Option<Index>,
    keys: Keys,
    /// The keys that are set aside, so that it may lose them.
    aside: Keys,
    /// Its keys since each time, until they count as being on the disk.
    unnoted: VecDeque<(Time, Keys)>,
}

fn name_of(key: u32) -> String {
    format!("h{key}")
}

fn each(keys: Keys) -> impl Iterator<Item = u32> {
    (0..Keys::BITS).filter(move |key| keys >> key & 1 == 1)
}

fn keys_where(is_wanted: impl Fn(&[u8]) -> bool) -> Keys {
    each(Keys::MAX).filter(|key| is_wanted(name_of(*key).as_bytes())).map(|key| 1 << key).sum()
}

fn keys_of(view: &ReplicaView<'_>) -> Keys {
    keys_where(|name| view.store().get(Key { keyspace: Keyspace(0), name }).is_some())
}

impl HistoryKept {
    /// Judges an engine after its turn.
    pub(crate) fn after_turn(
        &mut self,
        now: Time,
        node: usize,
        engine: &Engine,
        events: &[Event],
    ) -> Result<(), String> {
        let disk = self.disks.entry(node).or_default();
        let sets_aside = events.iter().any(|event| matches!(event, Event::SetsAside { .. }));
        for event in events {
            if let Event::ReplicaDeleted { partition } = *event {
                let replica = self.running.remove(&(node, partition)).unwrap_or_default();
                *disk &= !replica.keys;
                // After a resharding, the other copies are in other partitions.
                let kept = self.running.values().fold(replica.aside, |all, other| all | other.keys);
                if let Some(key) = each(replica.keys & !kept).next().filter(|_| !sets_aside) {
                    return Err(format!(
                        "node {} deletes the last copy of {}",
                        node + 1,
                        name_of(key)
                    ));
                }
            }
        }
        for view in engine.partitions().filter_map(|id| engine.view(id)) {
            let who = || format!("partition {}, node {}", view.partition.0, node + 1);
            let replica = self.running.entry((node, view.partition)).or_default();
            let is_installed = |event: &Event| matches!(event, Event::SnapshotInstalled { partition, .. } if *partition == view.partition);
            if sets_aside {
                replica.aside = replica.keys;
            }
            let has_changed =
                replica.applied != Some(view.applied) || events.iter().any(is_installed);
            if has_changed && view.applied == view.commit {
                let partitioning = engine.ring().partitioning();
                let own = keys_where(|name| partitioning.partition_of(name) == view.partition);
                let keys = keys_of(&view);
                let lost = (replica.keys | (*disk & own)) & !keys;
                if let Some(key) = each(lost & !replica.aside).next() {
                    return Err(format!("{}: has lost the key {}", who(), name_of(key)));
                }
                if lost != 0 {
                    *disk &= !lost;
                    replica.unnoted.clear();
                }
                for key in each(keys & !replica.keys) {
                    let pasts = self.pasts.entry(key).or_default();
                    if view.role == Role::Leader {
                        pasts.push(replica.keys);
                    }
                    if !pasts.is_empty() && pasts.iter().all(|past| past & !keys != 0) {
                        return Err(format!("{}: has {} without its past", who(), name_of(key)));
                    }
                }
                replica.applied = Some(view.applied);
                replica.keys = keys;
                replica.unnoted.push_back((now, keys));
            }
            let is_noted = |(since, _): &mut (Time, Keys)| *since + NOTED_WITHIN <= now;
            while let Some((_, keys)) = replica.unnoted.pop_front_if(is_noted) {
                *disk |= keys;
            }
        }
        Ok(())
    }

    /// A process starts. What the last one has set aside is no longer owed.
    pub(crate) fn started(&mut self, node: usize) {
        for (_, replica) in self.running.extract_if(.., |(of, _), _| *of == node) {
            *self.disks.entry(node).or_default() &= !replica.aside;
        }
    }

    /// The disk of a node is copied.
    pub(crate) fn copied(&mut self, node: usize) {
        let replicas = self.running.iter().filter(|((of, _), _)| *of == node);
        let aside = replicas.fold(0, |all, (_, replica)| all | replica.aside);
        self.copies.insert(node, self.disks.get(&node).copied().unwrap_or(0) & !aside);
    }

    /// A stopped node gets the copy of its disk. With `swaps`, the disk becomes the copy.
    pub(crate) fn put_back(&mut self, node: usize, swaps: bool) {
        self.started(node);
        let copy = self.copies.get(&node).copied().unwrap_or(0);
        if swaps {
            self.copied(node);
        }
        self.disks.insert(node, copy);
    }

    /// A fault has damaged or emptied the disk of a node.
    pub(crate) fn harmed(&mut self, node: usize) {
        self.disks.remove(&node);
    }
}

/// Judges all replicas of a partition, which have been in touch for some seconds.
pub(crate) fn judge_stop(replicas: &[ReplicaView<'_>]) -> Result<(), String> {
    let Some(leader) = replicas.iter().find(|view| view.serves) else { return Ok(()) };
    let generation = |view: &ReplicaView<'_>| view.term_of_last_entry().generation();
    let rivals = replicas.iter().filter(|view| generation(view) == generation(leader));
    let lacking = rivals.fold(0, |all, view| all | keys_of(view)) & !keys_of(leader);
    each(lacking).next().map_or(Ok(()), |key| {
        let partition = leader.partition.0;
        Err(format!("partition {partition} serves without {}, which a replica has", name_of(key)))
    })
}
