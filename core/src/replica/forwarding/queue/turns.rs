//! Lets clients take turns while their costly writes wait for room in the log.
//!
//! **Invariant: the commands of a client keep their order, and so do the subscriptions of all
//! clients. No command passes one of the engine itself.**

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Item, Queue};
use crate::command::Scope;
use crate::session::ENGINE;
use crate::time::{Instant, Span};

/// The pause after a sort, for each command. It keeps sorting below a tenth of the CPU time.
const PAUSE_A_COMMAND: Span = Span(2_000);

impl Queue {
    /// Sorts the commands that no leader can have taken by their rounds. In each round a client has
    /// one costly write, and its cheap commands up to the next. Those before its first go at once.
    /// Returns whether the order has changed.
    pub(in crate::replica::forwarding) fn give_turns(&mut self, now: Instant) -> bool {
        if now < self.sorted_until {
            return false;
        }
        let free = self.items.range((self.reached - self.first) as usize..);
        self.sorted_until = now.plus(Span(PAUSE_A_COMMAND.0 * free.len() as u64));
        let mut clients = BTreeMap::new();
        let mut subscribers = 0;
        let round_of = |item: &Item| {
            let client = item.origin.client().filter(|(_, id, _)| *id != ENGINE);
            let Some(client) = client else { return 0 };
            let round = clients.entry(client).or_insert(0);
            *round += usize::from(item.spec.rereads);
            if matches!(item.spec.scope, Scope::Subscribe(_)) {
                subscribers = subscribers.max(*round);
                *round = subscribers;
            }
            *round
        };
        let rounds: Vec<usize> = free.map(round_of).collect();
        self.sort_free(&rounds)
    }

    /// Moves the writes of woken clients before all other commands that no leader can have taken.
    /// Such a client has no earlier command here. Returns whether the order has changed.
    pub(in crate::replica::forwarding) fn advance_woken(&mut self) -> bool {
        let free = self.items.range((self.reached - self.first) as usize..);
        let ranks: Vec<usize> = free.map(|item| (!item.spec.waits_for_element()).into()).collect();
        self.sort_free(&ranks)
    }

    /// Sorts those commands by a rank for each. Equal ranks keep their order.
    fn sort_free(&mut self, ranks: &[usize]) -> bool {
        let start = (self.reached - self.first) as usize;
        // A reply to a command that is done may come twice, so no other one may get its id.
        if ranks.is_sorted() || self.items.range(start..).any(|item| item.done) {
            return false;
        }
        let mut free: Vec<_> = ranks.iter().zip(self.items.drain(start..)).collect();
        assert!(free.iter().all(|(_, item)| item.number.is_none()), "numbers rise along the queue");
        free.sort_by_cached_key(|(rank, _)| **rank);
        self.items.extend(free.into_iter().map(|(_, item)| item));
        self.unsettled = self.unsettled.min(self.reached);
        self.overdue = self.overdue.min(self.reached);
        true
    }
}
