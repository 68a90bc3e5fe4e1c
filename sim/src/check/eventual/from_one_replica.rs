//! **`FromOneReplica`**: a reply is that of the model to each key as some replica had it while the
//! client waited, at a time that the wall clock of that replica showed. A backup has all keys of a
//! partition from one filled replica, each with the value and the deadlines of some moment of the
//! backup.
//!
//! Finds: `EventualClockCoarse`, `BackupSkipsEventual`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use driftless_core::placement::KeyspaceSet;
use driftless_core::resp::{Proto, decode};
use driftless_core::store::Store;
use driftless_core::{Key, WallTime};

use super::commands::Command;
use super::ledger::{Place, Written};
use super::partition::Partition;
use super::replica::{Replica, State};
use super::shown::{Described, Shown};
use super::{CommandId, EventualCheckers, as_in_redis};
use crate::check::Moment;
use crate::check::as_modelled::Way;
use crate::check::model::database::{Database, Expected, Item, Value};
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// The name in violations.
const NAME: &str = "FromOneReplica";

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
    /// Compares the reply to a command with the model. Call this before
    /// [`EventualCheckers::replied`].
    pub(crate) fn replied(&mut self, at: Moment, id: CommandId, reply: &[u8]) {
        self.found.at = at;
        let Command { sender, sent, ref line, ref right, .. } = self.commands.all[id.0];
        let keyspace = sender.keyspace;
        let is_judged = self.keyspaces.has(keyspace) && is_of_keys(reply);
        let request = as_in_redis::request_of(line).filter(|_| is_judged);
        let (Some(request), Ok(Some((got, _)))) = (request, decode(reply)) else { return };
        let fits = |response: &Expected| Way::Direct(Proto::Resp2).fits(response, &got);
        if let Some(right) = right {
            if !fits(right) {
                self.found.report(as_in_redis::NAME, || format!("a write should get `{right}`"));
            }
            return;
        }
        let names = BTreeSet::from_iter(request.keys());
        let place = |name| Place::of_key(Key { keyspace, name });
        let is_in_flux = names
            .iter()
            .any(|name| self.pasts(&place(name), sent).any(|past| past.is_in_flux(&place(name))));
        // Each key may come from another replica and moment. In flux, those are too many.
        if Excuse::KeyInFlux.count_if(is_in_flux && names.len() > 1) {
            return;
        }
        let mut choices = vec![(Database::default(), 1)];
        for name in &names {
            let mut sights = self.sights(&place(name), sent, reply);
            // SMOVE asks for no destination if its source is missing. With any other source, a
            // string there would make it fail.
            if sights.is_empty() && request.spec.name == "smove" && *name != request.args()[0] {
                let string = Item { value: Value::String(Vec::new()), deadline: None };
                sights.push((Some(Rc::new(string)), 1));
            }
            let extended = choices.iter().flat_map(|(database, _)| {
                sights.iter().map(|(item, now)| {
                    let mut database = database.clone();
                    database.put((0, name.clone()), item.clone());
                    (database, *now)
                })
            });
            choices = extended.collect();
            choices.dedup_by(|one, other| names.len() > 1 && one.0 == other.0);
        }
        let mut wanted = String::new();
        let is_explained = choices.iter().any(|(before, now)| {
            let mut after = before.clone();
            let response =
                as_in_redis::run(&request, &mut after, WallTime(*now)).unwrap_or(Expected::Any);
            let lacks_effect = after != *before && !is_in_flux;
            wanted = format!("`{response}`{}", if lacks_effect { " and a change" } else { "" });
            fits(&response) && !lacks_effect
        });
        if !is_explained && !Excuse::KeyInFlux.count_if(is_in_flux) {
            self.found.report(NAME, || format!("no replica explains a reply, such as {wanted}"));
        }
    }

    /// The replicas of a key since some moment.
    fn pasts(&self, place: &Place, since: Moment) -> impl Iterator<Item = Past<'_>> {
        let partitions = self.partitions_of(place).into_iter().map(|id| &self.partitions[&id]);
        partitions.flat_map(move |partition| {
            partition.replicas.iter().map(move |replica| Past { partition, replica, since })
        })
    }

    /// What a command may have seen of a key, and when. Of all times that a clock has shown, it
    /// takes those at which the key changes, or at which a number in the reply is its TTL.
    fn sights(&self, place: &Place, sent: Moment, reply: &[u8]) -> Vec<(Option<Rc<Item>>, u64)> {
        let text = String::from_utf8_lossy(reply);
        let numbers = text.lines().filter_map(|it| it.strip_prefix(':')?.parse::<i64>().ok());
        let ttls = numbers.flat_map(|it| [it, it.saturating_mul(1_000)]);
        let ttls: BTreeSet<_> = ttls.chain([0, 1]).collect();
        let mut sights = Vec::new();
        for past in self.pasts(place, sent) {
            let Some(clock) = self.walls.shown_by(past.replica.node, (sent, self.found.at)) else {
                continue;
            };
            let [first, last] = [clock.start().0, clock.end().0].map(u64::cast_signed);
            let mut items: Vec<_> =
                past.values(place).map(|it| it.as_ref().map(as_in_redis::item_of)).collect();
            items.dedup();
            for item in items {
                let deadlines = item.iter().flat_map(|it| it.deadlines());
                let times =
                    deadlines.flat_map(|at| ttls.iter().map(move |it| at.saturating_sub(*it)));
                let times: BTreeSet<_> =
                    times.map(|it| it.clamp(first, last)).chain([first, last]).collect();
                let left = |now| item.as_ref().and_then(|it| it.at(now)).map(Rc::new);
                sights.extend(times.into_iter().map(|now| (left(now), now.unsigned_abs())));
            }
        }
        // A replica that is not filled still refuses wrong arguments.
        if sights.is_empty() && reply[0] == b'-' { vec![(None, 1)] } else { sights }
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
        self.is_in_flux(place).then_some(Excuse::KeyInFlux)
    }
}

/// Whether a reply follows from the keys, and not from a fault or from the kind of the keyspace.
fn is_of_keys(reply: &[u8]) -> bool {
    let text = String::from_utf8_lossy(reply);
    let is_refusal = text.starts_with("-ERR node ") || text.contains("in an eventual keyspace");
    !text.starts_with('-')
        || text.starts_with("-WRONGTYPE")
        || text.starts_with("-ERR") && !is_refusal
}

fn show_name(place: &Place) -> String {
    place.name.as_deref().unwrap_or_default().escape_ascii().to_string()
}
