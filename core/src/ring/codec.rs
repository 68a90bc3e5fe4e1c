//! The bytes of a ring and of its changes. Lists and texts begin with their length, a u32.
//!
//! * ring: `epoch u64 | settled u64 | moved u64 | users u128 | settings | members | rows`
//! * members: `list of (member | state u8)`
//! * settings: `factor u8, or 0 | grace u32 | megabytes u32 | list of at most one zone | 16 acks`
//! * member: `node u32 | zone | weight u32 | role u8`
//! * row: `epoch u64 | reached u8 | target | source | abandoned`, the last three lists of nodes

use alloc::string::String;
use alloc::vec::Vec;

use super::{Ack, Change, MOST_COPIES, Member, NodeRole, Ring, Row, Settings, State, ZONE_BYTES};
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u32, put_u64, put_u128};
use crate::ids::{Epoch, NodeId, PartitionId};
use crate::placement::WEIGHT_MAX;

const JOIN: u8 = 1;
const REACHED: u8 = 2;
const PLAN: u8 = 3;
const USERS: u8 = 4;

impl Ring {
    /// Encodes the ring.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let Settings { factor, grace_s, leaders_zone, move_mb, ack } = &self.settings;
        put_u64(&mut bytes, self.epoch.0);
        put_u64(&mut bytes, self.settled.0);
        put_u64(&mut bytes, self.moved);
        put_u128(&mut bytes, self.users);
        put_u8(&mut bytes, factor.unwrap_or(0) as u8);
        put_u32(&mut bytes, *grace_s);
        put_u32(&mut bytes, *move_mb);
        put_list(&mut bytes, leaders_zone.as_slice(), |to, zone| put_bytes(to, zone.as_bytes()));
        bytes.extend(ack.map(|level| level as u8));
        put_list(&mut bytes, &self.members, |bytes, (member, state)| {
            put_member(bytes, member);
            put_u8(bytes, *state as u8);
        });
        put_list(&mut bytes, &self.rows, |bytes, row| {
            put_u64(bytes, row.epoch.0);
            put_u8(bytes, row.reached.into());
            for nodes in [&row.target, &row.source, &row.abandoned] {
                put_nodes(bytes, nodes);
            }
        });
        bytes
    }

    /// Decodes a ring, and checks that its parts fit together.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let reader = &mut Reader::new(bytes);
        let ring = Self {
            epoch: Epoch(reader.u64()?),
            settled: Epoch(reader.u64()?),
            moved: reader.u64()?,
            users: reader.u128()?,
            settings: take_settings(reader)?,
            members: take_list(reader, |it| Ok((take_member(it)?, take_one_of(it, &State::ALL)?)))?,
            rows: take_list(reader, take_row)?,
            outdated: false,
        };
        let fits = |row: &Row| {
            row.epoch <= ring.epoch && row.nodes().all(|node| ring.member(node).is_some())
        };
        require(reader.is_empty() && ring.epoch.0.max(ring.moved) < u64::MAX / 2)?;
        require(ring.members.is_sorted_by(|one, next| one.0.node < next.0.node))?;
        require(ring.rows.len() > 1 && ring.rows.iter().all(fits))?;
        Ok(ring)
    }
}

impl Change {
    /// Encodes some changes.
    pub fn encode(changes: &[Self]) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_list(&mut bytes, changes, |bytes, change| match change {
            Self::Join(member) => {
                put_u8(bytes, JOIN);
                put_member(bytes, member);
            }
            Self::Reached(partition, epoch) => {
                put_u8(bytes, REACHED);
                put_u32(bytes, partition.0);
                put_u64(bytes, epoch.0);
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
        });
        bytes
    }

    /// Decodes some changes.
    pub fn decode(bytes: &[u8]) -> Result<Vec<Self>, Malformed> {
        let mut reader = Reader::new(bytes);
        let changes = take_list(&mut reader, |reader| match reader.u8()? {
            JOIN => Ok(Self::Join(take_member(reader)?)),
            REACHED => Ok(Self::Reached(PartitionId(reader.u32()?), Epoch(reader.u64()?))),
            USERS => Ok(Self::Users(reader.u128()?)),
            PLAN => Ok(Self::Plan {
                epoch: Epoch(reader.u64()?),
                away: take_list(reader, take_node)?,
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
    put_list(bytes, nodes, |bytes, node| put_u32(bytes, node.0));
}

fn put_member(bytes: &mut Vec<u8>, member: &Member) {
    put_u32(bytes, member.node.0);
    put_bytes(bytes, member.zone.as_bytes());
    put_u32(bytes, member.weight);
    put_u8(bytes, member.role as u8);
}

fn take_list<T>(
    reader: &mut Reader<'_>,
    take: impl Fn(&mut Reader<'_>) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    (0..reader.u32()?).map(|_| take(reader)).collect()
}

fn take_settings(reader: &mut Reader<'_>) -> Result<Settings, Malformed> {
    let (factor, grace_s, move_mb) = (usize::from(reader.u8()?), reader.u32()?, reader.u32()?);
    let mut zones = take_list(reader, take_zone)?;
    require(factor <= MOST_COPIES && move_mb > 0 && zones.len() <= 1)?;
    let factor = (factor > 0).then_some(factor);
    let mut ack = [Ack::Majority; _];
    for level in &mut ack {
        *level = take_one_of(reader, &Ack::ALL)?;
    }
    Ok(Settings { factor, grace_s, leaders_zone: zones.pop(), move_mb, ack })
}

fn take_member(reader: &mut Reader<'_>) -> Result<Member, Malformed> {
    let (node, zone, weight) = (take_node(reader)?, take_zone(reader)?, reader.u32()?);
    require((1..=WEIGHT_MAX).contains(&weight))?;
    Ok(Member { node, zone, weight, role: take_one_of(reader, &NodeRole::ALL)? })
}

fn take_row(reader: &mut Reader<'_>) -> Result<Row, Malformed> {
    Ok(Row {
        epoch: Epoch(reader.u64()?),
        reached: take_one_of(reader, &[false, true])?,
        target: take_target(reader)?,
        source: take_list(reader, take_node)?,
        abandoned: take_list(reader, take_node)?,
    })
}

fn take_target(reader: &mut Reader<'_>) -> Result<Vec<NodeId>, Malformed> {
    let nodes = take_list(reader, take_node)?;
    require((1..=MOST_COPIES).contains(&nodes.len()))?;
    require((1..nodes.len()).all(|at| !nodes[..at].contains(&nodes[at])))?;
    Ok(nodes)
}

fn take_node(reader: &mut Reader<'_>) -> Result<NodeId, Malformed> {
    Some(NodeId(reader.u32()?)).filter(|node| node.is_possible()).ok_or(Malformed)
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
