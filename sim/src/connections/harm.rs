//! Shows turns to the checkers that demand a cause for an eviction, an abort or a closed client.

use std::collections::BTreeMap;

use driftless_core::command::spec::flag;
use driftless_core::config::Fsync;
use driftless_core::headroom::Capacity;
use driftless_core::{Engine, Event, PartitionId, Role};

use crate::check::sizes::Sizes;
use crate::check::stays_connected::{self, NOTICES, StaysConnected, Surroundings};
use crate::check::{Moment, evicts_by_policy, within_budget};
use crate::connections::Clients;
use crate::connections::client::Pending;
use crate::connections::crowds::{Crowd, Crowds};
use crate::connections::route::Route;
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;
use crate::hardware::queue::{MS, Time};
use crate::machines::Machines;

/// How old the sizes in a report may be while nothing delays it, and how long a report counts.
pub(super) const REPORT_AGE: Time = 600 * MS;
const REPORT_COUNTS: Time = 3_000 * MS;

/// Those checkers.
#[derive(Debug, Default)]
pub(crate) struct Harm {
    pub(super) sizes: Sizes,
    /// The bytes of the longest command so far.
    pub(super) longest: usize,
    pub(super) closes: StaysConnected,
    crowds: Crowds,
    /// By node and thread: the first partition of its ring.
    firsts: BTreeMap<(usize, usize), PartitionId>,
    /// The same for its count of evicted keys.
    evicted: BTreeMap<(usize, usize), u64>,
}

