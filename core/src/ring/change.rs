//! The changes of the ring. Each is checked against the very ring that it applies to.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::colocate::COLOCATE;
use super::migration::MIGRATION;
use super::virtual_nodes::VIRTUAL_NODES;
use super::{Ack, Failure, Kind, Level, MAX_COPIES, Member, NodeRole, Ring, Row, State, Step};
use crate::ids::{EngineId, Epoch, KEYSPACES, Keyspace, NodeId, PartitionId};
use crate::placement::SLOTS;
use crate::quorum::same_nodes;

/// The name of the setting of [`Ring::consensus_factor`].
const THIRD_REPLICA: &str = "third-replica";
/// The name of the setting of [`Ring::has_atomic_multi_key`].
pub(super) const ATOMIC_MULTI_KEY: &str = "atomic-multi-key";

/// A change that a node asks for. It has no effect if it comes late or twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// From a node that is new, returns, or has other settings.
    Join(Member),
    /// From the leader of a partition: its voters are the target of this epoch. For an eventual
    /// partition, from any node of that target: all of them are filled. Then it is void while the
    /// row names other nodes.
    Reached(PartitionId, Epoch),
    /// From a node outside the target of an eventual partition: it has handed its records over to
    /// the target of this epoch.
    Left(PartitionId, Epoch, NodeId),
    /// From the leader of a partition: it follows the target of this epoch, and has committed these
    /// voters so far. Other nodes can delete their replicas, even if the move waits for a dead
    /// node.
    Voters(PartitionId, Epoch, Vec<NodeId>),
    /// For the planner alone: the phase of a resharding that began at this epoch may end, or a
    /// partition has closed the keyspace of the [`super::Closing`] of this epoch.
    Ready(Epoch, Participant),
    /// From the planner. The step is void at any other epoch.
    Reshard(Epoch, Step),
    /// Ends the [`super::Closing`] of this epoch. Only the planner may report a success.
    EndClosing(Epoch, Result<(), Failure>),
    /// Raises the ring of this epoch to a level. Above [`Level::LOWEST`], its sender knows that all
    /// members speak that level.
    Raise(Epoch, Level),
    /// From the leader of the first partition: see [`Ring::users`].
    Users(u128),
    /// From the planner. An empty plan says that the ring is settled. From any other node, it is a
    /// wish for another preferred leader.
    Plan {
        /// The plan is void at any other epoch.
        epoch: Epoch,
        /// Nodes that were silent for too long.
        away: Vec<NodeId>,
        /// New targets.
        targets: Vec<(PartitionId, Vec<NodeId>)>,
    },
}

/// What a phase of a resharding waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Participant {
    /// An old partition, which copies its keys. Or a partition that closes a keyspace.
    Source(PartitionId),
    /// An engine, which pauses its clients.
    Engine(NodeId, EngineId),
}

/// A new value for one of the [`super::Settings`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the settings have the same names")]
pub enum Setting {
    Factor(Option<usize>),
    Partitions(Option<u32>),
    GraceS(u32),
    LeadersZone(Option<String>),
    MoveMb(u32),
    Ack(Keyspace, Ack),
    Kind(Keyspace, Kind),
}

impl Setting {
    /// Reads a setting as operators write it. `Err` says what is wrong.
    pub fn parse(name: &str, value: &str) -> Result<Self, String> {
        let number = |max: u32| {
            let number = value.parse().ok().filter(|number| (1..=max).contains(number));
            number.ok_or_else(|| format!("{name} must be a number from 1 to {max}"))
        };
        let keyspace = name.strip_prefix("ack.").and_then(|number| number.parse().ok());
        if let Some(keyspace) = keyspace.filter(|number| *number < KEYSPACES) {
            let level = Ack::parse(value.as_bytes())
                .ok_or_else(|| format!("{name} must be local, reachable, majority or all"))?;
            return Ok(Self::Ack(Keyspace(keyspace), level));
        }
        if let Some(number) = name.strip_prefix("kind.") {
            let keyspace = number.parse().ok().filter(|number| *number < KEYSPACES);
            let keyspace = keyspace
                .ok_or_else(|| format!("unknown setting {name:?}: use kind.0 to kind.15"))?;
            let kind = Kind::parse(value)
                .ok_or_else(|| format!("{name} must be consensus or eventual"))?;
            return Ok(Self::Kind(Keyspace(keyspace), kind));
        }
        Ok(match name {
            "factor" if value == "auto" => Self::Factor(None),
            "factor" => Self::Factor(Some(number(MAX_COPIES as u32)? as usize)),
            "grace-s" => Self::GraceS(number(1_000_000_000)?),
            "leaders-zone" => Self::LeadersZone((value != "any").then(|| value.into())),
            "move-mb" => Self::MoveMb(number(1_000_000)?),
            "partitions" if value == "auto" => Self::Partitions(None),
            "partitions" => Self::Partitions(Some(number(SLOTS.into())?)),
            _ => {
                let known = "ack.0 to ack.15, atomic-multi-key, colocate, factor, grace-s, kind.0 to \
                             kind.15, leaders-zone, move-mb, partitions, third-replica or \
                             virtual-nodes";
                return Err(format!("unknown setting {name:?}: use {known}"));
            }
        })
    }
}

