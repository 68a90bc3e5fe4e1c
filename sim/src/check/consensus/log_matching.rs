//! **`LogMatching`**: if two logs hold an entry with the same index and term, both logs are equal
//! up to that entry.
//!
//! Ongaro's thesis, section 3.5. Each entry is checked once, when it enters a log. Its bytes, and
//! the term of the entry before it, must be those first seen at its index and term. By induction
//! everything before it is equal too.
//!
//! Finds: `PreviousTermIgnored`, `ChecksumNotChained` (old records return as new ones),
//! `TruncateOnOverlap`, `AckOwnLast`, `SnapshotWrongTerm`, and every mistake that lets two leaders
//! write in one term.

use std::collections::BTreeMap;

use driftless_core::{Index, PartitionId, Term};

use crate::check::cluster_view::Violations;
use crate::check::hash;
use crate::trace::show_bytes;

/// The name in violations.
pub(crate) const NAME: &str = "LogMatching";

/// The first entry seen at an index and term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct First {
    term: Term,
    hash: u64,
    /// The term of the entry before it, where it was known.
    previous: Option<Term>,
}

/// All entries ever seen in a log.
#[derive(Debug, Default)]
pub(crate) struct LogMatching {
    partitions: BTreeMap<PartitionId, Seen>,
}

#[derive(Debug, Default)]
struct Seen {
    /// The first entry seen at each index, from 1 on.
    firsts: Vec<Option<First>>,
    /// Entries seen there in other terms.
    others: BTreeMap<(Index, Term), First>,
}

impl LogMatching {
    /// A partition begins anew, without any of its entries.
    pub(crate) fn forget(&mut self, partition: PartitionId) {
        self.partitions.remove(&partition);
    }

    /// An entry has entered a log. Returns whether it matches.
    pub(crate) fn entered(
        &mut self,
        partition: PartitionId,
        index: Index,
        term: Term,
        previous: Option<Term>,
        bytes: &[u8],
        found: &mut Violations,
    ) -> bool {
        let new = First { term, hash: hash::of_bytes(bytes), previous };
        let known = self.partitions.entry(partition).or_default().first(index, new);
        let bytes_differ = known.hash != new.hash;
        let past_differs = match (known.previous, new.previous) {
            (Some(known), Some(new)) => known != new,
            (None, Some(_)) => {
                known.previous = new.previous;
                false
            }
            (_, None) => false,
        };
        if bytes_differ || past_differs {
            let what = if bytes_differ {
                format!("entries, one of them {}", show_bytes(bytes))
            } else {
                let [one, other] = [known.previous, previous].map(|it| it.unwrap_or_default().0);
                format!("entries before it, of terms {one} and {other}")
            };
            found.report(NAME, || {
                format!(
                    "partition {}: at index {}, term {}, two logs hold different {what}",
                    partition.0, index.0, term.0
                )
            });
        }
        !(bytes_differ || past_differs)
    }
}

impl Seen {
    /// The first entry seen at an index in the term of `new`, which may be `new` itself.
    fn first(&mut self, index: Index, new: First) -> &mut First {
        assert!(index.0 > 0, "logs begin at index 1");
        let at = index.0 as usize - 1;
        if at >= self.firsts.len() {
            self.firsts.resize(at + 1, None);
        }
        let here = &mut self.firsts[at];
        match here.get_or_insert(new) {
            known if known.term == new.term => known,
            _ => self.others.entry((index, new.term)).or_insert(new),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;

    #[test]
    fn the_same_entries_everywhere_are_fine() {
        let mut fixture = Fixture::new(3);
        for node in 1..=3 {
            fixture.append(node, 1, b"a");
            fixture.append(node, 2, b"b");
        }
        // Different entries in different terms are allowed until one is committed.
        fixture.replace(3, 2, 3, b"c");
        fixture.clean();
    }

    #[test]
    fn different_bytes_at_one_place_are_found() {
        let mut fixture = Fixture::new(3);
        fixture.append(1, 1, b"a");
        fixture.append(2, 1, b"b");
        fixture.violates(NAME);
    }

    #[test]
    fn a_different_past_is_found() {
        let mut fixture = Fixture::new(3);
        fixture.append(1, 1, b"a");
        fixture.append(1, 3, b"b");
        fixture.append(2, 2, b"a");
        fixture.append(2, 3, b"b");
        fixture.violates(NAME);
    }

    #[test]
    fn an_old_entry_that_comes_back_with_other_bytes_is_found_at_the_restart() {
        let mut fixture = Fixture::new(3);
        fixture.append(1, 1, b"a");
        fixture.crash(1);
        fixture.replica(1).entries[0].1 = b"z".to_vec();
        fixture.recover(1);
        fixture.violates(NAME);
    }
}
