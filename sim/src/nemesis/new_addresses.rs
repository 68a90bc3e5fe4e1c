//! Nodes that return at other addresses, as pods do, or that get one while they run.

use driftless_core::rng::{Rng, Seed};

use crate::draw::stream;
use crate::nemesis::Draw;
use crate::nemesis::action::{Action, NodeFault};
use crate::nemesis::steps::FaultStep;

impl Draw<'_> {
    /// In a quarter of the seeds, each node loses its address up to three times. Other faults bring
    /// the restarts at which that shows. In half of these seeds, running nodes move too.
    pub(crate) fn schedule_new_addresses(&mut self) {
        let options = self.target.options();
        let rng = &mut Rng::new(Seed::from_number(options.seed), stream::ADDRESSES);
        if !rng.chance(1, 4) || options.is_calm() || options.has_slow_links() {
            return;
        }
        let max = options.phases.faults;
        let nodes = options.nodes;
        for node in 0..nodes {
            for pause in [0, rng.up_to(max), rng.up_to(max)] {
                if rng.chance(3, 4) {
                    self.later(pause, FaultStep::Aside(Action::Node(node, NodeFault::NewAddress)));
                }
            }
        }
        if rng.chance(1, 2) {
            for _ in 0..rng.between(1, 3) {
                let action = Action::Node(rng.up_to(nodes as u64 - 1) as usize, NodeFault::Move);
                self.later(rng.up_to(max), FaultStep::Aside(action));
            }
        }
    }
}
