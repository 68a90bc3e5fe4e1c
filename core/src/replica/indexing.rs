//! Keeps the indexes of a replica's store up to date, within the turn and the memory of the node.
//!
//! **Invariant: a replica applies nothing while keys from an earlier turn wait for its indexes.**
//! So the noted keys are those of one turn, and a query never waits for later writes.
//!
//! **Invariant: no entry waits for more than one key of a scan, or for memory.** An index that does
//! not fit is emptied, and the keys are served as before.
//!
//! After a start or a snapshot, a replica *loads* the indexes that the cluster had. The engine
//! holds writes back while queries wait for that.
//!
//! **Invariant: a load gives up only where a complete index would be emptied.** So an index that a
//! node has held fits again.

use alloc::boxed::Box;

use crate::command::{self, SEARCH_STEPS_AN_ITEM};
use crate::context::{Context, Done};
use crate::entry::Operations;
use crate::ids::{Index, Term};
use crate::outputs::Work;
use crate::replica::{Base, Replica};
use crate::store::{INDEXES, IndexState, Store, Upkeep};
use crate::time::{Instant, Span};

/// Scans wait this long for memory, which eviction may free. Writes may be refused meanwhile.
const MEMORY_TIMEOUT: Span = Span::millis(1_000);
/// How often a scan that waits looks at the memory.
const LOOK_EVERY: Span = Span::millis(5);
/// The time between two tries of an index that has not fitted.
const RETRY_EVERY: Span = Span::millis(10_000);
/// Bytes of a batch that are searched for an FT.CREATE. The search copies them.
const SEARCHED_BYTES: usize = 4 << 20;

/// When the indexes of one replica get memory.
#[derive(Debug, Default)]
pub(super) struct Indexing {
    /// Since when scans have found the node full.
    stalled_since: Option<Instant>,
    /// When to try the starved indexes again.
    retry_at: Option<Instant>,
    /// Whether entries from before the start are unapplied, and an index waits for them.
    awaits_replay: bool,
    /// Whether they are being applied, or may be soon.
    is_replaying: bool,
    /// The last entry that was searched for an FT.CREATE, and whether one was found.
    searched: Index,
    has_logged_index: bool,
    operations: Option<Operations>,
    /// A term, and until when a commit in it is expected.
    awaited: Option<(Term, Instant)>,
    /// No further handover begins before this time.
    hands_over_at: Instant,
}

impl Indexing {
    /// Empties or resumes indexes, as the memory of the node demands. Returns whether scans go on.
    fn review_memory(&mut self, store: &mut Store, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let headroom = context.peers.headrooms.storable.unwrap_or(u64::MAX);
        let may_scan = headroom > 0 || store.has_loading_index();
        let is_stalled = !may_scan && store.has_index_in(IndexState::Building);
        self.stalled_since = is_stalled.then(|| self.stalled_since.unwrap_or(now));
        if self.stalled_since.take_if(|since| now.since(*since) >= MEMORY_TIMEOUT).is_some() {
            store.starve_indexes(IndexState::Building);
        }
        if headroom == 0 && context.accounts.heap().is_critical() {
            store.starve_indexes(IndexState::Building);
            store.starve_indexes(IndexState::Ready);
        }
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            store.resume_indexes(headroom);
        }
        if store.has_index_in(IndexState::OutOfMemory) {
            self.retry_at.get_or_insert(now.plus(RETRY_EVERY));
        }
        may_scan
    }

    /// Whether the keys have an index, or an unapplied entry defines one.
    fn expects_index(&mut self, base: &Base, settled: Index) -> bool {
        let log = &base.raft().log;
        let operations = self.operations.get_or_insert_with(|| Operations::within(SEARCHED_BYTES));
        let has_index = |index| {
            let batch = log.entry(index).and_then(|(_, bytes)| operations.of(bytes));
            batch.is_some_and(|(_, mut all)| all.any(|it| command::changes_indexes(it.bytes)))
        };
        let mut unseen = (self.searched.max(settled).next().0..=log.last().0).map(Index);
        self.searched = log.last();
        let has_catalog = base.store.get(INDEXES).is_some();
        self.has_logged_index = self.has_logged_index || !has_catalog && unseen.any(has_index);
        has_catalog || self.has_logged_index
    }

    /// Whether entries are being applied, or may be soon. Without a majority, nothing loads.
    fn expects_commit(&mut self, base: &Base, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let term = base.raft().term();
        self.awaited.take_if(|(awaited, _)| *awaited != term);
        let until = now.plus(context.config.timing.request_timeout);
        let (_, until) = *self.awaited.get_or_insert((term, until));
        now < until || base.applied() < base.raft().commit()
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
        self.indexing.is_replaying || self.base.store.has_search_index_in(IndexState::Building)
    }

    /// Whether it has yet to complete an index that the cluster had before this store.
    pub(crate) fn loads_index(&self) -> bool {
        self.indexing.is_replaying || self.base.store.has_loading_index()
    }

    /// Notices how far the load is.
    pub(crate) fn review_load(&mut self, context: &Context<'_>) {
        let (settled, _) = self.settled();
        let Self { base, indexing, lag, .. } = self;
        let raft = base.raft();
        // An entry of this term may be old too, if the replica was down for long.
        let is_current = raft.leads() || lag.is_close(context.now.mono);
        if is_current && raft.log.term(base.applied()) == Some(raft.term()) {
            base.store.note_caught_up();
            indexing.has_logged_index = false;
            indexing.operations = None;
        }
        let is_behind = !base.store.has_met_old_indexes();
        let expects_commit = is_behind && indexing.expects_commit(base, context);
        indexing.awaits_replay = is_behind && indexing.expects_index(base, settled);
        indexing.is_replaying = indexing.awaits_replay && expects_commit;
    }

    /// Whether the next term would make it load an index.
    pub(crate) fn awaits_replay(&self) -> bool {
        self.indexing.awaits_replay
    }

    /// A leader that scans for a load gives way to a voter that can answer. Returns whether it has
    /// begun to.
    pub(crate) fn hand_over_load(&mut self, context: &mut Context<'_>) -> bool {
        let now = context.now.mono;
        let scans = self.base.raft().leads() && self.base.store.has_loading_index();
        if !scans || now < self.indexing.hands_over_at {
            return false;
        }
        let mut voters = self.base.raft().config().voters.clone();
        voters.retain(|node| context.peers.peer(*node).is_some_and(|peer| !peer.builds_index));
        let has_begun = voters.into_iter().any(|node| self.hand_back(node, context));
        if has_begun {
            self.indexing.hands_over_at = now.plus(context.config.timing.request_timeout);
        }
        has_begun
    }
}

/// The work of one turn, without scans.
fn upkeep(context: &Context<'_>) -> Upkeep {
    Upkeep {
        drain_steps: (context.config.limits.steps as u64).saturating_mul(SEARCH_STEPS_AN_ITEM),
        scan_steps: 0,
        ordered: context.config.ordered_keyspaces,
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
