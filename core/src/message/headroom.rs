//! The messages about room: the [`Occupancy`] of a node, and the [`DiskShare`] of a replica.

use alloc::vec::Vec;

use super::DISK_SHARE;
use super::encode::begin;
use crate::bytes::{Malformed, Reader, put_u8, put_u32, put_u64};
use crate::headroom::{Occupancy, Policy, Serial, Usage};
use crate::ids::{Boot, Index, PartitionId};
use crate::message::Message;

/// No node uses this many bytes, and sums of a few such numbers cannot overflow.
const MAX_USED: u64 = 1 << 50;

/// What a follower that is out of disk holds of a partition, and what more it can take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskShare {
    pub(crate) partition: PartitionId,
    pub(crate) commit: Index,
    /// Bytes of its keys.
    pub(crate) data: u64,
    /// Bytes that it can take of the entries after `commit`, or of a copy.
    pub(crate) free: u64,
}

impl DiskShare {
    pub(super) fn put(&self, buffer: &mut Vec<u8>) -> usize {
        let start = begin(buffer, DISK_SHARE);
        put_u32(buffer, self.partition.0);
        put_u64(buffer, self.commit.0);
        put_u64(buffer, self.data);
        put_u64(buffer, self.free);
        start
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self {
            partition: PartitionId(reader.u32()?),
            commit: Index(reader.u64()?),
            data: reader.u64()?,
            free: reader.u64()?,
        })
    }
}

pub(super) fn put(buffer: &mut Vec<u8>, headroom: &Occupancy) {
    let Usage { memory, data, largest, evictable, pending, snapshots, log } = headroom.used;
    put_u8(buffer, headroom.policy as u8);
    for bytes in
        [headroom.memory, headroom.disk, memory, data, largest, evictable, pending, snapshots, log]
    {
        put_u64(buffer, bytes);
    }
}

pub(super) fn take_message(
    has_serial: bool,
    reader: &mut Reader<'_>,
) -> Result<Message<'static>, Malformed> {
    let headroom = take(reader)?;
    let serial = || Ok(Serial { boot: Boot(reader.u64()?), number: reader.u64()? });
    Ok(Message::Headroom(headroom, has_serial.then(serial).transpose()?))
}

pub(super) fn take(reader: &mut Reader<'_>) -> Result<Occupancy, Malformed> {
    let policy = Policy::of_number(reader.u8()?)?;
    let memory = reader.u64()?;
    let disk = reader.u64()?;
    let mut next = || reader.u64().ok().filter(|bytes| *bytes < MAX_USED).ok_or(Malformed);
    let used = Usage {
        memory: next()?,
        data: next()?,
        largest: next()?,
        evictable: next()?,
        pending: next()?,
        snapshots: next()?,
        log: next()?,
    };
    Ok(Occupancy { memory, policy, disk, used })
}
