//! Point-in-time recovery: the keys at an earlier time, from the files that nodes have retained.
//!
//! The first pass over the segments finds the unbroken [stretches](stretch) of each log. The second
//! finds the entry at which each passes the time. The third applies the entries up to there, from
//! the last snapshot before.

mod batches;
mod flushes;
mod stretch;
mod timeline;
mod undo;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::choice::is_majority;
use super::{Choice, Content, Keys, Verdict, write_sets};
use crate::command::stored_ring;
use crate::config::EngineConfig;
use crate::ids::{BatchId, Index, NodeId, PartitionId, Term};
use crate::outputs::FileId;
use crate::placement::KeyspaceSet;
use crate::replica::recover::offline::Replay;
use crate::ring::Ring;
use crate::time::WallTime;
use batches::Batches;
use stretch::{Cursor, Stretch};
use timeline::{Goal, Timeline, UNCERTAIN_MS};
pub use undo::{FlushHistory, NoUndo, Rescue, Undo, WhichFlush};

/// Passes the readable bytes of a file of a source to a function: a segment at once, a snapshot in
/// any write sets. Sources count from 0, in the order of [`History::add_source`].
pub type Fetch<'a> = &'a mut dyn FnMut(usize, FileId, &mut dyn FnMut(&[u8]));

/// The logs of the consensus partitions around one time.
#[derive(Debug)]
pub struct History {
    goal: Goal,
    sources: Vec<EngineConfig>,
    logs: Vec<Log>,
}

/// A stretch at a source. Without a readable base, it has no timeline.
#[derive(Debug)]
struct Log {
    source: usize,
    stretch: Stretch,
    timeline: Option<Timeline>,
}

/// The place at which the replay of a partition ends.
#[derive(Clone, Copy, Debug)]
pub struct Cut {
    /// The partition.
    pub partition: PartitionId,
    /// The source to read.
    pub source: usize,
    /// Whether its log has a committed entry after the time, so that no replica can have more.
    pub is_certain: bool,
    /// Whether it ends before a flush of the last second.
    pub avoids_flush: bool,
    log: usize,
    last: Index,
    /// See [`Timeline::due`].
    due: Index,
    /// The first batch of transactions to leave out.
    limit: Option<BatchId>,
}

impl Cut {
    /// Whether it leaves out writes from before the time: to avoid a flush, or to keep a
    /// transaction whole.
    pub fn omits_writes(&self) -> bool {
        self.last < self.due
    }

    /// What it may lack. At the end of a log, it is as complete as the `present` keys are.
    pub fn verdict(&self, present: &[Choice]) -> Verdict {
        match present.iter().find(|it| it.partition == self.partition).map(|it| &it.verdict) {
            _ if self.is_certain => Verdict::Complete,
            Some(Verdict::Missing(nodes)) => Verdict::MayLackWrites(nodes.clone()),
            Some(verdict) => verdict.clone(),
            None => Verdict::MayLackWrites(Vec::new()),
        }
    }
}

/// The files do not reach the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutOfReach {
    /// The partition with the shortest history.
    pub partition: PartitionId,
    /// The time from which that history is unbroken, if it has any.
    pub earliest: Option<WallTime>,
}

impl History {
    /// A history without sources, for the keys at the end of this millisecond.
    pub fn new(until: WallTime) -> Self {
        Self::of_keyspaces(until, KeyspaceSet::ALL)
    }

    /// The same if only some keyspaces matter, so that it need not avoid the flushes of others.
    pub fn of_keyspaces(until: WallTime, keyspaces: KeyspaceSet) -> Self {
        let goal = Goal { until, keyspaces };
        Self { goal, sources: Vec::new(), logs: Vec::new() }
    }

    /// Surveys the files of one engine of a node. `ring` tells which partitions are eventual.
    pub fn add_source(
        &mut self,
        config: EngineConfig,
        files: &BTreeSet<FileId>,
        ring: &Ring,
        fetch: Fetch<'_>,
    ) {
        let source = self.sources.len();
        let goal = self.goal;
        let is_wanted = |id| id <= PartitionId::MAX && !ring.is_eventual(id);
        let stretches = stretch::find((source, files), is_wanted, fetch);
        let mut cursors = Vec::new();
        for stretch in &stretches {
            let base = stretch.bases().find_map(|it| stretch::load(source, &config, it, fetch));
            let end = stretch.last.1;
            let at = base.as_ref().map_or(end, |(index, _)| *index);
            let state = base.map(|(_, replay)| replay.finish());
            let state = state.map(|(store, stamp)| Timeline::new(at, &store, stamp, goal));
            cursors.push(Cursor { stretch, at, end, state });
        }
        stretch::walk(source, &mut cursors, fetch, |timeline, entry| {
            let timeline = timeline.as_mut().expect("the other cursors are at their ends");
            timeline.add(entry, goal);
        });
        let timelines = cursors.into_iter().map(|it| it.state.filter(|_| it.at == it.end));
        let logs = timelines.collect::<Vec<_>>().into_iter().zip(stretches);
        self.logs.extend(logs.map(|(timeline, stretch)| Log { source, stretch, timeline }));
        self.sources.push(config);
    }

