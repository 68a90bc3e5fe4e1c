//! When things last happened to replicas that can explain an error.

use std::collections::BTreeMap;

use driftless_core::store::Version;
use driftless_core::{Engine, Index, NodeId, PartitionId, ReplicaView, Role, Span, Term};

use crate::check::Moment;
use crate::check::as_modelled::LockSet;

/// A leader that needs longer to apply an entry is stalled.
const APPLIES_MS: u64 = 60;

/// The incidents of one run.
#[derive(Debug, Default)]
pub(crate) struct Incidents {
    partitions: BTreeMap<PartitionId, Partition>,
    /// By node and engine.
    engines: BTreeMap<(usize, usize), EngineState>,
}

#[derive(Debug, Default)]
struct Partition {
    pace: Pace,
    /// When a replica was last known to be corrupt.
    corrupt: Moment,
    /// When a leader last had a seal, and whether it still has.
    sealed: (Moment, bool),
    /// Whether its leader has sent `TimeoutNow`, and when that was last seen. It then serves
    /// nobody.
    is_handed_over: bool,
    handed_over: Moment,
    /// The latest term with a leader.
    term: Term,
    /// The last entry that its leader has applied.
    applied: Index,
    /// The locks at its leader, and when they were first seen there.
    locks: Option<(Version, Moment)>,
    /// The write of the latest locks that a leader has applied.
    last_locks: Option<Version>,
    /// The end of that log at some moment, until it is applied.
    end: Option<(Index, Moment)>,
    /// The present locks, or the next ones, have entered the log after this.
    free: Moment,
    /// When it has last been held up by the same locks for a whole timeout.
    stuck: Moment,
    /// Since when its leader has spared a full disk.
    spares_since: Option<Moment>,
    long_sparing: Option<LongSparing>,
}

/// A leader that has spared full disks for a whole timeout.
#[derive(Debug)]
pub(crate) struct LongSparing {
    pub(crate) leader: NodeId,
    pub(crate) spared: Vec<NodeId>,
    /// When it was last seen to do so.
    pub(crate) until: Moment,
}

#[derive(Debug, Default)]
struct EngineState {
    first: Option<PartitionId>,
    /// When its ring last replaced the partitions.
    switched: Moment,
    /// Since when its ring has paused commands for a cutover.
    paused: Option<Moment>,
    /// When that pause has last been older than the timeout.
    stuck_cutover: Option<Moment>,
    /// The last applied entry of each log, and whether others follow.
    ends: BTreeMap<PartitionId, (Index, bool)>,
    /// When one of these logs was last deleted, or replaced before its end was known to count.
    log_lost: Moment,
}

impl Incidents {
    /// An engine has finished a turn.
    pub(crate) fn after_turn(
        &mut self,
        at: Moment,
        place: (usize, usize),
        engine: &Engine,
        request_timeout: Span,
    ) {
        let own = self.engines.entry(place).or_default();
        let first = engine.ring().partitioning().first();
        if own.first.replace(first).is_some_and(|before| before != first) {
            own.switched = at;
        }
        own.paused = engine.ring().pause().map(|_| own.paused.unwrap_or(at));
        if own.paused.is_some_and(|since| at.0 - since.0 >= request_timeout.0 * 2 / 3) {
            own.stuck_cutover = Some(at);
        }
        for &id in engine.finished() {
            let Some(view) = engine.view(id) else {
                own.ends.remove(&id).inspect(|_| own.log_lost = at);
                continue;
            };
            let before = own.ends.insert(id, (view.applied, view.applied < view.last));
            if before.is_some_and(|(applied, open)| open && view.before > applied)
                && view.role != Role::Leader
            {
                own.log_lost = at;
            }
            self.partitions.entry(id).or_default().follow(at, &view, request_timeout);
        }
    }

    /// When a partition last had no leader, or one that could not serve.
    pub(crate) fn stalled(&self, id: PartitionId, now: Moment) -> Moment {
        let of = |it: &Partition| {
            let handed_over = if it.is_handed_over { now } else { it.handed_over };
            it.pace.stalled(now).max(it.stuck).max(it.sealed_until(now)).max(handed_over)
        };
        self.partitions.get(&id).map_or(now, of)
    }

    /// When a leader last had a seal. A resharding seals all partitions together.
    pub(crate) fn sealed(&self) -> Moment {
        self.partitions.values().map(|it| it.sealed.0).max().unwrap_or_default()
    }

    /// When the locks of a partition have last been older than the timeout.
    pub(crate) fn stuck(&self, id: PartitionId) -> Option<Moment> {
        self.partitions.get(&id).map(|it| it.stuck)
    }

    /// The latest such leader of a partition.
    pub(crate) fn long_sparing(&self, id: PartitionId) -> Option<&LongSparing> {
        self.partitions.get(&id)?.long_sparing.as_ref()
    }

