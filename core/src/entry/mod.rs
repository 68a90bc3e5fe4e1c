//! The format of an entry of a partition's log: `kind u8 | stamp u64 | body`.
//!
//! The body of a batch is its operations back to back: `forwarded u8 | (node u32 | boot u64 |
//! number u64 | settled u64 | proto u8)? | length u32 | operation`. [`crate::command::encode`]
//! writes an operation. The body of a configuration is its three lists of nodes, its lease and its
//! epoch. Other entries have no body.
//!
//! A batch that is too large for one entry is cut. Its parts are entries of their own, directly one
//! behind the other. If another entry comes between them, the rest never follows.

mod operations;

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, patch_u32, put_u8, put_u32, put_u64};
pub(crate) use crate::entry::operations::Operations;
use crate::ids::{Boot, NodeId};
use crate::message::{Sequence, put_proto, put_sequence, take_proto, take_sequence};
use crate::quorum::Config;
use crate::resp::Proto;
use crate::time::Stamp;

const OPEN: u8 = 1;
const BATCH: u8 = 2;
const CONFIG: u8 = 3;
const CHECK: u8 = 4;
const PART: u8 = 5;
const REST: u8 = 6;
/// Added to the kind: see [`demand_sync`].
const SYNCED: u8 = 128;

/// Where the body of a batch begins.
pub(crate) const HEADER: usize = 9;

/// The kind of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Changes nothing: opens a term, or renews its lease.
    Open,
    /// Operations.
    Batch,
    /// The members of the partition.
    Config,
    /// All replicas note their digest here, to be compared.
    Check,
    /// A part of the operations of a large batch. It is applied with the rest.
    Part,
    /// The last part of a large batch.
    Rest,
}

/// An entry, borrowed from the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) kind: Kind,
    pub(crate) stamp: Stamp,
    pub(crate) body: &'a [u8],
}

/// An operation of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Operation<'a> {
    /// The name of a forwarded write.
    pub(crate) forwarded: Option<Forwarded>,
    pub(crate) bytes: &'a [u8],
}

/// The name of a forwarded write. No other write of the partition ever has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Forwarded {
    pub(crate) node: NodeId,
    pub(crate) sequence: Sequence,
    pub(crate) proto: Proto,
}

impl Forwarded {
    /// Whether this boot of a node has sent it.
    #[inline]
    pub(crate) fn is_of(&self, node: NodeId, boot: Boot) -> bool {
        self.node == node && self.sequence.boot == boot
    }
}

/// Begins an entry in an empty buffer.
pub(crate) fn begin(buffer: &mut Vec<u8>, kind: Kind, stamp: Stamp) {
    buffer.clear();
    put_u8(buffer, number_of(kind));
    put_u64(buffer, stamp.0);
}

fn number_of(kind: Kind) -> u8 {
    match kind {
        Kind::Open => OPEN,
        Kind::Batch => BATCH,
        Kind::Config => CONFIG,
        Kind::Check => CHECK,
        Kind::Part => PART,
        Kind::Rest => REST,
    }
}

/// Changes the kind of an entry.
pub(crate) fn rename(buffer: &mut [u8], kind: Kind) {
    buffer[0] = number_of(kind);
}

/// Makes every replica sync an entry before it acknowledges it, whatever its settings are.
pub(crate) fn demand_sync(buffer: &mut [u8]) {
    buffer[0] |= SYNCED;
}

/// Whether an entry must be synced. Nodes delete replicas because of such entries.
pub(crate) fn needs_sync(entry: &[u8]) -> bool {
    entry.first().is_some_and(|kind| *kind == CONFIG || kind & SYNCED != 0)
}

/// Changes the stamp of an entry.
pub(crate) fn restamp(buffer: &mut [u8], stamp: Stamp) {
    buffer[1..HEADER].copy_from_slice(&stamp.0.to_le_bytes());
}

/// Begins an operation; its bytes follow, then [`finish_operation`].
#[inline(always)]
pub(crate) fn begin_operation(buffer: &mut Vec<u8>, forwarded: Option<Forwarded>) -> usize {
    put_u8(buffer, u8::from(forwarded.is_some()));
    if let Some(forwarded) = forwarded {
        put_u32(buffer, forwarded.node.0);
        put_sequence(buffer, &forwarded.sequence);
        put_proto(buffer, forwarded.proto);
    }
    let start = buffer.len();
    put_u32(buffer, 0);
    start
}

/// Completes an operation.
pub(crate) fn finish_operation(buffer: &mut [u8], start: usize) {
    let length = (buffer.len() - start - 4) as u32;
    patch_u32(buffer, start, length);
}

/// Reads an entry.
pub(crate) fn decode(bytes: &[u8]) -> Result<Entry<'_>, Malformed> {
    let mut reader = Reader::new(bytes);
    let kind = match reader.u8()? & !SYNCED {
        OPEN => Kind::Open,
        BATCH => Kind::Batch,
        CONFIG => Kind::Config,
        CHECK => Kind::Check,
        PART => Kind::Part,
        REST => Kind::Rest,
        _ => return Err(Malformed),
    };
    Ok(Entry { kind, stamp: Stamp(reader.u64()?), body: reader.rest() })
}

/// The stamp of an entry in the log.
pub(crate) fn stamp_of(entry: &[u8]) -> Stamp {
    let stamp = entry.get(1..).and_then(<[u8]>::first_chunk);
    Stamp(u64::from_le_bytes(*stamp.expect("entries are read before they enter the log")))
}

/// The next operation of a batch, or `None` at the end.
pub(crate) fn take_operation<'a>(
    reader: &mut Reader<'a>,
) -> Result<Option<Operation<'a>>, Malformed> {
    if reader.is_empty() {
        return Ok(None);
    }
    let forwarded = take_forwarded(reader)?;
    Ok(Some(Operation { forwarded, bytes: reader.bytes()? }))
}

#[inline(always)]
fn take_forwarded(reader: &mut Reader<'_>) -> Result<Option<Forwarded>, Malformed> {
    match reader.u8()? {
        0 => Ok(None),
        1 => Ok(Some(Forwarded {
            node: NodeId(reader.u32()?),
            sequence: take_sequence(reader)?,
            proto: take_proto(reader)?,
        })),
        _ => Err(Malformed),
    }
}

/// The configuration in an entry, if it has one.
pub(crate) fn config_of(bytes: &[u8]) -> Option<Config> {
    let entry = decode(bytes).ok().filter(|entry| entry.kind == Kind::Config)?;
    Config::take(&mut Reader::new(entry.body)).ok()
}
