//! Reads the files of one engine as its recovery does, and writes nothing.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::format1;
use crate::bytes::{Malformed, Reader};
use crate::command::stored_ring;
use crate::config::{EngineConfig, SyncedEnd};
use crate::crdt::{Crdt, Position};
use crate::entry;
use crate::event::Event;
use crate::eventual;
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::lineage::{Lineage, Origin};
use crate::message::EntryId;
use crate::outputs::FileId;
use crate::peers::notes_old_copy;
use crate::quorum::Config;
use crate::raft::{History, ending_with, origin_stamp};
use crate::replica::forwarding::Replies;
use crate::replica::recover::offline::Replay;
use crate::ring::Ring;
use crate::store::Store;
use crate::time::Stamp;
use crate::wal::{
    Beginning, FileContent, Identity, Loader, LoggedEntry, RecoveredPartition, WalError,
    WalRecovery,
};

/// Bytes of a chunk when two eventual replicas merge.
const CHUNK_BYTES: usize = 1 << 20;

/// The format of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Format 1: see [`format1`].
    First,
    /// A format that nodes still write.
    Current,
}

/// What a [`Reading`] does besides its survey.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// The consensus partitions to build.
    pub consensus: BTreeSet<PartitionId>,
    /// The eventual partitions to build.
    pub eventual: BTreeSet<PartitionId>,
    /// Whether to read around damage. Then all files are held in memory.
    pub salvage: bool,
}

/// How much a copy of a partition holds.
#[derive(Clone, Debug, Default)]
pub struct Extent {
    /// The term and index of its last entry.
    pub last: (Term, Index),
    /// Whether it may have had more: see [`RecoveredPartition::damaged`].
    pub damaged: bool,
    /// Entries before the last one that cannot be read.
    pub lost_entries: u64,
    /// Chunks of its snapshot that cannot be read.
    pub lost_chunks: u32,
    pub(super) chunks: u32,
    pub(super) snapshot: Index,
    /// The last configuration in its snapshot or log.
    pub(super) config: Option<Config>,
    /// What tells its log from one of another history.
    pub(super) history: History,
    /// The term and stamp of entry 1, if the log still has it.
    first: Option<(Term, Stamp)>,
}

impl Extent {
    /// Whether parts before its last entry cannot be read.
    pub fn has_gaps(&self) -> bool {
        self.lost_entries > 0 || self.lost_chunks > 0
    }

    /// Adds the noted commit index and the marks of damage, once all entries are read.
    fn complete(&mut self, own: &RecoveredPartition, is_old_copy: bool) {
        let (term, index) = self.last;
        let noted = own.commit;
        let has_noted =
            self.history.lineage.at(noted.index).is_some_and(|it| it.term == noted.term);
        if has_noted && noted.index <= index && !self.has_gaps() {
            self.history.commit = noted.index;
        }
        self.history.last = EntryId { term, index };
        self.history.is_old_copy = own.damaged && is_old_copy;
        self.damaged = own.damaged;
    }
}

/// What the files of an engine, or of a whole node, say about their partitions.
#[derive(Debug, Default)]
pub struct Survey {
    /// The newest ring.
    pub ring: Option<Ring>,
    /// Its copies of partitions.
    pub copies: BTreeMap<PartitionId, Extent>,
    /// The files with damage that no start of the node has met yet.
    pub damaged_files: BTreeSet<FileId>,
    /// The candidates of its last votes.
    pub(super) candidates: BTreeSet<NodeId>,
    /// Whether the log has ever needed other nodes: to begin, or for a repair.
    pub(super) needed_peers: bool,
    /// The keys of its copy of partition 0, with the chunks of decided transactions.
    pub(super) decisions: Option<Box<Store>>,
}

impl Survey {
    /// Adds the survey of another engine of the node.
    pub fn add(&mut self, mut other: Self) {
        self.ring = self.ring.take().into_iter().chain(other.ring).max_by_key(Ring::epoch);
        self.copies.append(&mut other.copies);
        self.damaged_files.append(&mut other.damaged_files);
        self.candidates.append(&mut other.candidates);
        self.needed_peers |= other.needed_peers;
        self.decisions = self.decisions.take().or(other.decisions);
    }

