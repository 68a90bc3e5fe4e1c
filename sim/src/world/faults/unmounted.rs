//! A volume is mounted late while clients and faults go on. Its node runs on an empty disk first.

use driftless_core::Epoch;

use crate::coverage::rare::Rare;
use crate::hardware::disk::Damage;
use crate::hardware::queue::{MS, Time};
use crate::world::World;
use crate::world::faults::effects::Effect;
use crate::world::process::Stop;

/// Within this time, two nodes have heard each other and stored their boots.
const CERTAIN: Time = 1_200 * MS;
/// The time that a restart takes.
const RESTART: Time = 50 * MS;

impl World {
    /// Restarts a node on an empty disk, if enough good copies are left.
    pub(super) fn unmount(&mut self, node: usize, span: Time) {
        if self.machines.nodes[node].damaged || !self.may_damage_node(node) {
            return;
        }
        self.stop(node, Stop::PowerCut);
        self.copy_disk(node);
        self.damage_disk(node, Damage::Wiped);
        self.machines.start_in(node, RESTART);
        self.begin(Effect::Unmounted(node, self.machines.rings.newest().epoch()), RESTART + span);
    }

    /// Restarts a node on its real disk, and returns whether it has. An old copy that has missed a
    /// promise could begin a second history, unless all other nodes know of the empty disk.
    pub(super) fn mount(&mut self, node: usize, epoch: Epoch) -> bool {
        let machines = &self.machines;
        let abstains = |id| machines.view(node, id).is_none_or(|view| view.damaged);
        let has_missed_nothing = machines.is_up(node)
            && machines.rings.newest().epoch() == epoch
            && machines.all_partitions().all(abstains);
        let since = machines.now.saturating_sub(CERTAIN);
        let knows = |other: usize| {
            let machine = &machines.nodes[other];
            let has_synced = machine.threads.iter().all(|it| it.worker.slow_until < since);
            machine.runs() && has_synced && machines.network.is_prompt(node, other, since)
        };
        let is_known = (0..machines.nodes.len()).all(knows);
        let mounts = has_missed_nothing || is_known && self.may_damage_node(node);
        if mounts {
            Rare::OldDiskAmidFaults.count_if(!has_missed_nothing);
            self.stop(node, Stop::PowerCut);
            self.damage_disk(node, Damage::PutBack);
            self.machines.start_in(node, RESTART);
        }
        mounts
    }
}
