//! The ring: the members of the cluster, and the nodes that should hold each partition.
//!
//! Partition 0 keeps the ring, and every engine has a copy. The ring decides no majority: only the
//! log of a partition says who votes in it. So an old ring costs a detour, never a wrong reply.
//!
//! **Invariant: the row of a consensus partition names every node that this or an earlier ring has
//! made a member, until a committed configuration has removed that node.**

mod advice;
mod change;
mod chosen;
mod codec;
mod colocate;
mod detour;
mod eventual;
mod founding;
mod kind;
mod level;
mod migration;
mod plan;
mod reshard;
mod rows;
mod space;
#[cfg(test)]
mod tests;
mod virtual_nodes;

use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::{Epoch, KEYSPACES, NodeId, PartitionId};
use crate::placement::{Colocation, Partitioning, Placement};

pub use change::{Change, Participant, Setting};
pub use kind::{Closing, Failure, Kind};
pub use level::Level;
pub(crate) use migration::MIGRATION;
pub use migration::Migration;
pub use plan::Silent;
pub use reshard::{Phase, Reshard, Step};
pub use rows::Row;
pub use space::Space;
pub(crate) use virtual_nodes::VIRTUAL_NODES;

use eventual::Eventual;
use rows::Rows;
use virtual_nodes::VirtualNodes;

/// The highest replication factor.
pub const MAX_COPIES: usize = 15;
/// The longest name of a zone, in bytes.
pub const ZONE_BYTES: usize = 64;
/// The zone of a node that should lead. It counts while no [`Settings::leaders_zone`] is set.
pub const PRIMARY_ZONE: &str = "(primary)";
/// The replication factor of a cluster that has set none.
const USUAL_COPIES: usize = 3;

/// The ring at one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ring {
    id: u64,
    epoch: Epoch,
    settings: Settings,
    /// In the order of their numbers.
    members: Vec<(Member, State)>,
    partitioning: Partitioning,
    reshard: Option<Reshard>,
    /// The lowest id that no partition has had.
    unused: PartitionId,
    /// See [`Ring::had_paused`].
    paused: Vec<NodeId>,
    /// Of partition 0, the partitions that serve, and the new ones of a resharding.
    rows: Rows,
    level: Level,
    /// See [`Ring::consensus_factor`].
    third_replica: bool,
    /// The choice of an operator: see [`Ring::has_atomic_multi_key`].
    atomic_multi_key: Option<bool>,
    migration: Migration,
    /// See [`Ring::wanted_colocation`].
    colocation: Colocation,
    /// See [`Ring::virtual_nodes`].
    virtual_nodes: Option<VirtualNodes>,
    eventual: Eventual,
    closing: Option<Closing>,
    given_up: Option<reshard::GivenUp>,
    moved: u64,
    users: u128,
    /// The last epoch at which the planner had nothing left to do.
    settled: Epoch,
    /// See [`Ring::for_newcomer`].
    outdated: bool,
}

/// A node, as it describes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// Its number.
    pub node: NodeId,
    /// The replicas of a partition are spread over zones. The name may be empty.
    pub zone: String,
    /// See [`crate::placement::Site::weight`].
    pub weight: u32,
    /// What it holds.
    pub role: NodeRole,
}

/// What a node holds. Nodes of all roles serve clients. Earlier roles are preferred as voters of
/// partition 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum NodeRole {
    /// The ring, and no keys.
    Gateway,
    /// Keys and the ring.
    Both,
    /// Keys. It votes for the ring only if there are too few other nodes.
    Store,
}

/// Whether a member gets replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It gets its share.
    In,
    /// An operator moves its replicas away. It still serves clients.
    Draining,
    /// It was silent for longer than the grace period. It is in again once it is heard.
    Away,
    /// An operator has removed it. If it returns, it joins like a new node.
    Out,
}

