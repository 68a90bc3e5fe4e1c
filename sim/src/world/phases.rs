//! The phases of a run: warm-up, faults, heal, and convergence.

use driftless_core::{Index, NodeId, PartitionId};

use super::chances::{Actor, Concern};
use super::disks::State;
use super::links::DropKind;
use super::node::Node;
use super::process::Stop;
use super::{SimEvent, World};
use crate::check::{Moment, liveness, rings, watch_guarantees};
use crate::network::Links;
use crate::queue::{MS, SECOND, Time};
use crate::trace::{Kind, Party};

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
        self.run_until(self.now + LAST_COMMANDS);
        self.settle();
        self.check_restraint();
        self.accept_loss();
        self.lose_majority();
        self.drill();
    }

    /// Lets planned and triggered faults happen from now on.
    pub fn let_faults_in(&mut self) {
        self.let_background_faults_in();
        self.nemesis.draws = true;
        self.queue.push(self.now + 1, SimEvent::Fault);
        self.act_as(Actor::Plan, |world| {
            world.schedule_node_loss();
            world.schedule_changes();
            world.schedule_disk_copy();
        });
    }

    /// Lets only the faults happen that are no actions: lost answers, late messages, and limits of
    /// memory and disk that change.
    pub(crate) fn let_background_faults_in(&mut self) {
        self.faulty = true;
        self.begin_late_messages();
    }

    /// Ends all faults: everywhere, or in a core with a majority while the rest stays broken.
    pub fn heal(&mut self) {
        self.trace.tell(self.now, Party::Cluster, Kind::Harm, format_args!("heal"));
        self.end_faults();
        self.end_late_messages();
        self.upgrade_older_node();
        let damaged = self.nodes.iter().any(|machine| machine.damaged);
        let begun = self.all_have_begun();
        if self.options.phases.core_only && begun && !damaged {
            self.abandon_some();
        }
        if self.options.phases.broken_links && begun && !damaged {
            self.leave_links_broken();
        }
        self.options.workload.patience = Time::MAX / 2;
        for node in 0..self.nodes.len() {
            if !self.nodes[node].abandoned {
                self.heal_node(node);
            }
        }
        for client in &mut self.clients {
            client.served.clear();
        }
        let core: Vec<_> = self.core().map(|node| NodeId(node as u32 + 1)).collect();
        let silent = self.nodes.iter().all(|machine| !machine.abandoned || !machine.up);
        self.checkers.healed(Moment(self.now), &core, silent);
        self.play_ready();
    }

    /// Ends the faults of links, and lets no new faults begin.
    pub(super) fn end_faults(&mut self) {
        (self.faulty, self.nemesis.draws) = (false, false);
        self.quiet_until = 0;
        self.notice_repairs();
        self.end_effects();
        self.network.heal();
        self.drop_kind = DropKind::Off;
        self.options.disk.hiccups = 0;
    }

    pub(super) fn heal_node(&mut self, node: usize) {
        let (now, settings) = (self.now, &self.options.clocks);
        let off = self.streams.of(Concern::Clock(node)).up_to(settings.offset_ms * 2) as i64;
        let off = off - settings.offset_ms as i64;
        let machine = &mut self.nodes[node];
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
        self.hasten_syncs(node);
        if !self.nodes[node].up {
            let pause = self.streams.of(Concern::Process(node)).up_to(300) * MS;
            self.start_in(node, pause);
        }
    }

    /// Lets pending syncs of a slow disk return soon.
    fn hasten_syncs(&mut self, node: usize) {
        let machine = &self.nodes[node];
        let at = self.now + self.options.disk.latency;
        for (thread, place) in machine.threads.iter().enumerate() {
            if let State::Syncing(token, _) = place.worker.state {
                let (node, thread) = (node as u8, thread as u8);
                self.queue.push(at, SimEvent::Synced { node, thread, boot: machine.boot, token });
            }
        }
    }

    /// Breaks a minority permanently: stopped, cut off, paused, or able to send but not to receive.
    fn abandon_some(&mut self) {
        let nodes = self.nodes.len();
        // A replica that waits for a snapshot may wait for ever.
        let first = self.receiver_of_snapshot().unwrap_or_else(|| self.any_node());
        for step in 0..nodes {
            let node = (first + step) % nodes;
            if !self.abandon(node) {
                return;
            }
            self.break_for_good(node);
        }
    }

    pub(super) fn receiver_of_snapshot(&self) -> Option<usize> {
        let engines = self.nodes.iter().flat_map(|node| &node.threads);
        let engines = engines.filter_map(|thread| thread.engine.as_ref());
        let mut views = engines.flat_map(|engine| {
            engine.partitions().filter_map(move |partition| engine.view(partition))
        });
        Some(views.find_map(|view| view.sends_snapshot_to())?.0 as usize - 1)
    }

    /// Whether the other nodes are a majority of every partition, and have all of its keys.
    pub(super) fn can_do_without(&mut self, node: usize) -> bool {
        let was_abandoned = std::mem::replace(&mut self.nodes[node].abandoned, true);
        let works = |partition| self.has_core_majority(partition) && self.has_right_copy(partition);
        let can = self.all_partitions().all(works) && self.has_eventual_copies();
        self.nodes[node].abandoned = was_abandoned;
        can
    }

    /// Marks a node as permanently broken, if the others can do without it. Returns whether that is
    /// so.
    pub(super) fn abandon(&mut self, node: usize) -> bool {
        if !self.can_do_without(node) {
            return false;
        }
        self.nodes[node].abandoned = true;
        self.trace.tell(self.now, Party::node(node), Kind::Harm, format_args!("stays broken"));
        for client in 0..self.clients.len() {
            if self.connection(client) == Some(node) {
                self.disconnect_client(client);
            }
        }
        true
    }

    fn break_for_good(&mut self, node: usize) {
        let nodes = self.nodes.len();
        let mut deaf = Links::NONE;
        for other in (0..nodes).filter(|&other| other != node) {
            deaf.add(Links::one(other, node));
        }
        match self.chances.plan.up_to(3) {
            0 => self.stop(node, Stop::PowerCut),
            1 => self.network.cut.add(Links::of(node, nodes)),
            2 => self.network.cut.add(deaf),
            _ => self.pause(node),
        }
    }

    /// Breaks links within the core permanently, in one direction or both. One node keeps all of
    /// its links. Through it the others still reach each other, so they must work as before.
    fn leave_links_broken(&mut self) {
        let core: Vec<usize> = self.core().collect();
        let chance = &mut self.chances.plan;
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
                self.network.cut.add(links);
                let (one, other) = (one + 1, other + 1);
                let what = format_args!("the link between n{one} and n{other} stays broken");
                self.trace.tell(self.now, Party::Cluster, Kind::Harm, what);
            }
        }
    }

    /// Whether every partition has committed something: its first leader needs the votes of all
    /// replicas.
    pub(super) fn all_have_begun(&self) -> bool {
        let commits = |partition: PartitionId| {
            let thread = self.engine_of(partition);
            let commit = |machine: &Node| {
                Some(machine.threads[thread].engine.as_ref()?.view(partition)?.commit)
            };
            self.nodes.iter().filter_map(commit).any(|commit| commit > Index(0))
        };
        self.all_partitions().all(commits)
    }

    fn has_core_majority(&self, partition: PartitionId) -> bool {
        let row = self.rings.newest().row(partition);
        let replicas = row.target;
        let there =
            replicas.iter().filter(|node| !self.nodes[node.0 as usize - 1].abandoned).count();
        there > replicas.len() / 2 && (!row.is_moving() || self.survives_move(partition))
    }

    pub(super) fn core(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|&node| !self.nodes[node].abandoned)
    }

    /// Lets clients finish. Then requires that every command is answered and that replicas are
    /// equal.
    pub fn settle(&mut self) {
        self.settling = true;
        let (most, detected) = (self.options.phases.settle, self.now + self.all_detected());
        self.run_while(self.now + most, |world| {
            world.unsettled().is_none() && world.checkers.members_apart().is_none()
        });
        if self.unsettled().is_none() && self.checkers.members_apart().is_some() {
            self.run_while(detected, |world| world.checkers.members_apart().is_none());
            // Expired keys are removed by one more entry.
            self.run_while(self.now + most, |world| world.unsettled().is_none());
        }
        for client in &mut self.clients {
            client.done = true;
        }
        if self.violation().is_some() {
            return;
        }
        if let Some(what) = self.unsettled() {
            let moves = self.ring_unsettled().as_ref() == Some(&what);
            let eventual = self.eventual_unsettled().filter(|(_, why)| *why == what);
            let usual = if moves { rings::AT_REST } else { liveness::LIVENESS };
            return self.report_violation(eventual.map_or(usual, |(checker, _)| checker), what);
        }
        self.check_eventual();
        if let Some(what) = self.await_truncation() {
            self.report_violation(liveness::LOG_GROWTH, what);
        } else if let Some(what) = self.await_silence() {
            self.report_violation(rings::SILENT, what);
        } else if self.options.phases.datagram_loss
            && self.core().count() == self.nodes.len()
            && self.network.cut.is_empty()
        {
            self.lose_datagrams();
        }
        if let Some(what) = self.partitions().find_map(|partition| self.changes_apart(partition)) {
            self.report_violation(watch_guarantees::NAME, what);
        }
        self.check_model();
        self.checkers.at_end(Moment(self.now));
        self.check_subscribers();
        self.check_caches();
        self.check_queues();
        self.check_backups();
        self.check_journals();
        self.count_void_changes();
        self.counts.searched = self.checkers.searched();
    }

    /// When each node must know all broken ones, even if few nodes are left. A node that hears
    /// hardly any other is at its slowest (Lifeguard, section 4). It probes each member once a
    /// round (SWIM, section 4.3): possibly first in one round and last in the next. Then comes the
    /// suspicion timeout.
    fn all_detected(&self) -> Time {
        let timing = &self.options.gossip;
        let probes = 2 * self.nodes.len() as u64 * u64::from(timing.health_max + 1);
        let suspicion = u64::from(timing.suspicion_min * timing.suspicion_max);
        (probes + suspicion) * timing.probe_every.0
    }

    /// Once all nodes trust their own health, drops datagrams between two nodes in one direction.
    fn lose_datagrams(&mut self) {
        let period = self.options.gossip.probe_every.0;
        let healthy = |world: &Self| {
            let mut machines = world.nodes.iter().filter_map(|node| node.gossip.machine.as_ref());
            machines.all(|machine| machine.health() == 0)
        };
        let nodes = self.nodes.len();
        if !self.run_while(self.now + 60 * period, healthy)
            || self.checkers.members_apart().is_some()
        {
            return;
        }
        self.run_until(self.now + 2 * period);
        let from = self.any_node();
        let to = (from + 1 + self.chances.plan.up_to(nodes as u64 - 2) as usize) % nodes;
        let what = format_args!("-> n{} loses datagrams", to + 1);
        self.trace.tell_of(self.now, Party::node(from), Kind::Harm, Party::node(to), what);
        self.network.without_datagrams.add(Links::one(from, to));
        self.checkers.all_is_well();
        // Each member is probed once a round.
        self.run_until(self.now + 2 * nodes as u64 * period);
        // Keys that expire meanwhile are removed by one more entry.
        self.run_while(self.now + self.options.phases.settle, |world| world.unsettled().is_none());
    }

    /// Why the healed core has not converged yet.
    pub fn unsettled(&self) -> Option<String> {
        for (number, client) in self.clients.iter().enumerate() {
            if self.options.workload.clients > 0
                && !client.listens
                && !client.works
                && client.modelled.is_none()
                && client.eventual.is_none()
                && client.name().is_none()
                && let Some(partition) = self.not_served(client)
            {
                return Some(format!("client {number} is not served in partition {}", partition.0));
            }
            if self.waits(number)
                && self.connection(number).is_some()
                && !self.waits_until_end(number)
            {
                return Some(format!("client {number} waits for an answer"));
            }
        }
        let corrupted = || self.still_corrupted();
        self.all_partitions()
            .find_map(|partition| self.unsettled_partition(partition))
            .or_else(|| Some(self.eventual_unsettled()?.1))
            .or_else(|| self.ring_unsettled())
            .or_else(corrupted)
    }

    fn unsettled_partition(&self, partition: PartitionId) -> Option<String> {
        let thread = self.engine_of(partition);
        let view = |node: usize| self.nodes[node].threads[thread].engine.as_ref()?.view(partition);
        let (name, row) = (partition.0, self.rings.newest().row(partition));
        let broken = |node: &NodeId| self.nodes[node.0 as usize - 1].abandoned;
        if !self.partitioning().has(partition) && row.is_new() && row.target.iter().any(broken) {
            // A new partition needs all its nodes.
            return None;
        }
        let Some(leader) = self.core_leader(partition) else {
            return Some(format!("partition {name} has no leader"));
        };
        let Some(best) = view(leader) else { return Some(format!("partition {name} is gone")) };
        if best.commit != best.last || best.applied != best.commit {
            return Some(format!(
                "partition {name}: its leader node {} applied {} and committed {} of {}",
                leader + 1,
                best.applied.0,
                best.commit.0,
                best.last.0
            ));
        }
        for replica in row.nodes().filter(|node| best.config.is_voter(*node)) {
            let node = replica.0 as usize - 1;
            if self.nodes[node].abandoned {
                continue;
            }
            let Some(own) = view(node) else {
                return Some(format!("partition {name}: node {} is down", replica.0));
            };
            if own.term > best.term {
                return Some(format!("partition {name}: node {} campaigns", replica.0));
            }
            if own.damaged {
                return Some(format!("partition {name}: node {} is damaged", replica.0));
            }
            if own.store().has_waste() {
                return Some(format!("partition {name}: node {} still frees memory", replica.0));
            }
            let alike = own.digest == best.digest || self.checkers.keeps_wrong_keys(partition);
            if own.applied != best.applied || !alike {
                return Some(format!(
                    "partition {name}: node {} applied {} ({:032x}), leader node {} {} ({:032x})",
                    replica.0,
                    own.applied.0,
                    own.digest,
                    leader + 1,
                    best.applied.0,
                    best.digest
                ));
            }
        }
        None
    }

    fn changes_apart(&self, partition: PartitionId) -> Option<String> {
        if self.checkers.keeps_wrong_keys(partition) {
            return None;
        }
        let voters = self.checkers.cluster().partition(partition)?.voters;
        let replica = |node: usize| {
            let (id, view) = (NodeId(node as u32 + 1), self.view(node, partition)?);
            voters.has(id).then(|| (id, view.store()))
        };
        let replicas: Vec<_> = self.core().filter_map(replica).collect();
        watch_guarantees::check(partition, &replicas)
    }

    /// The leader that all nodes of the healed core follow. It is one of them.
    fn core_leader(&self, partition: PartitionId) -> Option<usize> {
        let thread = self.engine_of(partition);
        let view = |node: usize| self.nodes[node].threads[thread].engine.as_ref()?.view(partition);
        let leader = self.leader(partition).filter(|&node| !self.nodes[node].abandoned)?;
        let term = view(leader)?.term;
        let me = Some(NodeId(leader as u32 + 1));
        let follows = |node| view(node).is_none_or(|view| view.term == term && view.leader == me);
        let config = view(leader)?.config;
        self.core()
            .filter(|node| config.is_voter(NodeId(*node as u32 + 1)))
            .all(follows)
            .then_some(leader)
    }
}
