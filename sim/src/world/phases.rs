//! The phases of a run: warm-up, faults, heal, and convergence.

use driftless_core::NodeId;

use crate::check::{Moment, liveness, rings, watch_guarantees};
use crate::connections::client::role;
use crate::machines::chances::{Actor, Concern};
use crate::machines::event::SimEvent;
use crate::machines::links::DropKind;
use crate::nemesis::Draw;
use crate::network::Links;
use crate::queue::{MS, SECOND, Time};
use crate::trace::{Kind, Party};
use crate::workload::mixed::not_served;
use crate::workload::queues::waits_until_end;
use crate::world::World;
use crate::world::final_checks::backups::check_backups;
use crate::world::final_checks::caches::check_caches;
use crate::world::final_checks::journals::check_journals;
use crate::world::final_checks::logs::await_truncation;
use crate::world::final_checks::queues::check_queues;
use crate::world::final_checks::subscribers::check_subscribers;
use crate::world::process::Stop;

/// How long clients go on after the heal.
const LAST_COMMANDS: Time = 2 * SECOND;

impl World {
    /// Plays all phases. For what went wrong, see [`World::violation`].
    pub fn play(&mut self) {
        self.start_all();
        self.run_until(self.options.phases.warm_up);
        self.let_faults_in();
        self.run_until(self.options.phases.warm_up + self.options.phases.faults);
        self.finish();
    }

    /// Plays the phases after the faults.
    pub(crate) fn finish(&mut self) {
        self.nemesis.draws = false;
        self.split_for_long();
        if self.violation().is_some() {
            return;
        }
        self.heal();
        self.restore_disk();
        self.run_until(self.machines.now + LAST_COMMANDS);
        self.settle();
        self.check_restraint();
        self.accept_loss();
        self.lose_majority();
    }

    /// Lets planned and triggered faults happen from now on.
    pub fn let_faults_in(&mut self) {
        self.let_background_faults_in();
        self.nemesis.draws = true;
        self.machines.queue.push(self.machines.now + 1, SimEvent::Fault);
        self.act_as(Actor::Plan, |world| {
            Draw::on(world).schedule_node_loss();
            Draw::on(world).schedule_changes();
            Draw::on(world).schedule_disk_copy();
        });
    }

    /// Lets only the faults happen that are no actions: lost answers, late messages, and limits of
    /// memory and disk that change.
    pub(crate) fn let_background_faults_in(&mut self) {
        self.machines.faulty = true;
        self.nemesis.late_messages.begin_late_messages(&mut context!(self));
    }

    /// Ends all faults: everywhere, or in a core with a majority while the rest stays broken.
    pub fn heal(&mut self) {
        self.trace.tell(self.machines.now, Party::Cluster, Kind::Harm, format_args!("heal"));
        self.end_faults();
        self.nemesis.late_messages.end_late_messages();
        self.upgrade_older_node();
        let damaged = self.machines.nodes.iter().any(|machine| machine.damaged);
        let begun = self.machines.all_have_begun(&self.options);
        if self.options.phases.core_only && begun && !damaged {
            self.abandon_some();
        }
        if self.options.phases.broken_links && begun && !damaged {
            self.leave_links_broken();
        }
        self.options.workload.patience = Time::MAX / 2;
        for node in 0..self.machines.nodes.len() {
            if !self.machines.nodes[node].abandoned {
                self.heal_node(node);
            }
        }
        for client in &mut self.connections.clients {
            client.served.clear();
        }
        let core: Vec<_> = self.machines.core().map(|node| NodeId(node as u32 + 1)).collect();
        let silent = self.machines.nodes.iter().all(|machine| !machine.abandoned || !machine.up);
        self.checkers.healed(Moment(self.machines.now), &core, silent);
        self.play_ready();
    }

    /// Ends the faults of links, and lets no new faults begin.
    pub(super) fn end_faults(&mut self) {
        (self.machines.faulty, self.nemesis.draws) = (false, false);
        self.machines.quiet_until = 0;
        context!(self).notice_repairs();
        self.end_effects();
        self.machines.network.heal();
        self.machines.drop_kind = DropKind::Off;
        self.options.disk.hiccups = 0;
    }

