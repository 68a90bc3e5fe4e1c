//! The messages of eventual partitions. They share one kind of frame, whose body begins with
//! `version u8 | partition u32 | kind u8`.

use alloc::vec::Vec;

use super::decode::{TakeArgs, flag, take_keyspace, take_proto};
use super::encode::{begin, put_proto};
use super::{EVENTUAL, Message};
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u32, put_u64};
use crate::dots::{Actor, Dot};
use crate::ids::{Boot, Epoch, Index, Keyspace, PartitionId};
use crate::resp::Proto;
use crate::ring::Ack;
use crate::time::WallTime;

const VERSION: u8 = 1;

/// A message about one eventual partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Eventual<'a> {
    /// Its reply is a [`super::ForwardReply`].
    Command(Command<'a>),
    /// The writes of a turn, as [`crate::crdt`] encodes them.
    Batch(&'a [u8]),
    /// The sender has all dots of an actor on disk, up to a sequence number.
    BatchReply {
        actor: Actor,
        through: u64,
    },
    Summary(Summary<'a>),
    /// Asks the replica that sent a summary as `source` for the next chunk of a comparison.
    AskChunk {
        comparison: u64,
        source: Actor,
        ask: &'a [u8],
    },
    ChunkOfRange {
        comparison: u64,
        chunk: &'a [u8],
    },
    /// The source cannot send the chunk now, or not `ever`.
    NoChunk {
        comparison: u64,
        ever: bool,
    },
    Receipt(Receipt),
    /// From another engine of this node: the replica that ran its writes runs them no longer.
    WriterLost,
    /// The same, if this dot is known to end the writes that it has acknowledged.
    WriterLeft(Dot),
    Synced(Synced),
}

/// Precedes the replies to forwarded writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Synced {
    /// The last write of the receiver in a batch, as in its [`Command`].
    pub(crate) boot: Boot,
    pub(crate) attempt: u64,
    pub(crate) id: u64,
    /// The last dot of that batch.
    pub(crate) last: Dot,
}

/// A command for a replica of an eventual partition. See [`super::Forward`] for its numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Command<'a> {
    /// The boot of the receiver. A later one would not know which commands it has taken.
    pub(crate) receiver: Boot,
    pub(crate) boot: Boot,
    pub(crate) attempt: u64,
    pub(crate) place: u64,
    pub(crate) id: u64,
    /// The receiver refuses it after this time of its own clock. The sender may then repeat it.
    pub(crate) until: WallTime,
    pub(crate) level: Ack,
    pub(crate) proto: Proto,
    pub(crate) keyspace: Keyspace,
    /// [`crate::resp::Args::put`].
    pub(crate) args: &'a [u8],
}

/// The state of a replica at one moment. It begins a round of anti-entropy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary<'a> {
    pub(crate) head: SummaryHead,
    /// [`crate::dots::Seen::put`].
    pub(crate) seen: &'a [u8],
}

/// A summary without its `seen`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SummaryHead {
    pub(crate) actor: Actor,
    /// The last entry of its log.
    pub(crate) last: Index,
    pub(crate) digest: u64,
    pub(crate) wall: WallTime,
    pub(crate) filled: bool,
    pub(crate) leaving: bool,
}

/// From a node of the target: all that a leaving replica had at its summary is on disk here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Receipt {
    /// The epoch of the row at the sender.
    pub(crate) epoch: Epoch,
    /// As in the summary.
    pub(crate) actor: Actor,
    pub(crate) last: Index,
}

const COMMAND: u8 = 1;
const BATCH: u8 = 2;
const BATCH_REPLY: u8 = 3;
const SUMMARY: u8 = 4;
const ASK_CHUNK: u8 = 5;
const CHUNK_OF_RANGE: u8 = 6;
const NO_CHUNK: u8 = 7;
const RECEIPT: u8 = 8;
const WRITER_LOST: u8 = 9;
const WRITER_LEFT: u8 = 10;
const SYNCED: u8 = 11;

impl Eventual<'_> {
    /// The length of the part that may make the message long.
    pub(crate) fn long_part(&self) -> usize {
        match *self {
            Self::Command(Command { args: bytes, .. })
            | Self::Batch(bytes)
            | Self::Summary(Summary { seen: bytes, .. })
            | Self::AskChunk { ask: bytes, .. }
            | Self::ChunkOfRange { chunk: bytes, .. } => bytes.len(),
            Self::BatchReply { .. }
            | Self::NoChunk { .. }
            | Self::Receipt(_)
            | Self::WriterLost
            | Self::WriterLeft(_)
            | Self::Synced(_) => 0,
        }
    }
}

