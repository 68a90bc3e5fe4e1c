//! Keeps the indexes of a replica's store up to date, within the turn and the memory of the node.
//!
//! **Invariant: a replica applies nothing while keys from an earlier turn wait for its indexes.**
//! So the noted keys are those of one turn, and a query never waits for later writes.
//!
//! **Invariant: no entry waits for more than one key of a scan, or for memory.** An index that does
//! not fit is emptied, and the keys are served as before.

use alloc::boxed::Box;

use crate::command::SEARCH_STEPS_AN_ITEM;
use crate::config::planted;
use crate::context::{Context, Done};
use crate::outputs::Work;
use crate::replica::Replica;
use crate::store::{IndexState, Store, Upkeep};
use crate::time::{Instant, Span};

/// Scans wait this long for memory, which eviction may free. Writes may be refused meanwhile.
const MEMORY_PATIENCE: Span = Span::millis(1_000);
/// How often a scan that waits looks at the memory.
const LOOK_EVERY: Span = Span::millis(5);
/// The time between two tries of an index that has not fitted.
const RETRY_EVERY: Span = Span::millis(10_000);

/// When the indexes of one replica get memory.
#[derive(Debug, Default)]
pub(super) struct Indexing {
    /// Since when scans have found the node full.
    stalled_since: Option<Instant>,
    /// When to try the starved indexes again.
    retry_at: Option<Instant>,
}

impl Indexing {
    /// Empties or resumes indexes, as the memory of the node demands. Returns whether scans go on.
    fn review_memory(&mut self, store: &mut Store, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let room = context.peers.rooms.storable.unwrap_or(u64::MAX);
        let is_stalled = room == 0 && store.has_index_in(IndexState::Building);
        self.stalled_since = is_stalled.then(|| self.stalled_since.unwrap_or(now));
        if self.stalled_since.take_if(|since| now.since(*since) >= MEMORY_PATIENCE).is_some() {
            store.starve_indexes(IndexState::Building);
        }
        if room == 0 && context.books.heap().is_critical() {
            store.starve_indexes(IndexState::Building);
            store.starve_indexes(IndexState::Ready);
        }
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            store.resume_indexes(room);
        }
        if store.has_index_in(IndexState::OutOfMemory) {
            self.retry_at.get_or_insert(now.plus(RETRY_EVERY));
        }
        room > 0
    }
}

impl Replica {
    /// Does the work of this turn, after its entries are applied.
    #[inline(never)]
    pub(super) fn keep_indexes(&mut self, context: &mut Context<'_>) {
        let store = &mut self.base.store;
        if store.has_open_journal() {
            return;
        }
        let may_scan = self.indexing.review_memory(store, context);
        let upkeep = upkeep(context);
        // All replicas of a node scan at the same time, after a start or FT.CREATE.
        let scan_steps =
            if may_scan { upkeep.drain_steps.div_ceil(self.memory.portion.replicas) } else { 0 };
        store.keep_indexes(Upkeep { scan_steps, ..upkeep });
        if let Some(retired) = store.take_retired_indexes() {
            free_apart(retired, context);
        }
        // The position counts a write outside of turns as done, but the keys do not have it yet.
        if !self.long_commands.has_write() && !self.scripts.has_write() {
            self.look_up(self.position(), context);
        }
    }

    /// A query is about to read the indexes. Returns whether they have all applied writes.
    #[cold]
    pub(super) fn prepare_query(&mut self, context: &Context<'_>) -> bool {
        let store = &mut self.base.store;
        if planted!(QueryPassesNotedKeys, context.flaw) {
            return true;
        }
        let may_drain = !store.has_index_backlog() && !store.has_open_journal();
        if may_drain && !store.are_indexes_current() {
            store.keep_indexes(upkeep(context));
        }
        store.are_indexes_current()
    }

    /// When the indexes need a turn even if nothing arrives.
    #[inline(never)]
    pub(super) fn indexing_deadline(&self, context: &Context<'_>) -> Option<Instant> {
        let store = &self.base.store;
        let now = context.now.mono;
        let next_turn = Instant(now.0 + 1);
        if store.has_open_journal() {
            // Its write has the next turn.
            None
        } else if !store.are_indexes_current() {
            Some(next_turn)
        } else if store.has_index_in(IndexState::Building) {
            Some(self.indexing.stalled_since.map_or(next_turn, |_| now.plus(LOOK_EVERY)))
        } else {
            self.indexing.retry_at.map(|at| at.max(next_turn))
        }
    }

    /// Whether it would keep queries waiting if it led now.
    pub(crate) fn builds_index(&self) -> bool {
        self.base.store.has_search_index_in(IndexState::Building)
    }
}

/// The work of one turn, without scans.
fn upkeep(context: &Context<'_>) -> Upkeep {
    Upkeep {
        drain_steps: (context.config.limits.steps as u64).saturating_mul(SEARCH_STEPS_AN_ITEM),
        scan_steps: 0,
        ordered: context.ordered_keyspaces,
        flaw: context.flaw,
    }
}

/// Lets another thread free indexes, which share pages with the store.
fn free_apart(retired: Box<dyn core::any::Any + Send>, context: &mut Context<'_>) {
    context.out.work.push(Work::sharing(move |held| {
        match held {
            Some(held) => held.push(retired),
            None => drop(retired),
        }
        Done::Freed
    }));
}