    /// Whether [`Wanted::salvage`] might find more.
    pub fn has_damage(&self) -> bool {
        !self.damaged_files.is_empty() || self.copies.values().any(|copy| copy.damaged)
    }

    /// Whether the two show that they are of different clusters: by the ids of their rings, or by
    /// two entries that one leader cannot both have written.
    pub fn contradicts(&self, other: &Self) -> bool {
        let id = |survey: &Self| survey.ring.as_ref().map(Ring::id).filter(|id| *id != 0);
        if let (Some(ours), Some(theirs)) = (id(self), id(other)) {
            return ours != theirs;
        }
        self.copies.iter().any(|(id, ours)| {
            let both = ours.first.zip(other.copies.get(id).and_then(|theirs| theirs.first));
            both.is_some_and(|(ours, theirs)| ours.0 == theirs.0 && ours.1 != theirs.1)
        })
    }
}

/// The keys of a partition.
#[derive(Debug)]
pub struct Keys {
    /// The keys themselves.
    pub content: Content,
    /// False if bytes with the right checksum made no sense, or keys differ from their digest.
    pub is_sound: bool,
}

/// The keys of a partition of either kind.
#[derive(Debug)]
pub enum Content {
    /// The store, and the time of its log.
    Consensus(Box<Store>, Stamp),
    /// The records.
    Eventual(Box<Crdt>),
}

impl Keys {
    /// Adds another copy of an eventual partition, as anti-entropy would (R11, R12).
    pub fn merge(&mut self, other: &Self) {
        let (Content::Eventual(ours), Content::Eventual(theirs)) =
            (&mut self.content, &other.content)
        else {
            unreachable!("only eventual partitions have several sources");
        };
        let mut next = Some(Position::default());
        while let Some(at) = next {
            let mut request = Vec::new();
            let mut chunk = Vec::new();
            ours.ask(&at, &mut request);
            theirs.chunk(&request, CHUNK_BYTES, &mut chunk).expect("the request was just made");
            let taken = ours.take_chunk(&at, &chunk, theirs.seen(), &mut Vec::new());
            next = taken.ok().flatten().expect("the piece answers the request").next;
        }
        ours.merge_seen(theirs.seen(), &mut Vec::new());
        ours.finish_work();
        self.is_sound &= other.is_sound;
    }
}

/// One pass over the files of an engine. It is fed like a [`crate::Recovery`].
#[derive(Debug)]
pub struct Reading {
    wal: WalRecovery,
    collector: Collector,
}

impl Reading {
    /// Takes the names and sizes of all files of the engine.
    pub fn new(
        config: EngineConfig,
        format: Format,
        listing: &[(FileId, u64)],
        mut wanted: Wanted,
    ) -> Self {
        let EngineConfig { cluster, node, engine, engines, .. } = config;
        let identity = Identity { cluster, node, engine, engines };
        let wal = WalRecovery::new(identity, config.limits.segment_bytes, listing);
        let wal = if format == Format::First { wal.of_format_1() } else { wal };
        let wal = if wanted.salvage { wal.salvaging() } else { wal };
        // Damage may have destroyed the engine's copy of the ring.
        wanted.consensus.insert(PartitionId::RING);
        Self { wal, collector: Collector { config, format, wanted, partitions: BTreeMap::new() } }
    }

    /// See [`crate::config::EngineConfig::synced_end`].
    #[must_use]
    pub fn with_synced_end(mut self, end: Option<SyncedEnd>) -> Self {
        self.wal.synced_end = end;
        self
    }

    /// The next file to feed, if any.
    pub fn wants(&self) -> Option<FileId> {
        self.wal.wants()
    }

    /// Takes the next chunk of that file.
    pub fn feed_chunk(&mut self, chunk: &FileContent<'_>, is_last: bool) -> Result<(), WalError> {
        self.wal.feed_chunk(chunk, is_last, &mut self.collector)
    }

