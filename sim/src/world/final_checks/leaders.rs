//! **`LeadersKnown`**: in a whole cluster at rest, every node names the true leader of every
//! partition, with or without a replica of it. Otherwise its clients disagree on the masters.
//!
//! Finds: `LeadersUnannounced`.

use driftless_core::{NodeId, Role};

use crate::machines::Machines;
use crate::world::World;

pub(in crate::world) fn check_leaders(world: &mut World) {
    if !world.machines.is_whole() {
        return;
    }
    let is_large = world.machines.nodes.len() > world.options.limits.mesh_nodes;
    if mistake(&world.machines, is_large).is_some() {
        let until = world.machines.now + world.options.phases.settle;
        world.run_while(until, |world| mistake(&world.machines, is_large).is_none());
    }
    if let Some(what) = mistake(&world.machines, is_large) {
        world.report_violation("LeadersKnown", what);
    }
}

/// A member that names no leader or a wrong one. In a large cluster, it may name the one that the
/// partition is about to return to.
fn mistake(machines: &Machines, is_large: bool) -> Option<String> {
    let ring = machines.rings.newest();
    let leads = |node: NodeId, id| {
        machines.view(node.0 as usize - 1, id).is_some_and(|view| view.role == Role::Leader)
    };
    for node in ring.nodes() {
        let threads = &machines.nodes[node.0 as usize - 1].threads;
        for engine in threads.iter().filter_map(|it| it.engine.as_ref()) {
            for id in engine.known_partitions() {
                let is_presumed = |named| {
                    is_large
                        && !engine.ring().row(id).has(node)
                        && named == engine.ring().row(id).target[0]
                };
                let named = engine.leader_of(id);
                if !named.is_some_and(|named| leads(named, id) || is_presumed(named)) {
                    let node = node.0;
                    let id = id.0;
                    return Some(format!("node {node} takes {named:?} for the leader of p{id}"));
                }
            }
        }
    }
    None
}
