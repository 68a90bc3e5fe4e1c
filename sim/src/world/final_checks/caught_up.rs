//! In a whole cluster at rest, every node says that it is caught up. Otherwise a rolling restart
//! would wait for ever.

use driftless_core::engine::Judge;

use crate::check::liveness::LIVENESS;
use crate::machines::Machines;
use crate::world::World;

pub(in crate::world) fn check_caught_up(world: &mut World) {
    if !world.machines.is_whole() {
        return;
    }
    if behind(&world.machines).is_some() {
        let until = world.machines.now + world.options.phases.settle;
        world.run_while(until, |world| behind(&world.machines).is_none());
    }
    if let Some(what) = behind(&world.machines) {
        world.report_violation(LIVENESS, what);
    }
}

/// A node that is not caught up, by the strict rules for one that has just started.
fn behind(machines: &Machines) -> Option<String> {
    machines.core().find_map(|node| {
        let engines = machines.nodes[node].threads.iter().filter_map(|it| it.engine.as_ref());
        let verdict = engines.map(|it| Judge::default().judge(it)).find(|it| !it.is_caught_up())?;
        Some(format!("node {} is not caught up: {verdict:?}", node + 1))
    })
}
