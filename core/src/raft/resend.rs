//! When a leader sends again, because a follower does not reply.

use crate::config::EngineConfig;
use crate::ids::{Index, NodeId};
use crate::peers::Peers;
use crate::raft::progress::{Progress, State};
use crate::raft::transfer::Transfer;
use crate::raft::{Context, Journal, Raft};
use crate::time::Instant;

impl Raft {
    /// Probes followers that have not replied in time, and gives up transfers that take too long.
    pub(super) fn resend<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let goes_on = self.awaits_successor(context.peers);
        let Some(mut leading) = self.leading.take() else {
            return;
        };
        // A transfer that fails must end, so that the leader takes writes again (Ongaro's thesis,
        // section 3.10). Only a leader that has to leave begins it anew.
        if leading.transfer.is_some_and(|transfer| transfer.until <= context.now) {
            leading.transfer =
                leading.transfer.filter(|_| goes_on).map(|it| Transfer::new(it.to, context));
        }
        let last = self.log.last();
        for follower in &mut leading.progress {
            if follower.owes(last, self.commit)
                && follower.state != State::Snapshot
                && self.resend_at(follower, context.config, context.peers) <= context.now
            {
                follower.start_over(context.now);
            }
        }
        self.leading = Some(leading);
    }

    /// Messages on their way to a node are lost: the leader probes it again.
    pub(crate) fn peer_reset(&mut self, node: NodeId, now: Instant) {
        let Some(follower) = self.leading.as_mut().and_then(|it| it.of(node)) else { return };
        follower.commit_sent = Index(0);
        if follower.state != State::Snapshot {
            follower.start_over(now);
        }
    }

    /// When to probe a follower again unless it advances. The more bytes are on their way, the
    /// later: a large entry that is sent twice arrives later still.
    pub(super) fn resend_at(
        &self,
        follower: &Progress,
        config: &EngineConfig,
        peers: &Peers,
    ) -> Instant {
        let unsent = peers.unsent(follower.node) as u64;
        let probe = if follower.waiting { self.log.length(follower.next) } else { 0 };
        // The partition fits its window for entries from files to what the follower takes.
        let stored = if follower.state == State::Files { config.limits.in_flight_bytes } else { 0 };
        let bytes = self.in_flight(follower) + stored as u64 + probe + unsent;
        follower.moved_at.plus(config.timing.resend_every).plus(config.way_of(bytes))
    }
}