/// Changes that operators ask for. `Err` says why the ring stays as it is.
impl Ring {
    /// Moves all replicas away from a node, or with [`State::In`] gives it its share again.
    pub(crate) fn set_state(&mut self, node: NodeId, state: State) -> Result<(), String> {
        let place = self.place_of(node).map_err(|_| format!("there is no node {}", node.0))?;
        let before = self.members[place].1;
        let possible = match state {
            State::In => matches!(before, State::In | State::Draining),
            State::Draining | State::Away => before != State::Out,
            State::Out => true,
        };
        if !possible {
            let how = if before == State::Out { " with --rejoin" } else { "" };
            return Err(format!("node {} is {}: start it again{how}", node.0, before.name()));
        }
        let left = self.stores().filter(|member| member.node != node).count();
        let needed = self.settings.factor.unwrap_or(1);
        let last = self.members_in().all(|member| member.node == node);
        if state != State::In && left < needed && (last || left < self.stores().count()) {
            return Err(format!(
                "without node {}, {left} nodes would hold keys, and the factor needs {needed}",
                node.0
            ));
        }
        self.members[place].1 = state;
        self.give_up_absent_leavers();
        self.epoch.0 += 1;
        Ok(())
    }

    /// Changes a setting as operators write it.
    pub(crate) fn set_by_name(&mut self, name: &str, value: &str) -> Result<(), String> {
        let values = match name {
            COLOCATE => return self.set_colocation(value),
            MIGRATION => return self.set_migration(value),
            VIRTUAL_NODES => return self.set_virtual_nodes(value),
            THIRD_REPLICA => "on or off",
            ATOMIC_MULTI_KEY => "yes or no",
            _ => return self.set(Setting::parse(name, value)?),
        };
        let is_on = match value {
            _ if self.level < Level::RELEASE_0_3 => {
                return Err(format!("{name} needs `driftless ring upgrade` first"));
            }
            "on" | "yes" => true,
            "off" | "no" => false,
            _ => return Err(format!("{name} must be {values}")),
        };
        if name == THIRD_REPLICA {
            self.third_replica = is_on;
        } else {
            self.atomic_multi_key = (is_on || self.level >= Level::RELEASE_0_8).then_some(is_on);
        }
        self.epoch.0 += 1;
        Ok(())
    }

    /// Changes a setting.
    pub fn set(&mut self, setting: Setting) -> Result<(), String> {
        let stores = self.stores().count();
        match setting {
            Setting::Factor(Some(factor)) if factor > stores => {
                return Err(format!("factor {factor} exceeds the {stores} nodes that hold keys"));
            }
            Setting::LeadersZone(Some(zone)) if self.stores().all(|it| it.zone != zone) => {
                return Err(format!("no node that holds keys is in the zone {zone:?}"));
            }
            Setting::Partitions(Some(count))
                if count != self.partitioning.partitions()
                    && self.next_partitioning(count).is_none() =>
            {
                let max = PartitionId::MAX.0;
                return Err(format!("partitions: a cluster can create only {max} in its life"));
            }
            Setting::Ack(_, Ack::Reachable) if self.level < Level::RELEASE_0_8 => {
                return Err("the ack level reachable needs `ring upgrade`; until then, local has \
                            that effect in an eventual keyspace"
                    .into());
            }
            Setting::Kind(keyspace, kind) => return self.set_kind(keyspace, kind),
            Setting::Partitions(count) => (self.settings.partitions, self.given_up) = (count, None),
            Setting::Factor(factor) => self.settings.factor = factor,
            Setting::GraceS(seconds) => self.settings.grace_s = seconds,
            Setting::LeadersZone(zone) => self.settings.leaders_zone = zone,
            Setting::Ack(keyspace, level) => {
                self.settings.ack[usize::from(keyspace.0)] = level;
                self.replace_former_default();
            }
            Setting::MoveMb(megabytes) => self.settings.move_mb = megabytes,
        }
        self.epoch.0 += 1;
        Ok(())
    }
}

