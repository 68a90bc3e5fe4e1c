//! The end of a turn: timers, partitions, messages and the log, in this order.

use crate::engine::Engine;
use crate::engine::disk::Disk;
use crate::engine::partitions::Partition;
use crate::engine::peers::{boot, neighbours, relay};
use crate::engine::users;
use crate::ids::PartitionId;
use crate::outputs::Outputs;
use crate::time::Instant;

/// The steps at the end of a turn.
impl Engine {
    pub(super) fn run_timers(&mut self, out: &mut Outputs) {
        self.defragment();
        let Self { shared, partitions, heartbeats, strays, verifying, disk, clients, .. } = self;
        let context = &mut shared.context(out);
        context.sessions.send_refusals(context.out);
        disk.check(heartbeats, partitions, context);
        clients.checks.index_loads.review(partitions, context);
        if heartbeats.tick(partitions, context) {
            boot::remember(partitions, context);
            partitions.each(context, Partition::on_heartbeat);
            Disk::give_way(partitions, context);
            strays.hand_back(partitions, context);
            strays.follow_clients(&mut self.ring.reports, partitions, context);
            verifying.go_on(partitions, context);
            self.ring.tick(partitions, context);
            neighbours::spread_ring(context);
            self.ring.reports.extend(users::news(partitions, context));
            self.ring.reports.extend(clients.checks.raising.tick(context));
            self.ring.reports.extend(context.ring.due_rise(|node| context.peers.level(node)));
            clients.resharding.repeat_reports();
            clients.tick(context);
            clients.transactions.tick(partitions, context);
            clients.departed.tick(partitions, context);
            partitions.review_shadows(context);
            self.planner.due = true;
        }
        if core::mem::take(&mut heartbeats.has_new_contact) {
            clients.parked.blocked.questions.compare_now();
        }
        partitions.tick(context);
        if core::mem::take(&mut self.planner.due) {
            self.planner.run(partitions, context);
        }
        clients.reroute(partitions, context);
        clients.resume(partitions, context);
        clients.parked.submitter.go_on(
            &clients.router,
            &clients.checks.catching_up,
            partitions,
            context,
        );
        clients.parked.ranges.go_on(&clients.router, &clients.resharding, partitions, context);
        clients.parked.searches.go_on(&clients.router, &clients.resharding, partitions, context);
        clients.transactions.go_on(partitions, context);
        clients.publish_for_scripts(partitions, context);
        clients.copy_keys(partitions, context);
        clients.serve_blocked(partitions, context);
        clients.parked.waits.go_on(partitions, context);
        clients.tracking.go_on(partitions, context);
        clients.backups.go_on(partitions, context);
        partitions.end_holds(context);
        clients.idle.hang_up(&clients.backups, context);
        let awaited = clients.parked.logins.await_users();
        clients.users.ask(awaited, &clients.router, partitions, context);
    }

    pub(super) fn finish_partitions(&mut self, out: &mut Outputs) {
        let Self { shared, partitions, heartbeats, strays, clients, .. } = self;
        let context = &mut shared.context(out);
        partitions.finish(context, |partition, context| {
            self.ring.settle(partition, context);
            self.meter.note(partition);
            if let Some(eventual) = &mut partition.eventual {
                for departure in eventual.take_departures() {
                    clients.parked.waits.announce_lost_writer(partition.id, departure, context);
                }
                return;
            }
            if partition.id == PartitionId::RING
                && let Some(replica) = &partition.replica
            {
                clients.transactions.notice(replica, context);
            }
            if let Some(leaders) = partition.new_leader() {
                strays.note(partition, context);
                heartbeats.leads.note(partition.id, leaders);
            }
            clients.router.note_own(partition.id, partition.leader(), context);
        });
        if let Some(ring) = self.planner.read(partitions) {
            self.ring.learn(ring, context);
        }
        self.ring.save(partitions, context);
        self.ring.reply(context);
        clients.report_ready(&mut self.ring.reports, partitions, context);
        if !self.ring.reports.is_empty() {
            self.planner.take(self.ring.send_reports(context));
        }
        partitions.advance_shadows(context);
        clients.take_replies(partitions, context);
        clients.hear_of_users(partitions, context);
        clients.spread_changes(context);
        clients.parked.waits.notice_replies(context);
        if context.receipts.is_busy() {
            context.exchange_receipts();
        }
        clients.router.send_notices(context);
        clients.tracking.end_turn(context);
        clients.cluster_wide.end_turn(context);
        clients.report_script_calls(context);
        clients.audience.send_changes(context);
        clients.delays.end_turn(context);
        clients.review_memory(partitions, context);
        self.large_items.end_turn(clients.memory.resting, partitions, context);
        self.meter.end_turn(partitions, context);
    }

