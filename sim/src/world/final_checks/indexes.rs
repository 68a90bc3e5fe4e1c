//! All search indexes get ready, and equal their keys.

use driftless_core::command::contents::each_index;
use driftless_core::{NodeId, ReplicaView};

use crate::check::index_is_derived::{NAME, audit, unready};
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::SECOND;
use crate::world::World;

/// Waits for the replicas of a settled cluster. An index that did not fit is tried again after ten
/// seconds, and a partition with locks may have yet to get its write set of an FT.CREATE.
pub(in crate::world) fn check_indexes(world: &mut World) {
    let is_locked = |_, view: &ReplicaView<'_>| view.store().has_locks().then(String::new);
    let is_settled =
        |world: &World| find(world, unready).or_else(|| find(world, is_locked)).is_none();
    if !is_settled(world) {
        world.run_while(world.machines.now + 25 * SECOND, is_settled);
    }
    let what = find(world, unready).or_else(|| find(world, audit)).or_else(|| other_catalog(world));
    if let Some(what) = what {
        world.report_violation(NAME, what);
    }
}

/// The first finding among the replicas of the healed nodes.
fn find(
    world: &World,
    mut look: impl FnMut(usize, &ReplicaView<'_>) -> Option<String>,
) -> Option<String> {
    let machines = &world.machines;
    let mut places = machines.core().flat_map(|node| {
        machines.partitioning().each_partition().map(move |partition| (node, partition))
    });
    places.find_map(|(node, partition)| look(node, &machines.view(node, partition)?))
}

/// A partition whose definitions or aliases differ from those of the first one.
fn other_catalog(world: &World) -> Option<String> {
    let mut first = None;
    let what = find(world, |node, view| {
        // A learner that waits for its first snapshot has no keys at all.
        if view.applied.0 == 0 && !view.config.is_voter(NodeId(node as u32 + 1)) {
            return None;
        }
        let mut own = Vec::new();
        let Ok(()) = each_index(view.store(), |words, aliases| {
            own.push([words, aliases].concat().join(&b' ').escape_ascii().to_string());
            Ok::<_, std::convert::Infallible>(())
        });
        let first = first.get_or_insert_with(|| own.clone());
        let partition = view.partition.0;
        let node = node + 1;
        (own != *first).then(|| {
            format!(
                "partitions differ in indexes; p{partition} of n{node} has {own:?}, not {first:?}"
            )
        })
    });
    what.filter(|_| !Excuse::LostWrite.count_if(world.checkers.losses().has_lost_any()))
}
