//! SCAN: a cursor names a partition and a place in the order of its keys' hashes. So it is valid at
//! every replica.

use alloc::vec::Vec;

use crate::command::{self, Outcome, PLACE_BITS, Reading, ScanOptions, parse_integer, scan_cursor};
use crate::context::Context;
use crate::effort::{self, Task};
use crate::ids::{Keyspace, PartitionId};
use crate::resp::{Args, Bounded, Reply, put_decimal};
use crate::store::{Sampling, Store};

/// The keys that a step may always visit, even while the heap is critical.
const SMALL_STEP: usize = 100;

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

/// The count and prefix of `SCAN cursor SAMPLE count prefix`, which only doors may send. Logs never
/// run this form, and earlier releases reply with a syntax error, so it needs no feature level.
pub(crate) fn sample_options<'a>(args: &Args<'a>) -> Option<(u64, &'a [u8])> {
    (args.len() == 5 && args.at(2) == b"SAMPLE").then_some(())?;
    let count = parse_integer(args.at(3)).filter(|count| *count > 0)?;
    Some((count.cast_unsigned(), args.at(4)))
}

/// The most keys that a step visits, whatever its COUNT. Scripts and transactions have no such
/// limit, because a log must replay the same on every node.
pub(crate) fn longest_step(context: &Context<'_>) -> usize {
    if context.books.heap().is_critical() {
        return SMALL_STEP;
    }
    context.config.limits.steps.max(SMALL_STEP)
}

/// Answers one step of a scan from this partition's keys.
pub(crate) fn scan(
    id: PartitionId,
    store: &Store,
    keyspace: Keyspace,
    args: &Args<'_>,
    reading: Reading<'_>,
    context: &Context<'_>,
    reply: &mut Bounded<'_>,
) -> Outcome {
    let _task = effort::begin(|| Task::Command { name: "scan", bytes: args.bytes_len() });
    let partitioning = context.ring.partitioning_of(id);
    let next = |place| match place {
        Some(place) => u64::from(id.0) << PLACE_BITS | place,
        None if id.0 + 1 < partitioning.end().0 => u64::from(id.0 + 1) << PLACE_BITS,
        None => 0,
    };
    let place = scan_cursor(args.at(1)).map(|cursor| cursor & ((1 << PLACE_BITS) - 1));
    match (place, sample_options(args), ScanOptions::parse(args)) {
        (Ok(place), Some((count, prefix)), _) => {
            let sampling = Sampling { keyspace, prefix, count, now: reading.clock };
            reply.bounded(|reply| put_sample(store, sampling, place, next, reply))
        }
        (Ok(place), None, Ok(options)) => reply.bounded(|reply| {
            let options =
                ScanOptions { count: options.count.min(longest_step(context)), ..options };
            command::put_step(store, keyspace, place, &options, reading, next, reply)
        }),
        (Err(text), ..) | (_, None, Err(text)) => {
            reply.error(text);
            Outcome::Done
        }
    }
}

/// Replies with the next cursor, whether the step has gaps, and each name followed by its weight.
fn put_sample(
    store: &Store,
    sampling: Sampling<'_>,
    place: u64,
    cursor: impl FnOnce(Option<u64>) -> u64,
    reply: &mut Reply<'_>,
) -> Outcome {
    let sample = store.sample(sampling, place);
    reply.array(3);
    reply.integer(cursor(sample.next).cast_signed());
    reply.integer(sample.has_gaps.into());
    reply.array(2 * sample.keys.len());
    for key in sample.keys {
        reply.bulk(key.name);
        reply.integer((key.weight as u64).cast_signed());
    }
    Outcome::Done
}
