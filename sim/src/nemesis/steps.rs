//! The steps of faults that are due later, and the events that such steps wait for.

use driftless_core::{Event, PartitionId};

use crate::coverage::window::Blow;
use crate::fault::Fault;
use crate::hardware::disk::Damage;
use crate::hardware::queue::{MS, Time};
use crate::machines::Context;
use crate::machines::rngs::Concern;
use crate::nemesis::action::{Action, NodeFault};
use crate::nemesis::aim::Opening;
use crate::nemesis::{Draw, Nemesis};

/// A step of a fault, scheduled for some moment. It makes its remaining choices then.
#[derive(Clone, Debug)]
pub(crate) enum FaultStep {
    /// An action whose choices are all made.
    Emit(Action),
    /// The same, without a shift of the random numbers of other steps.
    Aside(Action),
    /// Clients rush into a window.
    Rush(Opening),
    /// A blow hits a window.
    Strike(Opening, Blow),
    /// Any fault of the seed hits a window.
    AnyFault(Opening),
    /// A fault begins that outlasts all others.
    Outage,
    /// Messages of one kind are lost, for at least this long.
    Lose { kind: &'static str, min: Time },
    /// The current leader is killed, unless it is this node.
    CrashOther { except: usize },
    /// A leader is hidden from the others for a moment. The next candidate gets one vote, which is
    /// then forgotten.
    HideLeader,
    /// A candidate gets one vote, which is then forgotten.
    ForgetVote { partition: PartitionId, candidate: usize },
    /// A node loses power, and its disk is replaced by an empty one.
    ReplaceDisk { node: usize },
    /// The others take a leader for crashed, while clients go on reading there.
    Depose { leader: usize, partition: PartitionId },
    /// A node shuts down gracefully.
    Retire { node: usize },
    /// A minority of the nodes loses power for ever.
    LoseNodes,
    /// A disk is copied.
    CopyDisk,
    /// The operator changes the ring.
    Operate,
    /// Clients lie in wait at a node.
    Ambush,
}

impl Nemesis {
    /// Injects the fault that an event triggers, if any.
    pub(crate) fn trigger_fault(&mut self, node: usize, event: &Event, context: &mut Context<'_>) {
        if let Event::Campaigning { partition, .. } = *event
            && std::mem::take(&mut self.forgets_next_vote)
        {
            let step = FaultStep::ForgetVote { partition, candidate: node };
            return self.trigger(Fault::ForgottenVote, 1, step, context);
        }
        self.export_after(event, context);
        self.retire_successor(node, event, context);
        self.late_replies.trigger_on_return(node, event, context);
        self.watch_event(node, event, context);
    }

    /// A phase of a resharding has begun. Partition 0 may get no reports until it is too late.
    pub(crate) fn trigger_on_pause(
        &mut self,
        node: usize,
        longest: Time,
        context: &mut Context<'_>,
    ) {
        // Few seeds get this far, so each one with faults takes part.
        let may = self.draws && context.options.faults.weights.iter().any(|weight| *weight > 0);
        if may && context.machines.streams.of(Concern::Triggers(node)).chance(1, 2) {
            context.counts.faults += 1;
            let step = FaultStep::Lose { kind: "RingChanges", min: longest };
            self.trigger(Fault::BreakMove, 1, step, context);
        }
    }
}

impl Draw<'_> {
    /// Draws the actions of a step.
    pub(super) fn run_fault_step(&mut self, step: FaultStep) {
        let span = self.any_span();
        match step {
            FaultStep::Emit(action) | FaultStep::Aside(action) => self.emit(action),
            FaultStep::Rush(opening) => self.rush(opening),
            FaultStep::Strike(opening, blow) => self.strike(opening, blow, span),
            FaultStep::AnyFault(opening) => self.strike_with_any_fault(opening, span),
            FaultStep::Outage => self.begin_outage(),
            FaultStep::Lose { kind, min } => self.emit(Action::Lose(kind.into(), min + span)),
            FaultStep::CrashOther { except } => {
                if let Some(leader) = self.any_leader().filter(|&leader| leader != except) {
                    self.hit(leader, NodeFault::Crash(span));
                }
            }
            FaultStep::Retire { node } => self.retire_new_leader(node),
            FaultStep::Depose { leader, partition } => self.depose(leader, partition),
            FaultStep::HideLeader => self.hide_leader(),
            FaultStep::ForgetVote { partition, candidate } => {
                self.forget_vote(partition, candidate);
            }
            FaultStep::ReplaceDisk { node } => self.inject_damage(node, Damage::Wiped, 50 * MS),
            FaultStep::Ambush => self.ambush(),
            FaultStep::Operate => self.operate(),
            FaultStep::LoseNodes => self.lose_nodes(),
            FaultStep::CopyDisk => self.copy_some_disk(),
        }
    }
}
