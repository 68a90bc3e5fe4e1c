//! What consensus promises, whatever its rules are (Raft, figure 3).

use std::collections::BTreeMap;

use driftless_core::raft_harness::Node;
use driftless_core::{Index, Term};

use crate::small::adversary::{Verdict, demand};

#[derive(Debug)]
struct Committed {
    term: Term,
    bytes: Vec<u8>,
    /// The term of the node that has committed it first.
    seen_in: Term,
}

/// All leaders and committed entries so far.
#[derive(Debug, Default)]
pub(super) struct Promises {
    leaders: BTreeMap<Term, usize>,
    committed: Vec<Committed>,
    /// For each node, the commit index up to which its log has been compared.
    compared: BTreeMap<usize, Index>,
    /// For each node, what was committed when its last read arrived, and its term then.
    reads: BTreeMap<usize, (Index, Term)>,
}

impl Promises {
    pub(super) fn commit(&self) -> Index {
        Index(self.committed.len() as u64)
    }

    pub(super) fn note_read(&mut self, at: usize, node: &Node) {
        self.reads.insert(at, (self.commit(), node.term()));
    }

    /// Checks a node after its turn.
    pub(super) fn check(&mut self, at: usize, node: &Node) -> Verdict {
        self.check_commits(at, node)?;
        if !node.leads() {
            return Ok(());
        }
        let term = node.term();
        let first = *self.leaders.entry(term).or_insert(at);
        demand(first == at, "OneLeader", || {
            format!("n{} and n{} both lead term {}", first + 1, at + 1, term.0)
        })?;
        let earlier = self.committed.iter().rposition(|it| it.seen_in <= term);
        let earlier = Index(earlier.map_or(0, |place| place as u64 + 1));
        demand(self.holds(node, earlier), "CompleteLeader", || {
            format!("n{} leads without the committed entry {}", at + 1, earlier.0)
        })
    }

    /// Checks a new commit, while all nodes vote and no disk has been lost.
    pub(super) fn check_durable(&self, nodes: &[Node]) -> Verdict {
        let Some(last) = self.committed.last() else { return Ok(()) };
        let copies = nodes.iter().filter(|it| it.has_on_disk(self.commit(), last.term)).count();
        demand(2 * copies > nodes.len(), "CommittedIsDurable", || {
            format!("entry {} is committed with {copies} copies on disk", self.commit().0)
        })
    }

    /// Checks the reads that a node would answer now.
    pub(super) fn check_reads(&self, at: usize, node: &Node) -> Verdict {
        if !node.leads() {
            return Ok(());
        }
        demand(!node.has_lease() || node.commit() >= self.commit(), "NoStaleRead", || {
            format!("n{} has a lease, but lacks the commit of {}", at + 1, self.commit().0)
        })?;
        let read = self.reads.get(&at).filter(|(_, term)| *term == node.term());
        let Some((needed, _)) = read.filter(|_| node.is_read_confirmed()) else { return Ok(()) };
        demand(self.holds(node, *needed), "NoStaleRead", || {
            format!("a read at n{} is confirmed without the entry {}", at + 1, needed.0)
        })
    }

    fn check_commits(&mut self, at: usize, node: &Node) -> Verdict {
        let compared = self.compared.insert(at, node.commit()).unwrap_or_default();
        let first = compared.min(node.commit()).max(node.snapshot_index()).0.max(1);
        for index in (first..=node.commit().0).map(Index) {
            let term = node.term_at(index);
            let bytes = node.bytes_at(index);
            if index == self.commit().next()
                && let Some((term, bytes)) = term.zip(bytes)
            {
                self.committed.push(Committed { term, bytes: bytes.into(), seen_in: node.term() });
            }
            let is_same = self.committed.get(index.0 as usize - 1).is_some_and(|first| {
                term == Some(first.term) && bytes.is_none_or(|bytes| bytes == first.bytes)
            });
            demand(is_same, "UnchangedCommits", || {
                format!("n{} has committed another entry {} than before", at + 1, index.0)
            })?;
        }
        Ok(())
    }

    /// Whether a node has a committed entry. A snapshot has been compared when it came.
    fn holds(&self, node: &Node, index: Index) -> bool {
        index <= node.snapshot_index()
            || node.term_at(index) == Some(self.committed[index.0 as usize - 1].term)
    }
}
