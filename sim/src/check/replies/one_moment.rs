//! **A backup holds one moment: if it has a write B, it has each write that was answered or read
//! before B was sent.** It also has each write that was answered or read before it began, and no
//! write twice.
//!
//! Each write appends its own number to one of many lists, in all partitions.
//!
//! Finds the planted bugs `ReleasedOneByOne` and `LapsedHoldCounts`.

use std::collections::{BTreeMap, BTreeSet};

/// The name in reports.
pub(crate) const NAME: &str = "OneMoment";

/// The order of writes, as clients know it.
#[derive(Debug, Default)]
pub(crate) struct OneMoment {
    /// Counts the events. Several may happen at one time.
    clock: u64,
    writes: BTreeMap<u64, Write>,
}

#[derive(Debug)]
struct Write {
    sent: u64,
    /// When a client first learned that it has taken effect.
    known: Option<u64>,
}

/// The writes in the pages of a backup so far.
#[derive(Debug)]
pub(crate) struct Backup {
    begun: u64,
    writes: Vec<u64>,
}

impl Backup {
    /// A page has this write.
    pub(crate) fn add(&mut self, number: u64) {
        self.writes.push(number);
    }
}

impl OneMoment {
    /// A number that no write has yet.
    pub(crate) fn next_number(&self) -> u64 {
        self.writes.last_key_value().map_or(0, |(last, _)| last + 1)
    }

    /// A client sends a write.
    pub(crate) fn sent(&mut self, number: u64) {
        let sent = self.tick();
        self.writes.insert(number, Write { sent, known: None });
    }

    /// A client gets the reply to a write, or reads it.
    pub(crate) fn known(&mut self, number: u64) {
        let now = self.tick();
        self.writes.get_mut(&number).expect("only writes of clients show").known.get_or_insert(now);
    }

    /// A client asks for a backup.
    pub(crate) fn begin(&mut self) -> Backup {
        Backup { begun: self.tick(), writes: Vec::new() }
    }

    /// Judges a backup after its last page, where some writes may be lost. `Err` describes a
    /// violation.
    pub(crate) fn judge(
        &self,
        backup: &Backup,
        is_lost: impl Fn(u64) -> bool,
    ) -> Result<(), String> {
        let mut has = BTreeSet::new();
        let mut latest = (backup.begun, None);
        for &number in &backup.writes {
            let write = self
                .writes
                .get(&number)
                .ok_or(format!("a backup has the unsent element {number}"))?;
            if !has.insert(number) {
                return Err(format!("a backup has element {number} twice"));
            }
            latest = latest.max((write.sent, Some(number)));
        }
        let is_missed = |(number, write): &(&u64, &Write)| {
            write.known.is_some_and(|known| known < latest.0)
                && !has.contains(*number)
                && !is_lost(**number)
        };
        match (self.writes.iter().find(is_missed), latest.1) {
            (None, _) => Ok(()),
            (Some((missed, _)), Some(later)) => Err(format!(
                "a backup has the `RPUSH` of {later}, but not the earlier one of {missed}"
            )),
            (Some((missed, _)), None) => {
                Err(format!("a backup lacks the `RPUSH` of {missed}, which came before it"))
            }
        }
    }

    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Write 0 ends before the backup begins. Then 1 and 2 overlap, and 3 follows the reply to 1.
    fn judge(writes: &[u64]) -> Result<(), String> {
        let mut checker = OneMoment::default();
        checker.sent(0);
        checker.known(0);
        let mut backup = checker.begin();
        checker.sent(1);
        checker.sent(2);
        checker.known(1);
        checker.sent(3);
        backup.writes.extend(writes);
        checker.judge(&backup, |_| false)
    }

    #[test]
    fn each_state_that_may_have_existed_is_accepted() {
        for writes in [&[0][..], &[0, 1], &[0, 2], &[0, 1, 3], &[3, 2, 1, 0]] {
            assert_eq!(judge(writes), Ok(()), "{writes:?}");
        }
    }

    #[test]
    fn a_gap_a_repeat_and_a_stranger_are_reported() {
        for (writes, what) in [
            (&[][..], "a backup lacks the `RPUSH` of 0, which came before it"),
            (&[0, 2, 3], "a backup has the `RPUSH` of 3, but not the earlier one of 1"),
            (&[0, 1, 1], "a backup has element 1 twice"),
            (&[0, 9], "a backup has the unsent element 9"),
        ] {
            assert_eq!(judge(writes), Err(what.into()));
        }
    }
}
