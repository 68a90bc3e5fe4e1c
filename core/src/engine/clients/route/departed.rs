//! Withdraws the reads of clients that have left. Otherwise other engines and nodes would go on
//! sending their large replies, ahead of those that somebody wants.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::config::Size;
use crate::context::read_queue::refuse_where;
use crate::context::{Context, Origin};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, EngineId, NodeId, PartitionId};
use crate::message::{self, Message};
use crate::session::ENGINE;

/// The most reads of a partition that one heartbeat withdraws.
const MAX: Size = Size::new(4_096, 1);

/// The clients of this node that have left open reads behind.
#[derive(Debug, Default)]
pub(in crate::engine) struct Departed {
    /// Their engines, unless that is this one, and the generations of their connections.
    clients: BTreeSet<(Option<EngineId>, u32)>,
}

impl Departed {
    /// Such a client of this engine leaves.
    pub(in crate::engine::clients) fn add_own(
        &mut self,
        generation: u32,
        context: &mut Context<'_>,
    ) {
        self.add(None, generation);
        for to in (0..context.config.engines).filter(|to| *to != context.config.engine.0) {
            message::send(&mut context.out.handoffs, to.into(), &Message::Departed(generation));
        }
    }

    /// A client of this engine gets no more replies, but its commands are still taken.
    pub(in crate::engine) fn add_unreachable(&mut self, id: ClientId, context: &mut Context<'_>) {
        let Some(client) = context.sessions.client_mut(id) else { return };
        if !core::mem::replace(&mut client.is_unreachable, true) && client.awaits_partition() {
            self.add_own(client.generation(), context);
        }
    }

    pub(in crate::engine) fn add(&mut self, engine: Option<EngineId>, generation: u32) {
        self.clients.insert((engine, generation));
    }

    /// At each heartbeat. A client is forgotten once no outbox has a read of it.
    pub(in crate::engine) fn tick(&mut self, partitions: &Partitions, context: &mut Context<'_>) {
        if self.clients.is_empty() {
            return;
        }
        let clients = core::mem::take(&mut self.clients);
        let departed = |origin: Origin| {
            let (engine, client, generation) = origin.client()?;
            clients.get(&(engine, generation)).filter(|_| client != ENGINE)
        };
        refuse_where(|_, origin| departed(origin).is_some(), context);
        for partition in partitions.iter().filter(|it| it.has_commands()) {
            let mut ids = Vec::new();
            let receiver = partition.each_forwarded_read(&mut |id, origin| {
                if let Some(client) = departed(origin) {
                    self.clients.insert(*client);
                    ids.extend(
                        (ids.len() < MAX.within(&context.config.limits))
                            .then_some(id.to_le_bytes()),
                    );
                }
            });
            if let Some(to) =
                receiver.filter(|it| *it != context.config.node && context.peers.connected(*it))
                && !ids.is_empty()
            {
                let message = Message::Withdrawn(partition.id, ids.as_flattened());
                message::send(&mut context.out.sends, to.0, &message);
            }
        }
    }
}

/// Another node has withdrawn reads. Those that still wait get an error, which is always safe.
pub(in crate::engine) fn withdraw(
    from: NodeId,
    partition: PartitionId,
    ids: &[u8],
    context: &mut Context<'_>,
) {
    let ids: BTreeSet<u64> = ids.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
    let is_named = |origin| matches!(origin, Origin::Peer { node, id, .. } if node == from && ids.contains(&id));
    refuse_where(|of, origin| of == partition && is_named(origin), context);
}
