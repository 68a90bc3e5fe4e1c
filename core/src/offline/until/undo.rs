//! Rebuilds the keys that a flush has removed.
//!
//! **Invariant: each partition yields exactly what the flush took from it, or the undo fails.** Its
//! log is replayed through the flush, which sets the keys aside. Times only tell which flush is
//! meant, so no racing write is missed, not even one of the same entry or write set.
//!
//! One replica is enough, since a term and an index determine all entries before them. The log
//! after the flush may be gone.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::Fetch;
use super::flushes::{Flush, Search};
use super::stretch::{self, Cursor, Stretch};
use super::timeline::UNCERTAIN_MS;
use crate::config::EngineConfig;
use crate::ids::{Index, PartitionId, Term};
use crate::offline::{Content, Keys};
use crate::outputs::FileId;
use crate::placement::{KeyspaceSet, Partitioning};
use crate::replica::recover::offline::Replay;
use crate::ring::Ring;
use crate::time::WallTime;

/// The flush to undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhichFlush {
    /// The last one that empties any of the wanted keyspaces.
    Last,
    /// The one that a node has received at this time. It empties all of them.
    SentAt(WallTime),
}

impl WhichFlush {
    /// Equal flushes within this time count as one. A cluster client sends its flush to each
    /// primary, and the last of those finds nearly nothing.
    pub const BURST_MS: i64 = UNCERTAIN_MS;
    /// The longest time that a flush takes to reach all logs, with the errors of clocks.
    pub const LONGEST_WAY_MS: i64 = 60_000;
}

/// The flushes in the logs of the consensus partitions.
#[derive(Debug)]
pub struct FlushHistory {
    which: WhichFlush,
    wanted: KeyspaceSet,
    sources: Vec<EngineConfig>,
    logs: BTreeMap<PartitionId, Vec<Log>>,
    /// The engines' copies of the ring. After a resharding, only an old one has the old partitions.
    rings: Vec<Ring>,
}

#[derive(Debug)]
struct Log {
    source: usize,
    stretch: Stretch,
    flushes: Vec<Flush>,
}

/// A flush that the files can undo.
#[derive(Debug)]
pub struct Undo {
    /// The Unix time at which it was logged.
    pub at: WallTime,
    /// The wanted keyspaces that it has emptied.
    pub keyspaces: KeyspaceSet,
    /// A ring with its partitions.
    pub ring: Ring,
    /// One for each partition with these keyspaces, in order.
    pub rescues: Vec<Rescue>,
}

/// The entries with a flush in one partition.
#[derive(Clone, Copy, Debug)]
pub struct Rescue {
    /// The partition.
    pub partition: PartitionId,
    /// The source to read.
    pub source: usize,
    log: usize,
    first: Flush,
    last: Flush,
}

impl Rescue {
    /// The entries from the first flush of the burst to the last.
    pub fn entries(&self) -> RangeInclusive<Index> {
        self.first.index..=self.last.index
    }

    /// The term of the last of those.
    pub fn term(&self) -> Term {
        self.last.term
    }
}

/// Why the files cannot undo a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoUndo {
    /// They have no such flush.
    NotFound,
    /// They lack the keys that one partition had before it.
    OutOfReach {
        /// The time of the flush.
        at: WallTime,
        /// The partition.
        partition: PartitionId,
    },
}

impl FlushHistory {
    /// A history without sources.
    pub fn new(which: WhichFlush, wanted: KeyspaceSet) -> Self {
        Self { which, wanted, sources: Vec::new(), logs: BTreeMap::new(), rings: Vec::new() }
    }

