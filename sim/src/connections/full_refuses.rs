//! Compares the sizes of nodes with replies and limits, for
//! [`FullRefuses`](crate::check::full_refuses) and [`HardLimit`](hard_limit).

use driftless_core::ring::{Ack, Ring};
use driftless_core::store::IndexState;
use driftless_core::{Key, NodeId};

use crate::check::full_refuses::{NAME, needs_no_headroom};
use crate::check::{hard_limit, within_budget};
use crate::connections::Clients;
use crate::connections::harm::REPORT_AGE;
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::Time;
use crate::machines::tracing::id_of;

impl Clients<'_> {
    /// The next reply to a client acknowledges a write that may grow a key.
    pub(crate) fn check_growth(&mut self, client: usize, key: Key<'_>) {
        let state = &self.connections[client];
        let sizes = &self.connections.harm.sizes;
        let pending = state.pending.front().expect("it gets a reply");
        let since = pending.since.saturating_sub(REPORT_AGE);
        let rings = || self.machines.rings.since(pending.epoch);
        let is_member =
            || rings().all(|ring| ring.rows().any(|it| it.1.target.contains(&id_of(state.node))));
        let forbids = |&full: &usize| {
            let is_heard =
                || full == state.node || is_member() && self.hears(state.node, full, since);
            self.machines.nodes[full].runs()
                && sizes.stays_full(full, since)
                && rings().all(|ring| has_replica(ring, id_of(full), key))
                && !rings().any(|ring| self.may_spare(ring, (client, key), full, since))
                && !Excuse::FullUnheard.count_if(!is_heard())
        };
        if let Some(full) = (0..self.machines.nodes.len()).find(forbids) {
            let name = key.name.escape_ascii();
            let full = full + 1;
            let what = format!("a write of `{name}` is accepted, although node {full} is full");
            self.report_violation(NAME, what);
        }
    }

    /// Whether a client's write of a key may have done without a node, because of its disk.
    fn may_spare(
        &self,
        ring: &Ring,
        (client, key): (usize, Key<'_>),
        full: usize,
        since: Time,
    ) -> bool {
        let node = self.connections[client].node;
        let sizes = &self.connections.harm.sizes;
        let id = ring.partitioning_for(key.keyspace).home_of(key);
        let is_out = |other: usize| {
            other == full
                || sizes.stays_out_of_disk(other, since)
                    && self.machines.nodes[other].runs()
                    && (other == node || self.hears(node, other, since))
        };
        let voters = ring.row(id).voters();
        let with_disk = voters.iter().filter(|voter| !is_out(voter.0 as usize - 1));
        !ring.is_eventual(id)
            && self.ack_of(client) != Ack::All
            && sizes.has_had_disk_limit(full, since)
            && 2 * with_disk.count() > voters.len()
    }

    /// Checks the next reply to a client, if it is `OOM`.
    pub(crate) fn check_oom(&mut self, client: usize, reply: &[u8]) {
        if reply.starts_with(b"-OOM")
            && let Some(spec) = self.connections[client].pending.front().and_then(|it| it.sent.spec)
            && needs_no_headroom(spec)
            && !(spec.name.starts_with("ft.") && self.has_starved_index())
        {
            self.report_violation(NAME, format!("`{}` gets OOM, but grows no key", spec.name));
        }
    }

    /// Whether a replica has given up an index, because that did not fit.
    fn has_starved_index(&self) -> bool {
        let machines = &*self.machines;
        let views_of = |node| machines.partitions().filter_map(move |id| machines.view(node, id));
        (0..machines.nodes.len())
            .flat_map(views_of)
            .any(|view| view.store().indexes().any(|it| it.state == IndexState::OutOfMemory))
    }

    /// A node with this memory limit has finished a turn.
    pub(super) fn check_hard_limit(&mut self, node: usize, maxmemory: u64) {
        let machines = &*self.machines;
        let sizes = &self.connections.harm.sizes;
        let bytes = sizes.min_bytes(node);
        let limits = &self.options.limits;
        let has_quotas = within_budget::has_process(limits);
        if !has_quotas || bytes <= hard_limit::max_bytes(maxmemory, 0) {
            return;
        }
        let Some(set) = sizes.limited_since(node, maxmemory) else { return };
        // Each node has been measured by then, and its report has arrived.
        let known = set + 2 * REPORT_AGE;
        let max = hard_limit::max_bytes(maxmemory, sizes.bytes_at(node, known));
        // One partition of each engine may use the headroom of the others once more.
        let views = machines.partitions().filter_map(|id| machines.view(node, id));
        let held = views.map(|it| it.store().live_memory() + it.store().index_memory());
        let largest = held.max().map_or(bytes, |it| it as u64);
        let results = limits.result_bytes as u64 * u64::from(self.options.engines);
        let is_heard = || (0..machines.nodes.len()).all(|other| self.hears(other, node, known));
        if bytes > max + results.min(bytes.saturating_sub(largest))
            && !Excuse::FullUnheard.count_if(!is_heard())
        {
            let node = node + 1;
            let what = format!("node {node} holds {bytes} bytes, with a limit of {maxmemory}");
            self.report_violation(hard_limit::NAME, what);
        }
    }

    /// Whether a node has got all reports of another one since some time.
    fn hears(&self, node: usize, other: usize, since: Time) -> bool {
        let connected = since.saturating_sub(REPORT_AGE);
        let has_run = |it| self.connections.harm.sizes.runs_since(it, connected);
        self.options.nodes <= self.options.limits.mesh_nodes
            && self.machines.network.is_prompt(node, other, connected)
            && has_run(node)
            && has_run(other)
    }
}

fn has_replica(ring: &Ring, node: NodeId, key: Key<'_>) -> bool {
    ring.row(ring.partitioning_for(key.keyspace).home_of(key)).nodes().any(|it| it == node)
}