/// Changes that nodes ask for.
impl Ring {
    /// Whether a change would have an effect.
    pub(crate) fn is_changed_by(&self, change: &Change) -> bool {
        match change {
            Change::Join(member) => self.member(member.node).is_none_or(|(known, state)| {
                // A node keeps its role while the factor needs it.
                let needed = self.stores().count() <= self.settings.factor.unwrap_or(1);
                let leaves =
                    member.role == NodeRole::Gateway && self.stores().any(|it| it == known);
                (known != member && !(needed && leaves))
                    || matches!(state, State::Away | State::Out)
            }),
            Change::Reached(id, epoch) => {
                let row = self.row(*id);
                let waits = self.is_eventual(*id) && row.leavers().next().is_some();
                self.has(*id) && !row.reached && row.epoch == *epoch && !waits
            }
            Change::Left(id, epoch, node) => {
                let row = self.eventual.row(*id);
                row.epoch == *epoch && row.leavers().any(|leaver| leaver == *node)
            }
            Change::Voters(id, epoch, voters) => {
                let row = self.row(*id);
                let known = voters.iter().all(|voter| row.has(*voter));
                let news = !same_nodes(row.source, voters) || !row.abandoned.is_empty();
                row.is_moving() && row.epoch == *epoch && known && news && !self.is_eventual(*id)
            }
            Change::Ready(..) => false,
            Change::Reshard(epoch, step) => *epoch == self.epoch && self.allows(step),
            Change::EndClosing(since, _) => self.closing().is_some_and(|it| it.since == *since),
            Change::Raise(epoch, level) => *epoch == self.epoch && *level > self.level,
            Change::Users(digest) => *digest != self.users,
            Change::Plan { epoch, away, targets } => {
                let mut nodes = targets.iter().flat_map(|(_, target)| target).chain(away);
                *epoch == self.epoch
                    && targets.iter().all(|(id, _)| self.has(*id))
                    && nodes.all(|node| self.member(*node).is_some())
            }
        }
    }

    /// Applies a change.
    pub fn apply(&mut self, change: &Change) {
        if !self.is_changed_by(change) {
            return;
        }
        self.epoch.0 += 1;
        match change {
            Change::Join(member) => self.join(member.clone()),
            Change::Users(digest) => self.users = *digest,
            Change::Reached(id, _) => self.note_voters(*id, &[], true),
            Change::Left(id, _, node) => self.note_left(*id, *node),
            Change::Voters(id, _, voters) => self.note_voters(*id, voters, false),
            Change::Ready(..) => unreachable!("it changes nothing"),
            Change::EndClosing(_, outcome) => self.end_closing(*outcome),
            Change::Raise(_, level) => self.raise(*level),
            Change::Reshard(_, step) => self.take_step(step),
            Change::Plan { away, targets, .. } => {
                if away.is_empty() && targets.is_empty() {
                    self.settled = self.epoch;
                }
                for (_, state) in self.members.iter_mut().filter(|it| away.contains(&it.0.node)) {
                    *state = State::Away;
                }
                for (id, target) in targets {
                    self.aim(*id, target);
                }
                self.give_up_absent_leavers();
            }
        }
    }

    fn note_voters(&mut self, id: PartitionId, source: &[NodeId], reached: bool) {
        let target = self.row(id).target.to_vec();
        let epoch = self.row(id).epoch;
        self.replace_row(id, Row { epoch, reached, source, ..Row::new(&target) });
    }

    fn join(&mut self, member: Member) {
        match self.place_of(member.node) {
            Ok(place) if self.members[place].1 == State::Draining => self.members[place].0 = member,
            Ok(place) => self.members[place] = (member, State::In),
            Err(place) => self.members.insert(place, (member, State::In)),
        }
    }

    /// Gives a partition a new target. Another order of the same nodes moves nothing.
    fn aim(&mut self, id: PartitionId, target: &[NodeId]) {
        let row = self.row(id);
        let mut moved = 0;
        let mut source = row.source.to_vec();
        let mut abandoned = row.abandoned.to_vec();
        let Row { target: before, mut epoch, mut reached, .. } = row;
        if !same_nodes(before, target) {
            if id != PartitionId::RING {
                moved = target.iter().filter(|node| !before.contains(node)).count() as u64;
            }
            if row.is_moving() {
                abandoned.extend(before);
            } else {
                source = before.to_vec();
            }
            abandoned.retain(|node| !target.contains(node) && !source.contains(node));
            epoch = self.epoch;
            reached = false;
        }
        self.moved += moved;
        self.replace_row(
            id,
            Row { target, epoch, reached, source: &source, abandoned: &abandoned },
        );
    }
}
