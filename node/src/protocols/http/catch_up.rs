//! The nodes that are not caught up, for `GET /stats` and `GET /status`.
//!
//! Each node judges itself, and its leaders know its progress. A node without an HTTP port gives
//! no verdict. Then the leaders' reports stand in for it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use driftless_core::NodeId;
use indicatif::{DecimalBytes, HumanDuration};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::status::NodeStatus;
use crate::status::overview::{CatchUpFacts, FeedFacts};

/// The field `catch_up` of `GET /stats`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Stats {
    #[serde(flatten)]
    own: CatchUpFacts,
    stalled_nodes: BTreeSet<u32>,
    /// By follower.
    feeds: BTreeMap<u32, FeedFacts>,
    /// By node with a full disk that its leaders need: the nodes whose refills wait for it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    awaited_disks: BTreeMap<u32, BTreeSet<u32>>,
}

impl Stats {
    pub(super) fn of(status: &NodeStatus) -> Self {
        let catch_up = &status.catch_up;
        Self {
            own: catch_up.facts(),
            stalled_nodes: catch_up.stalled_nodes().iter().map(|node| node.0).collect(),
            feeds: catch_up.feeds().into_iter().map(|(node, feed)| (node.0, feed)).collect(),
            awaited_disks: (catch_up.awaited_disks().into_iter())
                .map(|(full, refills)| (full.0, refills.iter().map(|node| node.0).collect()))
                .collect(),
        }
    }
}

/// The reports of all nodes that have given one.
#[derive(Debug)]
pub(super) struct Reports {
    by_node: BTreeMap<NodeId, Stats>,
    /// By follower, from all its leaders.
    feeds: BTreeMap<NodeId, FeedFacts>,
    /// Two histories have stopped partitions, so no node can catch up.
    has_two_histories: bool,
}

impl Reports {
    pub(super) fn new(stats: &BTreeMap<NodeId, Option<Value>>) -> Self {
        let read = |stats: &Option<Value>| Stats::deserialize(&stats.as_ref()?["catch_up"]).ok();
        let by_node: BTreeMap<_, _> =
            stats.iter().filter_map(|(node, stats)| Some((*node, read(stats)?))).collect();
        let feeds = by_node.values().flat_map(|it| &it.feeds);
        let feeds = FeedFacts::by_node(feeds.map(|(node, feed)| (NodeId(*node), *feed)));
        Self { by_node, feeds, has_two_histories: super::histories::way_out(stats).is_some() }
    }

    /// The verdict of a node on itself.
    pub(super) fn verdict(&self, node: NodeId) -> Option<CatchUpFacts> {
        Some(self.by_node.get(&node)?.own)
    }

    /// The progress of a node, unless it is caught up.
    pub(super) fn feed(&self, node: NodeId) -> Option<FeedFacts> {
        let is_caught_up = self.verdict(node).is_some_and(|it| it.caught_up);
        self.feeds.get(&node).copied().filter(|_| !is_caught_up)
    }

    /// Why a rolling restart has to wait for a node that runs. `has_outage`: another problem says
    /// already that partitions have no leader.
    pub(super) fn problem(&self, node: NodeId, has_outage: bool) -> Option<String> {
        let id = node.0;
        let feed = self.feed(node);
        let is_stalled = || self.by_node.values().any(|it| it.stalled_nodes.contains(&id));
        let reason = match self.verdict(node) {
            Some(own) if self.has_two_histories && !own.disk_stalled => return None,
            Some(own) if has_outage && own.refilling + own.lagging == 0 && !own.disk_stalled => {
                return None;
            }
            Some(own) => own.reason()?,
            None if is_stalled() => "has a disk that does not answer".to_owned(),
            None if feed?.copies > 0 => "gets a full copy".to_owned(),
            None if feed?.from_log_files > 0 => "lags".to_owned(),
            None => return None,
        };
        let progress = feed.map_or_default(|it| format!(" ({})", progress(&it)));
        Some(format!("node {id} {reason}{progress}: stop no other node yet"))
    }

    /// The full disks without which partitions have no majority.
    pub(super) fn majority_problems(&self) -> impl Iterator<Item = String> {
        let mut all: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
        for (full, refills) in self.by_node.values().flat_map(|stats| &stats.awaited_disks) {
            all.entry(*full).or_default().extend(refills);
        }
        all.into_iter().map(|(full, refills)| match refills.first() {
            Some(node) => format!(
                "writes and the refill of node {node} wait for the full disk of node {full}: add \
                 space there"
            ),
            None => format!(
                "writes wait for the full disk of node {full}, even deletes: add space there, or \
                 bring another replica back"
            ),
        })
    }

