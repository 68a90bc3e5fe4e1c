//! The commands with which an operator changes the ring.

use alloc::string::String;

use crate::command::{self, named_node};
use crate::context::Context;
use crate::engine::clients::admit::removal::REMOVE;
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::ids::{NodeId, PartitionId};

impl Clients {
    /// Passes an operator's change of the ring to partition 0.
    pub(in crate::engine::clients) fn change_ring(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, ticket, proto, .. } = *asked;
        let runs = |node: &_| *node == context.config.node || context.seems_alive(*node);
        let closes = command::closes_keyspace(spec, args, context.ring);
        let obstacle = closes.then(|| against_closing(context)).flatten();
        let refusal = match named_node(args).filter(runs) {
            _ if spec.id == command::RING_APPLY => "ERR only nodes use RING APPLY".into(),
            _ if spec.id == command::RING_IMPORT => "ERR only nodes use RING IMPORT".into(),
            _ if let Some(obstacle) = obstacle => obstacle,
            Some(node) if spec.id == REMOVE => {
                alloc::format!("ERR node {} runs: drain it, then stop it", node.0)
            }
            _ => return self.router.ask(PartitionId::RING, asked, 0, args, partitions, context),
        };
        context.reply(ticket, proto, |reply| reply.error(&refusal));
    }
}

/// The error that names a silent node without which no keyspace can become eventual. Each partition
/// closes the keyspace with its majority. The first such keyspace also brings new partitions, which
/// begin once all their replicas have met.
fn against_closing(context: &Context<'_>) -> Option<String> {
    let ring = context.ring;
    let is_silent = |node: &&NodeId| **node != context.config.node && !context.seems_fit(**node);
    let NodeId(node) = ring.partitioning().each_partition().find_map(|id| {
        let voters = ring.row(id).voters();
        let spare = ring.eventual_partitioning().map_or(0, |_| (voters.len() - 1) / 2);
        voters.iter().filter(is_silent).nth(spare)
    })?;
    Some(alloc::format!(
        "ERR node {node} is silent, and this change needs it: start it, or remove it"
    ))
}