    /// The survey, and the keys of the wanted partitions that the log has.
    pub fn finish(self) -> (Survey, BTreeMap<PartitionId, Keys>) {
        let Self { wal, mut collector } = self;
        let (mut found, wal) = wal.finish(Beginning::default());
        let is_old_copy = notes_old_copy(wal.note_on_boots());
        let ring = found.partitions.remove(&PartitionId::RING_COPY).and_then(|own| own.snapshot);
        let ring = ring.and_then(|(.., chunks)| Ring::decode(chunks.first()?).ok());
        let mut survey = Survey { ring, needed_peers: found.damaged, ..Survey::default() };
        survey.damaged_files.extend(found.events.iter().filter_map(|event| match event {
            Event::Damaged { file, .. } => Some(*file),
            _ => None,
        }));
        let mut built = BTreeMap::new();
        for (id, own) in found.partitions.into_iter().filter(|(id, _)| *id <= PartitionId::MAX) {
            collector.open(id, &own);
            let partition = collector.partitions.remove(&id).expect("it was just opened");
            survey.candidates.extend(own.hard_state.1);
            let mut extent = partition.extent.clone();
            extent.complete(&own, is_old_copy);
            survey.copies.insert(id, extent);
            built.extend(partition.finish().map(|keys| (id, keys)));
        }
        if let Some(Keys { content: Content::Consensus(store, _), .. }) =
            built.remove(&PartitionId::RING)
        {
            survey.ring = survey.ring.or_else(|| stored_ring(&store));
            survey.decisions = Some(store);
        }
        (survey, built)
    }
}

/// Measures all partitions, and builds the wanted ones.
#[derive(Debug)]
struct Collector {
    config: EngineConfig,
    format: Format,
    wanted: Wanted,
    partitions: BTreeMap<PartitionId, Partition>,
}

#[derive(Debug)]
struct Partition {
    extent: Extent,
    builder: Option<Builder>,
    is_sound: bool,
}

#[derive(Debug)]
enum Builder {
    Consensus(Box<Replay>),
    Eventual(Box<eventual::Restore>),
}

impl Collector {
    fn partition(&mut self, id: PartitionId, is_whole: bool) -> (&mut Partition, &EngineConfig) {
        let Self { config, wanted, partitions, .. } = self;
        let partition = partitions.entry(id).or_insert_with(|| {
            let builder = if wanted.eventual.contains(&id) {
                Some(Builder::Eventual(Box::new(eventual::Restore::new(config, is_whole))))
            } else {
                let replay = || Builder::Consensus(Box::new(Replay::new(config)));
                wanted.consensus.contains(&id).then(replay)
            };
            Partition { extent: Extent::default(), builder, is_sound: true }
        });
        (partition, config)
    }

    /// Begins a partition if the log had no data for it, or has kept its data for salvage.
    fn open(&mut self, id: PartitionId, own: &RecoveredPartition) {
        let chunks = own.snapshot.iter().flat_map(|(.., chunks)| chunks);
        self.partition(id, !chunks.clone().any(Vec::is_empty));
        if !self.wanted.salvage {
            return;
        }
        chunks.for_each(|chunk| self.chunk(id, chunk));
        if let Some((index, term, _)) = own.snapshot {
            self.end_snapshot(id, Some((index, term)));
        }
        for (term, index, bytes) in own.entries.iter().chain(own.beyond.iter()) {
            self.entry(id, LoggedEntry { term, index, committed: index, bytes });
        }
    }
}

impl Loader for Collector {
    fn takes(&self, id: PartitionId) -> bool {
        id <= PartitionId::MAX && !self.wanted.salvage
    }

    fn chunk(&mut self, id: PartitionId, chunk: &[u8]) {
        let format = self.format;
        let (partition, config) = self.partition(id, true);
        partition.is_sound &= partition.add_chunk(chunk, format, config).is_ok();
    }

