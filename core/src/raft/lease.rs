//! When a leader may answer reads. Either the log is its lease (`LeaseGuard`), or a majority
//! confirms a round of messages (Ongaro's thesis, section 6.4).
//!
//! **Invariant: a leader uses no longer lease than any successor waits for.** A successor has the
//! committed configuration, and may have the newest one. So the shorter of their leases counts.

use crate::config::{Bug, EngineConfig, Flaw, planted};
use crate::ids::{Index, NodeId};
use crate::quorum::Config;
use crate::raft::Raft;
use crate::time::{Instant, Span};

impl Raft {
    /// Whether this leader may answer reads from its applied state, without a message.
    #[inline(always)]
    pub(crate) fn lease_holds(&self, now: Instant, config: &EngineConfig, flaw: Flaw) -> bool {
        let Some(leading) = self.leading.as_ref() else {
            return false;
        };
        let bug = config.bug;
        if planted!(self.config().is_alone(), bug, ReadWithoutLease => true) {
            return leading.lease_from.is_some();
        }
        let stays = planted!(!leading.transferring(), bug, ReadsAfterOrder => true);
        let is_young = |age: Span| {
            age < config.timing.lease && Self::lease_bound(age, config) <= self.logged_lease(flaw)
        };
        stays && self.lease_age(now).is_some_and(is_young)
    }

    /// How long each successor waits, at least.
    pub(crate) fn logged_lease(&self, flaw: Flaw) -> Span {
        let newest = self.config().lease;
        if self.configs.last() <= self.commit || Flaw::LongerLeaseUncommitted.active(flaw) {
            return newest;
        }
        newest.min(self.config_at(self.commit).lease)
    }

    /// How long a lease of this node may last by the clock of another one.
    pub(crate) fn lease_bound(lease: Span, config: &EngineConfig) -> Span {
        let drift = lease.0 / 1_000_000 * config.timing.drift_ppm * 2 + 1;
        Span(lease.0 + planted!(drift, config.bug, LeaseForgetsDrift => 0))
    }

    /// The longest time that a commit of this leader has taken since the last call, if there was
    /// any.
    pub(crate) fn take_commit_time(&mut self) -> Option<Span> {
        self.leading.as_mut()?.commit_time.take()
    }

    /// The configuration that gives leases another length, if it may be proposed now.
    pub(crate) fn with_lease(&self, lease: Span, config: &EngineConfig) -> Option<Config> {
        let present = self.config();
        let lease = Self::lease_bound(lease, config);
        let is_due =
            present.lease != lease && !present.is_joint() && self.may_reconfigure(Bug::None);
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
        let reached = |node: NodeId| {
            if node == self.me {
                return Index(leading.round);
            }
            let known = leading.progress.iter().find(|follower| follower.node == node);
            Index(known.map_or(0, |follower| follower.round))
        };
        self.config().agreed(Bug::None, reached).0
    }
}
