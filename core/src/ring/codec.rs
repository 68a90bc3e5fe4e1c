//! The bytes of a ring and of its changes. Lists and texts begin with their length, a u32. A node
//! is a u16, and so is the length of a list of nodes.
//!
//! * ring: `id u64 | epoch u64 | settled u64 | moved u64 | users u128 | settings | partitions |
//!   members | rows`. Above level 0, `level u8 | eventual | list of at most one closing` follows.
//!   From [`Level::PATCHES`] on, so does a list of at most one `partitions u32 | source u32`.
//!   [`Level::RELEASE_0_3`] adds `flags u8`, and the prefixes if a flag says so.
//!   From [`Level::RELEASE_0_5`] on, another flag announces [`VirtualNodes`] after them.
//! * eventual: `keyspaces u16`, and unless there are none, `partitioning | rows`
//! * closing: `keyspace u8 | since u64 | failure u8`, with 0 for no failure
//! * partitions: `partitioning | unused u32 | paused nodes | list of at most one resharding`
//! * resharding: `partitioning | phase u8 | since u64 | failures u8`
//! * members: `list of (member | state u8)`
//! * settings: `factor u8 | partitions u32 | grace u32 | megabytes u32 | list of at most one zone |
//!   16 acks`, with 0 for `auto`
//! * member: `node | zone | weight u32 | role u8`
//! * rows: see [`Rows::put`]

use alloc::string::String;
use alloc::vec::Vec;

use super::eventual::Eventual;
use super::reshard::{GivenUp, MAX_DOUBLINGS};
use super::rows::Rows;
use super::virtual_nodes::VirtualNodes;
use super::{
    Ack, Change, Closing, Failure, Level, MAX_COPIES, Member, Migration, NodeRole, Participant,
    Phase, Reshard, Ring, Row, Settings, State, Step, ZONE_BYTES,
};
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u16, put_u32, put_u64, put_u128};
use crate::ids::{EngineId, Epoch, KEYSPACES, Keyspace, NodeId, PartitionId};
use crate::placement::{
    Colocation, KeyspaceSet, Partitioning, SLOTS, WEIGHT_MAX, put_colocation, take_colocation,
};

/// About as many bytes as a row or a member takes.
const USUAL_BYTES: usize = 24;

/// The flags of a ring.
const THIRD_REPLICA: u8 = 1;
const ATOMIC_MULTI_KEY: u8 = 2;
const COLOCATES_QUEUES: u8 = 4;
const PREFIXES_FOLLOW: u8 = 8;
/// From [`Level::RELEASE_0_4`] on, the two bits from this one up hold the [`Migration`].
const MIGRATION_SHIFT: u8 = 4;
const VIRTUAL_NODES_FOLLOW: u8 = 64;
/// From [`Level::RELEASE_0_8`] on. An earlier ring cannot tell that choice from the lack of one.
const SPLITS_MULTI_KEY: u8 = 128;

const JOIN: u8 = 1;
const REACHED: u8 = 2;
const PLAN: u8 = 3;
const USERS: u8 = 4;
const VOTERS: u8 = 5;
const SOURCE_READY: u8 = 6;
const ENGINE_READY: u8 = 7;
const RESHARD: u8 = 8;
const LEFT: u8 = 9;
const END_CLOSING: u8 = 10;
const RAISE: u8 = 11;

