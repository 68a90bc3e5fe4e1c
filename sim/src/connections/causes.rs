//! Looks for the causes of an error among the things that the simulator has seen itself.

use driftless_core::command::Scope;
use driftless_core::command::spec::flag;
use driftless_core::config::Limits;
use driftless_core::ring::{Ack, Level};

use crate::check::error_fits::{self, Seen};
use crate::check::{Moment, OperationId, within_budget};
use crate::connections::client::{Pending, role};
use crate::connections::{Clients, reply};
use crate::machines::links::DropKind;
use crate::queue::{MS, Time};

impl Clients<'_> {
    /// Checks the next reply to a client, if it is an error that a fault has to explain.
    pub(crate) fn check_cause(&mut self, client: usize, reply: &[u8]) {
        let state = &self.connections[client];
        let Some(pending) = state.pending.front() else { return };
        let (name, since) = (pending.sent.spec.map(|spec| spec.name), pending.since);
        let is_eventual = state.has(role::EVENTUAL)
            || self.machines.rings.newest().eventual_keyspaces().has(state.keyspace);
        if (reply[0] == b'-' || reply::has_lost_outcome(reply))
            && !is_eventual
            && let Some(what) =
                error_fits::judge_transient(reply, |it| self.is_seen(it, client, pending))
        {
            self.report_violation(error_fits::NAME, format!("client {client}: {what}"));
        }
        let state = &mut self.connections[client];
        state.answered_at = self.machines.now;
        if name == Some("backup|begin") {
            state.backup_since = since;
        }
        if reply[0] == b'-' || name == Some("multi") {
            state.transaction.clean_since = (reply[0] != b'-').then_some(self.machines.now);
        }
    }

    /// Whether a command has waited as long as one waits for a leader, by the fastest clock.
    pub(crate) fn has_waited(&self, pending: &Pending) -> bool {
        let fastest = 1_000_000 + self.options.clocks.ppm.max(self.options.clocks.fault_ppm);
        (self.machines.now - pending.since + MS) * fastest / 1_000_000
            >= self.options.timing.patience.0
    }

    /// Whether a client has chosen the ack level `all`, or the operator has for keyspace 0.
    pub(crate) fn may_wait_for_all(&self, client: usize) -> bool {
        [self.ack_of(client), self.machines.rings.newest().settings().ack[0]].contains(&Ack::All)
    }

    fn is_seen(&self, cause: Seen, client: usize, pending: &Pending) -> bool {
        let (state, incidents) = (&self.connections[client], &self.connections.incidents);
        let is_page = pending.sent.spec.is_some_and(|spec| spec.name == "backup|next");
        let sent = Moment(if is_page { state.backup_since } else { pending.since });
        let (machines, options) = (&*self.machines, self.options);
        let switched =
            incidents.switched(state.node, machines.partitioning().first(), Moment(machines.now));
        let mut later = state.pending.iter().skip(1);
        match cause {
            Seen::LongWait => self.has_waited(pending),
            Seen::Idle => machines.now - state.answered_at >= options.timing.patience.0,
            Seen::Outage => self.has_had_outage(state.node, sent.0),
            Seen::EarlierOutage => self.has_had_outage(
                state.node,
                pending.since.saturating_sub(options.timing.patience.0),
            ),
            Seen::LaterWrite => later.any(|it| self.may_be_committed(it)),
            Seen::LaterCommandLost => {
                let engine = machines.nodes[state.node].threads[state.thread].engine.as_ref();
                let is_older = engine.is_some_and(|it| it.ring().level() < Level::RELEASE_0_4);
                let is_large = options.workload.large_bytes > 0
                    || self.is_seen(Seen::MemoryLimit, client, pending);
                let second = switched.max(incidents.corrupt).max(incidents.log_lost(state.node));
                later.next().is_some()
                    && (is_older || is_large || second >= sent || self.has_waited(pending))
            }
            Seen::Switch => switched >= sent,
            Seen::Seal => incidents.sealed() >= sent,
            // Its node learns of the end of the cutover only later.
            Seen::StuckCutover => {
                incidents.stuck_cutover.0 + 2 * options.timing.election_timeout.0 >= sent.0
            }
            Seen::StuckLocks => incidents.stuck() >= sent,
            Seen::KindChange => machines.rings.all().any(|ring| ring.wanted_closed().is_some()),
            Seen::RecordLost => {
                let has_lost_log = incidents.log_lost(state.node) >= sent;
                switched.max(incidents.corrupt) >= sent
                    || has_lost_log
                    || machines.nodes[state.node].has_lost_disk
                    || self.may_wait_for_all(client) && self.has_waited(pending)
            }
            Seen::MemoryLimit => {
                options.pressure.is_some() || within_budget::applies(&options.limits)
            }
            Seen::FullQueue => {
                let Limits { waiting_reads, waiting_bytes, uncommitted_bytes, .. } = options.limits;
                (waiting_reads <= 2 || waiting_bytes.min(uncommitted_bytes) <= 4 << 10)
                    && self.connections.clients.iter().any(|it| it.answered_at > pending.since)
            }
            Seen::Unrepeatable => state.listens || state.has(role::CACHES | role::MODELLED),
            Seen::TrackingGap => {
                self.connections.harm.closes.may_miss_changes(machines.now, client)
            }
            Seen::QueueError => {
                state.transaction.clean_since.is_none_or(|at| switched >= Moment(at))
            }
        }
    }

    /// Whether a node has been unable to reach a working leader of some partition since then.
    fn has_had_outage(&self, node: usize, since: Time) -> bool {
        let (machines, ids) = (&*self.machines, || self.machines.all_partitions(self.options));
        // Nodes notice a fault only after a timeout.
        let since = since.saturating_sub(2 * self.options.timing.election_timeout.0);
        let is_near = |leader: usize| {
            machines.nodes[leader].runs() && machines.network.is_prompt(leader, node, since)
        };
        self.connections.incidents.stalled(ids(), Moment(machines.now)) >= Moment(since)
            || !matches!(machines.drop_kind, DropKind::Off)
            || !ids().all(|id| machines.leader(id).is_some_and(is_near))
    }

    /// Whether a command writes, and the logs do not show that it has yet to commit.
    fn may_be_committed(&self, pending: &Pending) -> bool {
        let (OperationId(first), count) = pending.operations;
        let writes = pending.sent.spec.is_some_and(|spec| {
            spec.has(flag::WRITE) || matches!(spec.scope, Scope::Write | Scope::Exec)
        });
        writes
            && (count == 0
                || (first..first + count).any(|id| self.checkers.may_be_committed(OperationId(id))))
    }
}