    /// See [`super::History::add_source`].
    pub fn add_source(
        &mut self,
        config: EngineConfig,
        files: &BTreeSet<FileId>,
        ring: &Ring,
        fetch: Fetch<'_>,
    ) {
        let source = self.sources.len();
        let has_keys =
            |id| id != PartitionId::RING && id <= PartitionId::MAX && !ring.is_eventual(id);
        let is_wanted = |id| has_keys(id) || id == PartitionId::RING_COPY;
        let all = stretch::find((source, files), is_wanted, fetch).into_iter();
        let (stretches, rings): (Vec<_>, Vec<_>) = all.partition(|it| has_keys(it.partition));
        for copy in rings.iter().flat_map(Stretch::bases).flatten() {
            let add = |chunk: &[u8]| self.rings.extend(Ring::decode(chunk));
            copy.read(|feed| fetch(source, copy.file(), feed), add);
        }
        let mut cursors: Vec<_> = stretches.iter().map(|it| it.whole(Search::default())).collect();
        stretch::walk(source, &mut cursors, fetch, Search::add);
        let searches: Vec<_> = cursors.into_iter().map(|it| it.state).collect();
        for (stretch, search) in stretches.into_iter().zip(searches) {
            let flushes = search.finish(|| {
                let base = stretch.bases().find_map(|it| stretch::load(source, &config, it, fetch));
                base.map_or(0, |(_, replay)| replay.finish().0.leader_skew())
            });
            self.logs.entry(stretch.partition).or_default().push(Log { source, stretch, flushes });
        }
        self.sources.push(config);
    }

    /// Finds the flush, and a log for it in each partition.
    pub fn choose(&self, newest: &Ring) -> Result<Undo, NoUndo> {
        // Later partitions have the later flushes, whatever clocks have shown.
        let generation = |id| {
            let mut all = self.rings.iter().chain([newest]).map(Ring::partitioning);
            all.find(|it| it.has(id)).map(Partitioning::first)
        };
        let meant = self.logs.keys().filter_map(|id| Some((*id, *self.burst(*id).first()?)));
        let meant = match self.which {
            WhichFlush::Last => meant.max_by_key(|(id, flush)| (generation(*id), flush.at)),
            WhichFlush::SentAt(_) => meant.min_by_key(|(_, flush)| flush.at),
        };
        let (partition, flush) = meant.ok_or(NoUndo::NotFound)?;
        let lacks = |partition| NoUndo::OutOfReach { at: flush.at, partition };
        let rings = self.rings.iter().chain([newest]).filter(|it| it.partitioning().has(partition));
        let ring = rings.max_by_key(|it| it.epoch()).ok_or(lacks(partition))?.clone();
        let all = ring.partitioning();
        let keyspaces = flush.keyspaces.among(self.wanted);
        let has_any = |id: &_| keyspaces.iter().any(|it| all.whole(it).is_none_or(|at| at == *id));
        let rescue = |id| self.rescue(id, &flush).ok_or(lacks(id));
        let rescues =
            all.each_partition().filter(has_any).map(rescue).collect::<Result<Vec<_>, _>>()?;
        // The first flush of a burst has taken the keys, and its files are the first to give way.
        let first =
            rescues.iter().map(|it| it.first).min_by_key(|it| it.at).and_then(|it| it.batch);
        let has_first =
            |id| first.is_none() || self.flushes_of(id).iter().any(|it| it.batch == first);
        if let Some(rescue) = rescues.iter().find(|it| !has_first(it.partition)) {
            return Err(lacks(rescue.partition));
        }
        Ok(Undo { at: flush.at, keyspaces, ring, rescues })
    }

    /// Builds the partitions that are read from a source. Only [`Undo::keyspaces`] go back.
    pub fn build(&self, source: usize, undo: &Undo, fetch: Fetch<'_>) -> Vec<(PartitionId, Keys)> {
        let config = &self.sources[source];
        let mut cursors = Vec::new();
        for rescue in undo.rescues.iter().filter(|it| it.source == source) {
            let stretch = &self.logs[&rescue.partition][rescue.log].stretch;
            let mut bases = stretch.bases_up_to(rescue.first.index.previous());
            let base = bases.find_map(|it| stretch::load(source, config, it, fetch));
            let is_sound = base.is_some();
            let end = rescue.last.index;
            let (at, replay) = base.unwrap_or_else(|| (end, Replay::new(config)));
            cursors.push(Cursor { stretch, at, end, state: (replay, is_sound, rescue.first) });
        }
        stretch::walk(source, &mut cursors, fetch, |(replay, is_sound, first), entry| {
            if entry.index == first.index {
                replay.store_mut().begin_rescue();
            }
            *is_sound &= replay.add_entry((entry.term, entry.index), entry.bytes, config).is_ok();
        });
        let keys = cursors.into_iter().map(|Cursor { stretch, at, end, state }| {
            let (replay, is_sound, first) = state;
            let (mut store, stamp) = replay.finish();
            // WATCH may abort a transaction with a flush. A write set is decided.
            let is_as_logged = store.end_rescue(undo.keyspaces) || first.batch.is_none();
            // Locks belong to a later batch, which must not be finished.
            if store.has_locks() {
                store.unlock();
            }
            let content = Content::Consensus(Box::new(store), stamp);
            (stretch.partition, Keys { content, is_sound: is_sound && is_as_logged && at == end })
        });
        keys.collect()
    }