impl Ring {
    /// Encodes the ring.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes =
            Vec::with_capacity(USUAL_BYTES * (self.rows.len() + self.members.len() + 8));
        let Settings { factor, partitions, grace_s, leaders_zone, move_mb, ack } = &self.settings;
        put_u64(&mut bytes, self.id);
        put_u64(&mut bytes, self.epoch.0);
        put_u64(&mut bytes, self.settled.0);
        put_u64(&mut bytes, self.moved);
        put_u128(&mut bytes, self.users);
        put_u8(&mut bytes, factor.unwrap_or(0) as u8);
        put_u32(&mut bytes, partitions.unwrap_or(0));
        put_u32(&mut bytes, *grace_s);
        put_u32(&mut bytes, *move_mb);
        put_list(&mut bytes, leaders_zone.as_slice(), |to, zone| put_bytes(to, zone.as_bytes()));
        let is_unknown = |level| level == Ack::Reachable && self.level < Level::RELEASE_0_8;
        bytes.extend(ack.map(|level| if is_unknown(level) { Ack::Local } else { level } as u8));
        self.partitioning.put(&mut bytes);
        put_u32(&mut bytes, self.unused.0);
        put_nodes(&mut bytes, &self.paused);
        put_list(&mut bytes, self.reshard.as_slice(), |bytes, reshard| {
            reshard.to.put(bytes);
            put_u8(bytes, reshard.phase as u8);
            put_u64(bytes, reshard.since.0);
            put_u8(bytes, reshard.failures);
        });
        put_list(&mut bytes, &self.members, |bytes, (member, state)| {
            put_member(bytes, member);
            put_u8(bytes, *state as u8);
        });
        self.rows.put(&mut bytes);
        if self.level > Level::FIRST {
            put_u8(&mut bytes, self.level.0);
            put_eventual(&mut bytes, &self.eventual);
            put_list(&mut bytes, self.closing.as_slice(), |bytes, closing| {
                put_u8(bytes, closing.keyspace.0);
                put_u64(bytes, closing.since.0);
                put_failure(bytes, closing.failure);
            });
        }
        if self.level >= Level::PATCHES {
            put_list(&mut bytes, self.given_up.as_slice(), |bytes, given_up| {
                put_u32(bytes, given_up.partitions);
                put_u32(bytes, given_up.source.0);
            });
        }
        if self.level >= Level::RELEASE_0_3 {
            self.put_flags(&mut bytes);
        }
        bytes
    }

    /// Decodes a ring, and checks that its parts fit together.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let reader = &mut Reader::new(bytes);
        let mut ring = Self {
            id: reader.u64()?,
            epoch: Epoch(reader.u64()?),
            settled: Epoch(reader.u64()?),
            moved: reader.u64()?,
            users: reader.u128()?,
            settings: take_settings(reader)?,
            partitioning: Partitioning::take(reader)?,
            unused: PartitionId(reader.u32()?),
            paused: take_nodes(reader)?,
            reshard: take_option(reader, take_reshard)?,
            members: take_list(reader, |it| Ok((take_member(it)?, take_one_of(it, &State::ALL)?)))?,
            rows: Rows::take(reader)?,
            level: Level::FIRST,
            third_replica: false,
            atomic_multi_key: None,
            migration: Migration::None,
            colocation: Colocation::NONE,
            virtual_nodes: None,
            eventual: Eventual::default(),
            closing: None,
            given_up: None,
            outdated: false,
        };
        if !reader.is_empty() {
            ring.level = take_level(reader)?;
            ring.eventual = take_eventual(reader)?;
            ring.closing = take_option(reader, take_closing)?;
        }
        if ring.level >= Level::PATCHES {
            ring.given_up = take_option(reader, |it| {
                Ok(GivenUp { partitions: it.u32()?, source: PartitionId(it.u32()?) })
            })?;
        }
        if ring.level >= Level::RELEASE_0_3 {
            ring.take_flags(reader)?;
        }
        require(ring.level >= Level::RELEASE_0_8 || !ring.settings.ack.contains(&Ack::Reachable))?;
        ring.replace_former_default();
        let last = ring.members.iter().map(|(member, _)| member.node.0 as usize).max();
        let mut is_member = alloc::vec![false; last.map_or(0, |last| last + 1)];
        ring.members.iter().for_each(|(member, _)| is_member[member.node.0 as usize] = true);
        let known = |node: &NodeId| is_member.get(node.0 as usize) == Some(&true);
        let fits = |row: Row<'_>| row.epoch <= ring.epoch && is_target(row.target);
        require(ring.rows.all_nodes().iter().chain(ring.eventual.rows.all_nodes()).all(known))?;
        require(reader.is_empty() && ring.epoch.0.max(ring.moved) < u64::MAX / 2)?;
        require(ring.members.is_sorted_by(|one, next| one.0.node < next.0.node))?;
        let old = ring.partitioning;
        let new = ring.reshard.map(|reshard| reshard.to);
        let follows = |it: Reshard| it.to.first() >= old.end() && it.since <= ring.epoch;
        require(ring.reshard.is_none_or(follows) && new.unwrap_or(old).end() <= ring.unused)?;
        let rows = 1 + old.partitions() + new.map_or(0, |new| new.partitions());
        require(ring.rows.len() == rows as usize && ring.rows.iter().all(fits))?;
        if let Some(eventual) = ring.eventual.partitioning {
            let apart =
                |it: Partitioning| it.end() <= eventual.first() || eventual.end() <= it.first();
            require(apart(old) && new.is_none_or(apart) && eventual.end() <= ring.unused)?;
            require(ring.eventual.rows.iter().all(fits))?;
        }
        if let Some(Closing { keyspace, since, failure }) = ring.closing {
            let has_ids = ring.eventual.partitioning.or(ring.next_partitioning(old.partitions()));
            require(since <= ring.epoch && !ring.eventual_keyspaces().has(keyspace))?;
            require(failure.is_some() || (new.is_none() && has_ids.is_some()))?;
        }
        Ok(ring)
    }

    fn flags(&self) -> u8 {
        let list = match self.colocation {
            Colocation::NONE => 0,
            Colocation::QUEUES => COLOCATES_QUEUES,
            _ => PREFIXES_FOLLOW,
        };
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        list | flag(self.third_replica, THIRD_REPLICA)
            | flag(self.atomic_multi_key == Some(true), ATOMIC_MULTI_KEY)
            | flag(self.atomic_multi_key == Some(false), SPLITS_MULTI_KEY)
            | flag(self.virtual_nodes.is_some(), VIRTUAL_NODES_FOLLOW)
            | (self.migration as u8) << MIGRATION_SHIFT
    }

    fn put_flags(&self, bytes: &mut Vec<u8>) {
        put_u8(bytes, self.flags());
        if self.flags() & PREFIXES_FOLLOW != 0 {
            put_colocation(bytes, &self.colocation);
        }
        if let Some(virtual_nodes) = self.virtual_nodes {
            virtual_nodes.put(bytes);
        }
    }

    fn take_flags(&mut self, reader: &mut Reader<'_>) -> Result<(), Malformed> {
        let flags = reader.u8()?;
        self.third_replica = flags & THIRD_REPLICA != 0;
        if flags & ATOMIC_MULTI_KEY != 0 {
            self.atomic_multi_key = Some(true);
        } else if flags & SPLITS_MULTI_KEY != 0 && self.level >= Level::RELEASE_0_8 {
            self.atomic_multi_key = Some(false);
        }
        if self.level >= Level::RELEASE_0_4 {
            self.migration = Migration::ALL[usize::from(flags >> MIGRATION_SHIFT & 3)];
        }
        if flags & PREFIXES_FOLLOW != 0 {
            self.colocation = take_colocation(reader)?;
        } else if flags & COLOCATES_QUEUES != 0 {
            self.colocation = Colocation::QUEUES;
        }
        if flags & VIRTUAL_NODES_FOLLOW != 0 && self.level >= Level::RELEASE_0_5 {
            self.virtual_nodes = Some(VirtualNodes::take(reader, self.epoch)?);
        }
        require(flags == self.flags())
    }
}

