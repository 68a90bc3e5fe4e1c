//! Turns the steps of a partition's model into changes of keys and their notifications.
//!
//! The model expires a key with the time of the log, but a replica removes it by a later operation.
//! Until the leader has done that, the key is *overdue*.

use std::collections::BTreeMap;
use std::rc::Rc;

use driftless_core::placement::Partitioning;
use driftless_core::{PartitionId, Term};

use super::super::log::{Cause, Log};
use super::super::request::{Request, show};
use super::super::state::{Effect, State};
use super::{Timelines, differences, is_marker, key_at};
use crate::check::model::database::{Bytes, Database, Place};
use crate::check::model::notifications::{Notification, Write};
use crate::check::observe::Moment;
use crate::generate::KEYSPACES;

/// The notifications of one partition, in the order of its log.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    pub(super) events: Vec<Expected>,
    /// A marker that tells no exact place has `None`.
    markers: BTreeMap<Bytes, Option<Marker>>,
    /// The last marker that the setting has sent to both kinds of channels.
    pub(super) last_notified: Option<Bytes>,
    /// The number of steps that it has followed, and of those with unknown events.
    steps: usize,
    unknown: usize,
    /// The value of `notify-keyspace-events`, if it is known.
    setting: Option<Rc<[u8]>>,
    /// The overdue keys, each with whether fields of it have expired.
    overdue: BTreeMap<Place, bool>,
    /// Whether other keys may be overdue too.
    is_blurred: bool,
    /// Whether the leader has applied all steps, and has no overdue key.
    pub(super) is_applied: bool,
}

/// A notification, and the setting at its time.
#[derive(Debug)]
pub(super) struct Expected {
    pub(super) notification: Notification,
    pub(super) setting: Rc<[u8]>,
    pub(super) step: usize,
}

/// The place of a marker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Marker {
    pub(super) at: Moment,
    pub(super) term: Term,
    pub(super) partitioning: Partitioning,
    pub(super) step: usize,
    /// The number of earlier notifications, and of earlier steps with unknown ones.
    pub(super) events: usize,
    pub(super) unknown: usize,
}

/// One step of the model.
pub(super) struct Step<'a> {
    pub(super) number: usize,
    /// The keys that have surely changed.
    pub(super) changed: Vec<&'a Place>,
    pub(super) effects: &'a [Effect],
}

impl Timelines {
    pub(super) fn marker(&self, name: &[u8]) -> Option<(PartitionId, Marker)> {
        self.0.iter().find_map(|(id, timeline)| Some((*id, (*timeline.markers.get(name)?)?)))
    }
}

impl<'a> Step<'a> {
    pub(super) fn of(log: &'a Log, number: usize) -> Self {
        let changed = known_states(log, number).map(|[before, after]| {
            differences(&before.database, &after.database).filter(|it| is_observed(it)).collect()
        });
        let effects = match log.causes.get(&number) {
            Some(Cause::Writes(effects)) => &effects[..],
            _ => &[],
        };
        Self { number, changed: changed.unwrap_or_default(), effects }
    }
}

