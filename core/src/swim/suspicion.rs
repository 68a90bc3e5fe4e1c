//! Suspicions and their timeouts (Lifeguard, section 4). The timeout is long while only one member
//! suspects the target. It shrinks logarithmically as others confirm the suspicion independently.

use alloc::vec::Vec;

use super::config::GossipTiming;
use super::member::SUSPECTED_BY_MAX;
use super::scale::{log2_milli, log10_milli};
use crate::ids::NodeId;
use crate::time::{Instant, Span};

/// The suspicion of one member.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    since: Instant,
    shortest: Span,
    longest: Span,
    /// The number of confirmations, besides the first suspicion, for the shortest timeout.
    enough: u32,
    suspected_by: Vec<NodeId>,
}

impl Suspicion {
    /// Begins a suspicion in a cluster with `live` members, including the suspect and this node.
    pub(crate) fn new(since: Instant, live: u32, timing: &GossipTiming) -> Self {
        // A refutation spreads by gossip, whose time grows with the logarithm of the cluster.
        let scale = log10_milli(u64::from(live.max(1))).max(1_000);
        let periods = timing.probe_every.0.saturating_mul(u64::from(timing.suspicion_min));
        let shortest = Span((u128::from(periods) * u128::from(scale) / 1_000) as u64);
        let longest = Span(shortest.0.saturating_mul(u64::from(timing.suspicion_max.max(1))));
        // The suspect and the first suspecting member cannot confirm.
        let others = live.saturating_sub(2);
        let enough = timing.confirmations.min(others).min(SUSPECTED_BY_MAX as u32 - 1);
        Self { since, shortest, longest, enough, suspected_by: Vec::new() }
    }

    /// Adds a member that suspects the target. Returns whether this shortens the timeout.
    pub(crate) fn confirm(&mut self, by: NodeId) -> bool {
        if self.suspected_by.contains(&by) || self.is_confirmed() {
            return false;
        }
        self.suspected_by.push(by);
        true
    }

    /// Whether further confirmations would not shorten the timeout.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.suspected_by.len() > self.enough as usize
    }

    pub(crate) fn suspected_by(&self) -> &[NodeId] {
        &self.suspected_by
    }

    /// When the suspect is declared dead.
    pub(crate) fn deadline(&self) -> Instant {
        self.since.plus(self.span())
    }

    /// Extends the timeout by the time that this node was suspended.
    pub(crate) fn postpone(&mut self, by: Span) {
        self.since = self.since.plus(by);
    }

    /// The timeout after C of the K confirmations that are `enough` (Lifeguard, section 4):
    /// `longest - (longest - shortest) * log(C + 1) / log(K + 1)`.
    fn span(&self) -> Span {
        // No confirmation is expected, so none is waited for.
        if self.enough == 0 {
            return self.shortest;
        }
        let confirmed =
            u64::try_from(self.suspected_by.len()).expect("the list is short").saturating_sub(1);
        let range = u128::from(self.longest.0 - self.shortest.0);
        let part = u128::from(log2_milli(confirmed.min(u64::from(self.enough)) + 1));
        let whole = u128::from(log2_milli(u64::from(self.enough) + 1));
        Span(self.longest.0 - (range * part / whole) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spans(live: u32, suspected_by: u32) -> Vec<u64> {
        let mut suspicion = Suspicion::new(Instant(0), live, &GossipTiming::default());
        (1..=suspected_by)
            .map(|by| {
                suspicion.confirm(NodeId(by));
                suspicion.deadline().0 / 1_000_000
            })
            .collect()
    }

    #[test]
    fn each_confirmation_shortens_less_than_the_one_before() {
        assert_eq!(spans(10, 5), [6_000, 4_500, 3_624, 3_000, 3_000]);
        assert_eq!(spans(3, 3), [6_000, 3_000, 3_000]);
    }

    #[test]
    fn without_members_to_confirm_the_timeout_is_the_shortest() {
        assert_eq!(spans(2, 1), [3_000]);
    }

    #[test]
    fn each_member_confirms_once() {
        let mut suspicion = Suspicion::new(Instant(0), 10, &GossipTiming::default());
        assert!(suspicion.confirm(NodeId(1)));
        assert!(!suspicion.confirm(NodeId(1)));
        assert_eq!(suspicion.suspected_by(), [NodeId(1)]);
    }

    #[test]
    fn a_large_cluster_waits_longer() {
        assert_eq!(spans(1_000, 4)[3], 8_997);
    }
}