    fn end_snapshot(&mut self, id: PartitionId, last: Option<(Index, Term)>) {
        let Some((index, term)) = last else {
            self.partitions.remove(&id);
            return;
        };
        let has_digest = self.format == Format::Current;
        let (Partition { extent, builder, is_sound }, config) = self.partition(id, true);
        extent.snapshot = index;
        extent.last = (term, index);
        let lineage = &mut extent.history.lineage;
        *lineage = ending_with(core::mem::take(lineage), EntryId { term, index });
        match builder {
            Some(Builder::Consensus(replay)) if has_digest && extent.lost_chunks == 0 => {
                *is_sound &= replay.has_right_keys();
            }
            Some(Builder::Eventual(restore)) => restore.end_snapshot(index, config),
            Some(Builder::Consensus(_)) | None => {}
        }
    }

    fn entry(&mut self, id: PartitionId, entry: LoggedEntry<'_>) {
        let format = self.format;
        let (partition, config) = self.partition(id, true);
        partition.is_sound &= partition.add_entry(entry, format, config).is_ok();
    }
}

impl Partition {
    fn add_chunk(
        &mut self,
        chunk: &[u8],
        format: Format,
        config: &EngineConfig,
    ) -> Result<(), Malformed> {
        let number = self.extent.chunks;
        self.extent.chunks += 1;
        self.extent.lost_chunks += u32::from(chunk.is_empty());
        let is_old = format == Format::First && !chunk.is_empty();
        let chunk =
            if is_old && number == 0 { format1::header(chunk)?.into() } else { Cow::from(chunk) };
        if number == 0 {
            let mut header = Reader::new(&chunk);
            self.extent.config = config_in_header(&mut header).ok();
            let lineage = Replies::take(&mut header).and_then(|_| Lineage::take(&mut header));
            self.extent.history.lineage = lineage.unwrap_or_default();
        }
        match &mut self.builder {
            None => {}
            Some(Builder::Eventual(restore)) => restore.add_chunk(&chunk, config),
            Some(Builder::Consensus(replay)) if chunk.is_empty() => replay.store_mut().lose_chunk(),
            Some(Builder::Consensus(replay)) if is_old && number > 0 => {
                format1::load_chunk(&chunk, replay.store_mut())?;
            }
            Some(Builder::Consensus(replay)) => replay.add_chunk(number, &chunk)?,
        }
        Ok(())
    }

    fn add_entry(
        &mut self,
        LoggedEntry { term, index, bytes, .. }: LoggedEntry<'_>,
        format: Format,
        config: &EngineConfig,
    ) -> Result<(), Malformed> {
        let extent = &mut self.extent;
        extent.lost_entries += index.previous().0.saturating_sub(extent.last.1.0);
        extent.last = (term, index);
        let lineage = &mut extent.history.lineage;
        if lineage.at(Index(u64::MAX)).is_none_or(|last| last.index < index && last.term < term) {
            lineage.push(Origin { index, term, stamp: origin_stamp(bytes) });
        }
        if let Some(config) = entry::config_of(bytes) {
            extent.config = Some(config);
        }
        if index == Index(1) && term > Term(0) {
            extent.first = entry::decode(bytes).ok().map(|entry| (term, entry.stamp));
        }
        match &mut self.builder {
            None => {}
            Some(Builder::Eventual(restore)) => restore.add_entry(index, bytes),
            Some(Builder::Consensus(replay)) if format == Format::First => {
                replay.add_entry((term, index), &format1::entry(bytes)?, config)?;
            }
            Some(Builder::Consensus(replay)) => replay.add_entry((term, index), bytes, config)?,
        }
        Ok(())
    }

    fn finish(self) -> Option<Keys> {
        let Self { extent, builder, is_sound } = self;
        Some(match builder? {
            Builder::Consensus(replay) => {
                let (store, stamp) = replay.finish();
                Keys { content: Content::Consensus(Box::new(store), stamp), is_sound }
            }
            Builder::Eventual(restore) => {
                let (crdt, is_sound) = restore.into_records(extent.has_gaps());
                Keys { content: Content::Eventual(Box::new(crdt)), is_sound }
            }
        })
    }
}

/// The configuration in the header of a snapshot, behind its stamp and digest.
fn config_in_header(header: &mut Reader<'_>) -> Result<Config, Malformed> {
    header.take(size_of::<Stamp>() + size_of::<u128>())?;
    Config::take(header)
}
