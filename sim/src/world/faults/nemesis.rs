//! The nemesis: decides when planned faults happen, which ones, and which nodes they hit.

use super::effects::Effect;
use super::triggers::FaultStep;
use crate::disk::{Damage, Disk};
use crate::fault::Fault;
use crate::network::Links;
use crate::queue::{MS, Time};
use crate::world::links::DropKind;
use crate::world::node::Node;
use crate::world::process::Stop;
use crate::world::{SimEvent, World};

use driftless_core::{Index, NodeId, PartitionId};

impl World {
    /// Injects the next planned fault, and schedules the one after it.
    pub(in crate::world) fn next_fault(&mut self) {
        if !self.faulty {
            return;
        }
        if self.now < self.quiet_until {
            self.queue.push(self.quiet_until, SimEvent::Fault);
            return;
        }
        let gap = self.options.faults.gap;
        let weights = &self.options.faults.weights;
        let planned = |fault: &Fault| !fault.is_triggered();
        let total: u64 =
            Fault::ALL.iter().filter(|f| planned(f)).map(|&f| u64::from(weights[f as usize])).sum();
        if total == 0 || gap == 0 {
            return;
        }
        let mut dice = self.chances.plan.up_to(total - 1);
        let chosen = Fault::ALL.into_iter().filter(planned).find(|&fault| {
            let weight = u64::from(weights[fault as usize]);
            let hit = dice < weight;
            dice = dice.saturating_sub(weight);
            hit
        });
        self.inject(chosen.expect("the dice are below the sum of the weights"));
        let pause = 1 + self.chances.plan.up_to(2 * gap);
        self.queue.push(self.now + pause, SimEvent::Fault);
    }

    fn inject(&mut self, fault: Fault) {
        self.counts.faults += 1;
        let node = self.any_node();
        let span = self.any_span();
        self.trace.note(self.now, format_args!("fault {} (n{})", fault.name(), node + 1));
        match fault {
            Fault::PartitionHalves
            | Fault::PartitionRandom
            | Fault::Isolate
            | Fault::IsolateLeader
            | Fault::OneWay
            | Fault::Bridge
            | Fault::Flap
            | Fault::Hold
            | Fault::Swizzle
            | Fault::SlowLink
            | Fault::Reset
            | Fault::DatagramLoss
            | Fault::ForeignCluster
            | Fault::DropKind => self.inject_link_fault(fault, node, span),
            Fault::DiskStall
            | Fault::DiskSlow
            | Fault::SyncError
            | Fault::NoSpace
            | Fault::Rot
            | Fault::LostWrite
            | Fault::Misdirected
            | Fault::Unreadable
            | Fault::OldCopy
            | Fault::Wiped => self.inject_disk_fault(fault, node, span),
            Fault::ClockForward
            | Fault::ClockBack
            | Fault::ClockFreeze
            | Fault::ClockDrift
            | Fault::ClockSync => self.inject_clock_fault(fault, node, span),
            Fault::Crash
            | Fault::CrashLeader
            | Fault::PowerCut
            | Fault::PowerCutAll
            | Fault::Pause
            | Fault::PauseLeader
            | Fault::StaleLeader
            | Fault::StaleAnswers
            | Fault::SlowCpu
            | Fault::RestartLoop
            | Fault::GracefulRestart
            | Fault::StartAlone => self.inject_process_fault(fault, node, span),
            Fault::MemoryCorruption => self.corrupt_key(node),
            Fault::ForgottenVote => self.begin_forgotten_vote(),
            Fault::LeaseEnd => self.end_lease(),
            Fault::Suspend => self.suspend(span),
            Fault::CrashCandidate
            | Fault::CutVoter
            | Fault::IsolateNewLeader
            | Fault::HoldAcrossTerm
            | Fault::HoldAnswers
            | Fault::IsolateCut
            | Fault::CutAppender
            | Fault::CutAfterSnapshot
            | Fault::CrashTruncated
            | Fault::BreakSnapshot
            | Fault::CutRepaired
            | Fault::BreakMove
            | Fault::LateMessages
            | Fault::CutOffOldLeader => unreachable!("triggered faults are not planned"),
        }
    }

