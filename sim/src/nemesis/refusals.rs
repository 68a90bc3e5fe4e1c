//! Refused connections. They tell of a crash, or they lie: a firewall refuses for a node that runs.

use crate::hardware::queue::MS;
use crate::nemesis::Draw;
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::nemesis::offline::rng_now;
use crate::nemesis::steps::FaultStep;

impl Draw<'_> {
    /// Lets some nodes learn of a fault by a refusal, at about the same time.
    pub(super) fn refuse_after(&mut self, action: &Action) {
        let (links, span, in_four) = match *action {
            Action::Node(node, NodeFault::Crash(span)) => {
                (self.target.machines().links_from(node), span, 3)
            }
            Action::Links(links, LinkFault::Cut, span) => (links, span, 1),
            _ => return,
        };
        let rng = &mut rng_now(&self.target.context());
        // The first number decides on a power cut.
        rng.bits();
        if !rng.chance(in_four, 4) {
            return;
        }
        let spread = [MS / 2, 40 * MS][rng.up_to(1) as usize].min(span / 2);
        for (silent, other) in links.iter() {
            if rng.chance(7, 8) {
                self.later(rng.up_to(spread), FaultStep::Aside(Action::Refuse(other, silent)));
            }
        }
    }
}
