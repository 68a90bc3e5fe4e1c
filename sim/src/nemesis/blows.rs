//! The actions that hit an open window.

use driftless_core::PartitionId;

use crate::coverage::window::{Blow, WINDOWS};
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, Time};
use crate::nemesis::Draw;
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::nemesis::aim::Opening;
use crate::trace::{Kind, Party, tell};

impl Draw<'_> {
    /// Lets the clients of all workloads act at once.
    pub(super) fn rush(&mut self, Opening { window, node, .. }: Opening) {
        let context = self.target.context();
        context.counts.coverage.hits_mut(window).rushes += 1;
        tell!(context, Party::node(node), Kind::Fault, "window {}", WINDOWS[window].name);
        self.hit(node, NodeFault::Rush);
    }

    /// Emits the actions of a blow. They last for at least `span`.
    pub(super) fn strike(&mut self, opening: Opening, blow: Blow, span: Time) {
        use LinkFault::{Cut, Hold};
        let Opening { window, node, peer, partition } = opening;
        let context = self.target.context();
        context.counts.faults += 1;
        context.counts.coverage.hits_mut(window).faults += 1;
        let nodes = context.machines.nodes.len();
        let other = context.machines.any_node();
        let coordinator = context.machines.leader(PartitionId::RING).unwrap_or(other);
        let timeout = context.options.timing.election_timeout.0;
        let step = context.options.clocks.step_ms.cast_signed();
        let (links, fault, timeouts) = match blow {
            Blow::Crash => return self.hit(node, NodeFault::Crash(span)),
            Blow::Restart => return self.hit(node, NodeFault::Crash(MS)),
            Blow::PowerCut => return self.hit(node, NodeFault::PowerCut(span)),
            Blow::Pause => return self.hit(node, NodeFault::Pause(span)),
            Blow::StallDisk => return self.hit(node, NodeFault::StallDisk(span)),
            Blow::StepClock => return self.hit(node, NodeFault::SetClock(step)),
            Blow::CrashCoordinator => return self.hit(coordinator, NodeFault::Crash(span)),
            Blow::Isolate => return self.isolate(node, span),
            Blow::IsolatePeer => return self.isolate(peer, span),
            Blow::Lose(kind) => return self.emit(Action::Lose(kind.into(), span)),
            Blow::Depose => return self.depose(node, partition),
            Blow::DeposePeer => return self.cut_off_old_leader(peer, partition, Hold),
            Blow::Hold => (Links::of(node, nodes), Hold, 1),
            Blow::HoldReplies => (Links::one(other, node), Hold, 4),
            Blow::HoldCoordinator => (Links::both(node, coordinator), Hold, 0),
            Blow::IsolateWithPeer => (Links::between(1 << node | 1 << peer, nodes), Cut, 1),
            Blow::CutFromPeer => (Links::both(node, peer), Cut, 1),
            Blow::MuteToPeer => (Links::one(node, peer), Cut, 1),
        };
        if !links.has(node, node) {
            self.emit(Action::Links(links, fault, timeouts * timeout + span));
        }
    }

    /// A refusal drops the messages in flight, and lets the others campaign at once.
    pub(super) fn depose(&mut self, leader: usize, partition: PartitionId) {
        self.cut_off_old_leader(leader, partition, LinkFault::Cut);
        for other in (0..self.target.machines().nodes.len()).filter(|it| *it != leader) {
            self.emit(Action::Refuse(other, leader));
        }
    }
}
