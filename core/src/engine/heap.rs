//! Takes the driver's measurements of the heap, and tells when the node cannot go on.

use crate::budget::{Heap, Holder};
use crate::engine::{Engine, Turn};
use crate::ids::NodeId;

impl Turn<'_> {
    /// Takes what the process really holds. Near its limit, clients get less memory than their
    /// share, and then none. The driver may leave this out while [`Heap::may_be_fragmented`] stays
    /// false.
    pub fn heap(&mut self, heap: Heap) {
        let Engine { shared, clients, defrag, .. } = &mut *self.engine;
        if heap.overdraft() > 0 || shared.accounts.heap().overdraft() > 0 {
            clients.memory.count_soon();
        }
        defrag.note(&heap, shared.now.mono);
        shared.accounts.set_heap(heap);
        shared.accounts.set_defragmenting(defrag.is_running());
    }
}

impl Engine {
    /// An estimate of the keys that the logs of this node demand, if it cannot hold them. No client
    /// can make room for committed entries, so the driver should stop the node.
    pub fn outgrown_by(&self) -> Option<usize> {
        let heap = self.shared.accounts.heap();
        let accounts = &self.shared.accounts;
        let headroom = self.headroom().filter(|_| heap.is_critical())?;
        let share = accounts.budget().share(Holder::Snapshots);
        let share = share.saturating_mul(self.shared.config.engines.into());
        let borrowed = heap.accounted.by(Holder::Snapshots).saturating_sub(share);
        let keys = headroom.used.data + borrowed as u64;
        // Up to its hard limit, the node has agreed to these keys, so something else is too large.
        let max = headroom.hard_limit().max(heap.limit as u64 / 2);
        (keys > max).then(|| keys.max(self.keys_by_peers()) as usize)
    }

    #[inline]
    pub(super) fn defragment(&mut self) {
        let Self { shared, partitions, defrag, .. } = self;
        if defrag.is_running() {
            defrag.go_on(partitions, &shared.config.limits, shared.now.mono);
            shared.accounts.set_defragmenting(defrag.is_running());
        }
    }

    /// The keys that this node will have, if its replicas become as large as those of its peers.
    fn keys_by_peers(&self) -> u64 {
        let ring = &self.shared.ring;
        let peers = &self.shared.peers;
        let replicas = |node: NodeId| ring.rows().filter(|(id, _)| ring.holds(node, *id)).count();
        let own = replicas(self.shared.config.node) as u64;
        let estimate =
            |node| (peers.headrooms.of(node)?.used.data * own).checked_div(replicas(node) as u64);
        ring.nodes().filter_map(estimate).max().unwrap_or(0)
    }
}
