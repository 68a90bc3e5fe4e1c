//! **`TermStartKept`**: once the first entry of a term is committed, every later leader holds it
//! and all entries before it. No power cut takes them, whatever [`Fsync`] says.
//!
//! A power cut may take the latest writes if they are acknowledged before they are synced. Some may
//! survive on one disk. The next leader commits them again, and clients read them. So they must not
//! go with a second power cut.
//!
//! Finds: `TermBeginsUnsynced`, `OverruledVotes`, `SnapshotEndsLoss`.
//!
//! [`Fsync`]: driftless_core::config::Fsync

use driftless_core::{Index, Role, Term};

use crate::check::cluster_view::{Change, Partition, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "TermStartKept";

/// The newest committed entry that is the first one of its term.
#[derive(Clone, Copy, Debug, Default)]
pub struct TermStart {
    index: Index,
    /// Its term.
    pub term: Term,
}

/// Checks a replica that has just begun to lead, and notes what a leader has committed.
pub fn check(change: &Change<'_>, partition: &mut Partition, found: &mut Violations) {
    let new = &change.new.state;
    if new.role != Role::Leader {
        return;
    }
    let terms = &partition.replicas[change.place].terms;
    let TermStart { index, term } = partition.term_start;
    if change.leads_newly() && new.term > term {
        let has = if index <= terms.before() { Some(term) } else { terms.at(index) };
        if has != Some(term) {
            found.report(NAME, || {
                format!(
                    "{}: leads in term {} without index {}, the first of term {}, which was \
                     committed",
                    change.who(),
                    new.term.0,
                    index.0,
                    term.0
                )
            });
        }
    }
    if new.term > term
        && let Some(first) = terms.first_of(new.term)
        && first <= new.commit
    {
        partition.term_start = TermStart { index: first, term: new.term };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;

    /// Node 1 leads in term 2, and has committed its first entry.
    fn begun() -> Fixture {
        let mut fixture = Fixture::that_may_lose_writes(3);
        for node in 1..=2 {
            fixture.append(node, 1, b"a");
            fixture.append(node, 2, b"b");
            fixture.sync(node);
        }
        fixture.leads(1, 2);
        fixture.commit(1, 2, 7);
        fixture
    }

    #[test]
    fn a_power_cut_may_take_later_entries() {
        let mut fixture = begun();
        fixture.store(&[1, 2], 2, b"c");
        fixture.commit(1, 3, 8);
        for node in 1..=2 {
            fixture.crash(node);
            fixture.replica(node).lose_from(3);
        }
        fixture.recover(2);
        fixture.leads(2, 3);
        fixture.clean();
    }

    #[test]
    fn a_power_cut_must_not_take_the_first_entry_of_a_term() {
        let mut fixture = begun();
        fixture.append(3, 1, b"a");
        fixture.leads(3, 3);
        fixture.violates(NAME);
    }
}
