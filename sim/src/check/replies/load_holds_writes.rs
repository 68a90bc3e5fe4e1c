//! **`LoadHoldsWrites`**: while the leader of a partition scans for an index that was complete
//! before its process started, no client can write, and FT.INFO reports no count of that index.
//!
//! The model says which indexes exist, also before the leader has applied their definitions.
//! A command counts only if the scan has gone on all the time since it was sent.
//!
//! Finds: `WritePassesIndexLoad`, `OldIndexSeemsNew`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use driftless_core::store::IndexState;
use driftless_core::{PartitionId, ReplicaView, Role};

use crate::check::model::database::indexes::place_of;
use crate::check::model::database::{Bytes, Database, Item};
use crate::hardware::queue::{MS, Time};

/// The name in violations.
pub(crate) const NAME: &str = "LoadHoldsWrites";

/// A leader that commits nothing ends its hold after a while, so a scan counts from at most this
/// long before its first commit.
const BEFORE_COMMIT: Time = 200 * MS;

/// The indexes that replicas build again.
#[derive(Debug, Default)]
pub(crate) struct Loads {
    /// When each index was first complete at a leader, and its definition in the model.
    complete: BTreeMap<(PartitionId, Bytes), (Time, Rc<Item>)>,
    /// By node.
    replicas: BTreeMap<(usize, PartitionId), Load>,
    /// When a replica was last seen that may hold writes back.
    last_hold: Option<Time>,
}

/// One replica, since the start of its process.
#[derive(Debug, Default)]
struct Load {
    started: Time,
    /// The indexes that it has completed, and whether any has not fitted.
    completed: BTreeSet<Bytes>,
    has_starved: bool,
    /// The old indexes that it has not completed.
    old: BTreeSet<Bytes>,
    has_caught_up: bool,
    /// Since when it leads with such an index.
    leads_since: Option<Time>,
    /// Until then it holds writes back even without a commit in its term.
    holds_until: Time,
    may_hold: bool,
}

/// A leader that scans for old indexes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scan<'a> {
    pub(crate) node: usize,
    pub(crate) partition: PartitionId,
    pub(crate) since: Time,
    names: &'a BTreeSet<Vec<u8>>,
}

impl Loads {
    /// A replica has finished a turn. Unless `are_loads_reported`, followers hold writes back too.
    pub(crate) fn note(
        &mut self,
        (node, started): (usize, Time),
        (view, committed): (&ReplicaView<'_>, Option<&Database>),
        are_loads_reported: bool,
        now: Time,
    ) {
        let id = view.partition;
        let store = view.store();
        let names = |state| store.indexes().filter(move |it| it.state == state).map(|it| it.name);
        let leads = view.role == Role::Leader;
        // An index that is created again has another item.
        let defined = |name: &[u8]| committed?.get(&place_of(name));
        self.complete.retain(|(of, name), (_, item)| {
            *of != id || defined(name).is_some_and(|it| Rc::ptr_eq(it, item))
        });
        let load = self.replicas.entry((node, id)).or_default();
        if load.started != started {
            *load = Load { started, ..Load::default() };
        }
        for name in names(IndexState::Ready) {
            load.completed.insert(name.to_vec());
            if let Some(item) = defined(name).filter(|_| leads) {
                self.complete.entry((id, name.to_vec())).or_insert_with(|| (now, item.clone()));
            }
        }
        load.has_starved |= names(IndexState::OutOfMemory).next().is_some();
        let old = self.complete.iter().filter(|((of, _), (at, _))| *of == id && *at < started);
        load.old = old
            .map(|((_, name), _)| name)
            .filter(|it| !load.completed.contains(*it))
            .cloned()
            .collect();
        let since =
            load.leads_since.filter(|since| load.has_caught_up || now < since + BEFORE_COMMIT);
        let scans = leads && !load.has_starved && !load.old.is_empty();
        if load.leads_since.is_none() {
            load.holds_until = now + BEFORE_COMMIT;
        }
        load.leads_since = scans.then(|| since.unwrap_or(now));
        load.has_caught_up = view.has_caught_up();

        let is_behind = names(IndexState::Building).next().is_some() || !view.has_caught_up();
        let may_hold = is_behind && (leads || view.leader.is_none() || !are_loads_reported);
        if std::mem::replace(&mut load.may_hold, may_hold) || may_hold {
            self.last_hold = Some(now);
        }
    }

    /// The leaders that scanned when they were last seen.
    pub(crate) fn scans(&self, now: Time) -> impl Iterator<Item = Scan<'_>> {
        let holds = move |load: &Load| load.has_caught_up || now < load.holds_until;
        self.replicas.iter().filter(move |(_, load)| holds(load)).filter_map(
            |(&(node, partition), load)| {
                Some(Scan { node, partition, since: load.leads_since?, names: &load.old })
            },
        )
    }

    /// Whether any replica may have been a cause of `LOADING` since then.
    pub(crate) fn may_have_held(&self, since: Time) -> bool {
        self.last_hold >= Some(since) || self.replicas.values().any(|load| load.may_hold)
    }
}

impl Scan<'_> {
    /// Whether a reply to FT.INFO is about one of its indexes.
    pub(crate) fn is_described_by(&self, reply: &[u8]) -> bool {
        let name = reply.split(|byte| *byte == b'\n').nth(3).unwrap_or_default();
        self.names.contains(name.trim_ascii_end())
    }
}
