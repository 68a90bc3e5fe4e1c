//! The replica that runs the writes of this node's clients. Only it can count their copies for WAIT,
//! so the engine has to learn when another one takes over.

use crate::context::Context;
use crate::ids::{Life, NodeId};

/// The writer of one partition, for one node.
#[derive(Debug, Default)]
pub(super) struct Writer {
    present: Option<(NodeId, Life)>,
    is_lost: bool,
}

impl Writer {
    pub(super) fn node(&self) -> Option<NodeId> {
        self.present.map(|(node, _)| node)
    }

    /// This life of this node gets a write.
    pub(super) fn note(&mut self, writer: (NodeId, Life)) {
        self.is_lost |= self.present.replace(writer).is_some_and(|before| before != writer);
    }

    /// Forgets a writer that is gone, before the next write does. So the loss concerns no client
    /// that begins to write later.
    pub(super) fn check(&mut self, has_replica: bool, context: &Context<'_>) {
        let is_gone = |&mut (node, life): &mut (NodeId, Life)| {
            if node == context.config.node {
                return !has_replica || life != context.life;
            }
            !context.seems_alive(node) || context.peers.peer(node).is_none_or(|it| it.life != life)
        };
        self.is_lost |= self.present.take_if(is_gone).is_some();
    }

    /// Whether a writer was lost since the last call.
    pub(super) fn take_loss(&mut self) -> bool {
        core::mem::take(&mut self.is_lost)
    }
}
