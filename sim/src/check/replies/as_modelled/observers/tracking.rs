//! What a tracking client has cached, and which changes of the model it still has to hear of. See
//! [`cache_is_fresh`](crate::check::cache_is_fresh).

use std::collections::BTreeSet;

use driftless_core::PartitionId;
use driftless_core::resp::{Proto, Value};

use super::super::AsModelled;
use super::super::fits::Way;
use super::super::request::{Fingerprint, Request, Work, show};
use super::timeline::{Step, show_cause};
use super::{Timelines, key_at, show_key, show_value};
use crate::check::cache_is_fresh::TOLD_WITHIN;
use crate::check::model::database::Place;
use crate::check::observe::Moment;
use crate::generate::{Command, KEYSPACES};

/// One connection with CLIENT TRACKING.
#[derive(Debug)]
pub(crate) struct Cache {
    /// With BCAST: it has to hear of all keys that begin like this.
    prefix: Option<&'static str>,
    /// With NOLOOP: its writes.
    own_writes: Option<BTreeSet<Fingerprint>>,
    entries: Vec<Entry>,
}

/// A cached reply. An invalidation of any of its keys removes it.
#[derive(Debug)]
struct Entry {
    /// `None` for a key that only BCAST covers.
    read: Option<Command>,
    places: Vec<Place>,
    stale: Option<Change>,
}

/// The first change of a cached key.
#[derive(Debug)]
struct Change {
    partition: PartitionId,
    step: usize,
    place: Place,
    /// When the leader had applied it.
    since: Option<Moment>,
}

