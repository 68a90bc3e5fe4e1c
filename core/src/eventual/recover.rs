//! The beginning of an eventual replica: empty, or from its snapshot and log (R17). It writes as a
//! new actor in both cases (R1).

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::config::{EngineConfig, planted};
use crate::context::Context;
use crate::crdt::Crdt;
use crate::dots::Actor;
use crate::event::Event;
use crate::eventual::snapshot::Snapshots;
use crate::ids::{Index, Life, PartitionId, Term};
use crate::rng::Chance;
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
        let actor = new_actor(context.config, (context.life, context.chance));
        if planted!(ActorOutlivesRestart, context.config.bug) {
            context.wal.hard_state(id, Term(actor.0), None);
        }
        context.out.events.push(Event::ReplicaCreated { partition: id });
        Self::empty(context.config, actor)
    }

    fn empty(config: &EngineConfig, actor: Actor) -> Self {
        let (crdt, snapshots) = (Crdt::new(config, actor), Snapshots::default());
        Self { crdt, last: Index(0), is_filled: false, is_decoded: true, snapshots }
    }

    /// Reads a replica. `None` if there is none.
    pub(super) fn read(
        found: &RecoveredPartition,
        config: &EngineConfig,
        run: (Life, &mut Chance),
    ) -> Option<Self> {
        let actor = planted!(new_actor(config, run), config.bug, ActorOutlivesRestart => {
            Actor(found.hard_state.0.0)
        });
        let mut read = Self { is_filled: !found.damaged, ..Self::empty(config, actor) };
        let mut has_gaps = !found.beyond.is_empty();
        if let Some((index, _, chunks)) = &found.snapshot {
            has_gaps |= chunks.iter().any(Vec::is_empty);
            match Crdt::load(config, actor, chunks) {
                Ok(crdt) => read.crdt = crdt,
                Err(Malformed) => read.is_decoded = false,
            }
            (read.last, read.snapshots) = (*index, Snapshots::after(*index));
        }
        for (_, index, entry) in found.entries.iter().chain(found.beyond.iter()) {
            // An empty entry has only forced a sync.
            read.is_decoded &= entry.is_empty() || read.crdt.replay(entry).is_ok();
            read.last = index;
        }
        if has_gaps || !read.is_decoded {
            // `seen` would call the lost records removed, and so remove them from all peers.
            if planted!(true, config.bug, SalvageKeepsSeen => false) {
                read.crdt.forget_seen();
            }
            (read.is_filled, read.snapshots) = (false, Snapshots::salvage());
        }
        read.crdt.set_actor(actor);
        (read.is_filled || read.last > Index(0)).then_some(read)
    }
}

/// The identity of a writer (R1). The life keeps it new even if a driver repeats its seed.
pub(super) fn new_actor(config: &EngineConfig, (life, chance): (Life, &mut Chance)) -> Actor {
    Actor(planted!(chance.bits() ^ life.0, config.bug, ActorIsNodeNumber => config.node.0.into()))
}