    pub(super) fn send(&mut self, out: &mut Outputs) {
        let Self { shared, partitions, disk, .. } = self;
        let context = &mut shared.context(out);
        partitions.shorten_log(context);
        partitions.serve_feeds(context);
        self.heartbeats.send_urgent(context);
        context.send_long_messages();
        context.trim_scratch();
        relay::send_to_relays(context);
        disk.flush(context);
    }

    /// When the next turn is needed even if nothing arrives, and why.
    pub(super) fn next_wake(&self) -> (Instant, &'static str) {
        let Self { shared, partitions, heartbeats, disk, clients, .. } = self;
        let now = shared.now.mono;
        let mut first = heartbeats.wake(shared.begun, now, shared.config.timing.heartbeat_every);
        let mut sooner = |at: Option<Instant>, why| {
            if let Some(at) = at.filter(|at| *at < first.0) {
                first = (at, why);
            }
        };
        let stalls_at = disk.stalls_at.filter(|_| !shared.peers.stalled);
        sooner(partitions.next_timer(), "partition");
        sooner(stalls_at.map(|at| heartbeats.judges_at(at)), "disk");
        sooner(shared.wal.flush_due(), "log");
        sooner(self.meter.wake(shared.peers.headrooms.is_tight()), "room");
        sooner(self.defrag.wake(), "defragmentation");
        sooner(clients.memory.wake, "memory");
        sooner(clients.idle.wake(), "silence");
        sooner(clients.users.wake(now), "users");
        sooner(clients.everywhere.wake(now, &shared.config.timing), "change of all nodes");
        sooner(clients.checks.index_loads.wake(now), "index");
        sooner(shared.lines.wake(now), "long message");
        sooner(clients.parked.waits.wake(), "wait");
        sooner(shared.sessions.unconfirmed.wake(), "local write");
        sooner(clients.backups.wake(), "backup");
        sooner(clients.parked.submitter.wake(), "submission");
        let sends = |id| !clients.resharding.rests(id, (&shared.sessions, &shared.ring), now);
        sooner(shared.sessions.turns().any(sends).then_some(now), "pipeline");
        sooner(clients.parked.searches.wake(clients.resharding.is_paused(now)), "search");
        sooner(clients.transactions.due, "coordinator");
        sooner(partitions.shadows.wake(), "hold");
        sooner(self.planner.due.then_some(now), "planner");
        sooner(self.ring.is_asked().then_some(now), "ring");
        sooner(clients.resharding.due, "resharding");
        sooner(partitions.stranded.due(), "stranded");
        sooner(clients.parked.blocked.wake(), "element");
        sooner(clients.parked.census.wake(), "census");
        sooner(shared.sessions.has_work().then_some(now), "parked");
        sooner(clients.tracking.wake(now), "tracking");
        sooner(clients.cluster_wide.wake(), "clients of other nodes");
        sooner(shared.sessions.urgent.then_some(now), "transaction");
        // The next turn takes the commands that were held back.
        sooner(shared.sessions.pause.end(now), "pause");
        (first.0.max(Instant(now.0 + 1)), first.1)
    }
}
