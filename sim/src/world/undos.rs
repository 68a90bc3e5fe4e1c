//! An operator tries to undo a flush: beside each export, and once the cluster has settled.

use crate::check::as_modelled::undos::{NAME, Undo};
use crate::world::World;

/// The undos that wait for their verdict. Files may end with entries that are committed later.
#[derive(Debug, Default)]
pub(super) struct Undos(Vec<Undo>);

/// Undoes the last flush by the files of some nodes, one bit each.
pub(super) fn undo_flushes(world: &mut World, chosen: u8) {
    let all = 0..world.machines.nodes.len();
    let nodes: Vec<_> = all.filter(|node| chosen >> node & 1 == 1).collect();
    undo(world, &nodes, false);
}

/// Undoes the last flush by all files of a settled cluster.
pub(super) fn undo_last_flush(world: &mut World) {
    let nodes: Vec<_> = (0..world.machines.nodes.len()).collect();
    undo(world, &nodes, true);
}

impl World {
    /// Compares all undos so far with the model.
    pub(crate) fn judge_undos(&mut self) {
        for undo in std::mem::take(&mut self.undos.0) {
            if let Err(what) = self.connections.model.judge_undo(&undo) {
                return self.report_violation(NAME, what);
            }
        }
    }
}

fn undo(world: &mut World, nodes: &[usize], is_settled: bool) {
    if world.connections.follows_logs && world.connections.observed.may_be_flushed {
        let undos = context!(world).undo_flushes(nodes, is_settled);
        world.undos.0.extend(undos);
    }
}