impl Change {
    /// Encodes some changes.
    pub fn encode(changes: &[Self]) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_list(&mut bytes, changes, |bytes, change| change.put(bytes));
        bytes
    }

    fn put(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Join(member) => {
                put_u8(bytes, JOIN);
                put_member(bytes, member);
            }
            Self::Reached(partition, epoch) => {
                put_u8(bytes, REACHED);
                put_u32(bytes, partition.0);
                put_u64(bytes, epoch.0);
            }
            Self::Left(partition, epoch, node) => {
                put_u8(bytes, LEFT);
                put_u32(bytes, partition.0);
                put_u64(bytes, epoch.0);
                put_node(bytes, *node);
            }
            Self::Voters(partition, epoch, voters) => {
                put_u8(bytes, VOTERS);
                put_u32(bytes, partition.0);
                put_u64(bytes, epoch.0);
                put_nodes(bytes, voters);
            }
            Self::Ready(since, Participant::Source(partition)) => {
                put_u8(bytes, SOURCE_READY);
                put_u64(bytes, since.0);
                put_u32(bytes, partition.0);
            }
            Self::Ready(since, Participant::Engine(node, engine)) => {
                put_u8(bytes, ENGINE_READY);
                put_u64(bytes, since.0);
                put_node(bytes, *node);
                put_u8(bytes, engine.0);
            }
            Self::Reshard(epoch, step) => {
                put_u8(bytes, RESHARD);
                put_u64(bytes, epoch.0);
                put_step(bytes, step);
            }
            Self::EndClosing(since, outcome) => {
                put_u8(bytes, END_CLOSING);
                put_u64(bytes, since.0);
                put_failure(bytes, outcome.err());
            }
            Self::Raise(epoch, level) => {
                put_u8(bytes, RAISE);
                put_u64(bytes, epoch.0);
                put_u8(bytes, level.0);
            }
            Self::Users(digest) => {
                put_u8(bytes, USERS);
                put_u128(bytes, *digest);
            }
            Self::Plan { epoch, away, targets } => {
                put_u8(bytes, PLAN);
                put_u64(bytes, epoch.0);
                put_nodes(bytes, away);
                put_list(bytes, targets, |bytes, (partition, target)| {
                    put_u32(bytes, partition.0);
                    put_nodes(bytes, target);
                });
            }
        }
    }

    /// Decodes some changes.
    pub fn decode(bytes: &[u8]) -> Result<Vec<Self>, Malformed> {
        let mut reader = Reader::new(bytes);
        let changes = take_list(&mut reader, |reader| match reader.u8()? {
            JOIN => Ok(Self::Join(take_member(reader)?)),
            REACHED => Ok(Self::Reached(PartitionId(reader.u32()?), Epoch(reader.u64()?))),
            LEFT => {
                Ok(Self::Left(PartitionId(reader.u32()?), Epoch(reader.u64()?), take_node(reader)?))
            }
            END_CLOSING => Ok(Self::EndClosing(
                Epoch(reader.u64()?),
                take_failure(reader)?.map_or(Ok(()), Err),
            )),
            RAISE => Ok(Self::Raise(Epoch(reader.u64()?), take_level(reader)?)),
            VOTERS => Ok(Self::Voters(
                PartitionId(reader.u32()?),
                Epoch(reader.u64()?),
                take_target(reader)?,
            )),
            SOURCE_READY => Ok(Self::Ready(
                Epoch(reader.u64()?),
                Participant::Source(PartitionId(reader.u32()?)),
            )),
            ENGINE_READY => Ok(Self::Ready(
                Epoch(reader.u64()?),
                Participant::Engine(take_node(reader)?, EngineId(reader.u8()?)),
            )),
            RESHARD => Ok(Self::Reshard(Epoch(reader.u64()?), take_step(reader)?)),
            USERS => Ok(Self::Users(reader.u128()?)),
            PLAN => Ok(Self::Plan {
                epoch: Epoch(reader.u64()?),
                away: take_nodes(reader)?,
                targets: take_list(reader, |it| Ok((PartitionId(it.u32()?), take_target(it)?)))?,
            }),
            _ => Err(Malformed),
        })?;
        reader.end()?;
        Ok(changes)
    }
}

