//! **`FalseSuspicion`**: no node is suspected while all run and only datagrams between two nodes
//! are lost in one direction. Other members can still reach the node.
//!
//! Das, Gupta, Motivala, *SWIM* (DSN 2002), section 3.1 (indirect probes).
//!
//! Finds: `NoIndirectProbe`, unless `ProbesGoOn` sees it first.

use driftless_core::{Liveness, NodeId};

use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "FalseSuspicion";

/// Whether suspicions are violations.
#[derive(Debug, Default)]
pub(crate) struct FalseSuspicion {
    /// Whether all nodes run and reach each other, at least through others.
    pub(crate) well: bool,
}

impl FalseSuspicion {
    /// An observer has changed its view of a node.
    pub(crate) fn believes(
        &self,
        observer: NodeId,
        subject: NodeId,
        liveness: Liveness,
        found: &mut Violations,
    ) {
        if self.well && liveness != Liveness::Alive {
            found.report(NAME, || {
                let observer = observer.0;
                let subject = subject.0;
                format!(
                    "node {observer} sees node {subject} as {liveness:?}, though others reach it"
                )
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspicion_is_false_once_all_is_well() {
        let mut checker = FalseSuspicion::default();
        let mut found = Violations::default();
        checker.believes(NodeId(1), NodeId(2), Liveness::Suspect, &mut found);
        checker.well = true;
        checker.believes(NodeId(1), NodeId(2), Liveness::Alive, &mut found);
        assert_eq!(found.list(), []);
        checker.believes(NodeId(1), NodeId(2), Liveness::Suspect, &mut found);
        assert_eq!(found.list()[0].checker, NAME);
    }
}
