#![doc = include_str!("../../EVENTUAL.md")]

mod backlog;
mod choice;
mod comparison;
mod deferred;
mod eviction;
mod home;
mod inbox;
mod lag;
mod log;
mod outbox;
mod partition;
mod peers;
mod reads;
mod recover;
mod replica;
mod rounds;
mod snapshot;
mod stand_in;
mod standing;
mod sweep;
mod waiters;
mod writer;

use crate::command::spec::flag::ADMIN;
use crate::command::{self, Spec};
use crate::config::EngineConfig;
use crate::context::Context;
use crate::ids::{NodeId, PartitionId};
use crate::peers::Peers;
use crate::ring::{Level, Ring, Row};
use crate::time::Instant;

pub(crate) use eviction::Evictors;
pub(crate) use partition::EventualPartition;
pub(crate) use recover::Restore;
pub(crate) use replica::EventualReplica;
pub(crate) use sweep::Relief;
pub(crate) use writer::Departure;

/// Whether nodes may act on the eventual rows of a ring. Before partition 0 has stored it, the ring
/// is only what the settings of one node say.
pub(crate) fn is_founded(ring: &Ring) -> bool {
    ring.epoch().0 > 0
}

/// Whether a command reads or changes the keys of its keyspace. A replica of release 0.7 takes no
/// command of administrators, not even DEBUG OBJECT, which names a key.
pub(crate) fn uses_keys(spec: &Spec, level: Level) -> bool {
    let inspects_key = !spec.keys.is_empty() && level >= Level::RELEASE_0_8;
    command::may_join(spec) && (!spec.has(ADMIN) || inspects_key)
}

/// Whether this node is the first one of a target that it hears. That node sweeps the partition.
pub(crate) fn is_first(id: PartitionId, context: &Context<'_>) -> bool {
    let me = context.config.node;
    first_of(context.ring.row(id), me, context.peers, context.now.mono) == Some(me)
}

/// The first node of a target that the node `me` hears, or is.
pub(crate) fn first_of(row: Row<'_>, me: NodeId, peers: &Peers, now: Instant) -> Option<NodeId> {
    row.target.iter().copied().find(|node| *node == me || peers.seems_fit(*node, now))
}

/// The cells that a turn may change. Further writes have to be copied into the outbox, so the limit
/// is higher than that of a consensus partition, whose writes wait in the log anyway.
fn steps_of(config: &EngineConfig) -> usize {
    8 * config.limits.write_steps
}
