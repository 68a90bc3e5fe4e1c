//! SCAN: a cursor names a partition and a place in the order of its keys' hashes. So it is valid at
//! every replica.

use alloc::vec::Vec;

use crate::command::{self, Outcome, PLACE_BITS, Reading, ScanOptions, scan_cursor};
use crate::ids::{Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::resp::{Args, Bounded, put_decimal};
use crate::store::Store;

/// The partition in a client's cursor; 0 stands for the first.
pub(crate) fn partition_of_cursor(text: &[u8]) -> Option<PartitionId> {
    let cursor = scan_cursor(text).ok()?;
    Some(PartitionId((cursor >> PLACE_BITS) as u32))
}

/// Whether a scan has already returned keys of the partition in its cursor.
pub(crate) fn is_within_partition(text: &[u8]) -> bool {
    scan_cursor(text).is_ok_and(|cursor| cursor & ((1 << PLACE_BITS) - 1) != 0)
}

/// The cursor that begins with a partition.
pub(crate) fn cursor_of(partition: PartitionId) -> Vec<u8> {
    let mut text = Vec::new();
    put_decimal(&mut text, u64::from(partition.0) << PLACE_BITS);
    text
}

/// Answers one step of a scan from this partition's keys.
pub(crate) fn scan(
    id: PartitionId,
    store: &Store,
    keyspace: Keyspace,
    args: &Args<'_>,
    reading: Reading<'_>,
    partitioning: &Partitioning,
    reply: &mut Bounded<'_>,
) -> Outcome {
    let understood = scan_cursor(args.at(1)).and_then(|cursor| {
        let options = ScanOptions::parse(args)?;
        Ok((cursor, options))
    });
    let (cursor, options) = match understood {
        Ok(understood) => understood,
        Err(text) => {
            reply.error(text);
            return Outcome::Done;
        }
    };
    let place = cursor & ((1 << PLACE_BITS) - 1);
    let next = |place| match place {
        Some(place) => u64::from(id.0) << PLACE_BITS | place,
        None if id.0 + 1 < partitioning.end().0 => u64::from(id.0 + 1) << PLACE_BITS,
        None => 0,
    };
    reply.bounded(|reply| command::put_step(store, keyspace, place, &options, reading, next, reply))
}
