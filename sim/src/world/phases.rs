//! The phases of a run: warm-up, faults, heal, and convergence.

use driftless_core::NodeId;

use crate::check::{Moment, liveness, rings, watch_guarantees};
use crate::connections::client::role;
use crate::coverage::rare::Rare;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::event::SimEvent;
use crate::machines::links::DropKind;
use crate::machines::node::Node;
use crate::machines::rngs::{Actor, Concern};
use crate::nemesis::Draw;
use crate::options::Options;
use crate::trace::{Kind, Party, tell};
use crate::workload::mixed::not_served;
use crate::workload::queues::waits_until_end;
use crate::world::World;
use crate::world::acknowledgements::check_acknowledgements;
use crate::world::catch_up::check_catch_up;
use crate::world::faults::accepted_loss::accept_loss;
use crate::world::faults::lasting::{abandon_some, leave_links_broken, lose_datagrams};
use crate::world::faults::late_volumes::mount_late;
use crate::world::faults::long_split::split_for_long;
use crate::world::faults::lost_majority::{lose_majority, recover_by_force};
use crate::world::faults::restored_disk::restore_disk;
use crate::world::final_checks::audience::check_audience;
use crate::world::final_checks::backups::check_backups;
use crate::world::final_checks::caches::check_caches;
use crate::world::final_checks::caught_up::check_caught_up;
use crate::world::final_checks::indexes::check_indexes;
use crate::world::final_checks::journals::check_journals;
use crate::world::final_checks::leaders::check_leaders;
use crate::world::final_checks::locks::check_locks;
use crate::world::final_checks::logs::await_truncation;
use crate::world::final_checks::memory::check_memory;
use crate::world::final_checks::migration::{end_migration, migrator};
use crate::world::final_checks::queues::check_queues;
use crate::world::final_checks::subscribers::check_subscribers;
use crate::world::full_disk::check_full_disk;
use crate::world::health::check_health;
use crate::world::process::Stop;
use crate::world::restraint::check_restraint;
use crate::world::undos::undo_last_flush;

