//! What the world tells the trace. The lasting effects of faults are read from the links, disks and
//! clocks themselves, so the trace shows what holds, whichever fault or scenario has caused it.

use driftless_core::ring::{Ring, State};
use driftless_core::{NodeId, PartitionId};

use crate::coverage::Situation;
use crate::hardware::network::Links;
use crate::hardware::queue::MS;
use crate::machines::links::DropKind;
use crate::machines::{Context, Machines};
use crate::options::Options;
use crate::trace::{Kind, Party, Record};

impl Context<'_> {
    /// Adds the new target of a partition.
    pub(crate) fn trace_target(&mut self, id: PartitionId, target: &[NodeId]) {
        if self.trace.enabled() {
            let nodes: Vec<u32> = target.iter().map(|node| node.0).collect();
            let text = format!("p{} belongs on {nodes:?}", id.0);
            let at = self.machines.now;
            let party = Party::Cluster;
            let partition = Some(id);
            self.trace.add(Record { at, party, kind: Kind::Ring, partition, peer: None, text });
        }
    }

    /// Adds the lasting effects of faults that have begun or ended.
    #[cold]
    pub(crate) fn trace_conditions(&mut self) {
        let of_node = |node| {
            self.machines
                .conditions(node, self.options)
                .into_iter()
                .map(move |it| (Party::node(node), it))
        };
        let mut all: Vec<_> = (0..self.machines.nodes.len()).flat_map(of_node).collect();
        if let DropKind::Named(kind) = &self.machines.drop_kind {
            all.push((Party::Cluster, format!("{kind} is lost")));
        }
        self.trace.conditions(self.machines.now, all);
    }

    /// Notes the keyspaces that a new ring has made eventual.
    pub(crate) fn note_kinds(&mut self, before: &Ring, ring: &Ring) {
        for keyspace in ring.eventual_keyspaces().iter() {
            if !before.eventual_keyspaces().has(keyspace) {
                self.trace.note(
                    self.machines.now,
                    format_args!("ring: keyspace {} is eventual", keyspace.0),
                );
                self.counts.coverage.reach(Situation::KindChanged);
            }
        }
    }

    /// Notes the members whose state a new ring has changed.
    pub(crate) fn note_members(&mut self, before: &Ring, ring: &Ring) {
        for (member, state) in ring.members() {
            if before.member(member.node).is_none_or(|(_, known)| known != state) {
                self.trace.note(
                    self.machines.now,
                    format_args!("ring: n{} is {}", member.node.0, state.name()),
                );
                self.counts.coverage.reach(match state {
                    State::In => Situation::NodeJoined,
                    State::Draining => Situation::NodeDrained,
                    State::Away | State::Out => Situation::DeadNodeReplaced,
                });
            }
        }
    }
}

impl Machines {
    /// The lasting effects of faults on a node, and on the links that lead away from it.
    pub(crate) fn conditions(&self, node: usize, options: &Options) -> Vec<String> {
        let machine = &self.nodes[node];
        let network = &self.network;
        let link = |(links, what): (Links, &str)| {
            let ends = (0..self.nodes.len()).filter(|&to| links.has(node, to));
            let ends: Vec<_> = ends.map(|to| format!("n{}", to + 1)).collect();
            (!ends.is_empty()).then(|| format!("{what} to {}", ends.join(" ")))
        };
        let links = [
            (network.cut, "links cut"),
            (network.held, "links held"),
            (network.slow, "links slow"),
            (network.without_datagrams, "datagrams lost"),
        ];
        let is_slow = machine.turn_cost > options.turn_cost;
        let drifts = machine.clock.ppm().unsigned_abs() > options.clocks.ppm;
        let others = [
            (machine.disk_faults.stalled_until > self.now).then(|| "disk stalled".into()),
            (machine.disk_faults.slowness > 1).then(|| "disk slow".into()),
            is_slow.then(|| format!("turns take {} ms", machine.turn_cost / MS)),
            machine.clock.is_frozen().then(|| "clock frozen".into()),
            drifts.then(|| format!("clock drifts by {} ppm", machine.clock.ppm())),
        ];
        links.map(link).into_iter().chain(others).flatten().collect()
    }
}

/// The id of a node; nodes count from 0 in the world.
pub(crate) const fn id_of(node: usize) -> NodeId {
    NodeId(node as u32 + 1)
}
