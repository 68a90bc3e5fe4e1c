//! The message with the [`Occupancy`] of a node: its limits, its policy, and what it uses.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::ids::Life;
use crate::message::Message;
use crate::room::{Occupancy, Policy, Serial, Usage};

/// No node uses this many bytes, and sums of a few such numbers cannot overflow.
const MOST_USED: u64 = 1 << 50;

pub(super) fn put(buffer: &mut Vec<u8>, room: &Occupancy) {
    let Usage { memory, data, largest, evictable, pending, snapshots, log } = room.used;
    put_u8(buffer, room.policy as u8);
    for bytes in [room.memory, room.disk, memory, data, largest, evictable, pending, snapshots, log]
    {
        put_u64(buffer, bytes);
    }
}

pub(super) fn take_message(
    has_serial: bool,
    reader: &mut Reader<'_>,
) -> Result<Message<'static>, Malformed> {
    let room = take(reader)?;
    let serial = || Ok(Serial { life: Life(reader.u64()?), number: reader.u64()? });
    Ok(Message::Room(room, has_serial.then(serial).transpose()?))
}

pub(super) fn take(reader: &mut Reader<'_>) -> Result<Occupancy, Malformed> {
    let policy = Policy::of_number(reader.u8()?)?;
    let (memory, disk) = (reader.u64()?, reader.u64()?);
    let mut next = || reader.u64().ok().filter(|bytes| *bytes < MOST_USED).ok_or(Malformed);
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
