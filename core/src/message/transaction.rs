//! The queries of transactions across partitions, and their replies.
//!
//! Both have the format `kind u8 | batch | number u32 | bytes | bytes`, with zeros and empty
//! strings for the fields that a kind lacks.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u32};
use crate::ids::{BatchId, PartitionId};
use crate::rope::Payload;
use crate::time::WallTime;

/// A query of the coordinator to a participant, or the reverse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order<'a> {
    /// Run these calls in the draft. The round with number 0 first takes the locks.
    Round { batch: BatchId, number: u32, locks: &'a [u8], calls: Payload<'a> },
    /// Apply the write set, and unlock. An empty write set is all that an abort needs.
    Finish { batch: BatchId, write_set: Payload<'a> },
    /// Say whether you can take locks.
    Probe,
    /// To the coordinator: a participant waits for [`Order::Finish`].
    Remind { batch: BatchId, participant: PartitionId },
    /// Answers that: the batch still runs.
    Continue { batch: BatchId },
}

/// What the leader of a participant says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Report<'a> {
    /// The results of a round, and the Unix time of the locks.
    Results { batch: BatchId, number: u32, locked_at: WallTime, results: Payload<'a> },
    /// Ahead of the first results: the locked keys for which clients wait. It needs release 0.8.
    Awaited { batch: BatchId, locks: &'a [u8] },
    /// It has got a round again. That `runs` or has its results on their way, or else it waits.
    Working { batch: BatchId, runs: bool },
    /// A call has ended the draft with this error.
    Failed { batch: BatchId, error: &'a str },
    /// It cannot lock, or lacks the earlier rounds. `last` is the last batch that it knows.
    Refused { batch: BatchId, last: BatchId },
    /// Answers a probe. It needs no write set up to the batch `finished`.
    Ready { finished: BatchId },
    /// To its own engine, which sends [`Order::Remind`].
    Overdue { batch: BatchId },
}

type Fields<'a, Last = Payload<'a>> = (u8, BatchId, u32, &'a [u8], Last);

fn put_fields((kind, batch, number, first, second): Fields<'_>, buffer: &mut Vec<u8>) {
    put_u8(buffer, kind);
    batch.put(buffer);
    put_u32(buffer, number);
    put_bytes(buffer, first);
    second.put(buffer);
}

fn take_fields<'a>(reader: &mut Reader<'a>) -> Result<Fields<'a, &'a [u8]>, Malformed> {
    Ok((reader.u8()?, BatchId::take(reader)?, reader.u32()?, reader.bytes()?, reader.bytes()?))
}

impl<'a> Order<'a> {
    /// The part that may be long.
    pub(crate) fn payload(self) -> Payload<'a> {
        self.fields().4
    }

    fn fields(self) -> Fields<'a> {
        match self {
            Self::Round { batch, number, locks, calls } => (0, batch, number, locks, calls),
            Self::Finish { batch, write_set } => (1, batch, 0, &[], write_set),
            Self::Probe => (2, BatchId::default(), 0, &[], Payload::EMPTY),
            Self::Remind { batch, participant } => (3, batch, participant.0, &[], Payload::EMPTY),
            Self::Continue { batch } => (4, batch, 0, &[], Payload::EMPTY),
        }
    }

    pub(super) fn put(self, buffer: &mut Vec<u8>) {
        put_fields(self.fields(), buffer);
    }

    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        Ok(match take_fields(reader)? {
            (0, batch, number, locks, calls) => {
                Self::Round { batch, number, locks, calls: Payload::Borrowed(calls) }
            }
            (1, batch, 0, [], write_set) => {
                Self::Finish { batch, write_set: Payload::Borrowed(write_set) }
            }
            (2, _, 0, [], []) => Self::Probe,
            (3, batch, id, [], []) => Self::Remind { batch, participant: PartitionId(id) },
            (4, batch, 0, [], []) => Self::Continue { batch },
            _ => return Err(Malformed),
        })
    }
}

impl<'a> Report<'a> {
    pub(super) fn put(self, buffer: &mut Vec<u8>) {
        let mut detail = Vec::new();
        let (kind, batch, number, rest) = match self {
            Self::Results { batch, number, locked_at, results } => {
                detail.extend(locked_at.0.to_le_bytes());
                (0, batch, number, results)
            }
            Self::Working { batch, runs } => (1, batch, runs.into(), Payload::EMPTY),
            Self::Failed { batch, error } => (2, batch, 0, Payload::Borrowed(error.as_bytes())),
            Self::Refused { batch, last } => {
                last.put(&mut detail);
                (3, batch, 0, Payload::EMPTY)
            }
            Self::Ready { finished } => (4, finished, 0, Payload::EMPTY),
            Self::Overdue { batch } => (5, batch, 0, Payload::EMPTY),
            Self::Awaited { batch, locks } => (6, batch, 0, Payload::Borrowed(locks)),
        };
        put_fields((kind, batch, number, &detail, rest), buffer);
    }

    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let (kind, batch, number, detail, rest) = take_fields(reader)?;
        let mut detail = Reader::new(detail);
        Ok(match kind {
            0 => Self::Results {
                batch,
                number,
                locked_at: WallTime(detail.u64()?),
                results: Payload::Borrowed(rest),
            },
            1 => Self::Working { batch, runs: number > 0 },
            2 => Self::Failed { batch, error: core::str::from_utf8(rest).map_err(|_| Malformed)? },
            3 => Self::Refused { batch, last: BatchId::take(&mut detail)? },
            4 => Self::Ready { finished: batch },
            5 => Self::Overdue { batch },
            6 => Self::Awaited { batch, locks: rest },
            _ => return Err(Malformed),
        })
    }
}