    fn inject_link_fault(&mut self, fault: Fault, node: usize, span: Time) {
        let nodes = self.nodes.len();
        if nodes == 1 {
            return;
        }
        let other = (node + 1 + self.chances.plan.up_to(nodes as u64 - 2) as usize) % nodes;
        match fault {
            Fault::PartitionHalves => {
                let mut side = 0_u8;
                while side.count_ones() as usize * 2 < nodes {
                    side |= 1 << self.any_node();
                }
                self.begin(Effect::Cut(Links::between(side, nodes)), span);
            }
            Fault::PartitionRandom => {
                let side = self.chances.plan.bits() as u8;
                self.begin(Effect::Cut(Links::between(side, nodes)), span);
            }
            Fault::Isolate => self.begin(Effect::Cut(Links::of(node, nodes)), span),
            Fault::IsolateLeader => {
                let leader = self.any_leader().unwrap_or(node);
                self.isolate(leader, span);
            }
            Fault::OneWay => {
                let links = if self.chances.plan.chance(1, 2) {
                    Links::one(node, other)
                } else {
                    let mut links = Links::NONE;
                    (0..nodes)
                        .filter(|&to| to != node)
                        .for_each(|to| links.add(Links::one(node, to)));
                    links
                };
                self.begin(Effect::Cut(links), span);
            }
            Fault::Bridge => self.begin(Effect::Cut(self.bridge(node)), span),
            Fault::Flap => {
                let links = if self.chances.plan.chance(1, 2) {
                    Links::both(node, other)
                } else {
                    Links::of(node, nodes)
                };
                self.begin(Effect::Flap(links, true, self.now + span), 50 * MS);
            }
            Fault::Hold => {
                let links = if self.chances.plan.chance(1, 2) {
                    Links::of(node, nodes)
                } else {
                    Links::one(node, other)
                };
                self.begin(Effect::Hold(links), span);
            }
            Fault::Swizzle => self.swizzle(span),
            Fault::SlowLink => self.begin(Effect::Slow(Links::of(node, nodes)), span),
            Fault::Reset => self.reset(node, other),
            Fault::DatagramLoss => self.begin(Effect::NoDatagrams(Links::one(node, other)), span),
            Fault::ForeignCluster => self.receive_foreign_datagram(node),
            _ => {
                let after = self.chances.plan.up_to(20) as u32;
                self.drop_kind = DropKind::Choose(after);
                self.begin(Effect::DropKind, span);
            }
        }
    }

    /// The links to cut so that two sides share only one node.
    pub(in crate::world) fn bridge(&self, middle: usize) -> Links {
        let nodes = self.nodes.len();
        let mut side = 0_u8;
        for step in 1..=nodes / 2 {
            side |= 1 << ((middle + step) % nodes);
        }
        let mut links = Links::between(side, nodes);
        links.remove(Links::of(middle, nodes));
        links
    }

    /// Clogs random links one by one, and releases them in another order.
    fn swizzle(&mut self, span: Time) {
        for (from, to) in Links::all(self.nodes.len()).iter() {
            if self.chances.plan.chance(1, 2) {
                let begin = self.chances.plan.up_to(span / 2);
                let held = self.chances.plan.up_to(span);
                self.begin(Effect::HoldLater(Links::one(from, to), held), begin);
            }
        }
    }

    /// Cuts a node off, with at most one companion.
    pub(super) fn isolate(&mut self, node: usize, span: Time) {
        let mut side = 1_u8 << node;
        if self.chances.plan.chance(1, 2) {
            side |= 1 << self.any_node();
        }
        let links = Links::between(side, self.nodes.len());
        self.begin(Effect::Cut(links), span);
    }

