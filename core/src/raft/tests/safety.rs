//! Rules that each story must keep (Raft paper, figure 3).

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::{Index, NodeId, Term};
use crate::raft::harness::Node;

/// Leaders and committed entries so far.
#[derive(Default)]
pub(super) struct Safety {
    leaders: BTreeMap<Term, NodeId>,
    committed: BTreeMap<Index, (Term, Vec<u8>)>,
    /// Disks may lose entries after a sync has returned, and so may the cluster.
    pub(super) forgetful: bool,
}

impl Safety {
    /// At most one leader is elected in a term. Committed entries never change.
    pub(super) fn check(&mut self, node: &Node) -> Result<(), String> {
        let raft = &node.raft;
        if raft.leads() {
            let first = *self.leaders.entry(raft.term()).or_insert(node.id);
            if first != node.id {
                let term = raft.term().0;
                let other = node.id.0;
                return Err(format!("{} and {other} both lead in term {term}", first.0));
            }
        }
        if self.forgetful {
            return Ok(());
        }
        for index in raft.log.before().0 + 1..=raft.commit().0 {
            let (term, bytes) = raft.log.entry(Index(index)).ok_or("a committed entry is gone")?;
            let first = self.committed.entry(Index(index)).or_insert((term, bytes.to_vec()));
            if (first.0, first.1.as_slice()) != (term, bytes) {
                let node = node.id.0;
                return Err(format!("{node} has committed another entry {index} than before"));
            }
        }
        Ok(())
    }
}