fn put_list<T>(bytes: &mut Vec<u8>, items: &[T], put: impl Fn(&mut Vec<u8>, &T)) {
    put_u32(bytes, items.len() as u32);
    for item in items {
        put(bytes, item);
    }
}

fn put_nodes(bytes: &mut Vec<u8>, nodes: &[NodeId]) {
    put_u16(bytes, nodes.len() as u16);
    for node in nodes {
        put_node(bytes, *node);
    }
}

fn put_node(bytes: &mut Vec<u8>, node: NodeId) {
    const { assert!(NodeId::MAX.0 <= u16::MAX as u32) };
    put_u16(bytes, node.0 as u16);
}

fn put_member(bytes: &mut Vec<u8>, member: &Member) {
    put_node(bytes, member.node);
    put_bytes(bytes, member.zone.as_bytes());
    put_u32(bytes, member.weight);
    put_u8(bytes, member.role as u8);
}

fn put_eventual(bytes: &mut Vec<u8>, eventual: &Eventual) {
    put_u16(bytes, eventual.keyspaces.0);
    if let Some(partitioning) = eventual.partitioning {
        partitioning.put(bytes);
        eventual.rows.put(bytes);
    }
}

fn put_failure(bytes: &mut Vec<u8>, failure: Option<Failure>) {
    put_u8(bytes, failure.map_or(0, |failure| failure as u8 + 1));
}

fn put_step(bytes: &mut Vec<u8>, step: &Step) {
    match step {
        Step::Begin(table) => {
            put_u8(bytes, 0);
            put_list(bytes, table, |bytes, target| put_nodes(bytes, target));
        }
        Step::Pause => put_u8(bytes, 1),
        Step::Seal(paused) => {
            put_u8(bytes, 2);
            put_nodes(bytes, paused);
        }
        Step::Switch => put_u8(bytes, 3),
        Step::Resume => put_u8(bytes, 4),
        Step::Cancel => put_u8(bytes, 5),
        Step::GiveUp(source) => {
            put_u8(bytes, 6);
            put_u32(bytes, source.0);
        }
    }
}

fn take_step(reader: &mut Reader<'_>) -> Result<Step, Malformed> {
    Ok(match reader.u8()? {
        0 => Step::Begin(take_list(reader, take_target)?),
        1 => Step::Pause,
        2 => Step::Seal(take_nodes(reader)?),
        3 => Step::Switch,
        4 => Step::Resume,
        5 => Step::Cancel,
        6 => Step::GiveUp(PartitionId(reader.u32()?)),
        _ => return Err(Malformed),
    })
}

/// A level above the first, which this release speaks.
fn take_level(reader: &mut Reader<'_>) -> Result<Level, Malformed> {
    let level = Level(reader.u8()?);
    require(Level::FIRST < level && level <= Level::SPOKEN).map(|()| level)
}