pub(super) fn put(buffer: &mut Vec<u8>, partition: PartitionId, message: &Eventual<'_>) -> usize {
    let start = begin(buffer, EVENTUAL);
    put_u8(buffer, VERSION);
    put_u32(buffer, partition.0);
    match *message {
        Eventual::Command(command) => put_command(buffer, &command),
        Eventual::Batch(batch) => {
            put_u8(buffer, BATCH);
            put_bytes(buffer, batch);
        }
        Eventual::BatchReply { actor, through } => {
            put_numbers(buffer, BATCH_REPLY, &[actor.0, through]);
        }
        Eventual::Summary(Summary { head, seen }) => {
            put_numbers(buffer, SUMMARY, &[head.actor.0, head.last.0, head.digest, head.wall.0]);
            buffer.extend([u8::from(head.filled), u8::from(head.leaving)]);
            put_bytes(buffer, seen);
        }
        Eventual::AskChunk { comparison, source, ask } => {
            put_numbers(buffer, ASK_CHUNK, &[comparison, source.0]);
            put_bytes(buffer, ask);
        }
        Eventual::ChunkOfRange { comparison, chunk } => {
            put_numbers(buffer, CHUNK_OF_RANGE, &[comparison]);
            put_bytes(buffer, chunk);
        }
        Eventual::NoChunk { comparison, ever } => {
            put_numbers(buffer, NO_CHUNK, &[comparison]);
            put_u8(buffer, ever.into());
        }
        Eventual::Receipt(Receipt { epoch, actor, last }) => {
            put_numbers(buffer, RECEIPT, &[epoch.0, actor.0, last.0]);
        }
        Eventual::WriterLost => put_u8(buffer, WRITER_LOST),
        Eventual::WriterLeft(last) => {
            put_u8(buffer, WRITER_LEFT);
            last.put(buffer);
        }
        Eventual::Synced(Synced { boot, attempt, id, last }) => {
            put_numbers(buffer, SYNCED, &[boot.0, attempt, id]);
            last.put(buffer);
        }
    }
    start
}

fn put_command(buffer: &mut Vec<u8>, command: &Command<'_>) {
    let Command { receiver, boot, attempt, place, id, until, .. } = *command;
    put_numbers(buffer, COMMAND, &[receiver.0, boot.0, attempt, place, id, until.0]);
    put_u8(buffer, code_of(command.level));
    put_proto(buffer, command.proto);
    put_u8(buffer, command.keyspace.0);
    put_bytes(buffer, command.args);
}

fn put_numbers(buffer: &mut Vec<u8>, kind: u8, numbers: &[u64]) {
    put_u8(buffer, kind);
    for number in numbers {
        put_u64(buffer, *number);
    }
}

pub(super) fn take<'a>(
    reader: &mut Reader<'a>,
    take_args: TakeArgs<'a>,
) -> Result<Message<'a>, Malformed> {
    if reader.u8()? != VERSION {
        return Err(Malformed);
    }
    let partition = PartitionId(reader.u32()?);
    let message = match reader.u8()? {
        COMMAND => Eventual::Command(take_command(reader, take_args)?),
        BATCH => Eventual::Batch(reader.bytes()?),
        BATCH_REPLY => Eventual::BatchReply { actor: Actor(reader.u64()?), through: reader.u64()? },
        SUMMARY => Eventual::Summary(Summary { head: take_head(reader)?, seen: reader.bytes()? }),
        ASK_CHUNK => Eventual::AskChunk {
            comparison: reader.u64()?,
            source: Actor(reader.u64()?),
            ask: reader.bytes()?,
        },
        CHUNK_OF_RANGE => {
            Eventual::ChunkOfRange { comparison: reader.u64()?, chunk: reader.bytes()? }
        }
        NO_CHUNK => Eventual::NoChunk { comparison: reader.u64()?, ever: flag(reader.u8()?)? },
        RECEIPT => Eventual::Receipt(Receipt {
            epoch: Epoch(reader.u64()?),
            actor: Actor(reader.u64()?),
            last: Index(reader.u64()?),
        }),
        WRITER_LOST => Eventual::WriterLost,
        WRITER_LEFT => Eventual::WriterLeft(Dot::take(reader)?),
        SYNCED => Eventual::Synced(Synced {
            boot: Boot(reader.u64()?),
            attempt: reader.u64()?,
            id: reader.u64()?,
            // The sequence is 0 while no write has changed anything.
            last: Dot { actor: Actor(reader.u64()?), sequence: reader.u64()? },
        }),
        _ => return Err(Malformed),
    };
    Ok(Message::Eventual(partition, message))
}

fn take_command<'a>(
    reader: &mut Reader<'a>,
    take_args: TakeArgs<'a>,
) -> Result<Command<'a>, Malformed> {
    Ok(Command {
        receiver: Boot(reader.u64()?),
        boot: Boot(reader.u64()?),
        attempt: reader.u64()?,
        place: reader.u64()?,
        id: reader.u64()?,
        until: WallTime(reader.u64()?),
        level: level_of(reader.u8()?)?,
        proto: take_proto(reader)?,
        keyspace: take_keyspace(reader)?,
        args: take_args(reader)?,
    })
}

/// The ack levels by their codes. The first one is the default in each release. The last one needs
/// [`crate::ring::Level::RELEASE_0_8`].
const LEVELS: [Ack; 4] = [Ack::Reachable, Ack::Majority, Ack::All, Ack::Local];

pub(super) fn code_of(level: Ack) -> u8 {
    LEVELS.iter().position(|known| *known == level).expect("each level has a code") as u8
}

pub(super) fn level_of(byte: u8) -> Result<Ack, Malformed> {
    LEVELS.get(usize::from(byte)).copied().ok_or(Malformed)
}

fn take_head(reader: &mut Reader<'_>) -> Result<SummaryHead, Malformed> {
    Ok(SummaryHead {
        actor: Actor(reader.u64()?),
        last: Index(reader.u64()?),
        digest: reader.u64()?,
        wall: WallTime(reader.u64()?),
        filled: flag(reader.u8()?)?,
        leaving: flag(reader.u8()?)?,
    })
}
