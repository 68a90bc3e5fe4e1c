//! Resharding, as the ring records it: new partitions get copies of all keys, then replace the old
//! ones at once. The ring is the coordinator of this two-phase commit.
//!
//! **Invariant: the ring switches only after every old partition is sealed and wholly copied. Only
//! a later ring without the switch ends a seal.**

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Level, Ring, Row};
use crate::ids::{Epoch, NodeId, PartitionId};
use crate::placement::{Partitioning, SLOTS};
use crate::time::Span;

/// With `partitions auto`: the fewest partitions, and the fewest that a node leads after a
/// resharding.
const MIN_PARTITIONS: u32 = 16;
const MIN_LED: u32 = 5;
/// The limit of the first pause, and how often it may double.
const FIRST_PAUSE: Span = Span::millis(2_000);
pub(super) const MAX_DOUBLINGS: u8 = 3;

/// A change of the number of partitions that is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reshard {
    /// The new partitions.
    pub to: Partitioning,
    /// How far it is.
    pub phase: Phase,
    /// The epoch at which this phase began.
    pub since: Epoch,
    /// How often a pause took too long.
    pub(super) failures: u8,
}

/// The phases of a [`Reshard`], in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The old partitions serve, and copy their keys to the new ones.
    Copying,
    /// Engines hold new commands back, and wait for the replies to earlier ones.
    Pausing,
    /// The old partitions refuse all commands, and copy the last changes.
    Sealing,
}

/// A step of a [`Reshard`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Creates new partitions with these targets.
    Begin(Vec<Vec<NodeId>>),
    /// Goes on to [`Phase::Pausing`].
    Pause,
    /// Goes on to [`Phase::Sealing`]. These nodes have paused.
    Seal(Vec<NodeId>),
    /// Replaces the old partitions.
    Switch,
    /// Goes back to [`Phase::Copying`].
    Resume,
    /// Drops the new partitions.
    Cancel,
    /// Drops them, and withdraws the setting. This old partition was too slow under its seal.
    GiveUp(PartitionId),
}

/// A resharding that could not finish. The ring keeps it until the next `ring set partitions`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GivenUp {
    pub(super) partitions: u32,
    pub(super) source: PartitionId,
}

impl GivenUp {
    /// What an operator should know.
    pub(super) fn note(self) -> String {
        let seconds = Span(FIRST_PAUSE.0 << MAX_DOUBLINGS).as_millis() / 1_000;
        format!(
            "the resharding to {} partitions gave up, because partition {} did not copy its last \
             changes within {seconds} s: set partitions again while all nodes are up and clients \
             replace fewer large keys",
            self.partitions, self.source.0
        )
    }
}

impl Phase {
    pub(super) const ALL: [Self; 3] = [Self::Copying, Self::Pausing, Self::Sealing];

    /// The name for people.
    pub fn name(self) -> &'static str {
        ["copying", "pausing", "sealing"][self as usize]
    }
}

impl Reshard {
    /// How long commands may be held back. Large keys that are replaced all the time need longer.
    pub fn longest_pause(&self) -> Span {
        Span(FIRST_PAUSE.0 << self.failures)
    }

    /// Whether this is the last try. It goes on without the nodes that do not pause in time.
    pub fn is_overdue(&self) -> bool {
        self.failures == MAX_DOUBLINGS
    }
}

impl Ring {
    /// The change of the number of partitions, if one is under way.
    pub fn reshard(&self) -> Option<&Reshard> {
        self.reshard.as_ref()
    }

    /// The same, while it holds commands back.
    pub fn pause(&self) -> Option<&Reshard> {
        self.reshard().filter(|reshard| reshard.phase != Phase::Copying)
    }

    /// Whether a node had paused before the last seal.
    pub(crate) fn had_paused(&self, node: NodeId) -> bool {
        self.paused.contains(&node)
    }

