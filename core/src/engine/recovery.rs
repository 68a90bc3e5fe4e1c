//! Makes an engine from files. It does no I/O itself: the driver gives it the bytes.

use alloc::collections::BTreeMap;
use alloc::string::ToString as _;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::BufferPool;
use crate::command::connection::Settings;
use crate::config::EngineConfig;
use crate::engine::disk::Disk;
use crate::engine::heartbeats::Heartbeats;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::rebalance::Strays;
use crate::engine::request::Clients;
use crate::engine::verify::Verifying;
use crate::engine::{Engine, Shared};
use crate::event::Event;
use crate::ids::{Life, NodeId, PartitionId, Term};
use crate::message::Lines;
use crate::outputs::{FileId, Outputs};
use crate::peers::Peers;
use crate::placement::Placement;
use crate::replica::{Counts, Loss, Replica};
use crate::rng::{Chance, Seed};
use crate::session::Sessions;
use crate::time::Now;
use crate::wal::{
    Beginning, FileContent, Identity, Outline, RecoveredPartition, Scans, Wal, WalError,
    WalRecovery,
};

/// Turns files into an engine; an empty listing makes one that has never run.
#[derive(Debug)]
pub struct Recovery {
    config: EngineConfig,
    placement: Arc<Placement>,
    seed: Seed,
    wal: WalRecovery,
}

impl Recovery {
    /// Takes the names and sizes of all files in the directory, and decides which to read.
    pub fn new(
        config: EngineConfig,
        placement: &Arc<Placement>,
        seed: Seed,
        listing: &[(FileId, u64)],
    ) -> Self {
        let identity = Identity {
            cluster: config.cluster,
            node: config.node,
            engine: config.engine,
            engines: config.engines,
        };
        let wal = WalRecovery::new(identity, config.limits.segment_bytes, listing, config.bug);
        let wal = if config.accept_loss { wal.salvaging() } else { wal };
        Self { config, placement: Arc::clone(placement), seed, wal }
    }

    /// Reads only terms and votes, for [`Recovery::hard_states`]. `earlier`: the result of an
    /// earlier reading of the same log, which has only grown since.
    #[must_use]
    pub fn hard_states_only(self, earlier: Scans) -> Self {
        Self { wal: self.wal.hard_states_only(earlier), ..self }
    }

    /// Reads no bytes of entries, for [`Recovery::outlines`]. `earlier`: as for
    /// [`Recovery::hard_states_only`].
    #[must_use]
    pub fn outlines_only(self, earlier: Scans) -> Self {
        Self { wal: self.wal.outlines_only(earlier), ..self }
    }

    /// The next file to feed, if any.
    pub fn wants(&self) -> Option<FileId> {
        self.wal.wants()
    }

    /// Takes the content of the file in [`Recovery::wants`]; `None` if nothing of it can be read.
    pub fn feed<'f>(&mut self, file: impl Into<FileContent<'f>>) -> Result<(), WalError> {
        self.wal.feed(file.into())
    }

    /// The term and vote of each partition in the log; other partitions have none. Also returns the
    /// scans, for reading the log again after it has grown.
    pub fn hard_states(self) -> (BTreeMap<PartitionId, (Term, Option<NodeId>)>, Scans) {
        self.wal.hard_states()
    }

    /// An outline of each partition in the log. Also returns the scans, for reading the log again
    /// after it has grown.
    pub fn outlines(self) -> (BTreeMap<PartitionId, Outline>, Scans) {
        self.wal.outlines()
    }

    /// Makes the engine. `out` gets its first writes and events. The driver takes the first turn at
    /// once.
    pub fn finish(self, now: Now, out: &mut Outputs) -> Result<Engine, WalError> {
        let Self { config, placement, seed, wal } = self;
        let mut chance = Chance::new(seed, 1);
        let begin = Beginning {
            salt: chance.bits() as u32,
            peers: placement.factor() > 1,
            fsync: config.fsync,
            sync_every: config.timing.sync_every,
        };
        let (mut found, mut wal) = wal.finish(begin);
        wal.flush(now.mono, &mut out.disk);
        out.events.append(&mut found.events);
        let mut partitions = Vec::new();
        for number in 1..=placement.partitions() {
            let id = PartitionId(number);
            if placement.engine_of(id, config.engines) != config.engine {
                continue;
            }
            let holds = placement.replicas(id).contains(&config.node);
            let replica = holds.then(|| {
                // A partition without any data may have lost all of it.
                let lost = || RecoveredPartition { damaged: found.damaged, ..<_>::default() };
                let own = found.partitions.remove(&id).unwrap_or_else(lost);
                Replica::recover(id, &config, &placement, own, now)
            });
            if let Some(replica) = &replica {
                if replica.is_lost() {
                    return Err(WalError::Lost(id));
                }
                if let Some(Loss { entries, chunks, .. }) = replica.loss() {
                    out.events.push(Event::LossAccepted { partition: id, entries, chunks });
                }
                if !replica.is_held_by(placement.replicas(id)) {
                    out.events.push(Event::OtherVoters { partition: id });
                }
            }
            partitions.push(Partition::new(id, replica));
        }
        Ok(assemble(config, placement, chance, partitions, wal, now))
    }
}

fn assemble(
    config: EngineConfig,
    placement: Arc<Placement>,
    chance: Chance,
    partitions: Vec<Partition>,
    wal: Wal,
    now: Now,
) -> Engine {
    let all = placement.nodes().iter().copied();
    let settings = settings(&config);
    let others: Vec<NodeId> = all.filter(|node| *node != config.node).collect();
    Engine {
        partitions: Partitions::new(partitions),
        heartbeats: Heartbeats::new(&others, now.wall),
        strays: Strays::default(),
        verifying: Verifying::default(),
        disk: Disk::default(),
        clients: Clients::new(&config, &placement, settings, now.mono),
        clock_ahead: false,
        started: false,
        wake: now.mono,
        failed: false,
        shared: Shared {
            life: wal.life(),
            begun: false,
            outlived: Life(0),
            now,
            peers: Peers::new(others.iter().copied(), now.mono),
            wal,
            sessions: Sessions::new(config.bug),
            chance,
            counts: Counts::default(),
            scratch: Vec::new(),
            pool: BufferPool::default(),
            copied: 0,
            visited: Cell::new(0),
            lines: Lines::default(),
            inbox: Vec::new(),
            config,
            placement,
        },
    }
}

/// The settings that CONFIG shows and cannot change.
fn settings(config: &EngineConfig) -> Settings {
    let mut settings = Settings::default();
    settings.define("proto-max-bulk-len", &config.limits.command_bytes.to_string());
    settings.define("appendfsync", config.fsync.in_redis_words());
    settings.define("port", &config.server.port.to_string());
    for (name, value) in &config.server.settings {
        settings.define(name, value);
    }
    settings
}
