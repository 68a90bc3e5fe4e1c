//! The partitions of eventual keyspaces. They have ids and rows of their own, and their number
//! never changes. So a resharding leaves them alone.
//!
//! Their rows move as the others do, but have no leader that reports. Instead, each node outside
//! the target hands its records over, and then leaves the row.
//!
//! **Invariant: an eventual row is reached only once it names no node outside its target.**

use alloc::vec::Vec;

use super::rows::Rows;
use super::{Ack, Level, Ring, Row, State};
use crate::ids::{Epoch, Keyspace, NodeId, PartitionId};
use crate::placement::{Colocation, KeyspaceSet, Partitioning};

/// The eventual keyspaces of a ring, and their partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Eventual {
    pub(super) keyspaces: KeyspaceSet,
    /// It begins with the first of these keyspaces.
    pub(super) partitioning: Option<Partitioning>,
    /// One for each partition.
    pub(super) rows: Rows,
}

impl Eventual {
    #[inline]
    pub(super) fn place_of(&self, partition: PartitionId) -> Option<usize> {
        self.partitioning.as_ref()?.place_of(partition)
    }

    /// The row of a partition. It has no nodes unless the partition is eventual.
    pub(super) fn row(&self, partition: PartitionId) -> Row<'_> {
        self.place_of(partition).map_or(Row::new(&[]), |place| self.rows.at(place))
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (PartitionId, Row<'_>)> {
        self.partitioning.iter().flat_map(Partitioning::each_partition).zip(self.rows.iter())
    }

    /// Takes the nodes for which `has_left` holds out of a row, except those of its target.
    fn take_out(&mut self, place: usize, has_left: impl Fn(NodeId) -> bool) {
        let row = self.rows.at(place);
        if !row.leavers().any(&has_left) {
            return;
        }
        let stays = |node: &NodeId| row.target.contains(node) || !has_left(*node);
        let [target, source, abandoned]: [Vec<NodeId>; 3] = [row.target, row.source, row.abandoned]
            .map(|nodes| nodes.iter().copied().filter(stays).collect());
        let Row { epoch, reached, .. } = row;
        let row = Row { target: &target, epoch, reached, source: &source, abandoned: &abandoned };
        self.rows.replace(place, row);
    }
}

impl Ring {
    /// The first ring of a cluster whose founders have made some keyspaces eventual.
    #[must_use]
    pub fn with_eventual(mut self, keyspaces: KeyspaceSet) -> Self {
        assert_eq!(self.epoch, Epoch(0), "only founders choose a kind without closing a keyspace");
        for keyspace in keyspaces.iter() {
            self.level = self.level.max(Level::EVENTUAL);
            self.make_eventual(keyspace);
        }
        self
    }

    /// The keyspaces that are eventual. All others use consensus.
    #[inline]
    pub fn eventual_keyspaces(&self) -> KeyspaceSet {
        self.eventual.keyspaces
    }

    /// The partitions of the eventual keyspaces, if there are any.
    pub fn eventual_partitioning(&self) -> Option<&Partitioning> {
        self.eventual.partitioning.as_ref()
    }

    /// Whether a partition is one of these.
    #[inline]
    pub fn is_eventual(&self, partition: PartitionId) -> bool {
        self.eventual.place_of(partition).is_some()
    }

    /// The partitions that serve the keys of a keyspace.
    #[inline]
    pub fn partitioning_for(&self, keyspace: Keyspace) -> &Partitioning {
        match &self.eventual.partitioning {
            Some(eventual) if self.eventual.keyspaces.has(keyspace) => eventual,
            _ => &self.partitioning,
        }
    }

    /// Makes a keyspace eventual. The first one brings the partitions, which begin on the nodes of
    /// the consensus partitions.
    pub(super) fn make_eventual(&mut self, keyspace: Keyspace) {
        assert!(self.level >= Level::EVENTUAL, "older nodes could not read this ring");
        if self.eventual.partitioning.is_none() {
            let count = self.partitioning.partitions();
            let partitioning = self.next_partitioning(count).expect("the ids were checked");
            // These partitions are never replaced, so their list could not follow the setting.
            let partitioning = partitioning.colocating(Colocation::NONE);
            for row in self.rows.iter().skip(1).take(count as usize) {
                let row = Row { epoch: self.epoch, reached: true, ..Row::new(row.target) };
                self.eventual.rows.push(row);
            }
            self.eventual.partitioning = Some(partitioning);
            self.unused = partitioning.end();
        }
        self.eventual.keyspaces = self.eventual.keyspaces.with(keyspace);
        self.settings.ack[usize::from(keyspace.0)] = Ack::Reachable;
    }

    /// Below [`Level::RELEASE_0_8`], the ring stores the default of an eventual keyspace as
    /// `local`. So that level is no choice yet.
    pub(super) fn replace_former_default(&mut self) {
        for keyspace in self.eventual.keyspaces.iter() {
            let level = &mut self.settings.ack[usize::from(keyspace.0)];
            if *level == Ack::Local && self.level < Level::RELEASE_0_8 {
                *level = Ack::Reachable;
            }
        }
    }

    /// A node has handed over its records of a partition.
    pub(super) fn note_left(&mut self, partition: PartitionId, node: NodeId) {
        let place = self.eventual.place_of(partition).expect("the change was checked");
        self.eventual.take_out(place, |leaver| leaver == node);
    }

    /// No move waits for a node that is away or out. It hands its records over if it returns.
    pub(super) fn give_up_absent_leavers(&mut self) {
        let absent = |(_, state): &&(_, State)| matches!(state, State::Away | State::Out);
        let absent: Vec<NodeId> = self.members.iter().filter(absent).map(|it| it.0.node).collect();
        for place in 0..self.eventual.rows.len() {
            self.eventual.take_out(place, |leaver| absent.binary_search(&leaver).is_ok());
        }
    }
}
