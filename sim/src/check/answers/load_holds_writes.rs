//! **`LoadHoldsWrites`**: while the leader of a partition scans for an index that was complete
//! before its process started, no client can write, and FT.INFO reports no count of that index.
//!
//! A command counts only if the scan has gone on all the time since it was sent.
//!
//! Finds: `WritePassesIndexLoad`, `OldIndexSeemsNew`.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::store::IndexState;
use driftless_core::{Keyspace, PartitionId, ReplicaView, Role};

use crate::queue::Time;

/// The name in violations.
pub(crate) const NAME: &str = "LoadHoldsWrites";

/// The indexes that replicas build again.
#[derive(Debug, Default)]
pub(crate) struct Loads {
    /// When each index was first complete in some replica.
    complete: BTreeMap<(PartitionId, Vec<u8>), Time>,
    /// By node.
    replicas: BTreeMap<(usize, PartitionId), Load>,
    /// When a replica was last seen that may hold writes back.
    last_hold: Option<Time>,
}

/// One replica, since the start of its process.
#[derive(Debug, Default)]
struct Load {
    started: Time,
    /// Once it has caught up: its old indexes that are incomplete, and the digest of its catalog.
    old: Option<(BTreeSet<Vec<u8>>, u128)>,
    /// Since when it leads with such an index.
    leads_since: Option<Time>,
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
        view: &ReplicaView<'_>,
        are_loads_reported: bool,
        now: Time,
    ) {
        let id = view.partition;
        let store = view.store();
        let names = |state| store.indexes().filter(move |it| it.state == state).map(|it| it.name);
        for name in names(IndexState::Ready) {
            self.complete.entry((id, name.to_vec())).or_insert(now);
        }
        let load = self.replicas.entry((node, id)).or_default();
        if load.started != started {
            *load = Load { started, ..Load::default() };
        }
        let catalog = store.digest_of(Keyspace::SCRIPTS);
        let building: BTreeSet<_> = names(IndexState::Building).map(<[u8]>::to_vec).collect();
        // Before it has a leader, a replica applies entries of its old term.
        let has_caught_up = view.has_caught_up() && view.leader.is_some();
        if names(IndexState::OutOfMemory).next().is_some() {
            load.old = Some((BTreeSet::new(), catalog));
        } else if has_caught_up && load.old.is_none() {
            let was_complete = |name: &&Vec<u8>| {
                self.complete.get(&(id, (*name).clone())).is_some_and(|at| *at < started)
            };
            load.old = Some((building.iter().filter(was_complete).cloned().collect(), catalog));
        }
        if let Some((old, known)) = &mut load.old {
            old.retain(|name| building.contains(name) && *known == catalog);
        }
        let leads = view.role == Role::Leader;
        let scans = leads && load.old.as_ref().is_some_and(|(old, _)| !old.is_empty());
        load.leads_since = scans.then(|| load.leads_since.unwrap_or(now));

        let is_behind = !building.is_empty() || !view.has_caught_up();
        let may_hold = is_behind && (leads || view.leader.is_none() || !are_loads_reported);
        if std::mem::replace(&mut load.may_hold, may_hold) || may_hold {
            self.last_hold = Some(now);
        }
    }

    /// The leaders that scanned when they were last seen.
    pub(crate) fn scans(&self) -> impl Iterator<Item = Scan<'_>> {
        self.replicas.iter().filter_map(|(&(node, partition), load)| {
            let (names, _) = load.old.as_ref()?;
            Some(Scan { node, partition, since: load.leads_since?, names })
        })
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
