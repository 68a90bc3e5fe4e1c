//! Gossip: updates that are piggybacked on every datagram (SWIM, section 4.1). Each update is sent
//! a limited number of times, the least sent first. The limit grows with the logarithm of the
//! cluster, which is enough to reach nearly all members. Anti-entropy reaches the rest.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::scale::bits;
use crate::ids::NodeId;

/// The members with recent changes. The update itself is read from the view when it is sent, so it
/// is never stale.
#[derive(Debug, Default)]
pub(crate) struct Gossip {
    /// Ordered by number of transmissions, then newest first.
    queue: BTreeSet<(u32, u64, NodeId)>,
    index: BTreeMap<NodeId, (u32, u64)>,
    /// Counts down, so that the newest update sorts first.
    newest: u64,
}

impl Gossip {
    pub(crate) fn new() -> Self {
        Self { newest: u64::MAX, ..Self::default() }
    }

    /// Adds the update about `node`, or resets its number of transmissions.
    pub(crate) fn push(&mut self, node: NodeId) {
        self.remove(node);
        self.newest -= 1;
        self.queue.insert((0, self.newest, node));
        self.index.insert(node, (0, self.newest));
    }

    /// Stops sending the update about `node`.
    pub(crate) fn remove(&mut self, node: NodeId) {
        if let Some((sent, age)) = self.index.remove(&node) {
            self.queue.remove(&(sent, age, node));
        }
    }

    /// The members whose updates were sent least often.
    pub(crate) fn min_sent(&self, max: usize) -> Vec<NodeId> {
        self.queue.iter().take(max).map(|&(_, _, node)| node).collect()
    }

    /// Counts a transmission of the update about `node`. Removes it at the limit.
    pub(crate) fn sent(&mut self, node: NodeId, transmit_limit: u32) {
        let Some(&(sent, age)) = self.index.get(&node) else { return };
        self.remove(node);
        if sent + 1 < transmit_limit {
            self.queue.insert((sent + 1, age, node));
            self.index.insert(node, (sent + 1, age));
        }
    }

    pub(crate) fn check(&self) {
        assert_eq!(
            self.queue.len(),
            self.index.len(),
            "the queue and the index have the same length"
        );
        for (&node, &(sent, age)) in &self.index {
            assert!(self.queue.contains(&(sent, age, node)), "the index matches the queue");
        }
    }
}

/// How often each update is sent in a cluster with this many members.
pub(crate) fn transmit_limit(factor: u32, members: u32) -> u32 {
    factor.saturating_mul(bits(u64::from(members))).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_sent_and_newest_update_is_first_until_the_limit() {
        let mut gossip = Gossip::new();
        gossip.push(NodeId(1));
        gossip.push(NodeId(2));
        assert_eq!(gossip.min_sent(9), [NodeId(2), NodeId(1)]);
        gossip.sent(NodeId(2), 2);
        assert_eq!(gossip.min_sent(9), [NodeId(1), NodeId(2)]);
        gossip.sent(NodeId(2), 2);
        assert_eq!(gossip.min_sent(9), [NodeId(1)]);
        gossip.check();
    }

    #[test]
    fn the_limit_grows_with_the_logarithm() {
        assert_eq!(
            (transmit_limit(3, 3), transmit_limit(3, 10), transmit_limit(3, 1_000)),
            (6, 12, 30)
        );
    }
}
