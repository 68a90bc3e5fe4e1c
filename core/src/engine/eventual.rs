//! The eventual partitions of an engine: it opens them by the ring, and passes their messages on.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::config::EngineConfig;
use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::event::Event;
use crate::eventual::{EventualPartition, Restore, is_founded};
use crate::ids::{Boot, NodeId, PartitionId};
use crate::message::Eventual;
use crate::ring::Ring;
use crate::rng::Rng;
use crate::wal::{Recovered, RecoveredPartition, WalError};

impl Partitions {
    /// Takes a message of an eventual partition. Without the ring of its sender, it is dropped.
    pub(super) fn on_eventual(
        &mut self,
        (from, id): (NodeId, PartitionId),
        message: &Eventual<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if is_open(id, context) {
            self.open_eventual(id).receive(from, message, context)?;
        }
        Ok(())
    }

    /// The same for a batch that has come in chunks. The log shares its bytes.
    pub(super) fn on_long_batch(
        &mut self,
        (from, id): (NodeId, PartitionId),
        batch: Vec<u8>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if is_open(id, context)
            && let Some(replica) = self.open_eventual(id).replica_mut()
        {
            replica.on_batch(from, batch.into(), context)?;
        }
        Ok(())
    }

    /// Opens the eventual partitions whose row names this node, and those with data in `leftovers`.
    pub(super) fn follow_eventual_rows(
        &mut self,
        leftovers: &mut BTreeMap<PartitionId, RecoveredPartition>,
        context: &mut Context<'_>,
    ) {
        let ring = context.ring;
        let config = context.config;
        let Some(partitioning) = ring.eventual_partitioning().filter(|_| is_founded(ring)) else {
            return;
        };
        for (id, found) in leftovers.extract_if(.., |id, _| ring.is_eventual(*id)) {
            let data = (Restore::of(&found, config), &found);
            if !self.open_eventual(id).recover(data, config, (context.boot, context.rng)) {
                context.out.events.push(Event::Corrupt { partition: id });
            }
            if found.has_holes() && ring.holds_alone(config.node, id) {
                let (entries, chunks) = found.count_gaps(0);
                context.out.events.push(Event::LossAccepted { partition: id, entries, chunks });
            }
        }
        let is_here = |id: &_| ring.row(*id).has(config.node) && context.has_partition(*id);
        let here: Vec<PartitionId> = partitioning.each_partition().filter(is_here).collect();
        for id in &here {
            self.open_eventual(*id);
        }
        let max_tombstones = config.limits.tombstones / here.len().max(1) as u64;
        self.each(context, |partition, context| {
            let eventual = partition.eventual.as_mut();
            eventual.map(|it| it.follow_ring(max_tombstones, context)).is_some()
        });
    }
}

/// Makes the eventual partitions that the disk has data of, and takes that data out of `found`.
/// Damage to an only copy is an error, unless the operator accepts the loss.
pub(super) fn recover(
    ring: &Ring,
    (found, mut loaded): (&mut Recovered, BTreeMap<PartitionId, Restore>),
    (config, boot, rng): (&EngineConfig, Boot, &mut Rng),
    events: &mut Vec<Event>,
) -> Result<Vec<Partition>, WalError> {
    let Some(partitioning) = ring.eventual_partitioning().filter(|_| is_founded(ring)) else {
        return Ok(Vec::new());
    };
    // The log also calls a replica damaged while it is filling.
    let has_new_damage = events.iter().any(|event| matches!(event, Event::Damaged { .. }));
    let mut partitions = Vec::new();
    for id in partitioning.each_partition().filter(|id| id.engine(config.engines) == config.engine)
    {
        let own = found.partitions.remove(&id);
        let is_damaged = own.as_ref().map_or(found.damaged, |own| own.damaged);
        let mut eventual = EventualPartition::new(id);
        let restore = loaded.remove(&id);
        let taken = restore.as_ref().map_or(0, |restore| restore.last().0);
        let is_decoded = own.as_ref().is_none_or(|own| {
            let restore =
                restore.map_or_else(|| Restore::of(own, config), |it| it.with_entries(own));
            eventual.recover((restore, own), config, (boot, rng))
        });
        if !is_decoded {
            events.push(Event::Corrupt { partition: id });
        }
        if (!is_decoded || (has_new_damage && is_damaged)) && ring.holds_alone(config.node, id) {
            if !config.salvages {
                return Err(WalError::Lost(id));
            }
            let (entries, chunks) = own.as_ref().map_or((0, 0), |own| own.count_gaps(taken));
            events.push(Event::LossAccepted { partition: id, entries, chunks });
        }
        partitions.extend(own.map(|_| Partition::of_eventual(id, eventual)));
    }
    Ok(partitions)
}

/// Whether this engine takes the messages of an eventual partition.
fn is_open(id: PartitionId, context: &Context<'_>) -> bool {
    is_founded(context.ring) && context.ring.is_eventual(id) && context.has_partition(id)
}