fn take_eventual(reader: &mut Reader<'_>) -> Result<Eventual, Malformed> {
    let keyspaces = KeyspaceSet(reader.u16()?);
    if keyspaces.is_empty() {
        return Ok(Eventual::default());
    }
    let partitioning = Partitioning::take(reader)?;
    let rows = Rows::take(reader)?;
    require(rows.len() == partitioning.partitions() as usize)?;
    Ok(Eventual { keyspaces, partitioning: Some(partitioning), rows })
}

fn take_closing(reader: &mut Reader<'_>) -> Result<Closing, Malformed> {
    let keyspace = Keyspace(reader.u8()?);
    let since = Epoch(reader.u64()?);
    require(keyspace.0 < KEYSPACES)?;
    Ok(Closing { keyspace, since, failure: take_failure(reader)? })
}

fn take_failure(reader: &mut Reader<'_>) -> Result<Option<Failure>, Malformed> {
    let Some(place) = reader.u8()?.checked_sub(1) else { return Ok(None) };
    Failure::ALL.get(usize::from(place)).copied().map(Some).ok_or(Malformed)
}

fn take_reshard(reader: &mut Reader<'_>) -> Result<Reshard, Malformed> {
    let to = Partitioning::take(reader)?;
    let phase = take_one_of(reader, &Phase::ALL)?;
    let since = Epoch(reader.u64()?);
    let failures = reader.u8()?;
    require(failures <= MAX_DOUBLINGS).map(|()| Reshard { to, phase, since, failures })
}

fn take_option<T>(
    reader: &mut Reader<'_>,
    take: impl Fn(&mut Reader<'_>) -> Result<T, Malformed>,
) -> Result<Option<T>, Malformed> {
    let mut list = take_list(reader, take)?;
    require(list.len() <= 1).map(|()| list.pop())
}

fn take_list<T>(
    reader: &mut Reader<'_>,
    take: impl Fn(&mut Reader<'_>) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    (0..reader.u32()?).map(|_| take(reader)).collect()
}

fn take_settings(reader: &mut Reader<'_>) -> Result<Settings, Malformed> {
    let factor = usize::from(reader.u8()?);
    let partitions = reader.u32()?;
    let grace_s = reader.u32()?;
    let move_mb = reader.u32()?;
    let leaders_zone = take_option(reader, take_zone)?;
    require(factor <= MAX_COPIES && move_mb > 0 && partitions <= SLOTS.into())?;
    let partitions = (partitions > 0).then_some(partitions);
    let factor = (factor > 0).then_some(factor);
    let mut ack = [Ack::Majority; _];
    for level in &mut ack {
        *level = take_one_of(reader, &Ack::ALL)?;
    }
    Ok(Settings { factor, partitions, grace_s, leaders_zone, move_mb, ack })
}

fn take_member(reader: &mut Reader<'_>) -> Result<Member, Malformed> {
    let node = take_node(reader)?;
    let zone = take_zone(reader)?;
    let weight = reader.u32()?;
    require((1..=WEIGHT_MAX).contains(&weight))?;
    Ok(Member { node, zone, weight, role: take_one_of(reader, &NodeRole::ALL)? })
}

fn take_target(reader: &mut Reader<'_>) -> Result<Vec<NodeId>, Malformed> {
    Some(take_nodes(reader)?).filter(|nodes| is_target(nodes)).ok_or(Malformed)
}

#[inline]
fn is_target(nodes: &[NodeId]) -> bool {
    (1..=MAX_COPIES).contains(&nodes.len())
        && (1..nodes.len()).all(|at| !nodes[..at].contains(&nodes[at]))
}

fn take_nodes(reader: &mut Reader<'_>) -> Result<Vec<NodeId>, Malformed> {
    (0..reader.u16()?).map(|_| take_node(reader)).collect()
}

fn take_node(reader: &mut Reader<'_>) -> Result<NodeId, Malformed> {
    Some(NodeId(reader.u16()?.into())).filter(|node| node.is_possible()).ok_or(Malformed)
}

fn take_zone(reader: &mut Reader<'_>) -> Result<String, Malformed> {
    let name = core::str::from_utf8(reader.bytes()?).map_err(|_| Malformed)?;
    require(name.len() <= ZONE_BYTES).map(|()| name.into())
}

fn take_one_of<T: Copy>(reader: &mut Reader<'_>, all: &[T]) -> Result<T, Malformed> {
    all.get(usize::from(reader.u8()?)).copied().ok_or(Malformed)
}

fn require(holds: bool) -> Result<(), Malformed> {
    if holds { Ok(()) } else { Err(Malformed) }
}
