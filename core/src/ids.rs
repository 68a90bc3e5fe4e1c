//! Newtypes for numbers, so that two of them cannot be confused.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u64};

/// The id of a node. Its operator chooses it once and never reuses it. Ids begin with 1 and are
/// small, because they index buffers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeId(pub u32);

/// The number of an engine within its node. Engine `i` of one node communicates with engine `i` of
/// other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct EngineId(pub u8);

impl NodeId {
    /// The highest id.
    pub const MAX: Self = Self(10_000);

    /// Whether a node can have this id.
    pub fn is_possible(self) -> bool {
        (1..=Self::MAX.0).contains(&self.0)
    }
}

/// The id of a partition: the keys of a range of slots, and one replicated log. Ids of partitions
/// with keys begin with 1, and are never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PartitionId(pub u32);

impl PartitionId {
    /// The partition that keeps the [`crate::ring::Ring`]. It has no slots.
    pub const RING: Self = Self(0);
    /// No partition. An engine stores its copy of the ring as a snapshot with this id.
    pub const RING_COPY: Self = Self(u32::MAX);
    /// No partition. An engine stores its copy of the users as a snapshot with this id, if the
    /// cluster has eventual keyspaces.
    pub(crate) const USERS_COPY: Self = Self(u32::MAX - 1);
    /// The highest id of a partition. A cursor of SCAN has 16 bits for it.
    pub const MAX: Self = Self(u16::MAX as u32);

    /// Whether it is a partition with slots: neither that of the ring, nor the id of a copy.
    pub(crate) fn has_keys(self) -> bool {
        self != Self::RING && self <= Self::MAX
    }

    /// The engine that has the partition on every node, of `engines` engines.
    #[inline]
    pub fn engine(self, engines: u8) -> EngineId {
        EngineId((self.0 % u32::from(engines)) as u8)
    }
}

/// The version of the ring. It grows with each change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch(pub u64);

/// The number of a client connection, chosen by the driver. Numbers are small, and reused after
/// [`crate::Turn::client_gone`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClientId(pub u32);

/// A cluster. Frames, datagrams and files of another cluster are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClusterId(pub u64);

/// The number of a keyspace, as in `SELECT n`. Keys with the same name in two keyspaces are
/// independent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Keyspace(pub u8);

impl Keyspace {
    /// The keyspace in which the first partition stores the users of the cluster. Clients cannot
    /// select it.
    pub const USERS: Self = Self(KEYSPACES);
    /// The keyspace in which each partition stores the settings of the cluster. Clients cannot
    /// select it.
    pub const SETTINGS: Self = Self(KEYSPACES + 1);
    /// The hidden keyspace in which a new partition notes what it has got from the old ones. Any
    /// partition also notes there which keyspaces it has closed.
    pub const IMPORTS: Self = Self(KEYSPACES + 2);
    /// The hidden keyspace in which an old partition notes its seal, and any partition its locks.
    pub const SEAL: Self = Self(KEYSPACES + 3);
    /// The hidden keyspace in which each partition keeps scripts and functions. It is the last one.
    pub const SCRIPTS: Self = Self(KEYSPACES + 4);
}

/// The number of keyspaces that clients can select.
pub const KEYSPACES: u8 = 16;

/// The index of an entry in a partition's log. The first entry has index 1; 0 means "before the
/// first".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Index(pub u64);

impl Index {
    /// The index after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The index before this one; 0 stays 0.
    #[must_use]
    pub const fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

/// A Raft term. Terms only grow, and messages of older terms are ignored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term(pub u64);

impl Term {
    /// The terms of a generation: one election a second for thirty years.
    const GENERATION: u64 = 1_000_000_000;

    /// The generation of this term. Each unclean election begins one, after most disks were lost.
    pub const fn generation(self) -> u64 {
        self.0 / Self::GENERATION
    }

    /// The number of this term within its generation.
    pub const fn within_generation(self) -> u64 {
        self.0 % Self::GENERATION
    }

    /// The term of the next unclean election.
    #[must_use]
    pub const fn next_generation(self) -> Self {
        Self((self.generation() + 1).saturating_mul(Self::GENERATION))
    }

    /// Whether this is the term of an unclean election.
    pub const fn is_unclean(self) -> bool {
        self.0 > 0 && self.within_generation() == 0
    }
}

/// Names one attempt at a batch of transactions across partitions. Later ones are larger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BatchId {
    /// The term of its coordinator, in partition 0.
    pub(crate) term: Term,
    pub(crate) count: u64,
}

impl BatchId {
    pub(crate) const BYTES: usize = 16;

    /// Writes `term u64 | count u64`.
    pub(crate) fn put(self, bytes: &mut Vec<u8>) {
        put_u64(bytes, self.term.0);
        put_u64(bytes, self.count);
    }

    pub(crate) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self { term: Term(reader.u64()?), count: reader.u64()? })
    }
}

/// A boot: one run of a node's process. The number grows with every start, and is durable before
/// any message carries it. If a disk was lost, two boots may have the same number; their lower 32
/// bits differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Boot(pub u64);

impl Boot {
    /// The boot with this number, which is below 2^32. `salt` is random for each boot.
    #[must_use]
    pub const fn new(number: u64, salt: u32) -> Self {
        Self(number << 32 | salt as u64)
    }

    /// The number of the boot: that of the first log segment it wrote.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0 >> 32
    }
}

/// A writer of an eventual keyspace: one replica from its start to its end. The number is
/// random.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Actor(pub u64);

/// A key: a name within a keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key<'a> {
    /// The keyspace.
    pub keyspace: Keyspace,
    /// The name: any bytes, or none.
    pub name: &'a [u8],
}
