//! The transactions across partitions in a log, and whether an export has them.

use std::collections::BTreeMap;

use super::Part;
use super::past::{BatchId, Entry, Step};

/// A batch in one partition. Places count the entries from 0.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    pub(super) locked: usize,
    finished: usize,
    /// Whether its write set has any writes, or is still unknown.
    pub(super) writes: bool,
    /// Whether the write set has certainly changed a key.
    changes_keys: bool,
    /// Whether the write set has a flush.
    pub(super) flushes: bool,
}

impl Share {
    /// Whether the log of an export ends with the locks of this batch.
    pub(super) fn is_open_in(&self, part: &Part) -> bool {
        self.locked < part.entries() && part.entries() <= self.finished
    }

    /// Whether an export has its writes, if that can be told.
    pub(super) fn is_in(&self, part: &Part, log: &[Entry]) -> Option<bool> {
        if !self.is_open_in(part) {
            let is_known = self.writes && self.finished < log.len();
            return is_known.then_some(self.finished < part.entries());
        }
        let has_changed = part.digest? != log[part.entries() - 1].digest?;
        (has_changed || self.changes_keys).then_some(has_changed)
    }
}

/// The batches that have had locks in a log.
pub(super) fn shares(log: &[Entry], steps: &[Vec<Step>]) -> BTreeMap<BatchId, Share> {
    let mut shares = BTreeMap::new();
    for (at, own) in steps.iter().enumerate() {
        for step in own {
            match *step {
                Step::Lock(batch) => {
                    let open = Share {
                        locked: at,
                        finished: usize::MAX,
                        writes: true,
                        changes_keys: false,
                        flushes: false,
                    };
                    shares.entry(batch).or_insert(open);
                }
                Step::Finish(batch, writes) => {
                    let share = shares.get_mut(&batch).filter(|it| it.finished == usize::MAX);
                    let Some(share) = share else { continue };
                    let is_alone = own.iter().all(|it| it == step || matches!(it, Step::Lock(_)));
                    let digests = log[at.saturating_sub(1)].digest.zip(log[at].digest);
                    let changes_keys = is_alone && digests.is_some_and(|(old, new)| old != new);
                    let flushes = own.windows(2).any(|it| it == [*step, Step::Flush]);
                    *share = Share { finished: at, writes, changes_keys, flushes, ..*share };
                }
                Step::Keep(_) | Step::Flush | Step::Other => {}
            }
        }
    }
    shares
}
