//! The beginning of an eventual replica: empty, or from its snapshot and log (R17). It writes as a
//! new actor in both cases (R1).

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::config::EngineConfig;
use crate::context::Context;
use crate::crdt::{Crdt, Loading};
use crate::dots::Actor;
use crate::event::Event;
use crate::eventual::snapshot::Snapshots;
use crate::ids::{Boot, Index, PartitionId};
use crate::rng::Rng;
use crate::store::Pass;
use crate::wal::RecoveredPartition;

/// What the disk has of a replica.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) crdt: Crdt,
    /// The last entry.
    pub(super) last: Index,
    /// False if the replica was filling, or damage has taken a part of it.
    pub(super) is_filled: bool,
    /// False if bytes with the right checksum made no sense, and were left out.
    pub(super) is_decoded: bool,
    pub(super) snapshots: Snapshots,
}

impl Recovered {
    /// Begins an empty replica. The log must have no data of the partition.
    pub(super) fn create(id: PartitionId, context: &mut Context<'_>) -> Self {
        // The log now calls the partition damaged, until it is filled.
        context.wal.clear(id, &mut context.out.disk);
        let actor = new_actor(context.boot, context.rng);
        context.out.events.push(Event::ReplicaCreated { partition: id });
        Self::empty(context.config, actor)
    }

    fn empty(config: &EngineConfig, actor: Actor) -> Self {
        let crdt = Crdt::new(config, actor);
        let snapshots = Snapshots::default();
        Self { crdt, last: Index(0), is_filled: false, is_decoded: true, snapshots }
    }
}

/// A replica while recovery reads its snapshot, and then its entries.
#[derive(Debug)]
pub(crate) struct Restore {
    read: Recovered,
    /// The snapshot, from its first chunk to its end.
    loading: Option<Result<Loading, Malformed>>,
    /// False if chunks of the snapshot are unreadable.
    is_whole: bool,
}

impl Restore {
    /// Begins an empty replica. It gets its actor at the end.
    pub(crate) fn new(config: &EngineConfig, is_whole: bool) -> Self {
        Self { read: Recovered::empty(config, Actor(0)), loading: None, is_whole }
    }

    /// Reads the data that recovery has kept.
    pub(crate) fn of(found: &RecoveredPartition, config: &EngineConfig) -> Self {
        let chunks = found.snapshot.iter().flat_map(|(.., chunks)| chunks);
        let mut restore = Self::new(config, !chunks.clone().any(Vec::is_empty));
        chunks.for_each(|chunk| restore.add_chunk(chunk, config));
        if let Some((index, ..)) = found.snapshot {
            restore.end_snapshot(index, config);
        }
        restore.with_entries(found)
    }

    /// Adds the entries that recovery has kept.
    pub(crate) fn with_entries(mut self, found: &RecoveredPartition) -> Self {
        for (_, index, entry) in found.entries.iter().chain(found.beyond.iter()) {
            self.add_entry(index, entry);
        }
        self
    }

    /// The last entry so far.
    pub(crate) fn last(&self) -> Index {
        self.read.last
    }

    /// Bytes of the records so far.
    pub(crate) fn memory(&self) -> usize {
        self.read.crdt.live_memory()
            + self.loading.iter().flatten().map(Loading::memory).sum::<usize>()
    }

    pub(crate) fn defragment(&mut self, pass: &mut Pass) {
        self.read.crdt.defragment(pass);
    }

    pub(crate) fn add_chunk(&mut self, chunk: &[u8], config: &EngineConfig) {
        self.loading = Some(match self.loading.take() {
            None => Loading::begin(config, chunk, self.is_whole),
            Some(loading) => loading.and_then(|mut it| it.take_chunk(chunk).map(|()| it)),
        });
    }

    pub(crate) fn end_snapshot(&mut self, index: Index, config: &EngineConfig) {
        let loading = self.loading.take().unwrap_or(Err(Malformed));
        match loading.and_then(|loading| Crdt::loaded(config, Actor(0), loading)) {
            Ok(crdt) => self.read.crdt = crdt,
            Err(Malformed) => self.read.is_decoded = false,
        }
        self.read.last = index;
        self.read.snapshots = Snapshots::after(index);
    }

    pub(crate) fn add_entry(&mut self, index: Index, entry: &[u8]) {
        // An empty entry has only forced a sync.
        self.read.is_decoded &= entry.is_empty() || self.read.crdt.replay(entry).is_ok();
        self.read.last = index;
    }

    /// The records alone, and whether all bytes made sense. `has_gaps`: some were unreadable.
    pub(crate) fn into_records(self, has_gaps: bool) -> (Crdt, bool) {
        let Recovered { mut crdt, is_decoded, .. } = self.read;
        if has_gaps || !is_decoded {
            crdt.forget_seen();
        }
        (crdt, is_decoded)
    }

    /// The replica. `None` if there is none.
    pub(super) fn finish(
        self,
        found: &RecoveredPartition,
        config: &EngineConfig,
        (boot, rng): (Boot, &mut Rng),
    ) -> Option<Recovered> {
        let actor = new_actor(boot, rng);
        let mut read = Recovered { is_filled: !found.damaged, ..self.read };
        if !self.is_whole || !found.beyond.is_empty() || !read.is_decoded {
            // `seen` would call the lost records removed, and so remove them from all peers.
            read.crdt.forget_seen();
            read.is_filled = false;
            read.snapshots = Snapshots::salvage();
        } else if config.salvages && found.damaged && found.snapshot.is_some() {
            // Damage may have hit only the footer. An ordinary start would refuse that file too.
            read.snapshots = Snapshots::salvage();
        }
        read.crdt.set_actor(actor);
        (read.is_filled || read.last > Index(0)).then_some(read)
    }
}

/// The identity of a writer (R1). The boot keeps it new even if a driver repeats its seed.
pub(super) fn new_actor(boot: Boot, rng: &mut Rng) -> Actor {
    Actor(rng.bits() ^ boot.0)
}
