//! The last argument of each command that runs a script. The engine of the client adds it.
//!
//! A run depends on its limit, the rights of its caller, the bounds of its partition and the
//! headroom of nodes. Replicas may know different things about these, so the command carries them.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | bit 0: a trial; 1: it may move; 2: a node is full; 3: it has a guard; 4: it may leave |
//! | | 5: it returns its messages; 6: it reports the keys that it reads |
//! | 1 | the level of the cluster |
//! | 8 | the most steps |
//! | 10 or more, 4 | the partitioning, and the partition |
//! | 2 | the eventual keyspaces |
//! | 3 strings | the SHA-1 of the text of EVAL; the user; its rules, unless it may do all |
//! | 15 or none | its [`Guard`] |

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short, put_u16, put_u32, put_u64};
use crate::command::guard::Guard;
use crate::ids::PartitionId;
use crate::placement::{KeyspaceSet, Partitioning};
use crate::resp::{Args, Reply};
use crate::ring::Level;

const HAS_GUARD: u8 = 8;
const MAY_LEAVE: u8 = 16;
const RETURNS_MESSAGES: u8 = 32;
const REPORTS_READS: u8 = 64;

/// The circumstances of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Envelope<'a> {
    /// Whether a script that may write is tried as a read. Its first write ends the trial.
    pub(crate) is_trial: bool,
    /// Whether the script has declared no key, and may move to the partition of its first one.
    pub(crate) may_move: bool,
    /// Whether a node of the partition has no room for more.
    pub(crate) is_full: bool,
    /// With a guard, the script is handed back if it reaches a locked key. Without one, it does not
    /// begin while any key is locked.
    pub(crate) guard: Option<Guard>,
    /// Whether it is handed back if it needs another partition, too. Otherwise it fails.
    pub(crate) may_leave: bool,
    /// Whether its messages go back with the reply to its transaction.
    pub(crate) returns_messages: bool,
    /// Whether its client tracks keys. This needs the level of release 0.8.
    pub(crate) reports_reads: bool,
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

    /// The guard in the envelope of a command, without a look at the rest.
    pub(in crate::command) fn guard_bytes(args: &Args<'a>) -> Option<&'a [u8]> {
        let bytes = args.get(args.len().saturating_sub(1).max(3))?;
        let (flags, guard) = bytes.first().zip(bytes.last_chunk::<{ Guard::BYTES }>())?;
        (flags & HAS_GUARD != 0).then_some(guard)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(128 + self.user.len() + self.rules.len());
        let flags = [
            self.reports_reads,
            self.returns_messages,
            self.may_leave,
            self.guard.is_some(),
            self.is_full,
            self.may_move,
            self.is_trial,
        ];
        bytes.extend([flags.into_iter().fold(0, |all, it| all << 1 | u8::from(it)), self.level.0]);
        put_u64(&mut bytes, self.steps);
        self.partitioning.put(&mut bytes);
        put_u32(&mut bytes, self.partition.0);
        put_u16(&mut bytes, self.eventual.0);
        for string in [self.sha, self.user, self.rules] {
            put_short(&mut bytes, string);
        }
        self.guard.inspect(|guard| guard.put(&mut bytes));
        bytes
    }

    pub(in crate::command) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let flags = reader.u8()?;
        let envelope = Self {
            is_trial: flags & 1 != 0,
            may_move: flags & 2 != 0,
            is_full: flags & 4 != 0,
            may_leave: flags & MAY_LEAVE != 0,
            returns_messages: flags & RETURNS_MESSAGES != 0,
            reports_reads: flags & REPORTS_READS != 0,
            level: Level(reader.u8()?),
            steps: reader.u64()?,
            partitioning: Partitioning::take(&mut reader)?,
            partition: PartitionId(reader.u32()?),
            eventual: KeyspaceSet(reader.u16()?),
            sha: reader.short()?,
            user: reader.short()?,
            rules: reader.short()?,
            guard: match flags & HAS_GUARD {
                0 => None,
                _ => Guard::decode(reader.take(Guard::BYTES)?),
            },
        };
        reader.end().map(|()| envelope)
    }

    /// The same without its strings, so that it can outlive the command.
    pub(super) fn without_strings(self) -> Envelope<'static> {
        Envelope { sha: &[], user: &[], rules: &[], ..self }
    }
}

/// The reply to a command that has had no effect, and that the engine of its client has to send
/// again. It is a push message, which no script can return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The script ran as a read, and writes.
    AsWrite,
    /// Its first key lies in this partition.
    At(PartitionId),
    /// It needs keys of another partition.
    Across,
    /// It has reached a locked key.
    Locked,
    /// The command follows one that was handed back. Guards are broken up to this generation.
    Behind(u64),
}

impl Retry {
    pub(crate) fn put(self, reply: &mut Reply<'_>) {
        reply.raw(b">1\r\n");
        reply.integer(match self {
            Self::At(id) => id.0.into(),
            Self::AsWrite => 0,
            Self::Across => -1,
            Self::Locked => -2,
            Self::Behind(generation) => (-3_i64).saturating_sub_unsigned(generation),
        });
    }

    /// Reads a reply, if it is of this kind.
    pub(crate) fn of(reply: &[u8]) -> Option<Self> {
        let number = reply.strip_prefix(b">1\r\n:")?.trim_ascii_end();
        Some(match core::str::from_utf8(number).ok()?.parse::<i64>().ok()? {
            id @ 1.. => Self::At(PartitionId(id.try_into().ok()?)),
            0 => Self::AsWrite,
            -1 => Self::Across,
            -2 => Self::Locked,
            behind => Self::Behind(behind.unsigned_abs() - 3),
        })
    }
}
