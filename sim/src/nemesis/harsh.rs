//! Harsh faults. Relentless ones may hit any window and any other fault, at several nodes at once.
//! An outage lasts until the long timeouts of the core have ended.

use crate::fault::Fault;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::nemesis::Draw;
use crate::nemesis::action::{Action, NodeFault};
use crate::nemesis::aim::Opening;
use crate::nemesis::steps::FaultStep;

/// The faults that can be an outage.
const OUTAGES: [Fault; 10] = [
    Fault::PartitionHalves,
    Fault::PartitionRandom,
    Fault::IsolateLeader,
    Fault::OneWay,
    Fault::Hold,
    Fault::DropKind,
    Fault::DiskStall,
    Fault::CrashLeader,
    Fault::PowerCut,
    Fault::PauseLeader,
];

impl Draw<'_> {
    /// Whether a fault of many steps would clear the stage, although faults are relentless.
    pub(super) fn is_too_polite(&mut self, action: &Action) -> bool {
        matches!(action, Action::Heal | Action::Quiet(_))
            && self.target.options().faults.relentless
            && self.target.nemesis().cause.is_some()
    }

    /// Some faults of a node hit others too: at once, a few messages later, or one after the other.
    pub(super) fn repeat_elsewhere(&mut self, node: usize, fault: NodeFault) {
        use NodeFault::{Ambush, CopyDisk, Lost, Rush, Visit};
        if !self.target.options().faults.relentless
            || matches!(fault, Ambush(_) | CopyDisk | Lost | Rush | Visit)
            || !self.target.rngs().extras.chance(1, 3)
        {
            return;
        }
        let within = [0, 5 * MS, 500 * MS][self.target.rngs().extras.index(3)];
        for other in (0..self.target.machines().nodes.len()).filter(|other| *other != node) {
            if self.target.rngs().extras.chance(2, 3) {
                let pause = self.target.rngs().extras.up_to(within);
                self.later(pause, FaultStep::Aside(Action::Node(other, fault)));
            }
        }
    }

    /// Hits the node of a window, or its peer, with a planned fault. Or all nodes change engines.
    pub(super) fn strike_with_any_fault(&mut self, opening: Opening, span: Time) {
        self.target.context().counts.coverage.hits_mut(opening.window).faults += 1;
        let rng = &mut self.target.rngs().extras;
        let node = if rng.chance(3, 4) { opening.node } else { opening.peer };
        if rng.chance(1, 16) {
            let engines = rng.between(1, 3) as u8;
            self.emit(Action::Engines(engines, span));
        } else if let Some(fault) = self.any_planned_fault() {
            self.inject(fault, node, span);
        }
    }

    /// Schedules the outage, if the options ask for one.
    pub(crate) fn schedule_outage(&mut self) {
        let options = self.target.options();
        if options.faults.outage > 0 {
            let latest = options.phases.faults.saturating_sub(options.faults.outage);
            let pause = self.target.rngs().triggers.up_to(latest);
            self.later(pause, FaultStep::Outage);
        }
    }

    /// Other faults and most clients go on only in the first and last second of the outage.
    pub(super) fn begin_outage(&mut self) {
        let span = self.target.options().faults.outage;
        let fault = OUTAGES[self.target.rngs().plan.index(OUTAGES.len())];
        let node = self.target.context().machines.any_node();
        self.inject(fault, node, span);
        self.later(SECOND, FaultStep::Aside(Action::Quiet(span.saturating_sub(2 * SECOND))));
    }
}
