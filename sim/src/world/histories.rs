//! The lines of a scenario in which old copies of disks may begin a second history.

use crate::check::history_kept::{self, HistoryKept};
use crate::world::World;

impl World {
    /// Follows the keys of [`HistoryKept`] from now on.
    pub(crate) fn watch_disks(&mut self) {
        self.findings.disks = Some(HistoryKept::default());
    }

    /// Old copies may meet no witness from now on. Only [`HistoryKept`] and assertions still hold.
    pub(crate) fn allow_forks(&mut self) {
        assert!(self.findings.disks.is_some(), "`watch-disks` comes first");
        self.findings.allows_forks = true;
    }

    /// All nodes have been in touch for some seconds, so none may serve beside another history.
    pub(crate) fn judge_histories(&mut self) {
        for partition in self.partitions() {
            let nodes = 0..self.machines.nodes.len();
            let replicas: Vec<_> =
                nodes.filter_map(|node| self.machines.view(node, partition)).collect();
            if let Err(what) = history_kept::judge_stop(&replicas) {
                self.report_violation(history_kept::NAME, what);
            }
        }
    }
}
