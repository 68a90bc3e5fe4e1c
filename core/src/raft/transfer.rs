//! A leader hands its leadership to a follower (Ongaro's thesis, section 3.10).

use crate::config::planted;
use crate::ids::NodeId;
use crate::message::{self, Message};
use crate::raft::progress::{Disk, Progress, State};
use crate::raft::slow_disks::transfer_timeout;
use crate::raft::{Context, Journal, Leading, Raft};
use crate::time::Instant;

/// A leadership transfer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    pub(super) to: NodeId,
    /// When the leader gives it up.
    pub(super) until: Instant,
    /// `TimeoutNow` has been sent.
    pub(super) ordered: bool,
}

impl Transfer {
    pub(super) fn new<J>(to: NodeId, context: &Context<'_, J>) -> Self {
        Self { to, until: context.now.plus(transfer_timeout(context)), ordered: false }
    }
}

impl Raft {
    /// Transfers leadership to the fit follower with the longest log, if possible to one with free
    /// disk. Returns false if there is none.
    pub(crate) fn transfer<J: Journal>(&mut self, context: &mut Context<'_, J>) -> bool {
        let config = self.configs.current();
        let Some(leading) = self.leading.as_mut() else {
            return false;
        };
        if leading.transfer.is_some() {
            return true;
        }
        let fit = |follower: &&Progress| {
            config.is_voter(follower.node)
                && context.peers.fit(follower.node)
                && context.peers.connected(follower.node)
                && !follower.damaged
                && !follower.barred
                && !follower.is_spared()
                && follower.state == State::Pipeline
        };
        let rank = |follower: &&Progress| (follower.disk == Disk::Free, follower.matched);
        let best = leading.progress.iter().filter(fit).max_by_key(rank);
        let Some(to) = best.map(|follower| follower.node) else {
            return false;
        };
        leading.transfer = Some(Transfer::new(to, context));
        true
    }

    /// Transfers leadership to `to`, which placement prefers, if it lacks little of the log.
    /// Returns whether the transfer has begun.
    pub(crate) fn hand_back<J: Journal>(
        &mut self,
        to: NodeId,
        context: &mut Context<'_, J>,
    ) -> bool {
        let last = self.log.position(self.log.last());
        let voter = self.configs.current().is_voter(to);
        let Some(leading) = self.leading.as_mut().filter(|_| voter) else {
            return false;
        };
        // Once this leader has committed an entry of its term, earlier leases are over.
        if leading.transfer.is_some() || leading.lease_from.is_none() {
            return false;
        }
        let Some(follower) = leading.of(to) else { return false };
        let lacks = last - self.log.position(follower.matched.max(self.log.before())).min(last);
        let ready = context.peers.fit(to)
            && context.peers.connected(to)
            && !follower.damaged
            && !follower.barred
            && follower.disk == Disk::Free
            && follower.state == State::Pipeline
            && lacks <= context.config.limits.append_bytes as u64;
        if ready {
            // Clients wait meanwhile, so the leader gives up early.
            let until = context.now.plus(context.config.timing.heartbeat_every);
            leading.transfer = Some(Transfer { to, until, ordered: false });
        }
        ready
    }

    pub(super) fn transfer_if_ready<J: Journal>(
        &self,
        leading: &mut Leading,
        context: &mut Context<'_, J>,
    ) {
        // Once this leader has committed an entry of its term, earlier leases are over.
        let settled = leading.lease_from.is_some() && self.commit == self.log.last();
        let settled =
            planted!(settled, context.config.bug, TransfersUnsettled => true) && !self.has_duties;
        let Some(transfer) = leading.transfer.filter(|transfer| settled && !transfer.ordered)
        else {
            return;
        };
        let target = leading.progress.iter().find(|follower| follower.node == transfer.to);
        if target.is_some_and(|follower| follower.counted() == self.log.last()) {
            // `TimeoutNow` may arrive late: until then, this leader must not read by a lease.
            let until = transfer.until.max(context.now.plus(transfer_timeout(context)));
            leading.transfer = Some(Transfer { ordered: true, until, ..transfer });
            let partition = self.partition;
            let term = self.term;
            let last = self.log.last();
            message::send(
                context.sends,
                transfer.to.0,
                &Message::TimeoutNow { partition, term, last },
            );
        }
    }
}
