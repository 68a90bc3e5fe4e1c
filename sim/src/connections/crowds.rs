//! When the memory for clients was short at each node.

use std::collections::BTreeMap;

use driftless_core::budget::{Accounts, Holder};

use crate::check::within_budget::{SHARE, accounted};
use crate::hardware::queue::Time;

/// What a lack of memory for clients may lead to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Crowd {
    /// Large replies wait or are dropped. Each of their holders gets an eighth of the share.
    DropsReplies,
    /// The node closes its own clients.
    ClosesOwn,
    /// It asks other nodes to close the subscribers and blocked clients that it keeps copies for.
    ClosesRemote,
}

/// Until when each has lasted, by node and engine.
#[derive(Debug, Default)]
pub(super) struct Crowds(BTreeMap<(Crowd, usize, usize), Time>);

impl Crowds {
    /// An engine with a share for clients has finished a turn.
    pub(super) fn after_turn(
        &mut self,
        now: Time,
        (node, thread): (usize, usize),
        accounts: &Accounts,
    ) {
        let held = accounted(accounts);
        let uses_reserve = accounts.heap().headroom() == 0;
        for (crowd, holds) in [
            (Crowd::DropsReplies, uses_reserve || held >= SHARE / 8),
            (Crowd::ClosesOwn, uses_reserve || held >= SHARE / 2),
            (Crowd::ClosesRemote, accounts.held(Holder::Sessions) > SHARE / 2),
        ] {
            if holds {
                self.0.insert((crowd, node, thread), Time::MAX);
            } else if let Some(until) = self.0.get_mut(&(crowd, node, thread)) {
                *until = now.min(*until);
            }
        }
    }

    /// Whether an engine of a node has been that crowded at some time since then.
    pub(super) fn has_had(&self, crowd: Crowd, node: usize, since: Time) -> bool {
        self.0.range((crowd, node, 0)..(crowd, node + 1, 0)).any(|(_, until)| *until >= since)
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::budget::Budget;

    use super::*;

    #[test]
    fn a_crowd_counts_at_its_own_node_until_it_is_seen_to_be_gone() {
        let mut crowds = Crowds::default();
        let accounts = Accounts::new(Budget::default());
        for (now, bytes) in [(1, SHARE / 4), (5, 0), (9, 0)] {
            accounts.set(Holder::Output, bytes);
            crowds.after_turn(now, (0, 1), &accounts);
        }
        assert!(crowds.has_had(Crowd::DropsReplies, 0, 5));
        assert!(!crowds.has_had(Crowd::DropsReplies, 0, 6));
        assert!(!crowds.has_had(Crowd::DropsReplies, 1, 0));
        assert!(!crowds.has_had(Crowd::ClosesOwn, 0, 0));
    }
}