/// The settings that can change while the cluster runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Replicas of each partition. `None`: three, or as many as there are nodes.
    pub factor: Option<usize>,
    /// The number of partitions. `None`: it grows with the number of nodes.
    pub partitions: Option<u32>,
    /// Seconds of silence after which the replicas of a node are made elsewhere.
    pub grace_s: u32,
    /// The zone that should lead all partitions.
    pub leaders_zone: Option<String>,
    /// Megabytes of snapshots that a node sends to learners in a second. On top of that, it sends
    /// twice as much as clients write to the partition.
    pub move_mb: u32,
    /// The acknowledgement level of each keyspace.
    pub ack: [Ack; KEYSPACES as usize],
}

/// When a write is answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ack {
    /// Once the leader has it on disk, if its reply is always OK. It may be lost with the leader.
    /// So WAIT answers 0 on such a connection once any leader has changed. Other writes wait for a
    /// majority.
    Local,
    /// Once a majority has it on disk.
    #[default]
    Majority,
    /// Once all voters have it on disk. It is refused while one of them is not heard. If one fails
    /// just then, the connection is closed. Commands that wait for an element need only a majority.
    All,
    /// The default of eventual keyspaces: once all replicas that keep up have it on disk. It waits
    /// a second at most, and never fails for want of replicas. With consensus, it means a majority.
    Reachable,
}

impl Ring {
    /// The first ring of a cluster. All its founders compute the same one from their settings.
    pub fn found(placement: &Placement, mut founders: Vec<Member>, settings: Settings) -> Self {
        founders.sort_by_key(|member| member.node);
        let members = founders.into_iter().map(|member| (member, State::In)).collect();
        let mut rows = Rows::default();
        rows.push(Row::new(&[]));
        placement.each_partition().for_each(|id| rows.push(Row::new(placement.replicas(id))));
        let mut ring = Self {
            id: 0,
            epoch: Epoch(0),
            settings: Settings { partitions: Some(placement.partitions()), ..settings },
            members,
            rows,
            level: Level::FIRST,
            third_replica: false,
            atomic_multi_key: None,
            migration: Migration::None,
            colocation: Colocation::NONE,
            virtual_nodes: None,
            eventual: Eventual::default(),
            closing: None,
            given_up: None,
            partitioning: *placement.partitioning(),
            reshard: None,
            unused: placement.partitioning().end(),
            paused: Vec::new(),
            moved: 0,
            users: 0,
            settled: Epoch(0),
            outdated: false,
        };
        let voters = ring.choose_voters(&Silent::default());
        ring.rows.replace(0, Row::new(&voters));
        ring
    }

    /// The first ring of founders that differ in nothing, with the factor of their placement.
    pub fn of_equals(placement: &Placement) -> Self {
        let founders = placement.nodes().iter().copied().map(Member::new).collect();
        let settings = Settings { factor: Some(placement.factor()), ..Settings::default() };
        Self::found(placement, founders, settings)
    }

    /// The first ring, for a node that has seen or heard of a later one with other nodes. It
    /// creates no replica there. So a founder that has lost its log does not found the cluster
    /// again.
    #[must_use]
    pub fn for_newcomer(self) -> Self {
        Self { outdated: true, ..self }
    }

    /// Whether this is [`Ring::for_newcomer`].
    pub(crate) fn is_for_newcomer(&self) -> bool {
        self.outdated
    }

    /// This ring, as partition 0 stores it first. Unless it has an id, it gets one.
    #[must_use]
    pub(crate) fn with_id(&self, random: u64) -> Self {
        Self { id: if self.id == 0 { random.max(1) } else { self.id }, ..self.clone() }
    }

    /// Tells apart clusters that were founded with the same settings. 0 before the founding.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Grows with each change.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The level of the protocol that all members speak, and that the cluster may use.
    #[inline]
    pub fn level(&self) -> Level {
        self.level.max(Level::LOWEST)
    }

    /// The level by which changes apply to this ring. An earlier release may have left it lower.
    pub fn stored_level(&self) -> Level {
        self.level
    }