    fn inject_disk_fault(&mut self, fault: Fault, node: usize, span: Time) {
        let now = self.now;
        let machine = &mut self.nodes[node];
        match fault {
            Fault::DiskStall => machine.disk_faults.stalled_until = now + span,
            Fault::DiskSlow => {
                machine.disk_faults.slowness = 20;
                self.begin(Effect::SlowDisk(node), span);
            }
            Fault::SyncError => machine.disk_faults.fail_sync = machine.up,
            Fault::NoSpace => machine.disk_faults.fail_write = machine.up,
            Fault::Rot => self.damage(node, Damage::Rot, span),
            Fault::LostWrite => self.damage(node, Damage::LostWrite, span),
            Fault::Misdirected => self.damage(node, Damage::Misdirected, span),
            Fault::Unreadable => {
                let whole = self.chances.disk.chance(1, 2);
                let how = if whole { Damage::Unreadable } else { Damage::UnreadablePart };
                self.damage(node, how, span);
            }
            Fault::OldCopy => self.damage(node, Damage::OldCopy, span),
            _ => self.damage(node, Damage::Wiped, span),
        }
    }

    /// A node loses power, and returns with damage to acknowledged bytes. Does nothing unless all
    /// nodes hold good copies.
    pub(super) fn damage(&mut self, node: usize, how: Damage, span: Time) {
        if !self.may_damage() {
            return;
        }
        self.stop(node, Stop::PowerCut);
        self.damage_disk(node, how);
        let pause = span.min(1_000 * MS);
        self.start_in(node, pause);
        self.schedule_writes_during_repair(node, pause);
    }

    /// Whether all nodes hold good copies.
    pub(in crate::world) fn may_damage(&mut self) -> bool {
        self.notice_repairs();
        let unfit = |machine: &Node| machine.damaged || machine.abandoned || machine.alone;
        !self.nodes.iter().any(unfit) && self.all_have_begun() && self.has_spare_copies()
    }

    /// Damages a disk of a node whose process does not run.
    pub fn damage_disk(&mut self, node: usize, how: Damage) {
        assert!(!self.nodes[node].up, "disks are read at a start only");
        if Damage::WHOLE.contains(&how) {
            self.lose_disk(node, how);
            return;
        }
        let thread = self.chances.disk.up_to(u64::from(self.options.engines) - 1) as usize;
        let disk = &mut self.nodes[node].threads[thread].disk;
        let Some((file, at)) = disk.damage(how, &mut self.chances.disk) else { return };
        self.nodes[node].damaged = true;
        self.checkers.disk_damaged(NodeId(node as u32 + 1));
        self.eventual_disk_lost(node);
        let line = format_args!("n{} disk: {} in {file:?} at {at}", node + 1, how.name());
        self.trace.note(self.now, line);
    }

    /// Empties the disks of a node, or restores them from their copy.
    fn lose_disk(&mut self, node: usize, how: Damage) {
        let name = NodeId(node as u32 + 1);
        let disks = self.nodes[node].threads.iter_mut().map(|thread| &mut thread.disk);
        if how == Damage::Wiped {
            disks.for_each(Disk::wipe);
            // It may reach no other node before it starts. Only a lone founder has to.
            self.nodes[node].joined &= self.options.founders() == 1;
            self.checkers.disk_damaged(name);
        } else {
            disks.for_each(Disk::put_back);
            self.checkers.put_back(name);
        }
        self.eventual_disk_lost(node);
        self.nodes[node].damaged = true;
        self.trace.note(self.now, format_args!("n{} disk: {}", node + 1, how.name()));
    }

    /// Marks nodes as repaired that vote again and have all committed entries.
    pub(in crate::world) fn notice_repairs(&mut self) {
        for node in 0..self.nodes.len() {
            if self.nodes[node].damaged && self.nodes[node].up && self.caught_up(node) {
                self.nodes[node].damaged = false;
            }
        }
    }

    fn caught_up(&self, node: usize) -> bool {
        self.knows_ring(node)
            && self.all_partitions().all(|partition| {
                let view = |node: usize| self.view(node, partition);
                let holds = self.rings.newest().holds(NodeId(node as u32 + 1), partition);
                let Some(leader) = self.leader(partition).and_then(view) else { return false };
                !holds || view(node).is_some_and(|own| !own.damaged && own.durable >= leader.commit)
            })
    }

