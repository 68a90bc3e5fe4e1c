//! The nemesis: decides when planned faults happen, which ones, and which nodes they hit. It only
//! looks at the world, and changes it through the actions that it emits.

use driftless_core::PartitionId;

use crate::fault::Fault;
use crate::hardware::disk::Damage;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, Time};
use crate::machines::Context;
use crate::machines::event::SimEvent;
use crate::nemesis::Draw;
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::nemesis::steps::FaultStep;

impl Draw<'_> {
    /// Injects the next planned fault, and schedules the one after it.
    pub(crate) fn next_fault(&mut self) {
        if !self.target.nemesis().draws {
            return;
        }
        let now = self.target.machines().now;
        let quiet_until = self.target.machines().quiet_until;
        if now < quiet_until {
            self.target.context().machines.queue.push(quiet_until, SimEvent::Fault);
            return;
        }
        let gap = self.target.options().faults.gap;
        if gap == 0 {
            return;
        }
        let pause = 1 + self.target.rngs().plan.up_to(2 * gap);
        let Some(fault) = self.any_planned_fault() else { return };
        self.target.context().machines.queue.push(now + pause, SimEvent::Fault);
        let node = self.target.context().machines.any_node();
        let span = self.any_span();
        self.inject(fault, node, span);
    }

    /// One of the planned faults of the seed, by their weights.
    pub(super) fn any_planned_fault(&mut self) -> Option<Fault> {
        let weights = self.target.options().faults.weights;
        let planned = || Fault::ALL.into_iter().filter(|fault| !fault.is_triggered());
        let total: u64 = planned().map(|fault| u64::from(weights[fault as usize])).sum();
        let mut dice = self.target.rngs().plan.up_to(total.checked_sub(1)?);
        planned().find(|&fault| {
            let weight = u64::from(weights[fault as usize]);
            let hit = dice < weight;
            dice = dice.saturating_sub(weight);
            hit
        })
    }

    /// Injects a planned fault. It hits this node, unless it aims at a leader.
    pub(super) fn inject(&mut self, fault: Fault, node: usize, span: Time) {
        self.target.context().counts.faults += 1;
        self.because_of(Some(fault), |it| it.draw_actions(fault, node, span));
    }

    fn draw_actions(&mut self, fault: Fault, node: usize, span: Time) {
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
            | Fault::GracefulRestart => self.inject_process_fault(fault, node, span),
            Fault::MemoryCorruption => self.hit(node, NodeFault::CorruptMemory),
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
        let nodes = self.target.machines().nodes.len();
        if nodes == 1 {
            return;
        }
        let other = (node + 1 + self.target.rngs().plan.up_to(nodes as u64 - 2) as usize) % nodes;
        let one = Links::one(node, other);
        let all = Links::of(node, nodes);
        let is_wide = self.target.rngs().plan.chance(1, 2);
        let (links, fault) = match fault {
            Fault::PartitionHalves => {
                let mut side = 0_u8;
                while side.count_ones() as usize * 2 < nodes {
                    side |= 1 << self.target.context().machines.any_node();
                }
                (Links::between(side, nodes), LinkFault::Cut)
            }
            Fault::PartitionRandom => {
                (Links::between(self.target.rngs().plan.bits() as u8, nodes), LinkFault::Cut)
            }
            Fault::Isolate => (all, LinkFault::Cut),
            Fault::IsolateLeader => {
                let leader = self.any_leader().unwrap_or(node);
                return self.isolate(leader, span);
            }
            Fault::OneWay => (
                if is_wide { self.target.machines().links_from(node) } else { one },
                LinkFault::Cut,
            ),
            Fault::Bridge => (self.target.machines().bridge(node), LinkFault::Cut),
            Fault::Flap => (if is_wide { all } else { Links::both(node, other) }, LinkFault::Flap),
            Fault::Hold => (if is_wide { all } else { one }, LinkFault::Hold),
            Fault::Swizzle => return self.swizzle(span),
            Fault::SlowLink => (all, LinkFault::Slow),
            Fault::Reset => return self.emit(Action::Reset(node, other)),
            Fault::DatagramLoss => (one, LinkFault::LoseDatagrams),
            Fault::ForeignCluster => return self.hit(node, NodeFault::ForeignDatagram),
            _ => {
                let after = self.target.rngs().plan.up_to(20);
                return self.target.nemesis().lose_kind_of_message(after, span);
            }
        };
        self.emit(Action::Links(links, fault, span));
    }

    /// Clogs random links one by one, and releases them in another order.
    fn swizzle(&mut self, span: Time) {
        for (from, to) in Links::all(self.target.machines().nodes.len()).iter() {
            if self.target.rngs().plan.chance(1, 2) {
                let begin = self.target.rngs().plan.up_to(span / 2);
                let held = self.target.rngs().plan.up_to(span);
                self.hold_later(begin, Links::one(from, to), held);
            }
        }
    }

    /// Cuts a node off, with at most one companion.
    pub(super) fn isolate(&mut self, node: usize, span: Time) {
        let mut side = 1_u8 << node;
        if self.target.rngs().plan.chance(1, 2) {
            side |= 1 << self.target.context().machines.any_node();
        }
        self.emit(Action::Links(
            Links::between(side, self.target.machines().nodes.len()),
            LinkFault::Cut,
            span,
        ));
    }

    /// The storage under all nodes is throttled for a few syncs.
    fn slow_down_all_disks(&mut self, span: Time) {
        for node in 0..self.target.machines().nodes.len() {
            self.hit(node, NodeFault::SlowSyncs(span / 3, span));
        }
    }

    fn inject_disk_fault(&mut self, fault: Fault, node: usize, span: Time) {
        let how = match fault {
            Fault::DiskStall => return self.hit(node, NodeFault::StallDisk(span)),
            Fault::DiskSlow if node == 0 => return self.slow_down_all_disks(span),
            Fault::DiskSlow => return self.hit(node, NodeFault::SlowDisk(span)),
            Fault::SyncError => return self.hit(node, NodeFault::SyncError),
            Fault::NoSpace => return self.hit(node, NodeFault::NoSpace),
            Fault::Rot if self.target.rngs().plan.chance(1, 2) => Damage::RotWithRing,
            Fault::Rot => Damage::Rot,
            Fault::LostWrite => Damage::LostWrite,
            Fault::Misdirected => Damage::Misdirected,
            Fault::Unreadable if self.target.rngs().plan.chance(1, 2) => Damage::Unreadable,
            Fault::Unreadable => Damage::UnreadablePart,
            Fault::OldCopy => Damage::OldCopy,
            _ if self.target.options().faults.relentless
                && self.target.rngs().plan.chance(2, 3) =>
            {
                return self.hit(node, NodeFault::LateVolume(span));
            }
            _ => Damage::Wiped,
        };
        self.inject_damage(node, how, span.min(1_000 * MS));
    }

    /// A node loses power, and returns after a pause with damage to acknowledged bytes. Does
    /// nothing unless all nodes hold good copies.
    pub(super) fn inject_damage(&mut self, node: usize, how: Damage, pause: Time) {
        if self.target.may_damage() {
            self.hit(node, NodeFault::Damage(how, pause));
            self.schedule_writes_during_repair(node, pause);
        }
    }

    fn inject_clock_fault(&mut self, fault: Fault, node: usize, span: Time) {
        let Context { options, machines, .. } = self.target.context();
        let settings = &options.clocks;
        let rng = &mut machines.rngs.plan;
        let mut within = |max: u64| rng.up_to(max * 2) as i64 - max as i64;
        let step = within(settings.step_ms).abs();
        let off = within(settings.offset_ms);
        let ppm = within(settings.fault_ppm);
        match fault {
            Fault::ClockForward => self.hit(node, NodeFault::SetClock(step)),
            Fault::ClockBack => self.hit(node, NodeFault::SetClock(-step)),
            Fault::ClockFreeze => {
                self.hit(node, NodeFault::SetClock(off));
                self.hit(node, NodeFault::FreezeClock(span));
            }
            Fault::ClockDrift => self.hit(node, NodeFault::Drift(ppm, span)),
            _ => self.hit(node, NodeFault::SetClock(off)),
        }
    }

    fn inject_process_fault(&mut self, fault: Fault, node: usize, span: Time) {
        let leader = self.any_leader().unwrap_or(node);
        match fault {
            Fault::Crash => self.hit(node, NodeFault::Crash(span)),
            Fault::CrashLeader => self.hit(leader, NodeFault::Crash(span)),
            Fault::PowerCut => self.hit(node, NodeFault::PowerCut(span)),
            Fault::PowerCutAll
                if self.target.options().may_lose_writes()
                    && self.target.rngs().plan.chance(2, 3) =>
            {
                self.overrule(leader, span);
            }
            Fault::PowerCutAll => {
                // Where writes may be lost, some nodes should keep theirs.
                let all = self.target.rngs().plan.chance(1, 2)
                    && !self.target.options().may_lose_writes();
                for node in 0..self.target.machines().nodes.len() {
                    if all || self.target.rngs().plan.chance(1, 2) {
                        let span = self.any_span().min(500 * MS);
                        self.hit(node, NodeFault::PowerCut(span));
                    }
                }
            }
            Fault::Pause => self.hit(node, NodeFault::Pause(span)),
            Fault::PauseLeader => self.hit(leader, NodeFault::Pause(span)),
            Fault::StaleLeader if self.target.rngs().plan.chance(1, 2) => {
                self.forget_leader(leader);
            }
            Fault::StaleLeader => self.make_stale(leader, span),
            Fault::StaleAnswers => self.hold_replies(leader, span),
            Fault::SlowCpu => {
                let turn = self.target.rngs().plan.between(1, 20) * MS;
                self.hit(node, NodeFault::SlowCpu(turn, span));
            }
            Fault::RestartLoop => self.restart_loop(node),
            _ => self.hit(node, NodeFault::GracefulRestart),
        }
    }

    /// Pauses a leader while all others lose their last writes, and elect one of themselves.
    fn overrule(&mut self, leader: usize, span: Time) {
        let election = 4 * self.target.options().timing.election_timeout.0;
        self.hit(leader, NodeFault::Pause(election + span));
        for node in (0..self.target.machines().nodes.len()).filter(|node| *node != leader) {
            self.hit(node, NodeFault::PowerCut(span.min(50 * MS)));
        }
    }

    /// Kills a process soon after each start, several times.
    fn restart_loop(&mut self, node: usize) {
        let mut pause = 1;
        for _ in 0..=self.target.rngs().plan.up_to(5) {
            let down = self.target.rngs().plan.between(1, 60) * MS;
            self.hit_later(pause, node, NodeFault::Crash(down));
            pause += down + self.target.rngs().plan.between(1, 500) * MS;
        }
    }

    /// Pauses a leader until after its replacement. Clients connect to it meanwhile and afterwards.
    fn make_stale(&mut self, leader: usize, span: Time) {
        let replaced = 3 * self.target.options().timing.election_timeout.0;
        let still = replaced + span;
        self.hit(leader, NodeFault::Pause(still));
        let links = Links::of(leader, self.target.machines().nodes.len());
        self.emit(Action::Links(links, LinkFault::Cut, still + replaced));
        for _ in 0..3 {
            let pause = replaced + self.target.rngs().plan.up_to(span);
            self.hit_later(pause, leader, NodeFault::Visit);
        }
    }

    /// Restarts the other nodes while the messages of a leader are held. They remember no leader
    /// and elect another one while its lease lasts. Clients send commands everywhere.
    fn forget_leader(&mut self, leader: usize) {
        let nodes = self.target.machines().nodes.len();
        let timeout = self.target.options().timing.election_timeout.0;
        self.hit(leader, NodeFault::Visit);
        let settled = timeout / 10;
        self.hold_later(settled, Links::of(leader, nodes), 2 * timeout);
        for node in (0..nodes).filter(|&node| node != leader) {
            self.hit_later(settled, node, NodeFault::Crash(MS));
        }
        for _ in 0..4 {
            for node in [leader, self.target.context().machines.any_node()] {
                let pause = settled + timeout / 4 + self.target.rngs().plan.up_to(timeout / 2);
                self.hit_later(pause, node, NodeFault::Visit);
            }
        }
    }

    /// Cuts off a leader with one companion: too few to commit new writes. The others elect a
    /// leader, which truncates the logs of the two once it reaches them, and is then killed. At
    /// last the companion's old replies reach the old leader, in a third term, which may be its
    /// own. These steps rarely coincide by chance.
    fn hold_replies(&mut self, leader: usize, span: Time) {
        let nodes = self.target.machines().nodes.len();
        if nodes < 4 {
            return;
        }
        let timeout = self.target.options().timing.election_timeout.0;
        let other = 1 + self.target.rngs().plan.up_to(nodes as u64 - 2) as usize;
        let companion = (leader + other) % nodes;
        let replaced = 2 * timeout + self.target.rngs().plan.up_to(timeout);
        let killed = replaced + self.target.rngs().plan.up_to(timeout);
        let apart = Links::between(1 << leader | 1 << companion, nodes);
        let whole = killed + 2 * timeout + span;
        self.emit(Action::Heal);
        self.emit(Action::Quiet(whole));
        self.emit(Action::Links(Links::one(companion, leader), LinkFault::Hold, whole));
        self.emit(Action::Links(apart, LinkFault::Cut, replaced));
        for _ in 0..self.target.client_count() {
            let pause = 1 + self.target.rngs().plan.up_to(timeout / 2);
            self.hit_later(pause, leader, NodeFault::Visit);
        }
        self.later(killed, FaultStep::CrashOther { except: leader });
    }

    pub(super) fn any_partition(&mut self) -> PartitionId {
        let first = self.target.machines().partitioning().first();
        let end = self.target.machines().partitioning().end();
        PartitionId(self.target.rngs().plan.between(first.0.into(), u64::from(end.0 - 1)) as u32)
    }

    pub(super) fn any_leader(&mut self) -> Option<usize> {
        let partition = self.any_partition();
        self.target.machines().leader(partition)
    }

    /// A random duration. Short ones are as likely as long ones.
    pub(super) fn any_span(&mut self) -> Time {
        let halvings = self.target.rngs().plan.up_to(5);
        let max = self.target.options().faults.longest >> halvings;
        MS + self.target.rngs().plan.up_to(max)
    }
}
