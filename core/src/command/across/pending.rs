//! Turns the results of a command's calls into its reply.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::across::rounds::{Calls, Rounds};
use crate::command::cursor::ScanStep;
use crate::command::merge::merge;
use crate::command::scan::scan_cursor;
use crate::command::scope::Merge;
use crate::ids::{Keyspace, PartitionId};
use crate::resp::{Proto, Reply, Value, decode, put_decimal};

/// The reply to a command that needs no further calls.
#[derive(Debug)]
pub(super) enum Pending {
    Ready(Vec<u8>),
    /// Each of these calls gives it.
    Agreed(Calls),
    /// The parts of a split command, and the part of each key.
    Split(Calls, Merge, Vec<usize>),
    /// One call for each stream.
    Streams(Calls),
    /// A step of SCAN in this partition and keyspace.
    Step(Calls, PartitionId, Keyspace),
}

impl Pending {
    /// Writes the reply, once. `None`: its calls have no results yet.
    pub(super) fn put(
        &self,
        rounds: &mut Rounds,
        reply: &mut Reply<'_>,
    ) -> Option<Result<(), Malformed>> {
        let calls = match self {
            Self::Ready(bytes) => {
                reply.raw(bytes);
                return Some(Ok(()));
            }
            Self::Agreed(it) | Self::Split(it, ..) | Self::Streams(it) | Self::Step(it, ..) => it,
        };
        let results = rounds.take_results(calls)?;
        let parts: Vec<&[u8]> = results.iter().map(AsRef::as_ref).collect();
        Some(match self {
            Self::Split(_, how, order) => merge(*how, &parts, order.iter().copied(), reply),
            Self::Streams(_) => merge_streams(&parts, reply),
            &Self::Step(_, partition, keyspace) => {
                let step =
                    ScanStep { partition, partitioning: &rounds.terms.partitioning, keyspace };
                put_step(parts[0], step, reply)
            }
            _ if parts.iter().any(|part| *part != parts[0]) => Err(Malformed),
            _ => merge(Merge::First, &parts[..1], core::iter::empty(), reply),
        })
    }
}

/// Replies with the `result` of a step of SCAN, whose next place becomes the client's cursor.
fn put_step(result: &[u8], step: ScanStep<'_>, reply: &mut Reply<'_>) -> Result<(), Malformed> {
    let Value::Array(mut items) = decode(result)?.ok_or(Malformed)?.0 else {
        reply.raw(result);
        return Ok(());
    };
    let Some(Value::Bulk(place)) = items.next() else { return Err(Malformed) };
    let place = scan_cursor(place).map_err(|_| Malformed)?;
    let cursor = step.cursor((place > 0).then_some(place));
    reply.array(2);
    reply.bulk_with(|out| put_decimal(out, cursor));
    reply.raw(items.encoded());
    Ok(())
}

/// Joins the replies of XREAD or XREADGROUP for single streams.
fn merge_streams(parts: &[&[u8]], reply: &mut Reply<'_>) -> Result<(), Malformed> {
    let mut served = Vec::new();
    let mut last_ids = Vec::new();
    for part in parts {
        match decode(part)?.ok_or(Malformed)?.0 {
            Value::Array(stream) | Value::Map(stream) => served.push(stream.encoded()),
            Value::Simple(id) => last_ids.push(core::str::from_utf8(id).map_err(|_| Malformed)?),
            Value::Null => {}
            _ => {
                reply.raw(part);
                return Ok(());
            }
        }
    }
    match (served.len(), reply.proto()) {
        (0, _) if last_ids.is_empty() => reply.null_array(),
        (0, _) => reply.simple(&last_ids.join(" ")),
        (count, Proto::Resp2) => reply.array(count),
        (count, _) => reply.map(count),
    }
    reply.raw(&served.concat());
    Ok(())
}
