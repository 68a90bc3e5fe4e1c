//! **`FromOneReplica`**: a read shows a key as some replica had it while the client waited, with
//! the TTL that the wall clock of that replica left. A backup has all keys of a partition from one
//! filled replica, each with the value and the deadlines of some moment of the backup.
//!
//! Finds: `EventualClockCoarse`, `BackupSkipsEventual`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use driftless_core::placement::KeyspaceSet;
use driftless_core::store::Store;
use driftless_core::{Key, WallTime};

use super::EventualCheckers;
use super::ledger::{Place, Written};
use super::partition::Partition;
use super::replica::{Replica, State};
use super::shown::{Described, Shown};
use crate::check::timers::MISSING;
use crate::check::{Moment, Reply};
use crate::excuse::Excuse;
use crate::rare::Rare;

/// The name in violations.
const NAME: &str = "FromOneReplica";

/// The only key that memory corruption hits.
const CORRUPTIBLE: &[u8] = b"w";

/// The eventual keys in the pages of a backup so far.
#[derive(Debug)]
pub(crate) struct EventualBackup {
    /// Those that its engine knew to be eventual when it began.
    keyspaces: KeyspaceSet,
    keys: BTreeMap<Place, Shown>,
}

impl EventualBackup {
    pub(crate) fn new(keyspaces: KeyspaceSet) -> Self {
        Self { keyspaces, keys: BTreeMap::new() }
    }

    /// Some pages have this key.
    pub(crate) fn add(&mut self, pages: &Store, key: Key<'_>) {
        if self.keyspaces.has(key.keyspace) {
            let shown = Shown::in_view(pages, key, WallTime(0));
            self.keys.extend(shown.map(|shown| (Place::of_key(key), shown)));
        }
    }
}

impl EventualCheckers {
    /// Judges the reply to `GET` or `PTTL`.
    pub(super) fn check_read(&mut self, place: &Place, sent: Moment, reply: &Reply) {
        for id in self.partitions_of(place) {
            let partition = &self.partitions[&id];
            let mut pasts =
                partition.replicas.iter().map(|replica| Past { partition, replica, since: sent });
            let explains = |past: Past<'_>| {
                let clock = self.walls.shown_by(past.replica.node, (sent, self.found.at));
                clock.is_some_and(|clock| past.values(place).any(|it| fits(reply, it, &clock)))
            };
            if !pasts.clone().any(explains)
                && !Excuse::KeyInFlux.count_if(pasts.any(|past| past.is_in_flux(place)))
            {
                let name = show_name(place);
                let reply = reply.show();
                let what = || format!("a read of `{name}` gets {reply}, which no replica has had");
                self.found.report(NAME, what);
            }
        }
    }

    /// Judges a backup after its last page.
    pub(crate) fn backed_up(&mut self, at: Moment, begun: Moment, backup: &EventualBackup) {
        self.found.at = at;
        Rare::EventualBackupCompared.count_if(!backup.keys.is_empty());
        for partition in self.partitions.values() {
            let written = partition.ledger.keys().filter(|it| backup.keyspaces.has(it.keyspace));
            let saved = backup.keys.keys().filter(|it| self.partitions_of(it) == [partition.id]);
            let places: BTreeSet<_> = written.map(Place::of_key).chain(saved.cloned()).collect();
            let pasts =
                partition.replicas.iter().map(|replica| Past { partition, replica, since: begun });
            let differences = pasts.map(|past| {
                // A backup may have expired keys, which no restore brings back.
                let now = self.clocks[past.replica.node.0 as usize - 1].latest;
                let differs = |place: &&Place| {
                    let saved = backup.keys.get(*place).and_then(|it| it.clone().at(now));
                    past.values(place).all(|it| it.and_then(|it| it.at(now)) != saved)
                };
                places.iter().filter(differs).map(|it| (it, past.excuse(it))).collect::<Vec<_>>()
            });
            let closest = differences
                .min_by_key(|all| (all.iter().filter(|it| it.1.is_none()).count(), all.len()));
            for (place, excuse) in closest.into_iter().flatten() {
                match excuse {
                    Some(excuse) => excuse.count(),
                    None => self.found.report(NAME, || {
                        let name = show_name(place);
                        let saved = backup.keys.get(place).cloned();
                        format!(
                            "a backup has `{}` as `{name}`, unlike its replica",
                            Described(saved.as_ref())
                        )
                    }),
                }
            }
        }
    }
}

/// One replica since some moment.
#[derive(Clone, Copy)]
struct Past<'a> {
    partition: &'a Partition,
    replica: &'a Replica,
    since: Moment,
}

impl<'a> Past<'a> {
    fn states(self) -> &'a [State] {
        let all = self.replica.states();
        &all[all.partition_point(|it| it.since < self.since).saturating_sub(1)..]
    }

    /// The records of a key, and the tombstones of its keyspace.
    fn records(self, place: &Place) -> impl Iterator<Item = &'a Written> + use<'a> {
        let keyspace = Place { keyspace: place.keyspace, name: None };
        self.partition.ledger.at(place).chain(self.partition.ledger.at(&keyspace))
    }

    /// The values of a key, expired or not, in the states that know it (R15).
    fn values(self, place: &Place) -> impl Iterator<Item = Option<Shown>> {
        let key = place.key().expect("it is no keyspace");
        let has_floor = move |state: &State| {
            !state.dots.is_empty()
                && self.records(place).any(|it| it.is_floor() && state.holds(it.dot()))
        };
        let knowing = self.states().iter().filter(move |state| state.filled || has_floor(state));
        knowing.map(move |it| Shown::of_records(self.partition.records_of(it, key), WallTime(0)))
    }

    /// Whether a key may have had a value within a turn that it had after none.
    fn is_in_flux(self, place: &Place) -> bool {
        let changes = |turn: &[State]| {
            self.records(place).map(Written::dot).any(|dot| {
                let [before, after] = [&turn[0], &turn[1]].map(|it| (it.knows(dot), it.holds(dot)));
                before != after
            })
        };
        self.replica.unsure_at >= Some(self.since) || self.states().windows(2).any(changes)
    }

    /// Why a backup may have a value of a key that none of the states has.
    fn excuse(self, place: &Place) -> Option<Excuse> {
        if place.name.as_deref() == Some(CORRUPTIBLE) {
            return Some(Excuse::CorruptibleKey);
        }
        self.is_in_flux(place).then_some(Excuse::KeyInFlux)
    }
}

/// Whether a key gives a reply to `GET` or `PTTL` at one of the times that a clock has shown.
fn fits(reply: &Reply, key: Option<Shown>, clock: &RangeInclusive<WallTime>) -> bool {
    if matches!(reply, Reply::Nil | Reply::Integer(MISSING)) {
        return key.and_then(|it| it.at(*clock.end())).is_none();
    }
    key.and_then(|it| it.at(*clock.start())).is_some_and(|key| match reply {
        Reply::Integer(-1) => key.deadline.is_none(),
        Reply::Integer(ttl) => key.deadline.is_some_and(|at| clock.contains(&at.shifted(-ttl))),
        Reply::Value(value) => key.elements.values().all(|it| it.value == *value),
        _ => false,
    })
}

fn show_name(place: &Place) -> String {
    place.name.as_deref().unwrap_or_default().escape_ascii().to_string()
}
