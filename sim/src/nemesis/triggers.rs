//! Faults that events trigger, at the moments when protocols are most vulnerable.

use driftless_core::{Event, PartitionId};

use crate::disk::Damage;
use crate::fault::Fault;
use crate::machines::Context;
use crate::machines::chances::Concern;
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::nemesis::lease_end::transfer_ordered_by;
use crate::nemesis::{Draw, Nemesis};
use crate::network::Links;
use crate::queue::{MS, Time};

/// A step of a fault, scheduled for some moment. It makes its remaining choices then.
#[derive(Clone, Debug)]
pub(crate) enum FaultStep {
    /// An action whose choices are all made.
    Emit(Action),
    /// The same, without a shift of the random numbers of other steps.
    Aside(Action),
    /// A process is killed.
    Crash { node: usize },
    /// A node loses power.
    PowerCut { node: usize },
    /// A node is cut off, with at most one companion.
    Isolate { node: usize },
    /// Links have a fault, for at least this number of election timeouts.
    Links { links: Links, fault: LinkFault, timeouts: u64 },
    /// Messages of one kind are lost, for at least this long.
    Lose { kind: &'static str, least: Time },
    /// The current leader is killed, unless it is this node.
    CrashOther { except: usize },
    /// A leader is hidden from the others for a moment. The next candidate gets one vote, which is
    /// then forgotten.
    HideLeader,
    /// A candidate gets one vote, which is then forgotten.
    ForgetVote { partition: PartitionId, candidate: usize },
    /// A node loses power, and its disk is replaced by an empty one.
    ReplaceDisk { node: usize },
    /// A node shuts down gracefully.
    Retire { node: usize },
    /// A leader is cut off before it learns the result of its order to take over.
    CutOffOldLeader { leader: usize, partition: PartitionId },
    /// A minority of the nodes loses power for ever.
    LoseNodes,
    /// A disk is copied.
    CopyDisk,
    /// The operator changes the ring.
    Operate,
    /// Clients lie in wait at a node.
    Ambush,
}

impl FaultStep {
    fn cut(links: Links) -> Self {
        Self::Links { links, fault: LinkFault::Cut, timeouts: 1 }
    }

    fn hold(links: Links, timeouts: u64) -> Self {
        Self::Links { links, fault: LinkFault::Hold, timeouts }
    }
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
        if self.draws
            && context.options.faults.trigger > 0
            && let Some((fault, step)) = fault_after(node, event, context)
        {
            self.maybe_inject(node, fault, step, 100, context);
        }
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
            let step = FaultStep::Lose { kind: "RingChanges", least: longest };
            self.trigger(Fault::BreakMove, 1, step, context);
        }
    }

    /// A node has just written to its disk. If it leads, it may be cut off now.
    pub(crate) fn trigger_on_append(&mut self, node: usize, context: &mut Context<'_>) {
        let may = context.options.faults.trigger > 0 && context.options.may(Fault::CutAppender);
        if !self.draws || !may {
            return;
        }
        let leads = |partition| {
            context
                .machines
                .view(node, partition)
                .is_some_and(|view| view.role == driftless_core::Role::Leader)
                && context.machines.leader(partition) == Some(node)
        };
        if context.machines.partitions().any(leads) {
            self.maybe_inject(
                node,
                Fault::CutAppender,
                FaultStep::Isolate { node },
                2_000,
                context,
            );
        }
    }

    fn maybe_inject(
        &mut self,
        node: usize,
        fault: Fault,
        step: FaultStep,
        whole: u64,
        context: &mut Context<'_>,
    ) {
        let chance = context.machines.streams.of(Concern::Triggers(node));
        let may =
            context.machines.now >= context.machines.quiet_until && context.options.may(fault);
        if may && chance.chance(context.options.faults.trigger, whole) {
            context.counts.faults += 1;
            // Either before the next event, or a few messages later.
            let most = if chance.chance(1, 2) { 1 } else { 5 * MS };
            let pause = 1 + chance.up_to(most);
            self.trigger(fault, pause, step, context);
        }
    }
}