    pub(super) fn heal_node(&mut self, node: usize) {
        let (now, settings) = (self.machines.now, &self.options.clocks);
        let off =
            self.machines.streams.of(Concern::Clock(node)).up_to(settings.offset_ms * 2) as i64;
        let off = off - settings.offset_ms as i64;
        let machine = &mut self.machines.nodes[node];
        machine.clock.correct(now, off);
        machine.disk_faults.stalled_until = 0;
        machine.disk_faults.slowness = 1;
        machine.disk_faults.fail_sync = false;
        machine.disk_faults.fail_write = false;
        machine.turn_cost = self.options.turn_cost;
        if machine.up && (machine.retiring || self.options.phases.restarts) {
            self.stop(node, Stop::Killed);
        }
        self.resume(node);
        context!(self).hasten_syncs(node);
        if !self.machines.nodes[node].up {
            let pause = self.machines.streams.of(Concern::Process(node)).up_to(300) * MS;
            self.machines.start_in(node, pause);
        }
    }

    /// Breaks a minority permanently: stopped, cut off, paused, or able to send but not to receive.
    fn abandon_some(&mut self) {
        let nodes = self.machines.nodes.len();
        // A replica that waits for a snapshot may wait for ever.
        let first =
            self.machines.receiver_of_snapshot().unwrap_or_else(|| self.machines.any_node());
        for step in 0..nodes {
            let node = (first + step) % nodes;
            if !self.abandon(node) {
                return;
            }
            self.break_for_good(node);
        }
    }

    /// Whether the other nodes are a majority of every partition, and have all of its keys.
    pub(super) fn can_do_without(&mut self, node: usize) -> bool {
        let was_abandoned = std::mem::replace(&mut self.machines.nodes[node].abandoned, true);
        let works = |partition| {
            self.machines.has_core_majority(partition, &self.checkers)
                && self.corruption.has_right_copy(partition, &self.machines)
        };
        let can = self.machines.all_partitions(&self.options).all(works)
            && self.machines.has_eventual_copies();
        self.machines.nodes[node].abandoned = was_abandoned;
        can
    }

    /// Marks a node as permanently broken, if the others can do without it. Returns whether that is
    /// so.
    pub(super) fn abandon(&mut self, node: usize) -> bool {
        if !self.can_do_without(node) {
            return false;
        }
        self.machines.nodes[node].abandoned = true;
        self.trace.tell(
            self.machines.now,
            Party::node(node),
            Kind::Harm,
            format_args!("stays broken"),
        );
        for client in 0..self.connections.clients.len() {
            if self.connection(client) == Some(node) {
                clients!(self).disconnect_client(client);
            }
        }
        true
    }

    fn break_for_good(&mut self, node: usize) {
        let nodes = self.machines.nodes.len();
        let mut deaf = Links::NONE;
        for other in (0..nodes).filter(|&other| other != node) {
            deaf.add(Links::one(other, node));
        }
        match self.machines.chances.plan.up_to(3) {
            0 => self.stop(node, Stop::PowerCut),
            1 => self.machines.network.cut.add(Links::of(node, nodes)),
            2 => self.machines.network.cut.add(deaf),
            _ => self.pause(node),
        }
    }

    /// Breaks links within the core permanently, in one direction or both. One node keeps all of
    /// its links. Through it the others still reach each other, so they must work as before.
    fn leave_links_broken(&mut self) {
        let core: Vec<usize> = self.machines.core().collect();
        let chance = &mut self.machines.chances.plan;
        let middle = core[chance.up_to(core.len() as u64 - 1) as usize];
        let ends: Vec<usize> = core.into_iter().filter(|&node| node != middle).collect();
        let all = chance.chance(1, 4);
        for (at, &one) in ends.iter().enumerate() {
            for &other in &ends[at + 1..] {
                let links = match chance.up_to(5) {
                    _ if all => Links::both(one, other),
                    0 => Links::one(one, other),
                    1 => Links::one(other, one),
                    2 | 3 => Links::both(one, other),
                    _ => continue,
                };
                self.machines.network.cut.add(links);
                let (one, other) = (one + 1, other + 1);
                let what = format_args!("the link between n{one} and n{other} stays broken");
                self.trace.tell(self.machines.now, Party::Cluster, Kind::Harm, what);
            }
        }
    }

