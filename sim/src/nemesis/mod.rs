//! How the nemesis acts: it emits actions, at once or later, and each one is recorded.

pub(crate) mod action;
mod aim;
mod ambush;
mod blows;
mod contention;
mod disk_copy;
mod echoes;
mod forgotten_vote;
mod harsh;
pub(crate) mod heap;
mod late_messages;
mod late_replies;
mod lease_end;
mod lost_nodes;
mod new_addresses;
mod offline;
pub(crate) mod operator;
mod planned;
mod pressure;
mod refusals;
mod repairs;
pub(crate) mod shortages;
mod steps;
mod suspend;

use std::collections::BTreeMap;

use driftless_core::engine::kind_of_frame;

use crate::fault::Fault;
use crate::hardware::network::Links;
use crate::hardware::queue::Time;
use crate::machines::event::SimEvent;
use crate::machines::rngs::{Actor, Rngs};
use crate::machines::{Context, Machines};
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::nemesis::aim::Aim;
use crate::nemesis::echoes::Echoes;
use crate::nemesis::late_messages::LateMessages;
use crate::nemesis::late_replies::LateReplies;
use crate::nemesis::pressure::Limit;
use crate::nemesis::steps::FaultStep;
use crate::options::Options;
use crate::trace::{Kind, Party};

/// What the nemesis needs of the world. An action takes effect at once, so the next draw sees it.
pub(crate) trait Target {
    fn options(&self) -> &Options;
    fn machines(&self) -> &Machines;
    /// The nemesis stays in its target, because an action may trigger further faults.
    fn parts(&mut self) -> (&mut Nemesis, Context<'_>);
    fn apply(&mut self, action: &Action);
    /// Whether all nodes hold good copies, or faults are unfair.
    fn may_damage(&self) -> bool;
    /// Whether the other nodes are a majority of every partition, and have all of its keys.
    fn can_do_without(&mut self, node: usize) -> bool;
    fn client_count(&self) -> usize;

    fn nemesis(&mut self) -> &mut Nemesis {
        self.parts().0
    }

    fn context(&mut self) -> Context<'_> {
        self.parts().1
    }

    fn rngs(&mut self) -> &mut Rngs {
        &mut self.context().machines.rngs
    }
}

/// Draws faults, and emits their actions.
pub(crate) struct Draw<'w> {
    target: &'w mut dyn Target,
}

/// What the nemesis has done, and what it has in mind.
#[derive(Debug, Default)]
pub(crate) struct Nemesis {
    /// Whether it draws faults at the moment.
    pub(crate) draws: bool,
    /// The next candidate gets one vote, which is then forgotten.
    forgets_next_vote: bool,
    /// The next leader retires at once.
    next_leader_retires: bool,
    /// The limit of memory that a scenario has set.
    limit: Option<Limit>,
    /// The headroom on all disks, if a scenario or a final check has set it.
    pub(crate) disk: Option<u64>,
    /// The same for single nodes.
    pub(crate) own_disks: BTreeMap<usize, u64>,
    /// After this number of messages, the kind of the next one is lost for this long.
    loses_kind: Option<(u64, Time)>,
    /// The fault that it draws at the moment.
    cause: Option<Fault>,
    /// The steps that are due later, with their faults, by the numbers of their events.
    steps: BTreeMap<u32, (Option<Fault>, FaultStep)>,
    next_step: u32,
    emitted: Vec<(Time, Action)>,
    aim: Aim,
    pub(crate) echoes: Echoes,
    pub(crate) late_replies: LateReplies,
    pub(crate) late_messages: LateMessages,
}

impl<'w> Draw<'w> {
    pub(crate) fn on(target: &'w mut dyn Target) -> Self {
        Self { target }
    }
}

impl Nemesis {
    pub(crate) fn new(options: &Options) -> Self {
        Self { aim: Aim::new(options), ..Self::default() }
    }

    fn lose_kind_of_message(&mut self, after: u64, span: Time) {
        self.loses_kind = Some((after, span));
    }

    /// The actions of the nemesis so far, with their times.
    pub(crate) fn emitted(&self) -> &[(Time, Action)] {
        &self.emitted
    }

    /// Queues a step, with the current fault as its cause.
    fn schedule(&mut self, pause: Time, step: FaultStep, context: &mut Context<'_>) {
        let id = self.next_step;
        self.next_step += 1;
        self.steps.insert(id, (self.cause, step));
        context
            .machines
            .queue
            .push(context.machines.now + pause.max(1), SimEvent::FaultStep { id });
    }

    /// Schedules the first step of a triggered fault.
    fn trigger(&mut self, fault: Fault, pause: Time, step: FaultStep, context: &mut Context<'_>) {
        let outer = self.cause.replace(fault);
        self.schedule(pause, step, context);
        self.cause = outer;
    }

