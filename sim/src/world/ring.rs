//! Follows the rings of a cluster that changes.

use std::sync::Arc;

use driftless_core::ring::Level;

use crate::check::{Moment, rings};
use crate::coverage::Situation;
use crate::coverage::rare::Rare;
use crate::options::Options;
use crate::trace::{Kind, Party, tell};
use crate::world::World;

impl World {
    /// An engine follows a new ring.
    pub(super) fn ring_changed(&mut self, node: usize, thread: usize) {
        let machine = &mut self.machines.nodes[node];
        let ring = Arc::clone(machine.threads[thread].engine.as_ref().expect("it runs").ring());
        machine.was_founded = true;
        let founders = self.options.founders() as u32;
        machine.has_grown |= ring.members().iter().any(|(member, _)| member.node.0 > founders);
        let before = Arc::clone(self.machines.rings.newest());
        if let Some((checker, what)) =
            self.machines.rings.followed(Moment(self.machines.now), &ring)
        {
            self.report_violation(checker, what);
        }
        if ring.epoch() <= before.epoch() {
            return;
        }
        context!(self).end_first_level();
        let is_ready = !before.is_ready() && ring.is_ready();
        Rare::OldRingRises.count_if(is_ready && before.epoch().0 > 0);
        let rises = before.level() < Level::SPOKEN && ring.level() == Level::SPOKEN;
        Rare::UpgradedAmidFaults.count_if(rises && self.machines.faulty && before.epoch().0 > 0);
        let level = ring.level();
        if before.epoch().0 > 0 && level > before.level() && !self.machines.releases.allow(level) {
            let what = format!("the level rises to {} without RING UPGRADE", level.0);
            self.report_violation(rings::RAISED, what);
        }
        let older = ring.nodes().find(|it| self.machines.releases.level_of(*it) < ring.level());
        if let Some(older) = older {
            let what = format!("level {} is too high for node {}", ring.level().0, older.0);
            self.report_violation(rings::AGREEMENT, what);
        }
        context!(self).note_members(&before, &ring);
        for (id, row) in ring.rows().filter(|(id, row)| row.target != before.row(*id).target) {
            context!(self).trace_target(id, row.target);
            let leaver = before.row(id).target.iter().find(|it| !row.target.contains(it));
            if let Some(node) = leaver.filter(|_| !ring.is_eventual(id)) {
                self.nemesis.late_replies.trigger_on_leaving(
                    node.0 as usize - 1,
                    id,
                    &mut context!(self),
                );
            }
        }
        if let Some(reshard) = ring.reshard().filter(|it| before.reshard() != Some(it)) {
            tell!(self, Party::Cluster, Kind::Ring, "{}", reshard.phase.name());
            if ring.pause().is_some() {
                self.nemesis.trigger_on_pause(node, reshard.longest_pause().0, &mut context!(self));
            } else if before.pause().is_some() {
                self.counts.coverage.reach(Situation::SwitchPutOff);
            }
        }
        if ring.partitioning() != before.partitioning() {
            let first = ring.partitioning().first().0;
            let end = ring.partitioning().end().0;
            tell!(self, Party::Cluster, Kind::Ring, "p{first} to p{} take over", end - 1);
            self.counts.coverage.reach(Situation::Resharded);
            self.connections.heard.resharded();
            self.checkers.resharded(Moment(self.machines.now));
            clients!(self).wake_finished_clients();
        }
        if ring.factor() != before.factor() {
            self.counts.coverage.reach(Situation::FactorChanged);
        }
        context!(self).note_kinds(&before, &ring);
    }

    /// Notes each running engine whose planner has dropped a change.
    pub(super) fn count_void_changes(&mut self) {
        let threads = self.machines.nodes.iter().flat_map(|node| &node.threads);
        for engine in threads.filter_map(|thread| thread.engine.as_ref()) {
            if engine.counts().void_changes > 0 {
                self.counts.coverage.reach(Situation::RingChangeVoid);
            }
        }
    }

    /// Waits until the nodes of a large cluster need only their neighbours. Returns one that does
    /// not.
    pub(super) fn await_silence(&mut self) -> Option<String> {
        let Options { workload, limits, .. } = &self.options;
        // Greedy clients subscribe too, and those that redirect invalidations cache keys.
        let idle = workload.subscribers + workload.caches + workload.workers == 0
            && limits.waiting_bytes != crate::check::within_budget::SHARE
            && !workload.cluster_wide;
        let whole = self.machines.is_whole();
        if !idle || !whole || self.machines.nodes.len() <= limits.mesh_nodes {
            return None;
        }
        self.run_while(self.machines.now + self.options.phases.settle, |world| {
            world.machines.needless_contact().is_none() && world.unsettled().is_none()
        });
        let (from, to) = self.machines.needless_contact()?;
        Some(format!("node {} sends heartbeats to node {}", from.0, to.0))
    }
}
