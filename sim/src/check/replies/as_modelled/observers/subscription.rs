//! Between two markers of a partition, a subscriber gets the notifications of the model, in order.
//! If one is missing, its connection ends, unless a leader has crashed.
//!
//! Finds: `EventsShareTheirPlace`.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::PartitionId;

use super::super::AsModelled;
use super::super::log::Log;
use super::timeline::{Expected, Marker, show_cause};
use super::{Timelines, is_marker, key_at, show_key};
use crate::check::model::database::Place;
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// Expiry and eviction cause these events, so they are in order only with those of the same key.
const REMOVALS: [&str; 4] = ["expired", "hexpired", "del", "evicted"];

/// A key and its event.
type Heard = (Place, String);

/// One connection that subscribes to `__keyspace@*` or to `__keyevent@*`.
#[derive(Debug, Default)]
pub(crate) struct Subscription {
    /// When PSUBSCRIBE was answered.
    pub(crate) since: Option<Moment>,
    heard: Vec<Heard>,
    /// The last marker of each partition, and the number of notifications before it.
    last: BTreeMap<PartitionId, (Marker, usize)>,
    gaps: Vec<Gap>,
}

/// Missing notifications, for which the connection has to end.
#[derive(Clone, Debug)]
pub(crate) struct Gap {
    pub(crate) partition: PartitionId,
    pub(crate) during: [Moment; 2],
    pub(crate) what: String,
    /// Whether one leader has sent the messages around it. Then a node notices it at once.
    is_evident: bool,
}

impl Subscription {
    /// A message arrives. `Err` describes a violation.
    pub(crate) fn hear(
        &mut self,
        at: Moment,
        [channel, message]: [&[u8]; 2],
        (timelines, model): (&Timelines, &AsModelled),
    ) -> Result<(), String> {
        let (letter, keyspace, name, event) = match channel.split_at_checked("__keyspace@".len()) {
            Some((b"__keyspace@", [digit, _, _, _, name @ ..])) => (b'K', digit, name, message),
            Some((b"__keyevent@", [digit, _, _, _, event @ ..])) => (b'E', digit, message, event),
            _ => return Err(format!("gets a message in {}", channel.escape_ascii())),
        };
        if !is_marker(name) {
            self.heard.push(((keyspace - b'0', name.to_vec()), event.escape_ascii().to_string()));
            return Ok(());
        }
        let Some((id, end)) = timelines.marker(name).filter(|_| event == b"set") else {
            return Ok(());
        };
        let is_overdue = |it: &&Gap| it.is_evident && it.partition == id && it.during[1] < end.at;
        if let Some(gap) = self.gaps.iter().find(is_overdue) {
            return Err(gap.what.clone());
        }
        let Some((start, first)) = self.last.insert(id, (end, self.heard.len())) else {
            return Ok(());
        };
        if end.step <= start.step {
            return Err(format!(
                "is notified of `SET {}` twice or out of order",
                name.escape_ascii()
            ));
        }
        if Excuse::UnknownNotifications.count_if(start.unknown != end.unknown) {
            return Ok(());
        }
        let expected = timelines.0[&id].events[start.events..end.events].iter();
        let expected: Vec<_> = expected.filter(|it| is_enabled(it, letter)).collect();
        let heard = self.heard[first..].iter();
        let heard: Vec<_> =
            heard.filter(|it| end.partitioning.home_of(key_at(&it.0)) == id).collect();
        let log = &model.logs[&id];
        Rare::NotificationsCompared.count_if(!expected.is_empty());
        Rare::NotificationsAcrossFailover.count_if(start.term != end.term);
        let Err(what) = compare(&expected, &heard, false, log) else { return Ok(()) };
        let is_evident = log.term() == start.term;
        self.gaps.push(Gap { partition: id, during: [start.at, at], what, is_evident });
        compare(&expected, &heard, true, log)
    }

    /// All that is missing by now, with the last marker of each partition.
    pub(crate) fn gaps(&self, at: Moment, timelines: &Timelines) -> impl Iterator<Item = Gap> {
        let ends = timelines.0.values().filter_map(move |timeline| {
            let name = timeline.last_notified.as_ref()?;
            let (partition, marker) = timelines.marker(name)?;
            let is_heard = self.last.get(&partition).is_some_and(|it| it.0.step >= marker.step);
            let what = format!("gets no notification of `SET {}`", name.escape_ascii());
            (self.since? < marker.at && !is_heard).then_some(Gap {
                partition,
                during: [marker.at, at],
                what,
                is_evident: false,
            })
        });
        self.gaps.iter().cloned().chain(ends)
    }
}

fn is_enabled(Expected { notification, setting, .. }: &Expected, channels: u8) -> bool {
    let has = |letter| setting.contains(&letter);
    has(channels) && (has(notification.class) || has(b'A') && notification.class != b'n')
}

/// Compares the notifications of each key, and then the order of all.
fn compare(
    expected: &[&Expected],
    heard: &[&Heard],
    allows_gaps: bool,
    log: &Log,
) -> Result<(), String> {
    let places = expected.iter().map(|it| &it.notification.place);
    let places: BTreeSet<_> = places.chain(heard.iter().map(|it| &it.0)).collect();
    for only in places.into_iter().map(Some).chain([None]) {
        let counts =
            |place: &Place, event: &str| only.map_or(!REMOVALS.contains(&event), |it| it == place);
        let heard: Vec<_> = heard.iter().filter(|it| counts(&it.0, &it.1)).collect();
        let expected =
            expected.iter().filter(|it| counts(&it.notification.place, it.notification.event));
        // The numbers of heard notifications that the expected ones so far can explain.
        let mut explained = BTreeSet::from([0]);
        for Expected { notification: next, .. } in expected.clone() {
            let fits = |at: &&usize| {
                heard.get(**at).is_some_and(|it| it.0 == next.place && it.1 == next.event)
            };
            let skipped = explained.iter().copied().filter(|_| allows_gaps || next.is_optional);
            explained = explained.iter().filter(fits).map(|at| at + 1).chain(skipped).collect();
        }
        if !explained.contains(&heard.len()) {
            let mut causes: Vec<_> = expected
                .clone()
                .map(|it| show_cause(log, it.step, &it.notification.place))
                .collect();
            causes.dedup();
            return Err(format!(
                "gets the notifications `{}` instead of `{}`; they concern {} after `{}`",
                heard.iter().map(|it| &it.1[..]).collect::<Vec<_>>().join(", "),
                expected.map(|it| it.notification.event).collect::<Vec<_>>().join(", "),
                only.map_or("several keys".into(), show_key),
                causes.join("; ")
            ));
        }
    }
    Ok(())
}
