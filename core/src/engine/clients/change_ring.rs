//! The commands with which an operator changes the ring.

use crate::command::{self, named_node};
use crate::context::Context;
use crate::engine::clients::removal::REMOVE;
use crate::engine::clients::{Asked, Clients, raising};
use crate::engine::partitions::Partitions;
use crate::ids::PartitionId;

impl Clients {
    /// Passes an operator's change of the ring to partition 0.
    pub(super) fn change_ring(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, ticket, proto, .. } = *asked;
        let runs = |node: &_| *node == context.config.node || context.seems_alive(*node);
        // A partition with a silent replica might keep the keyspace closed until the ring gives up.
        let closes = command::needs_its_level(spec, args, context.ring);
        let obstacle = closes.then(|| raising::obstacle(spec.level, context)).flatten();
        let refusal = match named_node(args).filter(runs) {
            _ if context.ring.is_fixed() => "ERR the nodes of this cluster are fixed".into(),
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
