//! Tells whether the replies of several partitions show one moment.
//!
//! An engine keeps a *horizon* for each partition: an entry that it knows to be committed there.
//!
//! **Invariant: an attempt copies its horizons before it sends anything.** A value within its
//! horizon was committed before the attempt began, and was still current when it was read. So all
//! such values held when the attempt began.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::dates::Date;
use crate::command::each_reply;
use crate::ids::{Index, PartitionId, Term};

/// An entry that a leader has applied, and the term of that leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Horizon {
    term: Term,
    applied: Index,
}

impl Horizon {
    /// Whether a reply has held since before this was known. After lost writes, a later term may
    /// have other entries at the same indexes.
    pub(crate) fn covers(self, date: Date) -> bool {
        date.term == self.term && date.newest <= self.applied
    }
}

/// The horizons of one engine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Horizons(BTreeMap<PartitionId, Horizon>);

impl Horizons {
    pub(crate) fn of(&self, partition: PartitionId) -> Horizon {
        self.0.get(&partition).copied().unwrap_or_default()
    }

    pub(crate) fn note(&mut self, partition: PartitionId, Date { term, applied, .. }: Date) {
        let known = self.0.entry(partition).or_default();
        if known.term != term || known.applied < applied {
            *known = Horizon { term, applied };
        }
    }
}

/// Replies that stand back to back, each with its date. An error of the way there has none, and
/// neither has a reply from a node of an earlier release.
pub(crate) fn dated_replies(bytes: &[u8]) -> Vec<(&[u8], Option<Date>)> {
    let mut replies: Vec<(&[u8], _)> = Vec::new();
    for reply in each_reply(bytes) {
        match (Date::parse(reply), replies.last_mut()) {
            (Some(date), Some(last)) => last.1 = Some(date),
            _ => replies.push((reply, None)),
        }
    }
    replies
}
