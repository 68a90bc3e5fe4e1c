//! Wakes consumers that wait with CLAIM. No write tells when an entry has been idle long enough, so
//! the leader *looks* at the pending entries: after a write of the stream, and when one is due.
//!
//! **Invariant: while such a consumer waits for a pending entry, a look at its stream is planned.**

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::wake::live_stream;
use super::{Blocked, TIMEOUT, Waiter};
use crate::command::{Awaited, count_pending, longest_idle};
use crate::context::Context;
use crate::ids::{Key, Keyspace};
use crate::replica::base::Base;
use crate::time::{Instant, Span};

/// A look follows a write after this time for each pending entry, so that many writes share it.
const DELAY_AN_ENTRY: Span = Span(10_000);
/// More pending entries would hold up the turn. Then a consumer looks itself, by a long command.
const MAX_VISITED: usize = 20_000;
/// A planned look outlives its consumers by at most this time.
const LONGEST_PAUSE_MS: u64 = 1_000;

type Name = (Keyspace, Vec<u8>);

/// The next look at each stream.
#[derive(Debug, Default)]
pub(super) struct Looks {
    by_name: BTreeMap<Name, Instant>,
    by_time: BTreeSet<(Instant, Name)>,
}

impl Looks {
    pub(super) fn next(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Plans a look, unless an earlier one is planned.
    fn plan(&mut self, key: Key<'_>, at: Instant) {
        let name = (key.keyspace, key.name.to_vec());
        let planned = self.by_name.entry(name.clone()).or_insert(at);
        self.by_time.remove(&(*planned, name.clone()));
        *planned = at.min(*planned);
        self.by_time.insert((*planned, name));
    }

    fn take_due(&mut self, now: Instant) -> Option<Name> {
        self.next().filter(|at| *at <= now)?;
        let (_, name) = self.by_time.pop_first()?;
        self.by_name.remove(&name);
        Some(name)
    }
}

/// A consumer that waits with CLAIM.
#[derive(Clone, Copy, Debug)]
struct Claimer {
    waiter: Waiter,
    min_idle: u64,
}

impl Blocked {
    /// By group: the consumer that asks for the shortest idle time, and has waited longest.
    fn claimers(&self, key: Key<'_>) -> BTreeMap<Vec<u8>, Claimer> {
        let mut first = BTreeMap::<_, Claimer>::new();
        for &(_, waiter) in self.queue(key).into_iter().flat_map(|queue| &queue.readers) {
            if let Some(Awaited::Unread { ref group, min_idle: Some(min_idle), .. }) =
                self.waits[&waiter].entries
                && first.get(group).is_none_or(|other| min_idle < other.min_idle)
            {
                first.insert(group.clone(), Claimer { waiter, min_idle });
            }
        }
        first
    }

    /// A stream or its readers have changed.
    pub(super) fn plan_look(&mut self, base: &Base, key: Key<'_>, context: &Context<'_>) {
        let Some(stream) = live_stream(base, key, context) else { return };
        let groups = self.claimers(key).into_keys();
        let pending: u64 = groups.map(|group| count_pending(stream, &group) as u64).sum();
        if pending > 0 {
            self.looks.plan(key, context.now.mono.plus(Span(pending * DELAY_AN_ENTRY.0)));
        }
    }

    /// Takes the looks that are due. Each wakes at most one consumer of a group, whose write leads
    /// to the next look.
    pub(super) fn serve_claimers(&mut self, base: &Base, context: &mut Context<'_>) {
        let now = context.now.mono;
        while let Some((keyspace, name)) = self.looks.take_due(now) {
            let key = Key { keyspace, name: &name };
            for (group, Claimer { waiter, min_idle }) in self.claimers(key) {
                let Some(stream) = live_stream(base, key, context) else { break };
                let left_ms = if count_pending(stream, &group) > MAX_VISITED {
                    Some(0)
                } else {
                    longest_idle(stream, &group, base.clock(context))
                        .map(|idle| min_idle.saturating_sub(idle))
                };
                match left_ms {
                    None => {}
                    Some(0) => {
                        self.remove(waiter);
                        self.tell(base.id, waiter, context);
                        // If it does not come, its entries go to the next one.
                        self.told.push_back((now.plus(TIMEOUT), name.clone()));
                    }
                    Some(left) => {
                        let pause = Span::millis(left.min(LONGEST_PAUSE_MS));
                        self.looks.plan(key, now.plus(pause));
                    }
                }
            }
        }
    }
}
