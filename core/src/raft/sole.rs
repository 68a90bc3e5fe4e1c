//! The only voter of a partition. It needs no vote to lead, so no election shows that its disk is a
//! copy from before the partition got other voters.
//!
//! After a start, it therefore waits for a heartbeat, and for the newer ring that this may name.
//! The wait is bounded, since a node must be able to serve its keys while all others are down.

use crate::ids::{Boot, Index};
use crate::raft::{Context, Journal, Raft};
use crate::ring::{Ring, Row};
use crate::time::Span;

/// Election timeouts for which the voter waits for a first heartbeat.
const TIMEOUTS: u64 = 2;
/// Time between two looks at the other nodes.
const LOOK_EVERY: Span = Span::millis(10);

impl Raft {
    /// Puts off the campaign of a sole voter while other nodes may know more than its disk.
    pub(crate) fn await_news<J: Journal>(&mut self, ring: &Ring, context: &mut Context<'_, J>) {
        let is_due = self.campaign_at.is_some_and(|at| at <= context.now);
        if !is_due || !self.is_sole_voter() || ring.members().len() == 1 {
            return;
        }
        let peers = context.peers.peers();
        let timing = &context.config.timing;
        // Either a change to this one voter is not reported yet, or the row has another leader.
        let row = ring.row(self.partition);
        let is_in_doubt = row.epoch > self.config().epoch && row.voters() != [self.me];
        let has_old_ring = peers.iter().any(|it| it.alive && it.epoch > ring.epoch());
        let has_heard_no_node = peers.iter().all(|it| it.boot == Boot(0));
        let limit = if is_in_doubt || has_old_ring {
            timing.request_timeout
        } else if has_heard_no_node {
            Span(TIMEOUTS * timing.election_timeout.0)
        } else {
            return;
        };
        if context.now.since(self.foreign_at) < limit {
            self.campaign_at = Some(context.now.plus(LOOK_EVERY));
        }
    }

    /// Whether the partition has moved on, though this log names no other voter. A move needs the
    /// disk of a sole voter, so this disk is an older copy.
    pub(crate) fn is_outdated_by(&self, row: Row<'_>) -> bool {
        let has_moved = row.reached && row.epoch >= self.config().epoch && row.target != [self.me];
        has_moved && self.is_sole_voter()
    }

    fn is_sole_voter(&self) -> bool {
        let config = self.config();
        let has_log = self.log.last() > Index(0);
        has_log && !self.damaged && config.voters == [self.me] && !config.is_joint()
    }
}
