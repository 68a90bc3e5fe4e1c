//! Faults at the end of a lease. A leader is replaced as soon as its lease allows, or sooner if the
//! core is wrong. Clients ask it until its lease ends and write elsewhere.

use driftless_core::{Event, PartitionId, Role};

use crate::coverage::Situation;
use crate::fault::Fault;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, Time};
use crate::machines::Context;
use crate::machines::rngs::Concern;
use crate::nemesis::action::{Action, LinkFault, NodeFault};
use crate::nemesis::steps::FaultStep;
use crate::nemesis::{Draw, Nemesis};

impl Draw<'_> {
    /// Cuts off a leader, which does not notice.
    pub(super) fn end_lease(&mut self) {
        let partition = self.any_partition();
        let Some(leader) = self.target.machines().leader(partition) else { return };
        let others =
            self.target.machines().nodes.iter().enumerate().filter(|(node, _)| *node != leader);
        let running = others.filter(|(_, machine)| machine.runs()).count();
        if !self.target.machines().nodes[leader].runs()
            || running <= self.target.machines().nodes.len() / 2
        {
            return;
        }
        self.emit(Action::Heal);
        let key = self.contended_key(partition);
        match self.target.rngs().lease_ends.up_to(3) {
            0 => self.hold_acknowledgements(leader, key),
            1 => {
                self.target.nemesis().next_leader_retires = true;
                self.replace_forgotten(leader, key);
            }
            2 => self.depose_during_read(leader, partition),
            _ => self.replace_forgotten(leader, key),
        }
    }

    /// Replaces a leader at which a read waits for a write. Followers with stalled disks confirm
    /// the round of that read, but neither commit the write nor renew the lease.
    fn depose_during_read(&mut self, leader: usize, partition: PartitionId) {
        let nodes = self.target.machines().nodes.len();
        let stall = self.target.options().timing.election_timeout.0 / 2;
        let key = self.spare_key(partition);
        // Clients get their replies first, so that they are free to visit.
        let begin = stall / 4;
        self.emit(Action::Quiet(begin + stall));
        for node in (0..nodes).filter(|&node| node != leader) {
            self.hit_later(begin, node, NodeFault::StallDisk(stall + MS));
        }
        self.hit_later(begin + MS, leader, NodeFault::Contend { key, writes: true });
        self.hit_later(begin + stall * 3 / 4, leader, NodeFault::Contend { key, writes: false });
        self.later(begin + stall, FaultStep::Depose { leader, partition });
    }

    /// Restarts all other nodes right after the leader's last entry. They remember no leader and
    /// elect one while the lease lasts. Its first commit comes as the lease ends.
    fn replace_forgotten(&mut self, leader: usize, key: u8) {
        let nodes = self.target.machines().nodes.len();
        let timing = &self.target.options().timing;
        let timeout = timing.election_timeout.0;
        let lease = timing.lease.0;
        let alone = timeout / 10;
        let over = alone + lease + lease / 4;
        self.emit(Action::Quiet(over));
        self.drift_apart(leader, over);
        self.schedule_contention(leader, key, true, (4, 0, alone));
        self.hold_later(alone, Links::of(leader, nodes), over);
        for node in (0..nodes).filter(|&node| node != leader) {
            self.hit_later(alone, node, NodeFault::Crash(MS));
        }
        self.schedule_contention_elsewhere(
            leader,
            key,
            (alone + timeout / 4, alone + lease * 3 / 4),
        );
        self.schedule_contention(leader, key, false, (16, alone + lease / 2, over));
    }

    /// Gives one node the slowest possible clock, and all others the fastest.
    fn drift_apart(&mut self, slow: usize, span: Time) {
        let max = self.target.options().clocks.fault_ppm as i64;
        for node in 0..self.target.machines().nodes.len() {
            self.hit(node, NodeFault::Drift(if node == slow { -max } else { max }, span));
        }
    }

    /// Delays what followers acknowledge to a leader, and then cuts the leader's messages to them.
    fn hold_acknowledgements(&mut self, leader: usize, key: u8) {
        let nodes = self.target.machines().nodes.len();
        let timing = &self.target.options().timing;
        let timeout = timing.election_timeout.0;
        let lease = timing.lease.0;
        let begin = timeout / 20;
        let late = timeout * 17 / 20;
        let from = self.target.machines().links_from(leader);
        let mut to = Links::of(leader, nodes);
        to.remove(from);
        let over = begin + late + lease;
        self.emit(Action::Quiet(over));
        self.schedule_contention(leader, key, true, (1, 0, 1));
        self.hold_later(begin, to, late);
        self.hold_later(begin + late + 2 * MS, to, lease);
        self.schedule_contention(leader, key, true, (1, begin + 1, begin + MS));
        self.hold_later(begin + timeout / 10, from, over);
        self.schedule_contention_elsewhere(leader, key, (timeout, timeout + timeout / 2));
        self.schedule_contention(leader, key, false, (16, timeout, over));
    }

    /// Schedules writes of a key at other nodes.
    pub(super) fn schedule_contention_elsewhere(
        &mut self,
        leader: usize,
        key: u8,
        (from, until): (Time, Time),
    ) {
        let nodes = self.target.machines().nodes.len();
        if nodes == 1 {
            return;
        }
        for _ in 0..2 {
            let other = 1 + self.target.rngs().lease_ends.up_to(nodes as u64 - 2) as usize;
            self.schedule_contention((leader + other) % nodes, key, true, (1, from, until));
        }
    }

    /// A node that has just begun to lead retires.
    pub(super) fn retire_new_leader(&mut self, node: usize) {
        let engines = self.target.machines().nodes[node]
            .threads
            .iter()
            .filter_map(|thread| thread.engine.as_ref());
        let new = engines
            .flat_map(|engine| engine.partitions().filter_map(|partition| engine.view(partition)))
            .any(|view| view.role == Role::Leader && view.lease_age().is_none());
        if new {
            self.target.context().counts.coverage.reach(Situation::RetiredBeforeFirstCommit);
        }
        self.hit(node, NodeFault::GracefulRestart);
    }

    /// Cuts off a leader that is about to be replaced. Clients read there, and write elsewhere.
    pub(super) fn cut_off_old_leader(
        &mut self,
        leader: usize,
        partition: PartitionId,
        how: LinkFault,
    ) {
        let timing = &self.target.options().timing;
        let timeout = timing.election_timeout.0;
        let lease = timing.lease.0;
        let key = self.contended_key(partition);
        self.emit(Action::Quiet(lease));
        self.emit(Action::Links(
            Links::of(leader, self.target.machines().nodes.len()),
            how,
            timeout,
        ));
        self.schedule_contention_elsewhere(leader, key, (MS, lease / 2));
        self.schedule_contention(leader, key, false, (12, MS, lease));
    }
}

impl Nemesis {
    /// The next leader retires at once, if the current fault wants that.
    pub(super) fn retire_successor(
        &mut self,
        node: usize,
        event: &Event,
        context: &mut Context<'_>,
    ) {
        let leads = matches!(event, Event::Leading { .. });
        if leads && context.options.settings_differ {
            context.counts.coverage.reach(Situation::SettingsDiffer);
        }
        if leads && std::mem::take(&mut self.next_leader_retires) {
            let pause = context.machines.streams.of(Concern::Triggers(node)).between(2, 40) * MS;
            self.trigger(Fault::LeaseEnd, pause, FaultStep::Retire { node }, context);
        }
    }
}
