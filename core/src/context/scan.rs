//! One step of SCAN at a replica.

use crate::command::{self, Cursor, Outcome, Reading, ScanOptions, ScanStep, Start, parse_integer};
use crate::context::Context;
use crate::effort::{self, Task};
use crate::ids::{Keyspace, PartitionId};
use crate::resp::{Args, Bounded, Reply};
use crate::store::{Grain, Sampling, Store};

/// The keys that a step may always visit, even while the heap is critical.
const SMALL_STEP: usize = 100;

/// The count and prefix of `SCAN cursor SAMPLE count prefix`, which only listeners may send. Logs
/// never run this form, and earlier releases reply with a syntax error, so it needs no feature
/// level.
pub(crate) fn sample_options<'a>(args: &Args<'a>) -> Option<(u64, &'a [u8])> {
    (args.len() == 5 && args.at(2) == b"SAMPLE").then_some(())?;
    let count = parse_integer(args.at(3)).filter(|count| *count > 0)?;
    Some((count.cast_unsigned(), args.at(4)))
}

/// The most keys that a step visits, whatever its COUNT. Scripts and transactions have no such
/// limit, because a log must replay the same on every node.
pub(crate) fn longest_step(context: &Context<'_>) -> usize {
    if context.accounts.heap().is_critical() {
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
    let step = ScanStep { partition: id, partitioning, keyspace };
    let place = Cursor::parse(args.at(1)).map(|cursor| cursor.place);
    match (place, sample_options(args), ScanOptions::parse(args)) {
        (Ok(place), Some((count, prefix)), _) => {
            let sampling = Sampling { keyspace, prefix, count, now: reading.clock };
            let cursor = |next| step.behind(next).long();
            reply.bounded(|reply| put_sample(store, sampling, place, cursor, reply))
        }
        (Ok(place), None, Ok(options)) => reply.bounded(|reply| {
            let options =
                ScanOptions { count: options.count.min(longest_step(context)), ..options };
            let start = Start { place, grain: Grain::Coarse };
            let cursor = |next| step.cursor(next);
            command::put_step(store, keyspace, start, &options, reading, cursor, reply)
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
