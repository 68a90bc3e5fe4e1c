//! Whether this node is caught up, and how far the followers of its leaders are: the facts behind
//! `/health/caught-up`, `driftless status`, the page and the metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use driftless_core::engine::{Judge, Shortfall, Verdict};
use driftless_core::headroom::Resource;
use driftless_core::{Engine, EngineId, NodeId, PartitionId};

use super::feeds::Feeds;
use super::lock;
use crate::status::overview::{CatchUpFacts, FeedFacts};

/// The latest findings about each engine.
#[derive(Debug)]
pub(crate) struct CatchUp(Vec<Mutex<Findings>>);

#[derive(Debug, Default)]
struct Findings {
    judge: Judge,
    verdict: Verdict,
    stalled_nodes: Vec<NodeId>,
    is_spared: bool,
    awaited_disks: AwaitedDisks,
    feeds: Feeds,
}

/// The nodes with full disks without which leaders cannot commit, each with the nodes whose refills
/// wait for it.
type AwaitedDisks = BTreeMap<NodeId, BTreeSet<NodeId>>;

impl CatchUp {
    pub(super) fn new(engines: u8) -> Self {
        Self((0..engines).map(|_| Mutex::default()).collect())
    }

    pub(super) fn update(&self, id: EngineId, engine: &Engine) {
        let findings = &mut *lock(&self.0[usize::from(id.0)]);
        findings.verdict = findings.judge.judge(engine);
        findings.stalled_nodes = engine.stalled_nodes().collect();
        findings.is_spared = engine.is_spared();
        findings.feeds.update(engine);
        findings.awaited_disks.clear();
        for view in engine.partitions().filter_map(|id| engine.view(id)) {
            if let Some(full) = view.awaited_disk() {
                let refills = view.damaged_followers().filter(|node| *node != full);
                findings.awaited_disks.entry(full).or_default().extend(refills);
            }
        }
    }

    /// The verdicts on all engines, as one.
    pub(crate) fn facts(&self) -> CatchUpFacts {
        let verdicts: Vec<_> = self.0.iter().map(|it| lock(it).verdict.clone()).collect();
        let count = |wanted: &[Shortfall]| {
            let all = verdicts.iter().flat_map(|verdict| &verdict.shortfalls);
            let ids: Vec<_> =
                all.filter(|(_, it)| wanted.contains(it)).map(|(id, _)| *id).collect();
            // Users do not count the partition of the ring, unless it is the only one to blame.
            (ids.len() - usize::from(ids.len() > 1 && ids.contains(&PartitionId::RING))) as u64
        };
        let lacks = |resource| verdicts.iter().any(|it| it.copy_lacks == Some(resource));
        CatchUpFacts {
            caught_up: verdicts.iter().all(Verdict::is_caught_up),
            has_caught_up: verdicts.iter().all(|it| it.has_caught_up),
            knows_ring: verdicts.iter().all(|it| it.knows_ring),
            disk_stalled: verdicts.iter().any(|it| it.is_stalled),
            copy_lacks_disk: lacks(Resource::Disk),
            copy_lacks_memory: lacks(Resource::Memory),
            refilling: count(&[Shortfall::Refilling, Shortfall::Awaited]),
            lagging: count(&[Shortfall::Lagging]),
            leaderless: count(&[Shortfall::Leaderless]),
        }
    }

    /// The nodes whose disks do not answer, by their heartbeats.
    pub(crate) fn stalled_nodes(&self) -> BTreeSet<NodeId> {
        self.0.iter().flat_map(|it| lock(it).stalled_nodes.clone()).collect()
    }

    /// Whether the disk of this node is full, and its partitions go on without it.
    pub(crate) fn is_spared(&self) -> bool {
        self.0.iter().all(|it| lock(it).is_spared)
    }

    /// The full disks that the leaders on this node wait for.
    pub(crate) fn awaited_disks(&self) -> AwaitedDisks {
        let mut all = AwaitedDisks::new();
        for (full, refills) in self.0.iter().flat_map(|it| lock(it).awaited_disks.clone()) {
            all.entry(full).or_default().extend(refills);
        }
        all
    }

    /// The followers that are behind the leaders on this node.
    pub(crate) fn feeds(&self) -> BTreeMap<NodeId, FeedFacts> {
        FeedFacts::by_node(self.0.iter().flat_map(|it| lock(it).feeds.facts()))
    }
}

impl CatchUpFacts {
    /// One word for the state of the node.
    pub(crate) fn state(&self) -> &'static str {
        match self {
            Self { caught_up: true, .. } => "caught up",
            Self { disk_stalled: true, .. } => "stalled",
            Self { refilling: 1.., .. } => "refilling",
            Self { lagging: 1.., .. } => "lagging",
            Self { knows_ring: false, .. } => "starting",
            Self { .. } => "leaderless",
        }
    }

    /// Why the node is not caught up, as the rest of a sentence about it.
    pub(crate) fn reason(&self) -> Option<String> {
        let partitions = |count| format!("{count} partition{}", if count == 1 { "" } else { "s" });
        Some(match *self {
            Self { caught_up: true, .. } => return None,
            Self { disk_stalled: true, .. } => "has a disk that does not answer".to_owned(),
            Self { copy_lacks_disk: true, .. } => "needs more disk for its copy".to_owned(),
            Self { copy_lacks_memory: true, .. } => "needs more memory for its copy".to_owned(),
            Self { refilling: count @ 1.., .. } => {
                format!("is being refilled in {}", partitions(count))
            }
            Self { lagging: count @ 1.., .. } => format!("lags in {}", partitions(count)),
            Self { knows_ring: false, .. } => "waits for the ring".to_owned(),
            Self { leaderless, .. } => format!("waits for a leader in {}", partitions(leaderless)),
        })
    }
}
