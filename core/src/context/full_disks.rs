//! Which partitions go on without the nodes that are out of disk. Leaders and the engines of
//! clients judge that by the same reports: see [full disks](crate::replica::sparing).

use crate::command::connection::Connection;
use crate::context::Context;
use crate::ids::{EngineId, Keyspace, NodeId, PartitionId};
use crate::message::Memo;
use crate::ring::Ack;

impl Context<'_> {
    /// Whether a node is out of disk.
    pub(crate) fn is_out_of_disk(&self, node: NodeId) -> bool {
        self.peers.headrooms.is_out_of_disk(node, self.now.mono, self.config.timing.request_timeout)
    }

    /// Whether a majority of a consensus partition runs and has disk, before and after its move.
    pub(crate) fn has_majority_with_disk(&self, id: PartitionId) -> bool {
        let runs = |node| node == self.config.node || self.seems_alive(node);
        let is_majority = |nodes: &[NodeId]| {
            let with_disk =
                nodes.iter().filter(|node| runs(**node) && !self.is_out_of_disk(**node));
            2 * with_disk.count() > nodes.len()
        };
        let row = self.ring.row(id);
        !self.ring.is_eventual(id) && is_majority(row.voters()) && is_majority(row.target)
    }

    /// Whether the writes of a partition do without a node, so that its headroom does not count.
    pub(crate) fn spares(&self, id: PartitionId, node: NodeId) -> bool {
        self.is_out_of_disk(node)
            && self.has_majority_with_disk(id)
            && !self.peers.headrooms.needs_disks(id, self.now.mono)
    }

    /// The nodes that must have room for a growing write to a partition.
    pub(crate) fn holders_of(
        &self,
        id: PartitionId,
        waits_for_all: bool,
    ) -> impl Iterator<Item = NodeId> {
        self.ring.row(id).nodes().filter(move |node| waits_for_all || !self.spares(id, *node))
    }

    /// Whether the writes of a connection to a keyspace have the ack level `all`.
    pub(crate) fn waits_for_all(&self, connection: &Connection, keyspace: Keyspace) -> bool {
        connection.ack.unwrap_or(self.ring.settings().ack[usize::from(keyspace.0)]) == Ack::All
    }

    /// A leader needs a full disk to commit. The clients of all engines may write to it.
    pub(crate) fn hear_need_of_disks(&mut self, id: PartitionId) {
        let config = self.config;
        self.peers.headrooms.note_need_of_disks(id, self.now.mono, &config.timing);
        for engine in (0..config.engines).map(EngineId).filter(|other| *other != config.engine) {
            self.send_memo(engine, Memo::NeedsDisks(id));
        }
    }
}
