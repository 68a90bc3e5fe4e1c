//! Shows answers and logs to the model of all commands.

use driftless_core::NodeId;

use crate::check::Moment;
use crate::check::as_modelled::{Finding, Reader};
use crate::connections::Clients;
use crate::connections::client::Pending;

impl Clients<'_> {
    /// An answer for any client leaves a node.
    pub(crate) fn ask_model(&mut self, client: usize, pending: &Pending, answer: &[u8]) {
        let stale = self.staleness(client).unwrap_or_default();
        let (state, rows) = (&mut self.connections.clients[client], &mut self.counts.rows);
        let reader = Reader { stale, in_cluster_mode: state.in_cluster_mode };
        let verdict = self.connections.model.answered(
            (Moment(self.machines.now), client as u32),
            reader,
            &pending.sent,
            answer,
            rows,
        );
        self.report_finding(verdict);
    }

    /// An engine has finished a turn.
    pub(crate) fn follow_logs(&mut self, node: usize, thread: usize, is_thorough: bool) {
        let engine = self.machines.nodes[node].threads[thread].engine.as_ref();
        let Some(engine) = engine.filter(|_| self.connections.follows_logs) else { return };
        let (at, checker) = (Moment(self.machines.now), &mut self.connections.model);
        checker.clock_shows(at, NodeId(node as u32 + 1), engine.wall());
        let verdict = checker.after_turn(at, engine, is_thorough, &mut self.counts.rows);
        self.report_finding(verdict);
    }

    /// Compares all replicas with the model, at the end of the workload.
    pub(crate) fn check_model(&mut self) {
        let threads = self
            .machines
            .nodes
            .iter()
            .flat_map(|node| &node.threads)
            .filter(|_| self.connections.follows_logs);
        let (at, rows) = (Moment(self.machines.now), &mut self.counts.rows);
        let mut engines =
            threads.filter_map(|thread| thread.engine.as_ref()).collect::<Vec<_>>().into_iter();
        let verdict =
            engines.try_for_each(|it| self.connections.model.after_turn(at, it, true, rows));
        self.report_finding(verdict);
        // Disks are wiped from now on, so terms may be used again.
        self.connections.follows_logs = false;
    }

    fn report_finding(&mut self, verdict: Result<(), Finding>) {
        if let Err((checker, what)) = verdict {
            self.report_violation(checker, what);
        }
    }
}
