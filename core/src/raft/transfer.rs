//! A leader hands its leadership to a follower (Ongaro's thesis, section 3.10).
//!
//! The leader takes no more writes, and suspends its lease. Once the successor has the whole log,
//! the leader sends it `TimeoutNow`, and the successor stands for election at once. If the transfer
//! fails, the leader goes on: [`Raft::lease_holds`] says why its reads stay safe.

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
        let replies_to_queries = |node| context.peers.peer(node).is_some_and(|it| !it.builds_index);
        let rank =
            |it: &&Progress| (it.disk == Disk::Free, replies_to_queries(it.node), it.matched);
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
        if leading.transfer.is_some() || !leading.has_committed() {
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

    /// Sends `TimeoutNow`, once this leader has finished its work and the successor can win.
    pub(super) fn transfer_if_ready<J: Journal>(
        &self,
        leading: &mut Leading,
        context: &mut Context<'_, J>,
    ) {
        let Some(transfer) = leading.transfer.filter(|transfer| !transfer.ordered) else {
            return;
        };
        let last = self.log.last();
        // The successor will wait for no lease, so those of earlier leaders must be over. They are
        // once this leader has committed an entry of its term.
        let is_settled = leading.has_committed() && self.commit == last;
        if !is_settled || self.has_duties {
            return;
        }
        // With the whole log, the successor is as up to date as any voter.
        let successor = leading.progress.iter().find(|follower| follower.node == transfer.to);
        let has_whole_log = successor.is_some_and(|follower| follower.counted() == last);
        if !has_whole_log {
            return;
        }
        // `TimeoutNow` may arrive late, so this leader must not read by its present lease again.
        // The transfer lasts for an election timeout from now, and no lease may be longer.
        let until = transfer.until.max(context.now.plus(transfer_timeout(context)));
        leading.transfer = Some(Transfer { ordered: true, until, ..transfer });
        let order = Message::TimeoutNow { partition: self.partition, term: self.term, last };
        message::send(context.sends, transfer.to.0, &order);
    }
}
