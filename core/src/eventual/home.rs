//! Commands such as APPEND do not merge: of two concurrent ones, the later overwrites the other. So
//! all nodes send them to one replica, the *home* of the partition: the first of its row that they
//! reach, and that serves.
//!
//! Nodes choose by themselves, so each side of a split has a home. A replica that may just have
//! become the home waits a moment, until the others have turned to it and it has their writes.

use crate::command;
use crate::context::{Context, Request};
use crate::eventual::peers::RowPeers;
use crate::ids::{Epoch, NodeId};
use crate::ring::{Ack, Row};
use crate::time::{Instant, Span};

/// After such a command, a node sends all others to the home too, for this long. They keep their
/// order that way, and need not wait for a change of replica each time.
pub(super) const STAY: Span = Span::millis(1_000);

/// Whether a command has to run at the home. The level `local` asks for the nearest replica.
#[inline]
pub(super) fn is_needed(request: &Request<'_>, level: Ack) -> bool {
    level != Ack::Local && command::rewrites(request.spec, &request.args)
}

/// The nodes of a row in the order in which they become its home. Newcomers come last.
pub(super) fn candidates(row: Row<'_>) -> impl Iterator<Item = NodeId> {
    let newcomers = row.nodes().filter(move |node| !row.voters().contains(node));
    row.voters().iter().copied().chain(newcomers)
}

/// Whether this process has stood still for so long that its peers may have turned away.
pub(super) fn was_paused(peers: &RowPeers, context: &Context<'_>) -> bool {
    let is_old = |at| context.now.mono.since(at) > context.config.timing.election_timeout;
    let mut known = peers.nodes().filter_map(|node| context.peers.peer(node));
    known.any(|peer| peer.alive && peer.heard.is_some_and(is_old))
}

/// The wait of a replica that may just have become the home.
#[derive(Debug, Default)]
pub(super) struct Failover {
    /// The epoch of the row, whether it moves, and whether the replica serves.
    known: (Epoch, bool, bool),
    lags_since: Option<Instant>,
    since: Instant,
    until: Instant,
}

impl Failover {
    /// Begins or prolongs the wait if the replica lags, or if its place in the row has changed.
    pub(super) fn follow(&mut self, row: Row<'_>, serves: bool, lags: bool, context: &Context<'_>) {
        let now = context.now.mono;
        let place = (row.epoch, row.is_moving(), serves);
        let has_changed = core::mem::replace(&mut self.known, place) != place;
        let returns = !lags && self.is_behind(context);
        self.lags_since = lags.then(|| self.lags_since.unwrap_or(now));
        if has_changed || returns || (lags && now >= self.until) {
            self.begin(context);
        } else if lags {
            self.until = now.plus(context.config.timing.election_timeout);
        }
    }

    /// Begins a whole wait, because other nodes may have another home now.
    pub(super) fn begin(&mut self, context: &Context<'_>) {
        self.since = context.now.mono;
        self.until = self.since.plus(context.config.timing.election_timeout);
    }

    /// A lag prolongs the wait only for a limited time. No request timeout shortens it, because
    /// other nodes need a heartbeat to turn to this one.
    pub(super) fn holds(&self, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let is_fresh = now.since(self.since) < context.config.timing.election_timeout;
        now < self.until && (is_fresh || !is_overdue(self.since, context))
    }

    /// Whether the replica has lagged for longer than a command may wait.
    pub(super) fn is_behind(&self, context: &Context<'_>) -> bool {
        self.lags_since.is_some_and(|since| is_overdue(since, context))
    }
}

/// A node that has forwarded a command must not lose its request timeout.
fn is_overdue(since: Instant, context: &Context<'_>) -> bool {
    context.now.mono.since(since) >= Span(context.config.timing.request_timeout.0 / 2)
}