/// How long clients go on after the heal.
const LAST_COMMANDS: Time = 2 * SECOND;
/// They stop sooner once they have this many more replies that are no errors.
const LAST_REPLIES: u64 = 60;
/// After unfair faults, a run waits no longer than this for leaders.
const ELECTS_WITHIN: Time = 6 * SECOND;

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
        split_for_long(self);
        if self.violation().is_some() {
            return;
        }
        self.heal();
        end_migration(self);
        restore_disk(self);
        let enough = self.counts.replies + LAST_REPLIES;
        let is_back = |node: &Node| node.up || node.abandoned;
        self.run_while(self.machines.now + LAST_COMMANDS, |world| {
            world.counts.replies >= enough && world.machines.nodes.iter().all(is_back)
        });
        self.settle();
        if self.findings.is_stuck && self.violation().is_none() {
            return recover_by_force(self);
        }
        self.play_each(&[
            check_restraint,
            check_catch_up,
            check_full_disk,
            check_memory,
            mount_late,
            accept_loss,
            lose_majority,
            check_health,
            check_acknowledgements,
        ]);
    }

    /// Plays steps that need a settled cluster, until one fails or leaves it stuck.
    fn play_each(&mut self, steps: &[fn(&mut Self)]) {
        for step in steps {
            if !self.findings.is_stuck && self.violation().is_none() {
                step(self);
            }
        }
    }

    /// Lets planned and triggered faults happen from now on.
    pub(crate) fn let_faults_in(&mut self) {
        self.let_background_faults_in();
        self.nemesis.draws = true;
        self.machines.queue.push(self.machines.now + 1, SimEvent::Fault);
        self.act_as(Actor::Plan, |world| {
            Draw::on(world).schedule_node_loss();
            Draw::on(world).schedule_changes();
            Draw::on(world).schedule_new_addresses();
            Draw::on(world).schedule_disk_copy();
            Draw::on(world).schedule_offline_work();
            Draw::on(world).schedule_outage();
        });
    }

    /// Lets only the faults happen that are no actions: lost replies, late messages, and limits of
    /// memory and disk that change.
    pub(crate) fn let_background_faults_in(&mut self) {
        self.machines.faulty = true;
        self.nemesis.late_messages.begin_late_messages(&mut context!(self));
    }

    /// Ends all faults: everywhere, or in a core with a majority while the rest stays broken.
    pub(crate) fn heal(&mut self) {
        tell!(self, Party::Cluster, Kind::Harm, "heal");
        self.end_faults();
        self.nemesis.late_messages.end_late_messages();
        self.upgrade_older_node();
        let damaged = self.machines.nodes.iter().any(|machine| machine.damaged);
        let may_break = self.options.unfair || self.machines.all_have_begun() && !damaged;
        if self.options.phases.core_only && may_break {
            abandon_some(self);
        }
        if self.options.phases.broken_links && may_break {
            leave_links_broken(self);
        }
        self.options.workload.timeout = Time::MAX / 2;
        for node in 0..self.machines.nodes.len() {
            if !self.machines.nodes[node].abandoned {
                self.heal_node(node);
            }
        }
        self.machines.join_islands(&self.options);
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
        self.machines.faulty = false;
        self.nemesis.draws = false;
        self.machines.quiet_until = 0;
        context!(self).notice_repairs();
        self.end_effects();
        self.machines.network.heal();
        self.machines.drop_kind = DropKind::Off;
        self.options.disk.hiccups = 0;
    }

    pub(super) fn heal_node(&mut self, node: usize) {
        let now = self.machines.now;
        let settings = &self.options.clocks;
        let off =
            self.machines.streams.of(Concern::Clock(node)).up_to(settings.offset_ms * 2) as i64;
        let off = off - settings.offset_ms as i64;
        let machine = &mut self.machines.nodes[node];
        machine.clock.correct(now, off);
        machine.disk_faults.stalled_until = 0;
        machine.disk_faults.slowness = 1;
        machine.disk_faults.shortest_sync = 0;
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

    /// Whether the other nodes are a majority of every partition, and have all of its keys.
    pub(super) fn can_do_without(&mut self, node: usize) -> bool {
        let was_abandoned = std::mem::replace(&mut self.machines.nodes[node].abandoned, true);
        let works = |partition| {
            self.machines.has_core_majority(partition, &self.checkers)
                && self.machines.has_core_candidate(partition, &self.checkers)
                && self.corruption.has_right_copy(partition, &self.machines)
        };
        let can = self.machines.all_partitions().all(works) && self.machines.has_eventual_copies();
        self.machines.nodes[node].abandoned = was_abandoned;
        can
    }

    /// Marks a node as permanently broken.
    pub(super) fn abandon(&mut self, node: usize) {
        self.machines.nodes[node].abandoned = true;
        tell!(self, Party::node(node), Kind::Harm, "stays broken");
        for client in 0..self.connections.clients.len() {
            if self.connection(client) == Some(node) {
                clients!(self).disconnect_client(client);
            }
        }
    }

    /// Lets clients finish. Then requires that every command is answered and that replicas are
    /// equal.
    pub fn settle(&mut self) {
        self.machines.settling = true;
        let max = self.options.phases.settle;
        // A move goes on until its node has noticed it.
        self.run_while(self.machines.now + max, |world| {
            world.machines.address_book.are_announced() || world.is_beyond_help()
        });
        let mut detected = self.machines.now + self.machines.all_detected(&self.options);
        if self.options.phases.broken_links {
            // A refutation may reach a node only when it compares views with its one neighbour.
            detected += self.options.nodes as u64 * self.options.gossip.digest_every.0;
        }
        loop {
            self.run_while(self.machines.now + max, |world| {
                let is_settled =
                    || world.unsettled().is_none() && world.checkers.members_apart().is_none();
                migrator(world).is_some() || is_settled() || world.is_beyond_help()
            });
            if self.violation().is_some() || self.findings.is_stuck || migrator(self).is_none() {
                break;
            }
            end_migration(self);
        }
        self.await_members(detected);
        for client in &mut self.connections.clients {
            client.done = true;
        }
        if self.violation().is_some() {
            return;
        }
        if let Some(what) = self.unsettled() {
            let moves = self.machines.ring_unsettled().as_ref() == Some(&what);
            let usual = (if moves { rings::AT_REST } else { liveness::LIVENESS }, what);
            // Eventual replicas need a working ring, and relays around broken links.
            let Options { nodes, limits, phases, .. } = &self.options;
            let works = !self.findings.is_stuck
                && self.machines.unsettled_consensus(&self.checkers).is_none()
                && (!phases.broken_links || *nodes <= limits.mesh_nodes);
            let (checker, what) =
                self.machines.eventual_unsettled().filter(|_| works).unwrap_or(usual);
            self.report_violation(checker, what);
            if self.findings.is_stuck {
                self.judge_history();
            }
            return;
        }
        self.check_eventual();
        if let Some(what) = await_truncation(self) {
            self.report_violation(liveness::LOG_GROWTH, what);
        } else if let Some(what) = self.await_silence() {
            self.report_violation(rings::SILENT, what);
        } else if self.options.phases.datagram_loss && self.machines.is_whole() {
            lose_datagrams(self);
        }
        // A probe that was lost before the heal may time out after the views first agreed.
        self.await_members(detected);
        if let Some(what) = self
            .partitions()
            .find_map(|partition| self.machines.changes_apart(partition, &self.checkers))
        {
            self.report_violation(watch_guarantees::NAME, what);
        }
        self.play_each(&[undo_last_flush]);
        self.judge_history();
        self.play_each(&[
            check_indexes,
            check_subscribers,
            check_caches,
            check_queues,
            check_backups,
            check_journals,
            check_locks,
            check_audience,
            check_caught_up,
            check_leaders,
        ]);
        self.count_void_changes();
    }

    /// Judges all replies and logs so far. That needs no working cluster.
    fn judge_history(&mut self) {
        if Rare::StuckForGood.count_if(self.findings.is_stuck) {
            self.checkers.heal = None;
            self.check_serial_orders();
        }
        clients!(self).check_model();
        self.judge_undos();
        self.checkers.at_end(Moment(self.machines.now));
        self.counts.searched = self.checkers.searched();
    }

    /// Whether unfair faults have left a partition without a leader, long after the heal.
    pub(super) fn is_beyond_help(&self) -> bool {
        let healed = self.checkers.heal.as_ref().filter(|_| self.options.unfair);
        healed.is_some_and(|it| self.machines.now > it.at.0 + ELECTS_WITHIN)
            && self.machines.all_partitions().any(|id| self.machines.lacks_leader(id))
    }

    /// Requires that the cluster settles again after a further fault.
    pub(super) fn settle_after(&mut self, fault: &str) {
        self.run_while(self.now() + self.options.phases.settle, |it| it.unsettled().is_none());
        if let Some(what) = self.unsettled() {
            self.report_violation(liveness::LIVENESS, format!("after {fault}: {what}"));
        }
    }

    /// Gives an otherwise settled core until this time to agree on who is alive.
    fn await_members(&mut self, until: Time) {
        if self.checkers.members_apart().is_some() && self.unsettled().is_none() {
            self.run_while(until, |world| world.checkers.members_apart().is_none());
            // Expired keys are removed by one more entry.
            let max = self.options.phases.settle;
            self.run_while(self.machines.now + max, |world| world.unsettled().is_none());
        }
    }

    /// Why the healed core has not converged yet.
    pub(crate) fn unsettled(&self) -> Option<String> {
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
            .unsettled_consensus(&self.checkers)
            .or_else(|| Some(self.machines.eventual_unsettled()?.1))
            .or_else(|| self.machines.ring_unsettled())
            .or_else(corrupted)
    }
}
