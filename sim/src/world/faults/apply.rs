//! Carries out actions. Nothing here depends on whether the nemesis has drawn them or a scenario
//! states them, so the actions of a seed repeat its run.

use crate::coverage::Situation;
use crate::hardware::queue::{MS, Time};
use crate::machines::rngs::Actor;
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::trace::{Kind, Party, tell};
use crate::world::World;
use crate::world::faults::effects::Effect;
use crate::world::faults::engines::change_engines;
use crate::world::process::Stop;
use crate::world::undos::undo_flushes;

impl World {
    /// Carries out an action, as far as the state of its victim allows.
    pub(crate) fn apply(&mut self, action: &Action) {
        match action {
            &Action::Links(links, fault, span) => match fault {
                LinkFault::Cut => self.begin(Effect::Cut(links), span),
                LinkFault::Hold => self.begin(Effect::Hold(links), span),
                LinkFault::Slow => self.begin(Effect::Slow(links), span),
                LinkFault::Flap => self.flap(links, span),
                LinkFault::LoseDatagrams => self.begin(Effect::NoDatagrams(links), span),
            },
            &Action::Node(node, fault) => {
                if self.machines.faulty {
                    context!(self).notice_repairs();
                }
                self.act_as(Actor::Victim(node), |world| world.apply_to_node(node, fault));
            }
            &Action::Reset(one, other) => self.break_connection(one, other),
            &Action::Refuse(from, to) => self.refuse_connection(from, to),
            Action::Lose(kind, span) => {
                self.lose_kind(kind);
                self.begin(Effect::DropKind, *span);
            }
            Action::Upgrade => self.upgrade_older_node(),
            &Action::Export(nodes, ago) => {
                context!(self).export(nodes, ago);
                undo_flushes(self, nodes);
            }
            &Action::Engines(engines, span) => change_engines(self, engines, span),
            Action::Heal => self.heal_links(),
            Action::Quiet(span) => self.machines.quiet_until = self.machines.now + span,
            Action::Send { client, node, words } => {
                let client = self.named_client(client);
                if self.connect(client, *node) {
                    self.send_words(client, &words.iter().map(String::as_str).collect::<Vec<_>>());
                }
            }
        }
    }

    fn apply_to_node(&mut self, node: usize, fault: NodeFault) {
        let now = self.machines.now;
        let machine = &mut self.machines.nodes[node];
        match fault {
            NodeFault::Crash(span) => self.stop_for(node, Stop::Killed, span),
            NodeFault::PowerCut(span) => self.stop_for(node, Stop::PowerCut, span),
            NodeFault::Lost => self.lose_node(node),
            NodeFault::Start => {
                self.restore_settings(node);
                self.start(node);
            }
            NodeFault::GracefulRestart => self.retire_and_restart(node),
            NodeFault::NewAddress => self.machines.address_book.change_at_start(node),
            NodeFault::Move => self.change_address(node),
            NodeFault::Suspend(span) if machine.runs() => {
                tell!(self, Party::node(node), Kind::Harm, "is suspended");
                self.pause_for(node, span);
            }
            NodeFault::Pause(span) | NodeFault::Suspend(span) => self.pause_for(node, span),
            NodeFault::SlowCpu(turn, span) => {
                machine.turn_cost = turn;
                self.begin(Effect::SlowCpu(node), span);
            }
            NodeFault::CorruptMemory => self.corrupt_memory(node),
            NodeFault::ForeignDatagram => context!(self).receive_foreign_datagram(node),
            NodeFault::Damage(how, span) => self.damage(node, how, span),
            NodeFault::LateVolume(span) => self.unmount(node, span),
            NodeFault::CopyDisk => self.copy_disk(node),
            NodeFault::StallDisk(span) => self.stall_disk(node, span),
            NodeFault::SlowDisk(span) => {
                machine.disk_faults.slowness = 20;
                self.begin(Effect::SlowDisk(node), span);
            }
            NodeFault::SlowSyncs(sync, span) => {
                machine.disk_faults.shortest_sync = sync;
                self.begin(Effect::SlowSyncs(node), span);
            }
            NodeFault::SyncError => self.fail_disk(node, false),
            NodeFault::NoSpace => self.fail_disk(node, true),
            NodeFault::SetClock(error) => machine.clock.correct(now, error),
            NodeFault::FreezeClock(span) => {
                machine.clock.freeze(now);
                self.begin(Effect::Frozen(node), span);
            }
            NodeFault::Drift(ppm, span) => self.drift_for(node, ppm, span),
            NodeFault::Ambush(span) => clients!(self).begin_ambush(node, span),
            NodeFault::Rush => clients!(self).begin_rush(node),
            NodeFault::Visit => self.workloads.mixed.visit(node, &mut clients!(self)),
            NodeFault::Contend { key, writes } => {
                self.workloads.mixed.contend(node, key, writes, &mut clients!(self));
            }
        }
    }

    pub(in crate::world) fn stop_for(&mut self, node: usize, how: Stop, span: Time) {
        let was_up = self.machines.nodes[node].up;
        self.stop(node, how);
        if was_up {
            self.machines.start_in(node, span);
        }
    }

    fn pause_for(&mut self, node: usize, span: Time) {
        if self.machines.nodes[node].runs() {
            self.pause(node);
            self.begin(Effect::Paused(node), span);
        }
    }

    fn lose_node(&mut self, node: usize) {
        let is_damaged = self.machines.nodes.iter().any(|machine| machine.damaged);
        let is_fair = !is_damaged && self.machines.all_have_begun() && self.can_do_without(node);
        if is_fair || self.options.unfair && self.machines.core().any(|other| other != node) {
            self.abandon(node);
            self.stop(node, Stop::PowerCut);
            self.counts.coverage.reach(Situation::NodeLost);
        }
    }

    /// Shuts a node down gracefully: it transfers its leaderships first. Then it starts again.
    pub(crate) fn retire_and_restart(&mut self, node: usize) {
        self.retire(node);
        self.begin(Effect::Retiring(node, self.machines.now + 2_000 * MS), 10 * MS);
    }

    /// Changes the rate of a monotonic clock for a while, unless it is changed already.
    fn drift_for(&mut self, node: usize, ppm: i64, span: Time) {
        let drifts = |effect: &Effect| matches!(effect, Effect::Drifting(it, _) if *it == node);
        if !self.effects.active.iter().any(|active| drifts(&active.effect)) {
            let usual = self.machines.nodes[node].clock.ppm();
            self.drift(node, ppm);
            self.begin(Effect::Drifting(node, usual), span);
        }
    }
}