    /// The leaders that have too little disk to let a follower catch up.
    pub(super) fn disk_problems(&self) -> impl Iterator<Item = String> {
        self.by_node.iter().filter_map(|(leader, stats)| {
            let (follower, feed) = stats.feeds.iter().max_by_key(|(_, it)| it.lacks_disk_bytes)?;
            let leader = leader.0;
            let more = DecimalBytes(feed.lacks_disk_bytes);
            (more.0 > 0).then(|| {
                format!("node {leader} needs {more} more disk to keep what node {follower} lacks")
            })
        })
    }
}

/// There is no total, because an engine that has sent its part reports no feed any more.
fn progress(feed: &FeedFacts) -> String {
    let time = match feed.seconds_left.map(Duration::from_secs) {
        Some(left) => format!("about {} left", HumanDuration(left)),
        None => "time left unknown".to_owned(),
    };
    format!("{} to go, {time}", DecimalBytes(feed.left_bytes))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The problems of a cluster in which node 1 feeds node 2, which gives this verdict.
    fn problems(verdict: Option<CatchUpFacts>, feed: FeedFacts, stalled: &[u32]) -> Vec<String> {
        let stats = |own, stalled: &[u32], feeds| {
            let stalled_nodes = stalled.iter().copied().collect();
            Some(
                json!({"catch_up": Stats { own, stalled_nodes, feeds, awaited_disks: BTreeMap::new() }}),
            )
        };
        let fine = CatchUpFacts { caught_up: true, ..CatchUpFacts::default() };
        let reports = Reports::new(&BTreeMap::from([
            (NodeId(1), stats(fine, stalled, BTreeMap::from([(2, feed)]))),
            (NodeId(2), verdict.map_or(Some(json!({})), |it| stats(it, &[], BTreeMap::new()))),
        ]));
        let of_nodes = [1, 2].into_iter().filter_map(|it| reports.problem(NodeId(it), false));
        of_nodes.chain(reports.disk_problems()).collect()
    }

    #[test]
    fn a_node_that_is_behind_is_named_with_its_progress() {
        let sent_bytes = 500_000_000;
        let left_bytes = 1_500_000_000;
        let seconds_left = Some(12);
        let feed = FeedFacts { sent_bytes, left_bytes, seconds_left, ..FeedFacts::default() };
        let rest = "(1.50 GB to go, about 12 seconds left): stop no other node yet";
        let refilled = CatchUpFacts { refilling: 2, ..CatchUpFacts::default() };
        let named = |reason: &str| [format!("node 2 {reason} {rest}")];
        assert_eq!(problems(Some(refilled), feed, &[]), named("is being refilled in 2 partitions"));
        assert_eq!(problems(None, FeedFacts { copies: 1, ..feed }, &[]), named("gets a full copy"));
        assert_eq!(problems(None, feed, &[2]), named("has a disk that does not answer"));
        assert_eq!(problems(None, feed, &[]), [""; 0], "it is fed from memory");
    }

    #[test]
    fn a_refill_that_waits_for_a_full_disk_is_named_once() {
        let stats = |refills: &[u32]| {
            let awaited_disks = BTreeMap::from([(3, refills.iter().copied().collect())]);
            let (own, stalled_nodes, feeds) = <_>::default();
            Some(json!({"catch_up": Stats { own, stalled_nodes, feeds, awaited_disks }}))
        };
        let all = BTreeMap::from([(NodeId(1), stats(&[2])), (NodeId(4), stats(&[]))]);
        let named =
            "writes and the refill of node 2 wait for the full disk of node 3: add space there";
        assert_eq!(Reports::new(&all).majority_problems().collect::<Vec<_>>(), [named]);
    }

    #[test]
    fn a_leader_without_room_says_how_much_it_needs() {
        let feed = FeedFacts { lacks_disk_bytes: 3_000_000_000, ..FeedFacts::default() };
        let needed = "node 1 needs 3.00 GB more disk to keep what node 2 lacks";
        assert_eq!(problems(None, feed, &[]), [needed]);
    }
}