    fn inject_clock_fault(&mut self, fault: Fault, node: usize, span: Time) {
        let now = self.now;
        let settings = &self.options.clocks;
        let chance = &mut self.chances.clocks;
        let step = chance.up_to(settings.step_ms) as i64;
        let off = chance.up_to(settings.offset_ms * 2) as i64 - settings.offset_ms as i64;
        let most = settings.fault_ppm;
        let clock = &mut self.nodes[node].clock;
        match fault {
            Fault::ClockForward => clock.correct(now, step),
            Fault::ClockBack => clock.correct(now, -step),
            Fault::ClockFreeze => {
                clock.correct(now, off);
                clock.freeze(now);
                self.begin(Effect::Frozen(node), span);
            }
            Fault::ClockDrift => {
                if most > 0 {
                    let ppm = chance.up_to(most * 2) as i64 - most as i64;
                    self.drift_for(node, ppm, span);
                }
            }
            _ => clock.correct(now, off),
        }
    }

    /// Changes the rate of a monotonic clock for a while, unless it is changed already.
    pub(super) fn drift_for(&mut self, node: usize, ppm: i64, span: Time) {
        let drifting = |active: &super::effects::ActiveEffect| matches!(active.effect, Effect::Drifting(other, _) if other == node);
        if !self.active.iter().any(drifting) {
            let usual = self.nodes[node].clock.ppm();
            self.drift(node, ppm);
            self.begin(Effect::Drifting(node, usual), span);
        }
    }

    fn inject_process_fault(&mut self, fault: Fault, node: usize, span: Time) {
        let leader = self.any_leader().unwrap_or(node);
        match fault {
            Fault::Crash => self.stop_for(node, Stop::Killed, span),
            Fault::CrashLeader => self.stop_for(leader, Stop::Killed, span),
            Fault::PowerCut => self.stop_for(node, Stop::PowerCut, span),
            Fault::PowerCutAll => {
                // Where writes may be lost, some nodes should keep theirs.
                let all = self.chances.plan.chance(1, 2) && !self.options.may_lose_writes();
                for node in 0..self.nodes.len() {
                    if all || self.chances.plan.chance(1, 2) {
                        let span = self.any_span().min(500 * MS);
                        self.stop_for(node, Stop::PowerCut, span);
                    }
                }
            }
            Fault::Pause => self.pause_for(node, span),
            Fault::PauseLeader => self.pause_for(leader, span),
            Fault::StaleLeader if self.chances.plan.chance(1, 2) => self.forget_leader(leader),
            Fault::StaleLeader => self.make_stale(leader, span),
            Fault::StaleAnswers => self.hold_answers(leader, span),
            Fault::SlowCpu => {
                self.nodes[node].turn_cost = self.chances.plan.between(1, 20) * MS;
                self.begin(Effect::SlowCpu(node), span);
            }
            Fault::RestartLoop => {
                let times = self.chances.plan.up_to(5) as u32;
                self.begin(Effect::Loop(node, times), 1);
            }
            Fault::StartAlone => self.start_as_if_alone(node, span),
            _ => self.retire_and_restart(node),
        }
    }

    /// Shuts a node down gracefully: it transfers its leaderships first. Then it starts again.
    pub fn retire_and_restart(&mut self, node: usize) {
        self.retire(node);
        self.begin(Effect::Retiring(node, self.now + 2_000 * MS), 10 * MS);
    }

    /// Restarts a process with settings that list no other node. Only its log can correct that, so
    /// it must have one for each partition.
    fn start_as_if_alone(&mut self, node: usize, span: Time) {
        let machine = &self.nodes[node];
        let holds = |partition: PartitionId| {
            let view =
                machine.threads[self.engine_of(partition)].engine.as_ref()?.view(partition)?;
            Some(view.durable > Index(0))
        };
        let all = self.options.factor == self.nodes.len();
        let is_known = all && self.partitions().all(|partition| holds(partition) == Some(true));
        if is_known && machine.up && !machine.damaged && !machine.alone && self.nodes.len() > 1 {
            self.stop(node, Stop::Killed);
            self.start_alone(node);
            self.begin(Effect::Alone(node), span);
        }
    }

