//! The partition of a key.

use alloc::vec::Vec;

use driftless_keys::partition_at;

use super::{Colocation, SLOTS};
use crate::bytes::{Malformed, Reader, put_short, put_u16, put_u32};
use crate::ids::{KEYSPACES, Key, Keyspace, PartitionId};

/// The division of all keys into partitions. Their ids are consecutive, and each has a contiguous
/// range of slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Partitioning {
    first: u32,
    partitions: u32,
    whole: KeyspaceSet,
    #[cfg_attr(feature = "serde", serde(default))]
    colocation: Colocation,
}

/// A set of keyspaces, one bit each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct KeyspaceSet(pub u16);

impl KeyspaceSet {
    /// All keyspaces that clients can select.
    pub const ALL: Self = Self(u16::MAX);

    /// Whether the set has a keyspace.
    #[inline]
    pub fn has(self, keyspace: Keyspace) -> bool {
        // COPY may name any number, and old logs depend on how it wraps.
        u32::from(self.0).wrapping_shr(keyspace.0.into()) & 1 == 1
    }

    /// Whether the set has no keyspace.
    #[inline]
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// This set and one more keyspace, which clients can select.
    #[must_use]
    pub fn with(self, keyspace: Keyspace) -> Self {
        Self(self.0 | 1 << keyspace.0)
    }

    /// Its keyspaces that another set has too.
    #[must_use]
    pub fn among(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The keyspaces, in order.
    pub fn iter(self) -> impl Iterator<Item = Keyspace> {
        (0..KEYSPACES).map(Keyspace).filter(move |keyspace| self.has(*keyspace))
    }
}

impl Partitioning {
    /// This many partitions from `first` on; `None` if there are not enough slots or ids.
    ///
    /// Each keyspace in `whole` lies in one partition, so that all of its keys can be used
    /// together. The first keyspace is always spread over all partitions.
    pub fn new(first: PartitionId, partitions: u32, whole: KeyspaceSet) -> Option<Self> {
        let fits = (1..=u32::from(SLOTS)).contains(&partitions)
            && (1..=PartitionId::MAX.0 + 1 - partitions).contains(&first.0);
        let whole = KeyspaceSet(whole.0 & !1);
        let colocation = Colocation::NONE;
        fits.then_some(Self { first: first.0, partitions, whole, colocation })
    }

    /// Other partitions for the same keys.
    pub(crate) fn resized(&self, first: PartitionId, partitions: u32) -> Option<Self> {
        Some(Self::new(first, partitions, self.whole)?.colocating(self.colocation))
    }

    /// The same partitions, with the keys of each prefix in one of them. A single partition needs
    /// no list, and keeps none.
    #[must_use]
    pub fn colocating(self, list: Colocation) -> Self {
        Self { colocation: if self.partitions == 1 { Colocation::NONE } else { list }, ..self }
    }

    /// The prefixes whose keys share a partition.
    #[inline]
    pub fn colocation(&self) -> &Colocation {
        &self.colocation
    }

    /// The part of a key that decides its partition: see [`Colocation::tag_of`].
    #[inline]
    pub fn tag_of<'a>(&self, name: &'a [u8]) -> &'a [u8] {
        self.colocation.tag_of(name)
    }

    /// The first partition. It also keeps the users.
    #[inline]
    pub fn first(&self) -> PartitionId {
        PartitionId(self.first)
    }

    /// The id behind the last partition.
    pub fn end(&self) -> PartitionId {
        PartitionId(self.first + self.partitions)
    }

    /// The number of partitions.
    #[inline]
    pub fn partitions(&self) -> u32 {
        self.partitions
    }

    /// The place of a partition among these, if it is one of them.
    #[inline]
    pub fn place_of(&self, partition: PartitionId) -> Option<usize> {
        let place = partition.0.wrapping_sub(self.first);
        (place < self.partitions).then_some(place as usize)
    }

    /// Whether a partition is one of these.
    pub fn has(&self, partition: PartitionId) -> bool {
        self.place_of(partition).is_some()
    }

    /// All partitions, in order.
    pub fn each_partition(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (self.first..self.end().0).map(PartitionId)
    }

    /// The partition of a keyspace, if all of its keys lie in one.
    #[inline]
    pub fn whole(&self, keyspace: Keyspace) -> Option<PartitionId> {
        if self.partitions == 1 {
            return Some(self.first());
        }
        let home = || PartitionId(self.first + u32::from(keyspace.0) % self.partitions);
        self.whole.has(keyspace).then(home)
    }

    /// The partition of a key of any keyspace that clients can select.
    #[inline(always)]
    pub fn home_of(&self, key: Key<'_>) -> PartitionId {
        self.whole(key.keyspace).unwrap_or_else(|| self.partition_of(key.name))
    }

    /// The partition of a key of the first keyspace.
    #[inline]
    pub fn partition_of(&self, name: &[u8]) -> PartitionId {
        self.partition_of_slot(self.colocation.slot_of(name))
    }

    /// The partition of a slot.
    #[inline]
    pub fn partition_of_slot(&self, slot: u16) -> PartitionId {
        PartitionId(self.first + partition_at(slot, self.partitions))
    }

    /// The first and last slot of a partition.
    pub fn slots_of(&self, partition: PartitionId) -> (u16, u16) {
        let place = self.place_of(partition).expect("the partition is one of these") as u32;
        let start = |place: u32| (place * u32::from(SLOTS)).div_ceil(self.partitions) as u16;
        (start(place), start(place + 1) - 1)
    }

    /// The partition of a key or a user.
    pub(crate) fn keeper_of(&self, key: Key<'_>) -> PartitionId {
        if key.keyspace == Keyspace::USERS { self.first() } else { self.home_of(key) }
    }

    /// Writes `first u32 | partitions u32 | whole u16`. The first keyspace is never whole, so its
    /// bit says whether a list of prefixes follows.
    pub(crate) fn put(&self, bytes: &mut Vec<u8>) {
        put_u32(bytes, self.first);
        put_u32(bytes, self.partitions);
        put_u16(bytes, self.whole.0 | u16::from(!self.colocation.is_empty()));
        if !self.colocation.is_empty() {
            put_colocation(bytes, &self.colocation);
        }
    }

    pub(crate) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let first = PartitionId(reader.u32()?);
        let partitions = reader.u32()?;
        let whole = KeyspaceSet(reader.u16()?);
        let plain = Self::new(first, partitions, whole).ok_or(Malformed)?;
        match partitions {
            _ if plain.whole == whole => Ok(plain),
            1 => Err(Malformed),
            _ => Ok(plain.colocating(take_colocation(reader)?)),
        }
    }
}

pub(crate) fn put_colocation(bytes: &mut Vec<u8>, list: &Colocation) {
    put_short(bytes, list.text());
}

/// Reads a list that is not empty.
pub(crate) fn take_colocation(reader: &mut Reader<'_>) -> Result<Colocation, Malformed> {
    Colocation::of_text(reader.short()?).ok_or(Malformed)
}
