//! The events that an engine reports to a partition. The partition passes them on to its outbox
//! and its replica, which decide what to do.
//!
//! Each method returns whether the partition has to finish in this turn, as
//! [`Partitions::each`](super::Partitions::each) expects.

use crate::context::Context;
use crate::engine::partitions::Partition;
use crate::ids::NodeId;
use crate::peers::Missed;
use crate::replica::Replica;
use crate::wal::Durable;

/// Other nodes.
impl Partition {
    /// A node has been silent for too long.
    pub(in crate::engine) fn peer_lost(&mut self, node: NodeId, context: &mut Context<'_>) -> bool {
        if let Some(eventual) = &mut self.eventual {
            return eventual.link_reset(node, context);
        }
        self.with_replica(context, |replica, context| replica.peer_lost(node, context))
    }

    /// A node that was silent is heard again. Commands on their way to it may have been lost
    /// meanwhile, or their replies.
    pub(in crate::engine) fn peer_heard(
        &mut self,
        node: NodeId,
        context: &mut Context<'_>,
    ) -> bool {
        if let Some(eventual) = &mut self.eventual {
            return eventual.link_reset(node, context);
        }
        self.outbox.peer_reset(node);
        self.replica.as_mut().is_some_and(|it| it.peer_heard(context)) || self.has_commands()
    }

    /// A node has begun a new boot.
    pub(in crate::engine) fn peer_restarted(
        &mut self,
        node: NodeId,
        context: &mut Context<'_>,
    ) -> bool {
        if let Some(eventual) = &mut self.eventual {
            return eventual.link_reset(node, context);
        }
        self.outbox.peer_restarted(node);
        self.replica.as_mut().is_some_and(|it| it.peer_restarted(node, context))
            || self.has_commands()
    }

    /// The disk of a node is stalled, so eventual commands may be better off elsewhere. A leader
    /// decides by itself whether to give way.
    pub(in crate::engine) fn peer_stalled(&self) -> bool {
        self.eventual.as_ref().is_some_and(|it| it.has_commands())
    }

    /// A node cannot lead, because its leaderships are unknown.
    pub(in crate::engine) fn peer_unfit(
        &mut self,
        node: NodeId,
        context: &mut Context<'_>,
    ) -> bool {
        self.replica.as_mut().is_some_and(|it| it.peer_unfit(node, context)) || self.has_commands()
    }

    /// A node does not hear this one any more.
    pub(in crate::engine) fn peer_deaf(&mut self, node: NodeId, context: &mut Context<'_>) -> bool {
        if let Some(eventual) = &mut self.eventual {
            return eventual.peer_changed(node);
        }
        self.with_replica(context, Replica::peer_deaf)
    }

    /// A node hears this one again.
    pub(in crate::engine) fn peer_cured(&mut self, node: NodeId) -> bool {
        if let Some(eventual) = &mut self.eventual {
            return eventual.peer_changed(node);
        }
        self.replica.as_ref().is_some_and(|it| it.base.raft().leads()) || self.has_commands()
    }

    /// A node follows a newer ring, so it may just have made its replica. It has dropped earlier
    /// messages to that replica.
    pub(in crate::engine) fn peer_has_new_ring(
        &mut self,
        node: NodeId,
        context: &mut Context<'_>,
    ) -> bool {
        self.with_replica(context, |replica, context| replica.probe_learner(node, context))
            || self.eventual.as_ref().is_some_and(|it| it.has_commands())
    }

    /// What was in flight to a node may be lost, and has to be sent again.
    pub(super) fn link_reset(&mut self, node: NodeId, context: &mut Context<'_>) -> bool {
        if let Some(eventual) = &mut self.eventual {
            return eventual.link_reset(node, context);
        }
        self.outbox.peer_reset(node);
        self.replica.as_mut().is_some_and(|it| it.link_reset(node, context)) || self.has_commands()
    }
}

/// The disk.
impl Partition {
    /// Something of this partition is now on disk.
    #[inline]
    pub(super) fn note_durable(&mut self, news: &Durable, context: &mut Context<'_>) -> bool {
        self.with_replica(context, |replica, context| {
            replica.note_durable(news, context);
            true
        }) || self.eventual.as_mut().map(|it| it.note_durable(news, context)).is_some()
    }

    /// A sync does not return.
    pub(in crate::engine) fn disk_stalled(&mut self, context: &mut Context<'_>) -> bool {
        self.eventual.iter_mut().for_each(|eventual| eventual.disk_stalled(context));
        self.with_replica(context, Replica::disk_stalled)
    }

    /// The disk has forgotten a later boot. `others` says whether other copies may exist.
    pub(in crate::engine) fn disk_forgot(
        &mut self,
        missed: Missed,
        context: &mut Context<'_>,
    ) -> bool {
        self.with_replica(context, |replica, context| {
            replica.disk_forgot(missed, context);
            true
        })
    }
}

/// This node.
impl Partition {
    /// The engine takes its first turn.
    pub(in crate::engine) fn begin(&mut self, context: &mut Context<'_>) -> bool {
        self.with_replica(context, |replica, context| {
            replica.begin(context);
            true
        })
    }

    /// The engine sends its heartbeats.
    pub(in crate::engine) fn on_heartbeat(&mut self, context: &mut Context<'_>) -> bool {
        self.replica.as_mut().is_some_and(|replica| replica.on_heartbeat(context))
    }

    /// The node begins another boot. Forwarded commands bear numbers of the one that ends. Nothing
    /// may leave before that boot is durable, so the partition has nothing to finish yet.
    pub(in crate::engine) fn rise(&mut self, context: &mut Context<'_>) -> bool {
        self.outbox.lose_all(self.id, context);
        self.eventual.iter_mut().for_each(|eventual| eventual.rise(context));
        false
    }

    /// The node is about to stop.
    pub(in crate::engine) fn retire(&mut self, context: &mut Context<'_>) -> bool {
        self.eventual.iter_mut().for_each(|eventual| eventual.retire(context));
        self.with_replica(context, |replica, context| {
            replica.retire(context);
            true
        })
    }
}
