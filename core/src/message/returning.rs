//! The messages of a disk that returns after a substitute. They need the level of release 0.7.
//!
//! A question is `partition u32 | boot u64 | previous u64`. A reply goes on with
//! `term u64 | commit u64 | last | is known u8 | none after`, where both entries are
//! `term u64 | index u64`.

use alloc::vec::Vec;

use super::decode::flag;
use super::encode::begin;
use super::{ASK_REPAIRS, REPAIRS};
use crate::bytes::{Malformed, Reader, put_u8, put_u32, put_u64};
use crate::ids::{Boot, Index, PartitionId, Term};

/// Names an entry. Of two logs, the one with the greater last entry is the newer one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryId {
    pub(crate) term: Term,
    pub(crate) index: Index,
}

/// Asks a voter which of its entries may have repaired another disk of the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AskRepairs {
    pub(crate) partition: PartitionId,
    pub(crate) boot: Boot,
    /// The last boot on the disk before it returned.
    pub(crate) previous: Boot,
}

/// The reply of an intact voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Repairs {
    pub(crate) question: AskRepairs,
    pub(crate) term: Term,
    pub(crate) commit: Index,
    pub(crate) last: EntryId,
    /// If the voter knows: no later entry up to `last` has repaired the receiver, or changed the
    /// voters.
    pub(crate) none_after: Option<EntryId>,
}

impl EntryId {
    pub(crate) fn put(self, buffer: &mut Vec<u8>) {
        put_u64(buffer, self.term.0);
        put_u64(buffer, self.index.0);
    }

    pub(crate) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self { term: Term(reader.u64()?), index: Index(reader.u64()?) })
    }
}

impl AskRepairs {
    /// Returns the start of the frame.
    pub(super) fn put(self, buffer: &mut Vec<u8>) -> usize {
        self.put_as(ASK_REPAIRS, buffer)
    }

    fn put_as(self, kind: u8, buffer: &mut Vec<u8>) -> usize {
        let start = begin(buffer, kind);
        put_u32(buffer, self.partition.0);
        put_u64(buffer, self.boot.0);
        put_u64(buffer, self.previous.0);
        start
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self {
            partition: PartitionId(reader.u32()?),
            boot: Boot(reader.u64()?),
            previous: Boot(reader.u64()?),
        })
    }
}

impl Repairs {
    /// Returns the start of the frame.
    pub(super) fn put(&self, buffer: &mut Vec<u8>) -> usize {
        let start = self.question.put_as(REPAIRS, buffer);
        put_u64(buffer, self.term.0);
        put_u64(buffer, self.commit.0);
        self.last.put(buffer);
        put_u8(buffer, u8::from(self.none_after.is_some()));
        self.none_after.unwrap_or_default().put(buffer);
        start
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let question = AskRepairs::take(reader)?;
        let term = Term(reader.u64()?);
        let commit = Index(reader.u64()?);
        let last = EntryId::take(reader)?;
        let is_known = flag(reader.u8()?)?;
        let none_after = is_known.then_some(EntryId::take(reader)?);
        Ok(Self { question, term, commit, last, none_after })
    }
}
