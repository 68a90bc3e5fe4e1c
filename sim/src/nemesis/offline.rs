//! What happens to the files of nodes that do not run: power cuts, exports and changes of engines.

use driftless_core::Event;
use driftless_core::rng::{Chance, Seed};

use crate::draw::stream;
use crate::fault::Fault;
use crate::machines::Context;
use crate::nemesis::action::{Action, NodeFault};
use crate::nemesis::steps::FaultStep;
use crate::nemesis::{Draw, Nemesis};
use crate::queue::{MS, Time};

impl Draw<'_> {
    /// Schedules a few exports, and in some seeds changes of engines.
    pub(crate) fn schedule_offline_work(&mut self) {
        let chance = &mut chance_now(&self.target.context());
        let options = self.target.options();
        let most = options.phases.faults;
        let nodes = options.nodes;
        if options.may(Fault::PowerCutAll) && chance.chance(1, 4) {
            for _ in 0..chance.between(1, 2) {
                let change =
                    Action::Engines(chance.between(1, 3) as u8, chance.between(1, 300) * MS);
                self.later(chance.up_to(most), FaultStep::Aside(change));
            }
        }
        for _ in 0..chance.up_to(4) {
            let pause = chance.up_to(most);
            let ago = chance.chance(1, 2).then(|| chance.up_to(pause / MS) * MS);
            self.later(pause, FaultStep::Aside(Action::Export(some_nodes(nodes, chance), ago)));
        }
    }

    /// The machine of a killed process may lose power before that starts again.
    pub(super) fn cut_power_after_kill(&mut self, node: usize, span: Time) {
        let chance = &mut chance_now(&self.target.context());
        if self.target.options().may(Fault::PowerCut) && chance.chance(1, 3) {
            let cut = Action::Node(node, NodeFault::PowerCut(span));
            self.later(chance.up_to(span / 2), FaultStep::Aside(cut));
        }
    }
}

impl Nemesis {
    /// Some exports come just after a change of the ring, while the files disagree about it.
    pub(super) fn export_after(&mut self, event: &Event, context: &mut Context<'_>) {
        if !self.draws || !matches!(event, Event::RingChanged { .. }) {
            return;
        }
        let chance = &mut chance_now(context);
        let nodes = context.options.nodes;
        if chance.chance(1, 16 * nodes as u64) {
            let export = Action::Export(some_nodes(nodes, chance), None);
            self.schedule(chance.up_to(20 * MS), FaultStep::Aside(export), context);
        }
    }
}

/// The random numbers of this moment.
pub(super) fn chance_now(context: &Context<'_>) -> Chance {
    Chance::new(Seed::from_number(context.options.seed), stream::OFFLINE + context.machines.now)
}

/// All nodes or some of them, one bit each.
fn some_nodes(nodes: usize, chance: &mut Chance) -> u8 {
    let all = (1 << nodes) - 1;
    (if chance.chance(1, 2) { all } else { chance.between(1, all) | chance.up_to(all) }) as u8
}