    /// Lets clients finish. Then requires that every command is answered and that replicas are
    /// equal.
    pub fn settle(&mut self) {
        self.machines.settling = true;
        let (most, detected) = (
            self.options.phases.settle,
            self.machines.now + self.machines.all_detected(&self.options),
        );
        self.run_while(self.machines.now + most, |world| {
            world.unsettled().is_none() && world.checkers.members_apart().is_none()
        });
        if self.unsettled().is_none() && self.checkers.members_apart().is_some() {
            self.run_while(detected, |world| world.checkers.members_apart().is_none());
            // Expired keys are removed by one more entry.
            self.run_while(self.machines.now + most, |world| world.unsettled().is_none());
        }
        for client in &mut self.connections.clients {
            client.done = true;
        }
        if self.violation().is_some() {
            return;
        }
        if let Some(what) = self.unsettled() {
            let moves = self.machines.ring_unsettled(&self.options).as_ref() == Some(&what);
            let eventual = self.machines.eventual_unsettled().filter(|(_, why)| *why == what);
            let usual = if moves { rings::AT_REST } else { liveness::LIVENESS };
            return self.report_violation(eventual.map_or(usual, |(checker, _)| checker), what);
        }
        self.check_eventual();
        if let Some(what) = await_truncation(self) {
            self.report_violation(liveness::LOG_GROWTH, what);
        } else if let Some(what) = self.await_silence() {
            self.report_violation(rings::SILENT, what);
        } else if self.options.phases.datagram_loss
            && self.machines.core().count() == self.machines.nodes.len()
            && self.machines.network.cut.is_empty()
        {
            self.lose_datagrams();
        }
        if let Some(what) = self
            .partitions()
            .find_map(|partition| self.machines.changes_apart(partition, &self.checkers))
        {
            self.report_violation(watch_guarantees::NAME, what);
        }
        clients!(self).check_model();
        self.checkers.at_end(Moment(self.machines.now));
        check_subscribers(self);
        check_caches(self);
        check_queues(self);
        check_backups(self);
        check_journals(self);
        self.count_void_changes();
        self.counts.searched = self.checkers.searched();
    }

    /// Once all nodes trust their own health, drops datagrams between two nodes in one direction.
    fn lose_datagrams(&mut self) {
        let period = self.options.gossip.probe_every.0;
        let healthy = |world: &Self| {
            let mut machines =
                world.machines.nodes.iter().filter_map(|node| node.gossip.machine.as_ref());
            machines.all(|machine| machine.health() == 0)
        };
        let nodes = self.machines.nodes.len();
        if !self.run_while(self.machines.now + 60 * period, healthy)
            || self.checkers.members_apart().is_some()
        {
            return;
        }
        self.run_until(self.machines.now + 2 * period);
        let from = self.machines.any_node();
        let to = (from + 1 + self.machines.chances.plan.up_to(nodes as u64 - 2) as usize) % nodes;
        let what = format_args!("-> n{} loses datagrams", to + 1);
        self.trace.tell_of(self.machines.now, Party::node(from), Kind::Harm, Party::node(to), what);
        self.machines.network.without_datagrams.add(Links::one(from, to));
        self.checkers.all_is_well();
        // Each member is probed once a round.
        self.run_until(self.machines.now + 2 * nodes as u64 * period);
        // Keys that expire meanwhile are removed by one more entry.
        self.run_while(self.machines.now + self.options.phases.settle, |world| {
            world.unsettled().is_none()
        });
    }

    /// Why the healed core has not converged yet.
    pub fn unsettled(&self) -> Option<String> {
        for (number, client) in self.connections.clients.iter().enumerate() {
            if self.options.workload.clients > 0
                && !client.listens
                && !client.works
                && !client.has(role::MODELLED)
                && !client.has(role::EVENTUAL)
                && client.name().is_none()
                && let Some(partition) = not_served(client, &self.machines)
            {
                return Some(format!("client {number} is not served in partition {}", partition.0));
            }
            if self.waits(number)
                && self.connection(number).is_some()
                && !waits_until_end(number, &self.machines, &self.connections)
            {
                return Some(format!("client {number} waits for an answer"));
            }
        }
        let corrupted = || self.corruption.still_corrupted(&self.machines);
        self.machines
            .all_partitions(&self.options)
            .find_map(|partition| self.machines.unsettled_partition(partition, &self.checkers))
            .or_else(|| Some(self.machines.eventual_unsettled()?.1))
            .or_else(|| self.machines.ring_unsettled(&self.options))
            .or_else(corrupted)
    }
}
