//! Memos: short messages between the engines of one node, which no client waits for.

use alloc::vec::Vec;

use super::decode::flag;
use super::encode::begin;
use super::{MEMO, Permit, headroom};
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u64};
use crate::headroom::Occupancy;
use crate::ids::{NodeId, PartitionId};
use crate::time::Instant;

/// What one engine tells another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Memo<'a> {
    /// An entry for the slow log.
    Slow(&'a [u8]),
    /// The event with this number has taken long.
    Spike {
        event: u8,
        millis: u64,
    },
    /// The last monitor of the sender is gone.
    Unmonitored,
    /// A line for monitors.
    Line(&'a [u8]),
    /// Asks whether the connection with this number is open.
    AskConnection(u64),
    /// The reply. It also comes unasked if an invalidation finds the connection closed.
    Connection {
        id: u64,
        is_open: bool,
    },
    /// An invalidation for a connection: an encoded array of keys, or nothing for all keys.
    Invalidation {
        id: u64,
        keys: &'a [u8],
    },
    /// The headroom that another node has reported.
    Headroom(NodeId, Occupancy),
    /// Asks for [`Memo::Receipt`], behind messages in channels.
    AskReceipt(u64),
    Receipt(u64),
    /// Asks for [`Memo::CaughtUp`], behind the invalidations of all earlier writes.
    CatchUp(Instant),
    CaughtUp(Instant),
    /// An update of the numbers of the sender's subscribers.
    Audience(&'a [u8]),
    /// The node stops, and the sender waits for no client any more.
    ClientsLeft,
    /// The leader of this partition needs a full disk to commit.
    NeedsDisks(PartitionId),
    /// To or from the first engine, which keeps the allowance. It names the node that asks.
    Permit(NodeId, Permit),
    /// The bytes on disk of the sender's incomplete snapshots.
    UnderWay(u64),
    /// Whether a partition of the sender waits for a search index to load.
    AwaitsIndex(bool),
}

pub(super) fn put(buffer: &mut Vec<u8>, memo: &Memo<'_>) -> usize {
    let (kind, small, number, bytes): (u8, u8, u64, &[u8]) = match *memo {
        Memo::Slow(entry) => (0, 0, 0, entry),
        Memo::Spike { event, millis } => (1, event, millis, &[]),
        Memo::Unmonitored => (2, 0, 0, &[]),
        Memo::Line(line) => (3, 0, 0, line),
        Memo::AskConnection(id) => (4, 0, id, &[]),
        Memo::Connection { id, is_open } => (5, is_open.into(), id, &[]),
        Memo::Invalidation { id, keys } => (6, 0, id, keys),
        Memo::Headroom(node, _) => (7, 0, node.0.into(), &[]),
        Memo::AskReceipt(round) => (20, 0, round, &[]),
        Memo::Receipt(round) => (21, 0, round, &[]),
        Memo::CatchUp(at) => (22, 0, at.0, &[]),
        Memo::CaughtUp(at) => (23, 0, at.0, &[]),
        Memo::Audience(update) => (8, 0, 0, update),
        Memo::ClientsLeft => (9, 0, 0, &[]),
        Memo::NeedsDisks(id) => (10, 0, id.0.into(), &[]),
        Memo::Permit(node, _) => (11, 0, node.0.into(), &[]),
        Memo::UnderWay(bytes) => (12, 0, bytes, &[]),
        Memo::AwaitsIndex(waits) => (13, waits.into(), 0, &[]),
    };
    let start = begin(buffer, MEMO);
    put_u8(buffer, kind);
    put_u8(buffer, small);
    put_u64(buffer, number);
    put_bytes(buffer, bytes);
    if let Memo::Headroom(_, report) = memo {
        headroom::put(buffer, report);
    } else if let Memo::Permit(_, permit) = memo {
        permit.put(buffer);
    }
    start
}

pub(super) fn take<'a>(reader: &mut Reader<'a>) -> Result<Memo<'a>, Malformed> {
    Ok(match (reader.u8()?, reader.u8()?, reader.u64()?, reader.bytes()?) {
        (0, 0, 0, entry) => Memo::Slow(entry),
        (1, event, millis, []) => Memo::Spike { event, millis },
        (2, 0, 0, []) => Memo::Unmonitored,
        (3, 0, 0, line) => Memo::Line(line),
        (4, 0, id, []) => Memo::AskConnection(id),
        (5, is_open, id, []) => Memo::Connection { id, is_open: flag(is_open)? },
        (6, 0, id, keys) => Memo::Invalidation { id, keys },
        (7, 0, node, []) => {
            Memo::Headroom(NodeId(node.try_into().map_err(|_| Malformed)?), headroom::take(reader)?)
        }
        (20, 0, round, []) => Memo::AskReceipt(round),
        (21, 0, round, []) => Memo::Receipt(round),
        (22, 0, at, []) => Memo::CatchUp(Instant(at)),
        (23, 0, at, []) => Memo::CaughtUp(Instant(at)),
        (8, 0, 0, update) => Memo::Audience(update),
        (9, 0, 0, []) => Memo::ClientsLeft,
        (10, 0, id, []) => Memo::NeedsDisks(PartitionId(id.try_into().map_err(|_| Malformed)?)),
        (11, 0, node, []) => {
            Memo::Permit(NodeId(node.try_into().map_err(|_| Malformed)?), Permit::take(reader)?)
        }
        (12, 0, bytes, []) => Memo::UnderWay(bytes),
        (13, waits, 0, []) => Memo::AwaitsIndex(flag(waits)?),
        _ => return Err(Malformed),
    })
}
