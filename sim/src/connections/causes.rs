//! Looks for the causes of an error among the things that the simulator has seen itself.

use driftless_core::PartitionId;
use driftless_core::command::Scope;
use driftless_core::command::spec::flag;
use driftless_core::config::Limits;
use driftless_core::ring::Ack;

use crate::check::error_fits::{self, Seen};
use crate::check::{Moment, OperationId, within_budget};
use crate::connections::client::{Pending, role};
use crate::connections::route::Route;
use crate::connections::{Clients, reply};
use crate::hardware::queue::{MS, SECOND, Time};

/// How long an eventual replica may take to catch up after a fault: lost summaries are repeated
/// after up to eight seconds.
const CATCHES_UP: Time = 10 * SECOND;

impl Clients<'_> {
    /// Checks the next reply to a client, if it is an error that a fault has to explain.
    pub(crate) fn check_cause(&mut self, client: usize, reply: &[u8]) {
        let state = &self.connections[client];
        let Some(pending) = state.pending.front() else { return };
        let name = pending.sent.spec.map(|spec| spec.name);
        let since = pending.since;
        let is_write = writes(pending);
        if reply[0] == b'-' || reply::has_lost_outcome(reply) {
            let route = self.route_of(client, pending);
            // In an eventual EXEC, the write whose outcome is lost may have passed the reads.
            let is_seen = |cause| {
                cause == Seen::LaterWrite && reply[0] == b'*' && !route.eventual.is_empty()
                    || self.is_seen(cause, (client, pending), &route)
            };
            if let Some(what) = error_fits::judge_transient(reply, is_seen) {
                self.report_violation(error_fits::NAME, format!("client {client}: {what}"));
            }
        }
        if reply[0] != b'-' {
            self.check_loads(client, reply);
        }
        if name == Some("select") {
            self.connections.features.selected(client, reply);
        }
        let state = &mut self.connections[client];
        state.replied_at = self.machines.now;
        if is_write {
            state.write_replied_at = Some(self.machines.now);
        }
        if name == Some("backup|begin") {
            state.backup_since = since;
        }
        if reply[0] == b'-' || name == Some("multi") {
            state.transaction.clean_since = (reply[0] != b'-').then_some(self.machines.now);
        }
    }

    /// Whether a command has waited as long as one waits for a leader, by the fastest clock.
    pub(crate) fn has_waited(&self, pending: &Pending) -> bool {
        self.longest_since(pending.since) >= self.options.timing.request_timeout.0
    }

    /// The time since a moment, by the fastest clock.
    pub(super) fn longest_since(&self, since: Time) -> Time {
        let fastest = 1_000_000 + self.options.clocks.ppm.max(self.options.clocks.fault_ppm);
        (self.machines.now - since + MS) * fastest / 1_000_000
    }

    /// Whether a client has chosen the ack level `all`, or the operator has for keyspace 0.
    pub(crate) fn may_wait_for_all(&self, client: usize) -> bool {
        [self.ack_of(client), self.machines.rings.newest().settings().ack[0]].contains(&Ack::All)
            || self.connections.features.wants_all(client)
    }

    fn is_seen(&self, cause: Seen, (client, pending): (usize, &Pending), route: &Route) -> bool {
        let state = &self.connections[client];
        let incidents = &self.connections.incidents;
        let is_page = pending.sent.spec.is_some_and(|spec| spec.name == "backup|next");
        let sent = Moment(if is_page { state.backup_since } else { pending.since });
        let machines = &*self.machines;
        let options = self.options;
        let switched =
            incidents.switched(state.node, machines.partitioning().first(), Moment(machines.now));
        let mut later = state.pending.iter().skip(1);
        let mut consensus = route.consensus.iter();
        let mut eventual = route.eventual.iter();
        let corrupt =
            consensus.clone().filter_map(|id| incidents.corrupt(*id)).max().unwrap_or_default();
        let node = state.node;
        let earlier = pending.since.saturating_sub(options.timing.request_timeout.0);
        let has_limit = options.pressure.is_some() || within_budget::applies(&options.limits);
        match cause {
            Seen::LongWait => self.has_waited(pending),
            Seen::Idle => machines.now - state.replied_at >= options.timing.request_timeout.0,
            Seen::Outage => consensus.any(|id| self.has_had_outage(node, *id, sent.0)),
            Seen::EarlierOutage => consensus.any(|id| self.has_had_outage(node, *id, earlier)),
            Seen::AnyOutage => {
                machines.all_partitions().any(|id| self.has_had_outage(node, id, sent.0))
            }
            Seen::RingOutage => self.has_had_outage(node, PartitionId::RING, earlier),
            Seen::RingUnsaved => {
                self.has_been_saving_ring(self.connections.place_of(client), earlier)
            }
            Seen::MajorityWithoutRing => consensus.any(|id| {
                let voters = machines.rings.newest().row(*id).voters();
                let places = voters.iter().map(|it| (it.0 as usize - 1, machines.engine_of(*id)));
                2 * places.filter(|it| self.has_been_saving_ring(*it, earlier)).count()
                    >= voters.len()
            }),
            Seen::UsersOutOfReach => self.are_users_out_of_reach(client, pending),
            Seen::IndexLoad => {
                self.connections.loads.may_have_held(earlier.saturating_sub(self.time_to_notice()))
            }
            Seen::NoReplica => eventual.any(|id| self.has_lacked_replicas(node, *id, sent.0)),
            Seen::ReplicaLost => eventual.any(|id| self.has_lost_replica(node, *id, sent.0)),
            Seen::ReplicaBehind => eventual
                .any(|id| self.has_lost_replica(node, *id, sent.0.saturating_sub(CATCHES_UP))),
            Seen::ForwardLost => eventual.any(|id| self.may_have_lost_forward(node, *id, sent.0)),
            Seen::NewBoot => eventual.any(|id| self.has_begun_boot(node, *id, sent.0)),
            Seen::Write => {
                state.write_replied_at >= Some(sent.0) || state.pending.iter().any(writes)
            }
            Seen::LaterWrite => later.any(|it| self.may_be_committed(it)),
            Seen::LaterCommandLost => {
                let is_large = options.workload.large_bytes > 0 || has_limit;
                let second = switched.max(corrupt).max(incidents.log_lost(state.node));
                later.next().is_some() && (is_large || second >= sent || self.has_waited(pending))
            }
            Seen::Switch => switched >= sent,
            Seen::Seal => incidents.sealed() >= sent,
            Seen::StuckCutover => self.has_met_stuck_cutover(client, sent.0),
            Seen::StuckLocks => consensus.any(|id| incidents.stuck(*id) >= Some(sent)),
            Seen::KindChange => {
                // The commands of a transaction may have been queued before the change.
                let is_exec = pending.sent.spec.is_some_and(|spec| spec.scope == Scope::Exec);
                (is_exec || !route.consensus.is_empty()) && self.may_be_closed(client, pending)
            }
            Seen::RecordLost if route.consensus.is_empty() => false,
            Seen::RecordLost => {
                switched.max(corrupt) >= sent
                    || incidents.log_lost(state.node) >= sent
                    || machines.nodes[state.node].has_lost_disk
                    || self.may_wait_for_all(client) && self.has_waited(pending)
            }
            Seen::ClientsCrowded => self.has_met_crowd(node, pending, route),
            Seen::NodeFull => self.has_met_full_node(node, pending, route, sent.0),
            Seen::DiskAwaited => consensus.any(|id| self.has_awaited_disk(*id, sent.0)),
            Seen::FullQueue => self.may_have_met_full_queue(pending, route),
            Seen::Unrepeatable => state.listens || state.has(role::CACHES | role::MODELLED),
            Seen::TrackingGap => {
                self.connections.harm.closes.may_miss_changes(machines.now, client)
            }
            Seen::NodeMissed => self.has_missed_node(node, sent.0),
            Seen::QueueError => {
                state.transaction.clean_since.is_none_or(|at| switched >= Moment(at))
            }
        }
    }

    /// A leader may have drawn lower limits than those of the seed.
    fn may_have_met_full_queue(&self, pending: &Pending, route: &Route) -> bool {
        let machines = &*self.machines;
        let options = self.options;
        let are_low = |it: &Limits| {
            it.waiting_reads <= 2 || it.waiting_bytes.min(it.uncommitted_bytes) <= 4 << 10
        };
        let leaders = || route.consensus.iter().filter_map(|id| machines.leader(*id));
        let is_small = are_low(&options.limits)
            || leaders().any(|node| are_low(&machines.engine_config(node, 0, options).limits));
        let has_moved = self.connections.clients.iter().any(|it| it.replied_at > pending.since);
        // The simulator makes some long commands take seconds.
        let mut engines = leaders().flat_map(|node| &machines.nodes[node].threads);
        is_small && (has_moved || engines.any(|it| !it.work.is_empty()))
    }

    /// Whether a slow disk has kept an engine from adopting a ring since then.
    fn has_been_saving_ring(&self, place @ (node, thread): (usize, usize), since: Time) -> bool {
        let worker = &self.machines.nodes[node].threads[thread].worker;
        let own = self.connections.readiness.of(place, self.machines);
        worker.slow_until.max(worker.snapshot_slow_until) > since
            && own.is_some_and(|it| it.outdated > since)
    }

    /// Whether the engine of a client has waited for the users since its start, and has had no way
    /// to get them.
    fn are_users_out_of_reach(&self, client: usize, pending: &Pending) -> bool {
        let machines = &*self.machines;
        let timeout = self.options.timing.request_timeout.0;
        let place @ (node, _) = self.connections.place_of(client);
        let is_loading = self.connections.readiness.of(place, machines).is_some_and(|it| {
            it.loaded.is_none_or(|at| at >= pending.since)
                && self.longest_since(it.started) >= timeout
        });
        let since = pending.since.saturating_sub(timeout);
        let is_out = |id| self.has_had_outage(node, id, since);
        let first = machines.partitioning().first();
        // The partition that kept the users before a cutover was sealed, and so answered nobody.
        let switched = self.connections.incidents.switched(node, first, Moment(machines.now));
        is_loading && (is_out(first) || is_out(PartitionId::RING) || switched > Moment(since))
    }

    /// Whether the node of a client has given up waiting for a cutover, or has missed one that
    /// others have given up on.
    fn has_met_stuck_cutover(&self, client: usize, sent: Time) -> bool {
        // A leader ends its seal only after the ring has ended the cutover.
        let since = sent.saturating_sub(self.time_to_notice());
        let is_stuck = |node| self.connections.incidents.stuck_cutover(node) >= Some(Moment(since));
        let place @ (node, _) = self.connections.place_of(client);
        let own = self.connections.readiness.of(place, self.machines);
        is_stuck(node)
            || own.is_some_and(|it| it.outdated > since)
                && (0..self.machines.nodes.len()).any(is_stuck)
    }

    /// Whether some ring has closed a keyspace that a command may use.
    fn may_be_closed(&self, client: usize, pending: &Pending) -> bool {
        let mut all = self.machines.rings.all().filter_map(|ring| ring.wanted_closed());
        all.any(|(_, closed)| {
            !self.knows_keys(client, pending) || pending.uses.keyspaces().any(|it| closed.has(it))
        })
    }

    /// Whether a command writes, and the logs do not show that it has yet to commit.
    fn may_be_committed(&self, pending: &Pending) -> bool {
        let (OperationId(first), count) = pending.operations;
        writes(pending)
            && (count == 0
                || (first..first + count).any(|id| self.checkers.may_be_committed(OperationId(id))))
    }
}

fn writes(pending: &Pending) -> bool {
    pending.sent.spec.is_some_and(|spec| {
        spec.has(flag::WRITE) || matches!(spec.scope, Scope::Write | Scope::Exec)
    })
}
