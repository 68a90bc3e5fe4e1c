//! Which nodes lack the room for a move or a resharding. Plans wait for them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Ring;
use super::plan::MOVES_AT_ONCE;
use crate::headroom::{Occupancy, Resource};
use crate::ids::NodeId;

/// The nodes that limit plans. The default limits none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// The nodes that can take fewer replicas than may move at a time, and their number.
    limited: Vec<(Obstacle, usize)>,
    /// A node that cannot hold new partitions beside the old ones.
    against_reshard: Option<Obstacle>,
}

/// A node, and what it lacks. `None`: its report has not arrived yet.
type Obstacle = (NodeId, Option<Resource>);

impl Space {
    /// Judges the members that hold keys. A node that `will_report` is waited for. Other nodes
    /// without a room are silent or older, and limit nothing.
    pub fn new(
        ring: &Ring,
        headroom_of: impl Fn(NodeId) -> Option<Occupancy>,
        will_report: impl Fn(NodeId) -> bool,
    ) -> Self {
        let used = || ring.nodes().filter_map(&headroom_of).map(|headroom| headroom.used);
        // Reports do not name partitions, so each one counts as the largest.
        let largest = used().map(|used| used.largest).max().unwrap_or(0);
        let all = used().map(|used| used.data).fold(0, u64::saturating_add);
        let share = all / ring.stores().count().max(1) as u64;
        let mut space = Self::default();
        for node in ring.stores().map(|member| member.node) {
            let obstacle = |bytes| match headroom_of(node) {
                Some(headroom) => headroom.lacks_for(bytes).map(|resource| (node, Some(resource))),
                None => will_report(node).then_some((node, None)),
            };
            let beyond = |count: usize| Some((obstacle((count as u64 + 1) * largest)?, count));
            space.limited.extend((0..MOVES_AT_ONCE).find_map(beyond));
            space.against_reshard = space.against_reshard.or(obstacle(share));
        }
        space
    }

    /// Whether a node has room for one more replica, beside those that are `arriving`.
    pub(crate) fn takes_replica(&self, node: NodeId, arriving: usize) -> bool {
        self.limited.iter().all(|((limited, _), count)| *limited != node || arriving < *count)
    }

    pub(super) fn allows_reshard(&self) -> bool {
        self.against_reshard.is_none()
    }

    /// Why plans wait, one sentence each.
    pub fn notes(&self, ring: &Ring) -> Vec<String> {
        let mut notes = Vec::new();
        for (obstacle, count) in self.limited.iter().filter(|_| !ring.is_settled()) {
            if let ((NodeId(node), Some(resource)), 0) = (obstacle, count) {
                notes.push(format!(
                    "node {node} lacks the {resource} for a further replica, so moves to it wait"
                ));
            }
        }
        if let Some((NodeId(node), Some(resource))) = self.against_reshard
            && ring.wants_reshard()
            && ring.reshard().is_none()
        {
            let count = ring.wanted_partitions();
            notes.push(format!("node {node} lacks the {resource} for a second copy of its keys, so {count} new partitions wait"));
        }
        notes
    }
}