    /// Whether it is founded, and has risen to [`Level::LOWEST`].
    #[inline]
    pub fn is_ready(&self) -> bool {
        self.epoch > Epoch(0) && self.level >= Level::LOWEST
    }

    /// The change that makes a ring of an earlier release ready. Absent members do not delay it.
    /// A running member that is too old delays it, since it could not apply the change.
    pub(crate) fn due_rise(&self, spoken: impl Fn(NodeId) -> Option<Level>) -> Option<Change> {
        let may_rise = |node| spoken(node).is_none_or(|level| level >= Level::LOWEST);
        let is_low = self.epoch > Epoch(0) && self.level < Level::LOWEST;
        let is_due = is_low && self.nodes().all(may_rise);
        is_due.then_some(Change::Raise(self.epoch, Level::LOWEST))
    }

    /// Whether all partitions are where they should be.
    pub fn is_settled(&self) -> bool {
        self.settled == self.epoch && self.epoch > Epoch(0)
    }

    /// The settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Whether `MSET`, `MGET`, `KEYS` and their like are atomic across partitions outside of
    /// transactions too.
    #[inline]
    pub fn has_atomic_multi_key(&self) -> bool {
        self.atomic_multi_key != Some(false)
    }

    /// The number of replicas that were ever assigned to a new node, without those of partition 0.
    pub fn moved(&self) -> u64 {
        self.moved
    }

    /// In a large cluster, the digest of its users.
    pub fn users(&self) -> u128 {
        self.users
    }

    /// All nodes that have ever joined, in order.
    pub fn members(&self) -> &[(Member, State)] {
        &self.members
    }

    /// One of them.
    pub fn member(&self, node: NodeId) -> Option<&(Member, State)> {
        self.place_of(node).ok().map(|place| &self.members[place])
    }

