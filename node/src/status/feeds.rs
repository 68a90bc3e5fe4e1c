//! The progress of followers that are behind, and the time that they still need.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use driftless_core::engine::{Feed, FeedSource};
use driftless_core::{Engine, NodeId, PartitionId};

use crate::status::overview::FeedFacts;

/// The speed of a follower is its mean over this time, which evens out short pauses.
const WINDOW: Duration = Duration::from_secs(15);
/// The least time between two samples.
const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// The followers that are behind the leaders of one engine.
#[derive(Debug, Default)]
pub(super) struct Feeds(BTreeMap<NodeId, (FeedFacts, Forecast)>);

/// The past of one follower.
#[derive(Debug, Default)]
struct Forecast {
    /// Oldest first.
    samples: VecDeque<Sample>,
    /// The bytes that it has taken in each present feed, and in all feeds so far.
    sent: BTreeMap<PartitionId, u64>,
    taken_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    left_bytes: u64,
    taken_bytes: u64,
}

impl Feeds {
    pub(super) fn update(&mut self, engine: &Engine) {
        let feeds = engine.feeds();
        let (mut before, at) = (std::mem::take(&mut self.0), Instant::now());
        for (node, mut facts) in FeedFacts::by_node(feeds.iter().map(|(_, it)| facts_of(it))) {
            let (_, mut forecast) = before.remove(&node).unwrap_or_default();
            let own = feeds.iter().filter(|(_, feed)| feed.node == node);
            forecast.note_sent(own.map(|(id, feed)| (*id, feed.sent_bytes)).collect());
            facts.seconds_left = forecast.seconds_left(at, &facts);
            // Partitions that are done have no feed any more.
            facts.sent_bytes = forecast.taken_bytes;
            self.0.insert(node, (facts, forecast));
        }
    }

    pub(super) fn facts(&self) -> Vec<(NodeId, FeedFacts)> {
        self.0.iter().map(|(node, (facts, _))| (*node, *facts)).collect()
    }
}

fn facts_of(feed: &Feed) -> (NodeId, FeedFacts) {
    let facts = FeedFacts {
        copies: u64::from(feed.source == FeedSource::Copy),
        from_log_files: u64::from(feed.source == FeedSource::LogFiles),
        sent_bytes: feed.sent_bytes,
        left_bytes: feed.left_bytes,
        seconds_left: None,
        lacks_disk_bytes: feed.lacks_disk_bytes,
    };
    (feed.node, facts)
}

impl Forecast {
    fn note_sent(&mut self, sent: BTreeMap<PartitionId, u64>) {
        for (id, bytes) in &sent {
            self.taken_bytes += bytes.saturating_sub(self.sent.get(id).copied().unwrap_or(0));
        }
        self.sent = sent;
    }

    /// When the backlog is gone if it goes on falling as it has. New writes count against that.
    fn seconds_left(&mut self, at: Instant, facts: &FeedFacts) -> Option<u64> {
        let now = Sample { at, left_bytes: facts.left_bytes, taken_bytes: self.taken_bytes };
        let samples = &mut self.samples;
        while samples.get(1).is_some_and(|next| now.at - next.at >= WINDOW) {
            samples.pop_front();
        }
        if samples.back().is_none_or(|last| now.at - last.at >= SAMPLE_EVERY) {
            samples.push_back(now);
        }
        // The backlog jumps when a copy begins, or a leadership moves here.
        let peak = samples.iter().rev().max_by_key(|it| it.left_bytes)?;
        let mut gained = peak.left_bytes.checked_sub(now.left_bytes)?;
        if facts.copies > 0 || facts.sent_bytes > 0 {
            // It also falls when a newer snapshot replaces a copy, or an estimate improves.
            gained = gained.min(now.taken_bytes - peak.taken_bytes);
        }
        let took = Some(now.at - peak.at).filter(|took| *took >= SAMPLE_EVERY)?;
        let millis = (took.as_millis() * u128::from(now.left_bytes)).checked_div(gained.into())?;
        u64::try_from(millis.div_ceil(1_000)).ok()
    }
}

impl FeedFacts {
    /// Adds up the feeds of each follower. They run side by side, so the slowest one sets the time.
    pub(crate) fn by_node(feeds: impl Iterator<Item = (NodeId, Self)>) -> BTreeMap<NodeId, Self> {
        let mut sums = BTreeMap::new();
        for (node, feed) in feeds {
            sums.entry(node).and_modify(|sum: &mut Self| *sum = sum.plus(feed)).or_insert(feed);
        }
        sums
    }

    fn plus(self, other: Self) -> Self {
        let larger = if self.left_bytes >= other.left_bytes { self } else { other };
        Self {
            copies: self.copies + other.copies,
            from_log_files: self.from_log_files + other.from_log_files,
            sent_bytes: self.sent_bytes.saturating_add(other.sent_bytes),
            left_bytes: self.left_bytes.saturating_add(other.left_bytes),
            // A small backlog that does not fall is only the writes on their way.
            seconds_left: larger.seconds_left.and(self.seconds_left.max(other.seconds_left)),
            lacks_disk_bytes: self.lacks_disk_bytes.max(other.lacks_disk_bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The forecast after one backlog a second.
    fn forecast(backlogs: impl IntoIterator<Item = u64>) -> Option<u64> {
        forecast_of_feed(backlogs.into_iter().map(|left| (0, left)))
    }

    /// The same with the bytes that were sent, and those that are left.
    fn forecast_of_feed(backlogs: impl IntoIterator<Item = (u64, u64)>) -> Option<u64> {
        let (mut forecast, begun) = (Forecast::default(), Instant::now());
        let samples = (0..).map(|second| begun + Duration::from_secs(second)).zip(backlogs);
        let forecasts = samples.map(|(at, (sent_bytes, left_bytes))| {
            forecast.note_sent([(PartitionId(1), sent_bytes)].into());
            forecast.seconds_left(at, &FeedFacts { sent_bytes, left_bytes, ..FeedFacts::default() })
        });
        forecasts.last()?
    }

    #[test]
    fn a_copy_that_begins_again_with_less_log_gains_no_speed() {
        assert_eq!(
            forecast_of_feed([(100, 3_000), (200, 2_900), (0, 1_100), (100, 1_000)]),
            Some(15)
        );
    }

    #[test]
    fn the_time_left_follows_from_how_the_backlog_falls() {
        assert_eq!(forecast([1_000]), None);
        assert_eq!(forecast([1_000, 900, 800]), Some(8));
        assert_eq!(forecast([1_000, 900, 900, 900, 800]), Some(16), "pauses count");
        assert_eq!(forecast([10, 10, 1_000, 900, 800]), Some(8), "a copy has begun");
        assert_eq!(forecast([800, 900, 1_000]), None, "the writes are faster");
        assert_eq!(forecast([1_000].into_iter().chain([900; 20])), None, "it has stopped");
    }
}
