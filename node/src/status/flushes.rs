//! The latest flushes that clients have sent to this node.

use std::collections::VecDeque;
use std::sync::Mutex;

use driftless_core::NodeId;
use driftless_core::extra::Flush;

use super::lock;
use crate::overview::FlushFacts;

/// The flushes, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Flushes(Mutex<VecDeque<FlushFacts>>);

impl Flushes {
    /// The number that a node keeps, and that `driftless status` shows.
    pub(crate) const MOST: usize = 5;

    pub(crate) fn note(&self, node: NodeId, flush: &Flush) {
        let mut all = lock(&self.0);
        if all.len() == Self::MOST {
            all.pop_front();
        }
        all.push_back(FlushFacts {
            at_ms: flush.at.0,
            node: node.0,
            command: flush.command.to_ascii_uppercase(),
            keyspace: flush.keyspace.0,
            user: flush.user.clone(),
            address: flush.address.clone(),
        });
    }

    pub(crate) fn latest(&self) -> Vec<FlushFacts> {
        lock(&self.0).iter().cloned().collect()
    }
}
