//! A replica *lags* from its start, or the return of a peer, until it has merged a summary of that
//! peer. Meanwhile a key that has expired here may be alive there.
//!
//! A write that begins such a key anew would remove its records everywhere (R9). So it waits for
//! the merge, for a limited time. No write waits for a peer that is known to be silent. Only the
//! later commands of its own client wait with it.

use crate::command::accessed_by;
use crate::config::Timing;
use crate::context::{Context, Request, always_replies_ok, writes};
use crate::crdt::Receiving;
use crate::eventual::EventualReplica;
use crate::eventual::comparison::Progress;
use crate::eventual::peers::{RowPeer, RowPeers};
use crate::eventual::rounds::Rounds;
use crate::ids::NodeId;
use crate::peers::Peers;
use crate::store::{Store, Type};
use crate::time::{Instant, Span, WallTime};

/// Whether a replica is about to learn of writes that it has missed.
#[inline]
pub(super) fn lags(peers: &RowPeers, rounds: &Rounds, context: &Context<'_>) -> bool {
    let now = context.now.mono;
    let timing = &context.config.timing;
    let mut doubted = peers.iter().filter(|peer| !peer.is_current()).map(RowPeer::node);
    doubted.any(|node| rounds.has_summary_of(node) || may_send(node, context.peers, now, timing))
}

/// Whether a node has just appeared, or may be about to, so that its summary may be on its way.
fn may_send(node: NodeId, peers: &Peers, now: Instant, timing: &Timing) -> bool {
    peers.peer(node).is_some_and(|it| it.alive || it.heard.is_none())
        && !peers.steady(node, now, Span(2 * timing.election_timeout.0))
}

impl EventualReplica {
    /// How far the comparison has come that fills it, or ends its lag.
    pub(crate) fn progress(&self) -> Option<Progress> {
        let is_missed =
            |peer: &RowPeer| !peer.is_current() && self.rounds.has_summary_of(peer.node());
        let is_behind = !self.standing().is_filled() || self.peers.iter().any(is_missed);
        self.rounds.progress().filter(|_| is_behind)
    }

    /// Whether it has yet to merge a summary that may name writes which it has missed. After a
    /// start, it needs one of every peer that runs, however long that takes.
    pub(crate) fn awaits_merge(
        &self,
        peers: &Peers,
        now: Instant,
        timing: &Timing,
        is_starting: bool,
    ) -> bool {
        self.peers.iter().filter(|peer| !peer.is_current()).any(|peer| {
            let node = peer.node();
            let is_unmet = is_starting && peer.merged().is_none();
            self.rounds.has_summary_of(node)
                || (is_unmet && (peers.connected(node) || may_send(node, peers, now, timing)))
        })
    }
}

/// The circumstances in which a replica takes a batch or a chunk now.
#[inline]
pub(super) fn receiving(peers: &RowPeers, rounds: &Rounds, context: &Context<'_>) -> Receiving {
    // The clock of the peer that has ended a key may be a little ahead.
    let ahead = context.config.timing.resend_every.as_millis();
    Receiving {
        now: Some(WallTime(context.now.wall.0.saturating_add(ahead))),
        lags: lags(peers, rounds, context),
        is_full: context.peers.headrooms.is_overfull(),
    }
}

/// The wait of writes during one lag.
#[derive(Debug, Default)]
pub(super) struct Hold {
    since: Option<Instant>,
}

impl Hold {
    /// Whether a command has to wait, at a replica that lags and has this view.
    #[cold]
    pub(super) fn applies(
        &mut self,
        request: &Request<'_>,
        view: &Store,
        context: &Context<'_>,
    ) -> bool {
        let now = context.now;
        let mut meets_expired = false;
        if !writes(request.spec) || always_replies_ok(request.spec, &request.args) {
            return false;
        }
        accessed_by(&request.command(), view, &mut |key| {
            meets_expired |= view.get(key).is_some_and(|value| {
                value.expires_at.is_some_and(|at| at <= now.wall)
                    || value.items(Type::Hash).is_ok_and(|fields| fields.len_ended(now.wall) > 0)
            });
        });
        // A node that has forwarded the write must not lose its request timeout.
        let max = Span(context.config.timing.request_timeout.0 / 2);
        meets_expired && now.mono.since(*self.since.get_or_insert(now.mono)) < max
    }
}
