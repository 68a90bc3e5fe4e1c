//! Sends clients to a node that is in trouble, or to a leader shortly before its trouble begins.

use crate::fault::Fault;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::nemesis::Draw;
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::nemesis::steps::FaultStep;

/// Most clients have connected after this time.
const GATHERING: Time = 250 * MS;

impl Draw<'_> {
    /// Schedules the next ambush, in the seeds that have triggered faults.
    pub(super) fn schedule_ambush(&mut self, after: Time) {
        if self.target.options().faults.trigger > 0 {
            let pause = after + self.target.rngs().plan.up_to(2 * SECOND);
            self.later(pause, FaultStep::Ambush);
        }
    }

    pub(super) fn ambush(&mut self) {
        let timing = &self.target.options().timing;
        let election = 2 * timing.election_timeout.0 + timing.election_spread.0;
        let span = 2 * GATHERING + election;
        self.schedule_ambush(span);
        if self.target.machines().now < self.target.machines().quiet_until {
            return;
        }
        if let Some(node) = self.any_in_trouble() {
            return self.hit(node, NodeFault::Ambush(span));
        }
        let Some(leader) = self.any_leader() else { return };
        let links = Links::of(leader, self.target.machines().nodes.len());
        // A leader that is cut off steps down by itself, so mostly a pause leaves one deposed.
        let mut faults = [
            (Fault::Pause, Action::Node(leader, NodeFault::Pause(election))),
            (Fault::PauseLeader, Action::Node(leader, NodeFault::Pause(election))),
            (Fault::IsolateLeader, Action::Links(links, LinkFault::Cut, election)),
            (Fault::CrashLeader, Action::Node(leader, NodeFault::Crash(election / 2))),
        ];
        faults.rotate_left(self.target.rngs().plan.up_to(3) as usize);
        let allowed = faults.into_iter().find(|(fault, _)| self.target.options().may(*fault));
        let Some((fault, action)) = allowed else { return };
        self.target.context().counts.faults += 1;
        self.because_of(Some(fault), |it| {
            it.hit(leader, NodeFault::Ambush(span));
            it.later(GATHERING, FaultStep::Emit(action));
        });
    }

    /// In half of the cases, a node that is deposed, recovering or stale, if there is one.
    pub(super) fn any_in_trouble(&mut self) -> Option<usize> {
        let machines = self.target.context().machines;
        let looks = machines.rngs.triggers.chance(1, 2);
        let nodes = machines.core().filter(|_| looks);
        nodes.filter_map(|node| Some((machines.trouble(node)?, node))).min().map(|(_, node)| node)
    }
}
