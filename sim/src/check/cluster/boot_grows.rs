//! **`BootGrows`**: each start of an engine gets a larger number than every earlier boot that has
//! sent a message. So messages of an earlier process are never mistaken for its own. A process that
//! ended before its number was durable has sent nothing, and its number may be reused.
//!
//! Viewstamped Replication Revisited (Liskov and Cowling, 2012), section 4.3, calls them
//! incarnation numbers.
//!
//! Finds: `LifeReused`.

use std::collections::BTreeMap;

use driftless_core::{Boot, EngineId, NodeId};

use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "BootGrows";

/// The boots of one engine.
#[derive(Clone, Copy, Debug)]
struct Known {
    present: Boot,
    /// Number of syncs that the present boot has requested.
    syncs: u32,
    /// The newest boot whose number was durable, so that it could send messages.
    spoken: Option<Boot>,
}

/// The boots of each engine.
#[derive(Debug, Default)]
pub(crate) struct BootGrows {
    boots: BTreeMap<(NodeId, EngineId), Known>,
}

impl BootGrows {
    /// A fault has damaged a node's disk, which may have forgotten earlier boots.
    pub(crate) fn disk_damaged(&mut self, node: NodeId) {
        let boots = self.boots.iter_mut().filter(|((of, _), _)| *of == node);
        boots.for_each(|(_, known)| known.spoken = None);
    }

    /// An engine has started. `disk_damaged`: its disk may have forgotten earlier boots.
    pub(crate) fn started(
        &mut self,
        node: NodeId,
        engine: EngineId,
        boot: Boot,
        disk_damaged: bool,
        found: &mut Violations,
    ) {
        let new = Known { present: boot, syncs: 0, spoken: None };
        let known = self.boots.entry((node, engine)).or_insert(new);
        known.present = boot;
        known.syncs = 0;
        if let Some(before) = known.spoken.filter(|before| *before >= boot && !disk_damaged) {
            found.report(NAME, || {
                format!(
                    "node {}, engine {}: life {} follows life {}",
                    node.0, engine.0, boot.0, before.0
                )
            });
        }
    }

    /// An engine requests a sync. Only one is under way at a time, so the second request shows that
    /// the first sync has returned. Then the number of the boot is durable. Returns whether this is
    /// the second request.
    pub(crate) fn syncs(&mut self, node: NodeId, engine: EngineId) -> bool {
        let Some(known) = self.boots.get_mut(&(node, engine)) else { return false };
        known.syncs += 1;
        if known.syncs == 2 {
            known.spoken = Some(known.present);
        }
        known.syncs == 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boots_grow() {
        let mut checker = BootGrows::default();
        let mut found = Violations::default();
        for (boot, speaks) in [(1, true), (2, false), (2, true), (5, true)] {
            checker.started(NodeId(1), EngineId(0), Boot(boot), false, &mut found);
            if speaks {
                checker.syncs(NodeId(1), EngineId(0));
                assert!(checker.syncs(NodeId(1), EngineId(0)), "the second says so");
            }
        }
        checker.started(NodeId(2), EngineId(0), Boot(1), false, &mut found);
        assert_eq!(found.list(), []);
        checker.started(NodeId(1), EngineId(0), Boot(5), false, &mut found);
        assert_eq!(found.list()[0].checker, NAME);
    }
}
