//! When a leader may answer reads.
//!
//! A leader may be deposed without knowing it. If its successor has committed a write, a read from
//! the old leader's state is stale. A leader rules that out in one of two ways:
//!
//! * **By a lease**, without a message. The log is the lease (`LeaseGuard`): it begins when the
//!   leader makes an entry, and is in force once that entry is committed. Every successor has the
//!   entry, and has got it after it was made. The successor commits nothing until a whole lease has
//!   passed since its newest entry arrived. So each node measures a span on its own clock, and only
//!   the rates of the clocks must agree. The two sides are [`Raft::lease_holds`] and
//!   [`Raft::end_of_earlier_leases`].
//! * **By a round**, without a clock. After the read has arrived, the leader sends a new number
//!   with its appends. A majority that returns the number was still in this term, so it had elected
//!   no successor when the read arrived. See [`Raft::begin_round`] and [`Raft::confirmed_round`].
//!
//! The round is the heartbeat round of `ReadIndex` (Ongaro's thesis, section 6.4), and no other
//! part of `ReadIndex` is used. A round proves only that the replica leads, and a new leader may
//! not have applied all committed entries yet. The thesis records the commit index for that. Here a
//! read waits for the entries that write its own keys: see [`reads`](crate::replica::read::reads).
//!
//! **Invariant: a leader uses no longer lease than any successor waits for.** A successor has the
//! committed configuration, and may have the newest one. So the shorter of their leases counts.

use crate::config::EngineConfig;
use crate::ids::{Index, NodeId};
use crate::quorum::Config;
use crate::raft::witness::skips_syncs;
use crate::raft::{Context, Raft};
use crate::time::{Instant, Span};

impl Raft {
    /// Whether this leader may answer reads from its applied state, without a message.
    #[inline(always)]
    pub(crate) fn lease_holds(&self, now: Instant, config: &EngineConfig) -> bool {
        let Some(leading) = self.leading.as_ref() else {
            return false;
        };

        // The only member has no successor, so its lease never ends.
        if self.config().is_alone() {
            return leading.has_committed();
        }

        // The winner of a transfer does not wait for this lease, so a transfer suspends it. The
        // suspension ends if the transfer fails, but `TimeoutNow` may still arrive, or may have
        // elected a successor unnoticed. A transfer lasts for at least an election timeout after
        // that order, so the lease from before it has run out by then. That is true only if
        // `Timing::lease` is at most the election timeout, which the driver has to ensure.
        if leading.transferring() {
            return false;
        }

        // Before its first commit, a leader has no lease. Nor does it know which of the entries
        // that it has inherited are committed (Raft, section 8).
        let Some(age) = self.lease_age(now) else {
            return false;
        };
        // This node's setting limits the lease. So does the length in the log, because a successor
        // waits only for that long, and by a clock that may run faster.
        age < config.timing.lease && Self::with_drift(age, config) <= self.logged_lease()
    }

    /// When the leases of all earlier leaders are over, for a replica that has just been elected.
    /// It commits nothing before then, because such a leader may still answer reads.
    pub(super) fn end_of_earlier_leases<J>(&self, context: &Context<'_, J>) -> Instant {
        // A leader suspends its lease before it sends `TimeoutNow`, until that lease has run out.
        let is_suspended = self.electing.transferred;
        if self.config().is_alone() || is_suspended {
            return context.now;
        }
        // The lease of another node rests on a committed entry, which was here by `foreign_at`.
        let mut made_by = self.foreign_at;
        // Without syncs, a voter may have lost that entry instead, but only before its restart.
        if skips_syncs(context) {
            let voters = context.peers.peers().iter().filter(|it| self.config().is_voter(it.node));
            made_by = voters.map(|voter| voter.boot_heard_at).fold(made_by, Instant::max);
        }
        made_by.plus(self.longest_lease(context.config))
    }

    /// How long the lease of an earlier leader may last after the newest entry here. That leader
    /// may have had other settings, so those of this node count only if the log names no length.
    fn longest_lease(&self, config: &EngineConfig) -> Span {
        let logged = self.configs.longest_lease(self.commit);
        if logged > Span(0) { logged } else { Self::with_drift(config.timing.lease, config) }
    }

    /// How long each successor waits, at least.
    pub(crate) fn logged_lease(&self) -> Span {
        let newest = self.config().lease;
        if self.configs.last() <= self.commit {
            return newest;
        }
        // A successor may have the newest configuration, or only the committed one.
        newest.min(self.config_at(self.commit).lease)
    }

    /// How long a `span` on the clock of this node may last by the clock of another one.
    pub(crate) fn with_drift(span: Span, config: &EngineConfig) -> Span {
        // The drift counts twice: this clock may be slow while the other one is fast.
        let drift = span.0 / 1_000_000 * config.timing.drift_ppm * 2 + 1;
        Span(span.0 + drift)
    }

    /// The longest time that a commit of this leader has taken since the last call, if there was
    /// any.
    pub(crate) fn take_commit_time(&mut self) -> Option<Span> {
        self.leading.as_mut()?.commit_time.take()
    }

    /// The configuration that gives leases another length, if it may be proposed now.
    pub(crate) fn with_lease(&self, lease: Span, config: &EngineConfig) -> Option<Config> {
        let present = self.config();
        let lease = Self::with_drift(lease, config);
        let is_due = present.lease != lease && !present.is_joint() && self.may_reconfigure();
        is_due.then(|| Config { lease, ..present.clone() })
    }

    /// The age of the entry on which the lease rests.
    pub(crate) fn lease_age(&self, now: Instant) -> Option<Span> {
        Some(now.since(self.leading.as_ref()?.lease_from?))
    }

    /// Begins a round. If a majority confirms it, this replica still leads now.
    pub(crate) fn begin_round(&mut self) -> u64 {
        let leading = self.leading.as_mut().expect("only a leader asks");
        leading.round += 1;
        leading.round
    }

    /// The newest round that a majority has confirmed.
    pub(crate) fn confirmed_round(&self) -> u64 {
        let Some(leading) = self.leading.as_ref() else {
            return 0;
        };
        // Rounds only grow, as indexes do. So the rule that finds a majority's index serves here.
        let reached = |node: NodeId| {
            if node == self.me {
                return Index(leading.round);
            }
            let known = leading.progress.iter().find(|follower| follower.node == node);
            Index(known.map_or(0, |follower| follower.round))
        };
        self.config().agreed(reached).0
    }
}
