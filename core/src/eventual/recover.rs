//! Reads the records of an eventual replica from its snapshot and log (R17).

use crate::config::{EngineConfig, planted};
use crate::crdt::Crdt;
use crate::dots::Actor;
use crate::eventual::snapshot::Snapshots;
use crate::ids::Index;
use crate::wal::RecoveredPartition;

/// What the disk has of a replica.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) crdt: Crdt,
    /// The last entry.
    pub(super) last: Index,
    /// False if the replica was filling, or damage has taken a part of it.
    pub(super) is_filled: bool,
    pub(super) snapshots: Snapshots,
}

impl Recovered {
    /// A replica that has nothing yet.
    pub(super) fn empty(config: &EngineConfig, actor: Actor) -> Self {
        let (crdt, snapshots) = (Crdt::new(config, actor), Snapshots::default());
        Self { crdt, last: Index(0), is_filled: false, snapshots }
    }

    /// Reads a replica. `None` if there is none, or its snapshot makes no sense.
    pub(super) fn read(
        config: &EngineConfig,
        actor: Actor,
        found: &RecoveredPartition,
    ) -> Option<Self> {
        let mut read = Self { is_filled: !found.damaged, ..Self::empty(config, actor) };
        let mut has_gaps = !found.beyond.is_empty();
        if let Some((index, _, chunks)) = &found.snapshot {
            has_gaps |= chunks.iter().any(|chunk| chunk.is_empty());
            read.crdt = Crdt::load(config, actor, chunks).ok()?;
            (read.last, read.snapshots) = (*index, Snapshots::after(*index));
        }
        for (_, index, entry) in found.entries.iter().chain(found.beyond.iter()) {
            // An empty entry has only forced a sync.
            let is_read = entry.is_empty() || read.crdt.replay(entry).is_ok();
            read.crdt.finish_work();
            if !is_read && !config.accept_loss {
                read.is_filled = false;
                break;
            }
            (read.last, has_gaps) = (index, has_gaps || !is_read);
        }
        if has_gaps {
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