impl Cache {
    /// The cache after CLIENT TRACKING ON with these options.
    pub(crate) fn new(options: &[&'static str]) -> Self {
        let prefix = options.iter().skip_while(|it| **it != "PREFIX").nth(1).copied();
        Self {
            prefix: prefix.or(options.contains(&"BCAST").then_some("")),
            own_writes: options.contains(&"NOLOOP").then(BTreeSet::new),
            entries: Vec::new(),
        }
    }

    /// Whether it has cached a key that a command names.
    pub(crate) fn has_any(&self, words: &Command) -> bool {
        self.entries.iter().flat_map(|it| &it.places).any(|(_, name)| words.contains(name))
    }

    /// The client sends a write.
    pub(crate) fn writes(&mut self, words: &Command) {
        if let Some(own) = &mut self.own_writes {
            own.extend(Request::new(0, words.clone()).map(|it| it.fingerprint()));
        }
    }

    /// The client caches the reply to a read. That may be stale already.
    pub(crate) fn read(
        &mut self,
        [sent, at]: [Moment; 2],
        (words, reply): (Command, &Value<'_>),
        (timelines, model): (&Timelines, &AsModelled),
    ) {
        let Some(work) = Request::new(KEYSPACES[0], words.clone()).map(Work::of) else { return };
        let places = work.places();
        if places.iter().all(|(_, name)| name.starts_with(self.prefix.unwrap_or("").as_bytes())) {
            let missed =
                missed_change(&work, sent, reply, model).filter(|_| self.own_writes.is_none());
            let since = |change: &Change| timelines.0[&change.partition].is_applied.then_some(at);
            let stale = missed.map(|change| Change { since: since(&change), ..change });
            self.entries.push(Entry { read: Some(words), places, stale });
        }
    }

    pub(super) fn follow(&mut self, partition: PartitionId, step: &Step<'_>) {
        if let (Some(own), [effect]) = (&self.own_writes, step.effects)
            && let logged = effect.request.fingerprint()
            && own.iter().any(|sent| is_share(&logged, sent))
        {
            // The client knows the new values, and its write may be what removes an expired key.
            let is_named = |it: &Change| effect.request.words.contains(&it.place.1);
            return self.entries.retain(|it| !it.stale.as_ref().is_some_and(is_named));
        }
        for &place in &step.changed {
            if self.prefix.is_some_and(|prefix| place.1.starts_with(prefix.as_bytes())) {
                self.entries.push(Entry { read: None, places: vec![place.clone()], stale: None });
            }
            for entry in self.entries.iter_mut().filter(|it| it.places.contains(place)) {
                let step = step.number;
                let place = place.clone();
                entry.stale.get_or_insert(Change { partition, step, place, since: None });
            }
        }
    }

    pub(super) fn applied(&mut self, at: Moment, partition: PartitionId) {
        for change in self.changes().filter(|it| it.partition == partition) {
            change.since.get_or_insert(at);
        }
    }

    /// An invalidation without keys arrives.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    /// An invalidation arrives. With BCAST, that of a marker follows those of all earlier changes.
    pub(crate) fn invalidate(
        &mut self,
        names: &[&[u8]],
        (timelines, model): (&Timelines, &AsModelled),
    ) -> Result<(), String> {
        self.entries.retain(|it| !it.places.iter().any(|(_, name)| names.contains(&&name[..])));
        names.iter().filter_map(|name| timelines.marker(name)).try_for_each(|(id, marker)| {
            self.require_none(model, |entry, change| {
                entry.read.is_none() && change.partition == id && change.step < marker.step
            })
        })
    }

    /// The node of the client does not run, so its time begins anew.
    pub(crate) fn restart_clock(&mut self, at: Moment) {
        self.changes().for_each(|change| change.since = change.since.and(Some(at)));
    }

    /// `Err` describes a change that the client should have heard of by then.
    pub(crate) fn check(&self, at: Moment, model: &AsModelled) -> Result<(), String> {
        self.require_none(model, |_, it| it.since.is_some_and(|since| at.0 > since.0 + TOLD_WITHIN))
    }

    /// The reply to a PING arrives. `Err` describes a change from before it was `sent`.
    pub(crate) fn check_pong(&self, sent: Moment, model: &AsModelled) -> Result<(), String> {
        self.require_none(model, |_, it| it.since.is_some_and(|since| since < sent))
    }

    fn changes(&mut self) -> impl Iterator<Item = &mut Change> {
        self.entries.iter_mut().filter_map(|entry| entry.stale.as_mut())
    }

    fn require_none(
        &self,
        model: &AsModelled,
        is_overdue: impl Fn(&Entry, &Change) -> bool,
    ) -> Result<(), String> {
        let mut stale = self.entries.iter().filter_map(|it| Some((it, it.stale.as_ref()?)));
        let Some((entry, change)) = stale.find(|it| is_overdue(it.0, it.1)) else { return Ok(()) };
        let log = &model.logs[&change.partition];
        let step = change.step;
        let place = &change.place;
        let [old, new] = [step - 1, step].map(|it| show_value(&log.steps[it].1.database, place));
        Err(format!(
            "gets no invalidation after `{}`; `{}` has changed {} from {old} to {new} at {} us",
            entry.read.as_deref().map_or("CLIENT TRACKING ON BCAST".into(), show),
            show_cause(log, step, place),
            show_key(place),
            log.steps[step].0.0 / 1_000
        ))
    }
}

/// Whether a write in a log may be a sent one, or the share of it for one partition.
fn is_share(logged: &Fingerprint, sent: &Fingerprint) -> bool {
    let mut rest = sent.iter();
    logged[0] == sent[0] && logged.iter().all(|word| rest.any(|it| it == word))
}

/// The last change of the keys of a read in one partition, if its reply is surely from before that.
fn missed_change(
    work: &Work,
    sent: Moment,
    reply: &Value<'_>,
    model: &AsModelled,
) -> Option<Change> {
    let (partitioning, until) = model.partitionings.iter().find(|(_, until)| *until >= sent)?;
    let places = work.places();
    let partition = partitioning.home_of(key_at(places.first()?));
    let is_alone = until.0 == u64::MAX && work.requests[0].homes(partitioning).len() == 1;
    let log = model.logs.get(&partition).filter(|log| is_alone && !log.is_lost)?;
    let (step, place) = log.steps_since(sent).skip(1).rev().find_map(|step| {
        Some((step, Step::of(log, step).changed.into_iter().find(|it| places.contains(it))?))
    })?;
    let is_fresh = log.steps[step..].iter().any(|(_, state)| {
        Way::Direct(Proto::Resp3).fits(&state.clone().run(work, log.site(partitioning)), reply)
    });
    (!is_fresh).then(|| Change { partition, step, place: place.clone(), since: None })
}
