//! Where the latest terms of a log have begun.
//!
//! Raft names an entry by its term and index. That fails if old copies of disks have elected a
//! leader: they may use a term again. The stamp of the first entry tells the two terms apart.
//! Snapshots keep the lineage, so two replicas can compare their histories without the entries.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u64};
use crate::ids::{Index, Term};
use crate::time::Stamp;

/// The terms that a lineage remembers.
const MAX_TERMS: usize = 64;

/// The beginning of a term in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The first entry that is known to be of the term.
    pub(crate) index: Index,
    pub(crate) term: Term,
    /// The stamp of the term's first entry. A snapshot without a lineage does not tell it.
    pub(crate) stamp: Option<Stamp>,
}

impl Origin {
    /// Whether an entry of this term is certainly not one of that `term`.
    pub(crate) fn differs_from(self, term: Term, stamp: Option<Stamp>) -> bool {
        self.term != term || self.stamp.zip(stamp).is_some_and(|(own, other)| own != other)
    }
}

/// The origins of the latest terms, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lineage(Vec<Origin>);

impl Lineage {
    /// The origin of the entry at `index`, if the log has that entry. `None` if it is too old.
    pub(crate) fn at(&self, index: Index) -> Option<Origin> {
        self.0.iter().rfind(|origin| origin.index <= index).copied()
    }

    /// Whether two logs that both reach `index` certainly have different entries there.
    pub(crate) fn differs_at(&self, other: &Self, index: Index) -> bool {
        let origins = self.at(index).zip(other.at(index));
        origins.is_some_and(|(own, other)| own.differs_from(other.term, other.stamp))
    }

    /// The first term that the other log lacks.
    pub(crate) fn first_own(&self, other: &Self) -> Option<Origin> {
        let mut own = self.0.iter().filter(|origin| self.differs_at(other, origin.index));
        own.find(|origin| origin.stamp.is_some()).copied()
    }

    /// Whether it has forgotten the term at `index` for later ones.
    pub(crate) fn has_forgotten(&self, index: Index) -> bool {
        self.0.len() == MAX_TERMS && index > Index(0) && self.at(index).is_none()
    }

    pub(crate) fn push(&mut self, origin: Origin) {
        let follows = |last: &Origin| last.index < origin.index && last.term < origin.term;
        assert!(self.0.last().is_none_or(follows), "terms begin in order");
        if self.0.len() == MAX_TERMS {
            self.0.remove(0);
        }
        self.0.push(origin);
    }

    /// Forgets the terms that begin after `index`.
    pub(crate) fn truncate(&mut self, index: Index) {
        self.0.retain(|origin| origin.index <= index);
    }

    /// Writes `index u64 | term u64 | stamp u64` for each term up to `last`. An unknown stamp is 0.
    pub(crate) fn put(&self, last: Index, buffer: &mut Vec<u8>) {
        for origin in self.0.iter().take_while(|origin| origin.index <= last) {
            put_u64(buffer, origin.index.0);
            put_u64(buffer, origin.term.0);
            put_u64(buffer, origin.stamp.unwrap_or_default().0);
        }
    }

    /// Reads all remaining bytes.
    pub(crate) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut lineage = Self::default();
        while !reader.is_empty() {
            let index = Index(reader.u64()?);
            let term = Term(reader.u64()?);
            let stamp = Some(Stamp(reader.u64()?)).filter(|stamp| stamp.0 > 0);
            if lineage.0.last().is_some_and(|last| last.index >= index || last.term >= term) {
                return Err(Malformed);
            }
            lineage.push(Origin { index, term, stamp });
        }
        Ok(lineage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The index, term and stamp of each origin.
    fn lineage(origins: &[(u64, u64, u64)]) -> Lineage {
        let mut bytes = Vec::new();
        for &(index, term, stamp) in origins {
            for number in [index, term, stamp] {
                put_u64(&mut bytes, number);
            }
        }
        Lineage::take(&mut Reader::new(&bytes)).expect("they are in order")
    }

    #[test]
    fn two_terms_of_one_number_differ_by_their_stamps() {
        let real = lineage(&[(1, 1, 10), (5, 2, 20)]);
        let fork = lineage(&[(1, 1, 10), (5, 2, 30), (7, 3, 40)]);
        assert!(!real.differs_at(&fork, Index(4)));
        assert!(real.differs_at(&fork, Index(5)));
        assert_eq!(fork.first_own(&real), fork.at(Index(5)));
        assert_eq!(lineage(&[(1, 1, 10)]).first_own(&fork), None);
    }

    #[test]
    fn what_a_lineage_does_not_know_is_no_difference() {
        let whole = lineage(&[(1, 1, 10), (5, 2, 20)]);
        let of_old_snapshot = lineage(&[(8, 2, 0)]);
        assert!(!whole.differs_at(&of_old_snapshot, Index(3)));
        assert!(!whole.differs_at(&of_old_snapshot, Index(9)));
        assert!(whole.differs_at(&lineage(&[(8, 3, 0)]), Index(9)));
    }
}