    /// A log that has this flush in a partition, and the keys before it.
    fn rescue(&self, partition: PartitionId, meant: &Flush) -> Option<Rescue> {
        let logs = self.logs.get(&partition)?;
        let burst = self.burst(partition);
        // Before release 0.4, each partition logs a flush on its own.
        let is_same = |own: &&Flush| {
            own.batch == meant.batch
                && own.at.ahead_of(meant.at).abs() <= WhichFlush::LONGEST_WAY_MS
        };
        burst.first().filter(is_same)?;
        let first = *burst.iter().min_by_key(|it| it.index)?;
        let last = *burst.iter().max_by_key(|it| it.index)?;
        let log = logs.iter().position(|Log { stretch, .. }| {
            stretch.has((last.term, last.index))
                && stretch.bases_up_to(first.index.previous()).next().is_some()
        })?;
        Some(Rescue { partition, source: logs[log].source, log, first, last })
    }

    /// The flush that is meant if only this partition counts, and then its repetitions.
    fn burst(&self, partition: PartitionId) -> Vec<Flush> {
        let mut all = self.flushes_of(partition);
        match self.which {
            WhichFlush::Last => {
                all.retain(|it| !it.keyspaces.among(self.wanted).is_empty());
                all.reverse();
            }
            WhichFlush::SentAt(sent) => all.retain(|it| {
                it.keyspaces.among(self.wanted) == self.wanted
                    && (-UNCERTAIN_MS..WhichFlush::LONGEST_WAY_MS).contains(&it.at.ahead_of(sent))
            }),
        }
        if let WhichFlush::SentAt(sent) = self.which {
            // A FLUSHALL just before a FLUSHDB empties the same keyspace, but is another flush.
            let nearest =
                all.iter().min_by_key(|it| it.at.ahead_of(sent).abs()).map(|it| it.keyspaces);
            all.retain(|it| Some(it.keyspaces) == nearest);
        }
        let Some(&meant) = all.first() else { return all };
        let middle = match self.which {
            WhichFlush::Last => meant.at,
            WhichFlush::SentAt(sent) => meant.at.max(sent),
        };
        let near =
            all.into_iter().take_while(|it| it.at.ahead_of(middle).abs() <= WhichFlush::BURST_MS);
        near.filter(|it| it.keyspaces == meant.keyspaces).collect()
    }

    /// The flushes of a partition in the order of its log, without those of replaced entries.
    fn flushes_of(&self, partition: PartitionId) -> Vec<Flush> {
        let logs = &self.logs[&partition];
        let mut all: BTreeMap<(Index, usize), Flush> = BTreeMap::new();
        for Log { stretch: own, flushes, .. } in logs {
            let newer = || logs.iter().map(|it| &it.stretch).filter(|it| it.last > own.last);
            let stands = |it: &&Flush| !newer().any(|log| log.contradicts((it.term, it.index)));
            all.extend(flushes.iter().filter(stands).map(|it| ((it.index, it.place), *it)));
        }
        // A new leader may log a write set again, without effect.
        let mut batches = BTreeSet::new();
        all.into_values().filter(|it| it.batch.is_none_or(|batch| batches.insert(batch))).collect()
    }
}
