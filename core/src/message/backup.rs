//! The queries of a backup, and their replies. Each may be lost or come twice.

use alloc::vec::Vec;

use super::decode::{flag, take_leader};
use super::encode::put_leader;
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u64};
use crate::ids::NodeId;
use crate::time::WallTime;

/// A step of a backup in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BackupQuestion {
    /// Names the backup. It is a random number.
    pub(crate) backup: u64,
    /// The node to ask. `None`: the leader.
    pub(crate) node: Option<NodeId>,
    /// [`BackupReply::shadow`], once it is known.
    pub(crate) shadow: u64,
    pub(crate) step: BackupStep,
}

/// What a backup asks of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupStep {
    /// Say whether you could hold now.
    Probe,
    /// Take no more writes, apply the earlier ones, and make a shadow of the keys.
    Hold,
    /// Take writes again, and confirm that the partition had none since the shadow.
    Release,
    /// Send the page of the shadow that has this number.
    Read(u64),
    /// Send some pages, each as soon as a turn has time for it. From the level of 0.5 on.
    ReadAhead(PageRange),
    /// Keep the shadow for a while longer.
    Keep,
    /// Drop the shadow, and end the hold.
    End,
}

/// The pages that a backup asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PageRange {
    /// It has all pages up to this one. Later ones must be kept, since they may be lost.
    pub(crate) received: u64,
    pub(crate) first: u64,
    pub(crate) last: u64,
}

/// The reply to a [`BackupQuestion`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BackupReply<'a> {
    pub(crate) backup: u64,
    /// The node that answers.
    pub(crate) node: NodeId,
    /// Names one hold and its shadow. A late copy of a question may begin another one.
    pub(crate) shadow: u64,
    pub(crate) outcome: BackupOutcome<'a>,
}

/// The content of a [`BackupReply`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupOutcome<'a> {
    /// Answers [`BackupStep::Probe`].
    Ready,
    /// Answers [`BackupStep::Hold`], with the number of keys in the shadow.
    Held(u64),
    /// Answers [`BackupStep::Release`].
    Released,
    /// Answers [`BackupStep::Read`] and [`BackupStep::ReadAhead`], with a chunk of a snapshot.
    Page(PageHead, &'a [u8]),
    /// The backup cannot go on.
    Failed(BackupFailure),
}

/// The facts about a page of a shadow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PageHead {
    pub(crate) number: u64,
    /// The time of the log at the shadow, and the milliseconds by which it was ahead of Unix time.
    pub(crate) now: WallTime,
    pub(crate) skew: i64,
    /// Whether the page ends within a large value.
    pub(crate) is_cut: bool,
    pub(crate) is_last: bool,
}

/// Why a partition cannot serve a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupFailure {
    /// The replica has stopped leading before it confirmed the hold.
    Deposed,
    /// The hold has ended by itself.
    Lapsed,
    /// The replica has no such shadow.
    Gone,
    /// The node needs the memory of the shadow.
    Memory,
    /// The partition serves too many backups.
    Busy,
}

impl BackupFailure {
    const ALL: [Self; 5] = [Self::Deposed, Self::Lapsed, Self::Gone, Self::Memory, Self::Busy];
}

impl BackupQuestion {
    pub(super) fn put(&self, buffer: &mut Vec<u8>) {
        put_u64(buffer, self.backup);
        put_leader(buffer, self.node);
        put_u64(buffer, self.shadow);
        match self.step {
            BackupStep::Probe => put_u8(buffer, 0),
            BackupStep::Hold => put_u8(buffer, 1),
            BackupStep::Release => put_u8(buffer, 2),
            BackupStep::Read(page) => {
                put_u8(buffer, 3);
                put_u64(buffer, page);
            }
            BackupStep::Keep => put_u8(buffer, 4),
            BackupStep::End => put_u8(buffer, 5),
            BackupStep::ReadAhead(PageRange { received, first, last }) => {
                put_u8(buffer, 6);
                for number in [received, first, last] {
                    put_u64(buffer, number);
                }
            }
        }
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let backup = reader.u64()?;
        let node = take_leader(reader)?;
        let shadow = reader.u64()?;
        let step = match reader.u8()? {
            0 => BackupStep::Probe,
            1 => BackupStep::Hold,
            2 => BackupStep::Release,
            3 => BackupStep::Read(reader.u64()?),
            4 => BackupStep::Keep,
            5 => BackupStep::End,
            6 => BackupStep::ReadAhead(PageRange {
                received: reader.u64()?,
                first: reader.u64()?,
                last: reader.u64()?,
            }),
            _ => return Err(Malformed),
        };
        Ok(Self { backup, node, shadow, step })
    }
}

impl<'a> BackupReply<'a> {
    pub(super) fn put(&self, buffer: &mut Vec<u8>) {
        put_u64(buffer, self.backup);
        put_leader(buffer, Some(self.node));
        put_u64(buffer, self.shadow);
        match self.outcome {
            BackupOutcome::Ready => put_u8(buffer, 0),
            BackupOutcome::Held(keys) => {
                put_u8(buffer, 1);
                put_u64(buffer, keys);
            }
            BackupOutcome::Released => put_u8(buffer, 2),
            BackupOutcome::Page(PageHead { number, now, skew, is_cut, is_last }, chunk) => {
                buffer.extend([3, is_cut.into(), is_last.into()]);
                for number in [number, now.0, skew.cast_unsigned()] {
                    put_u64(buffer, number);
                }
                put_bytes(buffer, chunk);
            }
            BackupOutcome::Failed(failure) => buffer.extend([4, failure as u8]),
        }
    }

    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let backup = reader.u64()?;
        let node = take_leader(reader)?.ok_or(Malformed)?;
        let shadow = reader.u64()?;
        let outcome = match reader.u8()? {
            0 => BackupOutcome::Ready,
            1 => BackupOutcome::Held(reader.u64()?),
            2 => BackupOutcome::Released,
            3 => {
                let is_cut = flag(reader.u8()?)?;
                let is_last = flag(reader.u8()?)?;
                let number = reader.u64()?;
                let now = WallTime(reader.u64()?);
                let skew = reader.u64()?.cast_signed();
                let head = PageHead { number, now, skew, is_cut, is_last };
                BackupOutcome::Page(head, reader.bytes()?)
            }
            4 => {
                let failure = BackupFailure::ALL.get(usize::from(reader.u8()?));
                BackupOutcome::Failed(*failure.ok_or(Malformed)?)
            }
            _ => return Err(Malformed),
        };
        Ok(Self { backup, node, shadow, outcome })
    }
}