impl Clients<'_> {
    /// An unchecked client runs a script that publishes.
    pub(crate) fn expect_late_messages(&mut self) {
        self.connections.harm.closes.has_late_messages = true;
    }

    /// A node stops without a warning.
    pub(crate) fn expect_crash(&mut self) {
        self.connections.harm.closes.crashed(self.machines.now);
    }

    /// An engine with these limits has finished a turn.
    pub(crate) fn follow_harm(
        &mut self,
        (node, thread): (usize, usize),
        limits: Option<Capacity>,
        had_input: bool,
    ) {
        let machines = &*self.machines;
        let harm = &mut self.connections.harm;
        let Some(engine) = &machines.nodes[node].threads[thread].engine else { return };
        let now = machines.now;
        let first = engine.ring().partitioning().first();
        if harm.firsts.insert((node, thread), first).is_some_and(|before| before != first) {
            self.connections.serializable.switched(Moment(now));
        }
        if harm.closes.has_tracked() {
            let all_sync = self.options.fsync == Fsync::Always && !self.options.settings_differ;
            harm.closes.after_turn(now, (node, engine), all_sync);
        }
        if within_budget::applies(&self.options.limits) {
            harm.crowds.after_turn(now, (node, thread), engine.accounts());
        }
        let Some(limits) = limits else { return };
        let run = (now, machines.nodes[node].boot);
        harm.sizes.measure(run, (node, thread), (engine, self.options.engines), &limits);
        let mut finished = engine.finished().iter().filter_map(|id| engine.view(*id));
        let spares = machines.faulty && finished.any(|view| view.spared().next().is_some());
        Rare::FollowerSpared.count_once_if(spares);
        let excess = |limit| {
            let of =
                |other| harm.sizes.excess(other, limit, heard_since(node, other, now, machines));
            (0..machines.nodes.len()).map(of).max().unwrap_or(0)
        };
        let mut verdict = self.connections.victims.after_turn(engine, &excess);
        // An eventual replica evicts in the turn that fills it, which hides its size. So only turns
        // without input are judged.
        let evicted = engine.counts().evicted;
        let mut views = engine.finished().iter().filter_map(|id| engine.view(*id));
        if harm.evicted.insert((node, thread), evicted).is_some_and(|before| before < evicted)
            && engine.eventual_views().next().is_some()
            && excess(limits.memory) == 0
            && !Excuse::EvictedAmidWrites
                .count_if(had_input || views.any(|it| it.role == Role::Leader))
        {
            verdict = Err(format!("node {} evicts eventual keys that fit", node + 1));
        }
        if let Err(what) = verdict {
            self.report_violation(evicts_by_policy::NAME, what);
        }
        self.check_hard_limit(node, limits.memory);
    }

    /// Notes the connections whose logins may have ended with the events of a turn.
    pub(crate) fn follow_logins(&mut self, place: (usize, usize), events: &[Event]) {
        let changes = events.iter().filter(|it| matches!(it, Event::UsersChanged { .. })).count();
        if changes == 0 {
            return;
        }
        let may_be_behind = self.has_missed_node(place.0, self.machines.now);
        let machines = &*self.machines;
        let connections = &mut *self.connections;
        let loaded = connections.readiness.of(place, machines).and_then(|it| it.loaded);
        let engine = machines.nodes[place.0].threads[place.1].engine.as_ref();
        // A login by users that may be outdated is checked again. A second change hides the first.
        let is_plain = changes == 1 && !may_be_behind && loaded.is_some_and(|at| at < machines.now);
        let users = engine.filter(|_| is_plain).and_then(Engine::users_known);
        let stays = |user: &str| {
            users.is_some_and(|(_, digest)| {
                user == "default" || self.checkers.has_user(digest, user) == Some(true)
            })
        };
        for client in 0..connections.clients.len() {
            if connections.place_of(client) == place {
                connections.harm.closes.users_changed(client, stays);
            }
        }
    }

    /// Whether a command of a node has passed any node that was short of memory for clients.
    pub(super) fn has_met_crowd(&self, node: usize, pending: &Pending, route: &Route) -> bool {
        // The accounts are counted as often as reports are sent.
        let since = pending.since.saturating_sub(REPORT_AGE);
        let mut nodes = self.nodes_on(route, pending).chain([node]);
        nodes.any(|it| self.connections.harm.crowds.has_had(Crowd::DropsReplies, it, since))
    }

    /// Whether it has needed a node without room for a second copy of its keys, as a backup keeps.
    pub(super) fn has_met_full_node(
        &self,
        node: usize,
        pending: &Pending,
        route: &Route,
        sent: Time,
    ) -> bool {
        let sizes = &self.connections.harm.sizes;
        self.nodes_on(route, pending).any(|other| {
            let since = heard_since(node, other, sent, self.machines);
            // Each engine gets an equal part of the free memory.
            let copy = sizes.max_bytes(other, since) * u64::from(self.options.engines);
            sizes.was_full(other, copy, since)
        })
    }

    /// Whether some node may have lacked the room for a command of a client, as far as its node can
    /// know since the command was sent.
    pub(crate) fn may_be_full(&self, client: usize, sent: Time) -> bool {
        // A transaction has a few commands.
        let node = self.connections[client].node;
        let bytes = 4 * self.connections.harm.longest as u64;
        (0..self.machines.nodes.len()).any(|other| {
            let since = heard_since(node, other, sent, self.machines);
            self.connections.harm.sizes.was_full(other, bytes, since)
        })
    }

    /// Another client kills the connection of this one.
    pub(crate) fn expect_kill(&mut self, client: usize) {
        self.connections.harm.closes.expect_kill(client);
    }

    pub(crate) fn may_be_killed(&self, client: usize) -> bool {
        self.connections.harm.closes.is_ending(client)
    }

    /// Another client redirects its invalidations to this one.
    pub(crate) fn expect_redirect(&mut self, client: usize) {
        self.connections.harm.closes.expect_redirect(client);
    }

    /// A node closes a connection. A dialog states by itself when that must happen.
    pub(crate) fn check_close(&mut self, (node, client): (usize, usize)) {
        let state = &self.connections[client];
        let machines = &*self.machines;
        if !state.connected
            || state.node != node
            || state.inbox.is_some()
            || self.has_idled_out(client)
        {
            return;
        }
        let since = machines.now.saturating_sub(NOTICES);
        let is_disturbed =
            |node| (0..machines.nodes.len()).any(|other| !is_calm(node, other, since, machines));
        let neighbours = self.connections.clients.iter().filter(|it| it.node == node);
        let mut pending = neighbours.flat_map(|it| &it.pending).filter_map(|it| it.sent.spec);
        let crowds = &self.connections.harm.crowds;
        let mut own = state.pending.iter().filter_map(|it| it.sent.spec);
        let asks_to_close = |other| {
            let since = heard_since(node, other, since, machines);
            crowds.has_had(Crowd::ClosesRemote, other, since)
        };
        let around = Surroundings {
            node,
            is_killing: pending.any(|spec| spec.name == "client|kill"),
            idle: self.longest_since(state.replied_at),
            is_disturbed: is_disturbed(node),
            is_cluster_disturbed: (0..machines.nodes.len()).any(is_disturbed),
            has_missed_node: self.has_missed_node(node, since),
            lacks_majority: machines.partitions().any(|id| lacks_majority(id, machines)),
            has_stranded_events: machines.partitions().any(|id| strands_events(id, machines)),
            is_crowded: crowds.has_had(Crowd::ClosesOwn, node, since),
            is_leader_crowded: (0..machines.nodes.len()).any(asks_to_close),
            is_blocked: own.any(|spec| spec.has(flag::BLOCKING)),
        };
        if let Some(kind) = self.connections.harm.closes.closed(machines.now, client, around) {
            let what = format!("node {} closes {kind}, number {client}, without a cause", node + 1);
            self.report_violation(stays_connected::NAME, what);
        }
    }
}

/// Whether half of the voters of a partition are down, or more.
fn lacks_majority(id: PartitionId, machines: &Machines) -> bool {
    let voters = machines.rings.newest().row(id).voters();
    let nodes = voters.iter().filter_map(|it| machines.nodes.get(it.0 as usize - 1));
    2 * nodes.filter(|node| node.up).count() <= voters.len()
}

/// Whether a partition has lost its majority before a replica has applied all that is committed.
fn strands_events(id: PartitionId, machines: &Machines) -> bool {
    let mut views = (0..machines.nodes.len()).filter_map(|node| machines.view(node, id));
    lacks_majority(id, machines)
        && views.any(|it| it.role != Role::Leader && it.applied < it.commit)
}

fn is_calm(node: usize, other: usize, since: Time, machines: &Machines) -> bool {
    !machines.nodes[other].paused && machines.network.is_faultless(node, other, since)
}

/// The earliest time of the sizes that one node may go by for another one, at some time.
fn heard_since(node: usize, other: usize, at: Time, machines: &Machines) -> Time {
    let is_fresh = is_calm(node, other, at.saturating_sub(REPORT_COUNTS), machines);
    if is_fresh { at.saturating_sub(REPORT_AGE) } else { 0 }
}
