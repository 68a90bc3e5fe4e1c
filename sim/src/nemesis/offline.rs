//! What happens to the files of nodes that do not run: power cuts, exports and changes of engines.

use driftless_core::Event;
use driftless_core::rng::{Rng, Seed};

use crate::draw::stream;
use crate::fault::Fault;
use crate::hardware::queue::{MS, Time};
use crate::machines::Context;
use crate::nemesis::action::{Action, NodeFault};
use crate::nemesis::steps::FaultStep;
use crate::nemesis::{Draw, Nemesis};

impl Draw<'_> {
    /// Schedules a few exports, and in some seeds changes of engines.
    pub(crate) fn schedule_offline_work(&mut self) {
        let rng = &mut rng_now(&self.target.context());
        let options = self.target.options();
        let max = options.phases.faults;
        let nodes = options.nodes;
        if options.may(Fault::PowerCutAll) && rng.chance(1, 4) {
            for _ in 0..rng.between(1, 2) {
                let change = Action::Engines(rng.between(1, 3) as u8, rng.between(1, 300) * MS);
                self.later(rng.up_to(max), FaultStep::Aside(change));
            }
        }
        for _ in 0..rng.up_to(4) {
            let pause = rng.up_to(max);
            let ago = rng.chance(1, 2).then(|| rng.up_to(pause / MS) * MS);
            self.later(pause, FaultStep::Aside(Action::Export(some_nodes(nodes, rng), ago)));
        }
    }

    /// The machine of a killed process may lose power before that starts again.
    pub(super) fn cut_power_after_kill(&mut self, node: usize, span: Time) {
        let rng = &mut rng_now(&self.target.context());
        if self.target.options().may(Fault::PowerCut) && rng.chance(1, 3) {
            let cut = Action::Node(node, NodeFault::PowerCut(span));
            self.later(rng.up_to(span / 2), FaultStep::Aside(cut));
        }
    }
}

impl Nemesis {
    /// Some exports come just after a change of the ring, while the files disagree about it.
    pub(super) fn export_after(&mut self, event: &Event, context: &mut Context<'_>) {
        if !self.draws || !matches!(event, Event::RingChanged { .. }) {
            return;
        }
        let rng = &mut rng_now(context);
        let nodes = context.options.nodes;
        if rng.chance(1, 16 * nodes as u64) {
            let export = Action::Export(some_nodes(nodes, rng), None);
            self.schedule(rng.up_to(20 * MS), FaultStep::Aside(export), context);
        }
    }
}

/// The random numbers of this moment.
pub(super) fn rng_now(context: &Context<'_>) -> Rng {
    Rng::new(Seed::from_number(context.options.seed), stream::OFFLINE + context.machines.now)
}

/// All nodes or some of them, one bit each.
fn some_nodes(nodes: usize, rng: &mut Rng) -> u8 {
    let all = (1 << nodes) - 1;
    (if rng.chance(1, 2) { all } else { rng.between(1, all) | rng.up_to(all) }) as u8
}
