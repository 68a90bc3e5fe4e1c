//! Whether faults have kept a node from the leader or the replicas of one partition.

use driftless_core::PartitionId;

use crate::check::Moment;
use crate::connections::Clients;
use crate::hardware::queue::Time;
use crate::machines::links::DropKind;

impl Clients<'_> {
    /// Whether a node has been unable to reach a working leader of a partition since then.
    pub(super) fn has_had_outage(&self, node: usize, id: PartitionId, since: Time) -> bool {
        let machines = &*self.machines;
        let since = since.saturating_sub(self.time_to_notice());
        let own = self.connections.readiness.of((node, machines.engine_of(id)), machines);
        let is_out = |id: PartitionId| {
            self.connections.incidents.stalled(id, Moment(machines.now)) >= Moment(since)
                || !machines.leader(id).is_some_and(|leader| self.are_near(leader, node, since))
        };
        // A fault elsewhere may have withheld the ring that shows the way to the leader.
        let lacks_ring = own.is_none_or(|it| it.outdated > since);
        let is_mute = own.is_some_and(|it| it.first_synced > since);
        is_mute || is_out(id) || lacks_ring && machines.all_partitions().any(is_out)
    }

    /// Whether a leader has long spared a full disk, until then at least, and its other voters have
    /// been no majority.
    pub(super) fn has_awaited_disk(&self, id: PartitionId, sent: Time) -> bool {
        let machines = &*self.machines;
        let recently = sent.saturating_sub(self.time_to_notice());
        let sparing = self.connections.incidents.long_sparing(id);
        let Some(sparing) = sparing.filter(|it| it.until >= Moment(recently)) else { return false };
        let thread = machines.engine_of(id);
        let is_sound = |node: usize| {
            let times = self.connections.readiness.of((node, thread), machines);
            self.are_near(node, sparing.leader.0 as usize - 1, recently)
                && times.is_some_and(|it| it.started < recently)
                && machines.nodes[node].threads[thread].worker.slow_until < recently
                && machines.view(node, id).is_some_and(|view| !view.damaged)
        };
        let voters = machines.rings.newest().row(id).voters();
        let others = voters.iter().filter(|voter| !sparing.spared.contains(voter));
        others.filter(|voter| is_sound(voter.0 as usize - 1)).count() <= voters.len() / 2
    }

    /// Whether no replica of an eventual partition has been able to serve a node all along.
    pub(super) fn has_lacked_replicas(&self, node: usize, id: PartitionId, since: Time) -> bool {
        !self.replicas_of(id).any(|replica| self.has_served((replica, node), id, since))
    }

    /// Whether one of these replicas has been unable to serve a node, or another one of them.
    pub(super) fn has_lost_replica(&self, node: usize, id: PartitionId, since: Time) -> bool {
        self.replicas_of(id).any(|replica| {
            let mut others = self.replicas_of(id).chain([node]);
            others.any(|other| !self.has_served((replica, other), id, since))
        })
    }

    /// Whether commands of a node have waited for a replica elsewhere, and one has failed that
    /// node. A command that runs at the node's own replica needs no other.
    pub(super) fn may_have_lost_forward(&self, node: usize, id: PartitionId, since: Time) -> bool {
        let place = (node, self.machines.engine_of(id));
        let own = self.connections.readiness.of(place, self.machines);
        own.and_then(|it| it.forwarded.get(&id)).is_some_and(|until| *until >= since)
            && self.replicas_of(id).any(|replica| !self.has_served((replica, node), id, since))
    }

    /// Whether the engine of a node for a partition has begun another boot since then.
    pub(super) fn has_begun_boot(&self, node: usize, id: PartitionId, since: Time) -> bool {
        let place = (node, self.machines.engine_of(id));
        self.connections.readiness.of(place, self.machines).is_some_and(|it| it.born >= since)
    }

    /// Whether a node has been unable to exchange messages about clients with some other node since
    /// then: by a fault, a start, a stop or the feature level.
    pub(crate) fn has_missed_node(&self, node: usize, since: Time) -> bool {
        self.has_missed_node_but(None, node, since)
    }

    /// The same, without regard to one other node.
    pub(crate) fn has_missed_node_but(
        &self,
        spared: Option<usize>,
        node: usize,
        since: Time,
    ) -> bool {
        let machines = &*self.machines;
        let since = since.saturating_sub(self.time_to_notice());
        let is_steady = |other: usize| {
            let times = |thread| self.connections.readiness.of((other, thread), machines);
            let machine = &machines.nodes[other];
            let mut threads = (0..machine.threads.len()).map(times);
            !machine.retiring
                && machine.threads.iter().all(|it| it.worker.slow_until <= since)
                && threads.all(|it| it.is_some_and(|it| it.born.max(it.outdated) < since))
                && self.are_near(other, node, since)
        };
        let members = machines.rings.all().flat_map(|ring| ring.nodes());
        let mut members = members.map(|it| it.0 as usize - 1).filter(|it| Some(*it) != spared);
        let started = self.connections.readiness.started(node, machines);
        started.is_none_or(|at| at >= since) || !is_steady(node) || !members.all(is_steady)
    }

    /// How long a node may take to notice that a fault has begun or ended.
    pub(super) fn time_to_notice(&self) -> Time {
        2 * self.options.timing.election_timeout.0
    }

    fn replicas_of(&self, id: PartitionId) -> impl Iterator<Item = usize> {
        self.machines.rings.newest().row(id).nodes().map(|node| node.0 as usize - 1)
    }

    fn has_served(&self, (replica, node): (usize, usize), id: PartitionId, since: Time) -> bool {
        let machines = &*self.machines;
        let thread = self.machines.engine_of(id);
        // A command fails with the attempt of an earlier one, which ends after this silence.
        let silence = 4 * self.options.timing.resend_every.0;
        let since = since.saturating_sub(self.time_to_notice() + silence);
        let times = |node| self.connections.readiness.of((node, thread), machines);
        let is_settled = |node: usize| {
            let machine = &machines.nodes[node];
            !machine.retiring
                && machine.threads[thread].worker.slow_until < since
                && times(node).is_some_and(|it| it.upset.max(it.outdated) < since)
        };
        times(replica).and_then(|it| it.steady.get(&id)).is_some_and(|steady| *steady < since)
            && is_settled(replica)
            && is_settled(node)
            && self.are_near(replica, node, since)
    }

    fn are_near(&self, server: usize, node: usize, since: Time) -> bool {
        self.machines.nodes[server].runs()
            && self.machines.network.is_prompt(server, node, since)
            && matches!(self.machines.drop_kind, DropKind::Off)
    }
}