impl Draw<'_> {
    /// Draws the actions of a step.
    pub(super) fn run_fault_step(&mut self, step: FaultStep) {
        let span = self.any_span();
        match step {
            FaultStep::Emit(action) | FaultStep::Aside(action) => self.emit(action),
            FaultStep::Crash { node } => self.hit(node, NodeFault::Crash(span)),
            FaultStep::PowerCut { node } => self.hit(node, NodeFault::PowerCut(span)),
            FaultStep::Isolate { node } => self.isolate(node, span),
            FaultStep::Links { links, fault, timeouts } => {
                let least = timeouts * self.target.options().timing.election_timeout.0;
                self.emit(Action::Links(links, fault, least + span));
            }
            FaultStep::Lose { kind, least } => self.emit(Action::Lose(kind.into(), least + span)),
            FaultStep::CrashOther { except } => {
                if let Some(leader) = self.any_leader().filter(|&leader| leader != except) {
                    self.hit(leader, NodeFault::Crash(span));
                }
            }
            FaultStep::Retire { node } => self.retire_new_leader(node),
            FaultStep::CutOffOldLeader { leader, partition } => {
                self.cut_off_old_leader(leader, partition);
            }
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

/// A fault that suits an event of a node.
fn fault_after(
    node: usize,
    event: &Event,
    context: &mut Context<'_>,
) -> Option<(Fault, FaultStep)> {
    let nodes = context.machines.nodes.len();
    let dice = context.machines.streams.of(Concern::Triggers(node)).bits() as u32 as usize;
    let hold_all = FaultStep::hold(Links::of(node, nodes), 1);
    Some(match *event {
        Event::Campaigning { partition, .. }
            if let Some(leader) = transfer_ordered_by(partition, context)
                && context.options.may(Fault::CutOffOldLeader) =>
        {
            (Fault::CutOffOldLeader, FaultStep::CutOffOldLeader { leader, partition })
        }
        Event::Campaigning { .. } => (Fault::CrashCandidate, FaultStep::Crash { node }),
        Event::Following { .. } => (Fault::CutVoter, FaultStep::PowerCut { node }),
        Event::Leading { .. } => match (dice % 3, dice / 3 % nodes) {
            (0, _) => (Fault::IsolateNewLeader, FaultStep::Isolate { node }),
            (1, _) => (Fault::HoldAcrossTerm, hold_all),
            (_, from) if from == node => return None,
            (_, from) => (Fault::HoldAnswers, FaultStep::hold(Links::one(from, node), 4)),
        },
        Event::SnapshotMade { .. } | Event::SnapshotInstalled { .. } => {
            (Fault::CutAfterSnapshot, FaultStep::PowerCut { node })
        }
        Event::Truncated { partition, .. } if dice.is_multiple_of(2) => {
            let leader = context.machines.leader(partition).unwrap_or(node);
            (Fault::IsolateCut, FaultStep::cut(Links::between(1 << node | 1 << leader, nodes)))
        }
        Event::Truncated { .. } => (Fault::CrashTruncated, FaultStep::Crash { node }),
        Event::SnapshotSending { to, .. } => {
            let to = to.0 as usize - 1;
            let step = match dice % 4 {
                0 => FaultStep::Crash { node },
                1 => FaultStep::Isolate { node: to },
                2 => FaultStep::cut(Links::both(node, to)),
                _ => FaultStep::cut(Links::one(node, to)),
            };
            (Fault::BreakSnapshot, step)
        }
        Event::Reconfigured { .. }
        | Event::ReplicaDeleted { .. }
        | Event::HandedOver { .. }
        | Event::StandsIn { .. } => {
            let cuts = dice.is_multiple_of(2);
            (Fault::BreakMove, if cuts { FaultStep::PowerCut { node } } else { hold_all })
        }
        Event::RingChanged { .. } if context.machines.rings.newest().pause().is_some() => {
            let step = match dice % 4 {
                0 => FaultStep::Emit(Action::Node(node, NodeFault::Crash(MS))),
                1 => FaultStep::PowerCut { node },
                2 => hold_all,
                // Only the voters of partition 0 learn new rings.
                _ => FaultStep::Lose { kind: "AskRing", least: 0 },
            };
            (Fault::BreakMove, step)
        }
        Event::Repaired { .. } => (Fault::CutRepaired, FaultStep::PowerCut { node }),
        _ => return None,
    })
}
