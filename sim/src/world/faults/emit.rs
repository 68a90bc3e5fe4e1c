//! How the nemesis acts: it emits actions, at once or later, and each one is recorded.

use std::collections::BTreeMap;

use driftless_core::engine::kind_of_frame;

use super::action::{Action, LinkFault, NodeFault};
use super::triggers::FaultStep;
use crate::fault::Fault;
use crate::network::Links;
use crate::queue::Time;
use crate::trace::{Kind, Party};
use crate::world::chances::Actor;
use crate::world::{SimEvent, World};

/// What the nemesis has done, and what it has in mind.
#[derive(Debug, Default)]
pub(in crate::world) struct Nemesis {
    /// Whether it draws faults at the moment.
    pub(in crate::world) draws: bool,
    /// The next candidate gets one vote, which is then forgotten.
    pub(super) forgets_next_vote: bool,
    /// The next leader retires at once.
    pub(super) next_leader_retires: bool,
    /// The limit of memory that a drill has set.
    pub(super) limit: Option<super::pressure::Limit>,
    /// After this number of messages, the kind of the next one is lost for this long.
    loses_kind: Option<(u64, Time)>,
    /// The fault that it draws at the moment.
    cause: Option<Fault>,
    /// The steps that are due later, with their faults, by the numbers of their events.
    steps: BTreeMap<u32, (Option<Fault>, FaultStep)>,
    next_step: u32,
    emitted: Vec<(Time, Action)>,
}

impl Nemesis {
    pub(super) fn lose_kind_of_message(&mut self, after: u64, span: Time) {
        self.loses_kind = Some((after, span));
    }
}

impl World {
    /// The actions of the nemesis so far, with their times.
    pub(crate) fn emitted(&self) -> &[(Time, Action)] {
        &self.nemesis.emitted
    }

    /// Records an action and applies it, unless it finds nothing to act on.
    pub(in crate::world) fn emit(&mut self, action: Action) {
        if self.is_in_vain(&action) {
            return;
        }
        if self.trace.enabled() {
            let name = self.nemesis.cause.map_or("of the plan", Fault::name);
            let line = action.line(self.nodes.len());
            let victim = action.victim().map_or(Party::Cluster, Party::node);
            self.trace.tell(self.now, victim, Kind::Fault, format_args!("{name}: {line}"));
        }
        self.apply(&action);
        self.nemesis.emitted.push((self.now, action));
    }

    /// Emits an action on a node.
    pub(in crate::world) fn hit(&mut self, node: usize, fault: NodeFault) {
        self.emit(Action::Node(node, fault));
    }

    /// The same after a pause.
    pub(in crate::world) fn hit_later(&mut self, pause: Time, node: usize, fault: NodeFault) {
        self.later(pause, FaultStep::Emit(Action::Node(node, fault)));
    }

    /// After a pause, links hold their messages for some time.
    pub(super) fn hold_later(&mut self, pause: Time, links: Links, span: Time) {
        self.later(pause, FaultStep::Emit(Action::Links(links, LinkFault::Hold, span)));
    }

    /// Schedules a step of the current fault. It is due no sooner than the next moment, since the
    /// nemesis acts only at the beginning of a moment.
    pub(in crate::world) fn later(&mut self, pause: Time, step: FaultStep) {
        let id = self.nemesis.next_step;
        self.nemesis.next_step += 1;
        self.nemesis.steps.insert(id, (self.nemesis.cause, step));
        self.queue.push(self.now + pause.max(1), SimEvent::FaultStep { id });
    }

    /// Schedules the first step of a triggered fault.
    pub(super) fn trigger(&mut self, fault: Fault, pause: Time, step: FaultStep) {
        self.because_of(Some(fault), |world| world.later(pause, step));
    }

    /// Runs a part of a fault. The trace gives its name to all actions that follow from it.
    pub(super) fn because_of(&mut self, cause: Option<Fault>, draw: impl FnOnce(&mut Self)) {
        let outer = std::mem::replace(&mut self.nemesis.cause, cause);
        draw(self);
        self.nemesis.cause = outer;
    }

    /// A step is due.
    pub(in crate::world) fn step_due(&mut self, id: u32) {
        let (cause, step) = self.nemesis.steps.remove(&id).expect("each step has one event");
        if self.nemesis.draws {
            self.act_as(Actor::Step, |world| world.because_of(cause, |it| it.run_fault_step(step)));
        }
    }

    /// A message is sent. Its kind may be the one to lose.
    pub(in crate::world) fn trigger_on_message(&mut self, bytes: &[u8]) {
        match self.nemesis.loses_kind.take() {
            Some((0, span)) => {
                let action = Action::Lose(kind_of_frame(bytes), span);
                self.trigger(Fault::DropKind, 1, FaultStep::Emit(action));
            }
            other => self.nemesis.loses_kind = other.map(|(left, span)| (left - 1, span)),
        }
    }

    fn is_in_vain(&self, action: &Action) -> bool {
        use NodeFault::{Crash, Drift, NoSpace, Pause, PowerCut, Start, Suspend, SyncError};
        match *action {
            Action::Links(links, ..) => links.is_empty(),
            Action::Node(node, Crash(_) | PowerCut(_) | SyncError | NoSpace) => !self.is_up(node),
            Action::Node(node, Pause(_) | Suspend(_)) => !self.nodes[node].runs(),
            Action::Node(node, Start) => self.is_up(node),
            Action::Node(node, Drift(ppm, _)) => ppm == self.nodes[node].clock.ppm(),
            Action::Send { node, .. } => !self.is_up(node) || self.nodes[node].abandoned,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fault::Fault;
    use crate::options::Options;
    use crate::queue::SECOND;
    use crate::run::run;

    #[test]
    fn a_fault_line_names_the_real_victim() {
        let mut options = Options { trace: true, ..Options::quiet(1, 5) };
        options.faults.weights[Fault::CrashLeader as usize] = 1;
        options.faults.gap = SECOND;
        let trace = run(options).trace;
        let after = trace.split("fault crash-leader: crash ").skip(1);
        let victims: Vec<_> = after.map(|rest| &rest[..2]).collect();
        let killed = trace.lines().filter_map(|line| line.strip_suffix(" is killed"));
        let killed: Vec<_> = killed.map(|line| &line[line.len() - 2..]).collect();
        assert!(victims.len() > 3 && victims == killed, "{trace}");
    }
}