    /// The time of the latest entry.
    pub fn latest(&self) -> WallTime {
        let ends = self.logs.iter().filter_map(|log| Some(log.timeline.as_ref()?.ends));
        ends.max().unwrap_or_default()
    }

    /// The ring at the time, and a cut for each of its consensus partitions.
    pub fn choose(&self, newest: &Ring, fetch: Fetch<'_>) -> Result<(Ring, Vec<Cut>), OutOfReach> {
        let stored = self.cut(PartitionId::RING).and_then(|cut| {
            let (_, keys) = self.build(cut.source, &[cut], fetch).pop()?;
            let Content::Consensus(store, _) = keys.content else { return None };
            stored_ring(&store).filter(|_| keys.is_sound)
        });
        // After a resharding, only the old ring knows which partitions had the keys.
        let needs_ring = newest.partitioning().first() > PartitionId(1);
        let ring = stored.as_ref().unwrap_or(newest);
        let ids = || ring.partitioning().each_partition();
        let cuts: Option<Vec<Cut>> = ids().map(|id| self.cut(id)).collect();
        if let Some(cuts) = cuts.filter(|_| stored.is_some() || !needs_ring) {
            let mut cuts = self.between_batches(cuts)?;
            for cut in cuts.iter_mut().filter(|it| !newest.partitioning().has(it.partition)) {
                cut.is_certain |= self.is_passed_by_majority(cut, ring);
            }
            return Ok((ring.clone(), cuts));
        }
        let reach = ids().chain(needs_ring.then_some(PartitionId::RING)).map(|id| self.reach(id));
        Err(reach.max_by_key(|it| (it.earliest.is_none(), it.earliest)).expect("there is one"))
    }

    /// The last entry that a cut includes.
    pub fn last_of(&self, cut: &Cut) -> (Term, Index) {
        (self.logs[cut.log].stretch.term_at(cut.last).unwrap_or_default(), cut.last)
    }

    /// Builds the keys of those cuts that are read from a source. If a log ends with locks, they
    /// need [`Keys::finish_batch`].
    pub fn build(&self, source: usize, cuts: &[Cut], fetch: Fetch<'_>) -> Vec<(PartitionId, Keys)> {
        let config = &self.sources[source];
        let mut cursors = Vec::new();
        let cuts = cuts.iter().filter(|cut| cut.source == source);
        for cut in cuts.clone() {
            let stretch = &self.logs[cut.log].stretch;
            let end = cut.last;
            let mut bases = stretch.bases_up_to(end);
            let base = bases.find_map(|it| stretch::load(source, config, it, fetch));
            let is_sound = base.is_some();
            let (at, replay) = base.unwrap_or_else(|| (end, Replay::new(config)));
            cursors.push(Cursor { stretch, at, end, state: (replay, is_sound) });
        }
        stretch::walk(source, &mut cursors, fetch, |(replay, is_sound), entry| {
            *is_sound &= replay.add_entry((entry.term, entry.index), entry.bytes, config).is_ok();
        });
        let keys =
            cursors.into_iter().zip(cuts).map(|(Cursor { stretch, at, end, state }, cut)| {
                let (mut store, stamp) = state.0.finish();
                let is_sound = state.1 && at == end;
                if let Some(write_set) =
                    store.locks().and_then(|it| self.batches(cut).write_set(it.batch, cut.limit))
                {
                    write_sets::finish(&mut store, write_set);
                }
                let content = Content::Consensus(Box::new(store), stamp);
                (stretch.partition, Keys { content, is_sound })
            });
        keys.collect()
    }

    /// The logs of a partition that can be replayed, each with its place and whether no other one
    /// ends later. Those that end last come first.
    fn logs_of(&self, id: PartitionId) -> Vec<(usize, &Timeline, bool)> {
        let mut own: Vec<_> =
            self.logs.iter().enumerate().filter(|it| it.1.stretch.partition == id).collect();
        own.sort_by_key(|(_, log)| core::cmp::Reverse(log.stretch.last));
        let is_newest = |log: &Log| log.stretch.last == own[0].1.stretch.last;
        own.iter()
            .filter_map(|&(at, it)| Some((at, it.timeline.as_ref()?, is_newest(it))))
            .collect()
    }

    fn cut(&self, partition: PartitionId) -> Option<Cut> {
        self.cuts(partition).find_map(|(cut, reaches)| reaches.then_some(cut))
    }