    /// A message is sent. Its kind may be the one to lose.
    pub(crate) fn trigger_on_message(&mut self, bytes: &[u8], context: &mut Context<'_>) {
        match self.loses_kind.take() {
            Some((0, span)) => {
                let action = Action::Lose(kind_of_frame(bytes), span);
                self.trigger(Fault::DropKind, 1, FaultStep::Emit(action), context);
            }
            other => self.loses_kind = other.map(|(left, span)| (left - 1, span)),
        }
    }
}

impl Draw<'_> {
    /// Records an action and applies it, unless it finds nothing to act on.
    fn emit(&mut self, action: Action) {
        if self.is_in_vain(&action) || self.is_too_polite(&action) {
            return;
        }
        let now = self.target.machines().now;
        if self.target.context().trace.enabled() {
            let name = self.target.nemesis().cause.map_or("of the plan", Fault::name);
            let line = action.line(self.target.machines().nodes.len());
            let victim = action.victim().map_or(Party::Cluster, Party::node);
            self.target.context().trace.tell(
                now,
                victim,
                Kind::Fault,
                format_args!("{name}: {line}"),
            );
        }
        self.target.apply(&action);
        if let Action::Node(node, NodeFault::Crash(span)) = action {
            self.cut_power_after_kill(node, span);
        }
        self.refuse_after(&action);
        self.target.nemesis().emitted.push((now, action));
    }

    /// Emits an action on a node.
    fn hit(&mut self, node: usize, fault: NodeFault) {
        self.emit(Action::Node(node, fault));
        self.repeat_elsewhere(node, fault);
    }

    /// The same after a pause.
    fn hit_later(&mut self, pause: Time, node: usize, fault: NodeFault) {
        self.later(pause, FaultStep::Emit(Action::Node(node, fault)));
    }

    /// After a pause, links hold their messages for some time.
    fn hold_later(&mut self, pause: Time, links: Links, span: Time) {
        self.later(pause, FaultStep::Emit(Action::Links(links, LinkFault::Hold, span)));
    }

    /// Schedules a step of the current fault. It is due no sooner than the next moment, since the
    /// nemesis acts only at the beginning of a moment.
    fn later(&mut self, pause: Time, step: FaultStep) {
        let (nemesis, mut context) = self.target.parts();
        nemesis.schedule(pause, step, &mut context);
    }

    /// Runs a part of a fault. The trace gives its name to all actions that follow from it.
    fn because_of(&mut self, cause: Option<Fault>, draw: impl FnOnce(&mut Self)) {
        let outer = std::mem::replace(&mut self.target.nemesis().cause, cause);
        draw(self);
        self.target.nemesis().cause = outer;
    }

    /// A step is due.
    pub(crate) fn step_due(&mut self, id: u32) {
        let (cause, step) =
            self.target.nemesis().steps.remove(&id).expect("each step has one event");
        if !self.target.nemesis().draws {
            return;
        }
        if let FaultStep::Aside(action) = step {
            self.because_of(cause, |it| it.emit(action));
        } else {
            let outer = self.target.context().machines.begin_act(Actor::Step);
            self.because_of(cause, |it| it.run_fault_step(step));
            self.target.context().machines.end_act(outer);
        }
    }

    fn is_in_vain(&self, action: &Action) -> bool {
        use NodeFault::{Crash, Drift, NoSpace, Pause, PowerCut, Start, Suspend, SyncError};
        match *action {
            Action::Links(links, ..) => links.is_empty(),
            Action::Node(node, PowerCut(_))
                if self.target.machines().nodes[node].has_unsynced() =>
            {
                false
            }
            Action::Node(node, Crash(_) | PowerCut(_) | SyncError | NoSpace) => {
                !self.target.machines().is_up(node)
            }
            Action::Node(node, Pause(_) | Suspend(_)) => !self.target.machines().nodes[node].runs(),
            Action::Node(node, Start) => self.target.machines().is_up(node),
            Action::Node(node, Drift(ppm, _)) => {
                ppm == self.target.machines().nodes[node].clock.ppm()
            }
            Action::Send { node, .. } => {
                !self.target.machines().is_up(node) || self.target.machines().nodes[node].abandoned
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fault::Fault;
    use crate::hardware::queue::SECOND;
    use crate::options::Options;
    use crate::run::run;

    #[test]
    fn a_fault_line_names_the_real_victim() {
        let mut options = Options { trace: true, ..Options::quiet(1, 5) };
        options.faults.weights[Fault::CrashLeader as usize] = 1;
        options.faults.gap = SECOND;
        let trace = run(options).trace;
        let after = trace.split("fault crash-leader: crash ").skip(1);
        let victims: Vec<_> = after.map(|rest| &rest[..2]).collect();
        // The last checks may kill a follower too.
        let lines = trace.lines().take_while(|line| !line.ends_with(" heal"));
        let killed = lines.filter_map(|line| line.strip_suffix(" is killed"));
        let killed: Vec<_> = killed.map(|line| &line[line.len() - 2..]).collect();
        assert!(victims.len() > 3 && victims == killed, "{trace}");
    }
}
