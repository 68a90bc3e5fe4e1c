//! Shows turns to the checkers that demand a cause for an eviction, an abort or a closed client.

use std::collections::BTreeMap;

use driftless_core::config::Fsync;
use driftless_core::ring::Level;
use driftless_core::room::Capacity;
use driftless_core::{PartitionId, Role};

use crate::check::sizes::Sizes;
use crate::check::stays_connected::{self, NOTICES, StaysConnected, Surroundings};
use crate::check::{Moment, evicts_by_policy, within_budget};
use crate::connections::Clients;
use crate::excuse::Excuse;
use crate::machines::Machines;
use crate::queue::{MS, Time};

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
    /// By node and thread: the first partition of its ring.
    firsts: BTreeMap<(usize, usize), PartitionId>,
    /// The same for its count of evicted keys.
    evicted: BTreeMap<(usize, usize), u64>,
}

impl Clients<'_> {
    /// An engine with these limits has finished a turn.
    pub(crate) fn follow_harm(
        &mut self,
        (node, thread): (usize, usize),
        limits: Option<Capacity>,
        had_input: bool,
    ) {
        let (machines, harm) = (&*self.machines, &mut self.connections.harm);
        let Some(engine) = &machines.nodes[node].threads[thread].engine else { return };
        let (now, first) = (machines.now, engine.ring().partitioning().first());
        if harm.firsts.insert((node, thread), first).is_some_and(|before| before != first) {
            self.connections.serializable.switched(Moment(now));
        }
        if harm.closes.has_tracked() {
            let all_sync = self.options.fsync == Fsync::Always && !self.options.settings_differ;
            harm.closes.after_turn(now, (node, engine), all_sync);
        }
        let Some(limits) = limits else { return };
        harm.sizes.measure((now, machines.nodes[node].boot), (node, thread), engine, &limits);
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
    }

    /// Whether some node may have lacked the room for a command of a client, as far as its node can
    /// know since the command was sent.
    pub(crate) fn may_be_full(&self, client: usize, sent: Time) -> bool {
        // A transaction has a few commands.
        let (node, bytes) =
            (self.connections[client].node, 4 * self.connections.harm.longest as u64);
        (0..self.machines.nodes.len()).any(|other| {
            let since = heard_since(node, other, sent, self.machines);
            self.connections.harm.sizes.was_full(other, bytes, since)
        })
    }

    /// A node closes a connection. A dialog states by itself when that must happen.
    pub(crate) fn check_close(&mut self, (node, client): (usize, usize)) {
        let (state, machines) = (&self.connections[client], &*self.machines);
        if !state.connected
            || state.node != node
            || state.inbox.is_some()
            || self.has_idled_out(client)
        {
            return;
        }
        let since = machines.now.saturating_sub(NOTICES);
        let is_disturbed =
            (0..machines.nodes.len()).any(|other| !is_calm(node, other, since, machines));
        let neighbours = self.connections.clients.iter().filter(|it| it.node == node);
        let mut pending = neighbours.flat_map(|it| &it.pending).filter_map(|it| it.sent.spec);
        let around = Surroundings {
            node,
            is_killing: pending.any(|spec| spec.name == "client|kill"),
            idle: self.longest_since(state.answered_at),
            is_disturbed,
            has_stranded_events: machines.partitions().any(|id| strands_events(id, machines)),
            is_crowded: within_budget::applies(&self.options.limits),
            announces_flushes: machines.rings.newest().level() >= Level::RELEASE_0_3,
        };
        if let Some(kind) = self.connections.harm.closes.closed(machines.now, client, around) {
            let what = format!("node {} closes {kind}, number {client}, without a cause", node + 1);
            self.report_violation(stays_connected::NAME, what);
        }
    }
}

/// Whether a partition has lost its majority before a replica has applied all that is committed.
fn strands_events(id: PartitionId, machines: &Machines) -> bool {
    let voters = machines.rings.newest().row(id).voters();
    let nodes = voters.iter().filter_map(|it| machines.nodes.get(it.0 as usize - 1));
    let running = nodes.filter(|node| node.up).count();
    let mut views = (0..machines.nodes.len()).filter_map(|node| machines.view(node, id));
    2 * running <= voters.len() && views.any(|it| it.role != Role::Leader && it.applied < it.commit)
}

fn is_calm(node: usize, other: usize, since: Time, machines: &Machines) -> bool {
    !machines.nodes[other].paused && machines.network.is_faultless(node, other, since)
}

/// The earliest time of the sizes that one node may go by for another one, at some time.
fn heard_since(node: usize, other: usize, at: Time, machines: &Machines) -> Time {
    let is_fresh = is_calm(node, other, at.saturating_sub(REPORT_COUNTS), machines);
    if is_fresh { at.saturating_sub(REPORT_AGE) } else { 0 }
}