    /// The cuts of the logs that begin early enough, and whether each reaches the time. Only the
    /// newest log counts beyond its commit index: the end of another may be outdated.
    fn cuts(&self, partition: PartitionId) -> impl Iterator<Item = (Cut, bool)> {
        let cleared = self.cleared(partition);
        self.logs_of(partition).into_iter().filter_map(move |(log, timeline, is_newest)| {
            let Timeline { begins, base, cut: last, avoids_flush, due, .. } = *timeline;
            let Log { source, ref stretch, .. } = self.logs[log];
            let is_certain = timeline.past.is_some_and(|past| past <= stretch.committed);
            let cut =
                Cut { partition, source, is_certain, avoids_flush, log, last, due, limit: None };
            (begins? <= self.goal.until && base <= cleared)
                .then_some((cut, is_certain || is_newest))
        })
    }

    /// The entries up to here are known to hold no flush of the last second. A snapshot of that
    /// second does not show whether it follows one, so only another log can vouch for it.
    fn cleared(&self, partition: PartitionId) -> Index {
        let mut timelines: Vec<_> = self.logs_of(partition).into_iter().map(|it| it.1).collect();
        timelines.sort_by_key(|it| it.base);
        timelines.into_iter().fold(Index(0), |cleared, it| {
            let is_sure =
                it.base <= cleared || it.sure_from().is_some_and(|at| at <= self.goal.until);
            if is_sure { cleared.max(it.cut) } else { cleared }
        })
    }

    /// Whether most voters have the entry after a cut, so that no earlier write can have been
    /// committed without them. No record tells that of the seal with which a replaced log ends.
    fn is_passed_by_majority(&self, cut: &Cut, ring: &Ring) -> bool {
        let row = ring.row(cut.partition);
        let next = cut.last.next();
        let Some(term) = self.logs[cut.log].stretch.term_at(next) else { return false };
        let logs = self.logs.iter().filter(|it| it.stretch.partition == cut.partition);
        let logs = logs.filter(|it| it.stretch.has((term, next)));
        let nodes: Vec<NodeId> = logs.map(|it| self.sources[it.source].node).collect();
        is_majority(&nodes, row.voters()) && is_majority(&nodes, row.target)
    }

    /// The batch at the end of a log, if it has a flush to avoid that only partition 0 shows.
    fn unfinished_flush(&self, cut: &Cut) -> Option<BatchId> {
        let batch = self.batches(cut).unfinished()?;
        let (_, decisions, _) = *self.logs_of(PartitionId::RING).first()?;
        decisions.decided_flushes.contains(&batch).then_some(batch)
    }

    fn batches(&self, cut: &Cut) -> &Batches {
        &self.logs[cut.log].timeline.as_ref().expect("the cut comes from it").batches
    }

    /// Makes all cuts agree on the transactions across partitions.
    fn between_batches(&self, mut cuts: Vec<Cut>) -> Result<Vec<Cut>, OutOfReach> {
        // The snapshot at the start of a chosen log may hide a flush that an older log shows.
        let all = cuts.iter().flat_map(|cut| self.cuts(cut.partition));
        let flushes = all.filter_map(|(cut, _)| self.limit_before_flush(&cut));
        let flushes = flushes.chain(cuts.iter().filter_map(|cut| self.unfinished_flush(cut))).min();
        let limit = cuts.iter().filter_map(|cut| self.batches(cut).limit()).chain(flushes).min();
        let Some(limit) = limit else { return Ok(cuts) };
        let earliest = Some(self.goal.until.shifted(UNCERTAIN_MS));
        for cut in &mut cuts {
            // The log of a replica that has just moved does not go back far.
            let agrees = |it: &Cut| self.batches(it).limit().is_none_or(|own| own >= limit);
            let moved =
                self.cuts(cut.partition).filter(|(it, _)| agrees(it)).find_map(|(it, reaches)| {
                    let last = self.batches(&it).cut_before(limit, it.last)?;
                    // A log that ends before the time still serves if it has the limit.
                    let has_limit = last < it.last.min(self.logs[it.log].stretch.committed);
                    let is_certain = it.is_certain || !reaches;
                    (reaches || has_limit).then_some(Cut {
                        last,
                        is_certain,
                        avoids_flush: it.avoids_flush || flushes == Some(limit),
                        due: it.due.max(cut.due),
                        limit: Some(limit),
                        ..it
                    })
                });
            *cut = moved.ok_or(OutOfReach { partition: cut.partition, earliest })?;
        }
        Ok(cuts)
    }

    /// The limit of a log that avoids a flush, unless the entries of that batch may be void.
    fn limit_before_flush(&self, cut: &Cut) -> Option<BatchId> {
        let limit = self.batches(cut).limit().filter(|_| cut.avoids_flush)?;
        let last = self.batches(cut).cut_before(limit, cut.last)?;
        (last < self.logs[cut.log].stretch.committed).then_some(limit)
    }

    fn reach(&self, partition: PartitionId) -> OutOfReach {
        let mut earliest: Option<WallTime> = None;
        for (_, timeline, is_newest) in self.logs_of(partition) {
            if is_newest || earliest.is_some_and(|from| from < timeline.ends) {
                earliest = earliest.into_iter().chain(timeline.sure_from()).min();
            }
        }
        OutOfReach { partition, earliest }
    }
}