    /// Pauses a leader until after its replacement. Clients connect to it meanwhile and afterwards.
    fn make_stale(&mut self, leader: usize, span: Time) {
        let replaced = 3 * self.options.timing.election_timeout.0;
        let still = replaced + span;
        self.pause_for(leader, still);
        let links = Links::of(leader, self.nodes.len());
        self.begin(Effect::Cut(links), still + replaced);
        for _ in 0..3 {
            let pause = replaced + self.chances.plan.up_to(span);
            let step = FaultStep::Visit { node: leader as u8 };
            self.queue.push(self.now + pause, SimEvent::FaultStep { step });
        }
    }

    /// Restarts the other nodes while the messages of a leader are held. They remember no leader
    /// and elect another one while its lease lasts. Clients send commands everywhere.
    fn forget_leader(&mut self, leader: usize) {
        let nodes = self.nodes.len();
        let timeout = self.options.timing.election_timeout.0;
        self.visit(leader);
        let settled = timeout / 10;
        self.begin(Effect::HoldLater(Links::of(leader, nodes), 2 * timeout), settled);
        for node in (0..nodes).filter(|&node| node != leader) {
            let step = FaultStep::Restart { node: node as u8 };
            self.queue.push(self.now + settled, SimEvent::FaultStep { step });
        }
        for _ in 0..4 {
            for node in [leader, self.any_node()] {
                let pause = settled + timeout / 4 + self.chances.plan.up_to(timeout / 2);
                let step = FaultStep::Visit { node: node as u8 };
                self.queue.push(self.now + pause, SimEvent::FaultStep { step });
            }
        }
    }

    /// Cuts off a leader with one companion: too few to commit new writes. The others elect a
    /// leader, which truncates the logs of the two once it reaches them, and is then killed. At
    /// last the companion's old answers reach the old leader, in a third term, which may be its
    /// own. These steps rarely coincide by chance.
    fn hold_answers(&mut self, leader: usize, span: Time) {
        let nodes = self.nodes.len();
        if nodes < 4 {
            return;
        }
        let timeout = self.options.timing.election_timeout.0;
        let other = 1 + self.chances.plan.up_to(nodes as u64 - 2) as usize;
        let companion = (leader + other) % nodes;
        let replaced = 2 * timeout + self.chances.plan.up_to(timeout);
        let killed = replaced + self.chances.plan.up_to(timeout);
        let apart = Links::between(1 << leader | 1 << companion, nodes);
        let whole = killed + 2 * timeout + span;
        self.heal_links();
        self.quiet_until = self.now + whole;
        self.begin(Effect::Hold(Links::one(companion, leader)), whole);
        self.begin(Effect::Cut(apart), replaced);
        for _ in 0..self.clients.len() {
            let pause = 1 + self.chances.plan.up_to(timeout / 2);
            let step = FaultStep::Visit { node: leader as u8 };
            self.queue.push(self.now + pause, SimEvent::FaultStep { step });
        }
        let step = FaultStep::CrashOther { except: leader as u8 };
        self.queue.push(self.now + killed, SimEvent::FaultStep { step });
    }

    pub(super) fn stop_for(&mut self, node: usize, how: Stop, span: Time) {
        if self.nodes[node].up {
            self.stop(node, how);
            self.start_in(node, span);
        }
    }

    pub(super) fn pause_for(&mut self, node: usize, span: Time) {
        if self.nodes[node].runs() {
            self.pause(node);
            self.begin(Effect::Paused(node), span);
        }
    }

    pub(in crate::world) fn any_node(&mut self) -> usize {
        self.chances.plan.up_to(self.nodes.len() as u64 - 1) as usize
    }

    pub(super) fn any_partition(&mut self) -> PartitionId {
        let (first, end) = (self.partitioning().first(), self.partitioning().end());
        PartitionId(self.chances.plan.between(first.0.into(), u64::from(end.0 - 1)) as u32)
    }

    pub(super) fn any_leader(&mut self) -> Option<usize> {
        let partition = self.any_partition();
        self.leader(partition)
    }

    /// A random duration. Short ones are as likely as long ones.
    pub(super) fn any_span(&mut self) -> Time {
        let halvings = self.chances.plan.up_to(5);
        MS + self.chances.plan.up_to(self.options.faults.longest >> halvings)
    }
}
