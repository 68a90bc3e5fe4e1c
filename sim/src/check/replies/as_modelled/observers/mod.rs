//! What clients learn about keys besides replies: invalidations, notifications and backups. The
//! states of the model decide what is right.
//!
//! A *marker* is a key that is written only once. Its notification or invalidation tells how far a
//! client has got in the log of a partition, however late it arrives.

mod backups;
pub(crate) mod parts;
mod subscription;
mod timeline;
mod tracking;

use std::collections::BTreeMap;

use driftless_core::{Engine, Key, Keyspace, PartitionId, Role};

use super::AsModelled;
use crate::check::model::database::{Database, Place};
use crate::check::observe::Moment;
pub(crate) use subscription::{Gap, Subscription};
use timeline::Timeline;
pub(crate) use tracking::Cache;

/// The name of a marker has this after its hash tag.
pub(crate) const MARKER: &str = "marker:";

/// The timelines of all partitions.
#[derive(Debug, Default)]
pub(crate) struct Timelines(BTreeMap<PartitionId, Timeline>);

/// The connections that observe the keys of the model, by client.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub(crate) timelines: Timelines,
    pub(crate) caches: BTreeMap<usize, Cache>,
    pub(crate) subscriptions: BTreeMap<usize, Subscription>,
    /// Whether any client has sent a flush or SWAPDB.
    pub(crate) may_be_flushed: bool,
}

impl Observed {
    /// The model has followed a turn of an engine.
    pub(crate) fn after_turn(&mut self, at: Moment, engine: &Engine, model: &AsModelled) {
        for (&id, log) in &model.logs {
            let timeline = self.timelines.0.entry(id).or_default();
            while let Some(step) = timeline.next_step(log) {
                self.caches.values_mut().for_each(|cache| cache.follow(id, &step));
            }
            let is_due = !timeline.is_applied && engine.finished().contains(&id);
            if let Some(view) = is_due.then(|| engine.view(id)).flatten()
                && view.role == Role::Leader
                && log.is_applied_by(&view)
            {
                timeline.applied();
                self.caches.values_mut().for_each(|cache| cache.applied(at, id));
            }
        }
    }

    /// A client has disconnected.
    pub(crate) fn gone(&mut self, client: usize) {
        self.caches.remove(&client);
        self.subscriptions.remove(&client);
    }
}

pub(super) fn key_at(place: &Place) -> Key<'_> {
    Key { keyspace: Keyspace(place.0), name: &place.1 }
}

fn is_marker(name: &[u8]) -> bool {
    name.get("{a}".len()..).is_some_and(|rest| rest.starts_with(MARKER.as_bytes()))
}

/// The keys in which two databases differ.
pub(super) fn differences<'a>(
    one: &'a Database,
    other: &'a Database,
) -> impl Iterator<Item = &'a Place> {
    let changed = one.iter().filter(|(place, item)| {
        other.get(place).is_none_or(|it| !std::rc::Rc::ptr_eq(it, item) && it != *item)
    });
    changed.chain(other.iter().filter(|(place, _)| one.get(place).is_none())).map(|it| it.0)
}

pub(super) fn show_key((keyspace, name): &Place) -> String {
    format!("{} of keyspace {keyspace}", name.escape_ascii())
}

pub(super) fn show_value(database: &Database, place: &Place) -> String {
    database.get(place).map_or("nothing".into(), ToString::to_string)
}
