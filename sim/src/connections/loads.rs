//! Shows the replicas and the replies to [`LoadHoldsWrites`](crate::check::load_holds_writes).

use driftless_core::command::spec::flag;
use driftless_core::ring::Level;

use crate::check::load_holds_writes::{NAME, Scan};
use crate::connections::Clients;
use crate::connections::client::Pending;

impl Clients<'_> {
    /// An engine has finished a turn.
    pub(crate) fn follow_loads(&mut self, node: usize, thread: usize) {
        let machines = &*self.machines;
        let times = self.connections.readiness.of((node, thread), machines);
        let engine = machines.nodes[node].threads[thread].engine.as_ref();
        let Some((engine, started)) = engine.zip(times.map(|it| it.started)) else { return };
        let is_reported = engine.ring().level() >= Level::RELEASE_0_8;
        for view in engine.finished().iter().filter_map(|id| engine.view(*id)) {
            let committed = self.connections.model.committed(view.partition);
            let committed = committed.filter(|_| self.connections.follows_logs);
            self.connections.loads.note(
                (node, started),
                (&view, committed),
                is_reported,
                machines.now,
            );
        }
    }

    /// Checks the next reply to a client, which is no error.
    pub(super) fn check_loads(&mut self, client: usize, reply: &[u8]) {
        let Some(pending) = self.connections[client].pending.front() else { return };
        let Some(spec) = pending.sent.spec.filter(|_| reply != b"+QUEUED\r\n") else { return };
        let writes = spec.has(flag::WRITE) && !spec.has(flag::ADMIN) && spec.name != "ft.dropindex";
        let forbids = |scan: &Scan<'_>| {
            let lasts = scan.since < pending.since
                && self.machines.leader(scan.partition) == Some(scan.node)
                && self.machines.partitioning().has(scan.partition);
            let counts = spec.name == "ft.info" && scan.is_described_by(reply);
            lasts && (counts || writes && self.knows_of(scan, client, pending))
        };
        let scan = self.connections.loads.scans(self.machines.now).find(forbids);
        let Some(scan) = scan else { return };
        let what = format!(
            "client {client} succeeds with {}, while n{} loads an index of p{}",
            spec.name,
            scan.node + 1,
            scan.partition.0
        );
        self.report_violation(NAME, what);
    }

    /// Whether the engine of a client must have known of a scan when a consensus write was sent.
    fn knows_of(&self, scan: &Scan<'_>, client: usize, pending: &Pending) -> bool {
        let machines = &*self.machines;
        let (node, thread) = self.connections.place_of(client);
        let leading = machines.engine_of(scan.partition);
        let Some(leader) = &machines.nodes[scan.node].threads[leading].engine else { return false };
        let tells_all = leader.ring().level() >= Level::RELEASE_0_8
            && leader.contacts().count() + 1 >= leader.ring().nodes().count();
        let has_heard = (node == scan.node || tells_all)
            && scan.since + self.time_to_notice() < pending.since
            && !self.has_had_outage(node, scan.partition, pending.since);
        let is_own = (node, thread) == (scan.node, leading);
        (is_own || has_heard) && self.route_of(client, pending).eventual.is_empty()
    }
}
