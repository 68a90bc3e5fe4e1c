//! Tells from outside whether a node is deposed, recovering or stale. The node may not know it.

use driftless_core::{Engine, Role};

use crate::coverage::rare::NodeState;
use crate::machines::Machines;

impl Machines {
    /// The rarest of these states that one of a node's engines or replicas is in.
    pub(crate) fn trouble(&self, node: usize) -> Option<NodeState> {
        let engines = self.nodes[node].threads.iter().filter_map(|it| it.engine.as_ref());
        engines.filter_map(|engine| self.trouble_of(engine)).min()
    }

    fn trouble_of(&self, engine: &Engine) -> Option<NodeState> {
        let mut recovers = !engine.knows_users() || engine.eventual_views().any(|it| !it.filled);
        let mut is_stale = engine.ring().epoch() < self.rings.newest().epoch();
        for own in engine.partitions().filter_map(|id| engine.view(id)) {
            recovers |= own.damaged;
            let leader = self.leader(own.partition).and_then(|it| self.view(it, own.partition));
            let Some(leader) = leader else { continue };
            if own.role == Role::Leader && own.term < leader.term {
                return Some(NodeState::Deposed);
            }
            is_stale |= own.term < leader.term || own.leader.is_none() || own.last < leader.before;
        }
        recovers.then_some(NodeState::Recovering).or(is_stale.then_some(NodeState::Stale))
    }
}
