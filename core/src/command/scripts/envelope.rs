//! The last argument of each command that runs a script. The engine of the client adds it.
//!
//! A run depends on its limit, the rights of its caller, the bounds of its partition and the room
//! of nodes. Replicas may know different things about these, so the command carries them.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | bit 0: a trial; bit 1: it may move; bit 2: a node is full |
//! | 1 | the level of the cluster |
//! | 8 | the most steps |
//! | 10 or more, 4 | the partitioning, and the partition |
//! | 2 | the eventual keyspaces |
//! | 3 strings | the SHA-1 of the text of EVAL; the user; its rules, unless it may do all |

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short, put_u16, put_u32, put_u64};
use crate::ids::PartitionId;
use crate::placement::{KeyspaceSet, Partitioning};
use crate::resp::{Args, Reply};
use crate::ring::Level;

/// The circumstances of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Envelope<'a> {
    /// Whether a script that may write is tried as a read. Its first write ends the trial.
    pub(crate) is_trial: bool,
    /// Whether the script has declared no key, and may move to the partition of its first one.
    pub(crate) may_move: bool,
    /// Whether a node of the partition has no room for more.
    pub(crate) is_full: bool,
    /// Commands of higher levels are unknown to the script.
    pub(crate) level: Level,
    pub(crate) steps: u64,
    pub(crate) partitioning: Partitioning,
    pub(crate) partition: PartitionId,
    pub(crate) eventual: KeyspaceSet,
    pub(crate) sha: &'a [u8],
    pub(crate) user: &'a [u8],
    pub(crate) rules: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// The envelope of a command. `Err` is the error to reply with.
    pub(super) fn of(args: &Args<'a>) -> Result<Self, &'static str> {
        let last = args.get(args.len().saturating_sub(1).max(3));
        last.and_then(|bytes| Self::decode(bytes).ok()).ok_or("ERR malformed call of a script")
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(128 + self.user.len() + self.rules.len());
        let flags = [self.is_trial, self.may_move, self.is_full].map(u8::from);
        bytes.extend([flags[0] | flags[1] << 1 | flags[2] << 2, self.level.0]);
        put_u64(&mut bytes, self.steps);
        self.partitioning.put(&mut bytes);
        put_u32(&mut bytes, self.partition.0);
        put_u16(&mut bytes, self.eventual.0);
        for string in [self.sha, self.user, self.rules] {
            put_short(&mut bytes, string);
        }
        bytes
    }

    fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let flags = reader.u8()?;
        let envelope = Self {
            is_trial: flags & 1 != 0,
            may_move: flags & 2 != 0,
            is_full: flags & 4 != 0,
            level: Level(reader.u8()?),
            steps: reader.u64()?,
            partitioning: Partitioning::take(&mut reader)?,
            partition: PartitionId(reader.u32()?),
            eventual: KeyspaceSet(reader.u16()?),
            sha: reader.short()?,
            user: reader.short()?,
            rules: reader.short()?,
        };
        reader.end().map(|()| envelope)
    }

    /// The same without its strings, so that it can outlive the command.
    pub(super) fn without_strings(self) -> Envelope<'static> {
        Envelope { sha: &[], user: &[], rules: &[], ..self }
    }
}

/// The answer to a read that the engine of the client has to send again. It is a push message,
/// which no script can return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The script writes.
    AsWrite,
    /// Its first key lies in this partition.
    At(PartitionId),
}

impl Retry {
    pub(super) fn put(self, reply: &mut Reply<'_>) {
        reply.raw(b">1\r\n");
        reply.count(if let Self::At(id) = self { id.0.into() } else { 0 });
    }

    /// Reads an answer, if it is of this kind.
    pub(crate) fn of(answer: &[u8]) -> Option<Self> {
        let number = answer.strip_prefix(b">1\r\n:")?.trim_ascii_end();
        let id = core::str::from_utf8(number).ok()?.parse().ok()?;
        Some(if id == 0 { Self::AsWrite } else { Self::At(PartitionId(id)) })
    }
}