impl Timeline {
    /// Follows the next step of a log, if it has one.
    pub(super) fn next_step<'a>(&mut self, log: &'a Log) -> Option<Step<'a>> {
        let (at, _) = log.steps.get(self.steps)?;
        let step = Step::of(log, self.steps);
        let cause = log.causes.get(&self.steps);
        match (known_states(log, self.steps), cause) {
            (None, _) => self.is_blurred = true,
            (Some([before, after]), None) => {
                step.changed.iter().for_each(|place| self.expire(place, &before.database, after));
            }
            (_, Some(Cause::Eviction(named))) => {
                self.is_blurred |= named.iter().any(|place| self.overdue.contains_key(place));
                for place in &step.changed {
                    self.add(Notification::new((*place).clone(), "evicted"));
                }
            }
            _ => step.effects.iter().for_each(|effect| self.write(effect, log)),
        }
        if log.has_lost_writes && matches!(cause, Some(Cause::Replacement)) {
            self.setting = None;
        }
        self.unknown += usize::from(self.is_blurred || self.setting.is_none());
        for Effect { request, .. } in step.effects {
            match (request.spec.name, request.args()) {
                ("config|setshared", [_, letters]) => self.setting = Some(letters[..].into()),
                ("set", [name, ..]) if is_marker(name) => self.mark(*at, name, log),
                _ => {}
            }
        }
        self.steps += 1;
        self.is_applied = false;
        Some(step)
    }

    pub(super) fn applied(&mut self) {
        self.overdue.clear();
        self.is_blurred = false;
        self.is_applied = true;
    }

    fn mark(&mut self, at: Moment, name: &Bytes, log: &Log) {
        let step = self.steps;
        let events = self.events.len();
        let unknown = self.unknown;
        // After a loss of writes, the same one may enter the log again.
        let is_exact =
            self.overdue.is_empty() && !self.is_blurred && !self.markers.contains_key(name);
        let marker =
            |partitioning| Marker { at, term: log.term(), partitioning, step, events, unknown };
        self.markers.insert(name.clone(), log.partitioning.filter(|_| is_exact).map(marker));
        if is_exact
            && self.setting.as_ref().is_some_and(|it| b"KE$".iter().all(|one| it.contains(one)))
        {
            self.last_notified = Some(name.clone());
        }
    }

    fn write(&mut self, Effect { request, reply, before, after, .. }: &Effect, log: &Log) {
        let Request { spec, keyspace, words, .. } = request;
        // A flush takes overdue keys without an event, and overdue fields keep their hash alive.
        self.is_blurred |= self.overdue.iter().any(|((_, name), of_fields)| {
            spec.keys.is_empty() || *of_fields && words.contains(name)
        });
        let write = Write {
            name: spec.name,
            keyspace: *keyspace,
            args: request.args(),
            reply,
            before,
            after,
        };
        // A command across partitions runs in each, which tells of its own keys.
        let is_own = |it: &Notification| {
            log.partitioning.is_none_or(|all| all.home_of(key_at(&it.place)) == log.id)
        };
        write.notifications().into_iter().filter(is_own).for_each(|it| self.add(it));
    }

    fn expire(&mut self, place: &Place, before: &Database, after: &State) {
        let item = before.get(place).expect("time creates no key");
        let is_whole = item.deadline.is_some_and(|at| at <= after.now);
        let fields = item.deadlines().filter(|at| *at <= after.now).count() - usize::from(is_whole);
        let was_overdue = self.overdue.insert(place.clone(), fields > 0).is_some();
        self.is_blurred |= was_overdue || is_whole && fields > 0;
        // One operation removes a limited number of fields.
        for field in 0..fields {
            self.add(Notification {
                is_optional: field > 0,
                ..Notification::new(place.clone(), "hexpired")
            });
        }
        if after.database.get(place).is_none() {
            self.add(Notification::new(place.clone(), if is_whole { "expired" } else { "del" }));
        }
    }

    fn add(&mut self, notification: Notification) {
        let is_expected = is_observed(&notification.place) && !is_marker(&notification.place.1);
        if let Some(setting) = self.setting.clone().filter(|_| is_expected) {
            self.events.push(Expected { notification, setting, step: self.steps });
        }
    }
}

/// No client observes the keys that the model has for the sake of indexes.
fn is_observed((keyspace, _): &Place) -> bool {
    KEYSPACES.contains(keyspace)
}

/// The states before and after a step, if the model knows how one has led to the other.
fn known_states(log: &Log, step: usize) -> Option<[&State; 2]> {
    let states = [step.checked_sub(1)?, step].map(|step| &log.steps[step].1);
    let is_replaced = matches!(log.causes.get(&step), Some(Cause::Replacement));
    (!is_replaced && states.iter().all(|it| !it.is_unsure)).then_some(states)
}

/// What a step has done to a key, for people.
pub(super) fn show_cause(log: &Log, step: usize, (_, name): &Place) -> String {
    match log.causes.get(&step) {
        Some(Cause::Writes(effects)) => {
            let requests = effects.iter().map(|it| &it.request);
            let own = requests.filter(|it| it.spec.keys.is_empty() || it.words.contains(name));
            let shown =
                |it: &Request| format!("{} {}", it.spec.name.to_uppercase(), show(it.args()));
            own.map(shown).collect::<Vec<_>>().join("; ")
        }
        Some(_) => "eviction".into(),
        None => "expiry".into(),
    }
}