    /// When a replica of a partition was last known to be corrupt.
    pub(crate) fn corrupt(&self, id: PartitionId) -> Option<Moment> {
        self.partitions.get(&id).map(|it| it.corrupt)
    }

    /// When a node has last been in a cutover for longer than the timeout.
    pub(crate) fn stuck_cutover(&self, node: usize) -> Option<Moment> {
        self.latest(node, |it| it.stuck_cutover)
    }

    /// When an engine of a node last went over to new partitions. It is `now` while one has not.
    pub(crate) fn switched(&self, node: usize, first: PartitionId, now: Moment) -> Moment {
        self.latest(node, |it| if it.first == Some(first) { it.switched } else { now })
    }

    /// When a node has last lost entries that it had not applied.
    pub(crate) fn log_lost(&self, node: usize) -> Moment {
        self.latest(node, |it| it.log_lost)
    }

    fn latest<T: Default + Ord>(&self, node: usize, of: impl Fn(&EngineState) -> T) -> T {
        self.engines.range((node, 0)..(node + 1, 0)).map(|(_, it)| of(it)).max().unwrap_or_default()
    }
}

impl Partition {
    fn follow(&mut self, at: Moment, view: &ReplicaView<'_>, request_timeout: Span) {
        self.pace.follow(at, view);
        self.corrupt = if view.corrupt { at } else { self.corrupt };
        let store = view.store();
        // Clocks may run fast by a third.
        let is_overdue = at.0 - self.free.0 >= request_timeout.0 * 2 / 3;
        if view.role != Role::Leader && !store.is_sealed() {
            // While a long write holds the leader up, only followers show the locks behind it.
            if is_overdue && view.applied >= self.applied && store.has_locks() {
                self.stuck = at;
            }
            return;
        }
        if store.is_sealed() || self.sealed.1 {
            self.sealed = (at, store.is_sealed());
        }
        let locks = store.get(LockSet::KEY).map(|value| value.version);
        // Locks age from their proposal on. If their commit is late, they end in the same turn.
        let last_locks = store.get(LockSet::LAST_BATCH).map(|value| value.version);
        let has_locked = last_locks > self.last_locks;
        self.last_locks = self.last_locks.max(last_locks);
        if is_overdue && (has_locked || locks.is_some() || self.locks.is_some()) {
            self.stuck = at;
        }
        // A leader that has missed its successor may lack locks that still stand.
        if view.term < self.term {
            return;
        }
        if view.role == Role::Leader {
            self.term = view.term;
            self.applied = view.applied;
            if core::mem::replace(&mut self.is_handed_over, view.has_ordered()) {
                self.handed_over = at;
            }
            self.follow_sparing(at, view, request_timeout);
        }
        if let Some((_, since)) = self.locks.take_if(|(version, _)| Some(*version) != locks) {
            self.free = since;
        }
        self.locks = self.locks.or(locks.map(|version| (version, at)));
        if locks.is_none() && self.end.is_none_or(|(index, _)| index <= view.applied) {
            self.free = self.end.map_or(at, |(_, since)| since);
            self.end = (view.applied < view.last).then_some((view.last, at));
        }
    }

    fn follow_sparing(&mut self, at: Moment, view: &ReplicaView<'_>, request_timeout: Span) {
        self.spares_since = view.spared().next().map(|_| self.spares_since.unwrap_or(at));
        let is_long =
            self.spares_since.is_some_and(|since| at.0 - since.0 >= request_timeout.0 * 2 / 3);
        if let Some(leader) = view.leader.filter(|_| is_long) {
            let spared = view.spared().collect();
            self.long_sparing = Some(LongSparing { leader, spared, until: at });
        }
    }

    fn sealed_until(&self, now: Moment) -> Moment {
        if self.sealed.1 { now } else { self.sealed.0 }
    }
}

/// Watches whether the replicas of a partition follow one leader that keeps up with its log.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    leader: (Term, Option<NodeId>),
    /// An entry that the leader has yet to apply, and since when.
    due: Option<(Index, Moment)>,
    stalled: Moment,
}

impl Pace {
    pub(crate) fn follow(&mut self, at: Moment, view: &ReplicaView<'_>) {
        let leader = (view.term, view.leader);
        if leader != self.leader || view.leader.is_none() || view.corrupt {
            *self = Self { leader, due: None, stalled: at };
        }
        if view.role == Role::Leader && self.due.is_none_or(|(index, _)| index <= view.applied) {
            self.stalled = self.stalled(at);
            self.due = (view.applied < view.last).then_some((view.last, at));
        }
    }

    pub(crate) fn stalled(&self, now: Moment) -> Moment {
        let is_late = self.due.is_some_and(|(_, since)| since.plus_ms(APPLIES_MS) < now);
        if is_late { now } else { self.stalled }
    }
}