    /// The members that were not removed.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        let present = self.members.iter().filter(|(_, state)| *state != State::Out);
        present.map(|(member, _)| member.node)
    }

    /// The partitions that serve the keys of consensus keyspaces.
    #[inline]
    pub fn partitioning(&self) -> &Partitioning {
        &self.partitioning
    }

    /// Whether a partition exists.
    pub fn has(&self, partition: PartitionId) -> bool {
        !self.row(partition).target.is_empty()
    }

    /// The row of a partition. It has no nodes if the partition does not exist.
    #[inline]
    pub fn row(&self, partition: PartitionId) -> Row<'_> {
        match self.row_number(partition) {
            Some(at) => self.rows.at(at),
            None => self.eventual.row(partition),
        }
    }

    /// All rows, from that of partition 0 on. The eventual ones come last, whatever their ids.
    pub fn rows(&self) -> impl Iterator<Item = (PartitionId, Row<'_>)> {
        let new = self.reshard.iter().flat_map(|reshard| reshard.to.each_partition());
        let ids = [PartitionId::RING].into_iter().chain(self.partitioning.each_partition());
        ids.chain(new).zip(self.rows.iter()).chain(self.eventual.rows())
    }

    /// Whether a node should have a replica of a partition, or may have one that counts.
    pub fn holds(&self, node: NodeId, partition: PartitionId) -> bool {
        self.is_sure_of(partition) && self.row(partition).has(node)
    }

    /// Whether a node has a whole replica of a partition, and keeps it.
    pub fn keeps(&self, node: NodeId, partition: PartitionId) -> bool {
        let row = self.row(partition);
        self.holds(node, partition) && row.voters().contains(&node) && row.target.contains(&node)
    }

    /// Whether no other node can have a copy of a partition.
    pub(crate) fn holds_alone(&self, node: NodeId, partition: PartitionId) -> bool {
        self.is_sure_of(partition) && self.row(partition).nodes().eq([node])
    }

    /// Whether a node is the only known voter of a partition. A move may have begun other copies.
    pub(crate) fn votes_alone(&self, node: NodeId, partition: PartitionId) -> bool {
        self.is_sure_of(partition) && self.row(partition).voters() == [node]
    }

    /// The replication factor that the nodes allow now. Eventual partitions have exactly this
    /// number of replicas.
    pub fn factor(&self) -> usize {
        self.factor_among(self.stores().count())
    }

    /// The number of replicas that each consensus partition should have now. Two replicas survive
    /// no failure, so the setting `third-replica` adds one to factor 2 if a node can hold it.
    pub fn consensus_factor(&self) -> usize {
        self.consensus_factor_among(self.stores().count())
    }

    fn factor_among(&self, stores: usize) -> usize {
        self.settings.factor.unwrap_or(USUAL_COPIES).min(stores)
    }

    fn consensus_factor_among(&self, stores: usize) -> usize {
        match self.factor_among(stores) {
            2 if self.third_replica && self.level >= Level::RELEASE_0_3 => stores.min(3),
            factor => factor,
        }
    }

    /// Whether nodes may act on a row. Founders with empty disks have the first ring again, and
    /// would begin their partitions a second time. So a partition waits for a ring from partition
    /// 0, unless its bootstrap asks all voters of partition 0 anyway. An eventual partition has no
    /// bootstrap.
    fn is_sure_of(&self, partition: PartitionId) -> bool {
        let asks = |node| !self.is_eventual(partition) && self.row(partition).target.contains(node);
        self.epoch > Epoch(0) || (!self.outdated && self.rows.at(0).target.iter().all(asks))
    }

    /// The members that get keys.
    fn stores(&self) -> impl Iterator<Item = &Member> {
        self.members_in().filter(|member| member.role != NodeRole::Gateway)
    }

    fn members_in(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|(_, state)| *state == State::In).map(|(member, _)| member)
    }

    #[inline]
    fn row_number(&self, partition: PartitionId) -> Option<usize> {
        let old = self.partitioning.partitions() as usize;
        match self.partitioning.place_of(partition) {
            Some(place) => Some(1 + place),
            None if partition == PartitionId::RING => Some(0),
            None => Some(1 + old + self.reshard?.to.place_of(partition)?),
        }
    }

    fn replace_row(&mut self, partition: PartitionId, row: Row<'_>) {
        match self.eventual.place_of(partition) {
            Some(at) => self.eventual.rows.replace(at, row),
            None => self.rows.replace(self.row_number(partition).expect("it exists"), row),
        }
    }

    fn place_of(&self, node: NodeId) -> Result<usize, usize> {
        self.members.binary_search_by_key(&node, |(member, _)| member.node)
    }
}

impl Member {
    /// A node with the default zone, weight and role.
    pub fn new(node: NodeId) -> Self {
        Self { node, zone: String::new(), weight: 100, role: NodeRole::Both }
    }
}

impl NodeRole {
    /// All roles, in order.
    pub const ALL: [Self; 3] = [Self::Gateway, Self::Both, Self::Store];

    /// The name for people.
    pub fn name(self) -> &'static str {
        ["gateway", "both", "store"][self as usize]
    }
}

impl State {
    const ALL: [Self; 4] = [Self::In, Self::Draining, Self::Away, Self::Out];

    /// The name for people.
    pub fn name(self) -> &'static str {
        ["in", "draining", "away", "out"][self as usize]
    }
}

impl Ack {
    pub(crate) const ALL: [Self; 4] = [Self::Local, Self::Majority, Self::All, Self::Reachable];

    /// The name for people.
    pub fn name(self) -> &'static str {
        ["local", "majority", "all", "reachable"][self as usize]
    }

    /// The level of this name, in any case.
    pub fn parse(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|level| name.eq_ignore_ascii_case(level.name().as_bytes()))
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            factor: None,
            partitions: None,
            grace_s: 300,
            leaders_zone: None,
            move_mb: 32,
            ack: [Ack::Majority; _],
        }
    }
}