    /// The partitioning that a partition belongs to. Nodes with a later ring may already send
    /// commands to a new one.
    pub fn partitioning_of(&self, partition: PartitionId) -> &Partitioning {
        let new = self.reshard().map(|it| &it.to).filter(|to| to.has(partition));
        let eventual = || self.eventual_partitioning().filter(|it| it.has(partition));
        new.or_else(eventual).unwrap_or(&self.partitioning)
    }

    /// Whether a partition has existed, and never will again.
    pub fn has_dropped(&self, partition: PartitionId) -> bool {
        partition != PartitionId::RING && partition < self.unused && !self.has(partition)
    }

    /// The number of partitions that the settings ask for. A resharding copies all keys, and a join
    /// only its share. So `auto` keeps the partitions for as long as each node can lead one.
    pub(crate) fn wanted_partitions(&self) -> u32 {
        self.settings.partitions.unwrap_or_else(|| {
            let present = self.partitioning.partitions();
            let stores = self.stores().count() as u32;
            let ample = (stores * MIN_LED).next_power_of_two().clamp(MIN_PARTITIONS, SLOTS.into());
            let begun = self
                .reshard()
                .map(|it| it.to.partitions())
                .filter(|it| (present..=ample).contains(it));
            let suffices = |count: &u32| *count >= stores.max(MIN_PARTITIONS);
            begun.into_iter().chain([present]).find(suffices).unwrap_or(ample)
        })
    }

    /// The next partitioning, unless the ids are used up.
    pub(super) fn next_partitioning(&self, partitions: u32) -> Option<Partitioning> {
        Some(self.partitioning.resized(self.unused, partitions)?.colocating(self.colocation))
    }

    pub(super) fn allows(&self, step: &Step) -> bool {
        let phase = self.reshard.map(|reshard| reshard.phase);
        match step {
            Step::Begin(table) => {
                phase.is_none()
                    && self.closing().is_none()
                    && self.next_partitioning(table.len() as u32).is_some()
                    && table.iter().flatten().all(|node| self.member(*node).is_some())
            }
            Step::Pause => phase == Some(Phase::Copying),
            Step::Seal(_) => phase == Some(Phase::Pausing),
            Step::Switch => phase == Some(Phase::Sealing),
            Step::Resume | Step::Cancel => phase.is_some(),
            Step::GiveUp(_) => phase.is_some() && self.level >= Level::PATCHES,
        }
    }

    /// Takes a step that the ring [allows](Self::allows).
    pub(super) fn take_step(&mut self, step: &Step) {
        let since = self.epoch;
        let old = self.partitioning.partitions() as usize;
        self.reshard = match (step, self.reshard) {
            (Step::Begin(table), _) => {
                let to = self.next_partitioning(table.len() as u32).expect("the step is allowed");
                for target in table {
                    self.rows.push(Row::new(target));
                }
                self.unused = to.end();
                Some(Reshard { to, phase: Phase::Copying, since, failures: 0 })
            }
            (_, None) => unreachable!("the step is allowed"),
            (Step::Pause, Some(it)) => Some(Reshard { phase: Phase::Pausing, since, ..it }),
            (Step::Seal(paused), Some(it)) => {
                self.paused.clone_from(paused);
                Some(Reshard { phase: Phase::Sealing, since, ..it })
            }
            (Step::Resume, Some(it)) => {
                let failures = (it.failures + 1).min(MAX_DOUBLINGS);
                Some(Reshard { phase: Phase::Copying, since, failures, ..it })
            }
            (Step::Switch, Some(it)) => {
                self.rows.remove(1..1 + old);
                self.partitioning = it.to;
                None
            }
            (Step::Cancel | Step::GiveUp(_), Some(it)) => {
                if let Step::GiveUp(source) = *step {
                    self.settings.partitions = Some(old as u32);
                    if self.awaits_colocation() {
                        self.colocation = *self.partitioning.colocation();
                    }
                    self.given_up = Some(GivenUp { partitions: it.to.partitions(), source });
                }
                self.rows.remove(1 + old..self.rows.len());
                None
            }
        };
    }
}
