//! What a cluster must leave undone. `world` troubles a settled cluster in a way that calls for no
//! reaction, and looks for one.
//!
//! **`LeaderStays`**: a leader that a majority hears keeps its partition. A follower that loses a
//! link, is refused or cut off, pauses or restarts causes no election. See Ongaro's thesis, section
//! 9.6.
//!
//! **`NothingMoves`**: no node is replaced within its grace period. None is replaced while more
//! than a third of the nodes is silent, however long that lasts.
//!
//! Find: `NoPreVote`, `SilentThirdReplaced`, `NoGracePeriod`.

use driftless_core::event::StepDown;
use driftless_core::ring::{Ring, State};
use driftless_core::{Event, NodeId, PartitionId};

/// The name in violations.
pub(crate) const LEADER_STAYS: &str = "LeaderStays";
/// The name in violations.
pub(crate) const NOTHING_MOVES: &str = "NothingMoves";

/// The leaders that have no reason to step down.
#[derive(Debug, Default)]
pub(crate) struct LeaderStays {
    leaders: Vec<(PartitionId, NodeId)>,
}

impl LeaderStays {
    /// From now on these leaders have to stay.
    pub(crate) fn new(leaders: Vec<(PartitionId, NodeId)>) -> Self {
        Self { leaders }
    }

    /// The leaders that still have to stay.
    pub(crate) fn leaders(&self) -> impl Iterator<Item = (PartitionId, NodeId)> {
        self.leaders.iter().copied()
    }

    /// The leader of a partition has ordered another replica to take over, to balance the load.
    pub(crate) fn hands_over(&mut self, partition: PartitionId) {
        self.leaders.retain(|(id, _)| *id != partition);
    }

    /// Checks an event of a node.
    pub(crate) fn judge(&mut self, node: NodeId, event: &Event) -> Option<String> {
        let Event::SteppedDown { partition, why, .. } = *event else { return None };
        let at = self.leaders.iter().position(|leader| *leader == (partition, node))?;
        self.leaders.remove(at);
        (why != StepDown::Transferred).then(|| {
            format!(
                "partition {}: node {} has a majority, and steps down: {why:?}",
                partition.0, node.0
            )
        })
    }
}

/// A member that was in one ring, and is being replaced in a later one.
pub(crate) fn replaced(before: &Ring, after: &Ring) -> Option<NodeId> {
    let state = |ring: &Ring, node| ring.member(node).map(|(_, state)| *state);
    let is_replaced = |node: &NodeId| {
        state(before, *node) == Some(State::In) && state(after, *node) == Some(State::Away)
    };
    before.nodes().find(is_replaced)
}
