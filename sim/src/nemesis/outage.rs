//! One fault that lasts far longer than the others, so that the long timeouts of the core end.

use crate::fault::Fault;
use crate::machines::chances::Indices as _;
use crate::nemesis::Draw;
use crate::nemesis::action::Action;
use crate::nemesis::steps::FaultStep;
use crate::queue::SECOND;

/// The faults that can last so long.
const FAULTS: [Fault; 10] = [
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
    /// Schedules the outage, if the options ask for one.
    pub(crate) fn schedule_outage(&mut self) {
        let options = self.target.options();
        if options.faults.outage > 0 {
            let latest = options.phases.faults.saturating_sub(options.faults.outage);
            let pause = self.target.chances().triggers.up_to(latest);
            self.later(pause, FaultStep::Outage);
        }
    }

    /// Other faults and most clients go on only in its first and last second.
    pub(super) fn begin_outage(&mut self) {
        let span = self.target.options().faults.outage;
        let fault = FAULTS[self.target.chances().plan.index(FAULTS.len())];
        let node = self.target.context().machines.any_node();
        self.inject(fault, node, span);
        self.later(SECOND, FaultStep::Aside(Action::Quiet(span.saturating_sub(2 * SECOND))));
    }
}
